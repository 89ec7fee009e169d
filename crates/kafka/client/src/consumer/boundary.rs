//! Finds the offsets of a partition between transactions.
//!
//! Example: records 0 and 1 belong to a transaction whose marker is at offset 2. After record 0, the boundary is still 0. After the marker it
//! is 3.

use std::collections::BTreeSet;

use mainstem_protocol::batch::BatchHeader;

/// How far a partition was read in whole transactions.
#[derive(Debug)]
pub(super) struct Boundary {
    /// Producers with a transaction whose marker wasn't read yet.
    open: BTreeSet<i64>,
    offset: i64,
}

impl Boundary {
    /// Reading starts at this offset.
    pub(super) fn new(offset: i64) -> Self {
        Self {
            open: BTreeSet::new(),
            offset,
        }
    }

    /// Everything before this offset belongs to no transaction, or to one that was read to its end.
    pub(super) fn offset(&self) -> i64 {
        self.offset
    }

    /// Takes note of a batch. Batches without visible records may have lost their marker to compaction, so they don't count.
    pub(super) fn pass(&mut self, header: &BatchHeader, has_records: bool) {
        if header.attributes.is_control() {
            self.open.remove(&header.producer_id);
        } else if has_records && header.attributes.is_transactional() {
            self.open.insert(header.producer_id);
        }
        if self.open.is_empty() {
            self.offset = self.offset.max(header.next_offset());
        }
    }
}
