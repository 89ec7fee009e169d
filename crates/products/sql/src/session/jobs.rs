//! Views and sinks while they run: their reports, waiting for them, and controlling them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use mainstem_access::Rights;
use mainstem_client::{ClientError, Cluster, OffsetSpec};
use mainstem_jobs::{Job, late_topic};
use mainstem_protocol::{ErrorCode, Str};
use mainstem_security::Files;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{Control, Kind, Name};

use super::{GLANCE, JobListing, Outcome, Session, missing, places};
use crate::catalog::definitions::{Catalog, Definition};
use crate::catalog::permission::{check_control, check_drop, visible};
use crate::jobs::report::{JobState, Report, Reporter, read_reports};
use crate::jobs::worker::{Worker, WorkerOptions};

/// How long a worker may take to stop a job.
pub(super) const STOP: Duration = Duration::from_secs(5);

/// Waits until queries see everything that a topic has now. A transaction is committed a moment before that.
async fn wait_until_visible(cluster: &Cluster, topic: &str) -> Result<(), ClientError> {
    let places = places(cluster, topic).await?;
    let ends = cluster.offsets(&places, OffsetSpec::Latest).await?;
    loop {
        let visible = cluster.offsets(&places, OffsetSpec::LastStable).await?;
        if ends
            .iter()
            .all(|(place, end)| visible.get(place).is_some_and(|visible| visible >= end))
        {
            return Ok(());
        }
        tokio::time::sleep(GLANCE).await;
    }
}

/// Fails if another definition reads or writes this one.
fn check_unused(name: &Name, catalog: &Catalog, rights: &Rights) -> Result<(), SqlError> {
    if catalog.readers(&name.text).is_empty() {
        return Ok(());
    }
    let shown = visible(rights, catalog.clone());
    let Some(reader) = shown.readers(&name.text).first().copied() else {
        let message = format!("a job that you may not see uses {}", name.text);
        return Err(SqlError::new(message).hint("ask an admin"));
    };
    if let Err(error) = shown.check_readable(reader) {
        let message = format!("{reader} uses {}, and {}", name.text, error.message);
        return Err(SqlError { message, ..error });
    }
    let kind = shown.get(reader).map_or(Kind::View, |reader| reader.kind);
    Err(SqlError::new(format!("{reader} uses {}", name.text))
        .hint(format!("first: DROP {kind} {reader}")))
}

impl Session {
    /// Where sinks may write that run in this process.
    pub(super) fn files(&self) -> Files {
        let directory = self.may_work.then(|| self.directory.clone());
        Files::Below(directory.into_iter().collect())
    }

    pub(super) fn start_worker(&self) -> Result<Worker, SqlError> {
        let options = WorkerOptions {
            helps_out: true,
            ..WorkerOptions::of_process(self.options.clone(), self.files())
        };
        let started = Worker::start(options);
        started.map_err(|error| SqlError::new(format!("can't start a worker: {error}")))
    }

    /// True if views and sinks run in this process, because the cluster has no worker for them.
    pub fn works(&self) -> bool {
        self.worker.is_some()
    }

    /// The newest reports of all jobs.
    pub(super) async fn reports(&mut self) -> Result<BTreeMap<String, Report>, SqlError> {
        let connected = self.connected().await?;
        read_reports(&connected.cluster, &mut connected.reports).await
    }

    /// The views and sinks that this session uses, in the order of their creation.
    pub async fn jobs(&mut self) -> Result<Vec<JobListing>, SqlError> {
        let mut listings = self.listings().await?;
        listings.retain(|job| self.jobs.contains(&job.name));
        Ok(listings)
    }

    /// Adds jobs that somebody else created to those of this session.
    pub fn follow(&mut self, names: impl IntoIterator<Item = String>) {
        self.jobs.extend(names);
    }

    pub(super) async fn listings(&mut self) -> Result<Vec<JobListing>, SqlError> {
        let catalog = self.catalog().await?;
        let mut reports = self.reports().await?;
        let listing = |(name, definition): (&str, &Definition)| {
            let run = definition.run();
            let report = reports.remove(name).filter(|report| report.run == run);
            JobListing {
                name: name.to_owned(),
                kind: definition.kind,
                dead_letters: definition.dead_letters.clone(),
                late: late_topic(name),
                report: Report::of_unreadable(name, definition).or(report),
            }
        };
        Ok(catalog.jobs().into_iter().map(listing).collect())
    }

    /// Waits until the views and sinks of this session have processed everything that exists now. Those that are paused or have failed don't
    /// count.
    pub async fn catch_up(&mut self) -> Result<(), SqlError> {
        self.catch_up_with(|_| true).await
    }

    /// The same without sinks, which may wait for other systems.
    pub async fn catch_up_views(&mut self) -> Result<(), SqlError> {
        self.catch_up_with(|kind| kind != Kind::Sink).await
    }

    async fn catch_up_with(&mut self, counts: impl Fn(Kind) -> bool) -> Result<(), SqlError> {
        let mut names = BTreeSet::new();
        for job in self.jobs().await? {
            let is_over =
                |report: &Report| matches!(report.state, JobState::Paused | JobState::Failed);
            if counts(job.kind) && !job.report.as_ref().is_some_and(is_over) {
                names.insert(job.name);
            }
        }
        self.wait_for(&names).await
    }

    /// Waits until jobs have processed everything that exists now. Writers come before readers.
    pub(super) async fn wait_for(&mut self, names: &BTreeSet<String>) -> Result<(), SqlError> {
        let catalog = self.catalog().await?;
        let topics = catalog.topics();
        for (name, definition) in catalog.writers_first(names) {
            if let Some(cause) = self.first_report(name).await?.failure() {
                return Err(SqlError::new(format!("{name} has failed: {cause}")));
            }
            if self.missing_input(name).await?.is_some() {
                continue;
            }
            let cluster = self.connected().await?.cluster.clone();
            let mut inputs = Vec::new();
            for schema in definition.reads.iter().filter_map(|name| topics.get(name)) {
                inputs.extend(places(&cluster, &schema.topic).await?);
            }
            let ends = cluster.offsets(&inputs, OffsetSpec::LastStable).await?;
            let group = Job::new(name, &[]).id();
            let began = Instant::now();
            loop {
                let positions = cluster.committed(&group).await?;
                let is_there = |(place, end): (&(Str, i32), &i64)| {
                    positions.get(place).is_some_and(|position| position >= end)
                };
                let all: i64 = ends.values().sum();
                if let Some(report) = self.reports().await?.get(name) {
                    if let Some(cause) = report.failure() {
                        return Err(SqlError::new(format!("{name} has failed: {cause}")));
                    }
                    if report.processed >= all.unsigned_abs() && ends.iter().all(is_there) {
                        break;
                    }
                    if report.state == JobState::Paused {
                        let hint = format!("RESUME {name}");
                        return Err(SqlError::new(format!("{name} is paused")).hint(hint));
                    }
                }
                // Each look costs the node several requests, so a long wait looks less often.
                tokio::time::sleep((began.elapsed() / 10).clamp(GLANCE, 25 * GLANCE)).await;
            }
            let result = definition.writes.as_deref().unwrap_or(name);
            if let Some(schema) = topics.get(result) {
                wait_until_visible(&cluster, &schema.topic).await?;
            }
        }
        Ok(())
    }

    /// A topic that keeps a job from starting. Nobody creates it for the job, because its owner chooses its partitions.
    pub(super) async fn missing_input(&mut self, job: &str) -> Result<Option<String>, SqlError> {
        let catalog = self.catalog().await?;
        let (topics, cluster) = (catalog.topics(), self.connected().await?.cluster.clone());
        let reads = catalog.get(job).map(|job| job.reads.clone());
        for name in reads.unwrap_or_default() {
            if let Some(schema) = topics.get(&name)
                && cluster.find_topic(&schema.topic).await?.is_none()
            {
                return Ok(Some(schema.topic.clone()));
            }
        }
        Ok(None)
    }

    /// Stores a change of a job that exists.
    pub(super) async fn change(
        &mut self,
        name: &str,
        change: impl Fn(Definition) -> Definition,
    ) -> Result<(), SqlError> {
        let rights = self.rights.clone();
        let decide = async |catalog: &Catalog| {
            let Some(found) = catalog.get(name) else {
                return Ok(Vec::new());
            };
            check_control(&rights, (name, found), catalog)?;
            Ok(vec![(name.to_owned(), Some(change(found.clone())))])
        };
        let definitions = &mut self.connected().await?.definitions;
        // A change fences other writers, so a refusal comes first.
        decide(&definitions.catalog().await?).await?;
        definitions.change(decide).await
    }

    /// Removes a definition that nothing else uses. Deletes the state of a job once its worker has stopped it.
    pub(super) async fn remove(&mut self, name: &Name) -> Result<(), SqlError> {
        let rights = self.rights.clone();
        let decide = async |catalog: &Catalog| {
            if let Some(found) = catalog.get(&name.text) {
                check_drop(&rights, &name.text, found)?;
            }
            check_unused(name, catalog, &rights).map_err(|error| error.at(name.place))?;
            Ok(catalog.with_unused_sources(vec![(name.text.clone(), None)]))
        };
        let definitions = &mut self.connected().await?.definitions;
        let catalog = definitions.catalog().await?;
        decide(&catalog).await?;
        if let Some(found) = catalog.get(&name.text) {
            self.stop_on_flink(&name.text, found).await?;
        }
        self.connected().await?.definitions.change(decide).await?;
        let Some(found) = catalog.get(&name.text) else {
            return Ok(());
        };
        self.audit("sql.drop", &name.text, Some(&found.statement), None);
        self.clean_up_after_flink(&name.text, found).await?;
        match found.is_job() {
            true => self.remove_state(name).await,
            false => Ok(()),
        }
    }

    /// Deletes what a removed job has left: its report, its offsets and its state.
    pub(super) async fn remove_state(&mut self, name: &Name) -> Result<(), SqlError> {
        let cluster = self.connected().await?.cluster.clone();
        let began = Instant::now();
        while self.reports().await?.contains_key(&name.text) && began.elapsed() < STOP {
            tokio::time::sleep(GLANCE).await;
        }
        if self.reports().await?.contains_key(&name.text) {
            // Its worker is dead.
            Reporter::new(&cluster)
                .remove(vec![name.text.clone()])
                .await?;
        }
        self.delete_state(&name.text).await
    }

    /// Deletes the offsets and the state of a job that has stopped.
    pub(super) async fn delete_state(&mut self, name: &str) -> Result<(), SqlError> {
        let cluster = self.connected().await?.cluster.clone();
        let job = Job::new(name, &[]);
        let state = job.state_topic();
        // Its offsets say that the job has a state. A job that hasn't processed anything has no group.
        match cluster.delete_group(&job.id()).await {
            Err(error) if error.code() == Some(ErrorCode::GroupIdNotFound) => {}
            deleted => deleted?,
        }
        if cluster.find_topic(&state).await?.is_some() {
            cluster.delete_topic(&state).await?;
        }
        Ok(())
    }

    pub(super) async fn control(
        &mut self,
        control: Control,
        name: &Name,
    ) -> Result<Outcome, SqlError> {
        let catalog = self.catalog().await?;
        match catalog.get(&name.text) {
            Some(found) if found.is_job() => found.hold().map(SqlError::new).map_or(Ok(()), Err)?,
            Some(found) => {
                let message = format!("{} is a {}, which doesn't run", name.text, found.kind);
                return Err(SqlError::new(message).at(name.place));
            }
            None => return Err(missing(name, &catalog)),
        }
        self.change(&name.text, |found| match control {
            Control::Pause => Definition {
                is_paused: true,
                ..found
            },
            Control::Resume => Definition {
                is_paused: false,
                ..found
            },
            Control::Restart => Definition {
                is_paused: false,
                restarts: found.restarts + 1,
                ..found
            },
        })
        .await?;
        let (what, done, state) = match control {
            Control::Pause => ("sql.pause", "paused", JobState::Paused),
            Control::Resume => ("sql.resume", "resumed", JobState::Running),
            Control::Restart => ("sql.restart", "restarted", JobState::Running),
        };
        self.audit(what, &name.text, None, None);
        let began = Instant::now();
        let run = self.catalog().await?.get(&name.text).map(Definition::run);
        let mut is_late = false;
        while !is_late {
            is_late = began.elapsed() >= STOP;
            let reports = self.reports().await?;
            let report = reports
                .get(&name.text)
                .filter(|report| Some(report.run) == run);
            if let Some(cause) = report.and_then(Report::failure) {
                return Err(SqlError::new(format!("{} has failed: {cause}", name.text)));
            }
            let is_done = |report: &Report| match report.state {
                // A large state takes longer to read than this waits.
                JobState::Starting => is_late,
                JobState::Retrying => state == JobState::Running,
                reached => reached == state,
            };
            if report.is_some_and(is_done) {
                if state == JobState::Paused
                    && catalog.get(&name.text).is_some_and(|it| it.is_on_flink)
                {
                    self.await_end_on_flink(&name.text).await?;
                }
                return Ok(Outcome::Done(format!("{done} {}", name.text)));
            }
            tokio::time::sleep(GLANCE).await;
        }
        let hint = "it does so as soon as there is one: SHOW JOBS";
        Err(SqlError::new(format!("no worker has {done} {} yet", name.text)).hint(hint))
    }

    /// Removes a definition. The topic of a view stays, and so does everything that sinks have written.
    pub(super) async fn drop(
        &mut self,
        kind: Kind,
        name: &Name,
        if_exists: bool,
    ) -> Result<Outcome, SqlError> {
        let catalog = self.catalog().await?;
        catalog.check_readable(&name.text)?;
        match catalog.get(&name.text) {
            Some(found) if found.kind == kind => {
                self.remove(name).await?;
                self.jobs.remove(&name.text);
                Ok(Outcome::Done(format!("dropped {}", name.text)))
            }
            Some(found) => Err(SqlError::new(format!("{} is a {}", name.text, found.kind))
                .hint(format!("DROP {} {}", found.kind, name.text))
                .at(name.place)),
            None if if_exists => Ok(Outcome::Done(format!("{} doesn't exist", name.text))),
            None => Err(missing(name, &catalog)),
        }
    }
}
