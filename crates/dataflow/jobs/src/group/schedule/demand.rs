//! What the driver asks of a schedule: whether views need an epoch, whom a commit waits for, and how far they have read.

use std::collections::BTreeSet;

use mainstem_protocol::Str;

use super::{Activity, Node, Schedule};
use crate::log::{PartitionOffsets, TopicPartition};

impl Schedule {
    pub(crate) fn wants_epoch(&self) -> bool {
        self.wants_epoch
    }

    pub(crate) fn take_required(&mut self) -> Vec<(TopicPartition, i64)> {
        std::mem::take(&mut self.required)
    }

    /// True if the driver has something to do besides reading.
    pub(crate) fn has_news(&self) -> bool {
        self.wants_epoch || self.has_changed || !self.required.is_empty()
    }

    pub(crate) fn cut_of(&self, topic: &Str) -> Option<&[i64]> {
        self.cut.get(topic).map(|(_, ends)| &ends[..])
    }

    /// How many views the next commit waits for.
    pub(crate) fn count_awaited(&self) -> usize {
        self.awaited.len()
    }

    /// The views that are still awaited count as slow until they have a quick turn.
    pub(crate) fn stop_waiting(&mut self) {
        for job in std::mem::take(&mut self.awaited) {
            self.note_submitted(&job, true);
        }
    }

    /// True if some view can take a new epoch. With a topic, only its readers count.
    ///
    /// In a backlog, a view that works takes one more, which it computes during its commit.
    pub(crate) fn needs_epoch(&self, topic: Option<&Str>, is_backlog: bool) -> bool {
        let needs_one = |node: &Node| match node.activity {
            Activity::Idle => node.stops.is_empty(),
            Activity::Working => is_backlog && node.stops.len() == 1,
            Activity::Paused | Activity::Behind | Activity::Gone => false,
        };
        match topic {
            Some(topic) => self.readers_of(topic).any(needs_one),
            None => self.nodes.values().any(needs_one),
        }
    }

    /// True if no view reads the partition now.
    pub(crate) fn is_held(&self, place: &TopicPartition) -> bool {
        self.readers_of(&place.0).all(|it| {
            matches!(it.activity, Activity::Paused | Activity::Behind) || it.held.contains(place)
        })
    }

    pub(crate) fn set_held(&mut self, job: &Str, held: BTreeSet<TopicPartition>) {
        if let Some(node) = self.nodes.get_mut(job) {
            node.held = held;
        }
    }

    /// The lowest position of a partition's readers.
    pub(crate) fn slowest(&self, place: &TopicPartition) -> i64 {
        let positions = self
            .readers_of(&place.0)
            .map(|it| it.positions.get(place).copied());
        positions
            .map(Option::unwrap_or_default)
            .min()
            .unwrap_or(i64::MAX)
    }

    /// The views that can't report their lag themselves, each with its last complete epoch and its positions.
    pub(crate) fn busy(&self) -> impl Iterator<Item = (&Str, Option<u64>, &PartitionOffsets)> {
        let nodes = self.nodes.iter();
        let busy = nodes.filter(|(_, it)| {
            matches!(
                it.activity,
                Activity::Working | Activity::Paused | Activity::Behind
            )
        });
        busy.map(|(job, node)| (job, node.done, &node.positions))
    }

    /// Notes how far a view has got in a long turn.
    pub(crate) fn set_positions(&mut self, job: &Str, positions: &PartitionOffsets) {
        if let Some(node) = self.nodes.get_mut(job) {
            node.positions.clone_from(positions);
        }
    }

    /// True if a view is idle, but can't do the newest epoch yet.
    pub(crate) fn is_delayed(&self, job: &Str) -> bool {
        let node = self.nodes.get(job);
        node.is_some_and(|it| it.activity == Activity::Idle && it.done != Some(self.epoch))
    }
}
