//! Where the outputs of a group end. The group predicts the offsets of its records, so that dependents needn't wait for the log. Pure.
//!
//! Example: a partition ends at 10. Two records get 10 and 11, and dependents read up to 12. The marker takes 12, so the next record gets 13.
//! Dependents pass offset 12 only once it is known to be the marker: the driver has read it, or that record has really got 13.

use std::collections::BTreeMap;
use std::ops::Range;

use mainstem_protocol::Str;

use crate::log::{LogTopic, TopicPartition};

#[derive(Clone, Copy, Debug)]
struct Tail {
    /// Dependents may read up to here.
    readable: i64,
    /// The offset of the next record.
    next: i64,
    /// True if the group's last marker is all that comes before `next` and isn't readable.
    has_only_marker: bool,
    /// True while predicted records aren't committed.
    is_pending: bool,
}

impl Tail {
    /// Notes that the log has reached an offset.
    fn extend(&mut self, end: i64) {
        if end > self.next {
            (self.next, self.has_only_marker) = (end, false);
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Outputs(BTreeMap<Str, (Str, Vec<Tail>)>);

impl Outputs {
    /// Takes the log ends from a look. Unless the driver reads the topic, they are also what dependents may read.
    pub(crate) fn look(&mut self, topic: &LogTopic, is_read: bool) {
        let (id, tails) = self.0.entry(topic.name.clone()).or_default();
        if std::mem::replace(id, topic.id.clone()) != topic.id {
            tails.clear();
        }
        for (at, range) in topic.partitions.values().enumerate() {
            match tails.get_mut(at) {
                Some(tail) if tail.is_pending => {}
                Some(tail) => {
                    tail.extend(range.end);
                    if !is_read {
                        tail.readable = tail.readable.max(range.end);
                    }
                }
                None => tails.push(Tail {
                    readable: range.end,
                    next: range.end,
                    has_only_marker: false,
                    is_pending: false,
                }),
            }
        }
    }

    pub(crate) fn retain(&mut self, is_kept: impl Fn(&Str) -> bool) {
        self.0.retain(|topic, _| is_kept(topic));
    }

    pub(crate) fn id_of(&self, topic: &Str) -> Option<&Str> {
        self.0.get(topic).map(|(id, _)| id)
    }

    fn tails(&self, topic: &Str) -> &[Tail] {
        self.0.get(topic).map_or(&[], |(_, tails)| tails)
    }

    fn tail(&mut self, (topic, index): &TopicPartition) -> Option<&mut Tail> {
        self.0
            .get_mut(topic)?
            .1
            .get_mut(usize::try_from(*index).ok()?)
    }

    pub(crate) fn count_partitions(&self, topic: &Str) -> u32 {
        u32::try_from(self.tails(topic).len()).unwrap_or(0)
    }

    /// How far dependents may read each partition.
    pub(crate) fn readable(&self, topic: &Str) -> impl Iterator<Item = i64> {
        self.tails(topic).iter().map(|it| it.readable)
    }

    /// Where each partition ends, with the last marker.
    pub(crate) fn ends(&self, topic: &Str) -> Vec<i64> {
        self.tails(topic).iter().map(|it| it.next).collect()
    }

    /// Reserves offsets for records. Returns the range that becomes readable, which ends with them.
    pub(crate) fn predict(&mut self, place: &TopicPartition, count: i64) -> Option<Range<i64>> {
        let tail = self.tail(place)?;
        // With more than a marker in between, dependents must read that part from the log.
        let start = if tail.has_only_marker {
            tail.readable
        } else {
            tail.next
        };
        let end = tail.next + count;
        (tail.readable, tail.next, tail.is_pending) = (end, end + 1, true);
        Some(start..end)
    }

    /// Takes the offset after the last committed record of a partition. False if the partition is unknown.
    pub(crate) fn confirm(&mut self, place: &TopicPartition, end: i64) -> bool {
        let confirmed = Tail {
            readable: end,
            next: end + 1,
            has_only_marker: true,
            is_pending: false,
        };
        self.tail(place).map(|tail| *tail = confirmed).is_some()
    }

    /// Up to where dependents have the committed records of a partition. The driver needn't read those.
    pub(crate) fn known_end(&self, (topic, index): &TopicPartition) -> Option<i64> {
        let tail = self.tails(topic).get(usize::try_from(*index).ok()?)?;
        (!tail.is_pending).then_some(tail.readable)
    }

    /// Notes that the driver has read a partition up to `position`. Returns from where on that is news to dependents.
    pub(crate) fn pass(&mut self, place: &TopicPartition, position: i64) -> Option<i64> {
        let tail = self
            .tail(place)
            .filter(|it| !it.is_pending && it.readable < position)?;
        tail.extend(position);
        Some(std::mem::replace(&mut tail.readable, position))
    }
}
