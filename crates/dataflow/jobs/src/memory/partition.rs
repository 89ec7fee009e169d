//! A partition in memory.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;

use mainstem_client::Record;
use mainstem_client::cut::{MarkerKind, TransactionalBatch};

/// The records of a partition by offset. An offset without a visible record belongs to a marker, to an aborted transaction, or to a record that
/// compaction removed.
#[derive(Debug, Default)]
pub(super) struct Partition {
    start: i64,
    records: VecDeque<Option<Record>>,
    /// The offsets that compaction has removed.
    removed: BTreeSet<i64>,
    /// Those of [producers](super::producers). Each has one offset.
    transactional: Vec<TransactionalBatch>,
}

impl Partition {
    pub(super) fn start(&self) -> i64 {
        self.start
    }

    /// The log end offset.
    pub(super) fn end(&self) -> i64 {
        self.start + i64::try_from(self.records.len()).unwrap_or(i64::MAX)
    }

    pub(super) fn push(&mut self, record: Option<Record>) {
        self.records.push_back(record);
    }

    /// Says that the next offset belongs to a transaction. An abort hides its records.
    pub(super) fn note_transactional(&mut self, producer: i64, marker: Option<MarkerKind>) {
        let own = (self.transactional.iter().rev()).filter(|it| it.producer == producer);
        let aborted = own.take_while(|it| it.marker.is_none() && marker == Some(MarkerKind::Abort));
        for at in aborted.filter_map(|it| usize::try_from(it.offsets.start - self.start).ok()) {
            self.records[at] = None;
        }
        let offsets = self.end()..self.end() + 1;
        self.transactional.push(TransactionalBatch {
            producer,
            offsets,
            marker,
        });
    }

    pub(super) fn transactional(&self, range: Range<i64>) -> &[TransactionalBatch] {
        let index = |offset| (self.transactional).partition_point(|it| it.offsets.start < offset);
        &self.transactional[index(range.start)..index(range.end)]
    }

    /// Up to `max` visible records in a range, and the offset to continue at.
    pub(super) fn read(&self, range: Range<i64>, max: usize) -> (Vec<Record>, i64) {
        let skipped = usize::try_from(range.start - self.start).unwrap_or(0);
        let mut next = range.start.max(self.start);
        let mut found = Vec::new();
        for record in self.records.range(skipped.min(self.records.len())..) {
            if found.len() >= max || next >= range.end {
                break;
            }
            found.extend(record.clone());
            next += 1;
        }
        (found, next)
    }

    /// The offset after the last one in a range that compaction has removed.
    pub(super) fn gap_in(&self, range: Range<i64>) -> Option<i64> {
        self.removed.range(range).next_back().map(|last| last + 1)
    }

    pub(super) fn delete_before(&mut self, offset: i64) {
        while self.start < offset && self.records.pop_front().is_some() {
            self.start += 1;
        }
    }

    pub(super) fn compact(&mut self) {
        let mut seen = BTreeSet::new();
        for slot in self.records.iter_mut().rev() {
            let key = slot.as_ref().and_then(|record| record.key.clone());
            if key.is_some_and(|key| !seen.insert(key)) {
                self.removed.extend(slot.take().map(|record| record.offset));
            }
        }
    }
}
