//! SQL's part of a [worker]. Each view, sink or `INSERT` is a job with one task.

mod databases;
mod excess;
mod homes;
mod jobs;
mod launch;
mod migration;
mod paths;
mod states;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::{Duration, Instant, SystemTime};

use mainstem_child::Suspects;
use mainstem_client::{Cluster, ClusterOptions, LogTable, SecretKeys};
use mainstem_jobs::team::{Team, TeamMember, WORKERS};
use mainstem_jobs::worker::{
    self, Definitions, Joining, Lost, NextRound, Product, RestartDelay, Slot, Slots,
};
use mainstem_jobs::{ServicePriority, ServiceThread, TopicWatch};
use mainstem_security::{Files, Site};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use self::databases::{Follow, ReadDatabases};
use self::jobs::{Context, Run};
use self::migration::Upgrade;
pub use self::states::StateDisk;
use crate::catalog::definitions::groups::Grouping;
use crate::catalog::definitions::{Catalog, DEFINITIONS};
use crate::jobs::abilities::{self, Abilities};
use crate::jobs::flink::FlinkOptions;
use crate::jobs::growing::Widen;
use crate::jobs::owners::Owners;
use crate::jobs::report::{JobReport, Reporter};

/// How often counters are published.
const COUNTERS: Duration = Duration::from_secs(1);
/// How long after a change of the team the last owner of a job may still report on it. That is longer than a session.
const HANDOVER_MAX: Duration = Duration::from_secs(10);
/// How often a worker looks for the first definition.
const LOOK: Duration = Duration::from_millis(250);

/// The newest reports of a worker's jobs, for metrics.
pub type Reports = watch::Sender<BTreeMap<String, JobReport>>;

/// How to run a worker. A node sends this to its child process, which fills in the skipped fields.
#[derive(Serialize, Deserialize)]
pub struct WorkerOptions {
    #[serde(skip)]
    pub cluster: ClusterOptions,
    #[serde(with = "paths")]
    pub files: Files,
    /// Set on a node of a cluster. Other nodes may have other files at the same paths.
    pub site: Option<Site>,
    #[serde(skip)]
    pub owners: Owners,
    /// Where views with `engine = 'flink'` run.
    pub flink: Option<FlinkOptions>,
    /// Which jobs may have crashed the process before this one.
    #[serde(skip)]
    pub suspects: Suspects,
    /// Bytes of memory for the states of all jobs. `None`: a share of the machine's memory.
    pub state_memory: Option<u64>,
    pub state_disk: StateDisk,
    /// The shortest time between two commits of views. A longer one costs freshness, and saves work.
    pub commit_interval: Option<Duration>,
    /// Whether it runs only what no other worker can.
    pub helps_out: bool,
    /// Whether a worker with the same id comes back after a restart.
    pub keeps_membership: bool,
    /// Unique. A worker that starts again with the same id gets its jobs back at once.
    pub id: String,
    /// For people: where it runs.
    pub name: String,
    /// The newest reports of this worker's jobs.
    #[serde(skip)]
    pub reports: Reports,
    /// On a node, the worker sleeps until the topic of definitions exists.
    #[serde(skip)]
    pub topics: TopicWatch,
}

impl WorkerOptions {
    /// Returns true if a report has changed.
    fn share(&self, reports: &BTreeMap<String, JobReport>) -> bool {
        self.reports.send_if_modified(|shared| {
            let has_changed = *shared != *reports;
            if has_changed {
                shared.clone_from(reports);
            }
            has_changed
        })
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
            flink: None,
            suspects: Suspects::default(),
            state_memory: None,
            state_disk: StateDisk::default(),
            commit_interval: None,
            helps_out: false,
            keeps_membership: false,
            id: format!("process-{process}-{}", since.as_nanos()),
            name: format!("process {process}"),
            reports: Reports::default(),
            topics: TopicWatch::default(),
        }
    }
}

/// A worker on a thread of its own. It stops its jobs when it is dropped.
pub struct SqlWorker {
    _thread: ServiceThread,
}

impl SqlWorker {
    pub(crate) fn start_with(
        options: WorkerOptions,
        widen: Widen,
        upgrade: Upgrade,
        follow: Follow,
    ) -> std::io::Result<Self> {
        let thread = ServiceThread::spawn("jobs", ServicePriority::Normal, async move |stop| {
            let (databases, read_databases) = watch::channel(BTreeSet::new());
            let following = databases::follow(options.cluster.clone(), read_databases, follow);
            let migrating = migration::run(
                options.cluster.clone(),
                options.files.clone(),
                options.topics.clone(),
                upgrade,
            );
            tokio::select! {
                _ = Sql::worker(options, widen, databases).run_until(stop) => {} // dropping the sender is the signal
                never = Box::pin(migrating) => match never {},
                never = Box::pin(following) => match never {},
            }
            Ok(())
        })?;
        Ok(Self { _thread: thread })
    }
}

struct Sql(Rc<Context>, ReadDatabases);

impl Sql {
    fn worker(
        options: WorkerOptions,
        widen: Widen,
        databases: ReadDatabases,
    ) -> worker::Worker<Self> {
        let context = Rc::new(Context::new(options, widen));
        let options = &context.options;
        let abilities = Abilities {
            files: options.files.clone(),
            helps_out: options.helps_out,
            knows_owners: options.owners.are_known(),
            has_flink: options.flink.is_some(),
            site: context.site.clone(),
        };
        let joining = Joining {
            group: WORKERS.to_owned(),
            me: TeamMember::new(options.id.clone(), options.name.clone(), abilities.encode()),
            keeps_membership: options.keeps_membership,
            is_in_cluster: options.site.is_some(),
        };
        let host = context.host.clone();
        worker::Worker::new(Self(context, databases), host, joining)
    }
}

impl Product for Sql {
    type Id = String;
    type Task = Run;
    type Definitions = Following;

    const JOBS: &str = "views and sinks";
    const HANDOVER: RestartDelay = RestartDelay::AtOnce;

    async fn open(&mut self) -> Result<Option<Following>, Lost> {
        let options = &self.0.options;
        options.topics.until_it_may_exist(DEFINITIONS).await;
        let cluster = Cluster::connect(ClusterOptions {
            client_id: options.id.clone(), // tells sessions that the worker lives
            ..options.cluster.clone()
        });
        let cluster = cluster.await?;
        while cluster.find_topic(DEFINITIONS).await?.is_none() {
            tokio::time::sleep(LOOK).await;
        }
        let table = LogTable::open(&cluster, DEFINITIONS).await?;
        let mut following = Following {
            context: self.0.clone(),
            databases: self.1.clone(),
            position: table.position()?,
            catalog: Catalog::default(),
            keys: SecretKeys::default(),
            grouping: Grouping::default(),
            table,
            homeless: Vec::new(),
            reporter: Reporter::new(&cluster),
            counted: Instant::now(),
            team: None,
            handover_ends: Instant::now(),
            cluster,
        };
        following.read_catalog().await?;
        Ok(Some(following))
    }
}

/// The definitions, while the worker follows them.
struct Following {
    context: Rc<Context>,
    databases: ReadDatabases,
    cluster: Cluster,
    table: LogTable,
    /// The catalog has the table's records at least up to here.
    position: i64,
    catalog: Catalog,
    keys: SecretKeys,
    grouping: Grouping,
    /// The sinks of this round that can't start before their home is stored.
    homeless: Vec<String>,
    reporter: Reporter,
    /// When counters were last published.
    counted: Instant,
    /// The team of the last round.
    team: Option<Team>,
    handover_ends: Instant,
}

impl Following {
    async fn read_catalog(&mut self) -> Result<(), Lost> {
        let catalog = Catalog::read(&self.cluster, &self.table, &mut self.keys).await?;
        databases::announce(&self.databases, &catalog);
        self.catalog = catalog.with_next_jobs();
        self.grouping = self.catalog.grouping();
        self.context.host.set_rosters(self.grouping.rosters.clone());
        Ok(())
    }

    /// What a job is assigned with: its group, or else only itself.
    fn unit<'a>(&'a self, job: &'a str) -> &'a str {
        self.grouping.ids.get(job).map_or(job, |id| id)
    }
}

impl Definitions for Following {
    type Id = String;
    type Task = Run;

    fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    fn has_same_rights(&self, name: &String, run: &Run) -> bool {
        self.context.has_same_rights(name, run, &self.catalog)
    }

    fn share(&self, team: &Team) -> BTreeSet<String> {
        let jobs = self.catalog.jobs();
        let all: Vec<Abilities> = team.workers.iter().map(Abilities::of).collect();
        let ids: Vec<&str> = team.workers.iter().map(|it| it.id.as_str()).collect();
        let (mut units, mut suited) = (Vec::new(), BTreeMap::new());
        for (name, job) in &jobs {
            suited.entry(self.unit(name)).or_insert_with(|| {
                units.push(self.unit(name));
                let mut suited = abilities::suited(&all, &ids, job);
                // A worker of an earlier release can join after the migration, and can't read the definition.
                suited
                    .retain(|at| !(team.workers[*at].is_outdated() && self.catalog.is_migrated()));
                suited
            });
        }
        let mine = team.mine(&units, |worker, unit| {
            suited.get(unit).is_some_and(|all| all.contains(&worker))
        });
        let (mine, names) = (
            mine.into_iter().collect::<BTreeSet<_>>(),
            jobs.into_iter().map(|(name, _)| name),
        );
        names
            .filter(|name| mine.contains(self.unit(name)))
            .map(str::to_owned)
            .collect()
    }

    fn update(&self, name: &String, slot: &mut Slot<Run>) -> bool {
        let definition = self.catalog.get(name);
        slot.task.group.as_ref() == self.grouping.ids.get(name)
            && definition.is_some_and(|definition| jobs::update(slot, definition))
    }

    async fn start(&mut self, name: &String) -> Result<Option<Slot<Run>>, Lost> {
        let definition = self
            .catalog
            .get(name)
            .expect("the share is from this catalog");
        if homes::missing(&self.context.site, definition).is_some() {
            self.homeless.push(name.clone());
            return Ok(None);
        }
        let group = self.grouping.ids.get(name).cloned();
        Ok(Some(self.context.start(
            (name, definition),
            &self.catalog,
            group,
        )))
    }

    async fn report(
        &mut self,
        slots: &mut Slots<String, Run>,
        team: Option<&Team>,
    ) -> Result<NextRound, Lost> {
        let context = &self.context;
        if !self.homeless.is_empty() {
            homes::store(&self.cluster, &context.site, &self.homeless).await?;
            self.homeless.clear();
        }
        context.limit_states(slots);
        context.states.sweep(slots, &self.catalog);
        context.limit_records(slots);
        mainstem_jobs::background::adapt_to_jobs(slots.current().count());
        let with_counters = self.counted.elapsed() >= COUNTERS;
        if self.team.as_ref() != team {
            // Even with the same workers, others may have had its jobs in a generation that this worker has missed.
            let has_rejoined = self.team.as_ref().is_some_and(|it| it.generation.is_some());
            if has_rejoined || team.is_some_and(|it| it.workers.len() > 1) {
                self.handover_ends = Instant::now() + HANDOVER_MAX;
            }
            self.team = team.cloned();
        }
        // A late report of the last owner would stay for as long as the job is idle.
        if with_counters && Instant::now() < self.handover_ends {
            self.reporter.forget();
        }
        let reports = context.reports(slots);
        jobs::log_failures(slots, &reports);
        let has_news = context.options.share(&reports);
        self.reporter.publish(reports, with_counters).await?;
        let ended = slots.ended().iter();
        let removed = ended.filter(|name| self.catalog.get(name).is_none());
        self.reporter.remove(removed.cloned().collect()).await?;
        if with_counters {
            self.counted = Instant::now();
        }
        Ok(match slots.current().next() {
            None => NextRound::OnChange,
            Some(_) if has_news => NextRound::Soon,
            Some(_) => NextRound::OnActivity,
        })
    }

    async fn changed(&mut self) -> Result<(), Lost> {
        // The position moves last, because the caller may stop waiting.
        let position = self.table.changed(self.position).await?;
        self.read_catalog().await?;
        self.position = position;
        Ok(())
    }
}
