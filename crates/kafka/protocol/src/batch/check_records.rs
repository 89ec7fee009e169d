//! Checks every record of a produced batch, as Apache Kafka's `LogValidator` does.
//!
//! - It reads lengths and skips keys, values and headers, so it allocates nothing per record.
//! - A format error rejects the whole batch.
//! - Records that break a rule of the topic are listed one by one (KIP-467).

use std::ops::RangeInclusive;

use bytes::Bytes;

use super::record::payload_range;
use super::{BatchError, BatchHeader, BatchRejection, TimestampType, varint};
use crate::compress::{Codec, with_produced};
use crate::limits::BAD_RECORDS_MAX;

/// The topic's rules for records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordRules {
    /// True for compacted topics: every record needs a key.
    pub needs_keys: bool,
    /// The timestamps that producers can set; `None` if the broker sets them.
    pub timestamps: Option<RangeInclusive<i64>>,
}

/// A record that breaks a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BadRecord {
    /// Index in the batch.
    pub index: i32,
    /// The broken rule.
    pub fault: RecordFault,
}

/// The rule that a record breaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordFault {
    NoKey,
    /// Its timestamp is out of range.
    Timestamp {
        timestamp: i64,
        /// The offset that the producer assigned.
        offset: i64,
    },
    /// The producer set the append time. Only the broker can do that.
    AppendTime {
        timestamp: i64,
        /// The offset that the producer assigned.
        offset: i64,
        /// Sizes of key and value in bytes; -1 for null.
        sizes: [i64; 2],
    },
}

/// The records of a batch that break a rule.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BadRecords {
    /// The first [`BAD_RECORDS_MAX`] of them.
    pub first: Vec<BadRecord>,
    /// Number of bad records, including those that aren't in `first`.
    pub count: i32,
    /// True if any record has a wrong timestamp.
    pub has_timestamp: bool,
    pub is_compressed: bool,
}

/// The fields of a record that are checked.
struct Fields {
    timestamp_delta: i64,
    offset_delta: i64,
    /// Sizes of key and value in bytes; negative for null.
    sizes: [i64; 2],
}

/// Checks the records of a batch whose header is valid. The payload can unpack to at most `limit_bytes`.
///
/// Returns the highest timestamp of the records, because the one in the header can be wrong.
pub fn check_records(
    header: &BatchHeader,
    batch: &Bytes,
    rules: &RecordRules,
    limit_bytes: usize,
) -> Result<i64, BatchRejection> {
    let packed = batch.get(payload_range(header, batch)?).unwrap_or_default();
    let check = |payload: &[u8]| check_payload(header, payload, rules);
    with_produced(header.attributes.codec()?, packed, limit_bytes, check)
        .map_err(BatchError::from)?
}

fn check_payload(
    header: &BatchHeader,
    payload: &[u8],
    rules: &RecordRules,
) -> Result<i64, BatchRejection> {
    let mut max_timestamp = -1;
    let mut bad = BadRecords {
        is_compressed: header.attributes.codec()? != Codec::None,
        ..BadRecords::default()
    };
    let mut rest = payload;
    for index in 0..header.record_count {
        let wrong = |what| BatchError::Record {
            index,
            position: payload.len() - rest.len(),
            what,
        };
        let (fields, behind) = read_record(rest).map_err(wrong)?;
        if fields.offset_delta != i64::from(index) {
            return Err(wrong("its offset is not the next").into());
        }
        rest = behind;
        let timestamp = match header.attributes.timestamp_type() {
            TimestampType::CreateTime => header.base_timestamp.wrapping_add(fields.timestamp_delta),
            TimestampType::LogAppendTime => header.max_timestamp,
        };
        max_timestamp = max_timestamp.max(timestamp);
        if let Some(fault) = fault(header, &fields, timestamp, rules) {
            bad.push(BadRecord { index, fault });
        }
    }
    if !rest.is_empty() {
        return Err(BatchError::Record {
            index: header.record_count,
            position: payload.len() - rest.len(),
            what: "bytes follow the last record",
        }
        .into());
    }
    match bad.count {
        0 => Ok(max_timestamp),
        _ => Err(BatchRejection::Records(bad)),
    }
}

impl BadRecords {
    fn push(&mut self, record: BadRecord) {
        self.count += 1;
        self.has_timestamp |= record.fault != RecordFault::NoKey;
        if self.first.len() < BAD_RECORDS_MAX {
            self.first.push(record);
        }
    }
}

fn fault(
    header: &BatchHeader,
    fields: &Fields,
    timestamp: i64,
    rules: &RecordRules,
) -> Option<RecordFault> {
    if rules.needs_keys && fields.sizes[0] < 0 {
        return Some(RecordFault::NoKey);
    }
    let offset = header.base_offset.wrapping_add(fields.offset_delta);
    match &rules.timestamps {
        Some(range) if timestamp != -1 => {
            (!range.contains(&timestamp)).then_some(RecordFault::Timestamp { timestamp, offset })
        }
        _ if header.attributes.timestamp_type() == TimestampType::LogAppendTime => {
            let sizes = fields.sizes.map(|size| size.max(-1));
            Some(RecordFault::AppendTime {
                timestamp,
                offset,
                sizes,
            })
        }
        _ => None,
    }
}

/// Reads the first record and returns the bytes after it.
#[inline]
fn read_record(bytes: &[u8]) -> Result<(Fields, &[u8]), &'static str> {
    let mut position = 0;
    let length = varint::read::<32>(bytes, &mut position);
    let length = length.and_then(|length| usize::try_from(length).ok());
    let length = length.ok_or("its length is cut or negative")?;
    let rest = bytes.get(position..).unwrap_or_default();
    let (body, behind) = rest
        .split_at_checked(length)
        .ok_or("it is longer than the batch")?;
    let fields = read_fields(body).ok_or("its fields do not fit its length")?;
    Ok((fields, behind))
}

#[inline]
fn read_fields(body: &[u8]) -> Option<Fields> {
    let mut position = 1; // skip the attributes, which are unused
    let timestamp_delta = varint::read::<64>(body, &mut position)?;
    let offset_delta = varint::read::<32>(body, &mut position)?;
    let sizes = [skip(body, &mut position)?, skip(body, &mut position)?];
    let headers = varint::read::<32>(body, &mut position)?;
    if headers < 0 {
        return None;
    }
    for _ in 0..headers {
        if skip(body, &mut position)? < 0 {
            return None; // a header needs a key
        }
        skip(body, &mut position)?;
    }
    (position == body.len()).then_some(Fields {
        timestamp_delta,
        offset_delta,
        sizes,
    })
}

/// Skips a length and that many bytes. Returns the length, which is negative for null.
#[inline]
fn skip(body: &[u8], position: &mut usize) -> Option<i64> {
    let length = varint::read::<32>(body, position)?;
    *position = position.checked_add(usize::try_from(length.max(0)).ok()?)?;
    (*position <= body.len()).then_some(length)
}
