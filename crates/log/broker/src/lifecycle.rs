//! How the node starts and stops.
//!
//! Start: lock and read the directory → replay the journal → bind the ports → replay the metadata log → read the certificates → register → open the
//! partitions, several at a time → accept connections.
//!
//! Stop: accept no more connections → finish the requests in flight → close the logs → remove the journal → write the checkpoints → leave the
//! mark of a clean stop.
//!
//! A member of a cluster has more steps, see `member`. `assembly` puts the parts of [`Node`] together, and `parts` selects what each thread needs.

mod assembly;
mod authority;
mod disk_threads;
mod listening;
mod logins;
mod member;
mod own_listener;
mod parts;
mod recall;
mod restore;
mod sessions;
mod steps;
mod unfinished;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use mainstem_metadata::backup;
use mainstem_metadata::config::TopicTable;
use mainstem_metadata::control::fence_and_resign;
use mainstem_storage::RecoveryRepair;
use mainstem_storage::disk::{BudgetDisk, Disk};
use mainstem_storage::log_dir::{LogDirError, leave_clean_mark};
use mainstem_web::HttpAuthenticator;
use tokio::sync::watch;

use crate::config::{Listener, NodeConfig, PropertyError};
use crate::control::cluster::{ClusterError, Member, check_alone};
use crate::control::controller::{self, MetadataLog, MetadataLogError};
use crate::data_dir::ballast;
use crate::data_dir::log_dirs::{DataDirError, LogDirs, Replay};
use crate::deployment::Deployment;
use crate::guard::connection_limits::{open_files_max, raise_descriptor_limit};
use crate::guard::contract::ContractChecker;
use crate::guard::listeners::ListenerTlsError;
use crate::guard::logins::OwnLogin;
use crate::limits::DRAIN;
use crate::node::{MirrorHost, Node};
use crate::runtime::tasks::erased;
use crate::runtime::threads::{Core, spawn, start_cores};
use assembly::{Assembly, Found};
use disk_threads::DiskThreads;
pub use recall::recall;
pub use restore::{Restoration, RestoreError, RestoreOptions};
use steps::{
    bind_http, check_bucket, close_partitions, flush_audit, open_partitions, read_metadata,
    register, report, serve_http, start_audit,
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
    /// The node can't be a member of its cluster, or can't run without it.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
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
    #[error("the tiered topics of this directory have records that are only in {bucket}")]
    NoBucket { bucket: String },
    #[error("mainstem storage {command} didn't finish in {}", dir.display())]
    Unfinished { command: &'static str, dir: PathBuf },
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
    pub repairs: Vec<RecoveryRepair>,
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
    pub gate: HttpAuthenticator,
    /// What the start found.
    pub report: StartReport,
    own_login: Option<OwnLogin>,
    node: Arc<Node>,
    /// True while the node serves Kafka.
    is_ready: Arc<AtomicBool>,
    closing: watch::Sender<bool>,
    cores: Vec<Core>,
    control: Core,
    bucket_threads: Vec<Core>,
    disk_threads: DiskThreads,
    plane: ControlPlane,
}

/// What changes the node's metadata.
#[derive(Debug)]
enum ControlPlane {
    /// The controller's thread. It returns its log when it ends.
    Alone(JoinHandle<MetadataLog>),
    /// The member, and the runtime of its replicas.
    Member(Box<Member>, Core),
}

/// Starts a node. A member of a cluster blocks until a majority has taken it in, or until it is halted.
pub fn start(config: NodeConfig) -> Result<RunningNode, StartError> {
    unfinished::check(&config.data_dir)?;
    start_as_it_is(config)
}

fn start_as_it_is(config: NodeConfig) -> Result<RunningNode, StartError> {
    let began = Instant::now();
    let descriptors = raise_descriptor_limit();
    let disk: Arc<dyn Disk> = match &config.disk {
        Some(disk) => disk.clone(),
        None => Arc::new(BudgetDisk::new(open_files_max(descriptors))),
    };
    ballast::drop_if_full(&*disk, &config.data_dir);
    if let Some(cluster) = config.cluster.clone() {
        return member::start(config, &cluster, &disk, descriptors, began);
    }
    check_alone(&disk, &config.data_dir)?;
    let node_id = i32::try_from(config.properties.number("node.id")).unwrap_or(1);
    let log_dirs = LogDirs::open(disk, &config.data_dir, node_id)?;
    keeping_mark(log_dirs, |log_dirs| {
        log_dirs.replay_journal(|_| Ok::<_, StartError>(()))?;
        start_alone(config, log_dirs, descriptors, began)
    })
}

/// Replays and removes the journal of a node that doesn't run. Other systems then find every record in the directory.
pub fn flush(dir: &Path, node_id: i32) -> Result<Replay, StartError> {
    let disk = BudgetDisk::new(open_files_max(raise_descriptor_limit()));
    let log_dirs = LogDirs::open(Arc::new(disk), dir, node_id)?;
    let replay = log_dirs.replay_journal(|log| {
        Err(DataDirError::from(LogDirError::Damaged {
            path: log.to_owned(),
            what:
                "it has lost records that were on disk; a start of the node continues without them"
                    .to_owned(),
        }))
    });
    if let Some(epoch) = log_dirs.clean_epoch {
        log_dirs.leave_clean(epoch)?;
    }
    Ok(replay?)
}

/// Puts the mark of a clean stop back if `step` fails.
fn keeping_mark<T>(
    log_dirs: LogDirs,
    step: impl FnOnce(LogDirs) -> Result<T, StartError>,
) -> Result<T, StartError> {
    let (disk, dir, mark) = (
        log_dirs.disk.clone(),
        log_dirs.dir.clone(),
        log_dirs.clean_epoch,
    );
    let done = step(log_dirs);
    if let (Err(_), Some(epoch)) = (&done, mark) {
        // The next start must find the same mark as this one. After a clean stop, damage is an error. Otherwise it may be a torn tail.
        leave_clean_mark(&*disk, &dir, epoch).map_err(DataDirError::from)?;
    }
    done
}

fn start_alone(
    mut config: NodeConfig,
    log_dirs: LogDirs,
    descriptors: u64,
    began: Instant,
) -> Result<RunningNode, StartError> {
    let node_id = log_dirs.meta.node_id;
    let bound = listening::bind_all(&config)?;
    let (mut metadata_log, mut image, repair) = read_metadata(&config, &log_dirs)?;
    check_bucket(&config, &image)?;
    let listeners = bound.open(&mut config, &image, &log_dirs)?;
    let endpoints = listeners.iter().map(|open| open.endpoint.clone()).collect();
    let broker_epoch = register(&mut metadata_log, &mut image, &log_dirs, node_id, endpoints)?;
    let audit = start_audit(&config, &mut metadata_log, &mut image, node_id)?;
    let removed_topics = metadata_log.take_removed_topics();
    let (controller, commands) = controller::mailbox();
    let metadata = Arc::new(arc_swap::ArcSwap::from_pointee(image));
    let found = Found {
        config,
        log_dirs,
        listeners,
        audit,
        deployment: Deployment::alone(node_id, broker_epoch, metadata, controller),
    };
    let assembly = Assembly::new(found, descriptors).map_err(thread_error)?;
    let mut repairs: Vec<RecoveryRepair> = repair.into_iter().collect();
    repairs.extend(open_partitions(&assembly.node, &removed_topics, false)?);
    checkpoint(&assembly.node)?;
    let http = bind_http(&assembly.node.config)?;
    let applier = parts::applier(&assembly.node);
    let decide = move || controller::run(applier, &commands, metadata_log);
    let plane = ControlPlane::Alone(spawn("controller", decide).map_err(thread_error)?);
    let deployment = assembly.node.deployment.clone();
    let mut running = RunningNode::new(assembly, plane, &bound, repairs)
        .inspect_err(|_| deployment.stop_controller())?;
    running.accept(bound);
    running.finish_start(http, began);
    Ok(running)
}

fn thread_error(cause: std::io::Error) -> StartError {
    StartError::Thread { cause }
}

/// At a start, this removes deleted topics from the checkpoints. A crash may have prevented that earlier.
fn checkpoint(node: &Node) -> Result<(), DataDirError> {
    node.checkpoint()
        .map_err(|cause| node.log_dirs.error(cause))
}

fn start_coordinators(node: &Arc<Node>, control: &Core) {
    if let Some(peers) = node.deployment.peers() {
        crate::tasks::replicas::start(node, peers);
    }
    let peers = node.deployment.peers();
    crate::tasks::scrub::start(node, peers.map_or(&control.handle, |it| &it.runtime));
    node.groups.start();
    node.share_states.shards.start();
    node.transactions.start();
    control
        .handle
        .spawn(erased(refill_producer_ids(node.clone())));
    control
        .handle
        .spawn(erased(restart_transactions(node.clone())));
    control
        .handle
        .spawn(erased(parts::audit_writer(node).run()));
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
    /// Starts the threads and the coordinators of a node whose logs are open.
    fn new(
        assembly: Assembly,
        plane: ControlPlane,
        bound: &listening::Bound,
        repairs: Vec<RecoveryRepair>,
    ) -> Result<Self, StartError> {
        let Assembly {
            node,
            chores,
            control,
            bucket_threads,
            wakes,
        } = assembly;
        let gate = logins::gate(&node, &control)?;
        let disk_threads = DiskThreads::start(&node, chores).map_err(thread_error)?;
        start_coordinators(&node, &control);
        Ok(Self {
            kafka_address: bound.first_address,
            http_address: None,
            gate,
            report: report(&node, repairs),
            own_login: bound.own_login(),
            node,
            is_ready: Arc::default(),
            closing: watch::Sender::new(false),
            cores: start_cores(&wakes).map_err(thread_error)?,
            control,
            bucket_threads,
            disk_threads,
            plane,
        })
    }

    fn accept(&self, bound: listening::Bound) {
        bound.serve(
            &self.node,
            &self.cores,
            &self.control,
            &self.closing.subscribe(),
        );
    }

    fn finish_start(&mut self, http: Option<std::net::TcpListener>, began: Instant) {
        self.is_ready.store(true, Ordering::Relaxed);
        crate::tasks::backup::start(&self.node);
        if let Some(socket) = http {
            self.http_address = socket.local_addr().ok();
            serve_http(
                &self.node,
                socket,
                self.gate.clone(),
                &self.is_ready,
                &self.control,
            );
        }
        self.report.took = began.elapsed();
    }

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

    /// The URL of its bucket.
    pub fn bucket(&self) -> Option<&str> {
        Some(&self.node.bucket.as_ref()?.config.url)
    }

    /// True for a copy that `storage restore --drill` has made.
    pub fn is_drill(&self) -> bool {
        backup::value(&self.node.metadata.load(), backup::DRILL).is_some()
    }

    /// Returns a cheap way to ask whether a topic exists.
    pub fn topic_check(&self) -> impl Fn(&str) -> bool + Send + Sync + use<> {
        let metadata = self.node.metadata.clone();
        move |topic| metadata.load().topic(topic).is_some()
    }

    /// Returns a way to list the topics that start with a prefix.
    pub fn topic_search(&self) -> impl Fn(&str) -> Vec<String> + Send + use<> {
        let metadata = self.node.metadata.clone();
        move |prefix| {
            let image = metadata.load();
            let names = image.topics().map(|it| &it.name);
            names
                .filter(|it| it.starts_with(prefix))
                .map(ToString::to_string)
                .collect()
        }
    }

    /// Returns a way to ask for the metadata's offset, and for the tables that topics ask for there.
    pub fn follow_tables(&self) -> impl Fn() -> (i64, Vec<TopicTable>) + Send + use<> {
        let metadata = self.node.metadata.clone();
        move || {
            let image = metadata.load();
            // After a recovery, the connectors have the positions of another metadata log. These must be higher.
            let recovered_s =
                mainstem_metadata::recovery::number(&image, mainstem_metadata::recovery::RECOVERED)
                    / 1_000;
            (
                (recovered_s << 31) + image.at.offset,
                image.tables().collect(),
            )
        }
    }

    /// Gets a value after each change of the metadata, such as a new topic.
    pub fn metadata_changes(&self) -> watch::Receiver<()> {
        self.node.deployment.published.subscribe()
    }

    /// What the driver of the mirrors needs. Drop it before the node stops.
    pub fn mirror_host(&self) -> Arc<dyn mainstem_link::LinkHost> {
        let (node, control) = (self.node.clone(), self.control.handle.clone());
        let trim = Arc::new(move |led, start| {
            control.spawn(erased(crate::tasks::backup::trim_mirror(
                node.clone(),
                led,
                start,
            )));
        });
        let node = self.node.clone();
        Arc::new(MirrorHost { node, trim })
    }

    /// Provides the checker for contracts. Until then, batches for topics with a contract wait.
    pub fn check_contracts_with(&self, checker: Arc<dyn ContractChecker>) {
        let is_first = self.node.checker.set(checker).is_ok();
        assert!(is_first, "a node has one checker");
    }

    /// Stops cleanly: finishes the requests in flight, closes the logs, and leaves the mark of a clean stop. A member hands over first.
    pub fn stop(self) -> Result<(), StartError> {
        self.is_ready.store(false, Ordering::Relaxed);
        if let ControlPlane::Member(member, _) = &self.plane {
            member.hand_over();
        }
        self.closing.send_replace(true);
        self.node.vitals.stop();
        let deadline = Instant::now() + DRAIN;
        while self.node.connections.count() > 0 && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(2));
        }
        let node = self.node.clone();
        // A member needs its threads to reach the leaders. A standalone node's last changes are in the backlog once its controller has stopped.
        if node.deployment.is_member() {
            flush_audit(&node);
        }
        let metadata_log = self.end_threads();
        if !node.deployment.is_member() {
            flush_audit(&node);
        }
        let clean = close_partitions(&node)?;
        match metadata_log {
            Some(Ok(mut log)) => {
                log.append_many(&fence_and_resign(
                    &node.metadata.load(),
                    node.node_id,
                    node.deployment.broker_epoch(),
                ))?;
                log.close()?;
            }
            Some(Err(panic)) => std::panic::resume_unwind(panic),
            None => {}
        }
        checkpoint(&node)?;
        // A log that wasn't opened may still need its recovery.
        if clean && !node.log_dirs.has_unopened() {
            node.log_dirs.leave_clean(node.deployment.broker_epoch())?;
        }
        Ok(())
    }

    /// Ends the node like a crash: nothing is handed over, closed or checkpointed.
    pub fn abort(self) {
        self.end_threads();
    }

    /// Returns a standalone node's metadata log, or the panic of its controller.
    fn end_threads(self) -> Option<std::thread::Result<MetadataLog>> {
        let controller = match self.plane {
            ControlPlane::Alone(controller) => Some(controller),
            ControlPlane::Member(member, replicas) => {
                drop(member);
                replicas.stop();
                None
            }
        };
        for core in self.cores.into_iter().chain(self.bucket_threads) {
            core.stop();
        }
        self.node.transactions.stop();
        self.node.groups.stop();
        self.node.share_states.shards.stop();
        self.control.stop();
        self.node.deployment.stop_controller();
        self.disk_threads.stop(&self.node);
        controller.map(JoinHandle::join)
    }
}

#[cfg(test)]
mod tests;
