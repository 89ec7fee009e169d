//! The highest timestamp of a stored batch. Some clients leave it at -1 in the header, and release 0.4 stored their compressed batches that way.

use std::io;

use bytes::Bytes;
use mainstem_protocol::batch::{BatchHeader, TimestampType, records};

use crate::batch::validate::unpack_limit;

/// True if the header's highest timestamp can't be right, so that only the records have it.
pub fn lacks_max_timestamp(header: &BatchHeader) -> bool {
    header.max_timestamp < header.base_timestamp
        && header.record_count > 0
        && header.delete_horizon_ms().is_none()
        && header.attributes.timestamp_type() == TimestampType::CreateTime
}

/// The highest timestamp of a batch. Calls `batch` for its bytes only if the header lacks it. Unreadable records don't count.
pub(crate) fn max_timestamp(
    header: &BatchHeader,
    batch: impl FnOnce() -> io::Result<Bytes>,
) -> io::Result<i64> {
    match lacks_max_timestamp(header) {
        true => Ok(batch_max_timestamp(header, &batch()?)),
        false => Ok(header.max_timestamp),
    }
}

/// [`max_timestamp`] of a batch that is in memory.
pub fn batch_max_timestamp(header: &BatchHeader, batch: &Bytes) -> i64 {
    if !lacks_max_timestamp(header) {
        return header.max_timestamp;
    }
    let unpacked = records(header, batch, unpack_limit(batch));
    let all = unpacked.iter().flat_map(|it| it.iter().flatten());
    all.fold(header.max_timestamp, |max, it| max.max(it.timestamp))
}
