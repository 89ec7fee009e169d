//! Runs the jobs of a cluster: its views and sinks.
//!
//! A worker follows the definitions, and runs those that belong to it in the [team](mainstem_jobs::workers) of all workers. If the cluster
//! can't be reached, its jobs wait and continue by themselves.

mod excess;
mod homes;
mod jobs;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant, SystemTime};

use mainstem_client::{ClientError, Cluster, ClusterOptions, GroupError, LogTable, TableError};
use mainstem_jobs::workers::{Seat, Team, WORKERS, Worker as Member};
use mainstem_jobs::{TopicWatch, background};
use mainstem_security::{Files, Site};
use mainstem_stdx::{Backoff, lock};
use tokio::sync::Notify;

use self::jobs::Jobs;
use crate::abilities::Abilities;
use crate::definitions::{Catalog, DEFINITIONS};
use crate::error::SqlError;
use crate::memory;
use crate::owners::Owners;
use crate::report::{Report, Reporter};

/// How often counters are published.
const COUNTERS: Duration = Duration::from_secs(1);
/// How often a worker looks for the first definition.
const LOOK: Duration = Duration::from_millis(250);
/// The pause after an error.
const RETRY: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(2));

/// The newest reports of a worker's jobs, for metrics.
pub type Reports = Arc<Mutex<BTreeMap<String, Report>>>;

/// How to run a worker.
pub struct WorkerOptions {
    pub cluster: ClusterOptions,
    pub files: Files,
    /// Set on a node of a cluster. Other nodes may have other files at the same paths.
    pub site: Option<Site>,
    pub owners: Owners,
    /// Bytes of memory for the states of all jobs. `None`: a share of the machine's memory.
    pub state_memory: Option<u64>,
    /// Whether it runs only what no other worker can.
    pub helps_out: bool,
    /// Whether a worker with the same id comes back after a restart.
    pub keeps_seat: bool,
    /// Unique. A worker that starts again with the same id gets its jobs back at once.
    pub id: String,
    /// For people: where it runs.
    pub name: String,
    /// The newest reports of this worker's jobs.
    pub reports: Reports,
    /// On a node, the worker sleeps until the topic of definitions exists.
    pub topics: TopicWatch,
}

impl WorkerOptions {
    /// Returns true if a report has changed.
    fn share(&self, reports: &BTreeMap<String, Report>) -> bool {
        let mut shared = lock(&self.reports);
        let has_changed = *shared != *reports;
        if has_changed {
            shared.clone_from(reports);
        }
        has_changed
    }

    /// A worker that lives as long as this process.
    pub fn of_process(cluster: ClusterOptions, files: Files) -> Self {
        let process = std::process::id();
        let since = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        Self {
            cluster,
            files,
            site: None,
            owners: Owners::Unknown,
            state_memory: None,
            helps_out: false,
            keeps_seat: false,
            id: format!("process-{process}-{}", since.as_nanos()),
            name: format!("process {process}"),
            reports: Reports::default(),
            topics: TopicWatch::default(),
        }
    }
}

/// A worker on a thread of its own. It stops its jobs when it is dropped.
pub struct Worker {
    stop: Arc<Notify>,
    thread: Option<JoinHandle<()>>,
}

impl Worker {
    pub fn start(options: WorkerOptions) -> std::io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let stop = Arc::new(Notify::new());
        let stopped = stop.clone();
        let body = move || {
            let mut jobs = Jobs::new(&options);
            let mut seat = None;
            runtime.block_on(async {
                tokio::select! {
                    () = follow(&options, &mut jobs, &mut seat) => {}
                    () = stopped.notified() => {}
                }
                if let Some(seat) = &mut seat {
                    seat.leave().await;
                }
            });
        };
        Ok(Self {
            stop,
            thread: Some(background::spawn("jobs", body)?),
        })
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.stop.notify_one();
        if let Some(thread) = self.thread.take() {
            // After a panic, there is nothing left to stop.
            let _ = thread.join();
        }
    }
}

/// Why a worker lost touch with the cluster.
#[derive(Debug, thiserror::Error)]
enum Lost {
    #[error(transparent)]
    Request(#[from] ClientError),
    #[error(transparent)]
    Table(#[from] TableError),
    #[error(transparent)]
    Group(#[from] GroupError),
    #[error(transparent)]
    Definitions(#[from] SqlError),
}

/// Follows the definitions until the worker stops.
async fn follow(options: &WorkerOptions, jobs: &mut Jobs, seat: &mut Option<Seat>) {
    let mut backoff = Backoff::new(RETRY.0, RETRY.1);
    loop {
        options.topics.until_it_may_exist(DEFINITIONS).await;
        let began = Instant::now();
        if let Err(error) = work(options, jobs, seat).await {
            tracing::warn!(%error, "the worker lost touch with the cluster; its jobs go on when they can");
        }
        if began.elapsed() > RETRY.1 {
            backoff.reset();
        }
        tokio::time::sleep(backoff.next(0)).await;
    }
}

async fn work(
    options: &WorkerOptions,
    jobs: &mut Jobs,
    seat: &mut Option<Seat>,
) -> Result<(), Lost> {
    let cluster = Cluster::connect(ClusterOptions {
        client_id: options.id.clone(), // tells sessions that the worker lives
        ..options.cluster.clone()
    });
    let cluster = cluster.await?;
    while cluster.find_topic(DEFINITIONS).await?.is_none() {
        tokio::time::sleep(LOOK).await;
    }
    let definitions = LogTable::open(&cluster, DEFINITIONS).await?;
    let abilities = Abilities {
        files: options.files.clone(),
        helps_out: options.helps_out,
        knows_owners: options.owners.are_known(),
        site: jobs.site.clone(),
    };
    let me = Member {
        id: options.id.clone(),
        name: options.name.clone(),
        abilities: abilities.encode(),
    };
    // A new group forms slowly. Without other workers, there is nothing to wait for. But the nodes of a cluster all come at once.
    let group = cluster.describe_group(WORKERS).await?;
    let is_alone = options.site.is_none() && group.is_none_or(|group| group.members.is_empty());
    let mut team = is_alone.then(|| Team::alone(&me));
    let seat = seat.insert(Seat::take(&cluster, WORKERS, &me, options.keeps_seat));
    let mut reporter = Reporter::new(&cluster);
    let mut position = definitions.position()?;
    let mut counted = Instant::now();
    let state_memory = options.state_memory.unwrap_or_else(memory::for_states);
    let record_memory = memory::for_records();
    let mut catalog = Catalog::read(&definitions);
    loop {
        jobs.check_owners(&catalog);
        if let Some(team) = &team {
            let homeless = jobs.adapt(&catalog, team);
            if !homeless.is_empty() {
                homes::store(&cluster, &jobs.site, &homeless).await?;
            }
        }
        jobs.limit_states(state_memory);
        jobs.limit_records(record_memory);
        let with_counters = counted.elapsed() >= COUNTERS;
        let reports = jobs.reports();
        jobs.log_failures(&reports);
        let is_quiet = !options.share(&reports);
        reporter.publish(reports, with_counters).await?;
        reporter.remove(jobs.take_removed(&catalog)).await?;
        if with_counters {
            counted = Instant::now();
        }
        tokio::select! {
            next = seat.next() => team = Some(next?),
            changed = definitions.changed(position) => {
                position = changed?;
                catalog = Catalog::read(&definitions);
            }
            () = jobs.rest(is_quiet), if !jobs.is_empty() => {}
        }
    }
}
