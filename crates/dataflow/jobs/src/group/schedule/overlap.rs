//! What an epoch has of inputs whose transactions overlap. See [`mainstem_client::cut`].
//!
//! Example: the cut ends at offset 5, where an open transaction begins, and has the committed offsets 7 and 8 beyond that. A view of sums takes
//! them now, and 5 and 6 later. A window would take those for late records, so it stops at 5, and its epoch is inexact.

use std::collections::BTreeSet;

use mainstem_client::cut::{OffsetRanges, PartitionRanges};
use mainstem_protocol::Str;

use super::{Node, Schedule, Stop, places};
use crate::log::TopicPartition;
use crate::points::Accuracy;

impl Schedule {
    /// Takes the rest of the cut for the epoch that begins next. Only its `changed` topics have other records beyond their ends.
    pub(crate) fn set_overlap(
        &mut self,
        changed: impl Fn(&Str) -> bool,
        beyond: &PartitionRanges,
        left_behind: &BTreeSet<Str>,
    ) {
        self.beyond.retain(|place, _| !changed(&place.0));
        let new = beyond.iter().filter(|it| changed(&it.0.0));
        self.beyond
            .extend(new.map(|(place, it)| (place.clone(), it.clone())));
        self.left_behind.clone_from(left_behind);
    }

    /// True once after a view has joined that [needs a cut](super::Joining::needs_cut).
    pub(crate) fn take_need_for_cut(&mut self) -> bool {
        std::mem::take(&mut self.needs_cut)
    }

    pub(crate) fn is_left_behind(&self, topic: &Str) -> bool {
        self.left_behind.contains(topic)
    }

    /// True if views will read records of this partition a second time.
    pub(crate) fn has_beyond(&self, place: &TopicPartition) -> bool {
        self.beyond.get(place).is_some_and(|it| !it.is_empty())
    }

    pub(super) fn beyond_of(
        &self,
        topic: &Str,
    ) -> impl Iterator<Item = (&TopicPartition, &OffsetRanges)> {
        self.beyond
            .range((topic.clone(), 0)..=(topic.clone(), i32::MAX))
    }

    /// Adds an input from outside the group to a stop.
    pub(super) fn add_input(&self, stop: &mut Stop, node: &Node, topic: &Str) {
        stop.goal
            .extend(places(topic, self.cut[topic].1.iter().copied()));
        for (place, beyond) in self.beyond_of(topic) {
            let taken = if node.needs_order {
                OffsetRanges::NONE
            } else {
                beyond
            };
            if taken != beyond {
                stop.accuracy = stop.accuracy.max(Accuracy::Inexact);
            }
            stop.beyond.insert(place.clone(), taken.clone());
        }
        if self.left_behind.contains(topic) {
            stop.accuracy = Accuracy::Stale;
        }
    }
}
