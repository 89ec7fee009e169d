//! The traffic of a partition.

use std::sync::atomic::AtomicU64;

use super::{add, of};

/// An amount of records, and the size of their batches.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Volume {
    pub(crate) records: u64,
    pub(crate) bytes: u64,
}

impl Volume {
    /// Counts offsets, because batches stay unopened. So a fetch also counts transaction markers, and records that compaction removed.
    pub(crate) fn new(offsets: std::ops::Range<i64>, bytes: usize) -> Self {
        Self {
            records: u64::try_from(offsets.end.saturating_sub(offsets.start)).unwrap_or(0),
            bytes: u64::try_from(bytes).unwrap_or(0),
        }
    }
}

impl std::ops::AddAssign for Volume {
    fn add_assign(&mut self, more: Self) {
        self.records = self.records.saturating_add(more.records);
        self.bytes = self.bytes.saturating_add(more.bytes);
    }
}

/// Counts the appends to a partition, or the fetches from it. A scrape reads it without the partition's lock.
#[derive(Debug, Default)]
pub(crate) struct Meter {
    operations: AtomicU64,
    records: AtomicU64,
    bytes: AtomicU64,
}

impl Meter {
    pub(crate) fn count(&self, volume: Volume) {
        add(&self.operations, 1);
        if volume.bytes > 0 {
            add(&self.records, volume.records);
            add(&self.bytes, volume.bytes);
        }
    }

    pub(crate) fn operations(&self) -> u64 {
        of(&self.operations)
    }

    pub(crate) fn volume(&self) -> Volume {
        Volume {
            records: of(&self.records),
            bytes: of(&self.bytes),
        }
    }
}
