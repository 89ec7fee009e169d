//! The transactions in the tail of one partition, which is the part after its last stable offset. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::OffsetRanges;

/// A batch of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionalBatch {
    /// The producer id.
    pub producer: i64,
    /// Its offsets.
    pub offsets: Range<i64>,
    /// `None` if it has records.
    pub marker: Option<MarkerKind>,
}

/// How a marker ends a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MarkerKind {
    /// It has the marker's timestamp.
    Commit(i64),
    /// The records don't count.
    Abort,
}

/// A committed transaction: its producer, and the timestamp of its markers.
pub(super) type CommitId = (i64, i64);

/// The records of one committed transaction in the tail.
#[derive(Debug)]
struct Committed {
    id: CommitId,
    batches: Vec<Range<i64>>,
}

#[derive(Debug, Default)]
pub(super) struct Tail {
    /// The next offset to read.
    pub(super) next: i64,
    /// The batches of each producer that have no marker yet.
    open: BTreeMap<i64, Vec<Range<i64>>>,
    /// The offsets of all transactions and markers.
    transactional: Vec<Range<i64>>,
    /// By their first offsets.
    committed: BTreeMap<i64, Committed>,
}

impl Tail {
    /// Drops what is before the last stable offset.
    pub(super) fn begin_at(&mut self, stable: i64) {
        if self.next <= stable {
            *self = Self::default();
        }
        self.next = self.next.max(stable);
        let is_left = |batches: &[Range<i64>]| batches.last().is_some_and(|it| it.end > stable);
        self.transactional.retain(|it| it.end > stable);
        self.open.retain(|_, batches| is_left(batches));
        self.committed.retain(|_, it| is_left(&it.batches));
    }

    pub(super) fn push(&mut self, batch: TransactionalBatch) {
        match self.transactional.last_mut() {
            Some(last) if last.end == batch.offsets.start => last.end = batch.offsets.end,
            _ => self.transactional.push(batch.offsets.clone()),
        }
        let Some(marker) = batch.marker else {
            return self
                .open
                .entry(batch.producer)
                .or_default()
                .push(batch.offsets);
        };
        if let (Some(batches), MarkerKind::Commit(time)) =
            (self.open.remove(&batch.producer), marker)
        {
            let id = (batch.producer, time);
            self.committed
                .insert(batches[0].start, Committed { id, batches });
        }
    }

    /// The producers whose open transaction has begun before this offset.
    pub(super) fn open_before(&self, end: i64) -> impl Iterator<Item = i64> {
        let open = self.open.iter();
        open.filter_map(move |(producer, batches)| (batches[0].start < end).then_some(*producer))
    }

    /// The committed transactions that have begun before this offset.
    pub(super) fn committed_before(&self, end: i64) -> impl Iterator<Item = CommitId> {
        self.committed.range(..end).map(|(_, it)| it.id)
    }

    /// Each batch of a committed transaction.
    pub(super) fn committed_batches(&self) -> impl Iterator<Item = (CommitId, i64)> {
        let all = self.committed.values();
        all.flat_map(|it| it.batches.iter().map(|batch| (it.id, batch.start)))
    }

    /// The offsets from this one on that belong to no transaction.
    pub(super) fn plain_from(&self, start: i64) -> OffsetRanges {
        let all = OffsetRanges::from_iter(std::iter::once(start..self.next));
        all.without(&self.transactional.iter().cloned().collect())
    }

    /// The first offset from `stable` on that a cut with these transactions leaves out, and their offsets after it.
    pub(super) fn cut(&self, stable: i64, included: &BTreeSet<CommitId>) -> (i64, OffsetRanges) {
        let (kept, others): (Vec<_>, Vec<_>) =
            (self.committed.values()).partition(|it| included.contains(&it.id));
        let left_out = (others.iter().map(|it| &it.batches)).chain(self.open.values());
        let first = left_out.map(|it| it[0].start).min();
        let end = first.unwrap_or(self.next).max(stable);
        let kept = kept.iter().flat_map(|it| it.batches.iter().cloned());
        (end, kept.collect::<OffsetRanges>().within(end..i64::MAX))
    }
}
