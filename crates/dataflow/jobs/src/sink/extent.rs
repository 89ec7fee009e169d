//! The offsets of a commit that a sink has begun.
//!
//! Example: a sink sends offsets 10 to 14 as one request, and crashes. By the next start, the log ends at 30. A request with 10 to 29 would have another
//! idempotency key. So the book stores `10..15` before the commit, and the next start commits only those records first.
//!
//! A target stores one position for each partition. So the book also has the offsets that a database sink has [taken](crate::task::overlap) after
//! the position, before and after the commit: `10+12-13..15+17-19`. The target's position tells which of the two count.

use std::collections::BTreeMap;
use std::fmt;

use mainstem_client::Record;
use mainstem_client::cut::OffsetRanges;

use crate::log::TopicPartition;

/// The offsets of one partition in a commit.
#[derive(Clone, Debug)]
pub struct CommitRange {
    pub(crate) from: i64,
    pub(crate) next: i64,
    /// When the commit first began. Releases up to 0.5 have stored it only for a sink that uses it.
    pub(crate) stamp: Option<i64>,
    pub(crate) taken_before: OffsetRanges,
    pub(crate) taken_after: OffsetRanges,
}

impl CommitRange {
    pub fn parse(text: &str) -> Option<Self> {
        let (offsets, stamp) = text.split_once('@').unwrap_or((text, ""));
        let (from, next) = offsets.split_once("..")?;
        let ((from, taken_before), (next, taken_after)) =
            (OffsetRanges::split(from)?, OffsetRanges::split(next)?);
        Some(Self {
            from: from.parse().ok()?,
            next: next.parse().ok()?,
            stamp: stamp.parse().ok(),
            taken_before,
            taken_after,
        })
    }

    /// The offsets after a stored position that the target has.
    pub(crate) fn taken_at(self, stored: i64) -> Option<OffsetRanges> {
        let known = [
            (self.next, self.taken_after),
            (self.from, self.taken_before),
        ];
        known.into_iter().find(|it| it.0 == stored).map(|it| it.1)
    }
}

impl fmt::Display for CommitRange {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "{}{}..{}{}",
            self.from, self.taken_before, self.next, self.taken_after
        )?;
        self.stamp.map_or(Ok(()), |stamp| write!(out, "@{stamp}"))
    }
}

/// Moves the records before these ends to the front, and counts them. Each partition keeps its order.
pub(crate) fn bring_forward(records: &mut [Record], ends: &BTreeMap<TopicPartition, i64>) -> usize {
    let is_repeated = |it: &Record| {
        ends.get(&(it.topic.clone(), it.partition))
            .is_some_and(|end| it.offset < *end)
    };
    records.sort_by_cached_key(|record| !is_repeated(record));
    records.partition_point(is_repeated)
}
