//! Views and sinks while they run: their reports, waiting for them, and controlling them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use mainstem_exec::topics::wait_until_visible;
use mainstem_jobs::{Job, late_topic};
use mainstem_protocol::Str;
use mainstem_security::Files;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{Control, Name, ObjectKind};

use super::{GLANCE, JobListing, Session, StatementResult, missing};
use crate::catalog::definitions::{Catalog, Definition};
use crate::catalog::permission::check_control;
use crate::jobs::report::{JobReport, JobState, open_reports, read_reports, stands_still};
use crate::jobs::worker::{SqlWorker, WorkerOptions};
use crate::jobs::{needs, traces};

/// How long a worker may take to stop a job.
pub(super) const STOP: Duration = Duration::from_secs(5);

impl Session {
    /// Where sinks may write that run in this process.
    pub(super) fn files(&self) -> Files {
        let directory = self.may_work.then(|| self.directory.clone());
        Files::Below(directory.into_iter().collect())
    }

    pub(super) fn start_worker(&self) -> Result<SqlWorker, SqlError> {
        let options = WorkerOptions {
            helps_out: true,
            ..WorkerOptions::of_process(self.options.clone(), self.files())
        };
        let started = SqlWorker::start(options);
        started.map_err(|error| SqlError::new(format!("can't start a worker: {error}")))
    }

    /// True if views and sinks run in this process, because the cluster has no worker for them.
    pub fn works(&self) -> bool {
        self.worker.is_some()
    }

    /// The newest reports of all jobs.
    pub(super) async fn reports(&mut self) -> Result<BTreeMap<String, JobReport>, SqlError> {
        let connected = self.connected().await?;
        read_reports(&connected.cluster, &mut connected.reports).await
    }

    /// The same for a few jobs. Their counters can be older, because the report of another job may carry newer ones.
    pub(super) async fn reports_of(
        &mut self,
        names: &BTreeSet<String>,
    ) -> Result<BTreeMap<String, JobReport>, SqlError> {
        let connected = self.connected().await?;
        let table = open_reports(&connected.cluster, &mut connected.reports).await?;
        let found = names.iter().filter_map(|name| {
            Some((
                name.clone(),
                JobReport::decode(&table?.get(name.as_bytes())?),
            ))
        });
        Ok(found.collect())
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
                kind: definition.kind(),
                dead_letters: definition.dead_letters.clone(),
                late: late_topic(name),
                report: JobReport::of_unreadable(name, definition).or(report),
            }
        };
        Ok(catalog.jobs().into_iter().map(listing).collect())
    }

    /// Waits until the views and sinks of this session have processed everything that exists now. Those that are paused or have failed don't
    /// count, nor do those that wait for them.
    pub async fn catch_up(&mut self) -> Result<(), SqlError> {
        self.catch_up_with(|_| true).await
    }

    /// The same without sinks, which may wait for other systems.
    pub async fn catch_up_views(&mut self) -> Result<(), SqlError> {
        self.catch_up_with(|kind| kind != ObjectKind::Sink).await
    }

    async fn catch_up_with(&mut self, counts: impl Fn(ObjectKind) -> bool) -> Result<(), SqlError> {
        let mut names = BTreeSet::new();
        for job in self.jobs().await? {
            let is_over =
                |report: &JobReport| matches!(report.state, JobState::Paused | JobState::Failed);
            if counts(job.kind) && !job.report.as_ref().is_some_and(is_over) {
                names.insert(job.name);
            }
        }
        self.wait_for(&names).await
    }

    /// Waits until jobs have processed everything that exists now. Writers come before readers.
    pub(super) async fn wait_for(&mut self, names: &BTreeSet<String>) -> Result<(), SqlError> {
        while !self.wait_unless_replaced(names).await? {
            tokio::time::sleep(5 * GLANCE).await;
        }
        Ok(())
    }

    /// Returns false if one of the jobs switches to its next version meanwhile.
    async fn wait_unless_replaced(&mut self, names: &BTreeSet<String>) -> Result<bool, SqlError> {
        let catalog = self.catalog().await?;
        // The readers of a topic have one goal. Otherwise each would wait for the records that have arrived meanwhile.
        let (topics, mut goals) = (catalog.topics(), BTreeMap::new());
        for (name, definition) in catalog.writers_first(names) {
            if let Some(cause) = self.first_report(name).await?.failure() {
                return Err(SqlError::new(format!("{name} has failed: {cause}")));
            }
            if self.missing_input(name).await?.is_some() {
                continue;
            }
            let cluster = self.connected().await?.cluster.clone();
            let mut ends = BTreeMap::new();
            for schema in definition.reads.iter().filter_map(|name| topics.get(name)) {
                if !goals.contains_key(&schema.topic) {
                    let found = traces::ends(&cluster, &[&schema.topic]).await?;
                    goals.insert(schema.topic.clone(), found);
                }
                ends.extend(goals[&schema.topic].clone());
            }
            let group = Job::new(name, &[]).id();
            let began = Instant::now();
            loop {
                let positions = cluster.committed(&group).await?;
                let is_there = |(place, end): (&(Str, i32), &i64)| {
                    positions.get(place).is_some_and(|position| position >= end)
                };
                let all: i64 = ends.values().sum();
                let reports = self.reports().await?;
                if let Some(report) = reports.get(name) {
                    if let Some(cause) = report.failure() {
                        return Err(SqlError::new(format!("{name} has failed: {cause}")));
                    }
                    if report.processed >= all.unsigned_abs() && ends.iter().all(is_there) {
                        break;
                    }
                    // The user's catalog may lack the view that it waits for.
                    if report.waits_for_view().is_some()
                        && stands_still(
                            &self.connected().await?.definitions.catalog().await?,
                            definition,
                            &reports,
                        )
                    {
                        break;
                    }
                    if report.state == JobState::Paused || report.run != definition.run() {
                        let now = self.catalog().await?;
                        let is_switching = |it: &Definition| {
                            it.run() != definition.run()
                                || (it.next.is_some() && it.hold().is_some())
                        };
                        if now.get(name).is_none_or(is_switching) {
                            return Ok(false);
                        }
                    }
                    if report.state == JobState::Paused && report.run == definition.run() {
                        let hint = format!("RESUME {name}");
                        return Err(SqlError::new(format!("{name} is paused")).hint(hint));
                    }
                }
                // Each look costs the node several requests, so a long wait looks less often.
                tokio::time::sleep((began.elapsed() / 10).clamp(GLANCE, 25 * GLANCE)).await;
            }
            let result = definition.writes().unwrap_or(name);
            if let Some(schema) = topics.get(result) {
                wait_until_visible(&cluster, &schema.topic).await?;
                goals.remove(&schema.topic);
            }
        }
        Ok(true)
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

    /// Pauses the jobs that reach other systems for a drill, and returns their names.
    pub async fn hold_outward_jobs(&mut self) -> Result<Vec<String>, SqlError> {
        let catalog = self.catalog().await?;
        let outward = catalog
            .in_order()
            .into_iter()
            .filter(|(_, it)| it.reaches_outside());
        let names = Vec::from_iter(outward.map(|(name, _)| name.to_owned()));
        for name in &names {
            self.change(name, |found| Definition {
                is_paused: true,
                is_held: true,
                ..found
            })
            .await?;
        }
        Ok(names)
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

    pub(super) async fn control(
        &mut self,
        control: Control,
        name: &Name,
    ) -> Result<StatementResult, SqlError> {
        let catalog = self.catalog().await?;
        match catalog.get(&name.text) {
            Some(found) if found.is_job() => found.hold().map(SqlError::new).map_or(Ok(()), Err)?,
            Some(found) => {
                let message = format!("{} is a {}, which doesn't run", name.text, found.kind());
                return Err(SqlError::new(message).at(name.place));
            }
            None => return Err(missing(name, &catalog)),
        }
        if let Some(found) = catalog.get(&name.text).filter(|_| control == Control::Skip) {
            let all = self.connected().await?.definitions.catalog().await?;
            let found = all.get(&name.text).unwrap_or(found);
            check_control(&self.rights, (&name.text, found), &all)?;
            let cluster = self.connected().await?.cluster.clone();
            for (job, version) in needs::versions(&name.text, found) {
                let topics = Vec::from_iter(needs::input_topics(version, &all));
                traces::confirm_gaps(&cluster, &Job::new(job, &[]).id(), &topics).await?;
            }
        }
        self.change(&name.text, |found| controlled(found, control))
            .await?;
        let (what, done, state) = match control {
            Control::Pause => ("sql.pause", "paused", JobState::Paused),
            Control::Resume => ("sql.resume", "resumed", JobState::Running),
            Control::Restart | Control::Skip => ("sql.restart", "restarted", JobState::Running),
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
            if let Some(cause) = report.and_then(JobReport::failure) {
                return Err(SqlError::new(format!("{} has failed: {cause}", name.text)));
            }
            let is_done = |report: &JobReport| match report.state {
                // A large state takes longer to read than this waits.
                JobState::Starting => is_late,
                JobState::Retrying => state == JobState::Running,
                reached => reached == state,
            };
            if report.is_some_and(is_done) {
                if state == JobState::Paused
                    && catalog
                        .get(&name.text)
                        .is_some_and(|it| it.is_on_flink() && !it.is_held)
                {
                    self.await_end_on_flink(&name.text).await?;
                }
                return Ok(StatementResult::Done(format!("{done} {}", name.text)));
            }
            tokio::time::sleep(GLANCE).await;
        }
        let hint = "it does so as soon as there is one: SHOW JOBS";
        Err(SqlError::new(format!("no worker has {done} {} yet", name.text)).hint(hint))
    }
}

/// A job's definition after `PAUSE`, `RESUME` or `RESTART`.
fn controlled(mut found: Definition, control: Control) -> Definition {
    if let (Control::Restart | Control::Skip, Some(sink)) = (control, found.sink_mut()) {
        sink.late_columns.clear();
        sink.is_repair_due = false;
    }
    match control {
        Control::Pause => Definition {
            is_paused: true,
            ..found
        },
        Control::Resume => Definition {
            is_held: false,
            is_paused: false,
            ..found
        },
        Control::Restart | Control::Skip => Definition {
            is_held: false,
            is_paused: false,
            restarts: found.restarts + 1,
            next: found.next.map(|mut next| {
                next.definition.restarts += 1;
                next
            }),
            ..found
        },
    }
}
