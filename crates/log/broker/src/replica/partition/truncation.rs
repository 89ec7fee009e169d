//! A replica's part in a [`Truncation`].

use std::io;
use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError};

use mainstem_link::Truncation;
use mainstem_storage::Failure;

use super::waits::release;
use super::{Partition, PartitionError};
use crate::runtime::clock::now_ms;
use crate::runtime::wakeups::Woken;

impl Partition {
    /// The epoch of its role, or -1.
    pub(crate) fn leader_epoch(&self) -> i32 {
        self.lock().local.replica.leader_epoch()
    }

    /// Returns true if the log still has batches that the truncation removes.
    pub(crate) fn note_truncation(&self, truncation: Truncation) -> bool {
        let mut state = self.lock();
        state.truncated_in = truncation.epoch;
        let log = &state.local.log;
        let newest = || Some(log.epochs().below(i64::MAX).last()?.0);
        // No replica appends in a later epoch before it has truncated.
        let is_older =
            (log.last_batch_epoch().or_else(newest)).is_some_and(|it| it < truncation.epoch);
        is_older && log.log_end() > truncation.offset
    }

    /// Takes the partition offline if it fails. This blocks. `checkpoint` writes the checkpoints of the node.
    pub(crate) fn truncate(&self, offset: i64, checkpoint: &dyn Fn() -> io::Result<()>) {
        let _alone = self.files.write().unwrap_or_else(PoisonError::into_inner);
        let steps = || {
            self.with(|state| Ok(state.local.begin_rewind(offset)?))?;
            checkpoint().map_err(PartitionError::Checkpoint)?;
            self.with(|state| {
                let rewound = state.local.finish_rewind(now_ms());
                self.count_undurable(state);
                Ok(rewound?)
            })?;
            checkpoint().map_err(PartitionError::Checkpoint)
        };
        let (topic, partition) = (&self.topic, self.index);
        match steps() {
            Ok(()) => tracing::info!(%topic, partition, offset, "truncated a mirror"),
            Err(error) => {
                tracing::error!(%topic, partition, %error, "can't truncate a mirror; the next start tries again");
                let mut woken = Woken::default();
                self.fail(&mut self.lock(), Failure::Sync, &error, &mut woken);
                self.queue.wakeups.wake(woken);
            }
        }
    }

    /// Starts a later epoch on a standalone node. Its appends stay, so producers still get their responses.
    pub(crate) fn lead_alone(self: &Arc<Self>, epoch: i32) {
        if self.led_epoch.load(Ordering::Acquire) < epoch {
            self.change_role(|state, woken| {
                state.local.lead_alone(epoch);
                self.led_epoch.store(epoch, Ordering::Release);
                release(state, state.local.replica.high_watermark(), woken);
            });
        }
    }

    /// See [`mainstem_link::RecoveryPoint::end_of`].
    pub(crate) fn limit_compaction(&self, end: i64) {
        self.lock().compaction_end = end;
    }
}
