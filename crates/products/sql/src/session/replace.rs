//! `CREATE OR REPLACE`: says what it rebuilds, and does that once it is confirmed.
//!
//! It holds the old jobs, deletes their states and results, and then stores all new definitions at once. So an interruption loses no definition, and
//! never mixes old and new rows: the jobs stay held until the statement runs again.

use std::time::Instant;

use mainstem_access::{Operation, Rights};
use mainstem_client::{Cluster, ConfigChange, NewTopic, OffsetSpec};
use mainstem_dialect::meaning::cautions;
use mainstem_exec::topics;
use mainstem_jobs::Job;
use mainstem_rows::schema::identifier;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{Kind, Name, Parsed, Statement, same_text};

use super::hiding::check_new_name;
use super::jobs::STOP;
use super::output::{check_empty, has_records};
use super::store::new_sources;
use super::undeclared::{Inferred, Inputs};
use super::{GLANCE, Outcome, Session, places, retention};
use crate::catalog::definitions::{Catalog, Change, Definition};
use crate::catalog::permission::{check_drop, check_job, check_new, require_topic, visible};
use crate::define::rebuild::{self, Step, affected};

impl Session {
    /// `forced` is the statement that confirms this one. Returns `None` if there is nothing to replace.
    pub(super) async fn replace(
        &mut self,
        create: &Parsed,
        forced: Option<String>,
    ) -> Result<Option<Outcome>, SqlError> {
        let all = self.connected().await?.definitions.catalog().await?;
        let shown = visible(&self.rights, all.clone());
        let name = create.statement.created();
        let Some((name, old)) = name.and_then(|name| Some((name, shown.get(&name.text)?))) else {
            return Ok(None);
        };
        shown.check_readable(&name.text)?;
        let statement = match self.rows_of(create.statement.clone()).await? {
            Some(schema) => Statement::CreateTopic {
                name: name.clone(),
                schema,
            },
            None => create.statement.clone(),
        };
        let (is_same, inputs) = match (&statement, old.kind) {
            (Statement::CreateWithoutColumns { .. }, _) => return Ok(None),
            (Statement::CreateTopic { schema, .. }, Kind::Source | Kind::Table) => {
                (old.schema.as_ref() == Some(schema), Inputs::None)
            }
            (Statement::CreateView { query, .. }, Kind::View)
            | (Statement::CreatePlainView { query, .. }, Kind::PlainView) => (
                same_text(&old.statement, &create.text),
                Inputs::Query(query),
            ),
            (_, kind) => {
                let error = SqlError::new(format!("{} is a {kind}", name.text)).at(name.place);
                return Err(error.hint(format!("first: DROP {kind} {}", identifier(&name.text))));
            }
        };
        if is_same && old.waits_for.is_none() {
            return Ok(None);
        }
        check_owner(&self.rights, &name.text, (&all, &shown))?;
        let inferred = self.infer(inputs, &shown).await?;
        // Errors of the planner name tables and columns, so it first sees only what the user may.
        if self.rights.caller().is_some() {
            rebuild::plan(
                &name.text,
                (&statement, &create.text),
                &inferred.added_to(shown.clone()),
            )?;
        }
        let steps = self.steps(name, (&statement, &create.text), (&all, &inferred))?;
        let cluster = self.connected().await?.cluster.clone();
        let mut hiding = None;
        if let Some(own) = steps.iter().find(|step| step.name == name.text) {
            hiding = check_new_name(&cluster, &self.rights, &own.name, &own.new).await?;
        }
        let effects = self
            .effects(&cluster, &steps, &inferred.added_to(all.clone()))
            .await?;
        if forced.is_some() && !effects.is_empty() {
            return Err(ask_consent(&name.text, &effects, forced));
        }
        let done = self.rebuild(&name.text, steps, (&all, &inferred)).await?;
        self.warnings
            .extend(inferred.warnings.into_iter().chain(hiding));
        if let Inputs::Query(query) = inputs {
            self.warnings.extend(cautions(query));
        } else if let Statement::CreateTopic { schema, .. } = &statement {
            let exists = cluster.find_topic(&schema.topic).await?.is_some();
            let registry = self.registry();
            let loss = retention::will_lose((&cluster, &registry), &name.text, schema, exists);
            self.warnings.extend(loss.await?);
        }
        Ok(Some(Outcome::Done(done)))
    }

    /// Plans the steps, and checks that the user could create what they create.
    fn steps(
        &self,
        name: &Name,
        new: (&Statement, &str),
        (all, inferred): (&Catalog, &Inferred),
    ) -> Result<Vec<Step>, SqlError> {
        new_sources(&self.rights, inferred, &mut all.clone())?;
        let (mut steps, after) = rebuild::plan(&name.text, new, &inferred.added_to(all.clone()))?;
        for step in &mut steps {
            if step.name == name.text {
                step.new.owner = self.rights.caller().map(ToString::to_string);
                check_new(&self.rights, (&step.name, &step.new), &after)?;
            } else if step.new.is_job() {
                check_job(&self.rights, (&step.name, &step.new), &after)?;
            }
        }
        Ok(steps)
    }

    /// What the user must agree to. Fails if they may not delete one of the topics.
    async fn effects(
        &self,
        cluster: &Cluster,
        steps: &[Step],
        all: &Catalog,
    ) -> Result<Vec<String>, SqlError> {
        let mut effects = Vec::new();
        for step in steps {
            let name = &step.name;
            if let Some(topic) = step.result() {
                require_topic(&self.rights, Operation::Delete, topic)?;
                effects.push(format!(
                    "rebuild the view {name}: topic {topic} is deleted and filled again"
                ));
            } else if let Some(query) = &step.query {
                let topic = &query.result.topic;
                check_empty(cluster, topic).await?;
                effects.push(format!(
                    "rebuild the view {name} in topic {topic}; its old topic stays"
                ));
            } else if let Some(table) = &step.emptied {
                effects.push(format!(
                    "refill the sink {name}: all rows of {table} are deleted first"
                ));
            }
            for topic in step.side_topics(all) {
                if has_records(cluster, &topic).await? {
                    require_topic(&self.rights, Operation::Delete, &topic)?;
                    effects.push(format!("delete the records of topic {topic}"));
                }
            }
            for input in &step.new.reads {
                let Some(topic) = all.topic_of(input).filter(|_| step.starts_over()) else {
                    continue;
                };
                let starts = cluster
                    .offsets(&places(cluster, topic).await?, OffsetSpec::Earliest)
                    .await?;
                let is_rebuilt = steps.iter().any(|other| other.result() == Some(topic));
                if !is_rebuilt && starts.values().any(|start| *start > 0) {
                    effects.push(format!(
                        "lose what {name} got from records that topic {topic} no longer has"
                    ));
                }
            }
        }
        Ok(effects)
    }

    /// Returns the confirmation.
    async fn rebuild(
        &mut self,
        name: &str,
        mut steps: Vec<Step>,
        (all, inferred): (&Catalog, &Inferred),
    ) -> Result<String, SqlError> {
        // A schema that the registry refuses must not cost the old view.
        for step in &steps {
            if let Some(query) = &step.query {
                query
                    .view
                    .register(query.view.plan()?.0, self.registry())
                    .await?;
            }
        }
        if steps.iter().any(Step::starts_over) {
            self.hold(name, &mut steps).await?;
            let hint = "the views and sinks are paused until you run the statement again";
            self.clear(name, &mut steps, all)
                .await
                .map_err(|error| error.hint(hint))?;
        }
        let rights = self.rights.clone();
        let decide = async |catalog: &Catalog| {
            check_unchanged(name, &steps, catalog)?;
            let mut after = catalog.clone();
            let mut changes = new_sources(&rights, inferred, &mut after)?;
            for (step, number) in steps.iter().zip(after.next_number()..) {
                let is_rebuilt = |used: &str| steps.iter().any(|step| step.name == used);
                let number_in =
                    |catalog: &Catalog, used: &str| catalog.get(used).map(|it| it.number);
                if step.new.uses().any(|used| {
                    !is_rebuilt(used) && number_in(all, used) != number_in(catalog, used)
                }) {
                    return Err(changed_meanwhile(name));
                }
                changes.push((
                    step.name.clone(),
                    Some(Definition {
                        number,
                        ..step.new.clone()
                    }),
                ));
            }
            Ok(catalog.with_unused_sources(changes))
        };
        self.connected().await?.definitions.change(decide).await?;
        for Step { name, old, new, .. } in &steps {
            self.audit(
                "sql.replace",
                name,
                Some(&old.statement),
                Some(&new.statement),
            );
        }
        let mut lines = vec![format!("replaced {name}")];
        steps.retain(|step| step.new.is_job());
        for Step { name: job, .. } in steps {
            let report = self.first_report(&job).await?;
            if let Some(cause) = report.failure() {
                return Err(SqlError::new(format!(
                    "{name} is replaced, but {job} has failed: {cause}"
                )));
            }
            lines.push(format!("{job} runs on {}", report.worker));
            self.jobs.insert(job);
        }
        Ok(lines.join("\n"))
    }

    /// Stops the old jobs, and keeps them from starting again.
    async fn hold(&mut self, name: &str, steps: &mut [Step]) -> Result<(), SqlError> {
        for step in &*steps {
            self.stop_on_flink(&step.name, &step.old).await?;
        }
        let held = |old: &Definition| Definition {
            waits_for: Some(name.to_owned()),
            restarts: old.restarts + 1,
            ..old.clone()
        };
        let decide = async |catalog: &Catalog| -> Result<Vec<Change>, SqlError> {
            check_unchanged(name, steps, catalog)?;
            Ok(steps
                .iter()
                .map(|step| (step.name.clone(), Some(held(&step.old))))
                .collect())
        };
        self.connected().await?.definitions.change(decide).await?;
        let began = Instant::now();
        for step in steps {
            step.old = held(&step.old);
            while began.elapsed() < STOP
                && self
                    .reports()
                    .await?
                    .get(&step.name)
                    .is_some_and(|it| it.run != step.old.run())
            {
                tokio::time::sleep(GLANCE).await;
            }
        }
        Ok(())
    }

    /// Deletes what the held jobs have computed, and prepares their new topics.
    async fn clear(
        &mut self,
        name: &str,
        steps: &mut [Step],
        all: &Catalog,
    ) -> Result<(), SqlError> {
        let cluster = self.connected().await?.cluster.clone();
        let user = Cluster::connect(self.options.with_rights(&self.rights)).await?;
        for step in &*steps {
            // Its last step may still run, and must not commit.
            if step.starts_over() {
                cluster
                    .fence_producer(&Job::new(&step.name, &[]).id())
                    .await?;
            }
        }
        for at in 0..steps.len() {
            check_unchanged(
                name,
                steps,
                &self.connected().await?.definitions.catalog().await?,
            )?;
            let input = steps
                .iter()
                .find(|it| steps[at].new.reads.contains(&it.name));
            let input = input.and_then(|input| input.new.schema.clone());
            let step = &mut steps[at];
            if step.starts_over() {
                self.clean_up_after_flink(&step.name, &step.old).await?;
                self.delete_state(&step.name).await?;
            }
            for topic in step.side_topics(all) {
                if has_records(&cluster, &topic).await? {
                    renew((&cluster, &user), &topic, None).await?;
                }
            }
            if let (Some(topic), Some(old), Some(new)) =
                (step.result(), &step.old.schema, &step.new.schema)
            {
                let policy = (old.is_table() != new.is_table()).then(|| topics::policy(new));
                renew((&cluster, &user), topic, policy).await?;
            }
            if let Some(query) = step.query.take() {
                self.create_result(&cluster, query).await?;
            }
            if let (Some(_), Some(input)) = (&step.emptied, input) {
                step.new.refills_from = Some(topics::find(&cluster, &input.topic).await?.id);
                step.new.is_rebuilt = true;
            }
        }
        Ok(())
    }
}

/// The user must be allowed to drop everything that is rebuilt.
fn check_owner(
    rights: &Rights,
    name: &str,
    (all, shown): (&Catalog, &Catalog),
) -> Result<(), SqlError> {
    for (other, found) in affected(name, all) {
        if other != name && shown.get(other) != Some(found) {
            let message = format!("something that you may not see uses {name}");
            return Err(SqlError::new(message).hint("ask an admin"));
        }
        check_drop(rights, other, found)?;
    }
    Ok(())
}

fn check_unchanged(name: &str, steps: &[Step], catalog: &Catalog) -> Result<(), SqlError> {
    let now = affected(name, catalog)
        .into_iter()
        .map(|(_, found)| found.run());
    match now.eq(steps.iter().map(|step| step.old.run())) {
        true => Ok(()),
        false => Err(changed_meanwhile(name)),
    }
}

fn changed_meanwhile(name: &str) -> SqlError {
    SqlError::new(format!(
        "somebody has changed {name}, its inputs or its readers meanwhile"
    ))
    .hint("run the statement again")
}

/// Deletes a topic, and creates it with the same partitions and settings. Its new id tells readers that it has started over.
async fn renew(
    (cluster, user): (&Cluster, &Cluster),
    topic: &str,
    policy: Option<&str>,
) -> Result<(), SqlError> {
    const POLICY: &str = "cleanup.policy";
    let Some(old) = cluster.find_topic(topic).await? else {
        return Ok(());
    };
    let mut own = cluster
        .topic_configs(&[topic])
        .await?
        .remove(topic)
        .unwrap_or_default();
    own.retain(|entry| entry.source == "topic" && (policy.is_none() || entry.name != POLICY));
    let mut configs: Vec<_> = own
        .into_iter()
        .filter_map(|it| Some((it.name, it.value?)))
        .collect();
    configs.extend(policy.map(|policy| (POLICY.to_owned(), policy.to_owned())));
    let new = NewTopic {
        name: topic.to_owned(),
        partitions: old.partitions.len().try_into().ok(),
        replication_factor: None,
        configs,
    };
    user.delete_topic(topic).await?;
    // A client of the topic can have created it automatically, with the default settings.
    if !user.create_topic_if_missing(&new).await? {
        let changes: Vec<_> = new
            .configs
            .into_iter()
            .map(|(name, value)| ConfigChange::Set(name, value))
            .collect();
        cluster.alter_topic(topic, &changes).await?;
    }
    // The node that answers can lag behind the controller.
    let began = Instant::now();
    while topics::find(cluster, topic).await?.id == old.id {
        if began.elapsed() > STOP {
            return Err(SqlError::new(format!("topic {topic} isn't deleted yet")));
        }
        tokio::time::sleep(GLANCE).await;
    }
    Ok(())
}

fn ask_consent(name: &str, effects: &[String], forced: Option<String>) -> SqlError {
    let list = effects.join("\n  - ");
    let message = format!("replacing {name} will:\n  - {list}");
    let hint = "nothing has changed yet; to confirm, write CREATE OR REPLACE FORCE";
    SqlError {
        confirmed: forced.map(Into::into),
        ..SqlError::new(message).hint(hint)
    }
}
