//! Consumer groups and their lag.

use schemars::JsonSchema;
use serde::Serialize;

use super::{Int64, Sample, known};
use crate::Metric;

#[derive(Clone, Debug, Default, PartialEq, Serialize, JsonSchema)]
pub struct Group {
    pub name: String,
    /// As Kafka names it, such as `Stable` or `Empty`.
    pub state: String,
    pub members: Vec<GroupMember>,
    /// Over all topics: sums of records, and the worst of the times.
    pub lag: Lag,
    pub topics: Vec<GroupTopic>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, JsonSchema)]
pub struct GroupMember {
    pub id: String,
    pub client_id: String,
    pub host: String,
    /// How many partitions it is assigned.
    pub partitions: usize,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, JsonSchema)]
pub struct GroupTopic {
    pub topic: String,
    pub lag: Lag,
    pub partitions: Vec<GroupPartition>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, JsonSchema)]
pub struct GroupPartition {
    pub index: i32,
    pub committed: Option<Int64>,
    pub end: Option<Int64>,
    /// Unread offsets that still exist. 0 if only transaction markers remain.
    pub lag: Option<u64>,
    /// The age of the oldest unread record.
    pub behind_seconds: Option<f64>,
    /// True if the real age may be higher: that record is gone, or its timestamp is missing or in the future.
    pub is_lower_bound: bool,
    /// Offsets that were deleted unread.
    pub lost: u64,
    /// The id of the member that reads it.
    pub member: Option<String>,
}

/// A reader's lag, with its trend and forecasts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, JsonSchema)]
pub struct Lag {
    pub records: Option<u64>,
    /// The age of the oldest unread record.
    pub behind_seconds: Option<f64>,
    /// True if the real age may be higher, for example because that record is gone.
    pub is_lower_bound: bool,
    /// Offsets that were deleted unread.
    pub lost: u64,
    /// Records committed per second.
    pub read_rate: Option<f64>,
    /// How fast `behind_seconds` grows: 1 if the reader has stopped, negative if it catches up.
    pub trend: Option<f64>,
    /// Null if the lag doesn't shrink.
    pub catch_up_seconds: Option<f64>,
    /// The time until retention may delete unread records. Null if it won't at this pace.
    pub lost_in_seconds: Option<f64>,
}

impl Group {
    pub fn topic(&self, name: &str) -> Option<&GroupTopic> {
        self.topics.iter().find(|topic| topic.topic == name)
    }

    /// Drops the other topics, and their share of the lag.
    pub fn retain_topics(&mut self, keeps: impl Fn(&str) -> bool) {
        self.topics.retain(|read| keeps(&read.topic));
        self.lag = crate::lag::total(&self.topics);
    }

    pub(super) fn samples(&self) -> impl Iterator<Item = Sample<'_>> {
        known(
            &self.name,
            [
                (Metric::BehindSeconds, self.lag.behind_seconds),
                (
                    Metric::LagRecords,
                    self.lag.records.map(|records| records as f64),
                ),
                (Metric::ReadRate, self.lag.read_rate),
                (Metric::CatchUpSeconds, self.lag.catch_up_seconds),
                (Metric::LostInSeconds, self.lag.lost_in_seconds),
            ],
        )
    }
}
