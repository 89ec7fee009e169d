//! Records of one partition that stay in the buffers of their batches.
//!
//! A [`Record`] takes 144 bytes and counts three references. Here a record is an entry of 40 bytes, and dropping a million of them frees one list.

use std::ops::Range;

use bytes::Bytes;
use mainstem_protocol::Str;
use mainstem_protocol::batch::{BatchError, Records};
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

    /// Gives the records consecutive offsets.
    pub fn set_offsets(&mut self, first: i64) {
        for (entry, offset) in self.entries.iter_mut().zip(first..) {
            entry.offset = offset;
        }
    }

    pub(super) fn truncate(&mut self, count: usize) {
        self.memory -= self.memory_of(count..self.count());
        self.entries.truncate(count);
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
            timestamp: record.timestamp,
            key: record.key.map(|it| buffer.slice_ref(it)),
            value: record.value.map(|it| buffer.slice_ref(it)),
            headers: record.headers.to_vec(),
        }
    }
}
