//! `SHOW`, `DESCRIBE` and `EXPLAIN`.

use std::time::Duration;

use datafusion::arrow::datatypes::Schema;
use datafusion::sql::sqlparser::ast;
use mainstem_access::Operation;
use mainstem_client::when;
use mainstem_exec::secret::hide_passwords;
use mainstem_rows::schema::{ColumnType, SYSTEM_COLUMNS, type_name};
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{Name, ObjectKind, WithOptions};
use serde_json::Value;

use super::undeclared::{Inputs, Resolved};
use super::{JobListing, Session, StatementResult, missing, retention, unknown};
use crate::catalog::definitions::next::Role;
use crate::catalog::definitions::{Catalog, Definition};
use crate::catalog::permission::{PermissionError, allows_topic, is_admin, is_reserved};
use crate::jobs::flink;
use crate::jobs::report::{JobState, TimeReport};
use crate::jobs::view::View;

fn texts<const N: usize>(cells: [&str; N]) -> Vec<Value> {
    cells.map(Value::from).into()
}

fn described(columns: &Schema) -> StatementResult {
    let fields = columns.fields().iter();
    let rows = fields.map(|field| texts([field.name(), &type_name(field.data_type()), ""]));
    StatementResult::Listing(&["column", "type", "note"], rows.collect())
}

/// `troubled` are the jobs that lack rows, each with the cause.
fn job_row(job: JobListing, catalog: &Catalog, troubled: &[(String, &str)]) -> Vec<Value> {
    let kind = match catalog.check_readable(&job.name) {
        Ok(()) => job.kind.to_string().to_lowercase(),
        Err(_) => "unknown".to_owned(),
    };
    let causes = catalog.get(&job.name).into_iter();
    let causes = causes.flat_map(|it| catalog.inconsistencies(&it.reads, it.scope()));
    let origins = catalog.origins(troubled.first().map(|_| job.name.clone()));
    let troubles = troubled
        .iter()
        .filter(|it| it.0 != job.name && origins.contains(&it.0));
    let causes = causes.chain(troubles.map(|(name, cause)| format!("{name} {cause}")));
    let report = job.report.unwrap_or_default();
    let delay = Duration::from_millis(report.delay_ms).as_secs_f64();
    let cpu = Duration::from_millis(report.cpu_ms).as_secs_f64();
    let state = match (
        report.problem.as_ref().or(report.snapshot.as_ref()),
        report.worker.is_empty(),
    ) {
        (None, true) => "unassigned: waits for a worker".to_owned(),
        (None, false) => report.state.to_string(),
        (Some(problem), _) => format!("{}: {problem}", report.state),
    };
    // A job that doesn't read doesn't know what it has missed.
    let lag = (report.state == JobState::Running).then_some(report.lag);
    let time = report.event_time.as_ref();
    let watermark = time.and_then(|time| time.watermark_ms);
    vec![
        job.name.clone().into(),
        kind.into(),
        report.worker.into(),
        report.read.into(),
        report.written.into(),
        lag.into(),
        ((delay * 10.0).round() / 10.0).into(),
        report.dead_letters.values().sum::<u64>().into(),
        report.state_bytes.div_ceil(1 << 20).into(),
        watermark.map(when::rfc3339).into(),
        time.map(|time| time.late).into(),
        time.and_then(TimeReport::awaited).into(),
        state.into(),
        (report.disk_bytes > 0)
            .then(|| report.disk_bytes.div_ceil(1 << 20))
            .into(),
        ((cpu * 10.0).round() / 10.0).into(),
        causes.reduce(|all, next| format!("{all}; {next}")).into(),
        report.unmatched.into(),
    ]
}

impl Session {
    pub(super) async fn explain_query(
        &mut self,
        query: Box<ast::Query>,
    ) -> Result<StatementResult, SqlError> {
        let name = Name {
            text: "query".to_owned(),
            place: None,
        };
        self.explain_view(&name, query, WithOptions::default())
            .await
    }

    pub(super) async fn explain_view(
        &mut self,
        name: &Name,
        query: Box<ast::Query>,
        options: WithOptions,
    ) -> Result<StatementResult, SqlError> {
        let catalog = self.catalog().await?;
        let Resolved { query, catalog, .. } = self.resolve(query, catalog).await?;
        let topics = catalog.topics();
        let mut view = View::new(name, query, options, topics)?;
        let (body, result) = view.plan_or_store(&|it| catalog.is_loaded(it))?;
        if view.flink.is_some() {
            let schemas = flink::schemas(&self.registry(), &body).await?;
            let lines = flink::explain(&flink::Script::new(&view, (&body, &result), 0, &schemas)?);
            return Ok(StatementResult::Listing(
                &["script"],
                lines.iter().map(|line| texts([line])).collect(),
            ));
        }
        let stages = body.explain().iter().map(|stage| {
            let plan = stage.plan.split_whitespace().collect::<Vec<_>>().join(" ");
            let key = stage.key.join(", ");
            let (state, guarantee) = (&stage.state, &stage.guarantee);
            texts([&stage.name, &plan, &key, state, guarantee])
        });
        let owner = self.rights.caller().map(ToString::to_string);
        let scope = (owner.as_deref(), view.commit_group.as_deref());
        let causes = catalog.inconsistencies(&body.reads(), scope).into_iter();
        let causes = causes.map(|cause| {
            let guarantee = "while data flows, its inputs can be from different moments";
            texts(["consistency", &cause, "", "nothing", guarantee])
        });
        let mut rows = Vec::from_iter(stages.chain(causes));
        if !self.connected().await?.cluster.is_mainstem().await? {
            let cause = "only Mainstem's brokers tell which records belong to one transaction";
            let guarantee = "a producer's transaction can arrive in parts";
            rows.push(texts(["consistency", cause, "", "nothing", guarantee]));
        }
        Ok(StatementResult::Listing(
            &["name", "plan", "key", "state", "guarantee"],
            rows,
        ))
    }

    pub(super) async fn show_tables(
        &mut self,
        only: Option<ObjectKind>,
    ) -> Result<StatementResult, SqlError> {
        let catalog = self.catalog().await?;
        let row = |(name, found): (&str, &Definition)| {
            let topic = found.schema.as_ref().map(|schema| schema.topic.clone());
            let topic = topic.or((found.kind() == ObjectKind::PlainView).then(String::new));
            let kind = found.kind().to_string().to_lowercase();
            Some(texts([name, &kind, &topic?]))
        };
        let mut all = catalog.in_order();
        all.retain(|(_, found)| only.is_none_or(|kind| kind == found.kind()));
        let mut rows = Vec::from_iter(all.into_iter().filter_map(row));
        for (source, _) in catalog
            .connectors()
            .filter(|it| it.1.kind() == ObjectKind::Source)
        {
            if only.is_none_or(|it| it == ObjectKind::Source) && is_admin(&self.rights) {
                rows.push(texts([source, "source", ""]));
            }
            let tables = Box::pin(self.tables_of(source)).await?.into_iter();
            let tables = tables.filter(|(topic, _)| {
                only.is_none_or(|it| it == ObjectKind::Table)
                    && catalog.get(topic).is_none()
                    && allows_topic(&self.rights, Operation::Read, topic)
            });
            rows.extend(tables.map(|(topic, _)| texts([&topic, "table", &topic])));
        }
        Ok(StatementResult::Listing(&["name", "kind", "topic"], rows))
    }

    /// The topics that the user may see, without the cluster's own. Each has the sources, tables and views that describe it.
    pub(super) async fn show_topics(&mut self) -> Result<StatementResult, SqlError> {
        let described = self.catalog().await?.topics();
        let mut topics = self.connected().await?.cluster.topics().await?;
        topics.retain(|topic| {
            !topic.is_internal
                && !is_reserved(&topic.name)
                && allows_topic(&self.rights, Operation::Describe, &topic.name)
        });
        topics.sort_by(|a, b| a.name.cmp(&b.name));
        let rows = topics.into_iter().map(|topic| {
            let names = described
                .iter()
                .filter(|(_, rows)| rows.topic == topic.name);
            let names: Vec<&str> = names.map(|(name, _)| name.as_str()).collect();
            vec![
                topic.name.into(),
                topic.partitions.len().into(),
                names.join(", ").into(),
            ]
        });
        let columns = &["topic", "partitions", "sql_names"];
        Ok(StatementResult::Listing(columns, rows.collect()))
    }

    pub(super) async fn show_jobs(&mut self) -> Result<StatementResult, SqlError> {
        let catalog = self.catalog().await?;
        let columns = &[
            "name",
            "kind",
            "worker",
            "read",
            "written",
            "lag",
            "delay_seconds",
            "dead_letters",
            "memory_mib",
            "watermark",
            "late",
            "waits_for",
            "state",
            "disk_mib",
            "cpu_seconds",
            "inconsistent_because",
            "unmatched_lookups",
        ];
        let mut listings = self.listings().await?;
        for job in &mut listings {
            let loss =
                retention::shortfall(&self.connected().await?.cluster, &job.name, &catalog).await?;
            if let Some(report) = &mut job.report {
                report.problem = report.problem.take().or(loss);
            }
        }
        let troubled = Vec::from_iter(listings.iter().filter_map(|job| {
            let report = job.report.as_ref()?;
            let loss = report.loss().map(|_| "has missed records");
            let stop = match report.state {
                JobState::Failed => Some("has failed"),
                JobState::Retrying => Some("is retrying"),
                _ => None,
            };
            Some((job.name.clone(), loss.or(stop)?))
        }));
        listings.extend(self.next_versions(&catalog).await?);
        listings.extend(Box::pin(self.connector_listings(&catalog)).await?);
        let recovery = self.connected().await?.cluster.recovery().await?;
        if recovery.is_some_and(|it| it.is_standby) {
            // The reports are from the time when it ran jobs.
            for job in &mut listings {
                job.report = None;
            }
            self.warnings
                .push("this cluster is a standby, so its jobs run at its source".to_owned());
        }
        Ok(StatementResult::Listing(
            columns,
            listings
                .into_iter()
                .map(|job| job_row(job, &catalog, &troubled))
                .collect(),
        ))
    }

    /// The jobs of replacements. The one that switches is only listed if it has a problem.
    async fn next_versions(&mut self, catalog: &Catalog) -> Result<Vec<JobListing>, SqlError> {
        let (mut reports, all) = (self.reports().await?, catalog.clone().with_next_jobs());
        let listings = all.jobs().into_iter().filter_map(|(name, job)| {
            let role = job.role()?;
            let mut report = reports.remove(name).filter(|it| it.run == job.run());
            match role {
                Role::Builds(view) => {
                    let task =
                        format!("builds the next version of {view}; to end that: CANCEL {view}");
                    if let Some(report) = &mut report {
                        report.problem.get_or_insert(task);
                    }
                }
                Role::Switches(..) if report.as_ref()?.problem.is_none() => return None,
                Role::Switches(..) => {}
            }
            Some(JobListing {
                name: name.to_owned(),
                kind: job.kind(),
                dead_letters: String::new(),
                late: String::new(),
                report,
            })
        });
        Ok(listings.collect())
    }

    /// The statement that created something, without its passwords.
    pub(super) async fn show_create(&mut self, name: &Name) -> Result<StatementResult, SqlError> {
        let catalog = self.catalog().await?;
        let catalog = self
            .infer(Inputs::Name(name), &catalog)
            .await?
            .added_to(catalog);
        let connector = catalog
            .connector(&name.text)
            .filter(|_| is_admin(&self.rights));
        let found = catalog.get(&name.text).or(connector);
        let found = found.ok_or_else(|| missing(name, &catalog))?;
        catalog.check_readable(&name.text)?;
        if found.statement.is_empty() {
            let name = name.text.clone();
            return Err(PermissionError::Inputs { name }.into());
        }
        let zone = found
            .query()
            .and_then(|it| it.conventions.time_zone.as_ref());
        let zone = zone.map(|it| format!("-- Created after SET TIME ZONE '{it}'.\n"));
        let statement = zone.unwrap_or_default() + &hide_passwords(&found.statement);
        let rows = vec![texts([&statement])];
        Ok(StatementResult::Listing(&["statement"], rows))
    }

    pub(super) async fn describe_query(
        &mut self,
        mut query: Box<ast::Query>,
    ) -> Result<StatementResult, SqlError> {
        // EMIT changes no column.
        query.settings = None;
        Ok(described(&*self.columns_of(query).await?))
    }

    pub(super) async fn describe(&mut self, name: &Name) -> Result<StatementResult, SqlError> {
        let catalog = self.catalog().await?;
        let catalog = self
            .infer(Inputs::Name(name), &catalog)
            .await?
            .added_to(catalog);
        if catalog
            .get(&name.text)
            .is_some_and(|found| found.kind() == ObjectKind::PlainView)
        {
            return Ok(described(&*self.columns(&name.text).await?));
        }
        let found = catalog
            .get(&name.text)
            .and_then(|found| found.schema.as_ref());
        let Some(schema) = found else {
            return Err(unknown(name, &catalog));
        };
        let declared = schema.columns.iter().enumerate().map(|(at, column)| {
            let note = match (schema.primary_key.contains(&at), column.nullable) {
                (true, _) if schema.has_hidden_key => "hidden key",
                (true, _) => "primary key",
                _ if schema.computed.contains_key(&column.name) => "computed",
                (false, false) => "not null",
                (false, true) => "",
            };
            (column.name.as_str(), column.column_type.clone(), note)
        });
        let system = SYSTEM_COLUMNS
            .into_iter()
            .map(|(name, column_type)| (name, column_type, "system column"));
        let row = |(at, (name, column_type, note)): (usize, (&str, ColumnType, &str))| {
            let note = match schema.watermark.filter(|watermark| watermark.column == at) {
                Some(watermark) => {
                    let delay = Duration::from_micros(watermark.delay.unsigned_abs());
                    format!("event time, watermark {} s behind", delay.as_secs_f64())
                }
                None => note.to_owned(),
            };
            texts([name, &column_type.to_string(), &note])
        };
        Ok(StatementResult::Listing(
            &["column", "type", "note"],
            declared.chain(system).enumerate().map(row).collect(),
        ))
    }
}
