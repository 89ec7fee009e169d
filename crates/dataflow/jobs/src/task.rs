//! The task of a job: claim, restore, then steps.
//!
//! There is one way to recover: after any failure that may pass, everything is dropped and the task starts again with the claim. So every
//! start tests it.

use std::collections::BTreeMap;
use std::time::Duration;

use mainstem_client::Record;
use mainstem_protocol::Str;
use mainstem_stdx::Backoff;
use tokio::sync::watch;

use crate::clock::{Read, Settling, Timing, ms};
use crate::inputs::Inputs;
use crate::job::{Job, JobError};
use crate::ledger::Ledger;
use crate::limits::{
    COMMIT_PAUSE, IDLE_WAIT, LOOK, OFFSETS_AGE, OFFSETS_PAUSE, RESTART, SCARCE_STEP_BYTES,
    STEP_BYTES, STEP_TIME,
};
use crate::log::{Log, LogError, Place, Topic};
use crate::progress::{Position, Stored};
use crate::session::Session;
use crate::status::{Status, Wanted};

/// Where a job continues.
pub(crate) struct Claimed {
    pub(crate) positions: Vec<Position>,
    /// See [`Session::least`].
    pub(crate) least: Stored,
}

/// What a job does with its records.
pub(crate) trait Work {
    /// Whether the job computes with what it has read before. Then it can't go on without its state topic.
    const HAS_STATE: bool;

    /// See [`crate::Body::timing`].
    fn timing(&self) -> Timing {
        Timing::default()
    }

    /// Finds the positions to continue at.
    async fn claim(
        &mut self,
        topics: &BTreeMap<Str, Topic>,
        ledger: &Ledger,
    ) -> Result<Claimed, JobError>;

    /// Processes records, possibly none. With `must_commit`, nothing may stay pending. Returns the number of pending records.
    async fn step(
        &mut self,
        log: &mut impl Log,
        session: &mut Session<'_>,
        records: &[Record],
        must_commit: bool,
    ) -> Result<usize, JobError>;
}

/// Runs a job until it is finished or stopped, or fails for good.
pub(crate) async fn run<L: Log, W: Work>(
    log: &mut L,
    job: &Job,
    mut work: impl FnMut() -> W,
    status: &Status,
) -> Result<(), JobError> {
    let mut backoff = Backoff::new(RESTART.0, RESTART.1);
    let mut fenced = None;
    loop {
        let before = status.committed_at();
        let done = attempt(log, job, work(), status, &mut fenced).await;
        status.note_released();
        match done {
            Err(JobError::Stopped) => return Ok(()),
            Err(JobError::NewPartitions) => continue,
            Err(error) if error.is_retriable() => {
                status.interrupt(format!("{}: {error}; retrying", job.name));
            }
            done => return done,
        }
        if status.committed_at() != before {
            backoff.reset();
        }
        tokio::select! {
            biased; // so that tests can be repeated
            () = status.stopped() => return Ok(()),
            () = log.sleep(backoff.next(0)) => {}
        }
    }
}

/// Runs a job until something fails. `fenced` is the number of this worker, after another one has claimed the job.
///
/// Only a start can be stopped anywhere. Later, an open transaction would hold back all readers of the output until it times out.
async fn attempt<W: Work>(
    log: &mut impl Log,
    job: &Job,
    work: W,
    status: &Status,
    fenced: &mut Option<u64>,
) -> Result<(), JobError> {
    let start = async {
        if let Some(worker) = *fenced {
            check_worker(log, job, worker, W::HAS_STATE, status).await?;
        }
        *fenced = None;
        Task::start(log, job, work, status).await
    };
    let mut task = tokio::select! {
        biased;
        () = status.stopped() => return Ok(()),
        task = start => task?,
    };
    status.note_started();
    let done = task.run(log).await;
    if let Err(JobError::Log(LogError::Fenced { .. })) = &done {
        *fenced = Some(task.session.ledger.progress.worker);
    }
    done
}

/// Fails if another worker has started the job since. The transactional id alone can't tell, because it also expires.
async fn check_worker(
    log: &mut impl Log,
    job: &Job,
    worker: u64,
    has_state: bool,
    status: &Status,
) -> Result<(), JobError> {
    let ledger = Ledger::read(log, job, has_state, status).await?;
    if ledger.progress.worker > worker {
        let job = job.name.clone();
        return Err(JobError::TakenOver { job });
    }
    Ok(())
}

/// Memory that a record takes in a step.
fn size(record: &Record) -> usize {
    let length = |bytes: &Option<bytes::Bytes>| bytes.as_ref().map_or(0, bytes::Bytes::len);
    let headers = record.headers.iter();
    let headers = headers.map(|header| size_of_val(header) + header.0.len() + length(&header.1));
    size_of::<Record>() + length(&record.key) + length(&record.value) + headers.sum::<usize>()
}

/// One start of a job.
struct Task<'a, W> {
    session: Session<'a>,
    work: W,
    started_at: i64,
    wanted: watch::Receiver<Wanted>,
    /// The request that [`Inputs::have_caught_up`] refers to.
    request: u64,
    /// The offsets of the consumer group, and when they were committed.
    published: (BTreeMap<Place, i64>, i64),
    /// When the last commit of those offsets failed.
    publish_failed_at: Option<i64>,
    /// True if there is nothing to do before the next record or request.
    is_idle: bool,
    settling: Settling,
}

impl<'a, W: Work> Task<'a, W> {
    async fn start(
        log: &mut impl Log,
        job: &'a Job,
        mut work: W,
        status: &'a Status,
    ) -> Result<Self, JobError> {
        log.claim(&job.id()).await?;
        let ledger = Ledger::read(log, job, W::HAS_STATE, status).await?;
        let mut wanted = status.wanted();
        let request = wanted.borrow_and_update().request;
        let topics = Inputs::find(log, job).await?;
        let claimed = work.claim(&topics, &ledger).await?;
        let skipped = ledger.progress.skipped;
        let inputs = Inputs::open(log, job, topics, (&claimed.positions, skipped), status)?;
        let mut session = Session::new(job, status, ledger, inputs, claimed.least);
        session.start_clock(work.timing(), log.now());
        session.introduce(log).await?;
        Ok(Self {
            session,
            work,
            started_at: log.now(),
            wanted,
            request,
            published: (BTreeMap::new(), 0),
            publish_failed_at: None,
            is_idle: false,
            settling: Settling::default(),
        })
    }

    async fn run(&mut self, log: &mut impl Log) -> Result<(), JobError> {
        let status = self.session.status;
        loop {
            status.resumed().await;
            if status.is_stopped() {
                return Ok(());
            }
            let request = self.wanted.borrow_and_update().request;
            if request != self.request {
                self.session.upstream.look(log).await?;
                self.session.inputs.aim(log).await?;
                self.request = request;
            } else if (log.now() - self.session.inputs.looked_at()).abs() >= ms(LOOK) {
                self.session.upstream.look(log).await?;
                self.session.inputs.look(log).await?;
                // The partition may be idle now.
                self.is_idle &= self.session.ledger.clock.waits_for().is_none();
            }
            self.session
                .inputs
                .pause(log, self.session.ledger.clock.ahead());
            let records = self.gather(log).await?;
            if status.is_stopped() {
                return Ok(());
            }
            status.note_read(records.len());
            self.session.inputs.advance(log);
            let is_awaited =
                self.session.inputs.have_caught_up() && status.is_awaited(self.request);
            let step = self.work.step(log, &mut self.session, &records, is_awaited);
            let pending = step.await?;
            status.set_lag(self.session.lag() + u64::try_from(pending).unwrap_or(0));
            if status.lag() == 0 || (records.is_empty() && pending == 0 && self.is_past_start(log))
            {
                status.recover();
            }
            drop(records);
            if pending == 0 {
                status.note_released();
                self.publish(log, is_awaited).await;
            }
            self.is_idle = pending == 0 && self.published.0 == *self.session.inputs.positions();
            if pending == 0 && self.settle(is_awaited) {
                return Ok(());
            }
        }
    }

    /// True once an empty poll means that there is nothing to read. The first polls may be empty by chance.
    ///
    /// The lag alone can't tell. A paused partition or an open transaction keeps it above 0.
    fn is_past_start(&self, log: &impl Log) -> bool {
        (log.now() - self.started_at).abs() >= ms(LOOK)
    }

    /// True if only a record, a request or a new partition can give the job work.
    fn may_rest(&self) -> bool {
        let Session { status, ledger, .. } = &self.session;
        self.is_idle && status.lag() == 0 && ledger.clock.is_still()
    }

    /// Tells those who wait how far the job is. Returns true if the last request is done.
    fn settle(&mut self, is_awaited: bool) -> bool {
        let Session {
            status,
            inputs,
            ledger,
            ..
        } = &self.session;
        let read = Read {
            offsets: inputs.positions().values().sum::<i64>().unsigned_abs(),
            request: is_awaited.then_some(self.request),
        };
        let Some(read) = self.settling.settle(read, &ledger.clock) else {
            return false;
        };
        status.set_processed(read.offsets);
        read.request
            .is_some_and(|request| status.note_reached(request))
    }

    /// Reads the records of the next step: until the input is drained, the step is large, or its time is over.
    async fn gather(&mut self, log: &mut impl Log) -> Result<Vec<Record>, JobError> {
        let (mut records, mut bytes, mut begin) = (Vec::new(), 0, 0);
        loop {
            // The wall clock can go back.
            let pause = ms(COMMIT_PAUSE) - (log.now() - self.session.committed_at).abs();
            let wait = match records.is_empty() {
                true if self.is_idle => LOOK,
                true => IDLE_WAIT,
                false => Duration::from_millis(u64::try_from(pause).unwrap_or(0)),
            };
            let may_rest = records.is_empty() && self.may_rest();
            let more = async {
                match may_rest {
                    true => log.rest().await,
                    false => log.poll(wait).await,
                }
            };
            let more = tokio::select! {
                biased;
                _ = self.wanted.changed(), if records.is_empty() => Vec::new(),
                more = more => more?,
            };
            if records.is_empty() {
                begin = log.now();
            }
            let is_drained = more.is_empty();
            let added = more.iter().map(size).sum::<usize>();
            self.session.status.note_held(added);
            bytes += added;
            match records.is_empty() {
                true => records = more,
                false => records.extend(more),
            }
            let is_old = (log.now() - begin).abs() >= ms(STEP_TIME);
            // A job that will wait for memory should hold few records meanwhile.
            let is_large = bytes >= STEP_BYTES
                || (bytes >= SCARCE_STEP_BYTES && self.session.status.is_memory_scarce());
            if is_drained || is_old || is_large {
                return Ok(records);
            }
        }
    }

    /// Commits the positions as offsets of the job's consumer group, unless that was done a moment ago.
    async fn publish(&mut self, log: &mut impl Log, is_awaited: bool) {
        let (published, at) = &self.published;
        let (positions, age) = (&self.session.done(), (log.now() - at).abs());
        let is_due = match published == positions {
            true => age >= ms(OFFSETS_AGE),
            false => is_awaited || age >= ms(OFFSETS_PAUSE),
        };
        let has_just_failed = |at: i64| (log.now() - at).abs() < ms(LOOK);
        if !is_due || (!is_awaited && self.publish_failed_at.is_some_and(has_just_failed)) {
            return;
        }
        // The job doesn't need these offsets, so it goes on and retries. But lag and `sql --wait` depend on them.
        let id = self.session.job.id();
        let result = log.publish(&id, positions).await;
        if result.is_ok() {
            self.published = (positions.clone(), log.now());
        }
        self.publish_failed_at = result.is_err().then(|| log.now());
        let problem = |error| {
            format!(
                "can't commit the offsets of group {id}, so its lag is stale: {error}; retrying"
            )
        };
        self.session
            .status
            .set_unpublished(result.err().map(problem));
    }
}
