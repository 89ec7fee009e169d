//! The progress of a job, and the requests to it.
//!
//! A request to catch up has a number. The job confirms the highest number whose records it has processed.

mod gauges;
pub(crate) mod problems;
mod warnings;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use mainstem_stdx::lock;
use tokio::sync::watch;

use crate::clock::EventTime;
use crate::job::JobError;
use crate::reconcile::ReconcileOutcome;
use crate::runtime::share::{MemoryShare, Reserved};
use crate::state::disk::StateSpace;
use crate::status::problems::Problems;

pub(crate) use gauges::Gauges;

/// The request to process all existing records and then to end.
const LAST: u64 = u64::MAX;

/// What a job should do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    Running,
    Paused,
    Stopped,
}

/// What others want from a job.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Wanted {
    mode: Mode,
    /// Other states need the memory.
    is_crowded: bool,
    /// The newest request to catch up.
    pub(crate) request: u64,
}

/// The progress of a job, and the requests to it. The job and its observers share it.
#[derive(Debug)]
pub struct JobStatus {
    read: AtomicU64,
    written: AtomicU64,
    lag: Arc<AtomicU64>,
    processed: AtomicU64,
    delay_ms: AtomicI64,
    /// 0 before the first commit.
    committed_ms: AtomicI64,
    skipped: AtomicU64,
    state_bytes: AtomicU64,
    disk_bytes: AtomicU64,
    cpu_ms: AtomicU64,
    space: OnceLock<Arc<StateSpace>>,
    record_bytes: AtomicU64,
    share: OnceLock<MemoryShare>,
    has_started: AtomicBool,
    is_filling: AtomicBool,
    is_watched: AtomicBool,
    dead_letters: Mutex<BTreeMap<String, u64>>,
    input_ids: Mutex<BTreeMap<String, String>>,
    event_time: Mutex<Option<EventTime>>,
    unmatched: AtomicU64,
    problems: Mutex<Problems>,
    reconciled: Mutex<Option<ReconcileOutcome>>,
    failure: OnceLock<String>,
    wanted: watch::Sender<Wanted>,
    /// The highest request that is done.
    reached: watch::Sender<u64>,
}

impl Default for JobStatus {
    fn default() -> Self {
        Self {
            read: AtomicU64::new(0),
            written: AtomicU64::new(0),
            lag: Arc::default(),
            processed: AtomicU64::new(0),
            delay_ms: AtomicI64::new(0),
            committed_ms: AtomicI64::new(0),
            skipped: AtomicU64::new(0),
            state_bytes: AtomicU64::new(0),
            disk_bytes: AtomicU64::new(0),
            cpu_ms: AtomicU64::new(0),
            space: OnceLock::new(),
            record_bytes: AtomicU64::new(0),
            share: OnceLock::new(),
            has_started: AtomicBool::new(false),
            is_filling: AtomicBool::new(false),
            is_watched: AtomicBool::new(false),
            dead_letters: Mutex::default(),
            input_ids: Mutex::default(),
            event_time: Mutex::default(),
            unmatched: AtomicU64::default(),
            problems: Mutex::default(),
            reconciled: Mutex::default(),
            failure: OnceLock::new(),
            wanted: watch::Sender::new(Wanted {
                mode: Mode::Running,
                is_crowded: false,
                request: 1,
            }),
            reached: watch::Sender::new(0),
        }
    }
}

fn count(number: usize) -> u64 {
    u64::try_from(number).unwrap_or(u64::MAX)
}

/// For observers.
impl JobStatus {
    /// Records read since the job started. Records that were read again after a failure count again.
    pub fn read(&self) -> u64 {
        self.read.load(Ordering::Relaxed)
    }

    /// Records written since the job started.
    pub fn written(&self) -> u64 {
        self.written.load(Ordering::Relaxed)
    }

    /// Records that the job hasn't processed yet.
    pub fn lag(&self) -> u64 {
        self.lag.load(Ordering::Relaxed)
    }

    /// How far the job is: the sum of the next offsets of its partitions.
    pub fn processed(&self) -> u64 {
        self.processed.load(Ordering::Relaxed)
    }

    /// How old the oldest record of the last step was when its result was committed.
    pub fn delay(&self) -> Duration {
        Duration::from_millis(u64::try_from(self.delay_ms.load(Ordering::Relaxed)).unwrap_or(0))
    }

    /// When the last step was committed, in milliseconds since 1970. `None` before the first one.
    pub fn committed_at(&self) -> Option<i64> {
        let time = self.committed_ms.load(Ordering::Relaxed);
        (time > 0).then_some(time)
    }

    /// Records that were deleted before the job could read them, since it was created.
    pub fn skipped(&self) -> u64 {
        self.skipped.load(Ordering::Relaxed)
    }

    /// The memory that the job's state uses.
    pub fn state_bytes(&self) -> u64 {
        self.state_bytes.load(Ordering::Relaxed)
    }

    /// The size of the local copy of the job's state. 0 if it has none.
    pub fn disk_bytes(&self) -> u64 {
        self.disk_bytes.load(Ordering::Relaxed)
    }

    /// The processor time of the job's threads since it started, in milliseconds. A step counts once it has ended.
    pub fn cpu_ms(&self) -> u64 {
        self.cpu_ms.load(Ordering::Relaxed)
    }

    /// Lets the job's state use a disk. Call it before the job runs.
    pub fn set_space(&self, space: Arc<StateSpace>) {
        self.space.get_or_init(|| space);
    }

    /// Asks a job with a [`StateSpace`] to move its state to disk, or withdraws that. Other jobs ignore it.
    pub fn set_crowded(&self, is_crowded: bool) {
        let is_crowded = is_crowded && self.space().is_some();
        self.wanted.send_if_modified(|wanted| {
            !std::mem::replace(&mut wanted.is_crowded, is_crowded) && is_crowded
        });
    }

    /// The memory of the records that the job has read and not yet committed.
    pub fn record_bytes(&self) -> u64 {
        self.record_bytes.load(Ordering::Relaxed)
    }

    /// Makes the job's steps wait for memory that they share with others. The first call wins.
    pub fn limit_steps(&self, share: MemoryShare) {
        self.share.get_or_init(|| share);
    }

    /// Dead letters by cause, since the job was created.
    pub fn dead_letters(&self) -> BTreeMap<String, u64> {
        lock(&self.dead_letters).clone()
    }

    /// Rows for which a lookup join has found no row, since the job was created.
    pub fn unmatched(&self) -> u64 {
        self.unmatched.load(Ordering::Relaxed)
    }

    /// The id that each input topic had when a view first read it. If it has another one now, the view can't be computed again.
    pub fn input_ids(&self) -> BTreeMap<String, String> {
        lock(&self.input_ids).clone()
    }

    /// `None` if the job doesn't follow event time.
    pub fn event_time(&self) -> Option<EventTime> {
        lock(&self.event_time).clone()
    }

    /// The last scheduled comparison of the job's ends.
    pub fn reconciled(&self) -> Option<ReconcileOutcome> {
        lock(&self.reconciled).clone()
    }

    pub(crate) fn set_reconciled(&self, outcome: Option<ReconcileOutcome>) {
        *lock(&self.reconciled) = outcome;
    }

    /// Why the job ended, if it failed.
    pub fn failure(&self) -> Option<String> {
        self.failure.get().cloned()
    }

    /// True once the job has its state and its inputs.
    pub fn has_started(&self) -> bool {
        self.has_started.load(Ordering::Acquire)
    }

    /// True once the job has ended or failed.
    pub fn has_ended(&self) -> bool {
        *self.reached.borrow() == LAST
    }

    /// True while the job is paused.
    pub fn is_paused(&self) -> bool {
        self.wanted.borrow().mode == Mode::Paused
    }

    /// Lets the job rest after its current step, until it is resumed.
    pub fn pause(&self) {
        self.set_mode(Mode::Paused);
    }

    /// Ends a pause.
    pub fn resume(&self) {
        self.set_mode(Mode::Running);
    }

    /// Ends the job after the transaction that is open, if any. The next start continues from what is committed.
    pub fn stop(&self) {
        self.set_mode(Mode::Stopped);
    }

    /// Stops the job, and reports it as failed. The first cause wins.
    pub fn fail(&self, cause: String) {
        self.failure.get_or_init(|| cause);
        self.stop();
    }

    fn set_mode(&self, mode: Mode) {
        self.wanted.send_if_modified(|wanted| {
            let is_new = wanted.mode != mode && wanted.mode != Mode::Stopped;
            if is_new {
                wanted.mode = mode;
            }
            is_new
        });
    }

    /// Ends the job once it has processed everything that exists now.
    pub fn finish(&self) {
        self.wanted.send_modify(|wanted| wanted.request = LAST);
    }

    /// Waits until the job has processed everything that exists now, or has ended.
    pub async fn catch_up(&self) {
        self.wanted
            .send_modify(|wanted| wanted.request = wanted.request.saturating_add(1));
        let request = self.wanted.borrow().request;
        self.reach(request).await;
    }

    /// Waits until the job has ended or failed.
    pub async fn end(&self) {
        self.reach(LAST).await;
    }

    async fn reach(&self, request: u64) {
        let mut reached = self.reached.subscribe();
        // The sender is in `self`, so it still exists.
        let _ = reached.wait_for(|reached| *reached >= request).await;
    }
}

/// For the job.
impl JobStatus {
    /// What others want, now and later.
    pub(crate) fn wanted(&self) -> watch::Receiver<Wanted> {
        self.wanted.subscribe()
    }

    /// Waits while the job is paused.
    pub(crate) async fn resumed(&self) {
        let mut wanted = self.wanted();
        let _ = wanted.wait_for(|wanted| wanted.mode != Mode::Paused).await; // the sender is in `self`
    }

    /// Like [`Self::resumed`], but also ends if the state has to leave memory.
    pub(crate) async fn resumed_or_crowded(&self) {
        let mut wanted = self.wanted();
        let _ = wanted
            .wait_for(|it| it.mode != Mode::Paused || it.is_crowded)
            .await; // the sender is in `self`
    }

    pub(crate) fn is_crowded(&self) -> bool {
        self.wanted.borrow().is_crowded
    }

    pub(crate) fn space(&self) -> Option<&Arc<StateSpace>> {
        self.space.get()
    }

    pub(crate) fn set_cpu_time(&self, time: Duration) {
        let ms = u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        self.cpu_ms.store(ms, Ordering::Relaxed);
    }

    pub(crate) fn set_disk_bytes(&self, bytes: u64) {
        self.disk_bytes.store(bytes, Ordering::Relaxed);
    }

    pub(crate) fn share(&self) -> Option<&MemoryShare> {
        self.share.get()
    }

    /// Waits for the memory of a step of any size.
    pub(crate) async fn reserve(&self) -> Result<Reserved, JobError> {
        let Some(share) = self.share.get() else {
            return Ok(Reserved::default());
        };
        let reserved = self.unless_stopped(share.reserve()).await;
        reserved.ok_or(JobError::Stopped)
    }

    pub(crate) fn is_memory_scarce(&self) -> bool {
        self.share.get().is_some_and(MemoryShare::is_scarce)
    }

    pub(crate) fn gauges(&self) -> Gauges {
        Gauges {
            lag: self.lag.clone(),
            share: self.share.get().cloned().unwrap_or_default(),
        }
    }

    pub(crate) fn note_held(&self, record_bytes: usize) {
        self.record_bytes
            .fetch_add(count(record_bytes), Ordering::Relaxed);
    }

    pub(crate) fn note_released(&self) {
        self.record_bytes.store(0, Ordering::Relaxed);
    }

    pub fn is_stopped(&self) -> bool {
        self.wanted.borrow().mode == Mode::Stopped
    }

    /// Waits until the job has to stop.
    pub async fn stopped(&self) {
        let mut wanted = self.wanted();
        let _ = wanted.wait_for(|wanted| wanted.mode == Mode::Stopped).await; // the sender is in `self`
    }

    /// Drops `work` and returns `None` if the job has to stop first.
    pub async fn unless_stopped<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased; // so that tests can be repeated
            () = self.stopped() => None,
            done = work => Some(done),
        }
    }

    /// Called when the job has processed everything that existed when `request` was made. Returns true if that was the last request.
    pub(crate) fn note_reached(&self, request: u64) -> bool {
        self.reached.send_if_modified(|reached| {
            let is_new = *reached < request;
            *reached = (*reached).max(request);
            is_new
        });
        request == LAST
    }

    /// True if somebody waits for this request.
    pub(crate) fn is_awaited(&self, request: u64) -> bool {
        *self.reached.borrow() < request
    }

    pub fn note_started(&self) {
        self.has_started.store(true, Ordering::Release);
    }

    /// True until a view has processed the records that were there at its start.
    pub fn is_filling(&self) -> bool {
        self.is_filling.load(Ordering::Relaxed)
    }

    /// Says that somebody keeps waiting for the offsets of a view's consumer group. The view then commits them more often.
    pub fn set_watched(&self, is_watched: bool) {
        self.is_watched.store(is_watched, Ordering::Relaxed);
    }

    pub(crate) fn is_watched(&self) -> bool {
        self.is_watched.load(Ordering::Relaxed)
    }

    pub(crate) fn set_filling(&self, is_filling: bool) {
        self.is_filling.store(is_filling, Ordering::Relaxed);
    }

    pub fn note_read(&self, records: usize) {
        self.read.fetch_add(count(records), Ordering::Relaxed);
    }

    /// Called after a commit. `oldest` is the timestamp of the oldest record that was read.
    pub fn note_committed(&self, written: usize, oldest: i64, now: i64) {
        self.written.fetch_add(count(written), Ordering::Relaxed);
        let delay = now.saturating_sub(oldest).max(0);
        self.delay_ms.store(delay, Ordering::Relaxed);
        self.committed_ms.store(now, Ordering::Relaxed);
        self.recover();
    }

    pub fn set_processed(&self, offsets: u64) {
        self.processed.store(offsets, Ordering::Relaxed);
    }

    pub(crate) fn set_state_bytes(&self, bytes: usize) {
        self.state_bytes.store(count(bytes), Ordering::Relaxed);
    }

    pub fn set_lag(&self, records: u64) {
        self.lag.store(records, Ordering::Relaxed);
    }

    pub(crate) fn set_input_ids(&self, ids: BTreeMap<String, String>) {
        *lock(&self.input_ids) = ids;
    }

    pub(crate) fn set_event_time(&self, time: Option<EventTime>) {
        *lock(&self.event_time) = time;
    }

    pub(crate) fn set_unmatched(&self, rows: u64) {
        self.unmatched.store(rows, Ordering::Relaxed);
    }

    pub fn set_skipped(&self, records: u64) {
        self.skipped.store(records, Ordering::Relaxed);
    }

    pub fn set_dead_letters(&self, causes: BTreeMap<String, u64>) {
        *lock(&self.dead_letters) = causes;
    }

    /// Releases those that wait for the job.
    pub(crate) fn note_end(&self) {
        self.set_state_bytes(0);
        self.note_released();
        self.note_reached(LAST);
    }
}
