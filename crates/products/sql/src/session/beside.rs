//! Starts, follows and cancels a replacement that builds the new versions beside the old ones. A job does the rest: see [`crate::jobs::switch`].

use std::collections::BTreeMap;
use std::time::Instant;

use mainstem_client::{Cluster, when};
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::Name;

use super::replace::{changed_settings, check_inputs_unchanged};
use super::store::new_sources;
use super::undeclared::Inferred;
use super::{GLANCE, Outcome, Session, missing};
use crate::catalog::definitions::next::{Built, Next, Phase, switch_job};
use crate::catalog::definitions::{Catalog, Change, Definition};
use crate::catalog::permission::{Refusal, check_drop};
use crate::define::rebuild::Step;
use crate::jobs::switch;

impl Session {
    /// Stores the next versions.
    pub(super) async fn build_beside(
        &mut self,
        name: &str,
        mut steps: Vec<Step>,
        (all, inferred): (&Catalog, &Inferred),
    ) -> Result<(), SqlError> {
        let (cluster, mut nexts) = (self.connected().await?.cluster.clone(), Vec::new());
        for step in &mut steps {
            let sides = step.side_topics(all).into_iter();
            let mut emptied = BTreeMap::from_iter(sides.map(|topic| (topic, Vec::new())));
            if let Some(topic) = step.renewed() {
                emptied.insert(topic.to_owned(), changed_settings(&cluster, step).await?);
            }
            nexts.push(Next {
                built: step.query.as_ref().map(|_| Built::beside(&step.name)),
                emptied,
                refills: step.emptied.is_some(),
                ..Next::new((name.to_owned(), 0), step.new.clone(), when::now_ms())
            });
            // A view that keeps its topic must not get other settings before the switch.
            let is_new = step.result().is_none()
                || cluster
                    .find_topic(&Built::of("", &step.new).rows)
                    .await?
                    .is_none();
            if let Some(query) = step.query.take().filter(|_| is_new) {
                self.create_result(&cluster, query).await?;
            }
        }
        let rights = self.rights.clone();
        let decide = async |catalog: &Catalog| -> Result<Vec<Change>, SqlError> {
            check_inputs_unchanged(name, &steps, (all, catalog))?;
            let jobs = nexts
                .iter()
                .filter_map(|it| Some(it.built.as_ref()?.job.clone()));
            if let Some(name) = jobs
                .chain([switch_job(name)])
                .find(|it| catalog.get(it).is_some())
            {
                return Err(SqlError::from(Refusal::Taken { name })
                    .hint("a replacement needs that name for a job, so RENAME what has it"));
            }
            let mut after = catalog.clone();
            let mut changes = new_sources(&rights, inferred, &mut after)?;
            let first = after.next_number();
            for ((step, next), number) in steps.iter().zip(&nexts).zip(first..) {
                let mut next = Box::new(next.clone());
                (next.root.1, next.definition.number) = (first, number);
                let old = catalog.get(&step.name).unwrap_or(&step.old).clone();
                changes.push((
                    step.name.clone(),
                    Some(Definition {
                        next: Some(next),
                        ..old
                    }),
                ));
            }
            Ok(changes)
        };
        self.connected().await?.definitions.change(decide).await?;
        self.audit_steps(&steps);
        Ok(())
    }

    /// Waits for the end of the replacement of this name, and returns the confirmation.
    pub(super) async fn await_new_version(&mut self, name: &str) -> Result<String, SqlError> {
        let jobs = self.await_switch(name).await?;
        self.confirm_replaced(name, jobs).await
    }

    /// Returns the jobs that have new definitions now. If a next version fails, this cancels the replacement.
    pub(super) async fn await_switch(&mut self, root: &str) -> Result<Vec<String>, SqlError> {
        let (began, mut first) = (Instant::now(), None);
        loop {
            let all = self.connected().await?.definitions.catalog().await?;
            let steps = all.replaced(root);
            let Some((.., next)) = steps.first() else {
                return switched(root, &all, first);
            };
            let names = steps.iter().map(|(name, ..)| (*name).to_owned());
            first.get_or_insert((next.definition.number, names.collect()));
            let reports = self.reports().await?;
            for (name, _, next) in &steps {
                let report = next.built.as_ref().and_then(|it| reports.get(&it.job));
                let report = report.filter(|it| it.run == next.definition.run());
                if let Some(cause) = report.and_then(|it| it.failure()) {
                    self.abandon(root).await?;
                    let error =
                        SqlError::new(format!("the new version of {name} has failed: {cause}"));
                    return Err(error.hint("nothing has changed, and the old version runs on"));
                }
            }
            self.provide_worker(root, began).await?;
            tokio::time::sleep((began.elapsed() / 20).clamp(GLANCE, 25 * GLANCE)).await;
        }
    }

    pub(super) async fn cancel(&mut self, name: &Name) -> Result<Outcome, SqlError> {
        let catalog = self.catalog().await?;
        let found = catalog
            .get(&name.text)
            .ok_or_else(|| missing(name, &catalog))?;
        let Some(next) = &found.next else {
            let error = SqlError::new(format!("{} isn't being replaced", name.text));
            return Err(error.hint("to stop a job: PAUSE").at(name.place));
        };
        self.abandon(&next.root.0).await?;
        self.audit("sql.cancel", &next.root.0, None, None);
        Ok(Outcome::Done(format!(
            "cancelled the replacement of {}",
            next.root.0
        )))
    }

    /// Ends a replacement with the old versions, and deletes the new ones.
    async fn abandon(&mut self, root: &str) -> Result<(), SqlError> {
        let rights = self.rights.clone();
        let decide = async |catalog: &Catalog| -> Result<Vec<Change>, SqlError> {
            let mut changes = Vec::new();
            for (name, old, next) in catalog.replaced(root) {
                check_drop(&rights, root, &next.definition)?;
                if next.phase == Phase::Switching {
                    return Err(SqlError::new(format!(
                        "{root} is switching to its new version already"
                    )));
                }
                changes.push((name.to_owned(), Some(old.in_phase(None, 0))));
            }
            match changes.is_empty() {
                true => Err(SqlError::new(format!(
                    "the replacement of {root} has ended already"
                ))),
                false => Ok(catalog.with_unused_sources(changes)),
            }
        };
        let definitions = &mut self.connected().await?.definitions;
        let before = definitions.catalog().await?;
        decide(&before).await?;
        definitions.change(decide).await?;
        self.await_removal(&switch_job(root)).await?;
        for (.., next) in before.replaced(root) {
            if let Some(built) = &next.built {
                self.await_removal(&built.job).await?;
                switch::discard(&self.connected().await?.cluster, next).await?;
            }
        }
        Ok(())
    }
}

/// The inputs from which a new version can't get all rows, as items of the confirmation.
pub(super) async fn gaps(
    cluster: &Cluster,
    steps: &[Step],
    all: &Catalog,
) -> Result<Vec<String>, SqlError> {
    let (mut gaps, own) = (Vec::new(), |name: &str| {
        steps.iter().find(|it| it.name == name)
    });
    for step in steps.iter().filter(|it| it.query.is_some()) {
        let name = &step.name;
        for input in &step.new.reads {
            let definition = own(input).map(|it| &it.new).or(all.get(input));
            let source = definition.filter(|it| !it.is_job());
            if let Some(rows) = source.and_then(|it| it.schema.as_ref())
                && cluster.find_topic(&rows.topic).await?.is_none()
            {
                let topic = &rows.topic;
                gaps.push(format!(
                    "build {name} without any rows of {input}, because topic {topic} doesn't exist"
                ));
            }
        }
        let others = step.new.reads.iter().filter(|it| own(it).is_none());
        let paused = |it: &&String| all.get(it).is_some_and(|it| it.is_paused);
        for job in all.origins(others.cloned()).iter().filter(paused) {
            gaps.push(format!(
                "build {name} from rows that may be old or missing, because {job} is paused"
            ));
        }
    }
    Ok(gaps)
}

/// The jobs of a replacement that has ended. `first` has the new number of its root and its names, if the session has seen it.
fn switched(
    root: &str,
    all: &Catalog,
    first: Option<(u64, Vec<String>)>,
) -> Result<Vec<String>, SqlError> {
    let (number, mut names) = first.unwrap_or_default();
    if all.get(root).is_none_or(|it| it.number < number) {
        return Err(SqlError::new(format!(
            "somebody has cancelled the replacement of {root}"
        )));
    }
    names.retain(|name| all.get(name).is_some_and(Definition::is_job));
    Ok(names)
}
