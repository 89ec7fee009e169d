//! Topics. A figure is `None` until it is known. Rates are per second.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Serialize;

use super::{Int64, Sample, known};
use crate::Metric;

#[derive(Clone, Debug, Default, PartialEq, Serialize, JsonSchema)]
pub struct Topic {
    pub name: String,
    pub id: String,
    /// True if it belongs to the cluster or to one of Mainstem's products.
    pub is_internal: bool,
    pub partitions: Vec<Partition>,
    /// An upper bound: in a large or growing partition, transaction markers and compacted records count too. Null if a partition's offsets are unknown.
    pub records: Option<u64>,
    /// The size of one copy: the sum of each partition's largest replica.
    pub bytes: Option<u64>,
    /// Records that arrive per second.
    pub in_rate: Option<f64>,
    /// Records read per second. Without a node's metrics, only groups count.
    pub out_rate: Option<f64>,
    /// The time since the topic last grew, or since the monitor first saw it.
    pub idle_seconds: Option<f64>,
    /// Dead letters of its contract that are neither redriven nor dismissed. Null if it has no topic for them.
    pub letters_waiting: Option<u64>,
    pub config: Option<TopicSettings>,
    /// The groups that have offsets or members on it.
    pub readers: Vec<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, JsonSchema)]
pub struct Partition {
    pub index: i32,
    /// Null if it is offline.
    pub leader: Option<i32>,
    pub replicas: Vec<i32>,
    pub isr: Vec<i32>,
    pub start: Option<Int64>,
    pub end: Option<Int64>,
    pub bytes: Option<u64>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, JsonSchema)]
pub struct TopicSettings {
    /// Null if age deletes nothing.
    pub retention_ms: Option<u64>,
    /// Per partition. Null if size deletes nothing.
    pub retention_bytes: Option<u64>,
    /// True if nobody has chosen that age, and the broker keeps the records that jobs still need.
    #[serde(skip)]
    pub retention_yields: bool,
    pub is_compacted: bool,
    /// The value of `min.insync.replicas`.
    pub min_isr: Option<usize>,
    /// True if the broker sets the timestamps. Otherwise producers do, and lag in time trusts them.
    pub uses_append_time: bool,
    /// The values that were set on this topic.
    pub changed: BTreeMap<String, String>,
}

impl Partition {
    pub fn records(&self) -> Option<u64> {
        Some(
            self.end?
                .0
                .saturating_sub(self.start?.0)
                .max(0)
                .cast_unsigned(),
        )
    }

    pub fn is_under_replicated(&self) -> bool {
        self.isr.len() < self.replicas.len()
    }
}

impl Topic {
    pub fn partition(&self, index: i32) -> Option<&Partition> {
        let at = self
            .partitions
            .binary_search_by_key(&index, |partition| partition.index);
        self.partitions.get(at.ok()?)
    }

    pub fn offline(&self) -> usize {
        self.partitions
            .iter()
            .filter(|partition| partition.leader.is_none())
            .count()
    }

    pub fn under_replicated(&self) -> usize {
        self.partitions
            .iter()
            .filter(|partition| partition.is_under_replicated())
            .count()
    }

    /// Whether a partition has a leader that refuses `acks=all`. As in Kafka, the minimum is at most the number of replicas.
    pub fn is_under_min_isr(&self, partition: &Partition) -> bool {
        let min_isr = self.config.as_ref().and_then(|config| config.min_isr);
        partition.leader.is_some()
            && min_isr.is_some_and(|min| partition.isr.len() < min.min(partition.replicas.len()))
    }

    pub fn under_min_isr(&self) -> usize {
        let partitions = self.partitions.iter();
        partitions.filter(|it| self.is_under_min_isr(it)).count()
    }

    pub(super) fn samples(&self) -> impl Iterator<Item = Sample<'_>> {
        let is_replicated = self.partitions.iter().any(|it| it.replicas.len() > 1);
        known(
            &self.name,
            [
                (Metric::RecordsIn, self.in_rate),
                (Metric::RecordsOut, self.out_rate),
                (Metric::TopicBytes, self.bytes.map(|bytes| bytes as f64)),
                // A quiet topic of dead letters or late records is good news.
                (
                    Metric::IdleSeconds,
                    self.idle_seconds.filter(|_| {
                        !self.is_internal
                            && !matches!(self.name.split_once('.'), Some(("dlq" | "late", _)))
                    }),
                ),
                (
                    Metric::ContractLettersWaiting,
                    self.letters_waiting.map(|it| it as f64),
                ),
                (Metric::OfflinePartitions, Some(self.offline() as f64)),
                (
                    Metric::UnderReplicated,
                    Some(self.under_replicated() as f64),
                ),
                (
                    Metric::UnderMinIsr,
                    (is_replicated && self.config.is_some()).then(|| self.under_min_isr() as f64),
                ),
            ],
        )
    }
}
