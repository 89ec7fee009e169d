//! Rewrites a batch with fewer records, for log compaction.
//!
//! Base offset, last offset, sequences, producer, leader epoch, codec and the timestamps of records stay the same. A batch without
//! records is a bare header: it keeps the last sequence of a producer, or the end of a segment.
//!
//! The *delete horizon* (KIP-534) is the time from which the tombstones or the marker of a batch may be removed. Attribute bit 6
//! says that the base timestamp holds it.

use bytes::Bytes;

use super::build::{BatchOptions, Payload, assemble};
use super::{BatchError, BatchHeader, RecordRef, TimestampType, varint};
use crate::compress::Codec;

/// Builds the batch of `header` with only `records`, which must be some of its own in their order. `delete_horizon_ms` is the
/// horizon that the new batch has.
pub fn retain_records(
    header: &BatchHeader,
    records: &[RecordRef<'_>],
    delete_horizon_ms: Option<i64>,
) -> Result<Bytes, BatchError> {
    let attributes = header.attributes;
    let mut options = BatchOptions {
        base_offset: header.base_offset,
        leader_epoch: header.leader_epoch,
        codec: attributes.codec()?,
        level: None,
        timestamp_type: attributes.timestamp_type(),
        producer_id: header.producer_id,
        producer_epoch: header.producer_epoch,
        base_sequence: header.base_sequence,
        transactional: attributes.is_transactional(),
        control: attributes.is_control(),
    };
    let Some(newest) = records.iter().map(|record| record.timestamp).max() else {
        options.codec = Codec::None;
        return assemble(
            &options,
            &Payload {
                bytes: &[],
                base_timestamp: -1,
                max_timestamp: header.max_timestamp,
                last_offset_delta: header.last_offset_delta,
                count: 0,
                has_delete_horizon: false,
            },
        );
    };
    let base_timestamp = delete_horizon_ms.unwrap_or(header.base_timestamp);
    let (mut payload, mut body) = (Vec::new(), Vec::new());
    for record in records {
        body.clear();
        put_body(&mut body, record, header.base_offset, base_timestamp);
        varint::put(&mut payload, length(body.len()));
        payload.extend_from_slice(&body);
    }
    assemble(
        &options,
        &Payload {
            bytes: &payload,
            base_timestamp,
            max_timestamp: match options.timestamp_type {
                TimestampType::CreateTime => newest,
                TimestampType::LogAppendTime => header.max_timestamp,
            },
            last_offset_delta: header.last_offset_delta,
            count: i32::try_from(records.len()).unwrap_or(i32::MAX),
            has_delete_horizon: delete_horizon_ms.is_some(),
        },
    )
}

fn put_body(out: &mut Vec<u8>, record: &RecordRef<'_>, base_offset: i64, base_timestamp: i64) {
    out.push(0);
    varint::put(out, record.timestamp.wrapping_sub(base_timestamp));
    varint::put(out, record.offset.wrapping_sub(base_offset));
    for slice in [record.key, record.value] {
        varint::put(out, slice.map_or(-1, |slice| length(slice.len())));
        out.extend_from_slice(slice.unwrap_or_default());
    }
    varint::put(out, length(record.headers.len()));
    out.extend_from_slice(record.headers.encoded());
}

fn length(length: usize) -> i64 {
    i64::try_from(length).unwrap_or(i64::MAX)
}
