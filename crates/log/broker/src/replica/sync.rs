//! Group commit: threads that flush logs. A flush makes what bypassed the journal durable, and frees the journal's files.
//!
//! The threads use partitions only through [`Syncable`].
//!
//! A partition has one sync at a time. Records appended during a sync form the next group, so there is no timer: an idle partition is synced at
//! once, and the records of a busy one are batched. Several threads sync different partitions at the same time, and the file system commits them together.
//!
//! A sync that couldn't start because no file descriptor was free is retried. A sync that failed is never retried.

use std::collections::VecDeque;
use std::fmt::Debug;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Instant;

use mainstem_protocol::Str;
use mainstem_stdx::lock;
use mainstem_storage::journal::Journal;
use mainstem_storage::{SyncTicket, TailOptions, Tails};
use tokio::sync::Notify;

use crate::limits::{DESCRIPTOR_RETRY, SYNC_THREADS, UNDURABLE_BYTES_MAX};
use crate::observe::metrics::Histogram;
use crate::runtime::descriptors::MaybeNoDescriptor;
use crate::runtime::disk_watch::DiskWatch;
use crate::runtime::wakeups::Wakeups;
use crate::runtime::warnings::Warnings;

/// A partition, as the sync threads see it.
pub(crate) trait Syncable: Debug + Send + Sync {
    /// The topic and the index, for warnings.
    fn name(&self) -> (&Str, i32);

    /// Requests a sync. Returns true unless the partition is in the queue already, or being synced.
    fn want_sync(&self) -> bool;

    /// Returns what must be synced, or `None` if there is nothing to sync.
    fn begin_sync(&self) -> Option<SyncTicket>;

    /// Syncs the files of a ticket, unless the topic was deleted.
    fn sync(&self, ticket: &SyncTicket) -> std::io::Result<()>;

    /// Takes the result. Returns true if there is more to sync.
    fn end_sync(&self, ticket: &SyncTicket, result: std::io::Result<()>) -> bool;
}

type Due = (Arc<dyn Syncable>, Stage);

#[derive(Debug)]
enum Stage {
    /// The partition doesn't know of the request yet.
    Asked,
    Queued,
    /// Its sync couldn't start.
    Tried(SyncTicket),
}

#[derive(Debug)]
pub(crate) struct SyncQueue {
    /// Wakes the tasks that wait for a sync.
    pub(crate) wakeups: Arc<Wakeups>,
    /// `None` if the journal is off.
    pub(crate) journal: Option<Arc<Journal>>,
    /// `None` if they are off.
    pub(crate) tails: Option<Arc<Tails>>,
    /// Groups of the journal that were synced.
    pub(crate) journal_groups: AtomicU64,
    /// How long flushes and groups took.
    pub(crate) took: Histogram,
    /// Limits how often missing descriptors or disk space are logged.
    pub(crate) warnings: Warnings,
    dirty: Mutex<VecDeque<Due>>,
    wake: Condvar,
    stopping: AtomicBool,
    undurable_bytes: AtomicU64,
    room: Notify,
    /// Covers the appends and syncs of all partitions.
    pub(crate) watch: DiskWatch,
    has_failure: AtomicBool,
    /// While it is above zero, no leader raises its high watermark. A backup takes its cut meanwhile.
    pub(crate) holds: AtomicU64,
    /// True if a partition may have a segment that is suspected of damage.
    pub(crate) has_suspects: AtomicBool,
    /// Notified of each new suspect, so that an idle single node needn't poll.
    pub(crate) suspected: tokio::sync::Notify,
    /// How often damage was repaired in place.
    pub(crate) repairs: AtomicU64,
}

impl SyncQueue {
    pub(crate) fn new(wakeups: Arc<Wakeups>) -> Self {
        Self {
            wakeups,
            journal: None,
            tails: None,
            journal_groups: AtomicU64::new(0),
            took: Histogram::default(),
            warnings: Warnings::default(),
            dirty: Mutex::default(),
            wake: Condvar::new(),
            stopping: AtomicBool::new(false),
            undurable_bytes: AtomicU64::new(0),
            room: Notify::new(),
            watch: DiskWatch::default(),
            has_failure: AtomicBool::new(false),
            holds: AtomicU64::new(0),
            has_suspects: AtomicBool::new(false),
            suspected: tokio::sync::Notify::new(),
            repairs: AtomicU64::new(0),
        }
    }

    pub(crate) fn with_journal(self, journal: Option<Arc<Journal>>) -> Self {
        Self { journal, ..self }
    }

    pub(crate) fn with_tails(self, bytes: u64) -> Self {
        let tails = (bytes > 0).then(|| Arc::new(Tails::new(TailOptions::with_bytes(bytes))));
        Self { tails, ..self }
    }

    /// True from the failure of a log until the node restarts.
    pub(crate) fn has_failure(&self) -> bool {
        self.has_failure.load(Ordering::Relaxed)
    }

    /// Records that a log is offline.
    pub(crate) fn note_failure(&self) {
        self.has_failure.store(true, Ordering::Relaxed);
    }

    pub(crate) fn push(&self, partition: Arc<dyn Syncable>) {
        self.put((partition, Stage::Queued));
    }

    /// Requests a sync without the partition's lock, which a truncation holds for long.
    pub(crate) fn ask(&self, partition: Arc<dyn Syncable>) {
        self.put((partition, Stage::Asked));
    }

    fn put(&self, due: Due) {
        lock(&self.dirty).push_back(due);
        self.wake.notify_one();
    }

    /// Bytes appended but not synced yet.
    pub(crate) fn undurable_bytes(&self) -> u64 {
        self.undurable_bytes.load(Ordering::Relaxed)
    }

    /// Replaces one partition's part of [`Self::undurable_bytes`].
    pub(crate) fn change_undurable(&self, old: u64, new: u64) {
        let change = new.wrapping_sub(old);
        let before = self.undurable_bytes.fetch_add(change, Ordering::Relaxed);
        if before > UNDURABLE_BYTES_MAX && before.wrapping_add(change) <= UNDURABLE_BYTES_MAX {
            self.room.notify_waiters();
        }
    }

    /// Waits while more than [`UNDURABLE_BYTES_MAX`] bytes aren't synced.
    pub(crate) async fn room(&self) {
        while self.undurable_bytes.load(Ordering::Relaxed) > UNDURABLE_BYTES_MAX {
            let notified = self.room.notified();
            if self.undurable_bytes.load(Ordering::Relaxed) <= UNDURABLE_BYTES_MAX {
                return;
            }
            notified.await;
        }
    }

    fn pop(&self) -> Option<Due> {
        let mut dirty = lock(&self.dirty);
        loop {
            if let Some(due) = dirty.pop_front() {
                return Some(due);
            }
            if self.stopping.load(Ordering::Acquire) {
                return None;
            }
            dirty = self
                .wake
                .wait(dirty)
                .unwrap_or_else(PoisonError::into_inner);
        }
    }

    /// Lets the threads end once the queue is empty.
    pub(crate) fn stop(&self) {
        self.stopping.store(true, Ordering::Release);
        let _list = lock(&self.dirty);
        self.wake.notify_all();
    }
}

pub(crate) fn start(queue: &Arc<SyncQueue>) -> std::io::Result<Vec<JoinHandle<()>>> {
    (0..SYNC_THREADS)
        .map(|at| {
            let queue = queue.clone();
            std::thread::Builder::new()
                .name(format!("sync-{at}"))
                .spawn(move || run(&queue))
        })
        .collect()
}

fn run(queue: &SyncQueue) {
    while let Some((partition, stage)) = queue.pop() {
        let ticket = match stage {
            Stage::Asked if !partition.want_sync() => None,
            Stage::Asked | Stage::Queued => partition.begin_sync(),
            Stage::Tried(ticket) => Some(ticket),
        };
        let Some(ticket) = ticket else {
            continue;
        };
        let began = Instant::now();
        let result = partition.sync(&ticket);
        if let Err(error) = &result
            && error.is_no_descriptor()
            && !queue.stopping.load(Ordering::Acquire)
        {
            if let Some(more) = queue.warnings.permit(began) {
                let (topic, index) = partition.name();
                tracing::warn!(%topic, partition = index, %error, more, "a sync is waiting for a file descriptor");
            }
            // Other partitions may not need a descriptor, so this one goes to the end of the queue. The sleep gives other tasks time to release
            // descriptors.
            std::thread::sleep(DESCRIPTOR_RETRY);
            queue.put((partition, Stage::Tried(ticket)));
            continue;
        }
        queue.took.record(began.elapsed());
        if partition.end_sync(&ticket, result) {
            queue.push(partition);
        }
    }
}
