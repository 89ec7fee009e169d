//! A partition that this node leads: its log, its high watermark, and the requests that wait for it.
//!
//! Invariants:
//! - `high_watermark <= log end`. With [`Durability::Disk`] it also stays at or below the durable end, so nobody reads a record that a power cut
//!   could remove.
//! - The lock is held for short synchronous sections only. After a panic inside, the partition stays offline on purpose.
//! - At most one sync of a partition runs at a time. Records appended meanwhile wait for the next sync.
//! - After a failed sync or a panic under the lock, nothing more is synced or committed. The log keeps this state, see [`Failure`].

mod compaction;
mod contracts;
mod error;
mod produced;
mod reads;
mod syncs;
mod transactions;
mod unread;
mod waits;

pub(crate) use compaction::{Pass, PassError};
pub(crate) use error::{Lack, PartitionError};
pub(crate) use produced::RejectedRecords;
pub(crate) use reads::{FetchedBatches, ForDisk, Isolation, written_ms};
pub(crate) use transactions::{Conditions, Marker};

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::time::Instant;

use arc_swap::{ArcSwap, ArcSwapOption};
use bytes::Bytes;
use mainstem_metadata::config::Contract;
use mainstem_protocol::{ErrorCode, Str, Uuid};
use mainstem_stdx::{OffsetWaiters, lock};
use mainstem_storage::validate_internal;
use mainstem_storage::{AppendError, Appended, Failure, Log, LogConfig, LogError, ProducerEntry};

use crate::clock::now_ms;
use crate::config::Durability;
use crate::descriptors::patiently;
use crate::limits::COMMIT_WAITS_LOOK;
use crate::metrics::{Meter, Volume};
use crate::sync::SyncQueue;
use crate::wakeups::{Committed, FetchWait, RuntimeId, Woken};
use compaction::Compactable;
use waits::{abandon, advance};

#[derive(Debug)]
struct State {
    log: Log,
    high_watermark: i64,
    committed: OffsetWaiters<(RuntimeId, Committed)>,
    /// Once `committed` has this many entries, those of disconnected clients are removed.
    look_at: usize,
    fetches: Vec<Arc<FetchWait>>,
    /// In the sync queue, or being synced.
    queued: bool,
    /// Something was appended or changed since the last sync began.
    dirty: bool,
    /// The topic was deleted.
    removed: bool,
    /// When the last sync succeeded, or when the log was opened.
    synced_ms: i64,
    compactable: Compactable,
}

impl State {
    /// Requests a sync. Returns true if the caller must put the partition in the sync queue.
    fn want_sync(&mut self) -> bool {
        self.dirty = true;
        !std::mem::replace(&mut self.queued, true)
    }

    /// False once a sync failed or the code panicked: then nothing more is synced or committed.
    fn can_sync(&self) -> bool {
        self.log.failure() < Some(Failure::Sync)
    }
}

#[derive(Debug)]
pub(crate) struct Partition {
    pub(crate) topic: Str,
    pub(crate) topic_id: Uuid,
    pub(crate) index: i32,
    pub(crate) leader_epoch: i32,
    config: ArcSwap<LogConfig>,
    contract: ArcSwapOption<Contract>,
    violations: AtomicU64,
    durability: Durability,
    queue: Arc<SyncQueue>,
    pub(crate) appended: Meter,
    pub(crate) fetched: Meter,
    /// Read-locked while files are accessed by name without holding `state`. Lock it before `state`. Deleting the topic takes the write lock, because
    /// a new topic with the same name would use the same file names.
    files: RwLock<()>,
    /// Held while segments are removed or replaced. Lock it between `files` and `state`.
    removal: Mutex<()>,
    state: Mutex<State>,
    /// How often compaction has replaced segments.
    swaps: AtomicU64,
}

/// Offsets that a response reports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Offsets {
    pub(crate) log_start: i64,
    pub(crate) high_watermark: i64,
    pub(crate) log_end: i64,
    /// Every transaction below this offset has ended.
    pub(crate) last_stable: i64,
}

/// Offsets of a partition that survive a restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Checkpoint {
    pub(crate) log_start: i64,
    pub(crate) durable_end: i64,
    pub(crate) high_watermark: i64,
    /// Everything below this offset is compacted.
    pub(crate) compacted_to: i64,
}

impl Partition {
    pub(crate) fn new(
        name: (Str, Uuid, i32),
        leader_epoch: i32,
        mut log: Log,
        durability: Durability,
        queue: Arc<SyncQueue>,
    ) -> Self {
        let (topic, topic_id, index) = name;
        // With `Disk`, records after the durable end may exist only in the page cache. They become visible after the next sync.
        let high_watermark = match durability {
            Durability::Disk => log.durable_end(),
            Durability::PageCache => log.log_end(),
        };
        log.on_committed(high_watermark);
        Self {
            topic,
            topic_id,
            index,
            leader_epoch,
            config: ArcSwap::from_pointee(log.config().clone()),
            contract: ArcSwapOption::empty(),
            violations: AtomicU64::new(0),
            durability,
            queue,
            appended: Meter::default(),
            fetched: Meter::default(),
            files: RwLock::new(()),
            removal: Mutex::new(()),
            swaps: AtomicU64::new(0),
            state: Mutex::new(State {
                log,
                high_watermark,
                committed: OffsetWaiters::default(),
                look_at: COMMIT_WAITS_LOOK,
                fetches: Vec::new(),
                queued: false,
                dirty: false,
                removed: false,
                synced_ms: now_ms(),
                compactable: Compactable::default(),
            }),
        }
    }

    fn with<R>(
        &self,
        section: impl FnOnce(&mut State) -> Result<R, PartitionError>,
    ) -> Result<R, PartitionError> {
        let mut state = self.lock();
        if state.log.failure() == Some(Failure::Panic) {
            return Err(PartitionError::Offline);
        }
        if state.removed {
            return Err(PartitionError::Deleted);
        }
        section(&mut state)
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
        state.log.fail(failure, cause);
        if could_sync {
            self.forget_undurable(state);
            abandon(state, ErrorCode::KafkaStorageError, woken);
        }
    }

    /// Stops counting bytes that no running sync covers: they will never be synced.
    fn forget_undurable(&self, state: &mut State) {
        if self.durability == Durability::Disk {
            let unsynced = state.log.sync_ticket().bytes();
            self.queue.remove_undurable(unsynced);
        }
    }

    /// Appends a batch that this node built, such as a group's committed offsets.
    pub(crate) fn append_internal(
        self: &Arc<Self>,
        batch: Bytes,
        conditions: Conditions,
    ) -> Result<(Appended, i64), PartitionError> {
        let batch = validate_internal(batch, conditions.transaction_version)?;
        let batch = batch.verified(conditions.verification);
        // Retry if descriptors ran out: a failed append would end the coordinator's role. Clients retry their own batches.
        let appended = patiently(|| self.append(&batch, now_ms()));
        if let Err(error) = &appended
            && error.lacks() == Some(Lack::Room)
            && let Some(more) = self.queue.warnings.permit(Instant::now())
        {
            let (topic, error) = (&self.topic, error.to_string());
            tracing::warn!(%topic, partition = self.index, error, more, "the disk is full, even for the node's own records");
        }
        appended
    }

    pub(crate) fn append(
        self: &Arc<Self>,
        batch: &mainstem_storage::ValidBatch,
        now_ms: i64,
    ) -> Result<(Appended, i64), PartitionError> {
        let epoch = self.leader_epoch;
        let mut woken = Woken::default();
        let (appended, log_start, enqueue) = self.with(|state| {
            let appended = state
                .log
                .append_as_leader(batch, epoch, now_ms)
                .map_err(PartitionError::from)
                .inspect_err(|error| self.log_failure(error))?;
            let log_start = state.log.log_start();
            if appended.duplicate {
                return Ok((appended, log_start, false));
            }
            if !batch.is_marker() {
                let offsets = appended.first..appended.last + 1;
                self.appended.count(Volume::new(offsets, batch.len()));
            }
            let wants_sync = match self.durability {
                Durability::Disk => {
                    self.queue.add_undurable(batch.len());
                    true
                }
                Durability::PageCache => {
                    advance(state, self.visible_end(state), &mut woken);
                    state.log.has_unsynced_files() || state.high_watermark < state.log.log_end()
                }
            };
            Ok((appended, log_start, wants_sync && state.want_sync()))
        })?;
        if enqueue {
            self.queue.push(self.clone());
        }
        self.queue.wakeups.wake(woken);
        Ok((appended, log_start))
    }

    /// The first offset that consumers can't read yet: the log end if the page cache is enough and fewer than `flush.messages` records are unsynced,
    /// otherwise the durable end.
    fn visible_end(&self, state: &State) -> i64 {
        let (end, durable_end) = (state.log.log_end(), state.log.durable_end());
        let is_enough = match self.durability {
            Durability::Disk => false,
            Durability::PageCache => end - durable_end < state.log.config().flush_messages,
        };
        if is_enough { end } else { durable_end }
    }

    /// Logs why a batch was not appended, unless the client sent a wrong sequence or the disk is full.
    fn log_failure(&self, error: &PartitionError) {
        if error.lacks() == Some(Lack::Descriptor)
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
        let is_writable = self.with(|state| Ok(state.log.failure().is_none()));
        is_writable.unwrap_or(false)
    }

    /// Calls `view` with the id and the state of each producer.
    pub(crate) fn producers<T>(
        &self,
        view: impl Fn(i64, &ProducerEntry) -> T,
    ) -> Result<Vec<T>, PartitionError> {
        self.with(|state| {
            let all = state.log.producers();
            Ok(all.map(|(id, entry)| view(id, entry)).collect())
        })
    }

    pub(crate) fn size_bytes(&self) -> u64 {
        self.with(|state| Ok(state.log.size_bytes())).unwrap_or(0)
    }

    pub(crate) fn set_config(&self, config: LogConfig) {
        self.config.store(Arc::new(config.clone()));
        let _ = self.with(|state| {
            state.log.set_config(config);
            state.forgive_bad_segment();
            Ok(())
        });
    }

    /// Whether retention would delete segments now.
    pub(crate) fn has_retired(&self, now_ms: i64) -> bool {
        let has_some = self.with(|state| {
            let upto = state.high_watermark;
            Ok(state.log.has_removable_segments(now_ms, upto))
        });
        has_some.unwrap_or(false)
    }

    /// Drops the state of producers that have been idle for too long.
    pub(crate) fn expire_producers(&self, now_ms: i64) {
        let _ = self.with(|state| {
            state.log.expire_producers(now_ms);
            Ok(())
        });
    }

    /// Removes expired segments from the log and deletes their files.
    pub(crate) fn retire(
        self: &Arc<Self>,
        now_ms: i64,
    ) -> Result<std::io::Result<()>, PartitionError> {
        let _deletion_waits = self.files.read().unwrap_or_else(PoisonError::into_inner);
        let _compaction_waits = lock(&self.removal);
        let removed = self.with(|state| {
            let upto = state.high_watermark;
            Ok(state.log.apply_retention(now_ms, upto)?)
        })?;
        self.sync_soon();
        Ok(removed.remove())
    }

    /// Rejects DeleteRecords if `cleanup.policy` is only `compact`, as Apache Kafka does: such a topic keeps the last record of each key.
    pub(crate) fn check_deletion(&self) -> Result<(), PartitionError> {
        let config = self.config.load();
        if config.compact && !config.delete {
            return Err(PartitionError::OnlyCompacted);
        }
        Ok(())
    }

    /// Moves the log start offset (DeleteRecords); -1 means the high watermark. Returns the new log start offset.
    pub(crate) fn delete_records(self: &Arc<Self>, offset: i64) -> Result<i64, PartitionError> {
        self.check_deletion()?;
        let start = self.with(|state| {
            let upto = state.high_watermark;
            let offset = if offset == -1 { upto } else { offset };
            state.log.move_log_start(offset, upto)?;
            Ok(state.log.log_start())
        })?;
        self.sync_soon();
        Ok(start)
    }

    /// The offsets for the checkpoints. `None` if the topic was deleted. An offline partition still returns them, because records that were
    /// acknowledged earlier must not be lost.
    pub(crate) fn checkpoint(&self) -> Option<Checkpoint> {
        let state = self.lock();
        (!state.removed).then(|| Checkpoint {
            log_start: state.log.log_start(),
            durable_end: state.log.durable_end(),
            high_watermark: state.high_watermark,
            compacted_to: state.log.compacted_to(),
        })
    }

    /// Called when the topic is deleted. Fails all waits and all later operations.
    pub(crate) fn remove(&self) {
        let _nobody_is_at_it = self.files.write().unwrap_or_else(PoisonError::into_inner);
        let mut state = self.lock();
        let mut woken = Woken::default();
        state.removed = true;
        self.forget_undurable(&mut state);
        abandon(&mut state, ErrorCode::UnknownTopicOrPartition, &mut woken);
        // `abandon` has woken the fetches. Drop them here, because `leave` does nothing once the partition is removed.
        state.fetches.clear();
        drop(state);
        self.queue.wakeups.wake(woken);
    }

    /// Closes the log at a clean shutdown.
    pub(crate) fn close(&self) -> Result<(), PartitionError> {
        self.with(|state| Ok(state.log.close()?))
    }
}

fn offsets_of(state: &State) -> Offsets {
    Offsets {
        log_start: state.log.log_start(),
        high_watermark: state.high_watermark,
        log_end: state.log.log_end(),
        last_stable: state.log.last_stable(state.high_watermark),
    }
}

#[cfg(test)]
pub(crate) mod tests;
