//! Compares a manifest with a cluster, and decides on the steps. Pure.
//!
//! Readers are removed before their inputs, and created after them. So the pipeline is consistent after every step, only incomplete.

mod blocker;
mod breaks;
mod cycles;
mod definitions;
mod ownership;
mod replacements;
mod replay;
mod schemas;
mod services;
mod sinks;
#[cfg(test)]
mod tests;
mod text;
mod topics;

use std::collections::BTreeSet;

use mainstem_sql::{Defined, FlinkTrial, ReplaceEffect, ReplacedDefinition};
use serde::Serialize;

use super::guarantee::PathGuarantee;
use super::manifest::{Applied, Manifest, find};
use super::observed::Observed;
use super::step::{Action, Operation, Step};
use super::writer::Writer;
pub use blocker::{Consent, PlanBlocker, Risk};
pub(super) use replacements::Group;
pub use schemas::SchemaImpact;

/// What an apply would do.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Plan {
    pub pipeline: String,
    pub steps: Vec<Step>,
    #[serde(rename = "obstacles")]
    pub blockers: Vec<PlanBlocker>,
    pub schema_changes: Vec<SchemaImpact>,
    pub guarantees: Vec<PathGuarantee>,
    pub notes: Vec<String>,
    /// The manifest to record, with the cluster's names for its inserts.
    #[serde(skip)]
    pub(super) manifest: Manifest,
    /// The views that Flink must accept before the first step.
    #[serde(skip)]
    pub(super) trials: Vec<FlinkTrial>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Goal {
    Apply,
    Delete,
    DeleteWithData,
}

/// When something is removed. What an old version of a view needs stays until its switch.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Time {
    First,
    Last,
}

struct Planner<'a> {
    goal: Goal,
    wanted: &'a Manifest,
    cluster: &'a Observed,
    /// Empty for a new pipeline.
    applied: &'a Applied,
    /// The wanted definitions that start from nothing.
    fresh: BTreeSet<&'a str>,
    /// Those of them that SQL replaces.
    groups: Vec<&'a Group>,
    /// The topics that the plan deletes. It may create them again.
    deleted: BTreeSet<String>,
    /// The writers that this plan or an earlier one removes.
    removed: Vec<Writer>,
    plan: Plan,
}

pub(super) const UNFINISHED: &str =
    "an apply or delete hasn't finished; if it has stopped, run it again";
pub(super) const NO_WORKER: &str =
    "no worker runs, so views and sinks wait; start one: mainstem worker";

impl Plan {
    /// To delete a pipeline, pass an empty manifest.
    pub(super) fn new(goal: Goal, wanted: &Manifest, cluster: &Observed) -> Self {
        let mut plan = compare(goal, wanted, cluster);
        match cluster.pipelines.get(&wanted.name) {
            Some(applied) if applied.previous.is_some() => {
                plan.notes.push(UNFINISHED.to_owned());
            }
            Some(applied) if goal == Goal::Apply => plan.mark_drift(applied, cluster),
            _ => {}
        }
        plan
    }

    /// A step is drift if the files of the last apply need it too.
    fn mark_drift(&mut self, applied: &Applied, cluster: &Observed) {
        let repairs = compare(Goal::Apply, &applied.manifest, cluster).steps;
        // The registry was asked only about the new schemas.
        let has_same_schemas = applied.manifest.schemas == self.manifest.schemas;
        for step in &mut self.steps {
            let is_same = |repair: &Step| {
                (repair.action, repair.kind, &repair.name) == (step.action, step.kind, &step.name)
            };
            let is_known = match &step.operation {
                Operation::PutSchema(_) => has_same_schemas,
                // Only the new files were asked whether a source can gain columns.
                Operation::Extend(new, _) => applied
                    .manifest
                    .definitions
                    .iter()
                    .any(|it| it.is_same(new)),
                _ => true,
            };
            step.is_drift = is_known && repairs.iter().any(is_same);
        }
    }

    /// True if the cluster matches the files.
    pub fn is_empty(&self) -> bool {
        self.steps.is_empty() && self.blockers.is_empty()
    }

    /// Turns the blockers that the user accepts into notes.
    pub fn accept(&mut self, consent: Consent) {
        let accepted = self
            .blockers
            .extract_if(.., |blocker| consent.covers(blocker.risk));
        self.notes
            .extend(accepted.map(|blocker| format!("allowed: {}", blocker.cause)));
    }

    pub(super) fn causes(&self) -> String {
        let causes: Vec<_> = self
            .blockers
            .iter()
            .map(|blocker| blocker.cause.as_str())
            .collect();
        causes.join(", and ")
    }

    pub(super) fn object(&mut self, risk: Risk, cause: String, remedy: impl Into<String>) {
        if self.blockers.iter().all(|known| known.cause != cause) {
            let remedy = remedy.into();
            self.blockers.push(PlanBlocker {
                risk,
                cause,
                remedy,
            });
        }
    }
}

fn compare(goal: Goal, wanted: &Manifest, cluster: &Observed) -> Plan {
    let none = Applied::default();
    let applied = cluster.pipelines.get(&wanted.name).unwrap_or(&none);
    let manifest = definitions::name_inserts(wanted, applied, cluster);
    // SQL was asked about the files, and a search for drift compares those of the last apply.
    let groups = Group::all(wanted, cluster);
    let is_wanted = |planned: &&Group| groups.iter().any(|it| it.stages == planned.stages);
    let mut planner = Planner {
        goal,
        wanted: &manifest,
        cluster,
        applied,
        fresh: definitions::fresh(&manifest, cluster),
        groups: Vec::from_iter(cluster.groups.iter().filter(is_wanted)),
        deleted: BTreeSet::new(),
        removed: applied.removed_after(&manifest),
        plan: Plan::default(),
    };
    planner.check_owners();
    if planner.plan.blockers.is_empty() {
        planner.add_steps();
        planner.check_handover();
        planner.check_cycles();
    }
    let plan = planner.plan;
    Plan {
        pipeline: wanted.name.clone(),
        manifest,
        ..plan
    }
}

impl Planner<'_> {
    fn add_steps(&mut self) {
        self.remove_services();
        self.remove_definitions(Time::First);
        self.remove_old_results();
        self.remove_topics(Time::First);
        self.remove_schemas();
        // A contract needs its schema, and a source may take its columns from it.
        self.put_schemas();
        self.put_topics();
        // A view waits for the first snapshot of a capture source that exists already.
        self.put_connectors(true);
        self.put_definitions();
        self.remove_definitions(Time::Last);
        self.remove_topics(Time::Last);
        self.put_connectors(false);
        self.put_alerts();
        let is_recorded = self.applied.previous.is_none() && self.applied.manifest == *self.wanted;
        if self.goal == Goal::Apply && self.plan.is_empty() && !is_recorded {
            self.step(
                Action::Change,
                "record of",
                &self.wanted.name,
                Operation::Record,
            )
            .push(
                "only what the cluster stores about the files changes; no topic or job does"
                    .to_owned(),
            );
        }
        if self.cluster.lacks_workers && self.wanted.definitions.iter().any(Defined::is_job) {
            self.plan.notes.push(NO_WORKER.to_owned());
        }
    }

    /// What a replacement does to a definition. `None` if none carries it over.
    fn effect(&self, name: &str) -> Option<ReplaceEffect> {
        self.groups.iter().find_map(|it| it.effect(name))
    }

    fn replaced(&self) -> impl Iterator<Item = &ReplacedDefinition> {
        self.groups
            .iter()
            .flat_map(|it| it.effects.iter().flatten())
    }

    /// True if the plan deletes a topic, or a switch empties it.
    fn empties(&self, topic: &str) -> bool {
        self.deleted.contains(topic)
            || self
                .replaced()
                .any(|it| it.renewed.as_deref() == Some(topic))
    }

    /// The old versions that serve until a switch, and the removed definitions that they read.
    fn serving(&self) -> impl Iterator<Item = &Defined> {
        self.groups.iter().flat_map(|group| {
            let olds = (group.carried()).filter_map(|it| find(&self.cluster.definitions, &it.name));
            olds.chain(&group.retired)
        })
    }

    /// Adds a step, and returns its details.
    fn step(
        &mut self,
        action: Action,
        kind: &'static str,
        name: &str,
        operation: Operation,
    ) -> &mut Vec<String> {
        let step = Step {
            action,
            kind,
            name: name.to_owned(),
            details: Vec::new(),
            is_drift: false,
            operation,
        };
        &mut self.plan.steps.push_mut(step).details
    }
}
