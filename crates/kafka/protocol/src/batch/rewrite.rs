//! Changes that a broker makes to a client's batch.
//!
//! - The CRC doesn't cover base offset and leader epoch, so they are patched in place.
//! - The CRC covers append time and codec, so it is recomputed when they change.

use bytes::Bytes;

use super::build::{BatchOptions, Payload, assemble, put};
use super::header::CRC_FROM;
use super::{BatchError, BatchHeader, records};
use crate::compress::Codec;

pub fn patch_base_offset(batch: &mut [u8], base_offset: i64) {
    put(batch, 0, &base_offset.to_be_bytes());
}

pub fn patch_leader_epoch(batch: &mut [u8], leader_epoch: i32) {
    put(batch, 12, &leader_epoch.to_be_bytes());
}

/// Sets the append time: attribute bit, max timestamp and CRC.
pub fn patch_append_time(batch: &mut [u8], header: &BatchHeader, timestamp: i64) {
    put(
        batch,
        21,
        &header.attributes.with_append_time().0.to_be_bytes(),
    );
    put(batch, 35, &timestamp.to_be_bytes());
    patch_crc(batch, header);
}

/// Sets the max timestamp, and marks the timestamps as set by the producer.
pub fn patch_create_time(batch: &mut [u8], header: &BatchHeader, max_timestamp: i64) {
    let attributes = header.attributes.with_create_time();
    put(batch, 21, &attributes.0.to_be_bytes());
    put(batch, 35, &max_timestamp.to_be_bytes());
    patch_crc(batch, header);
}

fn patch_crc(batch: &mut [u8], header: &BatchHeader) {
    let crc = crc32c::crc32c(
        batch
            .get(CRC_FROM..header.size_in_bytes())
            .unwrap_or_default(),
    );
    put(batch, 17, &crc.to_be_bytes());
}

/// Compresses the same records with another codec. Producer fields, offsets and timestamps stay the same.
pub fn recompress(
    header: &BatchHeader,
    batch: &Bytes,
    codec: Codec,
    level: Option<i32>,
    limit_bytes: usize,
) -> Result<Bytes, BatchError> {
    let unpacked = records(header, batch, limit_bytes)?;
    let options = BatchOptions {
        base_offset: header.base_offset,
        leader_epoch: header.leader_epoch,
        codec,
        level,
        timestamp_type: header.attributes.timestamp_type(),
        producer_id: header.producer_id,
        producer_epoch: header.producer_epoch,
        base_sequence: header.base_sequence,
        transactional: header.attributes.is_transactional(),
        control: header.attributes.is_control(),
    };
    let payload = Payload {
        bytes: unpacked.payload(),
        base_timestamp: header.base_timestamp,
        max_timestamp: header.max_timestamp,
        last_offset_delta: header.last_offset_delta,
        count: header.record_count,
        has_delete_horizon: false,
    };
    assemble(&options, &payload)
}
