//! The job that keeps a view running on Flink. It carries out what [`Course`] decides.
//!
//! Flink's job outlives this one, so a worker can die or hand over. A claim of the state topic fences the previous supervisor.

use std::sync::Arc;

use mainstem_client::stored::StoredValueError;
use mainstem_client::when::now_ms;
use mainstem_client::{Cluster, ClusterOptions, LogTable, TableError, TableWriter};
use mainstem_exec::topics::{RECORD_BYTES_MAX, create_topic};
use mainstem_jobs::{Job, JobError, JobStatus};
use mainstem_problem::{Problem, ProblemKind};
use mainstem_registry::Registry;
use mainstem_syntax::error::SqlError;
use md5::{Digest, Md5};
use serde::Serialize;

use super::course::{Action, Checkpoint, Course, InputGap, Phase, Seen, VERSION};
use super::error::FlinkError;
use super::progress::Progress;
use super::rest::{self, Gateway, Handle, Manager};
use super::script::REGISTRY_OPTIONS;
use super::{FlinkOptions, Script, schemas};
use crate::jobs::view::View;
use crate::limits::{FLINK_POLL, FLINK_TRANSACTION_MS};

/// The first script stays, because Flink can restore a checkpoint only into the same plan.
const SCRIPT: &[u8] = b"flink.script";

const DOUBT: &str = "Flink went without a checkpoint for longer than a transaction may last, so rows may be missing; to be sure, drop the view, delete its topic and create it again";

pub(crate) struct Supervisor {
    pub(crate) view: View,
    /// For a next version: the view that will continue from its savepoint. Both must have one plan, so they store the same script.
    pub(crate) successor: Option<View>,
    /// The number of its definition.
    pub(crate) number: u64,
    pub(crate) flink: FlinkOptions,
    pub(crate) cluster: ClusterOptions,
    /// Why the view's owner may not run it. Flink's job is stopped first, and then this one fails.
    pub(crate) objection: Option<String>,
}

/// A supervisor that has claimed its view.
struct Claimed<'a> {
    of: &'a Supervisor,
    status: &'a JobStatus,
    cluster: Cluster,
    gateway: Gateway,
    manager: Manager,
    state: TableWriter,
    script: Script,
    course: Course,
    progress: Progress,
    /// The last checkpoint of the running job.
    last: Option<Checkpoint>,
    /// True from a failure of Flink's job until its next commit.
    is_recovering: bool,
    has_cancelled: bool,
}

impl Supervisor {
    pub(crate) async fn run(mut self, status: Arc<JobStatus>) -> Result<(), JobError> {
        let view = self.successor.as_ref().unwrap_or(&self.view);
        let planned = async {
            let (body, result) = view.plan()?;
            let schemas = schemas(&Registry::new(self.cluster.clone()), &body).await?;
            let script = Script::new(view, (&body, &result), self.number, &schemas)?;
            match script.needs_registry() && !self.flink.client.contains_key(REGISTRY_OPTIONS[0].0)
            {
                true => Err(SqlError::new(
                    "Flink needs the schema registry for Avro; add schema.registry.url to the file of --flink-client",
                )),
                false => Ok(script),
            }
        };
        let script = planned
            .await
            .map_err(|error| JobError::Body(Box::new(error)))?;
        self.flink
            .client
            .entry("bootstrap.servers".to_owned())
            .or_insert(self.cluster.bootstrap.clone());
        match status
            .unless_stopped(self.supervise(&script, &status))
            .await
        {
            None => Ok(()),
            Some(FlinkError::Table(TableError::Fenced { .. })) => Err(JobError::TakenOver {
                job: self.view.name.into(),
            }),
            Some(FlinkError::Overtaken { gap }) => Err(JobError::Overtaken {
                job: self.view.name.into(),
                gap,
            }),
            Some(error) => Err(JobError::Body(Box::new(error))),
        }
    }

    /// Returns the first error that retries can't repair.
    async fn supervise(&self, script: &Script, status: &JobStatus) -> FlinkError {
        let mut claimed: Option<Claimed<'_>> = None;
        loop {
            let done = match &mut claimed {
                Some(claimed) => claimed.step().await,
                None => self
                    .claim(script, status)
                    .await
                    .map(|new| claimed = Some(new)),
            };
            match done {
                Ok(()) => continue,
                Err(error @ FlinkError::Table(TableError::Fenced { .. })) => return error,
                Err(error) if !error.is_retriable() => return error,
                Err(error) => {
                    // The write may have succeeded.
                    claimed.take_if(|_| matches!(error, FlinkError::Table(_)));
                    let problem = Problem::new(ProblemKind::Unavailable, error.to_string());
                    status.report(problem.reported_by(&self.view.name));
                }
            }
            tokio::time::sleep(FLINK_POLL).await;
        }
    }

    async fn claim<'a>(
        &'a self,
        script: &Script,
        status: &'a JobStatus,
    ) -> Result<Claimed<'a>, FlinkError> {
        let (job, cluster) = (
            Job::new(&self.view.name, &[]),
            Cluster::connect(self.cluster.clone()).await?,
        );
        let table = LogTable::create(
            &cluster,
            &job.state_topic(),
            &[("max.message.bytes", RECORD_BYTES_MAX)],
        )
        .await?;
        let mut state = table.claim(&job.id()).await?;
        let mut script: Script = match table.get(SCRIPT) {
            Some(stored) => VERSION.decode(&stored)?,
            None if cluster.committed(&job.id()).await?.is_empty() => {
                write(&mut state, SCRIPT, script).await?;
                script.clone()
            }
            None => {
                return Err(FlinkError::StateLost {
                    topic: job.state_topic().to_string(),
                });
            }
        };
        if let Some(successor) = &self.successor {
            script.redirect(successor, &self.view);
        }
        let (gateway, manager) = rest::connect(&self.flink)?;
        Ok(Claimed {
            of: self,
            status,
            progress: Progress::new(&cluster, &self.view, script.inputs.clone(), self.number),
            course: Course::read(&table)?,
            cluster,
            gateway,
            manager,
            state,
            script,
            last: None,
            is_recovering: false,
            has_cancelled: false,
        })
    }
}

async fn write(
    state: &mut TableWriter,
    key: &[u8],
    value: &impl Serialize,
) -> Result<(), FlinkError> {
    let value = VERSION.encode(value).map_err(StoredValueError::from)?;
    Ok(state.write(&[(key, Some(&value))]).await?)
}

fn has_expired(checkpoint: Option<&Checkpoint>) -> bool {
    checkpoint
        .and_then(|it| it.open_since)
        .is_some_and(|since| now_ms().saturating_sub(since) > FLINK_TRANSACTION_MS)
}

impl Claimed<'_> {
    fn should_run(&self) -> bool {
        !self.status.is_paused() && self.of.objection.is_none()
    }

    async fn store(&mut self, change: impl FnOnce(&mut Course)) -> Result<(), FlinkError> {
        change(&mut self.course);
        write(&mut self.state, Course::KEY, &self.course).await
    }

    async fn step(&mut self) -> Result<(), FlinkError> {
        let job = self.course.job.clone();
        // Before the look at the job, or a job that arrives in between would seem lost.
        let written = self.progress.result_end().await?;
        let seen = match (self.course.phase, self.of.objection.clone()) {
            (Phase::Resting, Some(objection)) => return Err(FlinkError::Forbidden { objection }),
            (Phase::Resting, None) => Seen::Unknown,
            _ => self.manager.see(&job).await?,
        };
        let gap = self.progress.gap().await?;
        if let InputGap::Unconfirmed { offsets, .. } = gap
            && offsets != self.course.unread
            && (!self.course.is_strict || self.course.phase == Phase::Resting)
        {
            self.store(|course| course.unread = offsets).await?;
        }
        match self
            .course
            .decide(&seen, (written, &gap), self.should_run())
        {
            Action::Submit => return self.submit(written, gap).await,
            Action::Enter(phase) => {
                self.store(|course| course.phase = phase).await?;
                return if phase == Phase::Lost {
                    Err(FlinkError::Lost { job })
                } else {
                    Ok(())
                };
            }
            Action::Rest { from, failure } => {
                self.store(|course| {
                    (course.phase, course.from) = (Phase::Resting, from);
                    course.ended += 1;
                })
                .await?;
                (self.last, self.is_recovering) = (None, false);
                let is_expected = std::mem::take(&mut self.has_cancelled);
                return failure
                    .filter(|_| !is_expected)
                    .map_or(Ok(()), |cause| Err(FlinkError::Ended { job, cause }));
            }
            Action::Stop if self.manager.stop(&job, &self.course.savepoints).await? => {}
            Action::Stop | Action::Cancel => {
                self.has_cancelled = true;
                self.manager.cancel(&job).await?;
            }
            Action::Wait => self.report(seen).await?,
        }
        tokio::time::sleep(FLINK_POLL).await;
        Ok(())
    }

    async fn report(&mut self, seen: Seen) -> Result<(), FlinkError> {
        let mut has_committed = false;
        match seen {
            Seen::Running { last } => {
                self.status.note_started();
                has_committed =
                    last.as_ref().map(|it| &it.path) != self.last.as_ref().map(|it| &it.path);
                self.is_recovering &= !has_committed;
                self.last = last;
            }
            Seen::Changing {
                failure: Some(cause),
            } => {
                self.is_recovering = true;
                let cause = format!("Flink restarts job {}: {cause}", self.course.job);
                self.status
                    .report(Problem::new(ProblemKind::FlinkRestarts, cause));
            }
            _ => {}
        }
        if has_expired(self.last.as_ref()) && !self.course.is_doubtful {
            self.store(|course| course.is_doubtful = true).await?;
        }
        let doubt = self
            .course
            .is_doubtful
            .then(|| Problem::new(ProblemKind::SuspectResults, DOUBT));
        self.status.set_doubts(doubt.as_slice());
        self.status.set_skipped(self.course.skipped);
        self.progress.report(self.status, has_committed).await?;
        if !self.is_recovering {
            self.status.recover();
        }
        Ok(())
    }

    async fn submit(&mut self, written: i64, gap: InputGap) -> Result<(), FlinkError> {
        // Flink's clients would create missing topics with the wrong configuration.
        self.progress.report(self.status, false).await?;
        create_topic(&self.cluster, &self.of.view.dead_letters, &[]).await?;
        let mut next = Course {
            phase: Phase::Submitting,
            written,
            ..self.course.clone()
        };
        if self.course.phase == Phase::Resting {
            next.is_strict = gap == InputGap::None;
            if let InputGap::Unconfirmed { description, .. } = gap {
                return Err(FlinkError::Overtaken { gap: description });
            }
            next.skipped += std::mem::take(&mut next.unread);
            let digest = Md5::digest(format!(
                "{} {} {}",
                self.of.number, self.of.view.name, next.ended
            ));
            next.job = format!("{:032x}", u128::from_be_bytes(digest.into()));
            next.is_doubtful |= has_expired(next.from.as_ref());
            // Don't start a job that we couldn't watch.
            self.manager.see(&next.job).await?;
        }
        let mut settings = self.script.settings.clone();
        settings.insert("$internal.pipeline.job-id".to_owned(), next.job.clone());
        settings.extend(next.from.iter().map(|from| {
            (
                "execution.state-recovery.path".to_owned(),
                from.path.clone(),
            )
        }));
        let session = self.gateway.open(&settings).await?;
        let done = self.run_script(&session, next).await;
        self.gateway.close(session).await;
        done
    }

    async fn run_script(&mut self, session: &Handle, mut next: Course) -> Result<(), FlinkError> {
        let settings = self.gateway.settings(session).await?;
        let setting = |names: [&str; 2]| {
            names
                .into_iter()
                .find_map(|name| settings.get(name).cloned())
        };
        let checkpoints = setting(["execution.checkpointing.dir", "state.checkpoints.dir"])
            .ok_or(FlinkError::NoCheckpoints)?;
        next.savepoints = setting([
            "execution.checkpointing.savepoint-dir",
            "state.savepoints.dir",
        ])
        .unwrap_or(checkpoints);
        let mut script = self.script.clone();
        if next.is_strict {
            script.forbid_gaps();
        }
        for statement in script.definitions(&self.of.flink.client) {
            self.gateway.run(session, &statement).await?;
        }
        let (is_first, old) = (self.course.phase == Phase::Resting, self.course.clone());
        self.store(|course| *course = next).await?;
        // A DROP that has seen the pause and no job goes ahead.
        if is_first && !self.should_run() {
            return self.store(|course| *course = old).await;
        }
        match self.gateway.run(session, &self.script.insert).await {
            Ok(()) => self.store(|course| course.phase = Phase::Accepted).await,
            Err(refusal @ FlinkError::Refused { .. }) => {
                // Foreign text: Flink names its exception only in the message.
                // The gateway also fails if an earlier request has arrived, or if it has missed the job manager's response.
                if refusal.to_string().contains("DuplicateJobSubmission")
                    || self.manager.see(&self.course.job).await? != Seen::Unknown
                {
                    return Ok(());
                }
                self.store(|course| course.phase = Phase::Resting).await?;
                Err(refusal)
            }
            Err(error) => Err(error),
        }
    }
}
