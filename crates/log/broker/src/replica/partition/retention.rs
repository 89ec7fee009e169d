//! Deletes the expired segments of a partition, as far as [holds](crate::observe::holds) allow.

use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError};

use mainstem_stdx::lock;

use super::{Partition, PartitionError, State};
use crate::observe::holds::ExpiredRecords;

impl Partition {
    pub(crate) fn set_retention_yields(&self, yields: bool) {
        self.retention_yields.store(yields, Ordering::Relaxed);
    }

    pub(crate) fn retention_yields(&self) -> bool {
        self.retention_yields.load(Ordering::Relaxed)
    }

    /// A hold counts only against age. It leaves the local part of a tiered log alone, because the bucket has those records.
    fn retirable_end(&self, state: &State, first_held: i64) -> i64 {
        let upto = state.unpinned_end();
        match self.retention_yields() && state.tier.is_none() {
            true => upto.min(first_held.max(state.local.log.first_retained(i64::MIN, upto))),
            false => upto,
        }
    }

    /// Whether retention would delete segments now.
    pub(crate) fn has_retired(&self, now_ms: i64, first_held: i64) -> bool {
        let has_some = self.with(|state| {
            state.follow_tier_start();
            let upto = self.retirable_end(state, first_held);
            Ok(state.local.log.has_removable_segments(now_ms, upto))
        });
        has_some.unwrap_or(false)
    }

    /// Removes expired segments from the log and deletes their files.
    pub(crate) fn retire(
        self: &Arc<Self>,
        now_ms: i64,
        first_held: i64,
    ) -> Result<std::io::Result<()>, PartitionError> {
        let _deletion_waits = self.files.read().unwrap_or_else(PoisonError::into_inner);
        let _compaction_waits = lock(&self.removal);
        let removed = self.with(|state| {
            let upto = self.retirable_end(state, first_held);
            Ok(state.local.log.apply_retention(now_ms, upto)?)
        })?;
        self.sync_soon();
        Ok(removed.remove())
    }

    /// What retention would delete without holds.
    #[allow(clippy::cast_precision_loss, reason = "the size is an estimate")]
    pub(crate) fn expired(&self, now_ms: i64) -> Option<ExpiredRecords> {
        let found = self.with(|state| {
            let log = &state.local.log;
            Ok(ExpiredRecords {
                topic: self.topic.clone(),
                index: self.index,
                offsets: log.log_start()..log.first_retained(now_ms, state.unpinned_end()),
                bytes_per_offset: log.size_bytes() as f64
                    / (log.log_end() - log.log_start()).max(1) as f64,
            })
        });
        found.ok().filter(|it| !it.offsets.is_empty())
    }
}
