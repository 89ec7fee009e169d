//! A task moves records between a plugin and a [`JobLog`].
//!
//! There is one way to recover, as in every job: after a failure that may pass, the task drops everything and starts again at its committed
//! positions.

pub(crate) mod alter;
mod answers;
mod calling;
mod calls;
mod catch_up;
mod drifts;
mod inputs;
mod last_versions;
mod letters;
mod outbox;
mod points;
mod probe;
pub(crate) mod reconcile;
pub(crate) mod repairs;
mod sink;
mod source;
mod stages;
pub(crate) mod trial;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use mainstem_access::{Denied, Permissions};
use mainstem_jobs::limits::IDLE_WAIT;
use mainstem_jobs::{JobError, JobLog, JobStatus, LocalMap, LogError, Retry, StateSpace};
use mainstem_plugin::{Context, Direction, Error, Files, TopicDrift};
use mainstem_problem::{Problem, ProblemKind, Subject};
use mainstem_protocol::Str;
use mainstem_stdx::lock;

use crate::error::RequestError;
use crate::limits::TOPICS_MAX;
use crate::plan::Plan;
use crate::plan::options::SQL_SOURCE;
use crate::topics::offsets::Offsets;
use crate::topics::{Fold, Names, TaskId};

/// Why a task can't go on.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TaskError {
    #[error(transparent)]
    Log(#[from] LogError),
    #[error(transparent)]
    Plugin(#[from] Error),
    #[error("the connector runs as its owner, and {0}. Grant it and restart the task")]
    Denied(#[from] Denied),
    #[error("the connector lacks a permission: {0}. Grant it and restart the task")]
    Refused(LogError),
    /// The configurations can't be read.
    #[error(transparent)]
    Configs(#[from] RequestError),
    #[error(
        "{record} can't be processed: {cause}. Fix the cause and restart the task, or set errors.tolerance=all to turn such records into dead letters"
    )]
    Intolerable { record: String, cause: String },
    #[error(
        "topic {0} with the offsets of all sources is gone. Restore it, or create it with cleanup.policy=compact to let them start from the beginning"
    )]
    NoOffsets(Str),
    #[error(
        "{0}. To go on without them, stop the connector and set its offset to the start of that partition. For a sink of SQL: RESTART name CONFIRMED"
    )]
    Overtaken(String),
    #[error("the task writes more than {TOPICS_MAX} topics")]
    TooManyTopics,
    #[error("{topic} has no partition {partition} that this connector reads")]
    NoPartition { topic: Str, partition: i32 },
    #[error("{0}; gave up after errors.retry.timeout")]
    GaveUp(Box<Self>),
}

impl From<JobError> for TaskError {
    fn from(error: JobError) -> Self {
        match error {
            JobError::Log(error) => Self::Log(error),
            JobError::TakenOver { .. } => Error::Fenced.into(),
            // The loop of the task sees that it is stopped.
            JobError::Stopped => Error::retry(error).into(),
            JobError::Sink {
                unreachable: address @ Some(_),
                cause,
                is_retriable: true,
            } => Error::retry_at(address, cause).into(),
            error if error.is_retriable() => Error::retry(error).into(),
            error => Error::fatal(error).into(),
        }
    }
}

impl TaskError {
    /// The problem of a task that starts again after this error.
    fn interruption(&self) -> Problem {
        let (kind, address) = match self {
            Self::Log(error) => (error.problem_kind(), None),
            Self::Configs(_) | Self::NoOffsets(_) => (ProblemKind::ClusterUnavailable, None),
            Self::Plugin(error) if error.waits_for_migration() => {
                (ProblemKind::WaitsForMigration, None)
            }
            Self::Plugin(error) => (ProblemKind::Unavailable, error.unreachable()),
            _ => (ProblemKind::Unavailable, None),
        };
        Problem::new(kind, self.to_string()).about(address.map(Subject::system))
    }

    fn is_retriable(&self) -> bool {
        match self {
            Self::Log(error) => error.is_retriable(),
            Self::Configs(RequestError::Unreadable { .. }) => false,
            // A fenced task may be the rightful one. If it isn't, its worker stops it.
            Self::Plugin(Error::Retry(_) | Error::Fenced)
            | Self::Configs(_)
            | Self::NoOffsets(_) => true,
            _ => false,
        }
    }
}

/// What a task tells its worker, besides its [`JobStatus`].
#[derive(Debug, Default)]
pub(crate) struct Notes {
    /// The topics that were used since the worker last took them, and when.
    pub(crate) topics: BTreeMap<Str, i64>,
    pub(crate) warning: Option<Problem>,
    /// The drifts that readers were told of.
    pub(crate) drifts: Vec<TopicDrift>,
    /// See [`mainstem_plugin::Source::snapshot_progress`].
    pub(crate) snapshot: Option<String>,
    /// True once this start of a source has committed, even nothing.
    pub(crate) has_committed: bool,
    pub(crate) bad_records: u64,
    /// Dead letters that their topic has refused, so that they are cut or left out.
    pub(crate) refused_letters: u64,
    pub(crate) dropped: u64,
}

/// What stays the same between the starts of a task.
pub(crate) struct Task {
    pub(crate) id: TaskId,
    /// The number of tasks of the connector.
    pub(crate) tasks: usize,
    /// Changes when the user restarts or changes the connector.
    pub(crate) run: i64,
    pub(crate) plan: Plan,
    /// The rights of the connector's owner. The cluster enforces them, but its refusals don't name the missing right.
    pub(crate) rights: Permissions,
    /// The login of its log.
    pub(crate) cluster: mainstem_client::ClusterOptions,
    pub(crate) names: Names,
    pub(crate) files: Files,
    /// See [`crate::ConnectOptions::states`].
    pub(crate) states: Option<Arc<StateSpace>>,
    /// See [`crate::ConnectOptions::is_drill`].
    pub(crate) is_drill: bool,
    pub(crate) release: Option<mainstem_plugin::Release>,
    pub(crate) delete: Option<mainstem_plugin::Release>,
    pub(crate) status: Arc<JobStatus>,
    pub(crate) notes: Arc<Mutex<Notes>>,
    pub(crate) answers: Mutex<answers::KeptAnswers>,
}

impl Task {
    /// Runs until the task is stopped or fails for good. `is_current` reads whether its configuration is still the newest.
    pub(crate) async fn run(
        &self,
        log: &mut impl JobLog,
        is_current: impl AsyncFn() -> Result<bool, RequestError>,
    ) -> Result<(), TaskError> {
        let max_wait: i64 = self.plan.errors.number("errors.retry.timeout");
        let longest = Duration::from_millis(self.plan.errors.number("errors.retry.delay.max.ms"));
        let mut retry = Retry::new(self.id.to_string(), &self.status, longest);
        let mut failing_since = None;
        while !self.status.is_stopped() {
            let error = match self.attempt(log, &is_current).await {
                Ok(()) => continue,
                Err(TaskError::Log(error)) if error.is_denied() => {
                    self.plan.permit(&self.rights)?;
                    return Err(TaskError::Refused(error));
                }
                Err(error) if error.is_retriable() && self.status.is_stopped() => break,
                Err(error) if error.is_retriable() => error,
                Err(error) => return Err(error),
            };
            // A task that has worked in between has cleared its problem.
            if self.status.trouble().is_none() {
                retry.reset();
                failing_since = None;
            }
            // As in Kafka Connect, the timeout doesn't apply to an outage of the cluster.
            if !matches!(error, TaskError::Plugin(Error::Retry(_))) {
                failing_since = None;
            } else if max_wait > 0 && log.now() - *failing_since.get_or_insert(log.now()) > max_wait
            {
                return Err(TaskError::GaveUp(Box::new(error)));
            }
            let problem = error.interruption().hiding(&|it| self.describe(&it));
            retry.pause(log, problem).await;
        }
        Ok(())
    }

    /// One start. It ends without an error if the task is stopped, or if its partitions change.
    async fn attempt(
        &self,
        log: &mut impl JobLog,
        is_current: impl AsyncFn() -> Result<bool, RequestError>,
    ) -> Result<(), TaskError> {
        let status = &self.status;
        let Some([offsets, counts, of_source]) =
            status.unless_stopped(self.claim(log)).await.transpose()?
        else {
            return Ok(());
        };
        // A stale task could undo its fencing with that claim (KIP-618).
        if !is_current().await? {
            status.stop();
            return Ok(());
        }
        self.plan.permit(&self.rights)?;
        if self.plan.discards() {
            Box::pin(alter::run(self, log, alter::Alteration::Reset)).await?;
            if let Some(states) = &self.states {
                LocalMap::delete(states, &self.id.connector);
            }
            lock(&self.notes).has_committed = true;
            status.note_started();
            status.recover();
            status.stopped().await;
            return Ok(());
        }
        match self.plan.connector.direction {
            Direction::Source(start) => {
                let context = Context {
                    is_recovered: offsets.stored_ms < log.recovery().await?.recovered_ms,
                    ..self.context()
                };
                match status.unless_stopped(start(context, offsets.all())).await {
                    Some(source) => source::run(self, log, source?, (&offsets, counts)).await,
                    None => Ok(()),
                }
            }
            Direction::Sink(start) => {
                let context = Context {
                    source_offsets: of_source.all(),
                    ..self.context()
                };
                match status.unless_stopped(start(context)).await {
                    Some(sink) => sink::run(self, log, sink?, (&offsets, counts)).await,
                    None => Ok(()),
                }
            }
        }
    }

    /// Fences the previous owner of the task, then reads the offsets of the connector, the counts of its calls, and the offsets of a sink's source.
    async fn claim(&self, log: &mut impl JobLog) -> Result<[Offsets; 3], TaskError> {
        log.claim(&self.names.transactional_id(&self.id)).await?;
        let name = &self.names.offsets;
        let topic = log
            .find(name)
            .await?
            .ok_or_else(|| TaskError::NoOffsets(name.clone()))?;
        let starts = topic
            .partitions
            .iter()
            .map(|(index, range)| ((name.clone(), *index), range.start));
        log.assign(&[(name.clone(), topic.clone())].into(), &starts.collect());
        let mut offsets = Offsets::new(&self.id.connector);
        // No connector has an empty name.
        let mut of_source = Offsets::new(self.plan.common.get(SQL_SOURCE).unwrap_or_default());
        let mut counts = calls::counts_of(&self.id.connector);
        while log
            .positions()
            .values()
            .zip(topic.partitions.values())
            .any(|(next, range)| *next < range.end)
        {
            for record in log.poll(IDLE_WAIT).await? {
                offsets.apply(&record);
                counts.apply(&record);
                of_source.apply(&record);
            }
        }
        log.assign(&BTreeMap::new(), &BTreeMap::new());
        offsets.check_readable()?;
        Ok([offsets, counts, of_source])
    }

    fn context(&self) -> Context {
        Context {
            connector: self.id.connector.clone(),
            task: self.id.index,
            tasks: self.tasks,
            config: self.plan.config.clone(),
            files: self.files.clone(),
            is_recovered: false,
            source_offsets: Vec::new(),
        }
    }

    /// The text of an error, without secrets.
    pub(crate) fn describe(&self, error: &impl ToString) -> String {
        self.plan.secrets.hide(&error.to_string())
    }
}

/// The time since a reading of the log's clock.
fn since(log: &impl JobLog, then: i64) -> Duration {
    Duration::from_millis(log.now().abs_diff(then))
}

#[cfg(test)]
mod tests;
