//! How the node starts and stops.
//!
//! Start: lock and read the directory → bind the ports → replay the metadata log → read the certificates → register → open the partitions, several at a time → accept
//! connections.
//!
//! Stop: accept no more connections → finish the requests in flight → close the logs → write the checkpoints → leave the mark of a clean stop.
//!
//! This module puts the parts of [`Node`] together and starts everything that uses them. `parts` selects what each thread needs.

mod authority;
mod disk_threads;
mod listening;
mod logins;
mod own_listener;
mod parts;
mod steps;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use mainstem_metadata::control::fence_and_resign;
use mainstem_protocol::Str;
use mainstem_storage::Repair;
use mainstem_storage::disk::{BudgetDisk, Disk};
use mainstem_storage::log_dir::leave_clean_mark;
use mainstem_web::Gate;
use tokio::sync::{SetOnce, watch};

use crate::authorization::Authorizer;
use crate::config::{Listener, NodeConfig, PropertyError};
use crate::connection_limits::{open_files_max, raise_descriptor_limit};
use crate::contract::ContractChecker;
use crate::controller::{self, MetadataLogError};
use crate::coordinators::{ShardContext, coordinators};
use crate::housekeeping;
use crate::limits::DRAIN;
use crate::listeners::ListenerTlsError;
use crate::log_dirs::{DataDirError, LogDirs};
use crate::logins::{OwnLogin, Passwords};
use crate::memory::Memory;
use crate::metrics::Metrics;
use crate::node::Node;
use crate::offload::Offloads;
use crate::partitions::Partitions;
use crate::producer_ids::ProducerIds;
use crate::quota::Quotas;
use crate::space::DiskSpace;
use crate::sync::SyncQueue;
use crate::threads::{Core, core_count, start_cores};
use crate::wakeups::Wakeups;
use crate::warnings::Warnings;
use disk_threads::DiskThreads;
use steps::{
    connections, fetch_sessions, open_partitions, read_metadata, register, report, serve_http,
    start_audit,
};

/// Why a node cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data directory can't be used.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The metadata log can't be used.
    #[error(transparent)]
    Metadata(#[from] MetadataLogError),
    /// The node can't listen on an address.
    #[error("cannot listen on {address}: {cause}")]
    Listen {
        address: String,
        cause: std::io::Error,
    },
    /// The listeners are invalid.
    #[error(transparent)]
    Properties(#[from] PropertyError),
    #[error("listener {listener}: {cause}")]
    Tls {
        listener: String,
        cause: ListenerTlsError,
    },
    #[error("can't start a thread: {cause}")]
    Thread { cause: std::io::Error },
    /// A record that was written at the start can't be applied to the image.
    #[error("the metadata log has a record that this version doesn't understand: {0}")]
    Apply(#[from] mainstem_metadata::ApplyError),
}

/// What the node found when it started.
#[derive(Debug, Clone)]
pub struct StartReport {
    pub node_id: i32,
    pub cluster_id: String,
    pub data_dir: PathBuf,
    /// True when the directory was new.
    pub is_new: bool,
    /// True when the last stop was clean.
    pub was_clean: bool,
    /// The number of topics, without internal ones.
    pub topics: usize,
    /// The size of all logs.
    pub bytes: u64,
    /// Repairs made to the logs.
    pub repairs: Vec<Repair>,
    pub took: Duration,
    pub warnings: Vec<String>,
}

#[derive(Debug)]
pub struct RunningNode {
    /// The address of the first listener.
    pub kafka_address: SocketAddr,
    /// The address that serves HTTP. `None` if HTTP is off, or if its port was taken and HTTP is optional.
    pub http_address: Option<SocketAddr>,
    /// The certificate and the logins that all HTTP servers of this process share.
    pub gate: Gate,
    /// What the start found.
    pub report: StartReport,
    own_login: Option<OwnLogin>,
    node: Arc<Node>,
    /// True while the node serves Kafka.
    is_ready: Arc<AtomicBool>,
    closing: watch::Sender<bool>,
    cores: Vec<Core>,
    control: Core,
    disk_threads: DiskThreads,
}

pub fn start(config: NodeConfig) -> Result<RunningNode, StartError> {
    let began = Instant::now();
    let descriptors = raise_descriptor_limit();
    let node_id = i32::try_from(config.properties.number("node.id")).unwrap_or(1);
    let disk: Arc<dyn Disk> = match &config.disk {
        Some(disk) => disk.clone(),
        None => Arc::new(BudgetDisk::new(open_files_max(descriptors))),
    };
    let log_dirs = LogDirs::open(disk.clone(), &config.data_dir, node_id)?;
    let mark = log_dirs.clean_epoch;
    let dir = config.data_dir.clone();
    let started = start_on(config, log_dirs, descriptors, began);
    if let (Err(_), Some(epoch)) = (&started, mark) {
        // The next start must find the same mark as this one. After a clean stop, damage is an error. Otherwise it may be a torn tail.
        leave_clean_mark(&*disk, &dir, epoch).map_err(DataDirError::from)?;
    }
    started
}

fn start_on(
    mut config: NodeConfig,
    log_dirs: LogDirs,
    descriptors: u64,
    began: Instant,
) -> Result<RunningNode, StartError> {
    let node_id = log_dirs.meta.node_id;
    let bound = listening::bind_all(&config)?;
    let (mut metadata_log, mut image, repair) = read_metadata(&config, &log_dirs)?;
    let listeners = bound.open(&mut config, &image, &log_dirs)?;
    let endpoints = listeners.iter().map(|open| open.endpoint.clone()).collect();
    let broker_epoch = register(&mut metadata_log, &mut image, &log_dirs, node_id, endpoints)?;
    let audit = start_audit(&config, &mut metadata_log, &mut image, node_id)?;
    let removed_topics = metadata_log.take_removed_topics();
    let (controller, commands) = controller::mailbox();
    let (housekeeping, chores) = housekeeping::mailbox();
    let thread_error = |cause| StartError::Thread { cause };
    let wakes = Arc::new(Wakeups::new(core_count()));
    let control =
        Core::start("control".to_owned(), &wakes, wakes.control()).map_err(thread_error)?;
    let connections = connections(&config, &image, descriptors);
    let quotas = Arc::new(Quotas::new(&config.properties, &image));
    let metadata = Arc::new(ArcSwap::from_pointee(image));
    let partitions = Arc::new(Partitions::default());
    let producer_ids = Arc::new(ProducerIds::default());
    let shards = ShardContext::new(&control.handle, &metadata, &partitions, &producer_ids);
    let (groups, transactions) = coordinators(&config.properties, shards);
    let node = Arc::new(Node {
        authorizer: Authorizer::new(config.properties.policy(), &metadata, &audit),
        node_id,
        cluster_id: Str::from(&log_dirs.meta.cluster_id),
        listeners,
        passwords: Arc::new(Passwords::new(log_dirs.meta.directory_id)),
        groups,
        transactions,
        fetch_sessions: fetch_sessions(&config),
        connections,
        metadata,
        published: watch::Sender::new(()),
        partitions,
        sync: Arc::new(SyncQueue::new(wakes.clone())),
        controller,
        producer_ids,
        housekeeping,
        space: Arc::new(DiskSpace::new(log_dirs.disk.clone(), log_dirs.dir.clone())),
        compaction: Arc::default(),
        memory: Arc::new(Memory::of(&config.properties)),
        arriving: Arc::new(Memory::arriving()),
        offloads: Offloads::default(),
        checker: SetOnce::new(),
        rejections: Warnings::default(),
        audit,
        quotas,
        metrics: Arc::new(Metrics::new(core_count())),
        broker_epoch,
        config,
        log_dirs: Arc::new(log_dirs),
    });
    let mut repairs: Vec<Repair> = repair.into_iter().collect();
    repairs.extend(open_partitions(&node, &removed_topics)?);
    let disk_threads =
        DiskThreads::start(&node, commands, chores, metadata_log).map_err(thread_error)?;
    start_coordinators(&node, &control);
    let report = |node: &Node| report(node, repairs, began);
    serve(node, bound, &wakes, (control, disk_threads), report)
}

/// Opens a node with all its parts to clients.
fn serve(
    node: Arc<Node>,
    bound: listening::Bound,
    wakes: &Arc<Wakeups>,
    (control, disk_threads): (Core, DiskThreads),
    report: impl FnOnce(&Node) -> StartReport,
) -> Result<RunningNode, StartError> {
    let (closing, closed) = watch::channel(false);
    let (kafka_address, own_login) = (bound.first_address, bound.own_login());
    let is_ready = Arc::new(AtomicBool::new(false));
    let gate = node.listeners.gate(logins::authority(&node));
    let http_address = serve_http(&node, gate.clone(), &is_ready, &control)?;
    let cores = start_cores(wakes).map_err(|cause| StartError::Thread { cause })?;
    bound.serve(&node, &cores, &control, &closed);
    is_ready.store(true, Ordering::Relaxed);
    Ok(RunningNode {
        kafka_address,
        http_address,
        gate,
        report: report(&node),
        own_login,
        node,
        is_ready,
        closing,
        cores,
        control,
        disk_threads,
    })
}

fn start_coordinators(node: &Arc<Node>, control: &Core) {
    node.groups.start();
    node.transactions.start();
    control.handle.spawn(refill_producer_ids(node.clone()));
    control.handle.spawn(restart_transactions(node.clone()));
    control.handle.spawn(parts::audit_writer(node).run());
}

/// Requests a new block of producer ids when a coordinator finds none. Its timers can't wait for one themselves.
async fn refill_producer_ids(node: Arc<Node>) {
    loop {
        node.producer_ids.used_up().await;
        if let Err(error) = node.prepare_producer_ids().await {
            tracing::warn!(%error, "can't allocate producer ids; the next request tries again");
        }
    }
}

/// Starts transaction shards again that have ended, for example because no file descriptor was free. The next request would do this, too. But a
/// transaction must end even if its client never comes back, because consumers wait for it.
async fn restart_transactions(node: Arc<Node>) {
    let every_ms = node
        .config
        .properties
        .number("transaction.abort.timed.out.transaction.cleanup.interval.ms");
    let every = Duration::from_millis(u64::try_from(every_ms).unwrap_or(u64::MAX));
    loop {
        tokio::time::sleep(every).await;
        node.transactions.start();
    }
}

impl RunningNode {
    #[cfg(test)]
    pub(crate) fn node(&self) -> &Arc<Node> {
        &self.node
    }

    /// The listeners for clients, each with the address that it is bound to.
    pub fn listeners(&self) -> impl Iterator<Item = (&Listener, SocketAddr)> {
        self.node
            .listeners
            .iter()
            .map(|open| (&open.config, open.address))
    }

    /// Returns a cheap way to ask whether a topic exists.
    pub fn topic_check(&self) -> impl Fn(&str) -> bool + Send + Sync + use<> {
        let metadata = self.node.metadata.clone();
        move |topic| metadata.load().topic(topic).is_some()
    }

    /// Gets a value after each change of the metadata, such as a new topic.
    pub fn metadata_changes(&self) -> watch::Receiver<()> {
        self.node.published.subscribe()
    }

    /// Provides the checker for contracts. Until then, batches for topics with a contract wait.
    pub fn check_contracts_with(&self, checker: Arc<dyn ContractChecker>) {
        let is_first = self.node.checker.set(checker).is_ok();
        assert!(is_first, "a node has one checker");
    }

    /// Stops cleanly: finishes the requests in flight, closes the logs, and leaves the mark of a clean stop.
    pub fn stop(self) -> Result<(), StartError> {
        self.is_ready.store(false, Ordering::Relaxed);
        let _ = self.closing.send(true);
        let deadline = Instant::now() + DRAIN;
        while self.node.connections.count() > 0 && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(2));
        }
        for core in self.cores {
            core.stop();
        }
        self.node.transactions.stop();
        self.node.groups.stop();
        self.control.stop();
        let metadata_log = self.disk_threads.stop(&self.node);
        // The controller has stopped, so its last changes are in the backlog.
        parts::audit_writer(&self.node).flush();
        let mut clean = true;
        for partition in self.node.partitions.all() {
            if let Err(refusal) = partition.close() {
                tracing::error!(topic = %partition.topic, error = refusal.to_string(), "can't close a log cleanly; the next start scans it");
                clean = false;
            }
        }
        match metadata_log {
            Ok(mut log) => {
                let image = self.node.metadata.load();
                let last = fence_and_resign(&image, self.node.node_id, self.node.broker_epoch);
                log.append_many(&last)?;
                log.close()?;
            }
            Err(panic) => std::panic::resume_unwind(panic),
        }
        let disk_error = |cause| DataDirError::Disk {
            path: self.node.config.data_dir.clone(),
            cause,
        };
        self.node.checkpoint().map_err(disk_error)?;
        if clean {
            self.node.log_dirs.leave_clean(self.node.broker_epoch)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
