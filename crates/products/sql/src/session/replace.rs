//! `CREATE OR REPLACE`: says what it rebuilds, and does that once it is confirmed.
//!
//! Invariant: it deletes nothing. New versions are built [beside](super::beside) the old ones, which serve until the switch.

use std::collections::BTreeMap;

use mainstem_access::{Operation, Permissions};
use mainstem_client::Cluster;
use mainstem_dialect::meaning::syntax_warnings;
use mainstem_exec::topics;
use mainstem_jobs::reconcile::shortened;
use mainstem_rows::schema::identifier;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{Name, ObjectKind, Parsed, ReplaceConsent, Statement, same_text};

use super::beside::{Initiator, gaps, is_built, new_rows};
use super::hiding::check_new_name;
use super::keep_states::keep_states;
use super::outgrown::OtherInputs;
use super::output::{check_empty, has_records};
use super::store::new_sources;
use super::undeclared::{Inferred, Inputs};
use super::{Session, StatementResult, retention};
use crate::catalog::definitions::{Catalog, Definition};
use crate::catalog::permission::{check_drop, check_job, check_new, require_topic, visible};
use crate::define::rebuild::{Readers, StateUse, Step, affected};
use crate::limits::REFILL_WAIT;

impl Session {
    /// The new query of a view may use columns that its captured tables have gained, as after a rename.
    pub(super) async fn add_columns_for_successor(
        &mut self,
        create: &Parsed,
    ) -> Result<(), SqlError> {
        let (Statement::CreateView { name, query, .. }
        | Statement::CreatePlainView { name, query }) = &create.statement
        else {
            return Ok(());
        };
        let shown = self.catalog().await?;
        let is_changed =
            |old: &Definition| !same_text(&old.statement, &create.text) && old.next.is_none();
        if !shown.get(&name.text).is_some_and(is_changed) {
            return Ok(());
        }
        let inputs = Vec::from_iter(Inputs::Query(query).names().into_iter().map(|it| it.text));
        self.add_new_columns(&inputs, &shown).await
    }

    /// Returns `None` if there is nothing to replace.
    ///
    /// With a `model`, even the same statement replaces the old one. A source then is inferred, or owns its topic, if the model is or does.
    pub(super) async fn replace(
        &mut self,
        create: &Parsed,
        consent: Option<ReplaceConsent>,
        model: Option<&Definition>,
    ) -> Result<Option<StatementResult>, SqlError> {
        let even_if_same = model.is_some();
        let all = self.connected().await?.definitions.catalog().await?;
        let shown = visible(&self.rights, all.clone());
        let name = create.statement.created();
        let Some((name, old)) = name.and_then(|name| Some((name, shown.get(&name.text)?))) else {
            return Ok(None);
        };
        shown.check_readable(&name.text)?;
        let statement = self.with_columns(name, &create.statement).await?;
        let (is_same, inputs) = match (&statement, old.kind()) {
            (Statement::CreateWithoutColumns { .. }, _) => return Ok(None),
            (Statement::CreateTopic { schema, .. }, ObjectKind::Source | ObjectKind::Table) => {
                (old.schema.as_ref() == Some(schema), Inputs::None)
            }
            (Statement::CreateView { query, .. }, ObjectKind::View)
            | (Statement::CreatePlainView { query, .. }, ObjectKind::PlainView) => (
                same_text(&old.statement, &create.text) && old.has_functions_of(&all),
                Inputs::Query(query),
            ),
            (_, kind) => {
                let error = SqlError::new(format!("{} is a {kind}", name.text)).at(name.place);
                return Err(error.hint(format!("first: DROP {kind} {}", identifier(&name.text))));
            }
        };
        if is_same && !even_if_same && old.waits_for().is_none() && old.next.is_none() {
            return Ok(None);
        }
        check_owner(&self.rights, &name.text, (&all, &shown))?;
        if let Some(next) = old.next.as_ref().filter(|it| it.root.0 == name.text)
            && same_text(&next.definition.statement, &create.text)
        {
            let done = self.await_new_version(&name.text).await?;
            return Ok(Some(StatementResult::Done(done)));
        }
        check_undisturbed(&[&name.text], &all)?;
        let inferred = self.infer(inputs, &shown).await?;
        let new = (&*name.text, (&statement, &*create.text));
        let readers = Readers::after(&statement, old);
        let planned = self.steps(new, readers, (&all, &shown, &inferred));
        let (mut steps, others) = planned.await?;
        if let Some(model) = model.filter(|it| !it.is_job()) {
            steps[0].new.follow(model);
        }
        let cluster = self.connected().await?.cluster.clone();
        let hiding = check_new_name(&cluster, &self.rights, &name.text, &steps[0].new).await?;
        let known = inferred.added_to(all.clone());
        if !even_if_same {
            keep_states(&cluster, &mut steps, &known).await?;
        }
        let gaps = gaps(&cluster, &steps, &known).await?;
        let widened = (others.outgrown()).map(|it| format!("widen the columns of {it} too"));
        let rebuilt = self.effects(&cluster, &steps, &known).await?;
        let passed = passed_on(&steps).filter(|_| !gaps.is_empty());
        let effects = [widened.collect(), rebuilt, gaps.clone(), passed.collect()].concat();
        if consent.is_none() && !effects.is_empty() {
            let what = format!("replacing {}", name.text);
            return Err(ask_consent(&what, &effects, &create.text));
        }
        let initiator = Initiator::Statement(consent.unwrap_or(ReplaceConsent::Confirmed));
        let done = self.rebuild(&name.text, steps, (&all, &inferred), initiator);
        let done = done.await?;
        let gaps = gaps.iter().map(|it| format!("the statement had to {it}"));
        self.warnings
            .extend(inferred.warnings.into_iter().chain(hiding).chain(gaps));
        self.warn_of(&statement).await?;
        Ok(Some(StatementResult::Done(done)))
    }

    /// The statement with the columns that it leaves to a schema or to the records.
    async fn with_columns(
        &mut self,
        name: &Name,
        statement: &Statement,
    ) -> Result<Statement, SqlError> {
        Ok(match self.rows_of(statement.clone()).await? {
            Some(schema) => Statement::CreateTopic {
                name: name.clone(),
                schema,
            },
            None => statement.clone(),
        })
    }

    async fn warn_of(&mut self, statement: &Statement) -> Result<(), SqlError> {
        match statement {
            Statement::CreateView { name, query, .. }
            | Statement::CreatePlainView { name, query } => {
                self.warnings.extend(syntax_warnings(query));
                Box::pin(self.warn_of_spellings(&name.text, query)).await?;
            }
            Statement::CreateTopic { name, schema } => {
                let (registry, cluster) =
                    (self.registry(), self.connected().await?.cluster.clone());
                let exists = cluster.find_topic(&schema.topic).await?.is_some();
                let loss = retention::will_lose((&cluster, &registry), &name.text, schema, exists);
                self.warnings.extend(loss.await?);
            }
            _ => {}
        }
        Ok(())
    }

    /// Plans the steps, and checks that the user could create what they create.
    async fn steps(
        &mut self,
        new @ (name, _): (&str, (&Statement, &str)),
        readers: Readers,
        (all, shown, inferred): (&Catalog, &Catalog, &Inferred),
    ) -> Result<(Vec<Step>, OtherInputs), SqlError> {
        let mut others = OtherInputs::default();
        loop {
            let plan = |all: &Catalog| others.plan(new, &inferred.added_to(all.clone()), readers);
            // Errors of the planner name tables and columns, so it first sees only what the user may.
            if self.rights.caller().is_some() {
                plan(shown)?;
            }
            new_sources(&self.rights, inferred, &mut all.clone())?;
            let (mut steps, after) = plan(all)?;
            for step in &mut steps {
                step.author = self.rights.caller().map(ToString::to_string);
                if step.name == name {
                    step.new.owner.clone_from(&step.author);
                    check_new(&self.rights, (&step.name, &step.new), &after)?;
                } else if step.new.is_job() {
                    check_job(&self.rights, (&step.name, &step.new), &after)?;
                }
            }
            if !self.find_outgrown(&mut others, &steps, all).await? {
                return Ok((steps, others));
            }
            for other in others.outgrown() {
                check_owner(&self.rights, other, (all, shown))?;
            }
        }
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
            if let Some(topic) = step.renewed() {
                require_topic(&self.rights, Operation::Delete, topic)?;
                let when = match step.starts_anew {
                    true => " after the switch, so it is incomplete until it has caught up",
                    false => "",
                };
                effects.push(format!(
                    "rebuild the view {name}: topic {topic} is deleted and filled again{when}"
                ));
            } else if let Some(topic) = step.result() {
                effects.push(format!(
                    "rebuild the view {name}: topic {topic} gets the rows that differ"
                ));
            } else if let Some(query) = &step.query {
                let topic = &query.result.topic;
                check_empty(cluster, topic).await?;
                effects.push(format!(
                    "rebuild the view {name} in topic {topic}; its old topic stays"
                ));
            } else if let Some(refill) = &step.refill {
                check_refillable(cluster, step, steps, all).await?;
                let target = &refill.target;
                effects.push(match refill.replaces_all {
                    true => format!("refill the sink {name}: the rows that it has written to {target} are replaced, and new rows that it refuses go to the DLQ"),
                    false => format!("refill the sink {name}: {target} gets the rows that differ"),
                });
            }
            if let Some(owner) = (step.old.owner.as_ref())
                .filter(|_| step.query.is_some() && step.old.owner != step.new.owner)
            {
                effects.push(format!("take {name} from its owner {owner}: it then runs with your permissions and address, and no longer commits together with that owner's views"));
            }
            if step.keeps_state() {
                let cause = match step.state {
                    StateUse::SavesRows => ", because its input has lost records",
                    _ => "",
                };
                effects.push(format!(
                    "pause {name} until the switch: its new version continues with its state{cause}"
                ));
            }
            for topic in step.side_topics(all) {
                if has_records(cluster, &topic).await? {
                    require_topic(&self.rights, Operation::Delete, &topic)?;
                    effects.push(format!("delete the records of topic {topic}"));
                }
            }
        }
        Ok(effects)
    }

    /// Returns the confirmation.
    pub(super) async fn rebuild(
        &mut self,
        name: &str,
        steps: Vec<Step>,
        (all, inferred): (&Catalog, &Inferred),
        initiator: Initiator,
    ) -> Result<String, SqlError> {
        // A schema that the registry refuses must not cost the old view.
        for step in steps.iter().filter(|it| !initiator.renews_subjects(it)) {
            if let Some(query) = &step.query {
                query
                    .view
                    .register(query.view.plan()?.0, self.registry())
                    .await?;
            }
        }
        if steps.iter().any(Step::starts_over) {
            self.build_beside(name, steps, (all, inferred), initiator)
                .await?;
            return self.await_new_version(name).await;
        }
        let rights = self.rights.clone();
        let decide = async |catalog: &Catalog| {
            check_inputs_unchanged(name, &steps, (all, catalog))?;
            let mut after = catalog.clone();
            let mut changes = new_sources(&rights, inferred, &mut after)?;
            for (step, number) in steps.iter().zip(after.next_number()..) {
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
        self.audit_steps(&steps);
        let jobs = steps.into_iter().filter(|step| step.new.is_job());
        self.confirm_replaced(name, jobs.map(|step| step.name).collect())
            .await
    }

    pub(super) fn audit_steps(&self, steps: &[Step]) {
        for Step { name, old, new, .. } in steps {
            self.audit(
                "sql.replace",
                name,
                Some(&old.statement),
                Some(&new.statement),
            );
        }
    }

    /// Waits until the new jobs run, and returns the confirmation.
    pub(super) async fn confirm_replaced(
        &mut self,
        name: &str,
        jobs: Vec<String>,
    ) -> Result<String, SqlError> {
        let (mut lines, catalog) = (vec![format!("replaced {name}")], self.catalog().await?);
        for job in jobs {
            let mut report = self.first_report(&job).await?;
            if catalog
                .get(&job)
                .and_then(Definition::sink)
                .is_some_and(|it| !it.earlier.is_empty())
            {
                report = self.await_request(&job, Some(REFILL_WAIT)).await?;
            }
            if let Some(cause) = report.failure() {
                return Err(SqlError::new(format!(
                    "{name} is replaced, but {job} has failed: {cause}"
                )));
            }
            let (is_paused, worker) = (
                catalog.get(&job).is_some_and(|it| it.is_paused),
                report.worker,
            );
            lines.push(match report.problem {
                _ if is_paused => format!("{job} stays paused"),
                Some(problem) => format!("{job} runs on {worker}, but has a problem: {problem}"),
                None => format!("{job} runs on {worker}"),
            });
            lines.extend(self.retention_note(&job).await?);
            self.jobs.insert(job);
        }
        Ok(lines.join("\n"))
    }
}

/// What the sinks do with a result that lacks some input.
fn passed_on(steps: &[Step]) -> impl Iterator<Item = String> {
    let sinks = steps.iter().filter(|it| it.new.kind() == ObjectKind::Sink);
    sinks.map(|it| format!("pass that result on to the target of the sink {}", it.name))
}

/// Fails if a sink would lose rows that no topic has, or empty its table for a topic that doesn't exist.
async fn check_refillable(
    cluster: &Cluster,
    sink: &Step,
    steps: &[Step],
    all: &Catalog,
) -> Result<(), SqlError> {
    let keyless = sink
        .refill
        .iter()
        .filter_map(|it| it.keyless_topic.as_deref());
    let expired = shortened(cluster, &Vec::from_iter(keyless.map(Into::into))).await;
    if let Some(topic) = expired
        .map_err(|error| SqlError::new(error.to_string()))?
        .first()
    {
        let message = format!(
            "{} has copied records that have since expired in topic {topic}, and a refill would delete their rows",
            sink.name
        );
        return Err(
            SqlError::new(message).hint("drop the sink, and copy the new version to another table")
        );
    }
    for topic in sink
        .new
        .reads
        .iter()
        .filter_map(|it| Some(&new_rows(it, steps, all)?.topic))
    {
        if !is_built(topic, steps) && cluster.find_topic(topic).await?.is_none() {
            let message = format!(
                "{} would refill its table from topic {topic}, which doesn't exist",
                sink.name
            );
            return Err(SqlError::new(message).hint("correct the name, or create the topic first"));
        }
    }
    Ok(())
}

/// The user must be allowed to drop everything that is rebuilt.
pub(super) fn check_owner(
    rights: &Permissions,
    name: &str,
    (all, shown): (&Catalog, &Catalog),
) -> Result<(), SqlError> {
    for (other, found) in affected(&[name], all) {
        if other != name && shown.get(other) != Some(found) {
            let message = format!("something that you may not see uses {name}");
            return Err(SqlError::new(message).hint("ask an admin"));
        }
        check_drop(rights, other, found).map_err(|refusal| match other == name {
            true => refusal.into(),
            false => SqlError {
                message: format!(
                    "{other} depends on {name}, and only its owner or an admin may rebuild it"
                ),
                ..refusal.into()
            },
        })?;
    }
    Ok(())
}

/// The settings that the topic of a view gets when it is emptied.
pub(super) async fn changed_settings(
    cluster: &Cluster,
    step: &Step,
) -> Result<Vec<(String, String)>, SqlError> {
    let (Some(old), Some(query)) = (&step.old.schema, &step.query) else {
        return Ok(Vec::new());
    };
    let mut settings = retention::needed(cluster, query).await?;
    if old.is_table() != query.result.is_table() {
        let own = topics::settings(&query.result).iter();
        settings.extend(own.map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
    }
    Ok(settings)
}

/// Fails if another replacement changes what this one does, or is about to read it.
pub(super) fn check_undisturbed(roots: &[&str], catalog: &Catalog) -> Result<(), SqlError> {
    let affected = affected(roots, catalog).into_iter();
    catalog.check_settled(
        affected.flat_map(|(name, _)| catalog.readers(name).into_iter().chain([name])),
    )
}

/// Fails unless the steps still fit the catalog. They were planned for `planned`.
pub(super) fn check_inputs_unchanged(
    name: &str,
    steps: &[Step],
    (planned, catalog): (&Catalog, &Catalog),
) -> Result<(), SqlError> {
    let names = Vec::from_iter(steps.iter().map(|it| &*it.name));
    let now = affected(&names, catalog).into_iter();
    let now = BTreeMap::from_iter(now.map(|(name, found)| (name, found.run())));
    if now != BTreeMap::from_iter(steps.iter().map(|it| (&*it.name, it.old.run()))) {
        return Err(changed_meanwhile(name));
    }
    check_undisturbed(&names, catalog)?;
    let used = steps.iter().flat_map(|step| step.new.uses());
    let mut kept = used.filter(|used| steps.iter().all(|step| step.name != *used));
    catalog.check_settled(kept.clone())?;
    let number_in = |catalog: &Catalog, used: &str| catalog.get(used).map(|it| it.number);
    match kept.all(|used| number_in(planned, used) == number_in(catalog, used)) {
        true => Ok(()),
        false => Err(changed_meanwhile(name)),
    }
}

pub(super) fn changed_meanwhile(name: &str) -> SqlError {
    SqlError::new(format!(
        "somebody has changed {name}, its inputs or its readers meanwhile"
    ))
    .hint("run the statement again")
}

/// `create` is the statement without `OR REPLACE`.
pub(super) fn ask_consent(what: &str, effects: &[String], create: &str) -> SqlError {
    let message = format!("{what} will:\n  - {}", effects.join("\n  - "));
    let hint = "nothing has changed yet; to confirm, write CREATE OR REPLACE CONFIRMED, or CREATE OR REPLACE FORCE to also accept new DLQ records";
    SqlError {
        confirmed: Some(ReplaceConsent::Confirmed.added_to(create).into()),
        ..SqlError::new(message).hint(hint)
    }
}
