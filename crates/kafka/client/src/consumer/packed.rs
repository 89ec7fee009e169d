//! Records of one partition that stay in the buffers of their batches.
//!
//! A [`Record`] takes 144 bytes and counts three references. Here a record is an entry of 40 bytes, and dropping a million of them frees one list.

use std::ops::Range;

use bytes::Bytes;
use mainstem_protocol::Str;
use mainstem_protocol::batch::{BatchError, Records, growths_of};
use mainstem_protocol::compress::CompressError;

use super::record::Header;
use super::{BorrowedRecord, Place, Record};

/// Records of one partition, in the order of their offsets.
#[derive(Debug)]
pub struct PackedRecords {
    pub(super) place: Place,
    buffers: Vec<Bytes>,
    entries: Vec<Entry>,
    /// Only for the records that have some.
    headers: Vec<Vec<Header>>,
    /// The indexes at which [`Record::growths`] changes, with its new value. Empty for a topic that never grew.
    growths: Vec<(usize, u16)>,
    /// The sum of [`BorrowedRecord::memory`].
    pub(super) memory: usize,
}

#[derive(Debug)]
struct Entry {
    offset: i64,
    timestamp: i64,
    key: Span,
    value: Span,
    buffer: u32,
    /// [`ABSENT`] if it has none.
    headers: u32,
}

/// No buffer or list is so long, so looking this index up gives `None`.
const ABSENT: u32 = u32::MAX;

/// A part of a buffer.
#[derive(Clone, Copy, Debug)]
struct Span(u32, u32);

impl Span {
    #[inline]
    fn of(part: Option<&[u8]>, buffer: &[u8]) -> Self {
        let Some(part) = part else {
            return Self(ABSENT, ABSENT);
        };
        let start = part.as_ptr().addr() - buffer.as_ptr().addr();
        debug_assert!(
            start + part.len() <= buffer.len(),
            "the buffer has the part"
        );
        Self(start as u32, (start + part.len()) as u32)
    }

    #[inline]
    fn within(self, buffer: &[u8]) -> Option<&[u8]> {
        buffer.get(self.0 as usize..self.1 as usize)
    }
}

impl PackedRecords {
    /// No records, but room for so many.
    pub fn with_capacity(place: (Str, i32), count: usize) -> Self {
        Self {
            place,
            buffers: Vec::new(),
            entries: Vec::with_capacity(count),
            headers: Vec::new(),
            growths: Vec::new(),
            memory: 0,
        }
    }

    /// Adds a record of this partition. Its key and its value must be parts of `buffer`.
    #[inline]
    pub fn push(&mut self, buffer: &Bytes, record: &BorrowedRecord<'_>) {
        let is_last = |last: &Bytes| std::ptr::eq(&last[..], &buffer[..]);
        if !self.buffers.last().is_some_and(is_last) {
            assert!(
                buffer.len() < ABSENT as usize,
                "a batch has less than 4 GiB"
            );
            self.buffers.push(buffer.clone());
        }
        let mut headers = ABSENT;
        if !record.headers.is_empty() {
            headers = self.headers.len() as u32;
            self.headers.push(record.headers.to_vec());
        }
        if record.growths != self.growths_at(self.count()) {
            self.growths.push((self.count(), record.growths));
        }
        self.memory += record.memory();
        self.entries.push(Entry {
            offset: record.offset,
            timestamp: record.timestamp,
            key: Span::of(record.key, buffer),
            value: Span::of(record.value, buffer),
            buffer: self.buffers.len() as u32 - 1,
            headers,
        });
    }

    /// Adds the records of a batch that have these offsets. It fails if they would take more than `limit_bytes` as [`Record`]s, without their content.
    pub(super) fn push_batch(
        &mut self,
        batch: &Records,
        offsets: Range<i64>,
        limit_bytes: usize,
    ) -> Result<(), BatchError> {
        let (topic, mut headers, mut used) = (self.place.0.clone(), Vec::new(), 0);
        let growths = growths_of(batch.header().leader_epoch);
        for record in batch.iter() {
            let record = record?;
            if !offsets.contains(&record.offset) {
                continue;
            }
            used += Record::overhead(record.headers.len());
            if used > limit_bytes {
                let codec = batch.header().attributes.codec()?;
                return Err(CompressError::TooLarge { codec, limit_bytes }.into());
            }
            headers.clear();
            for header in record.headers.iter() {
                headers.push((
                    batch.share(header.key),
                    header.value.map(|it| batch.share(it)),
                ));
            }
            let record = BorrowedRecord {
                topic: &topic,
                partition: self.place.1,
                offset: record.offset,
                growths,
                timestamp: record.timestamp,
                key: record.key,
                value: record.value,
                headers: &headers,
            };
            self.push(batch.payload(), &record);
        }
        Ok(())
    }

    /// The number of records.
    pub fn count(&self) -> usize {
        self.entries.len()
    }

    #[inline]
    fn growths_at(&self, at: usize) -> u16 {
        let change = self.growths.iter().rfind(|it| it.0 <= at);
        change.map_or(0, |it| it.1)
    }

    /// Gives the records what a leader would: consecutive offsets, and [`Record::growths`].
    pub fn set_offsets(&mut self, first: i64, growths: u16) {
        self.growths = Vec::from_iter((growths > 0).then_some((0, growths)));
        for (entry, offset) in self.entries.iter_mut().zip(first..) {
            entry.offset = offset;
        }
    }

    pub(super) fn truncate(&mut self, count: usize) {
        self.memory -= self.memory_of(count..self.count());
        self.entries.truncate(count);
        self.growths.retain(|it| it.0 < count);
    }

    pub(super) fn memory_of(&self, indexes: Range<usize>) -> usize {
        match indexes.len() == self.count() {
            true => self.memory,
            false => indexes.map(|at| self.get(at).memory()).sum(),
        }
    }

    /// The index of the first record at or after an offset.
    pub(super) fn index_of(&self, offset: i64) -> usize {
        self.entries.partition_point(|it| it.offset < offset)
    }

    #[inline]
    pub(super) fn timestamps(&self, indexes: Range<usize>) -> impl Iterator<Item = i64> {
        self.entries[indexes].iter().map(|it| it.timestamp)
    }

    #[inline]
    pub(super) fn get(&self, at: usize) -> BorrowedRecord<'_> {
        let entry = &self.entries[at];
        let buffer = &self.buffers[entry.buffer as usize];
        BorrowedRecord {
            topic: &self.place.0,
            partition: self.place.1,
            offset: entry.offset,
            growths: self.growths_at(at),
            timestamp: entry.timestamp,
            key: entry.key.within(buffer),
            value: entry.value.within(buffer),
            headers: self
                .headers
                .get(entry.headers as usize)
                .map_or(&[], |it| it),
        }
    }

    /// A record that shares the memory of its batch.
    pub(crate) fn share(&self, at: usize) -> Record {
        let (record, buffer) = (
            self.get(at),
            &self.buffers[self.entries[at].buffer as usize],
        );
        Record {
            topic: record.topic.clone(),
            partition: record.partition,
            offset: record.offset,
            growths: record.growths,
            timestamp: record.timestamp,
            key: record.key.map(|it| buffer.slice_ref(it)),
            value: record.value.map(|it| buffer.slice_ref(it)),
            headers: record.headers.to_vec(),
        }
    }
}
