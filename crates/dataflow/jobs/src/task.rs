//! The recovery protocol of a job, and its loop: claim, restore, then steps.
//!
//! The rule: a task fences every earlier instance of its job before it reads anything. It then takes its state and its input positions only from
//! what was committed. After a transient failure, it drops everything in memory and starts again with the claim.
//!
//! The reason: an earlier instance may still run, for example during a network partition. If it could commit after the state was read, both would
//! process the same records. And because a first start, a restart and a failover take the same path, every start tests the recovery.
//!
//! Example: worker 1 commits a view up to offset 100, computes 100 to 120, and stalls. Worker 2 claims the job's transactional id, which aborts
//! worker 1's open transaction. It restores the state of offset 100, and computes 100 to 120 again. Worker 1's late commit is rejected.

pub(crate) mod consumer_group;
pub(crate) mod fencing;
pub(crate) mod inputs;
pub(crate) mod intake;
pub(crate) mod open_transaction;
pub(crate) mod overlap;
pub(crate) mod retry;
pub(crate) mod running;
pub(crate) mod session;
pub(crate) mod state_store;

use std::collections::BTreeMap;

use mainstem_protocol::Str;

use crate::clock::Timing;
use crate::clock::progress::{InputPosition, Stored};
use crate::job::{Job, JobError};
use crate::limits::RESTART;
use crate::log::{JobLog, LogError, LogTopic};
use crate::status::JobStatus;
use crate::task::inputs::{Inputs, Left, PositionOverride};
use crate::task::intake::Intake;
use crate::task::retry::Retry;
use crate::task::session::Session;
use crate::task::state_store::StateStore;

/// Where a job continues.
pub(crate) struct Claimed {
    pub(crate) positions: Vec<InputPosition>,
    /// See [`Session::least`].
    pub(crate) least: Stored,
}

/// What a job does with its records.
pub(crate) trait Work<L> {
    /// Whether the job computes with what it has read before. Then it can't go on without its state topic.
    const HAS_STATE: bool;

    /// See [`crate::Body::timing`].
    fn timing(&self) -> Timing {
        Timing::default()
    }

    /// Makes sure that nobody else writes the state that was read.
    async fn fence(&mut self, _: &mut L, _: &mut StateStore) -> Result<(), JobError> {
        Ok(())
    }

    /// Called after a start has failed.
    fn note_failure(_: &mut L, _: &JobError) {}

    /// Finds the positions to continue at.
    async fn claim(
        &mut self,
        topics: &BTreeMap<Str, LogTopic>,
        state_store: &StateStore,
    ) -> Result<Claimed, JobError>;

    /// Notes the start in the status, and runs steps until the job is finished or stopped.
    async fn run(
        &mut self,
        log: &mut L,
        session: &mut Session<'_>,
        intake: Intake<'_>,
    ) -> Result<(), JobError>;
}

/// Runs a job until it is finished or stopped, or fails for good.
pub(crate) async fn run<L: JobLog, W: Work<L>>(
    log: &mut L,
    job: &Job,
    mut work: impl FnMut() -> W,
    status: &JobStatus,
) -> Result<(), JobError> {
    let mut retry = Retry::new(job.name.to_string(), status, RESTART.1);
    let mut fenced = None;
    while !status.is_stopped() {
        let before = status.committed_at();
        let done = attempt(log, job, work(), status, &mut fenced).await;
        status.note_released();
        let error = match done {
            Err(JobError::Stopped) => break,
            Err(JobError::NewPartitions) => continue,
            Err(error) if error.is_retriable() => error,
            done => return done,
        };
        if status.committed_at() != before {
            retry.reset();
        }
        retry.pause(log, error.interruption()).await;
    }
    Ok(())
}

/// Runs a job until something fails. `fenced` is the number of this worker, after another one has claimed the job.
///
/// Only a start can be stopped anywhere. Later, an open transaction would hold back all readers of the output until it times out.
pub(crate) async fn attempt<L: JobLog, W: Work<L>>(
    log: &mut L,
    job: &Job,
    mut work: W,
    status: &JobStatus,
    fenced: &mut Option<u64>,
) -> Result<(), JobError> {
    let starting = async {
        if let Some(worker) = *fenced {
            check_worker(log, job, worker, W::HAS_STATE, status).await?;
        }
        *fenced = None;
        start(log, job, &mut work, status).await
    };
    let started = status.unless_stopped(starting).await.transpose();
    let Some((mut session, intake)) = started.inspect_err(|error| W::note_failure(log, error))?
    else {
        return Ok(());
    };
    let done = work.run(log, &mut session, intake).await;
    if let Err(JobError::Log(LogError::Fenced { .. })) = &done {
        *fenced = Some(session.state_store.progress.worker);
    }
    done
}

/// Fails if another worker has started the job since. The transactional id alone can't tell, because it also expires.
async fn check_worker(
    log: &mut impl JobLog,
    job: &Job,
    worker: u64,
    has_state: bool,
    status: &JobStatus,
) -> Result<(), JobError> {
    let state_store = StateStore::read(log, job, has_state, status).await?;
    if state_store.progress.worker > worker {
        let job = job.name.clone();
        return Err(JobError::TakenOver { job });
    }
    Ok(())
}

/// Claims a job, and finds where it continues.
async fn start<'a, L: JobLog, W: Work<L>>(
    log: &mut L,
    job: &'a Job,
    work: &mut W,
    status: &'a JobStatus,
) -> Result<(Session<'a>, Intake<'a>), JobError> {
    // The claim comes first, so that no earlier instance commits after the state was read.
    log.claim(&job.id()).await?;
    let mut state_store = StateStore::read(log, job, W::HAS_STATE, status).await?;
    // Only the state names the group that may still commit for this job.
    work.fence(log, &mut state_store).await?;
    let intake = Intake::new(status);
    let topics = Inputs::find(log, job).await?;
    if W::HAS_STATE {
        status.set_input_ids(state_store.first_ids(&topics));
    }
    // A sink stores its positions in its target, so it claims the target before it can know where to read.
    let mut claimed = work.claim(&topics, &state_store).await?;
    let known = claimed.positions.iter().filter(|it| {
        topics
            .get(&it.topic)
            .is_some_and(|now| now.id == it.topic_id)
    });
    let known = known
        .map(|it| ((it.topic.clone(), it.partition), it.next))
        .collect::<BTreeMap<_, _>>();
    // A restore or a resync may have truncated an input below a stored position. The inputs must not open at such an offset.
    let ends = PositionOverride::history_ends(
        log,
        &topics,
        &known,
        &state_store.progress.epochs_of(&topics),
    )
    .await?;
    claimed.least.cut(&topics, &ends);
    let may_be_overtaken = |topic: &LogTopic| {
        let mut partitions = topic.places().zip(topic.partitions.values());
        partitions.any(|(place, range)| known.get(&place).copied().unwrap_or(0) < range.start)
    };
    let published = match topics.values().any(may_be_overtaken) {
        true => log.committed(&job.id()).await?,
        false => BTreeMap::new(),
    };
    let left = Left {
        published: &published,
        positions: &claimed.positions,
        skipped: state_store.progress.skipped,
        ends: &ends,
    };
    let inputs = Inputs::open(log, job, topics, &left, status)?;
    state_store.keep_loss(status);
    status.set_doubts(&state_store.with_doubts(&job.name, status.doubts()));
    let mut session = Session::new(job, status, state_store, inputs, claimed.least);
    session.start_clock(work.timing(), log.now());
    session.introduce(log).await?;
    Ok((session, intake))
}
