//! Compacts the log of a partition, in steps. `crate::data_dir::compaction` chooses the partition and the pace.

use std::io::ErrorKind;
use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError};

use mainstem_metadata::is_internal;
use mainstem_stdx::lock;
use mainstem_storage::{
    Compaction, CompactionError, CompactionLimits, CompactionStats, CompactionStep, Failure,
    Replacement,
};

use super::{Partition, PartitionError, State};

/// Whether a pass over the log can begin.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Compactable {
    #[default]
    Yes,
    /// The last pass failed, but another one may succeed.
    Again,
    /// Another pass is running.
    Later,
    /// The segment with this base offset can't be compacted, so every pass would fail there. In Apache Kafka, only a restart ends this state. Here, the
    /// next pass may also begin once retention has removed the segment, or the topic has a new configuration.
    Bad(i64),
}

impl State {
    /// True if a segment keeps the log from being compacted.
    fn has_bad_segment(&self) -> bool {
        matches!(self.compactable, Compactable::Bad(segment) if segment >= self.local.log.first_segment())
    }

    fn compactable_end(&self) -> i64 {
        self.local.replica.high_watermark().min(self.compaction_end)
    }

    /// Tries again after a new configuration, which may allow larger records, for example.
    pub(super) fn forgive_bad_segment(&mut self) {
        if let Compactable::Bad(_) = self.compactable {
            self.compactable = Compactable::Again;
        }
    }
}

/// How much a log needs a pass. The highest value goes first.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
pub(crate) struct Need {
    /// False after a pass that failed. Otherwise a log on a bad disk could keep all others from being compacted.
    is_healthy: bool,
    is_internal: bool,
    dirty_ratio: f64,
}

/// Why a pass ended early.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PassError {
    #[error(transparent)]
    Partition(#[from] PartitionError),
    #[error(transparent)]
    Compaction(#[from] CompactionError),
    #[error("retention removed segments during the pass")]
    Outdated,
    #[error("the topic isn't compacted any more")]
    NotCompacted,
}

/// A pass over the log of a partition. No other pass begins before this one is dropped.
#[derive(Debug)]
pub(crate) struct Pass {
    pub(crate) partition: Arc<Partition>,
    compaction: Compaction,
}

impl Partition {
    /// Closes the active segment after `max.compaction.lag.ms`, so that a topic without writes is compacted too. This blocks.
    pub(crate) fn close_overdue_segment(self: &Arc<Self>, now_ms: i64) {
        if !self.config.load().compact {
            return;
        }
        let closed = self.with(|state| {
            let is_online = state.local.log.failure().is_none() && state.local.follows();
            Ok(is_online && state.local.log.close_overdue_segment(now_ms)?)
        });
        match closed {
            Ok(true) => self.sync_soon(),
            Ok(false) | Err(PartitionError::Deleted | PartitionError::Offline) => {}
            Err(error) if error.lacks().is_some() => {} // the next round tries again
            Err(error) => {
                tracing::error!(topic = %self.topic, partition = self.index, %error, "can't close a segment for compaction");
            }
        }
    }

    /// `None` if the log shouldn't be compacted now.
    pub(crate) fn compaction_need(&self, now_ms: i64) -> Option<Need> {
        if !self.config.load().compact {
            return None;
        }
        let need = self.with(|state| {
            let is_healthy = state.compactable == Compactable::Yes;
            let is_ready = state.compactable != Compactable::Later
                && !state.has_bad_segment()
                && state.pin.strong_count() == 0;
            let dirt = state.local.log.dirt(state.compactable_end(), now_ms);
            let is_due =
                dirt.is_due(state.local.log.config()) && state.local.log.failure().is_none();
            Ok((is_ready && is_due).then(|| Need {
                is_healthy,
                is_internal: is_internal(&self.topic),
                dirty_ratio: dirt.ratio(),
            }))
        });
        need.ok().flatten()
    }

    pub(crate) fn begin_pass(
        self: &Arc<Self>,
        limits: CompactionLimits,
        now_ms: i64,
    ) -> Result<Pass, PartitionError> {
        let compaction = self.with(|state| {
            state.compactable = Compactable::Later;
            // A backup may have taken its cut since the log was chosen.
            let cut = state.pin.upgrade().map_or(i64::MAX, |it| it.offsets.end);
            let dirt = state
                .local
                .log
                .dirt(state.compactable_end().min(cut), now_ms);
            Ok(state.local.log.begin_compaction(&dirt, limits, now_ms))
        })?;
        Ok(Pass {
            partition: self.clone(),
            compaction,
        })
    }

    pub(crate) fn is_compacted(&self) -> bool {
        self.config.load().compact
    }

    /// Everything below this offset is compacted.
    pub(crate) fn compacted_to(&self) -> i64 {
        self.with(|state| Ok(state.local.log.compacted_to()))
            .unwrap_or(0)
    }

    /// Takes the lowest [`Self::compacted_to`] of the other replicas.
    pub(crate) fn on_others_compacted(&self, below: i64, now_ms: i64) {
        let mut state = self.lock();
        if state.compactable != Compactable::Later {
            state.local.log.on_others_compacted(below, now_ms);
        }
    }

    /// True if a batch of the log can't be compacted.
    pub(crate) fn is_uncompactable(&self) -> bool {
        self.with(|state| Ok(state.has_bad_segment()))
            .unwrap_or(false)
    }

    /// Puts a rewritten segment in the place of the old ones. The caller holds `files`.
    fn swap(&self, replacement: Replacement) -> Result<(), PassError> {
        let _retention_waits = lock(&self.removal);
        if !self.with(|state| Ok(state.local.log.can_replace(&replacement)))? {
            replacement.discard().map_err(CompactionError::from)?;
            return Err(PassError::Outdated);
        }
        if let Err(error) = replacement.commit() {
            replacement
                .discard()
                .map_err(|error| self.fail_swap(error))?;
            return Err(CompactionError::from(error).into());
        }
        let replaced = self.with(|state| {
            let replaced = state.local.log.replace(replacement)?;
            self.swaps.fetch_add(1, Ordering::Release);
            Ok(replaced)
        })?;
        replaced.remove().map_err(|error| self.fail_swap(error))
    }

    /// Decides what the error of a pass means for the next ones.
    fn judge(&self, error: PassError, compaction: &Compaction) -> PassError {
        let PassError::Compaction(cause) = &error else {
            return error;
        };
        let is_gone =
            matches!(cause, CompactionError::Disk(cause) if cause.kind() == ErrorKind::NotFound);
        let bad_segment = cause.bad_segment().inspect(|base| self.suspect(*base));
        let mut state = self.lock();
        if is_gone && state.local.log.has_lost_segments(compaction) {
            return PassError::Outdated;
        }
        state.compactable = bad_segment.map_or(Compactable::Again, Compactable::Bad);
        error
    }

    /// Rejects further appends, because only the next start can repair the files.
    fn fail_swap(&self, error: std::io::Error) -> PassError {
        tracing::error!(topic = %self.topic, partition = self.index, %error, "can't replace a compacted segment; the partition rejects records until the node restarts");
        self.lock().local.log.fail(Failure::Write, &error);
        self.queue.note_failure();
        CompactionError::from(error).into()
    }
}

impl Pass {
    /// Does the next piece of work. Returns the number of bytes read and written, or `None` at the end of the pass.
    pub(crate) fn step(&mut self) -> Result<Option<u64>, PassError> {
        let partition = &*self.partition;
        let _deletion_waits = partition
            .files
            .read()
            .unwrap_or_else(PoisonError::into_inner);
        // If the topic was deleted, its file names may belong to a new topic.
        partition.with(|_| Ok(()))?;
        if !partition.config.load().compact {
            return Err(PassError::NotCompacted);
        }
        let stepped = match self.compaction.step() {
            Ok(CompactionStep::Worked(bytes)) => Ok(Some(bytes)),
            Ok(CompactionStep::Swap(replacement)) => partition.swap(*replacement).map(|()| Some(0)),
            Ok(CompactionStep::Done(compacted_to)) => {
                let done = partition.with(|state| {
                    state.local.log.on_compacted(compacted_to);
                    state.local.log.note_tombstones(&self.compaction);
                    Ok(None)
                });
                done.map_err(PassError::from)
            }
            Err(error) => Err(error.into()),
        };
        stepped.map_err(|error| partition.judge(error, &self.compaction))
    }

    pub(crate) fn stats(&self) -> CompactionStats {
        self.compaction.stats()
    }
}

impl Drop for Pass {
    fn drop(&mut self) {
        let partition = &*self.partition;
        let _deletion_waits = partition
            .files
            .read()
            .unwrap_or_else(PoisonError::into_inner);
        let is_there = partition.with(|state| {
            if state.compactable == Compactable::Later {
                state.compactable = Compactable::Yes;
            }
            Ok(())
        });
        if is_there.is_ok()
            && let Err(error) = self.compaction.discard()
        {
            tracing::warn!(topic = %partition.topic, %error, "can't remove an unfinished segment; the next start does it");
        }
    }
}
