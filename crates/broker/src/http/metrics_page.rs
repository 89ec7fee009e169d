//! The content of `/metrics`. Counters come from [`crate::metrics`]. Everything else (offsets, sizes, lag) is read during a scrape, so it costs nothing
//! otherwise.

use std::collections::BTreeMap;
use std::sync::Arc;

use mainstem_protocol::{ApiKey, ErrorCode, Str};

use super::lag::lags;
use crate::compaction::CompactionState;
use crate::connection_limits::Connections;
use crate::coordinators::GroupCoordinator;
use crate::limits::{METRICS_PARTITIONS_MAX, METRICS_TOPICS_MAX};
use crate::memory::Memory;
use crate::metrics::{Added, Metrics, Text, of, process};
use crate::pages::MoreMetrics;
use crate::partitions::Partitions;
use crate::space::DiskSpace;
use crate::sync::SyncQueue;

/// The parts of the node that the page shows.
#[derive(Debug)]
pub(crate) struct MetricsPage {
    pub(crate) cluster_id: Str,
    pub(crate) node_id: i32,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) connections: Arc<Connections>,
    pub(crate) memory: Arc<Memory>,
    /// Memory of small frames that are still arriving.
    pub(crate) arriving: Arc<Memory>,
    pub(crate) sync: Arc<SyncQueue>,
    pub(crate) space: Arc<DiskSpace>,
    pub(crate) compaction: Arc<CompactionState>,
    pub(crate) partitions: Arc<Partitions>,
    pub(crate) groups: Arc<GroupCoordinator>,
    pub(crate) more: Option<MoreMetrics>,
}

impl MetricsPage {
    /// Writes the page with the current values.
    pub(crate) async fn write(&self) -> String {
        let mut text = Text::default();
        traffic(&mut text, self);
        requests(&mut text, &self.metrics);
        disk(&mut text, &self.sync, &self.space);
        process(&mut text);
        topics(&mut text, &self.partitions);
        contracts(&mut text, &self.partitions);
        logs(&mut text, &self.partitions);
        compaction(&mut text, &self.compaction, &self.partitions);
        groups(&mut text, &self.groups, &self.partitions).await;
        if let Some(more) = &self.more {
            more.0(&mut text);
        }
        text.finish()
    }
}

fn traffic(text: &mut Text, page: &MetricsPage) {
    let metrics = &page.metrics;
    text.family(
        "mainstem_info",
        "gauge",
        "Version, cluster and node id, as labels. Always 1.",
    );
    let id = page.node_id.to_string();
    let labels = [
        ("version", env!("CARGO_PKG_VERSION")),
        ("cluster_id", &page.cluster_id),
        ("node_id", &id),
    ];
    text.sample("mainstem_info", &labels, 1);
    let singles = [
        (
            "mainstem_received_bytes_total",
            "counter",
            "Bytes received in requests.",
            metrics.sum(|core| of(&core.received_bytes)),
        ),
        (
            "mainstem_sent_bytes_total",
            "counter",
            "Bytes sent in responses.",
            metrics.sum(|core| of(&core.sent_bytes)),
        ),
        (
            "mainstem_connections",
            "gauge",
            "Open connections.",
            u64::try_from(page.connections.count()).unwrap_or(0),
        ),
        (
            "mainstem_request_memory_bytes",
            "gauge",
            "Memory used by requests and responses in flight.",
            page.memory.used() + page.arriving.used(),
        ),
        (
            "mainstem_undurable_bytes",
            "gauge",
            "Appended bytes that are not on disk yet.",
            page.sync.undurable_bytes(),
        ),
    ];
    for (name, kind, help, value) in singles {
        text.single((name, kind, help), value);
    }
}

fn requests(text: &mut Text, metrics: &Metrics) {
    text.family(
        "mainstem_requests_refused_total",
        "counter",
        "Requests that were unsupported or malformed, so that their connection was closed.",
    );
    for api in ApiKey::all() {
        let refused: u64 = metrics.api(api).map(|api| of(&api.refused)).sum();
        if refused > 0 {
            let labels = [("api", &*api.to_string())];
            text.sample("mainstem_requests_refused_total", &labels, refused);
        }
    }
    text.family(
        "mainstem_errors_total",
        "counter",
        "Error codes in responses, including those of single topics, partitions and groups.",
    );
    for ((api, code), count) in metrics.errors() {
        let api = ApiKey::from_code(api).map_or(api.to_string(), |api| api.to_string());
        let labels = [("api", &*api), ("error", ErrorCode::from_code(code).name())];
        text.sample("mainstem_errors_total", &labels, count);
    }
    text.family(
        "mainstem_request_seconds",
        "histogram",
        "Time from receiving a request to its response. It includes waiting, such as a Fetch for new records.",
    );
    for api in ApiKey::all() {
        let took = Added::of(metrics.api(api).map(|api| &api.took));
        if took.count() > 0 {
            let labels = [("api", &*api.to_string())];
            took.write(text, "mainstem_request_seconds", &labels);
        }
    }
}

fn disk(text: &mut Text, sync: &SyncQueue, space: &DiskSpace) {
    let name = "mainstem_sync_seconds";
    let help = "Time of a disk sync, which makes the appended records of a partition durable.";
    text.family(name, "histogram", help);
    Added::of([&sync.took].into_iter()).write(text, name, &[]);
    let free = (
        "mainstem_disk_free_bytes",
        "gauge",
        "Free bytes on the disk with the data directory.",
    );
    text.single(free, space.free_bytes());
    let full = (
        "mainstem_disk_full",
        "gauge",
        "1 while producers are rejected because the disk is full, otherwise 0.",
    );
    text.single(full, u8::from(space.is_full()));
}

/// Violations since the start, for each topic that has a contract.
fn contracts(text: &mut Text, partitions: &Partitions) {
    let mut topics: BTreeMap<_, u64> = BTreeMap::new();
    for partition in partitions.all() {
        if let Some(count) = partition.violations() {
            *topics.entry(partition.topic.clone()).or_default() += count;
        }
    }
    if topics.is_empty() {
        return;
    }
    let name = "mainstem_contract_violations_total";
    text.family(name, "counter", "Records that violated a contract.");
    for (topic, count) in topics.into_iter().take(METRICS_TOPICS_MAX) {
        text.sample(name, &[("topic", &topic)], count);
    }
}

/// Bytes appended and fetched since the start, by topic.
fn topics(text: &mut Text, partitions: &Partitions) {
    let mut topics: BTreeMap<_, [u64; 2]> = BTreeMap::new();
    for partition in partitions.all() {
        if topics.len() >= METRICS_TOPICS_MAX && !topics.contains_key(&partition.topic) {
            continue;
        }
        let [appended, fetched] = partition.traffic();
        let sums = topics.entry(partition.topic.clone()).or_default();
        sums[0] += appended;
        sums[1] += fetched;
    }
    let families = [
        ("mainstem_topic_appended_bytes_total", "Bytes appended."),
        ("mainstem_topic_fetched_bytes_total", "Bytes fetched."),
    ];
    let topics = topics.iter();
    let series: Vec<_> = topics
        .map(|(topic, sums)| (vec![("topic", &**topic)], *sums))
        .collect();
    text.families("counter", families, &series);
}

fn logs(text: &mut Text, partitions: &Partitions) {
    let mut partitions = partitions.all();
    text.single(
        (
            "mainstem_partitions",
            "gauge",
            "Partitions that this node leads.",
        ),
        partitions.len(),
    );
    partitions.sort_by(|a, b| (&a.topic, a.index).cmp(&(&b.topic, b.index)));
    partitions.truncate(METRICS_PARTITIONS_MAX);
    let seen: Vec<_> = partitions
        .iter()
        .filter_map(|partition| {
            let offsets = partition.offsets().ok()?;
            let bytes = i64::try_from(partition.size_bytes()).unwrap_or(i64::MAX);
            let values = [
                offsets.log_start,
                offsets.high_watermark,
                offsets.log_end,
                bytes,
            ];
            Some((partition.topic.clone(), partition.index.to_string(), values))
        })
        .collect();
    let families = [
        ("mainstem_log_start_offset", "First available offset."),
        (
            "mainstem_high_watermark",
            "Next offset that consumers can't read yet.",
        ),
        (
            "mainstem_log_end_offset",
            "Offset of the next record. Its rate is the number of records per second.",
        ),
        ("mainstem_log_bytes", "Size of the log on disk, in bytes."),
    ];
    let seen = seen.iter();
    let series: Vec<_> = seen
        .map(|(topic, index, values)| {
            let labels = vec![("topic", &**topic), ("partition", index.as_str())];
            (labels, *values)
        })
        .collect();
    text.families("gauge", families, &series);
}

fn compaction(text: &mut Text, state: &CompactionState, partitions: &Partitions) {
    let before = (
        "mainstem_compaction_before_bytes_total",
        "counter",
        "Size of all segments that compaction has rewritten.",
    );
    text.single(before, of(&state.bytes_before));
    let after = (
        "mainstem_compaction_after_bytes_total",
        "counter",
        "Size of these segments after compaction.",
    );
    text.single(after, of(&state.bytes_after));
    let partitions = partitions.all();
    let failed = partitions.iter().filter(|one| one.is_uncompactable());
    let uncompactable = (
        "mainstem_uncompactable_partitions",
        "gauge",
        "Partitions that can't be compacted because of a damaged batch or one in an old format.",
    );
    text.single(uncompactable, failed.count());
}

async fn groups(text: &mut Text, groups: &GroupCoordinator, partitions: &Arc<Partitions>) {
    let lags = lags(groups, partitions).await;
    let families = [
        (
            "mainstem_group_lag_records",
            "Lag of a group: high watermark minus committed offset.",
        ),
        (
            "mainstem_group_lag_seconds",
            "Age of the oldest batch that a group hasn't committed.",
        ),
    ];
    for (at, (name, help)) in families.into_iter().enumerate() {
        text.family(name, "gauge", help);
        for lag in &lags {
            let index = lag.index.to_string();
            let labels = [
                ("group", &*lag.group),
                ("topic", &*lag.topic),
                ("partition", &index),
            ];
            if at == 0 {
                text.sample(name, &labels, lag.records);
            } else if let Some(seconds) = lag.seconds {
                text.sample(name, &labels, seconds);
            }
        }
    }
}
