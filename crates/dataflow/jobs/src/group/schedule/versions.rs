//! What the commit points of a group say: which epochs each output holds, and where the inputs end there.

use std::collections::BTreeMap;

use mainstem_protocol::Str;

use super::{Activity, Schedule, Source};
use crate::log::LogTopic;
use crate::points::{Accuracy, CommitPointEntry, TopicVersion};

impl Schedule {
    /// Notes a committed epoch. `is_unchanged` is true if the output also holds for the epochs that the view has skipped.
    pub(super) fn record(&mut self, job: &Str, epoch: u64, accuracy: Accuracy, is_unchanged: bool) {
        let node = self.nodes.get_mut(job).expect("only members have epochs");
        let follows = is_unchanged || node.done.is_some_and(|done| done + 1 == epoch);
        (node.done, node.is_partial, self.has_changed) = (Some(epoch), false, true);
        let Some(output) = node
            .output
            .as_ref()
            .filter(|it| self.outputs.id_of(it).is_some())
        else {
            return;
        };
        let ends = self.outputs.ends(output);
        let is_same = |old: &TopicVersion| follows && old.ends == ends && old.accuracy == accuracy;
        if !node.version.as_ref().is_some_and(is_same) {
            node.version = Some(TopicVersion {
                since: epoch,
                until: None,
                ends,
                beyond: BTreeMap::new(),
                accuracy,
            });
        }
    }

    /// Readers of several views don't wait for one that stands still for long. They learn that its rows are old instead.
    pub(super) fn record_standstill(&mut self, job: &Str) {
        let node = &self.nodes[job];
        let is_open = !node.is_partial && !node.has_ended();
        let Some(output) = node.output.as_ref().filter(|_| is_open) else {
            return;
        };
        let accuracy = match self.source(output) {
            Source::Absent if !self.overdue.contains(output) => return,
            Source::Absent | Source::Stalled => Accuracy::Stale,
            Source::Log | Source::View(_) | Source::Idle => Accuracy::Inexact,
        };
        if node.version.is_some() {
            self.record(job, self.epoch, accuracy, true);
            let node = self.nodes.get_mut(job).expect("it was just found");
            node.offered = Some((self.epoch, accuracy));
        }
    }

    /// Notes that a view is about to commit output that completes no epoch, or that readers don't expect. True if that is news.
    pub(crate) fn set_partial(&mut self, job: &Str) -> bool {
        let node = self.nodes.get_mut(job);
        node.is_some_and(|node| !std::mem::replace(&mut node.is_partial, true))
    }

    pub(crate) fn is_partial(&self, job: &Str) -> bool {
        self.nodes.get(job).is_some_and(|node| node.is_partial)
    }

    /// True if the commit point may have changed since the last [`Self::take_point`].
    pub(crate) fn has_changed(&self) -> bool {
        self.has_changed
    }

    /// The entries of the commit point. A view that has left the group for good is in one last point.
    pub(crate) fn take_point(
        &mut self,
        run: i64,
        topics: &BTreeMap<Str, LogTopic>,
    ) -> BTreeMap<Str, CommitPointEntry> {
        self.has_changed = false;
        let mut entries = BTreeMap::new();
        for (output, job) in &self.writers {
            let node = &self.nodes[job];
            let Some(id) = self
                .outputs
                .id_of(output)
                .filter(|_| node.is_partial || node.version.is_some())
            else {
                continue;
            };
            let entry = CommitPointEntry {
                run,
                topic_id: id.clone(),
                is_partial: node.is_partial,
                is_final: node.has_ended(),
                is_gone: node.activity == Activity::Gone
                    && !self.roster.is_empty()
                    && !self.roster.contains_key(output),
                version: node.version.clone().map(|version| TopicVersion {
                    until: node.done.filter(|done| *done < self.epoch),
                    ..version
                }),
                ..CommitPointEntry::default()
            };
            entries.insert(output.clone(), entry);
        }
        let has_outputs = !entries.is_empty();
        for (name, (since, ends)) in self.cut.iter().filter(|_| has_outputs) {
            if let Some(topic) = topics.get(name).filter(|_| !self.is_output(name)) {
                let version = TopicVersion {
                    since: *since,
                    until: None,
                    ends: ends.clone(),
                    beyond: (self.beyond_of(name).filter(|it| !it.1.is_empty()))
                        .map(|(place, it)| (place.1, it.clone()))
                        .collect(),
                    accuracy: Accuracy::Exact,
                };
                let entry = CommitPointEntry {
                    run,
                    topic_id: topic.id.clone(),
                    is_input: true,
                    version: Some(version),
                    ..CommitPointEntry::default()
                };
                entries.insert(name.clone(), entry);
            }
        }
        let (roster, had) = (&self.roster, self.nodes.len());
        self.nodes.retain(|_, node| {
            let is_expected = node
                .output
                .as_ref()
                .is_some_and(|it| roster.contains_key(it));
            node.activity != Activity::Gone || is_expected || self.wants_epoch
        });
        if self.nodes.len() < had {
            self.writers.retain(|_, job| self.nodes.contains_key(job));
        }
        entries
    }
}
