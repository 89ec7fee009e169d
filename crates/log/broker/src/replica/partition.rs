//! The replica of a partition on this node: its log, its role, its high watermark, and the requests that wait for it.
//!
//! Invariants:
//! - `high_watermark <= log end`. With [`Durability::Disk`] it also stays at or below the durable end, so nobody reads a record that a power cut
//!   could remove.
//! - The lock is held for short synchronous sections only. After a panic inside, the partition stays offline on purpose.
//! - At most one sync of a partition runs at a time. Records appended meanwhile wait for the next sync.
//! - After a failed sync or a panic under the lock, nothing more is synced or committed. The log keeps this state, see [`Failure`].

mod backup;
mod compaction;
mod contracts;
mod error;
mod following;
mod leadership;
mod mirror;
mod produced;
mod reads;
mod repair;
mod retention;
mod roles;
mod serving;
mod syncs;
mod tier;
mod transactions;
mod truncation;
mod unread;
mod waits;

pub(crate) use backup::Pinned;
pub(crate) use compaction::{Pass, PassError};
pub(crate) use error::{ExhaustedResource, PartitionError};
pub(crate) use leadership::Leadership;
pub(crate) use mainstem_replication::{Follower, FollowerPosition, Mismatch, ReplicaStart};
pub(crate) use produced::RejectedRecords;
pub(crate) use reads::{FetchedBatches, ForDisk, Isolation, written_ms};
pub(crate) use roles::Followed;
pub(crate) use tier::Tier;
pub(crate) use transactions::{Conditions, DECIDED_PREFIX, Marker};

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicI32, AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, Weak};
use std::time::Instant;

use arc_swap::{ArcSwap, ArcSwapOption};
use mainstem_backup::UploadCut;
use mainstem_metadata::config::Contract;
use mainstem_metadata::mirror::MirrorPhase;
use mainstem_protocol::{ErrorCode, Str, Uuid};
use mainstem_replication::{Checkpoint, LocalReplica};
use mainstem_stdx::OffsetWaiters;
use mainstem_storage::{AppendError, Failure, Log, LogConfig, LogError, ProducerEntry};
use tokio::sync::Notify;

use crate::config::Durability;
use crate::limits::COMMIT_WAITS_LOOK;
use crate::observe::metrics::Meter;
use crate::replica::sync::SyncQueue;
use crate::runtime::clock::now_ms;
use crate::runtime::wakeups::{Committed, FetchWait, RuntimeId, Woken};
use compaction::Compactable;
use leadership::NOT_LED;
use waits::abandon;

pub(crate) type PartitionId = mainstem_storage::journal::LogId;

#[derive(Debug)]
struct State {
    local: LocalReplica,
    committed: OffsetWaiters<(RuntimeId, Committed)>,
    /// Once `committed` has this many entries, those of disconnected clients are removed.
    look_at: usize,
    fetches: Vec<Arc<FetchWait>>,
    /// Fetches of followers, which wait for an append.
    parked: Vec<Arc<FetchWait>>,
    followed: Option<Followed>,
    /// True until a new log was synced once. A follower appends nothing before.
    is_new: bool,
    /// A follower's log start as its checkpoint has it, while that is behind. The leader hears this one.
    stored_start: Option<i64>,
    /// In the sync queue, or being synced.
    queued: bool,
    /// A sync was requested since the last one began.
    dirty: bool,
    /// Its part of the node's undurable bytes.
    undurable_bytes: u64,
    /// The topic was deleted, or the replica has left this node.
    removed: bool,
    /// When the last sync succeeded, or when the log was opened.
    synced_ms: i64,
    compactable: Compactable,
    /// See [`Pinned`].
    pin: Weak<UploadCut>,
    /// While it is pinned, the segments from this offset on stay.
    pinned_from: i64,
    /// No pass of compaction goes beyond this offset.
    compaction_end: i64,
    /// The first leader epoch after its last truncation as a mirror.
    truncated_in: i32,
    tier: Option<Box<Tier>>,
}

impl State {
    /// Requests a sync. Returns true if the caller must put the partition in the sync queue.
    fn want_sync(&mut self) -> bool {
        self.dirty = true;
        !std::mem::replace(&mut self.queued, true)
    }

    /// False once a sync failed or the code panicked: then nothing more is synced or committed.
    fn can_sync(&self) -> bool {
        self.local.log.failure() < Some(Failure::Sync)
    }
}

#[derive(Debug)]
pub(crate) struct Partition {
    pub(crate) topic: Str,
    pub(crate) topic_id: Uuid,
    pub(crate) index: i32,
    /// The epoch that this node leads, for lookups without the lock. It changes under the lock.
    led_epoch: AtomicI32,
    /// The number of its topic's [`MirrorPhase`] as a mirror. It changes under the lock.
    phase: AtomicU8,
    config: ArcSwap<LogConfig>,
    /// True if nobody has chosen its `retention.ms`, so that holds count.
    retention_yields: std::sync::atomic::AtomicBool,
    contract: ArcSwapOption<Contract>,
    violations: AtomicU64,
    durability: Durability,
    queue: Arc<SyncQueue>,
    pub(crate) appended: Meter,
    pub(crate) fetched: Meter,
    /// Read-locked while files are accessed by name without holding `state`. Lock it before `state`. Deleting the topic takes the write lock, because
    /// a new topic with the same name would use the same file names. So does a repair of the log.
    files: RwLock<()>,
    /// Held while segments are removed or replaced. Lock it between `files` and `state`.
    removal: Mutex<()>,
    state: Mutex<State>,
    /// How often compaction has replaced segments.
    swaps: AtomicU64,
    /// Notified after a sync or a failure, and when the role or a follower's log start has changed.
    progress: Notify,
    /// Offsets whose segments must be checked for damage.
    suspects: Mutex<BTreeSet<i64>>,
}

/// Offsets that a response reports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Offsets {
    pub(crate) log_start: i64,
    /// The offsets between the log start and this one are only in the bucket.
    pub(crate) local_start: i64,
    pub(crate) high_watermark: i64,
    pub(crate) log_end: i64,
    /// Every transaction below this offset has ended.
    pub(crate) last_stable: i64,
}

impl Partition {
    pub(crate) fn new(
        name: (Str, Uuid, i32),
        start: ReplicaStart,
        mut log: Log,
        durability: Durability,
        queue: Arc<SyncQueue>,
    ) -> Self {
        let (topic, topic_id, index) = name;
        if let Some(tails) = &queue.tails {
            log.join_tails(tails.clone(), (topic_id, index));
        }
        let led_epoch = match start {
            ReplicaStart::Alone { leader_epoch } => leader_epoch,
            ReplicaStart::Idle { .. } => NOT_LED,
        };
        let suspects = log.damaged_at().into_iter().collect::<BTreeSet<_>>();
        queue
            .has_suspects
            .fetch_or(!suspects.is_empty(), Ordering::Release);
        Self {
            topic,
            topic_id,
            index,
            led_epoch: AtomicI32::new(led_epoch),
            phase: AtomicU8::new(MirrorPhase::Open as u8),
            config: ArcSwap::from_pointee(log.config().clone()),
            retention_yields: true.into(),
            contract: ArcSwapOption::empty(),
            violations: AtomicU64::new(0),
            durability,
            queue,
            appended: Meter::default(),
            fetched: Meter::default(),
            files: RwLock::new(()),
            removal: Mutex::new(()),
            swaps: AtomicU64::new(0),
            progress: Notify::new(),
            suspects: Mutex::new(suspects),
            state: Mutex::new(State {
                is_new: log.has_unsynced_files(),
                stored_start: None,
                local: LocalReplica::new(log, start, durability == Durability::Disk),
                committed: OffsetWaiters::default(),
                look_at: COMMIT_WAITS_LOOK,
                fetches: Vec::new(),
                parked: Vec::new(),
                followed: None,
                queued: false,
                dirty: false,
                undurable_bytes: 0,
                removed: false,
                synced_ms: now_ms(),
                compactable: Compactable::default(),
                pin: Weak::new(),
                pinned_from: 0,
                compaction_end: i64::MAX,
                truncated_in: -1,
                tier: None,
            }),
        }
    }

    pub(crate) fn id(&self) -> PartitionId {
        (self.topic_id, self.index)
    }

    fn with<R>(
        &self,
        section: impl FnOnce(&mut State) -> Result<R, PartitionError>,
    ) -> Result<R, PartitionError> {
        let mut state = self.lock();
        if state.local.log.failure() == Some(Failure::Panic) {
            return Err(PartitionError::Offline);
        }
        if state.removed {
            return Err(PartitionError::Deleted);
        }
        let result = section(&mut state);
        if result.is_err() && state.local.log.failure().is_some() {
            self.queue.note_failure();
            self.count_undurable(&mut state);
        }
        result
    }

    /// Locks the state. If a panic poisoned the lock, the log remembers the failure instead, so that there is one place to look.
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(|poisoned| {
            let mut state = poisoned.into_inner();
            self.state.clear_poison();
            let mut woken = Woken::default();
            self.fail(&mut state, Failure::Panic, &"a panic", &mut woken);
            self.queue.wakeups.wake(woken);
            state
        })
    }

    /// Takes the partition offline until the node restarts. Fails all waits, and stops counting its unsynced bytes against the node's limit.
    fn fail(
        &self,
        state: &mut State,
        failure: Failure,
        cause: &dyn std::fmt::Display,
        woken: &mut Woken,
    ) {
        let could_sync = state.can_sync();
        state.local.log.fail(failure, cause);
        self.queue.note_failure();
        self.progress.notify_waiters();
        if could_sync {
            self.count_undurable(state);
            abandon(state, ErrorCode::KafkaStorageError, woken);
        }
    }

    /// Updates the node's count of undurable bytes. Those that will never be synced don't count.
    fn count_undurable(&self, state: &mut State) {
        if self.durability == Durability::Disk {
            let new = match state.removed || !state.can_sync() {
                true => 0,
                false => state.local.log.undurable_bytes(),
            };
            let old = std::mem::replace(&mut state.undurable_bytes, new);
            self.queue.change_undurable(old, new);
        }
    }

    /// Accounts for appended bytes. Returns true if the caller must put the partition in the sync queue.
    fn on_appended(&self, state: &mut State) -> bool {
        self.count_undurable(state);
        let wants_sync = match self.durability {
            Durability::Disk => state.local.log.needs_flush(),
            Durability::PageCache => {
                let ends = state.local.ends();
                state.local.log.has_unsynced_files() || ends.safe_end() < ends.log_end
            }
        };
        wants_sync && state.want_sync()
    }

    /// Logs why a batch was not appended, unless the client sent a wrong sequence or the disk is full.
    fn log_failure(&self, error: &PartitionError) {
        if error.lacks() == Some(ExhaustedResource::Descriptor)
            && let Some(more) = self.queue.warnings.permit(Instant::now())
        {
            tracing::warn!(topic = %self.topic, partition = self.index, %error, more, "rejected a batch");
        }
        if let PartitionError::Append(AppendError::Log(LogError::Disk { .. })) = error {
            tracing::error!(topic = %self.topic, partition = self.index, %error, "a write failed; the partition rejects records until the node restarts");
        }
    }

    /// False after a write or a sync has failed. This lasts until the node restarts.
    pub(crate) fn is_writable(&self) -> bool {
        let is_writable = self.with(|state| Ok(state.local.log.failure().is_none()));
        is_writable.unwrap_or(false)
    }

    /// Calls `view` with the id and the state of each producer.
    pub(crate) fn producers<T>(
        &self,
        view: impl Fn(i64, &ProducerEntry) -> T,
    ) -> Result<Vec<T>, PartitionError> {
        self.with(|state| {
            let all = state.local.log.producers();
            Ok(all.map(|(id, entry)| view(id, entry)).collect())
        })
    }

    /// See [`mainstem_storage::Log::rewrites`]. `None` if the log is offline.
    pub(crate) fn rewrites(&self) -> Option<u64> {
        self.with(|state| Ok(state.local.log.rewrites())).ok()
    }

    pub(crate) fn size_bytes(&self) -> u64 {
        self.with(|state| Ok(state.local.log.size_bytes()))
            .unwrap_or(0)
    }

    /// Drops the state of producers that have been idle for too long.
    pub(crate) fn expire_producers(&self, now_ms: i64) {
        let _ = self.with(|state| {
            state.local.log.expire_producers(now_ms);
            Ok(())
        });
    }

    /// Rejects DeleteRecords if `cleanup.policy` is only `compact`, as Apache Kafka does: such a topic keeps the last record of each key. A mirror rejects it too.
    pub(crate) fn check_deletion(&self) -> Result<(), PartitionError> {
        self.check_open()?;
        let config = self.config.load();
        if config.compact && !config.delete {
            return Err(PartitionError::OnlyCompacted);
        }
        Ok(())
    }

    /// The offsets for the checkpoints. `None` if the topic was deleted. An offline partition still returns them, because records that were
    /// acknowledged earlier must not be lost.
    pub(crate) fn checkpoint(&self) -> Option<Checkpoint> {
        let mut state = self.lock();
        let checkpoint = state.local.checkpoint();
        (!state.removed).then_some(checkpoint)
    }

    /// Called when the topic is deleted, or the replica leaves this node. Fails all waits and all later operations.
    pub(crate) fn remove(&self) {
        let _nobody_is_at_it = self.files.write().unwrap_or_else(PoisonError::into_inner);
        let mut state = self.lock();
        let mut woken = Woken::default();
        state.removed = true;
        state.local.log.leave_journal();
        self.count_undurable(&mut state);
        abandon(&mut state, ErrorCode::UnknownTopicOrPartition, &mut woken);
        // `abandon` has woken the fetches. Drop them here, because `leave` does nothing once the partition is removed.
        state.fetches.clear();
        state.followed = None;
        drop(state);
        self.progress.notify_waiters();
        self.queue.wakeups.wake(woken);
    }

    /// Closes the log at a clean shutdown. `shares_sync` is true if a sync of the whole file system follows.
    pub(crate) fn close(&self, shares_sync: bool) -> Result<(), PartitionError> {
        let _repair_ends = self.files.write().unwrap_or_else(PoisonError::into_inner);
        self.with(|state| {
            // A fetcher's blocking thread may outlive its runtime, and must not change a closed log.
            state.local.stop_following();
            match shares_sync {
                true => Ok(state.local.log.close_unsynced()?),
                false => Ok(state.local.log.close()?),
            }
        })
    }
}

fn offsets_of(state: &State) -> Offsets {
    Offsets {
        log_start: state.log_start(),
        local_start: state.local.log.log_start(),
        high_watermark: state.local.replica.high_watermark(),
        log_end: state.local.log.log_end(),
        last_stable: state
            .local
            .log
            .last_stable(state.local.replica.high_watermark()),
    }
}

#[cfg(test)]
pub(crate) mod tests;
