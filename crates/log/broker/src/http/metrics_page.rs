//! The content of `/metrics`. Counters come from [`crate::observe::metrics`]. Everything else (offsets, sizes, lag) is read during a scrape, so it costs nothing
//! otherwise.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use arc_swap::ArcSwap;
use bytes::Bytes;
use mainstem_access::Permissions;
use mainstem_metadata::MetadataImage;
use mainstem_protocol::{ApiKey, ErrorCode, Str};
use serde::Deserialize;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::kafka_names::{self, Counts};
use super::lag::{self, GroupLag};
use super::topics::{self, TopicTotals};
use super::{cluster, logs};
use crate::bucket::Bucket;
use crate::data_dir::compaction::CompactionState;
use crate::data_dir::log_dirs::LogDirs;
use crate::data_dir::space::DiskSpace;
use crate::deployment::{Deployment, Vitals};
use crate::groups::coordinators::{GroupCoordinator, ShareStates};
use crate::groups::queues::Queues;
use crate::guard::audit::Audit;
use crate::guard::connection_limits::Connections;
use crate::guard::memory::Memory;
use crate::guard::quota::Quotas;
use crate::observe::metrics::{Added, Metrics, Text, is_routine, of, process};
use crate::observe::pages::MoreMetrics;
use crate::observe::telemetry::Telemetry;
use crate::replica::partition::Partition;
use crate::replica::partitions::Partitions;
use crate::replica::sync::SyncQueue;
use crate::runtime::clock::uptime_ms;
use crate::runtime::tasks::spawn_blocking;

/// The parts of the node that the page shows.
#[derive(Debug)]
pub(crate) struct MetricsPage {
    pub(crate) cluster_id: Str,
    pub(crate) node_id: i32,
    pub(crate) vitals: Arc<Vitals>,
    pub(crate) bucket: Option<Arc<Bucket>>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) telemetry: Arc<Telemetry>,
    pub(crate) connections: Arc<Connections>,
    pub(crate) memory: Arc<Memory>,
    /// Memory of small frames that are still arriving.
    pub(crate) arriving: Arc<Memory>,
    pub(crate) sync: Arc<SyncQueue>,
    pub(crate) space: Arc<DiskSpace>,
    pub(crate) compaction: Arc<CompactionState>,
    pub(crate) partitions: Arc<Partitions>,
    pub(crate) metadata: Arc<ArcSwap<MetadataImage>>,
    pub(crate) deployment: Deployment,
    pub(crate) groups: Arc<GroupCoordinator>,
    pub(crate) share_states: ShareStates,
    pub(crate) queues: Arc<Queues>,
    pub(crate) quotas: Arc<Quotas>,
    pub(crate) audit: Arc<Audit>,
    pub(crate) log_dirs: Arc<LogDirs>,
    /// Limits the full pages in memory.
    pub(crate) full_pages: Arc<Semaphore>,
    pub(crate) more: Option<MoreMetrics>,
}

/// The query string of `/metrics`.
#[derive(Debug, Deserialize)]
pub(super) struct Scope {
    /// Leaves out everything that needs a partition's lock or the disk, so the page is cheap enough to read every second.
    #[serde(default)]
    summary: bool,
}

/// A full page, which counts against the limit until it is sent.
struct FullPage {
    text: String,
    _permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for FullPage {
    fn as_ref(&self) -> &[u8] {
        self.text.as_bytes()
    }
}

impl MetricsPage {
    /// Writes the page on a blocking thread, because the current one also accepts connections. `None` if the node stops.
    pub(super) async fn write(self: Arc<Self>, scope: Scope, rights: Permissions) -> Option<Bytes> {
        if scope.summary {
            return spawn_blocking(move || self.summary(rights).into())
                .await
                .ok();
        }
        let permit = self.full_pages.clone().acquire_owned().await.ok()?;
        let groups = lag::lags(
            &self.groups,
            &self.share_states,
            &self.partitions,
            &self.deployment,
        )
        .await;
        let page = spawn_blocking(move || FullPage {
            text: self.full(&groups, rights),
            _permit: permit,
        });
        page.await.ok().map(Bytes::from_owner)
    }

    fn summary(&self, rights: Permissions) -> String {
        let mut text = self.counters(rights);
        let partitions = self.partitions.all();
        let used = TopicTotals::of(&partitions).filter(TopicTotals::is_used);
        topics::write(&mut text, used);
        self.queues.write_metrics(&mut text, &self.metadata.load());
        finish(text)
    }

    /// The most important families come first, because the page may fill up.
    fn full(&self, groups: &[GroupLag], rights: Permissions) -> String {
        let mut text = self.counters(rights);
        let mut partitions = self.partitions.all();
        partitions.sort_unstable_by(|a, b| (&a.topic, a.index).cmp(&(&b.topic, b.index)));
        let image = self.metadata.load_full();
        let counts = Counts {
            connections: self.connections.count(),
            is_controller: self.deployment.active_controller() == Some(self.node_id),
            is_member: self.deployment.is_member(),
            ..Counts::of(&image, &partitions, self.node_id)
        };
        if counts.is_member {
            cluster::write_followers(&mut text, &partitions);
        }
        if let Some(bucket) = &self.bucket {
            bucket.write_metrics(&mut text, &image);
        }
        let help = "Partitions that this node leads.";
        text.single(("mainstem_partitions", "gauge", help), counts.led);
        let help = "Partitions that reject records because a write or a sync has failed.";
        text.single(
            ("mainstem_offline_partitions", "gauge", help),
            counts.failed,
        );
        if let Ok((total, _)) = self.log_dirs.space() {
            let help = "Size of the disk with the data directory.";
            text.single(("mainstem_disk_size_bytes", "gauge", help), total);
        }
        compaction(&mut text, &self.compaction, &partitions);
        self.quotas.write_metrics(&mut text);
        self.audit.write_metrics(&mut text);
        self.queues.write_metrics(&mut text, &image);
        if let Some(more) = &self.more {
            more.0(&mut text);
        }
        let topics = topics::write(&mut text, TopicTotals::of(&partitions));
        let logs = logs::write(&mut text, &partitions, &image, self.node_id);
        lag::write(&mut text, groups);
        kafka_names::node(&mut text, &counts, &image);
        kafka_names::topics(&mut text, &topics, &image);
        kafka_names::exporter_groups(&mut text, groups);
        kafka_names::lag_exporter_groups(&mut text, groups);
        kafka_names::logs(&mut text, &logs, self.node_id);
        finish(text)
    }

    /// The start of both pages.
    fn counters(&self, rights: Permissions) -> Text {
        let mut text = Text::for_reader(rights);
        traffic(&mut text, self);
        requests(&mut text, &self.metrics);
        disk(&mut text, &self.sync, &self.space);
        process(&mut text);
        let reports = &self.partitions.reports;
        let help =
            "Replicas on this node that can't be opened, or have corruption that isn't repaired.";
        let damaged = reports.damaged().len() + reports.broken().len();
        text.single(("mainstem_damaged_replicas", "gauge", help), damaged);
        if let Some(peers) = self.deployment.peers() {
            cluster::write(&mut text, peers, &self.metadata.load());
            let health = cluster::Health {
                state: self.vitals.state(),
                image: &self.metadata.load(),
                repairs: self.sync.repairs.load(Ordering::Relaxed),
            };
            cluster::write_health(&mut text, &health);
        }
        topics::write_clients(&mut text, &self.metrics.clients());
        self.telemetry.reports.write_metrics(&mut text, uptime_ms());
        text
    }
}

fn finish(mut text: Text) -> String {
    let help = "1 if this page has reached a limit and leaves out series, otherwise 0.";
    let is_truncated = u8::from(text.is_truncated);
    text.single(("mainstem_metrics_truncated", "gauge", help), is_truncated);
    text.finish()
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
    let help = "Time since the node started.";
    let uptime = metrics.started_at.elapsed().as_secs_f64();
    text.single(("mainstem_uptime_seconds", "gauge", help), uptime);
    let singles = [
        (
            "mainstem_observer_requests_total",
            "counter",
            "Requests of the monitor and the console, which the other metrics leave out.",
            metrics.observer_requests(),
        ),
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
        let Some(api) = ApiKey::from_code(api) else {
            continue;
        };
        let code = ErrorCode::from_code(code);
        let labels = [
            ("api", &*api.to_string()),
            ("error", code.name()),
            ("routine", &is_routine(api, code).to_string()),
        ];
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
    let name = "mainstem_end_to_end_seconds";
    let help = "Time from a record's timestamp to its delivery to a consumer that keeps up.";
    text.family(name, "histogram", help);
    metrics.end_to_end().write(text, name, &[]);
}

fn disk(text: &mut Text, sync: &SyncQueue, space: &DiskSpace) {
    let name = "mainstem_sync_seconds";
    let help =
        "Time of a disk sync, which makes the appended records of one or more partitions durable.";
    text.family(name, "histogram", help);
    Added::of([&sync.took].into_iter()).write(text, name, &[]);
    let groups = (
        "mainstem_journal_syncs_total",
        "counter",
        "Syncs of the journal. All others are those of single partitions.",
    );
    text.single(groups, of(&sync.journal_groups));
    let size = (
        "mainstem_journal_bytes",
        "gauge",
        "Size of the journal's files.",
    );
    text.single(size, sync.journal.as_ref().map_or(0, |it| it.size_bytes()));
    let size = (
        "mainstem_tail_bytes",
        "gauge",
        "Memory for the latest records of busy partitions.",
    );
    text.single(size, sync.tails.as_ref().map_or(0, |it| it.size_bytes()));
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

fn compaction(text: &mut Text, state: &CompactionState, partitions: &[Arc<Partition>]) {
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
    let failed = partitions.iter().filter(|one| one.is_uncompactable());
    let uncompactable = (
        "mainstem_uncompactable_partitions",
        "gauge",
        "Partitions that can't be compacted because of a corrupt batch or one in an old format.",
    );
    text.single(uncompactable, failed.count());
}
