//! Runs statements. Definitions are stored in the cluster, and workers run the views and sinks.
//!
//! If the cluster has no worker, the session starts one. Then views and sinks run as long as the session.

mod create;
mod declared;
mod drivers;
mod flink;
mod hiding;
mod jobs;
mod lakes;
mod lookup;
mod output;
mod propose;
mod reconcile;
mod replace;
mod retention;
mod sample;
mod show;
mod start;
mod store;
mod undeclared;
pub(crate) mod values;
mod write;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::time::Duration;

use datafusion::error::DataFusionError;
use datafusion::sql::sqlparser::ast;
use mainstem_access::{AuditAction, Operation, Rights};
use mainstem_client::{Cluster, ClusterOptions, LogTable};
use mainstem_security::Files;
use serde_json::Value;

use crate::catalog::definitions::{Catalog, Definition, Definitions};
use crate::catalog::permission::{self, allows_topic, require_topic};
use crate::define::unknown;
use crate::jobs::report::{JobState, Report};
use crate::jobs::worker::Worker;
use crate::query;
pub use declared::Defined;
pub use drivers::Relation;
use futures::future::LocalBoxFuture;
use mainstem_dialect::meaning::cautions;
use mainstem_exec::changes;
use mainstem_exec::result::Rows;
use mainstem_exec::secret::hide_passwords;
use mainstem_exec::topics::places;
use mainstem_jobs::redrive::{Owner, waiting};
use mainstem_syntax::error::SqlError;
use mainstem_syntax::planner_error::explain;
use mainstem_syntax::statement::{Emit, Kind, Name, Parsed, Statement, normal};
use mainstem_syntax::walk;
use undeclared::Resolved;

/// How often to check the progress of a job.
const GLANCE: Duration = Duration::from_millis(10);

/// The result of a statement.
pub enum Outcome {
    /// A confirmation to print.
    Done(String),
    /// A small table, such as the result of `SHOW JOBS`.
    Listing(&'static [&'static str], Vec<Vec<Value>>),
    /// Rows that arrive while the query runs.
    Rows(Rows),
}

/// A view or sink, with its newest report. `None` if no worker has started it yet.
#[derive(Clone, Debug)]
pub struct JobListing {
    pub name: String,
    pub kind: Kind,
    /// The topic for what it can't process.
    pub dead_letters: String,
    /// The topic for its late records.
    pub late: String,
    pub report: Option<Report>,
}

/// What a session needs once a statement uses the cluster.
struct Connected {
    cluster: Cluster,
    definitions: Definitions,
    /// `None` while no worker has reported anything.
    reports: Option<LogTable>,
}

/// A connection to the definitions of a cluster.
pub struct Session {
    /// The process's own login. It reads and writes the definitions.
    options: ClusterOptions,
    /// Limits what the session's user sees and does.
    rights: Rights,
    /// Paths in statements are relative to it.
    directory: PathBuf,
    /// Where queries may read lakes.
    readable: Files,
    connected: Option<Connected>,
    /// The views and sinks that this session has created or found unchanged.
    jobs: BTreeSet<String>,
    worker: Option<Worker>,
    /// Whether look-ups build indexes. That pays only in a process that stays.
    has_indexes: bool,
    checked: BTreeMap<String, lookup::Checked>,
    changed_rows: usize,
    /// See [`Self::take_warnings`].
    warnings: Vec<String>,
    /// Whether the session may run views and sinks itself if the cluster has no worker.
    pub may_work: bool,
    /// Whether a new sink with `refill` may empty its table.
    pub may_refill: bool,
    /// Whether queries wait until their views have processed everything.
    pub waits: bool,
    /// Whether `CREATE` waits until a worker has started the job.
    pub awaits_start: bool,
    /// Each query keeps a copy, which can outlive the session.
    pub lease: mainstem_exec::result::Lease,
}

impl Session {
    /// Creates a session. It connects when a statement needs it.
    pub fn new(options: ClusterOptions, directory: PathBuf) -> Self {
        Self {
            options,
            rights: Rights::UNRESTRICTED,
            directory,
            readable: Files::Anywhere,
            connected: None,
            jobs: BTreeSet::new(),
            worker: None,
            has_indexes: false,
            checked: BTreeMap::new(),
            warnings: Vec::new(),
            changed_rows: 0,
            may_work: true,
            may_refill: true,
            waits: false,
            awaits_start: true,
            lease: std::sync::Arc::new(()),
        }
    }

    /// A session for a user of a node. It starts no worker, because its jobs would end with the session.
    pub fn for_user(
        options: ClusterOptions,
        directory: PathBuf,
        readable: Files,
        rights: Rights,
    ) -> Self {
        Self {
            rights,
            readable,
            may_work: false,
            has_indexes: true,
            ..Self::new(options, directory)
        }
    }

    /// Runs a statement.
    pub fn run(&mut self, parsed: Parsed) -> LocalBoxFuture<'_, Result<Outcome, SqlError>> {
        Box::pin(async move {
            self.warnings.clear();
            if let Statement::Query(query) = &parsed.statement
                && let Some(rows) = self.look_up(query).await?
            {
                return Ok(Outcome::Rows(rows));
            }
            // The next look-up must see what this statement writes or reads.
            self.checked.clear();
            let Statement::Replace { create, forced } = parsed.statement else {
                return Box::pin(self.dispatch(parsed)).await;
            };
            match Box::pin(self.replace(&create, forced)).await? {
                Some(outcome) => Ok(outcome),
                None => Box::pin(self.dispatch(*create)).await,
            }
        })
    }

    #[expect(clippy::too_many_lines, reason = "one arm for each statement")]
    async fn dispatch(&mut self, parsed: Parsed) -> Result<Outcome, SqlError> {
        let (place, text) = (parsed.place, parsed.text);
        match parsed.statement {
            Statement::CreateTopic { name, schema } => {
                self.create_topic_schema(&name, schema, text).await
            }
            Statement::CreateFromRegistry {
                name,
                schema,
                key,
                watermark,
                is_typed,
            } => {
                self.create_from_registry(&name, (schema, key, is_typed), watermark, text)
                    .await
            }
            Statement::CreateWithoutColumns {
                name,
                topic,
                format,
            } => Err(self.propose(&name, &topic, format).await?),
            Statement::CreateView {
                name,
                query,
                options,
            } => {
                let created = self.create_view(&name, (query, options), text).await;
                created.map_err(|error| error.at(place))
            }
            Statement::Insert {
                into,
                query,
                options,
            } => {
                let created = self.insert(&into, (query, options), text).await;
                created.map_err(|error| error.at(place))
            }
            Statement::CreateSink {
                name,
                from,
                options,
            } => self.create_sink(&name, (from, options), text).await,
            Statement::CreatePlainView { name, query } => {
                self.create_plain_view(&name, query, text).await
            }
            Statement::Replace { .. } => unreachable!("`run` has unwrapped it"),
            Statement::InsertValues {
                into,
                columns,
                rows,
            } => self.insert_values(&into, &columns, &rows).await,
            Statement::Delete { from, rows } => self.delete(&from, rows).await,
            Statement::Query(query) => Ok(Outcome::Rows(self.query(query).await?)),
            Statement::Explain(query) => self.explain_query(query).await,
            Statement::ExplainView {
                name,
                query,
                options,
            } => self.explain_view(&name, query, options).await,
            Statement::ShowTables => self.show_tables().await,
            Statement::ShowTopics => self.show_topics().await,
            Statement::ShowJobs => self.show_jobs().await,
            Statement::ShowCreate(name) => self.show_create(&name).await,
            Statement::Describe(name) => self.describe(&name).await,
            Statement::Control(control, name) => self.control(control, &name).await,
            Statement::Drop {
                kind,
                name,
                if_exists,
            } => self.drop(kind, &name, if_exists).await,
        }
    }

    /// The warnings of the last statement, if its outcome is a confirmation.
    pub fn take_warnings(&mut self) -> Vec<String> {
        std::mem::take(&mut self.warnings)
    }

    /// Warnings about those of these names that are tables, and whose topics forget rows.
    async fn lost_rows(
        &mut self,
        catalog: &Catalog,
        names: &[&str],
    ) -> Result<Vec<String>, SqlError> {
        let (topics, mut warnings) = (catalog.topics(), Vec::new());
        for (name, rows) in names.iter().filter_map(|name| topics.get_key_value(*name)) {
            let registry = self.registry();
            let sources = (&self.connected().await?.cluster, &registry);
            let is_declared = catalog.get(name).is_some_and(|it| it.kind == Kind::Table);
            warnings.extend(retention::has_lost(sources, name, rows, is_declared).await?);
        }
        Ok(warnings)
    }

    async fn connected(&mut self) -> Result<&mut Connected, SqlError> {
        match &mut self.connected {
            Some(connected) => Ok(connected),
            none => {
                let cluster = Cluster::connect(self.options.clone()).await?;
                Ok(none.insert(Connected {
                    definitions: Definitions::new(cluster.clone()),
                    cluster,
                    reports: None,
                }))
            }
        }
    }

    /// The definitions that the user may see. Everything that reaches the user comes from here.
    async fn catalog(&mut self) -> Result<Catalog, SqlError> {
        let all = self.connected().await?.definitions.catalog().await?;
        Ok(permission::visible(&self.rights, all))
    }

    /// Records a change in the audit log.
    fn audit(&self, what: &'static str, name: &str, before: Option<&str>, after: Option<&str>) {
        self.rights.audit(AuditAction::Changed {
            what,
            name: name.to_owned(),
            before: before.map(hide_passwords),
            after: after.map(hide_passwords),
        });
    }

    /// Converts an error that occurred while a query's rows were read.
    pub fn explain(&self, error: &DataFusionError) -> SqlError {
        explain(error, &[])
    }

    async fn query(&mut self, query: Box<ast::Query>) -> Result<Rows, SqlError> {
        let catalog = self.catalog().await?;
        let Resolved {
            query,
            catalog,
            mut warnings,
        } = self.resolve(query, catalog).await?;
        check_inputs(&query, &catalog)?;
        let mut topics = (*catalog.topics()).clone();
        let all = catalog.in_order().into_iter().map(|(name, _)| name);
        let read: Vec<&str> = all.filter(|name| names_table(&query, name)).collect();
        warnings.extend(self.begin_reading(&catalog, &read).await?);
        warnings.extend(cautions(&query));
        // However the query spells a name, the planner finds only what the user may read.
        topics.retain(|_, rows| allows_topic(&self.rights, Operation::Read, &rows.topic));
        let lakes = lakes::open(&catalog, &query, &self.rights, &self.readable).await?;
        let user = (&self.options, &self.rights);
        let lease = self.lease.clone();
        let rows = match Emit::of(&query) {
            Some(_) => {
                let plan = |tap| crate::plan::tapped_view(&query, &topics, tap);
                changes::start(&plan, Emit::limit(&query), user, lease)
            }
            None => query::start(query, &topics, lakes, user, (lease, self.has_indexes)).await,
        };
        let names: Vec<&str> = topics.keys().map(String::as_str).collect();
        let rows = rows.map_err(|error| explain(&error, &names))?;
        Ok(Rows { warnings, ..rows })
    }

    /// Checks and audits the right to read these names. Returns why their rows may be old or incomplete.
    async fn begin_reading(
        &mut self,
        catalog: &Catalog,
        names: &[&str],
    ) -> Result<Vec<String>, SqlError> {
        for topic in names.iter().filter_map(|name| catalog.topic_of(name)) {
            require_topic(&self.rights, Operation::Read, topic)?;
            let topic = topic.to_owned();
            self.rights.audit(AuditAction::Viewed { topic });
        }
        let mut warnings = self.lost_rows(catalog, names).await?;
        let jobs = catalog.origins(names.iter().copied().map(str::to_owned));
        if self.waits {
            self.wait_for(&jobs).await?;
        }
        warnings.extend(self.stale(catalog, &jobs).await?);
        Ok(warnings)
    }

    /// Warnings about jobs that don't work, so their results are old, and about those that lack rows or doubt their input.
    async fn stale(
        &mut self,
        catalog: &Catalog,
        names: &BTreeSet<String>,
    ) -> Result<Vec<String>, SqlError> {
        let is_job = |name: &&String| catalog.get(name).is_some_and(Definition::is_job);
        if !names.iter().any(|name| is_job(&name)) {
            return Ok(Vec::new());
        }
        let (reports, cluster) = (
            self.reports().await?,
            self.connected().await?.cluster.clone(),
        );
        let mut gaps = BTreeMap::new();
        for (name, job) in names
            .iter()
            .filter_map(|name| Some((name, catalog.get(name)?)))
        {
            let has_letters = reports
                .get(name)
                .is_some_and(|it| it.dead_letters.values().any(|count| *count > 0));
            // If the count can't be had, the letters may still wait.
            if has_letters
                && !matches!(
                    waiting(&cluster, Owner::Job(name), &job.dead_letters).await,
                    Ok(0)
                )
            {
                let topic = &job.dead_letters;
                let general = format!(
                    "{name} lacks the rows of its dead letters in topic {topic}; fix their cause, then: mainstem redrive {name}"
                );
                gaps.insert(name, undeclared::left_out(name, catalog).unwrap_or(general));
            }
        }
        let warning = |name: &String| {
            if let Some(cause) = catalog.get(name)?.hold() {
                return Some(format!("{name} may lack rows, because {cause}"));
            }
            let report = reports.get(name)?;
            match (report.state, report.failure()) {
                (_, Some(cause)) => {
                    Some(format!("{name} has failed, so its rows are old: {cause}"))
                }
                (JobState::Paused, _) => Some(format!("{name} is paused, so its rows may be old")),
                (JobState::Retrying, _) => {
                    Some(format!("{name} is retrying, so its rows may be old"))
                }
                _ => gaps
                    .get(name)
                    .cloned()
                    .into_iter()
                    .chain(report.loss.clone())
                    .chain(report.doubt.clone())
                    .reduce(|all, next| format!("{all}; {next}"))
                    .filter(|_| catalog.get(name).map(Definition::run) == Some(report.run)),
            }
        };
        Ok(names.iter().filter(is_job).filter_map(warning).collect())
    }
}

/// For statements that work with anything.
fn missing(name: &Name, catalog: &Catalog) -> SqlError {
    let error = SqlError::new(format!("there is no \"{}\"", name.text)).at(name.place);
    let names = catalog.in_order().into_iter().map(|(name, _)| name);
    match mainstem_stdx::nearest(&name.text, names) {
        Some(meant) => error.hint(format!("did you mean \"{meant}\"?")),
        None => error.hint("SHOW TABLES and SHOW JOBS list what there is"),
    }
}

/// Fails if a query reads a name whose definition this release can't read.
fn check_inputs(query: &ast::Query, catalog: &Catalog) -> Result<(), SqlError> {
    let all = catalog.in_order().into_iter();
    all.filter(|(name, found)| found.unreadable.is_some() && names_table(query, name))
        .try_for_each(|(name, _)| catalog.check_readable(name))
}

/// True if a query reads this table.
fn names_table(query: &ast::Query, name: &str) -> bool {
    let found = walk::relations(query, |relation| {
        let last = relation.0.last().and_then(|part| part.as_ident());
        match last.is_some_and(|ident| normal(ident.clone()) == name) {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        }
    });
    found.is_break()
}
