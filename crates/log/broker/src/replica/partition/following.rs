//! A follower's side of replication: it appends what its leader sent, and cuts off what the leader lacks.

use std::io;
use std::sync::{Arc, PoisonError};

use bytes::Bytes;
use mainstem_replication::{Fetch, FollowerPosition, FollowerRepair, Mismatch};
use mainstem_storage::{TruncatedTail, TruncatedTailFile, ValidBatch, validate_fetched};

use super::waits::wake_fetches;
use super::{Durability, Partition, PartitionError};
use crate::runtime::clock::now_ms;
use crate::runtime::wakeups::Woken;

impl Partition {
    /// Waits until the whole log is safe, because the leader counts everything below the position as stored.
    ///
    /// The flag is true while no checkpoint has the log start. The caller then awaits [`Self::start_storable`], writes the checkpoints, and calls
    /// [`Self::on_start_stored`]. Until then the leader hears an old log start, and may send consumers here for records that are gone.
    pub(crate) async fn position(
        self: &Arc<Self>,
        leader_epoch: i32,
    ) -> Result<(FollowerPosition, bool), PartitionError> {
        loop {
            let progress = self.progress.notified();
            let (position, enqueue) = self.with(|state| {
                if state
                    .followed
                    .is_none_or(|it| it.leader_epoch != leader_epoch)
                {
                    return Err(PartitionError::Outdated);
                }
                if state.local.log.failure().is_some() || !state.local.follows() {
                    return Err(PartitionError::Offline);
                }
                let mut position = state.local.position().filter(|_| !state.is_new);
                if let Some((position, stored)) = position.as_mut().zip(state.stored_start) {
                    position.log_start = position.log_start.min(stored);
                }
                // With `Durability::Disk`, each append is in the journal or has requested a flush.
                let must_ask = state.is_new || self.durability == Durability::PageCache;
                let must_ask = must_ask && position.is_none() && !state.queued;
                let position = position.map(|it| (it, state.stored_start.is_some()));
                Ok((position, must_ask && state.want_sync()))
            })?;
            if enqueue {
                self.queue.push(self.clone());
            }
            match position {
                Some(position) => return Ok(position),
                None => progress.await,
            }
        }
    }

    /// Appends the batches of a response, and takes the leader's high watermark. This may block.
    pub(crate) fn append_fetched(
        self: &Arc<Self>,
        sent: &Fetch,
        records: &Bytes,
        high_watermark: i64,
    ) -> Result<(), PartitionError> {
        let batches = validate_fetched(records, sent.leader_epoch)?;
        // A batch that begins below the end of an empty log replaces the log's files.
        let overlaps = |first: &&ValidBatch| first.header().base_offset < sent.offset;
        let first = batches.first().filter(overlaps);
        let _alone = first.map(|_| self.files.write().unwrap_or_else(PoisonError::into_inner));
        let (now_ms, mut enqueue, mut woken) = (now_ms(), false, Woken::default());
        let _watched = self.queue.watch.begin();
        let appended = self.with(|state| {
            let old_end = state.local.log.log_end();
            let appended = (state.local).append_fetched(sent, &batches, high_watermark, now_ms);
            enqueue = state.local.log.log_end() != old_end && self.on_appended(state);
            wake_fetches(state, &mut woken);
            Ok(appended?)
        });
        self.queue.wakeups.wake(woken);
        if enqueue {
            self.queue.push(self.clone());
        }
        appended.inspect_err(|error| self.log_failure(error))
    }

    /// Moves the log start towards the leader's.
    pub(crate) fn follow_log_start(
        self: &Arc<Self>,
        sent: &Fetch,
        leaders: i64,
    ) -> Result<(), PartitionError> {
        let has_moved = self.with(|state| {
            let (before, start) = (state.local.log.log_start(), leaders.min(state.start_max()));
            let has_moved = state.local.follow_log_start(sent, start)?;
            state.stored_start = state.stored_start.or(has_moved.then_some(before));
            Ok(has_moved)
        })?;
        if has_moved {
            self.sync_soon();
        }
        Ok(())
    }

    /// Notes that a checkpoint has this log start. The log start may have moved again meanwhile.
    pub(crate) fn on_start_stored(&self, start: i64) {
        let mut state = self.lock();
        state.stored_start = (start < state.local.log.log_start()).then_some(start);
    }

    /// Truncates or empties the log. This is a barrier, and blocks. `checkpoint` writes the checkpoints of the node.
    pub(crate) fn repair(
        &self,
        sent: &Fetch,
        mismatch: Mismatch,
        checkpoint: impl Fn() -> io::Result<()>,
    ) -> Result<(), PartitionError> {
        // Syncs, retention and each step of a compaction hold the read lock.
        let _alone = self.files.write().unwrap_or_else(PoisonError::into_inner);
        let Some(plan) = self.with(|state| Ok(state.local.begin_repair(sent, mismatch)?))? else {
            return Ok(());
        };
        if plan.needs_checkpoint
            && let Err(error) = checkpoint()
        {
            self.lock().local.cancel_repair();
            return Err(PartitionError::Checkpoint(error));
        }
        let kept = plan
            .ending
            .map(|it| it.and_then(|it| TruncatedTail::keep(it, now_ms())));
        let (before, new_end) = self.cut(sent)?;
        if let Some(kept) = kept {
            self.warn_of_cut(new_end..before.log_end, before.high_watermark, kept);
        }
        match plan.repair {
            // The log start has moved.
            FollowerRepair::RestartAt(_) => checkpoint().map_err(PartitionError::Checkpoint),
            FollowerRepair::TruncateTo(_) => Ok(()),
        }
    }

    /// Returns the offsets before the cut, and the new end. It flushes without the lock, for which the node's other tasks would wait.
    fn cut(&self, sent: &Fetch) -> Result<(super::Offsets, i64), PartitionError> {
        // Otherwise the log is offline, and the next step says so.
        if let Ok(ticket) = self.with(|state| Ok(state.local.log.last_ticket()?)) {
            match ticket.sync() {
                Ok(()) => _ = self.lock().local.log.on_synced(&ticket),
                Err(error) => self.fail_sync(&error),
            }
        }
        let (before, new_end, ticket) = self.with(|state| {
            let before = super::offsets_of(state);
            let cut = state.local.cut(sent, now_ms());
            self.count_undurable(state);
            Ok((before, state.local.log.log_end(), cut?))
        })?;
        if let Some(ticket) = ticket {
            let synced = ticket.sync();
            self.with(|state| {
                let ended = state.local.on_cut_synced(&ticket, synced);
                self.count_undurable(state);
                Ok(ended?)
            })?;
        }
        Ok((before, new_end))
    }

    fn warn_of_cut(
        &self,
        cut: std::ops::Range<i64>,
        high_watermark: i64,
        kept: io::Result<TruncatedTailFile>,
    ) {
        let (topic, partition, new_end, old_end) = (&self.topic, self.index, cut.start, cut.end);
        let kept = match kept {
            Ok(TruncatedTailFile {
                path,
                dropped_bytes: 0,
                ..
            }) => format!("they are kept in {}", path.display()),
            Ok(TruncatedTailFile { path, bytes, .. }) => {
                format!("their first {bytes} bytes are kept in {}", path.display())
            }
            Err(error) => format!("they can't be kept: {error}"),
        };
        // The high watermark may be from an old checkpoint, so the other records aren't known to be uncommitted.
        let records = if new_end < high_watermark {
            "committed records"
        } else {
            "records"
        };
        tracing::warn!(%topic, partition, old_end, new_end, "removed {records}, because the new leader lacks them; {kept}");
    }
}
