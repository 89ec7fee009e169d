//! A list of records from any partitions. Cloning, cutting and joining such lists copies no record.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use mainstem_protocol::Str;

use super::{BorrowedRecord, PackedRecords, Record};

/// The entry of a record, and about what its batch has besides its content.
const RECORD_OVERHEAD: usize = 48;

/// Records, in the order of each partition.
#[derive(Clone, Debug, Default)]
pub struct RecordList {
    /// None is empty.
    runs: Vec<RecordRun>,
}

/// Consecutive records of a [`RecordList`] that are from one partition.
#[derive(Clone, Debug)]
pub struct RecordRun {
    packed: Arc<PackedRecords>,
    /// Its part of `packed`.
    indexes: Range<usize>,
    /// The index of its first record in the list.
    first: usize,
}

impl RecordRun {
    /// Topic and partition.
    pub fn place(&self) -> &(Str, i32) {
        &self.packed.place
    }

    /// The indexes of its records in the list.
    #[inline]
    pub fn range(&self) -> Range<usize> {
        self.first..self.first + self.indexes.len()
    }

    /// Its records.
    #[inline]
    pub fn iter(&self) -> impl Iterator<Item = BorrowedRecord<'_>> {
        self.indexes.clone().map(|at| self.packed.get(at))
    }

    fn memory(&self) -> usize {
        let saved = self.indexes.len() * (size_of::<Record>() - RECORD_OVERHEAD);
        self.packed.memory_of(self.indexes.clone()) - saved
    }
}

impl RecordList {
    /// No records.
    pub const EMPTY: &Self = &Self { runs: Vec::new() };

    /// The number of records.
    pub fn len(&self) -> usize {
        self.runs.last().map_or(0, |it| it.range().end)
    }

    /// True without records.
    pub fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    /// Its parts, in order.
    pub fn runs(&self) -> &[RecordRun] {
        &self.runs
    }

    /// All records.
    #[inline]
    pub fn iter(&self) -> impl Iterator<Item = BorrowedRecord<'_>> {
        self.runs.iter().flat_map(RecordRun::iter)
    }

    /// The first record of each run. So it has the first one of each partition.
    pub fn firsts(&self) -> impl Iterator<Item = BorrowedRecord<'_>> {
        self.runs.iter().map(|it| it.packed.get(it.indexes.start))
    }

    /// The timestamp of each record.
    #[inline]
    pub fn timestamps(&self) -> impl Iterator<Item = i64> {
        let runs = self.runs.iter();
        runs.flat_map(|it| it.packed.timestamps(it.indexes.clone()))
    }

    /// The record with this index.
    #[inline]
    pub fn get(&self, at: usize) -> Option<BorrowedRecord<'_>> {
        let run = self.runs_from(at).first()?;
        Some(run.packed.get(run.indexes.start + at - run.first))
    }

    /// The record, if there is exactly one.
    pub fn only(&self) -> Option<BorrowedRecord<'_>> {
        self.get(0).filter(|_| self.len() == 1)
    }

    /// The records with these indexes, as far as they exist.
    #[must_use]
    pub fn slice(&self, wanted: Range<usize>) -> Self {
        let (mut part, runs) = (Self::default(), self.runs_from(wanted.start));
        for run in runs.iter().take_while(|it| it.first < wanted.end) {
            let index =
                |at: usize| run.indexes.start + at.saturating_sub(run.first).min(run.indexes.len());
            part.push(&run.packed, index(wanted.start)..index(wanted.end));
        }
        part
    }

    /// Appends the records of a run that have these offsets.
    pub fn push_offsets(&mut self, run: &RecordRun, offsets: Range<i64>) {
        let Range { start, end } = run.indexes;
        let index = |offset| run.packed.index_of(offset).clamp(start, end);
        self.push(&run.packed, index(offsets.start)..index(offsets.end));
    }

    /// Appends the records of another list.
    pub fn append(&mut self, other: &Self) {
        for run in &other.runs {
            self.push(&run.packed, run.indexes.clone());
        }
    }

    /// True if both lists have the same records from the same reads.
    pub fn is_same(&self, other: &Self) -> bool {
        let identity = |it: &RecordRun| (Arc::as_ptr(&it.packed), it.indexes.clone());
        self.runs
            .iter()
            .map(identity)
            .eq(other.runs.iter().map(identity))
    }

    /// About the memory of its records.
    pub fn memory(&self) -> usize {
        self.runs.iter().map(RecordRun::memory).sum()
    }

    /// The same, but the lists that share records divide their memory.
    pub fn memory_share(&self) -> usize {
        let runs = self.runs.iter();
        runs.map(|it| it.memory() / Arc::strong_count(&it.packed))
            .sum()
    }

    /// The records share the memory of their batches.
    pub fn to_vec(&self) -> Vec<Record> {
        let mut all = Vec::with_capacity(self.len());
        for run in &self.runs {
            all.extend(run.indexes.clone().map(|at| run.packed.share(at)));
        }
        all
    }

    /// Copies records that aren't from a consumer.
    pub fn copy_from(records: &[Record]) -> Self {
        let mut list = Self::default();
        for same in
            records.chunk_by(|it, next| (&it.topic, it.partition) == (&next.topic, next.partition))
        {
            let place = (same[0].topic.clone(), same[0].partition);
            let mut packed = PackedRecords::with_capacity(place, same.len());
            for mut record in same.iter().map(Record::borrowed) {
                let parts = [record.key, record.value].map(Option::unwrap_or_default);
                let buffer = Bytes::from(parts.concat());
                let (key, value) = buffer.split_at(parts[0].len());
                (record.key, record.value) =
                    (record.key.and(Some(key)), record.value.and(Some(value)));
                packed.push(&buffer, &record);
            }
            list.append(&packed.into());
        }
        list
    }

    pub(super) fn push(&mut self, packed: &Arc<PackedRecords>, indexes: Range<usize>) {
        if !indexes.is_empty() {
            let (packed, first) = (packed.clone(), self.len());
            self.runs.push(RecordRun {
                packed,
                indexes,
                first,
            });
        }
    }

    /// The run with this index, and the later ones.
    #[inline]
    fn runs_from(&self, at: usize) -> &[RecordRun] {
        &self.runs[self.runs.partition_point(|it| it.range().end <= at)..]
    }
}

impl From<PackedRecords> for RecordList {
    fn from(packed: PackedRecords) -> Self {
        let (mut list, all) = (Self::default(), 0..packed.count());
        list.push(&Arc::new(packed), all);
        list
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs of several lengths, with each mix of absent, empty and other parts.
    fn records() -> Vec<Record> {
        let part = |at: i64| {
            [None, Some(Bytes::new()), Some(at.to_string().into())][at as usize % 3].clone()
        };
        let record = |at: i64| Record {
            topic: Str::from(if at == 7 { "other" } else { "orders" }),
            partition: (at / 5 % 2) as i32,
            offset: 2 * at,
            growths: 0,
            timestamp: 100 - at,
            key: part(at),
            value: part(at / 3),
            headers: vec![(Bytes::from("name"), part(at)); at as usize % 4],
        };
        (0..18).map(record).collect()
    }

    fn check(list: &RecordList, wanted: &[Record]) {
        assert_eq!((list.to_vec(), list.len()), (wanted.to_vec(), wanted.len()));
        assert!(list.iter().eq(wanted.iter().map(Record::borrowed)));
        assert!(list.timestamps().eq(wanted.iter().map(|it| it.timestamp)));
        assert_eq!(
            list.memory(),
            wanted
                .iter()
                .map(|it| it.borrowed().memory() - size_of::<Record>() + RECORD_OVERHEAD)
                .sum::<usize>()
        );
        for at in 0..=wanted.len() {
            assert_eq!(
                list.get(at).map(|it| it.to_record()).as_ref(),
                wanted.get(at)
            );
        }
    }

    #[test]
    fn each_part_of_a_list_equals_that_of_a_vector() {
        let all = records();
        let list = RecordList::copy_from(&all);
        for start in 0..=all.len() {
            let rest = list.slice(start..usize::MAX);
            for end in start..=all.len() {
                let (by_index, mut by_offset) = (rest.slice(0..end - start), RecordList::default());
                for run in rest.runs() {
                    by_offset.push_offsets(run, 0..2 * end as i64 - 1);
                }
                check(&by_index, &all[start..end]);
                assert!(by_offset.is_same(&by_index));
                assert_eq!(by_index.is_same(&list), end - start == all.len());
                by_offset.append(&list.slice(end..all.len()));
                check(&by_offset, &all[start..]);
            }
        }
    }
}
