//! What the cluster's metadata has about a partition in the bucket. It answers every question that needs no record.

use serde::{Deserialize, Serialize};

use crate::key_prefix::{KeyPrefix, ObjectRef};
use crate::remote_segment::RemoteSegment;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionHead {
    /// `None` without batches.
    pub list: Option<ObjectRef>,
    /// The log start. DeleteRecords can move it beyond `end`.
    pub start: i64,
    pub end: i64,
    /// The leader epoch of the offset before `end`.
    pub epoch: i32,
    /// Every transaction with a record below this offset has its marker in the bucket.
    pub stable: i64,
    pub bytes: u64,
    /// True if the replicas may lack offsets from `start` on.
    pub is_tiered: bool,
    /// The sweep has missed an object with offsets below this one.
    pub lost_below: Option<i64>,
    /// The key of an object that a read has found corrupt. Every sweep reads it again, as long as the list leads to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub corrupt: Option<String>,
    /// The list has the true highest timestamps below this offset. See [`crate::repair_times`].
    #[serde(default)]
    pub(crate) timed_end: i64,
    pub(crate) oldest: Option<Oldest>,
}

/// What retention needs of the first remote segment, so that a quiet partition costs no request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Oldest {
    pub(crate) end: i64,
    pub(crate) bytes: u64,
    pub(crate) newest_ms: i64,
    epoch: i32,
}

impl PartitionHead {
    /// False if the oldest remote segment is known to have a record from this time or later.
    pub fn may_be_older_than(&self, time_ms: i64) -> bool {
        self.oldest.is_none_or(|it| it.newest_ms < time_ms)
    }

    /// Whether a log that has these offsets goes on from the uploaded batches. After an unclean election it may not.
    pub fn is_continued_by(
        &self,
        local: std::ops::Range<i64>,
        epoch_of: impl Fn(i64) -> Option<i32>,
    ) -> bool {
        self.end <= local.start
            || (self.end <= local.end && epoch_of(self.end - 1).unwrap_or(-1) == self.epoch)
    }

    /// A log that continues this head may delete its segments below this offset.
    pub fn released(&self) -> i64 {
        match self.is_tiered && self.lost_below.is_none() {
            true => self.stable,
            false => 0,
        }
    }

    #[must_use]
    pub fn untiered(self) -> Self {
        Self {
            is_tiered: false,
            ..self
        }
    }

    /// False if it certainly doesn't lead to the object with this key.
    pub fn may_need(&self, key_prefix: &KeyPrefix, key: &str) -> bool {
        key.starts_with(&key_prefix.folder) || (self.is_packed() && key.starts_with("packs/"))
    }

    /// True if a search by time may miss records that only the bucket has.
    pub fn needs_time_repair(&self) -> bool {
        self.is_tiered && self.timed_end.max(self.start) < self.end
    }

    pub(crate) fn is_packed(&self) -> bool {
        self.list.as_ref().is_some_and(|it| it.pack().is_some())
    }

    /// The time from which retention counts for the first remote segment.
    pub fn oldest_ms(&self) -> Option<i64> {
        self.oldest.map(|it| it.newest_ms)
    }

    /// The leader epoch of the first batch.
    pub fn first_epoch(&self) -> Option<i32> {
        self.oldest.map(|it| it.epoch)
    }
}

impl Oldest {
    pub(crate) fn of(remote_segment: &RemoteSegment) -> Self {
        let extent = remote_segment.extent();
        let newest_ms = match extent.max_timestamp {
            ..0 => remote_segment.begun_ms,
            // Before the repair of its timestamps, the upload may have counted. A repair must not make records expire.
            timestamp if remote_segment.lacks_times => timestamp.max(remote_segment.begun_ms),
            timestamp => timestamp,
        };
        Self {
            end: extent.end,
            bytes: extent.bytes,
            newest_ms,
            epoch: remote_segment.epoch,
        }
    }
}
