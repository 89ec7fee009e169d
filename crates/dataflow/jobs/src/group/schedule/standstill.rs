//! Who may go on while a view stands still. An old answer is better than a false one.
//!
//! Example: `net` joins `paid` and `debits`, and `paid` reads only `credits`, which is paused at epoch 3. `paid` goes on, but all its epochs are
//! [stale](crate::points::Accuracy::Stale): they have the rows of epoch 3. `net` would combine those with the debits of epoch 9, so it waits.

use std::collections::BTreeSet;

use mainstem_protocol::Str;

use super::{Node, Schedule, Source, Stop};

impl Node {
    pub(super) fn is_join(&self) -> bool {
        self.inputs.len() > 1
    }
}

impl Schedule {
    /// True if the view that writes this topic won't reach the newest epoch by itself.
    pub(super) fn stands_still(&self, topic: &Str) -> bool {
        match self.source(topic) {
            Source::Stalled => true,
            Source::Absent => self.overdue.contains(topic),
            Source::Log | Source::View(_) | Source::Idle => false,
        }
    }

    /// True if a view may read all that a standing view has written. With one input, there is nothing else to be consistent with.
    pub(super) fn can_follow(&self, reader: &Node, topic: &Str) -> bool {
        !reader.is_join() && self.stands_still(topic) && !self.is_torn(topic)
    }

    /// True if the topic ends in the middle of an epoch.
    fn is_torn(&self, topic: &Str) -> bool {
        match self.writers.get(topic) {
            Some(job) => self.nodes[job].is_partial,
            None => self.left_partial.contains(topic),
        }
    }

    /// Keeps the joins among a topic's readers from an epoch in which it is stale.
    pub(super) fn hold_joins(&mut self, topic: &Str, epoch: u64) {
        let waits = |stop: &Stop| stop.epoch == epoch && stop.awaited.contains(topic);
        for reader in self.readers.get(topic).cloned().unwrap_or_default() {
            if self.nodes[&reader].is_join() {
                self.drop_stops(&reader, &waits);
            }
        }
    }

    /// The output of a view that stands still, and so holds back this job, however many views are between them.
    pub(crate) fn blocker(&self, job: &Str) -> Option<&Str> {
        if !self.is_delayed(job) {
            return None;
        }
        let (mut left, mut seen) = (vec![(job, false)], BTreeSet::new());
        while let Some((job, is_joined)) = left.pop() {
            let node = &self.nodes[job];
            let is_joined = is_joined || node.is_join();
            for topic in &node.inputs {
                if self.stands_still(topic) && (is_joined || self.is_torn(topic)) {
                    return Some(topic);
                } else if let Source::View(writer) = self.source(topic)
                    && seen.insert((writer, is_joined))
                {
                    left.push((writer, is_joined));
                }
            }
        }
        None
    }
}
