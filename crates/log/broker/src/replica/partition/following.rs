//! A follower's side of replication: it appends what its leader sent, and cuts off what the leader lacks.
//!
//! Invariants:
//! - A response changes the log only if role and log are still those of its request.
//! - No checkpoint on disk names an offset above a cut when it begins. Recovery would report lost records, or trust bytes that were never synced.

use std::io;
use std::sync::{Arc, PoisonError};

use bytes::Bytes;
use mainstem_replication::{EpochEnd, Fetch, Repair};
use mainstem_storage::{ValidBatch, validate_fetched};

use super::waits::wake_fetches;
use super::{Durability, Partition, PartitionError, State, ends_of};
use crate::runtime::clock::now_ms;
use crate::runtime::wakeups::Woken;

/// What a follower's Fetch says about its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Position {
    pub(crate) fetch: Fetch,
    pub(crate) log_start: i64,
}

/// Why a follower can't continue at its log end.
#[derive(Clone, Debug)]
pub(crate) enum Mismatch {
    Diverging(EpochEnd),
    /// The leader's log start and log end.
    OutOfRange(std::ops::Range<i64>),
}

impl Partition {
    /// Waits until the whole log is safe, because the leader counts everything below the position as stored.
    pub(crate) async fn position(
        self: &Arc<Self>,
        leader_epoch: i32,
    ) -> Result<Position, PartitionError> {
        loop {
            let progress = self.progress.notified();
            let (position, enqueue) = self.with(|state| {
                if state
                    .followed
                    .is_none_or(|it| it.leader_epoch != leader_epoch)
                {
                    return Err(PartitionError::Outdated);
                }
                if state.log.failure().is_some() {
                    return Err(PartitionError::Offline);
                }
                let log = &state.log;
                let ends = ends_of(log, self.durability);
                let fetch = state.replica.fetch(&ends, log.last_batch_epoch());
                let position = fetch.filter(|_| !state.is_new).map(|fetch| Position {
                    fetch,
                    log_start: ends.log_start,
                });
                // With `Durability::Disk`, each append is in the journal or has requested a flush.
                let must_ask = state.is_new || self.durability == Durability::PageCache;
                let must_ask = must_ask && position.is_none() && !state.queued;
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
            self.check_awaited(state, sent)?;
            for batch in &batches {
                state.log.append_as_follower(batch, now_ms)?;
                enqueue |= self.on_appended(state);
            }
            let ends = ends_of(&state.log, self.durability);
            state.replica.on_fetched(high_watermark, &ends);
            state.log.on_committed(state.replica.high_watermark());
            wake_fetches(state, &mut woken);
            Ok(())
        });
        self.queue.wakeups.wake(woken);
        if enqueue {
            self.queue.push(self.clone());
        }
        appended.inspect_err(|error| self.log_failure(error))
    }

    /// Moves the log start towards the leader's. Returns true if it has moved. The caller then awaits [`Self::start_storable`], and
    /// writes the checkpoints.
    pub(crate) fn follow_log_start(
        self: &Arc<Self>,
        sent: &Fetch,
        leaders: i64,
    ) -> Result<bool, PartitionError> {
        let has_moved = self.with(|state| {
            self.check_awaited(state, sent)?;
            let (before, upto) = (state.log.log_start(), state.replica.high_watermark());
            state.log.move_log_start(leaders.min(upto), upto)?;
            Ok(state.log.log_start() > before)
        })?;
        if has_moved {
            self.sync_soon();
        }
        Ok(has_moved)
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
        let planned = self.with(|state| {
            self.check_awaited(state, sent)?;
            if let Some(repair) = self.plan(state, mismatch) {
                let ceiling = repair.ceiling(|offset| state.log.end_before(offset))?;
                state.repair = Some((repair, ceiling));
            }
            Ok(state.repair)
        })?;
        let Some((repair, ceiling)) = planned else {
            return Ok(());
        };
        let lowered = self.lower_checkpoints(ceiling, &checkpoint);
        let repaired = lowered.and_then(|()| self.with(|state| self.cut(state, sent, repair)));
        self.lock().repair = None;
        repaired?;
        match repair {
            // The log start has moved.
            Repair::RestartAt(_) => checkpoint().map_err(PartitionError::Checkpoint),
            Repair::TruncateTo(_) => Ok(()),
        }
    }

    fn plan(&self, state: &State, mismatch: Mismatch) -> Option<Repair> {
        let ends = ends_of(&state.log, self.durability);
        match mismatch {
            Mismatch::OutOfRange(leaders) => Repair::of_range(leaders, &ends),
            Mismatch::Diverging(leaders) => {
                let own = state.log.epochs().end_of(leaders.epoch, ends.log_end);
                let own = own.map(|(epoch, end)| EpochEnd { epoch, end });
                Some(Repair::of_divergence(leaders, own, &ends))
            }
        }
    }

    fn lower_checkpoints(
        &self,
        ceiling: i64,
        checkpoint: impl Fn() -> io::Result<()>,
    ) -> Result<(), PartitionError> {
        // The checkpoints are usually older than the tail that is cut, so a failover doesn't wait for them.
        if self.lock().checkpointed > ceiling {
            checkpoint().map_err(PartitionError::Checkpoint)?;
            self.lock().checkpointed = ceiling;
        }
        Ok(())
    }

    fn cut(&self, state: &mut State, sent: &Fetch, repair: Repair) -> Result<(), PartitionError> {
        if !self.is_awaited(state, sent) {
            return Err(PartitionError::Outdated);
        }
        let old_end = state.log.log_end();
        let cut = match repair {
            Repair::TruncateTo(offset) => state.log.truncate_to(offset, now_ms()),
            Repair::RestartAt(offset) => state.log.restart_at(offset, now_ms()),
        };
        self.count_undurable(state);
        cut?;
        let ends = ends_of(&state.log, self.durability);
        let (topic, partition, new_end) = (&self.topic, self.index, ends.log_end);
        if new_end < state.replica.high_watermark() {
            tracing::warn!(%topic, partition, old_end, new_end, "removed committed records, because the new leader lacks them");
        } else {
            tracing::debug!(%topic, partition, old_end, new_end, "moved the log end to follow the leader");
        }
        state.replica.on_repaired(&ends);
        Ok(())
    }

    fn check_awaited(&self, state: &State, sent: &Fetch) -> Result<(), PartitionError> {
        match state.repair.is_none() && self.is_awaited(state, sent) {
            true => Ok(()),
            false => Err(PartitionError::Outdated),
        }
    }

    fn is_awaited(&self, state: &State, sent: &Fetch) -> bool {
        let (log, ends) = (&state.log, ends_of(&state.log, self.durability));
        !state.is_closed && state.replica.awaits(sent, &ends, log.last_batch_epoch())
    }
}
