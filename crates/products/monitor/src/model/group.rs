//! Consumer groups and their lag.

use schemars::JsonSchema;
use serde::Serialize;

use super::{Int64, Sample, known};
use crate::Metric;

#[derive(Clone, Debug, Default, PartialEq, Serialize, JsonSchema)]
pub struct Group {
    pub name: String,
    /// `classic`, `consumer`, `share` or `streams`.
    pub kind: String,
    /// Such as `stable`, `preparing-rebalance` or `empty`.
    pub state: String,
    pub members: Vec<GroupMember>,
    /// Over all topics: sums of records, and the worst of the times.
    pub lag: Lag,
    pub topics: Vec<GroupTopic>,
    /// The sum over its topics.
    pub queue: Option<QueueFigures>,
}

/// The deliveries of a share group, in the partitions that the watched node leads. Totals count from the start of that node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, JsonSchema)]
pub struct QueueFigures {
    /// Records that are acquired and not yet acknowledged.
    pub in_flight: f64,
    pub accepted: f64,
    pub redeliveries: f64,
    pub redelivery_rate: f64,
    pub dead_letters: f64,
    /// Dead letters that are due, but not written yet.
    pub waiting: f64,
    /// Records that were given up without a dead-letter topic.
    pub discarded: f64,
    /// New dead letters and discarded records per second.
    pub failure_rate: f64,
}

impl QueueFigures {
    fn plus(self, other: Self) -> Self {
        Self {
            in_flight: self.in_flight + other.in_flight,
            accepted: self.accepted + other.accepted,
            redeliveries: self.redeliveries + other.redeliveries,
            redelivery_rate: self.redelivery_rate + other.redelivery_rate,
            dead_letters: self.dead_letters + other.dead_letters,
            waiting: self.waiting + other.waiting,
            discarded: self.discarded + other.discarded,
            failure_rate: self.failure_rate + other.failure_rate,
        }
    }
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
    /// Null unless this is a share group, and a node's metrics are known.
    pub queue: Option<QueueFigures>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, JsonSchema)]
pub struct GroupPartition {
    pub index: i32,
    /// For a share group, its start offset.
    pub committed: Option<Int64>,
    pub end: Option<Int64>,
    /// Unread records, without deleted and aborted ones, and without transaction markers. For a long lag, this is an upper bound.
    pub lag: Option<u64>,
    /// The age of the oldest unread record.
    pub behind_seconds: Option<f64>,
    /// True if the real age may be higher: that record is gone, or its timestamp is missing or in the future.
    pub is_lower_bound: bool,
    /// Offsets that were deleted unread.
    pub lost: u64,
    /// For a share group, the offsets that aren't done. They limit the lag.
    #[serde(skip)]
    pub open: Option<u64>,
    /// The id of the member that reads it. In a share group, others may read it too.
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

impl Lag {
    /// The lag of a whole group.
    pub(crate) fn total(topics: &[GroupTopic]) -> Self {
        let lags = || {
            topics
                .iter()
                .map(|topic| topic.lag)
                .filter(|lag| lag.records.is_some())
        };
        let age = |lag: &Self| lag.behind_seconds.unwrap_or(-1.0);
        let Some(worst) = lags().max_by(|a, b| age(a).total_cmp(&age(b))) else {
            return Self::default();
        };
        Self {
            records: lags()
                .filter_map(|lag| lag.records)
                .reduce(u64::saturating_add),
            is_lower_bound: lags().any(|lag| lag.is_lower_bound),
            lost: lags().map(|lag| lag.lost).fold(0, u64::saturating_add),
            read_rate: lags().map(|lag| lag.read_rate).sum(),
            catch_up_seconds: lags()
                .try_fold(0.0, |longest, lag| Some(lag.catch_up_seconds?.max(longest))),
            lost_in_seconds: lags()
                .filter_map(|lag| lag.lost_in_seconds)
                .reduce(f64::min),
            ..worst
        }
    }
}

impl Group {
    /// True if it belongs to SQL or to the workers of Connect.
    pub fn is_internal(&self) -> bool {
        let name = self.name.as_str();
        matches!(name, "mainstem-jobs" | "mainstem-connect")
            || name.starts_with(mainstem_access::own_names::PREFIX)
            || name.starts_with("mainstem-mainstem.")
    }

    pub fn topic(&self, name: &str) -> Option<&GroupTopic> {
        self.topics.iter().find(|topic| topic.topic == name)
    }

    /// Drops the other topics, and their share of the lag.
    pub fn retain_topics(&mut self, keeps: impl Fn(&str) -> bool) {
        self.topics.retain(|read| keeps(&read.topic));
        self.add_up();
    }

    pub(crate) fn add_up(&mut self) {
        self.lag = Lag::total(&self.topics);
        self.queue = self
            .topics
            .iter()
            .filter_map(|read| read.queue)
            .reduce(QueueFigures::plus);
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
                (Metric::QueueInFlight, self.queue.map(|it| it.in_flight)),
                (
                    Metric::QueueRedeliveries,
                    self.queue.map(|it| it.redelivery_rate),
                ),
                (Metric::QueueFailures, self.queue.map(|it| it.failure_rate)),
                (Metric::QueueLettersWaiting, self.queue.map(|it| it.waiting)),
            ],
        )
    }
}
