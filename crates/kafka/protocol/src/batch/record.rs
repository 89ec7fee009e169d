//! Reads the records of a batch without allocating per record.
//!
//! | field | |
//! |---|---|
//! | length | varint, bytes that follow |
//! | attributes | int8, 0 |
//! | timestamp delta | varlong |
//! | offset delta | varint |
//! | key, value | varint length (-1 is null), bytes |
//! | headers | varint count; each: varint length and bytes of key, varint length (-1 is null) and bytes of value |

use std::ops::Range;

use bytes::Bytes;

use super::{BatchError, BatchHeader, HEADER_BYTES, TimestampType, varint};
use crate::compress::{Codec, decompress};

/// A record inside a batch.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct RecordRef<'a> {
    pub offset: i64,
    /// Its timestamp in milliseconds. The append time if the batch uses that.
    pub timestamp: i64,
    pub key: Option<&'a [u8]>,
    /// Its value; `None` is a tombstone.
    pub value: Option<&'a [u8]>,
    pub headers: Headers<'a>,
}

impl RecordRef<'_> {
    /// Size of its key, value and headers.
    pub fn size_in_bytes(&self) -> usize {
        let slices = [self.key, self.value, Some(self.headers.bytes)];
        slices.into_iter().flatten().map(<[u8]>::len).sum()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeaderRef<'a> {
    pub key: &'a [u8],
    pub value: Option<&'a [u8]>,
}

/// The headers of a record, checked when the record was read.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Headers<'a> {
    bytes: &'a [u8],
    count: usize,
}

impl<'a> Headers<'a> {
    pub fn len(&self) -> usize {
        self.count
    }

    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// The headers as the batch has them, without their count.
    pub(super) fn encoded(&self) -> &'a [u8] {
        self.bytes
    }

    pub fn iter(&self) -> impl Iterator<Item = HeaderRef<'a>> {
        let bytes = self.bytes;
        let mut position = 0;
        (0..self.count).map_while(move |_| read_header(bytes, &mut position))
    }
}

#[inline(always)]
fn read_slice<'a>(bytes: &'a [u8], position: &mut usize) -> Option<Option<&'a [u8]>> {
    let length = varint::read::<32>(bytes, position)?;
    if length < 0 {
        return Some(None);
    }
    let end = position.checked_add(usize::try_from(length).ok()?)?;
    let slice = bytes.get(*position..end)?;
    *position = end;
    Some(Some(slice))
}

fn read_header<'a>(bytes: &'a [u8], position: &mut usize) -> Option<HeaderRef<'a>> {
    let key = read_slice(bytes, position)??;
    let value = read_slice(bytes, position)?;
    Some(HeaderRef { key, value })
}

/// The decompressed records of a batch.
#[derive(Debug, Clone)]
pub struct Records {
    header: BatchHeader,
    payload: Bytes,
}

/// The bytes of a whole batch that follow its header.
pub(super) fn payload_range(
    header: &BatchHeader,
    batch: &[u8],
) -> Result<Range<usize>, BatchError> {
    let size = header.size_in_bytes();
    if batch.len() < size {
        return Err(BatchError::Truncated {
            needed: size,
            found: batch.len(),
        });
    }
    Ok(HEADER_BYTES..size)
}

/// Decompresses the payload of a whole batch.
pub(super) fn unpack(
    header: &BatchHeader,
    batch: &Bytes,
    limit_bytes: usize,
) -> Result<Bytes, BatchError> {
    let packed = batch.slice(payload_range(header, batch)?);
    Ok(match header.attributes.codec()? {
        Codec::None => packed,
        codec => Bytes::from(decompress(codec, &packed, limit_bytes)?),
    })
}

/// Decompresses the records of a whole batch. The payload can unpack to at most `limit_bytes`.
pub fn records(
    header: &BatchHeader,
    batch: &Bytes,
    limit_bytes: usize,
) -> Result<Records, BatchError> {
    Ok(Records {
        header: *header,
        payload: unpack(header, batch, limit_bytes)?,
    })
}

impl Records {
    /// Iterates over the records and stops at the first error. Extra bytes after the last record are an error.
    pub fn iter(&self) -> Walk<'_> {
        Walk {
            header: &self.header,
            payload: &self.payload,
            position: 0,
            index: 0,
            failed: false,
        }
    }

    /// Splits off the first records, until they reach either limit. `None` if that would be all of them.
    pub fn split_first(&mut self, count: i32, bytes: usize) -> Result<Option<Self>, BatchError> {
        let mut walk = self.iter();
        while walk.index < count && walk.position < bytes && walk.next().transpose()?.is_some() {}
        let (record_count, position) = (walk.index, walk.position);
        if record_count >= self.header.record_count {
            return Ok(None);
        }
        self.header.record_count -= record_count;
        Ok(Some(Self {
            header: BatchHeader {
                record_count,
                ..self.header
            },
            payload: self.payload.split_to(position),
        }))
    }

    /// The decompressed payload.
    pub fn payload(&self) -> &Bytes {
        &self.payload
    }

    pub fn header(&self) -> &BatchHeader {
        &self.header
    }

    /// The key or value of one of these records, without copying it. It keeps the whole payload in memory.
    pub fn share(&self, part: &[u8]) -> Bytes {
        self.payload.slice_ref(part)
    }
}

/// Iterator over the records of a batch.
#[derive(Debug)]
pub struct Walk<'a> {
    header: &'a BatchHeader,
    payload: &'a [u8],
    position: usize,
    index: i32,
    failed: bool,
}

impl<'a> Walk<'a> {
    fn wrong(&self, what: &'static str) -> BatchError {
        BatchError::Record {
            index: self.index,
            position: self.position,
            what,
        }
    }

    #[inline]
    fn read(&mut self) -> Result<RecordRef<'a>, BatchError> {
        let length = varint::read::<32>(self.payload, &mut self.position);
        let length = length.and_then(|length| usize::try_from(length).ok());
        let length = length.ok_or_else(|| self.wrong("missing or negative length"))?;
        let end = self.position.checked_add(length);
        let body = end.and_then(|end| self.payload.get(self.position..end));
        let body = body.ok_or_else(|| self.wrong("longer than the batch"))?;
        let record = self
            .read_body(body)
            .ok_or_else(|| self.wrong("its fields don't match its length"))?;
        self.position += length;
        self.index += 1;
        Ok(record)
    }

    #[inline]
    fn read_body(&self, body: &'a [u8]) -> Option<RecordRef<'a>> {
        let mut position = 1; // skip the attributes, which are unused
        let timestamp_delta = varint::read::<64>(body, &mut position)?;
        let offset_delta = varint::read::<32>(body, &mut position)?;
        let key = read_slice(body, &mut position)?;
        let value = read_slice(body, &mut position)?;
        let count = usize::try_from(varint::read::<32>(body, &mut position)?).ok()?;
        let bytes = body.get(position..)?;
        let mut end = 0;
        for _ in 0..count {
            read_header(bytes, &mut end)?;
        }
        if end != bytes.len() {
            return None;
        }
        let timestamp = match self.header.attributes.timestamp_type() {
            TimestampType::CreateTime => self.header.base_timestamp.wrapping_add(timestamp_delta),
            TimestampType::LogAppendTime => self.header.max_timestamp,
        };
        let offset = self.header.base_offset.checked_add(offset_delta)?;
        Some(RecordRef {
            offset,
            timestamp,
            key,
            value,
            headers: Headers { bytes, count },
        })
    }
}

impl<'a> Iterator for Walk<'a> {
    type Item = Result<RecordRef<'a>, BatchError>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        if self.failed {
            return None;
        }
        if self.index >= self.header.record_count {
            if self.position == self.payload.len() {
                return None;
            }
            self.failed = true;
            return Some(Err(self.wrong("extra bytes after the last record")));
        }
        let record = self.read();
        self.failed = record.is_err();
        Some(record)
    }
}
