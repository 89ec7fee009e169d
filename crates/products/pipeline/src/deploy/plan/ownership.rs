//! Keeps a pipeline away from what others own or read.

use std::collections::BTreeSet;

use super::{Goal, Planner, Risk};
use crate::deploy::manifest::{Applied, Resource, ResourceKind, find, label};
use crate::deploy::step::{Action, Operation};

impl<'a> Planner<'a> {
    pub(super) fn check_owners(&mut self) {
        let definitions = &self.wanted.definitions;
        let targets = definitions
            .iter()
            .filter_map(|insert| find(definitions, insert.writes.as_ref()?)?.topic());
        let mut written = self.wanted.resources();
        written.extend(targets.map(|topic| ResourceKind::Topic.named(topic)));
        for resource in written {
            let Some(other) = self.other_owner(&resource) else {
                continue;
            };
            let team = other
                .manifest
                .owner
                .as_ref()
                .map(|owner| format!(" of {owner}"));
            let cause = format!(
                "{resource} belongs to pipeline {}{}",
                other.manifest.name,
                team.unwrap_or_default()
            );
            let remedy = match resource.kind {
                ResourceKind::Topic => {
                    "choose another name, or only read it, with \"external: true\""
                }
                ResourceKind::Schema => continue, // its topic is reported
                _ => "choose another name",
            };
            self.plan.object(Risk::Conflict, cause, remedy);
        }
    }

    /// Two teams that start from one template have the same name. The second must not remove the work of the first.
    pub(super) fn check_handover(&mut self) {
        let deletes = (self.plan.steps.iter()).any(|step| {
            step.action == Action::Delete || matches!(step.operation, Operation::Redefine(..))
        });
        if let Some(owner) = &self.applied.manifest.owner
            && self.wanted.owner.as_ref() != Some(owner)
            && self.goal == Goal::Apply
            && deletes
        {
            self.plan.object(
                Risk::Conflict,
                format!("pipeline {} belongs to {owner}", self.wanted.name),
                "choose another name; to take it over, first apply only the new owner",
            );
        }
    }

    pub(super) fn owns(&self, kind: ResourceKind, name: &str) -> bool {
        self.applied.claims.contains(&kind.named(name))
    }

    /// Takes over something that exists without an owner. If it differs, the equal name may be an accident.
    pub(super) fn adopt(&mut self, kind: &'static str, name: &str, is_same: bool) {
        if is_same {
            self.step(Action::Adopt, kind, name, Operation::Record);
        } else {
            let cause =
                format!("{kind} {name} exists outside any pipeline, and differs from the files");
            self.plan.object(
                Risk::Conflict,
                cause,
                "remove it, choose another name, or declare it as it is",
            );
        }
    }

    /// Refuses to remove a topic, or to stop writing it, while others depend on it.
    pub(super) fn protect_readers(&mut self, topic: &str) {
        for reader in self.outside_readers(topic) {
            let cause = format!("{reader} reads topic {topic}");
            self.plan.object(
                Risk::Conflict,
                cause,
                "first remove that reader, or move it to another topic",
            );
        }
    }

    /// Other pipelines, and definitions that belong to none.
    pub(super) fn outside_readers(&self, topic: &str) -> Vec<String> {
        let reads = |other: &&Applied| {
            other
                .manifests()
                .any(|manifest| manifest.used_topics().any(|used| used == topic))
        };
        let pipelines = self
            .others()
            .filter(reads)
            .map(|other| format!("pipeline {}", other.manifest.name));
        let loose = self.cluster.definitions.iter().filter(|definition| {
            let resource = ResourceKind::Definition.named(&definition.name);
            definition.topic() == Some(topic)
                && !self.applied.claims.contains(&resource)
                && self.other_owner(&resource).is_none()
        });
        pipelines.chain(loose.map(label)).collect()
    }

    /// The groups and sink connectors that read a topic.
    pub(super) fn applications(&self, topic: &str) -> BTreeSet<String> {
        let before = self.applied.last_finished();
        let committed = self
            .cluster
            .topics
            .get(topic)
            .into_iter()
            .flat_map(|found| &found.groups);
        let groups = committed.chain(before.consumers.get(topic).into_iter().flatten());
        let groups = groups.map(|group| match group.strip_prefix("connect-") {
            Some(connector) => format!("connector {connector}"),
            None => format!("group {group}"),
        });
        let connectors = before
            .connector_inputs
            .iter()
            .filter(|(_, inputs)| inputs.iter().any(|input| input == topic));
        groups
            .chain(connectors.map(|(name, _)| format!("connector {name}")))
            .collect()
    }

    pub(super) fn others(&self) -> impl Iterator<Item = &'a Applied> {
        self.cluster
            .pipelines
            .values()
            .filter(|other| other.manifest.name != self.wanted.name)
    }

    pub(super) fn other_owner(&self, resource: &Resource) -> Option<&'a Applied> {
        self.others().find(|other| other.claims.contains(resource))
    }
}
