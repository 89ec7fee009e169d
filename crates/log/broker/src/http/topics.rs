//! The series of `/metrics` by topic and by client.

use std::sync::Arc;

use mainstem_protocol::Str;

use crate::limits::METRICS_TOPICS_MAX;
use crate::observe::metrics::{ClientTable, Text, Volume};
use crate::replica::partition::Partition;

/// The sums over the replicas of a topic, since the node started. Replication isn't counted. A former leader stays in the sum, so that no counter falls.
#[derive(Debug, Default)]
pub(super) struct TopicTotals {
    pub(super) name: Str,
    pub(super) appends: u64,
    pub(super) appended: Volume,
    pub(super) fetches: u64,
    pub(super) fetched: Volume,
    /// `None` without a contract.
    violations: Option<u64>,
}

impl TopicTotals {
    /// The totals of each topic. Its partitions must be adjacent.
    pub(super) fn of(partitions: &[Arc<Partition>]) -> impl Iterator<Item = Self> {
        let topics = partitions.chunk_by(|a, b| a.topic == b.topic);
        topics.map(|partitions| {
            let mut totals = Self {
                name: partitions[0].topic.clone(),
                ..Self::default()
            };
            for partition in partitions {
                totals.appends += partition.appended.operations();
                totals.appended += partition.appended.volume();
                totals.fetches += partition.fetched.operations();
                totals.fetched += partition.fetched.volume();
                if let Some(count) = partition.violations() {
                    *totals.violations.get_or_insert(0) += count;
                }
            }
            totals
        })
    }

    pub(super) fn is_used(&self) -> bool {
        self.appends > 0 || self.fetched.bytes > 0 || self.violations.is_some()
    }
}

/// Writes the traffic of as many topics as the limit allows, and returns those.
pub(super) fn write(text: &mut Text, all: impl Iterator<Item = TopicTotals>) -> Vec<TopicTotals> {
    let topics = text.limit(all, METRICS_TOPICS_MAX);
    let families = [
        ("mainstem_topic_appended_records_total", "Records appended."),
        ("mainstem_topic_appended_bytes_total", "Bytes appended."),
        ("mainstem_topic_fetched_records_total", "Records fetched."),
        ("mainstem_topic_fetched_bytes_total", "Bytes fetched."),
    ];
    let series = topics.iter().map(|topic| {
        let (appended, fetched) = (topic.appended, topic.fetched);
        (
            [("topic", &*topic.name)],
            [
                appended.records,
                appended.bytes,
                fetched.records,
                fetched.bytes,
            ],
        )
    });
    text.families("counter", families, series);
    let family = (
        "mainstem_contract_violations_total",
        "Records that violated a contract.",
    );
    let series = topics
        .iter()
        .filter_map(|topic| Some(([("topic", &*topic.name)], [topic.violations?])));
    text.families("counter", [family], series);
    topics
}

pub(super) fn write_clients(text: &mut Text, clients: &ClientTable) {
    let rows: Vec<_> = clients.rows().collect();
    let series = |client_id, topic, volume: Volume| {
        let labels = [("client_id", client_id), ("topic", topic)];
        (volume.bytes > 0).then_some((labels, [volume.records, volume.bytes]))
    };
    let families = [
        (
            "mainstem_client_produced_records_total",
            "Records that a client has produced.",
        ),
        (
            "mainstem_client_produced_bytes_total",
            "Bytes that a client has produced.",
        ),
    ];
    let produced = rows
        .iter()
        .filter_map(|&(id, topic, usage)| series(id, topic, usage.produced));
    text.families("counter", families, produced);
    let families = [
        (
            "mainstem_client_fetched_records_total",
            "Records that a client has fetched.",
        ),
        (
            "mainstem_client_fetched_bytes_total",
            "Bytes that a client has fetched.",
        ),
    ];
    let fetched = rows
        .iter()
        .filter_map(|&(id, topic, usage)| series(id, topic, usage.fetched));
    text.families("counter", families, fetched);
}
