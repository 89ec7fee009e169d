//! Stops several views after the same epoch. A replacement needs that, because it publishes their rows as they are then.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_protocol::Str;

use super::{ExpectedState, Node, Schedule, Source};
use crate::points::Track;

impl Node {
    pub(super) fn has_ended(&self) -> bool {
        self.last.is_some() && self.last == self.done && !self.is_partial
    }

    /// True if it has completed this epoch as its last one, or will.
    fn ends_at(&self, epoch: u64) -> bool {
        self.last == Some(epoch) && (self.has_ended() || self.stops.contains_key(&epoch))
    }
}

impl Schedule {
    /// What is expected of the view that writes a topic.
    pub(crate) fn expected(&self, topic: &Str) -> Option<ExpectedState> {
        self.roster.get(topic).copied()
    }

    /// The outputs of the views that end together.
    fn ending(&self) -> BTreeMap<u64, Vec<Str>> {
        let mut sets = BTreeMap::<u64, Vec<Str>>::new();
        for (topic, expected) in &self.roster {
            match expected {
                ExpectedState::Ends(number) if !self.blocked.contains(topic) => {
                    sets.entry(*number).or_default().push(topic.clone());
                }
                _ => {}
            }
        }
        sets
    }

    /// Takes the group's points of earlier runs. Views that had ended don't compute again, because somebody may rely on those points.
    pub(crate) fn recall_endings(&mut self, tracks: &BTreeMap<&Str, &Track>) {
        for topics in self.ending().into_values() {
            let entries = topics.iter().filter_map(|it| Some(&tracks.get(it)?.entry));
            let runs = entries
                .map(|it| it.is_final.then_some(it.run))
                .collect::<BTreeSet<_>>();
            if let [Some(_)] = Vec::from_iter(runs)[..] {
                self.ended.extend(topics);
            }
        }
    }

    /// Makes the new epoch the last one of the views that end together, unless they have one. If one of them misses it, all get another.
    pub(super) fn choose_last_epochs(&mut self) {
        let mut sets = self.ending();
        let mut kept = BTreeSet::new();
        sets.retain(|_, topics| {
            let jobs = Vec::from_iter(topics.iter().filter_map(|it| self.writers.get(it)));
            let last = jobs.first().and_then(|job| self.nodes[*job].last);
            let agree = |last| jobs.iter().all(|job| self.nodes[*job].ends_at(last));
            let is_settled = jobs.len() == topics.len() && last.is_some_and(agree);
            kept.extend(jobs.into_iter().filter(|_| is_settled).cloned());
            !is_settled
        });
        for (job, node) in &mut self.nodes {
            node.last = node.last.filter(|_| kept.contains(job));
        }
        for topics in sets.into_values() {
            let able = topics.iter().map(|topic| match self.source(topic) {
                Source::View(job) if self.can_reach(job, &mut BTreeSet::new()) => Some(job.clone()),
                _ => None,
            });
            let jobs = able.collect::<Option<Vec<_>>>().unwrap_or_default();
            for job in &jobs {
                self.aim(job);
            }
            for (_, node) in self.nodes.iter_mut().filter(|it| jobs.contains(it.0)) {
                node.last = Some(self.epoch);
            }
        }
    }
}
