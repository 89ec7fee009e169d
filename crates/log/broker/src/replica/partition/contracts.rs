//! The contract of a partition's topic, and what its enforcement needs from the partition.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use mainstem_metadata::config::Contract;
use mainstem_storage::{Appended, ValidBatch};

use super::{Leadership, Partition, PartitionError};

impl Partition {
    pub(crate) fn contract(&self) -> Option<Arc<Contract>> {
        self.contract.load_full()
    }

    pub(crate) fn set_contract(&self, contract: Option<Arc<Contract>>) {
        self.contract.store(contract);
    }

    /// Compaction would remove dead letters, and they would bypass a contract.
    pub(crate) fn takes_dead_letters(&self) -> bool {
        !self.config.load().compact && self.contract.load().is_none()
    }

    pub(crate) fn count_violations(&self, records: usize) {
        let records = u64::try_from(records).unwrap_or(0);
        self.violations.fetch_add(records, Ordering::Relaxed);
    }

    /// Records that violated the contract since the node started. `None` without a contract.
    pub(crate) fn violations(&self) -> Option<u64> {
        let count = self.violations.load(Ordering::Relaxed);
        self.contract.load().is_some().then_some(count)
    }
}

impl Leadership {
    /// The result of the first append, if the batch is a retry. Fails if the producer may not append it.
    pub(crate) fn find_duplicate(
        &self,
        batch: &ValidBatch,
    ) -> Result<Option<(Appended, i64)>, PartitionError> {
        self.with(|state| {
            let stored = state.local.log.find_duplicate(batch)?;
            Ok(stored.map(|stored| (stored, state.log_start())))
        })
    }
}
