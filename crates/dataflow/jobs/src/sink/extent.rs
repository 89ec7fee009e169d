//! The offsets of a commit that a sink has begun.
//!
//! Example: a sink sends offsets 10 to 14 as one request, and crashes. By the next start, the log ends at 30. A request with 10 to 29 would have another
//! idempotency key. So the book stores `10..15` before the commit, and the next start commits only those records first.

use std::collections::BTreeMap;
use std::fmt;

use mainstem_client::Record;

use crate::log::TopicPartition;

/// The offsets of one partition in a commit.
#[derive(Clone, Copy, Debug)]
pub struct CommitRange {
    pub(super) from: i64,
    pub(super) next: i64,
    /// When the commit first began. Releases up to 0.5 have stored it only for a sink that uses it.
    pub(super) stamp: Option<i64>,
}

impl CommitRange {
    pub fn parse(text: &str) -> Option<Self> {
        let (offsets, stamp) = text.split_once('@').unwrap_or((text, ""));
        let (from, next) = offsets.split_once("..")?;
        Some(Self {
            from: from.parse().ok()?,
            next: next.parse().ok()?,
            stamp: stamp.parse().ok(),
        })
    }
}

impl fmt::Display for CommitRange {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}..{}", self.from, self.next)?;
        self.stamp.map_or(Ok(()), |stamp| write!(out, "@{stamp}"))
    }
}

/// Moves the records before these ends to the front, and counts them. Each partition keeps its order.
pub(super) fn bring_forward(records: &mut [Record], ends: &BTreeMap<TopicPartition, i64>) -> usize {
    let is_repeated = |it: &Record| {
        ends.get(&(it.topic.clone(), it.partition))
            .is_some_and(|end| it.offset < *end)
    };
    records.sort_by_cached_key(|record| !is_repeated(record));
    records.partition_point(is_repeated)
}
