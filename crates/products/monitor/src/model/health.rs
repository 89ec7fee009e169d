//! What only a node's `/metrics` shows. The Kafka protocol has none of it, so Apache Kafka has no [`NodeHealth`].
//!
//! Rates and percentiles are differences between two scrapes. Totals count from the start of the node.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Serialize;

use super::QueueFigures;
use crate::Metric;

/// The load and the resources of a node.
#[derive(Debug, Clone, Default, PartialEq, Serialize, JsonSchema)]
pub struct NodeHealth {
    /// The time that the rates and percentiles cover. After a first scrape, that is the node's uptime.
    pub window_seconds: f64,
    /// Time since the node started.
    pub uptime_seconds: f64,
    /// Requests of all APIs.
    pub requests_per_second: f64,
    /// Error codes in responses, without the routine ones.
    pub errors_per_second: f64,
    /// The APIs that clients have used, the busiest first.
    pub apis: Vec<ApiLoad>,
    /// The error codes that the node has returned, the routine ones last.
    pub errors: Vec<ErrorCount>,
    /// Time to sync a log to disk.
    pub sync: Option<Latency>,
    /// Age of records when consumers receive them.
    pub end_to_end: Option<Latency>,
    /// Resident memory.
    pub memory_bytes: Option<f64>,
    /// Busy cores: 0.5 is half of one.
    pub cpu_cores: Option<f64>,
    /// Open files and sockets.
    pub descriptors: Option<f64>,
    /// The limit on open files and sockets.
    pub descriptors_max: Option<f64>,
    /// Open connections of clients.
    pub connections: Option<f64>,
    /// Traffic by topic, sorted by name.
    pub topics: Vec<TopicTraffic>,
    /// Traffic by client id and topic, sorted by both.
    pub clients: Vec<ClientTraffic>,
    /// What clients report about themselves (KIP-714), the slowest first.
    pub reports: Vec<ClientReport>,
    /// By group and topic. A snapshot moves them to its groups.
    #[serde(skip)]
    pub queues: BTreeMap<(String, String), QueueFigures>,
}

/// The latest telemetry of one client. A figure is null if the client doesn't report it.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
pub struct ClientReport {
    pub client_id: String,
    /// Tells apart the clients that share an id.
    pub instance_id: String,
    /// The name and version of its library.
    pub software: String,
    pub address: String,
    /// Average time of a producer's requests, or of a consumer's offset commits.
    pub request_seconds: Option<f64>,
    /// Average time that records wait in a producer.
    pub queue_seconds: Option<f64>,
    /// Average delay by quotas.
    pub throttle_seconds: Option<f64>,
    /// Longest recent time between two polls of a consumer.
    pub poll_interval_seconds: Option<f64>,
    /// Between 0 and 1: how much of an average round of its loop a consumer waits in poll.
    pub poll_idle: Option<f64>,
    /// The age of the oldest unread record of the group members with this client id and address.
    pub behind_seconds: Option<f64>,
    /// A request, queue or throttle time is at least a second. Or the client is 15 seconds behind, and waits in poll for less than 10%.
    pub is_slow: bool,
}

/// Percentiles, estimated from the buckets of a histogram.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, JsonSchema)]
pub struct Latency {
    /// The median.
    pub p50_seconds: f64,
    /// The 95th percentile.
    pub p95_seconds: f64,
    /// The 99th percentile.
    pub p99_seconds: f64,
}

/// The requests of one API.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
pub struct ApiLoad {
    /// For example `Produce`.
    pub api: String,
    /// Requests per second.
    pub per_second: f64,
    /// Requests since the node started.
    pub total: f64,
    /// Time to respond, if there were requests in the window. A fetch includes its wait for records.
    pub latency: Option<Latency>,
}

/// How often an API returned an error code.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
pub struct ErrorCount {
    /// For example `Produce`.
    pub api: String,
    /// For example `MESSAGE_TOO_LARGE`.
    pub code: String,
    /// Occurrences per second.
    pub per_second: f64,
    /// Occurrences since the node started.
    pub total: f64,
    /// Whether healthy clients get the code too, as they get `MEMBER_ID_REQUIRED`.
    pub is_routine: bool,
}

/// Rates per second. Bytes are those of the batches, so they may be compressed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, JsonSchema)]
pub struct Throughput {
    /// Records produced.
    pub records_in: f64,
    /// Bytes produced.
    pub bytes_in: f64,
    /// Records fetched.
    pub records_out: f64,
    /// Bytes fetched.
    pub bytes_out: f64,
}

/// The traffic of one topic.
#[derive(Debug, Clone, Default, PartialEq, Serialize, JsonSchema)]
pub struct TopicTraffic {
    /// The topic's name.
    pub topic: String,
    /// The rates of all clients together.
    pub rates: Throughput,
    /// Records per second that break the topic's contract.
    pub violations_per_second: f64,
    /// Such records since the node started.
    pub violations: f64,
}

/// The traffic of one client id on one topic.
#[derive(Debug, Clone, Default, PartialEq, Serialize, JsonSchema)]
pub struct ClientTraffic {
    /// The `client.id`. Clients choose it freely.
    pub client_id: String,
    /// The topic's name.
    pub topic: String,
    /// Whether the client has produced to the topic.
    pub writes: bool,
    /// Whether the client has fetched records of the topic.
    pub reads: bool,
    /// The current rates.
    pub rates: Throughput,
}

impl NodeHealth {
    /// The known figures with their subjects, for time series and alert rules. The cluster's subject is empty.
    pub fn samples(&self) -> impl Iterator<Item = (Metric, &str, f64)> {
        let p99 = |latency: Option<Latency>| Some(latency?.p99_seconds);
        let descriptors = self.descriptors.zip(self.descriptors_max);
        let node = [
            (Metric::Requests, Some(self.requests_per_second)),
            (Metric::RequestErrors, Some(self.errors_per_second)),
            (Metric::ProduceP99, p99(self.latency("Produce"))),
            (Metric::SyncP99, p99(self.sync)),
            (Metric::EndToEndP99, p99(self.end_to_end)),
            (Metric::MemoryBytes, self.memory_bytes),
            (Metric::CpuCores, self.cpu_cores),
            (
                Metric::DescriptorsUsed,
                descriptors.map(|(open, most)| open / most),
            ),
            (Metric::Connections, self.connections),
        ];
        let known = node
            .into_iter()
            .filter_map(|(metric, value)| Some((metric, "", value?)));
        let violated = self.topics.iter().filter(|it| it.violations > 0.0);
        known.chain(violated.map(|it| (Metric::Violations, &*it.topic, it.violations_per_second)))
    }

    /// The traffic of a topic, if it has had any.
    pub fn topic(&self, name: &str) -> Option<&TopicTraffic> {
        let found = self.topics.binary_search_by_key(&name, |it| &it.topic);
        self.topics.get(found.ok()?)
    }

    /// The latency of an API such as `Produce`.
    pub fn latency(&self, api: &str) -> Option<Latency> {
        self.apis.iter().find(|load| load.api == api)?.latency
    }
}
