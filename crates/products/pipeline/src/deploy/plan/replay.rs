//! A job that is created again reads its input from the start. These checks find where that would lose or repeat rows.

use std::collections::BTreeSet;

use mainstem_sql::{Defined, ObjectKind, ReplaceEffect, TopicSchema};

use super::{Planner, Risk};
use crate::deploy::manifest::{ResourceKind, find, label, result_topic};
use crate::deploy::writer::Output;

const NEW_VIEW: &str = "keep the view and add the new query under another name";

impl<'a> Planner<'a> {
    /// A fresh view starts with an empty topic, or its rows would be there twice. A switch exchanges the rows itself.
    pub(super) fn remove_old_results(&mut self) {
        for view in &self.wanted.definitions {
            let Some(name) = result_topic(view).filter(|_| !self.keeps(&view.name)) else {
                continue;
            };
            let (topic, effect) = (self.cluster.topics.get(name), self.effect(&view.name));
            match (topic, effect) {
                (None, None) => continue,
                (Some(_), None) => self
                    .delete_topic(name)
                    .push(format!("{} fills it again", label(view))),
                (_, Some(_)) => self.protect_readers(name),
            }
            if self.starts_over(view)
                && self.has_results(view)
                && let Some(gap) = self.gap_before(view)
            {
                let cause = format!("{} can't be rebuilt in full: {gap}", label(view));
                self.plan.object(Risk::DataLoss, cause, NEW_VIEW);
            }
            if !topic.is_some_and(|it| it.has_records) || !self.empties(name) {
                continue;
            }
            if self.earlier().all(|old| result_topic(old) != Some(name)) {
                let cause = format!(
                    "topic {name} has records that {} would replace",
                    label(view)
                );
                self.plan
                    .object(Risk::DataLoss, cause, "give the view another topic");
            }

            for reader in self.applications(name) {
                self.plan.object(
                    Risk::Duplicates,
                    format!("{reader} would read all of topic {name} again"),
                    NEW_VIEW,
                );
            }
        }
    }

    /// True if a fresh job reads its inputs from their start.
    pub(super) fn starts_over(&self, job: &Defined) -> bool {
        self.effect(&job.name)
            .is_none_or(|it| it == ReplaceEffect::Rebuilt)
    }

    /// State counts, too: an open window isn't in the topic yet.
    fn has_results(&self, view: &Defined) -> bool {
        // A replacement may move it to another topic.
        let old = find(&self.cluster.definitions, &view.name);
        let view = old
            .filter(|_| self.effect(&view.name).is_some())
            .unwrap_or(view);
        let topic = view.topic().and_then(|name| self.cluster.topics.get(name));
        topic.is_some_and(|topic| topic.has_records || self.cluster.job_states.contains(&view.name))
    }

    /// Why a job can't read all rows again. It looks through new views. A rebuilt view with results is checked on its own.
    pub(super) fn gap_before(&self, job: &Defined) -> Option<String> {
        let mut names = BTreeSet::from_iter(&job.reads);
        for input in self.wanted.definitions.iter().rev() {
            if !names.contains(&input.name) {
                continue;
            }
            if input.kind != ObjectKind::View || self.keeps(&input.name) {
                if let Some(gap) = self.gap(job, input) {
                    return Some(gap);
                }
            } else if !self.has_results(input) {
                names.extend(&input.reads);
            }
        }
        None
    }

    /// Why an input no longer has all of its rows.
    fn gap(&self, job: &Defined, input: &Defined) -> Option<String> {
        let rows = input.schema.as_ref()?;
        let (name, replaced) = (&rows.topic, &self.cluster.replaced_inputs);
        match self.cluster.topics.get(name) {
            _ if replaced.contains(&(job.name.clone(), name.clone())) => {
                Some(format!("topic {name} was deleted and created again"))
            }
            None if self.earlier_rows(Some(&input.name)).is_none() => None,
            None => Some(format!("topic {name} starts empty")),
            Some(topic) if topic.expired > 0 && topic.has_policy("delete") => Some(format!(
                "up to {} records of topic {name} have expired",
                topic.expired
            )),
            Some(topic) if topic.has_policy("compact") && !rows.is_table() => {
                Some(format!("topic {name} is compacted"))
            }
            Some(_) => None,
        }
    }

    pub(super) fn check_replay(&mut self, new: &Defined) {
        match new.kind {
            ObjectKind::Insert => self.check_insert(new),
            ObjectKind::Sink => self.check_sink(new),
            ObjectKind::Source | ObjectKind::Table | ObjectKind::View | ObjectKind::PlainView => {}
        }
    }

    /// The target of an insert may have other writers, so its old rows stay.
    fn check_insert(&mut self, insert: &Defined) {
        let target = insert
            .writes
            .as_ref()
            .and_then(|name| find(&self.wanted.definitions, name));
        let Some(name) = target.and_then(Defined::topic) else {
            return;
        };
        let has_records = self
            .cluster
            .topics
            .get(name)
            .is_some_and(|topic| topic.has_records);
        let wrote_there = |old: &Defined| {
            self.earlier_rows(old.writes.as_ref())
                .is_some_and(|rows| rows.topic == name)
        };
        // It may have run in a deleted pipeline, or in the one that hands the topic over.
        let is_new_here = self.applied.claims.is_empty()
            || (self.wanted.topics.contains_key(name) && !self.owns(ResourceKind::Topic, name));
        let output = Output::Topic(name.to_owned());
        let may_have_run = is_new_here
            || self.removed.iter().any(|old| old.output == output)
            || self
                .earlier()
                .any(|old| wrote_there(old) && !self.keeps(&old.name));
        if has_records && may_have_run {
            let cause = format!(
                "{} starts from the beginning, and may repeat rows of topic {name}",
                label(insert)
            );
            self.plan
                .object(Risk::Duplicates, cause, "insert into a new topic");
        }
    }

    /// Sinks and connectors store their positions under their names, so a new name starts from the beginning.
    pub(super) fn check_successor(&mut self, kind: &str, name: &str, output: &Output) {
        if let Some(old) = self
            .removed
            .iter()
            .find(|old| old.output == *output && old.name != name)
        {
            let cause = format!(
                "{kind} {name} may repeat the records that {kind} {} has copied",
                old.name
            );
            self.plan.object(
                Risk::Duplicates,
                cause,
                format!("keep the name {}", old.name),
            );
        }
    }

    /// The pipeline's definitions before this plan. An interrupted apply may have removed some from the cluster.
    pub(super) fn earlier(&self) -> impl Iterator<Item = &'a Defined> {
        let existing = self
            .cluster
            .definitions
            .iter()
            .filter(|old| self.owns(ResourceKind::Definition, &old.name));
        existing.chain(&self.applied.last_finished().definitions)
    }

    pub(super) fn earlier_rows(&self, name: Option<&String>) -> Option<&'a TopicSchema> {
        self.earlier()
            .find(|old| Some(&old.name) == name)?
            .schema
            .as_ref()
    }
}
