//! Checks the header of a batch that a client produced. [`super::check_records()`] checks the records.

use super::{BadRecords, BatchError, BatchHeader};
use crate::ErrorCode;

/// Why a produced batch is rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BatchRejection {
    /// Invalid or corrupt bytes.
    #[error(transparent)]
    Malformed(#[from] BatchError),
    #[error("a produce request needs exactly one batch per partition, found {found}")]
    BatchCount { found: usize },
    /// No records, or a record count that doesn't match the offsets.
    #[error("a record count of {count} doesn't match the last offset delta {last_offset_delta}")]
    Count { count: i32, last_offset_delta: i32 },
    /// Only brokers write control batches.
    #[error("clients can't write control batches")]
    Control,
    /// The leader assigns offsets, so a produced batch must start at 0.
    #[error("the base offset must be 0, found {base_offset}")]
    BaseOffset { base_offset: i64 },
    /// Producer id, epoch and sequence don't match.
    #[error(
        "invalid combination of producer id {producer_id}, epoch {producer_epoch} and sequence {base_sequence}"
    )]
    Producer {
        producer_id: i64,
        producer_epoch: i16,
        base_sequence: i32,
    },
    #[error("{} of its records break a rule of the topic", .0.count)]
    Records(BadRecords),
}

impl BatchRejection {
    /// The error code that Apache Kafka 4.4.0 returns; measured for `docs/adr/0002-batches-are-opaque.md`.
    ///
    /// Clients retry CORRUPT_MESSAGE, so it is used only for bytes that changed in transit. A batch that the client built wrongly
    /// would fail again, so it gets INVALID_RECORD, which clients don't retry.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Malformed(BatchError::Codec { .. }) => ErrorCode::UnsupportedCompressionType,
            Self::Malformed(BatchError::Magic { magic: 0 | 1 }) => ErrorCode::InvalidRecord,
            Self::Malformed(
                BatchError::Length { .. }
                | BatchError::Magic { .. }
                | BatchError::Crc { .. }
                | BatchError::Misplaced { .. }
                | BatchError::Withheld,
            ) => ErrorCode::CorruptMessage,
            Self::Malformed(BatchError::TooLarge { .. }) => ErrorCode::MessageTooLarge,
            Self::Records(bad) if bad.has_timestamp => ErrorCode::InvalidTimestamp,
            Self::Malformed(
                BatchError::Truncated { .. } | BatchError::Compress(_) | BatchError::Record { .. },
            )
            | Self::BatchCount { .. }
            | Self::Count { .. }
            | Self::Control
            | Self::BaseOffset { .. }
            | Self::Producer { .. }
            | Self::Records(_) => ErrorCode::InvalidRecord,
        }
    }
}

/// Checks that `bytes` is one valid batch. Doesn't check its records.
pub fn check_produced(bytes: &[u8]) -> Result<BatchHeader, BatchRejection> {
    let header = BatchHeader::parse(bytes)?;
    let size = header.size_in_bytes();
    if bytes.len() < size {
        return Err(BatchError::Truncated {
            needed: size,
            found: bytes.len(),
        }
        .into());
    }
    if bytes.len() > size {
        return Err(BatchRejection::BatchCount { found: 2 });
    }
    if header.base_offset != 0 {
        return Err(BatchRejection::BaseOffset {
            base_offset: header.base_offset,
        });
    }
    header.check_crc(bytes)?;
    header.attributes.codec()?;
    if header.attributes.is_control() {
        return Err(BatchRejection::Control);
    }
    if header.record_count <= 0 || header.last_offset_delta != header.record_count - 1 {
        return Err(BatchRejection::Count {
            count: header.record_count,
            last_offset_delta: header.last_offset_delta,
        });
    }
    check_producer(&header)?;
    Ok(header)
}

/// An idempotent producer numbers its batches, and a transaction needs an idempotent producer.
///
/// Without a producer id, epoch and sequence have no meaning and aren't checked: kafkajs sends 0 and 0, others 0 and -1, and Apache
/// Kafka accepts both.
fn check_producer(header: &BatchHeader) -> Result<(), BatchRejection> {
    let fits = if header.has_producer() {
        header.producer_epoch >= 0 && header.base_sequence >= 0
    } else {
        !header.attributes.is_transactional()
    };
    if fits {
        return Ok(());
    }
    Err(BatchRejection::Producer {
        producer_id: header.producer_id,
        producer_epoch: header.producer_epoch,
        base_sequence: header.base_sequence,
    })
}
