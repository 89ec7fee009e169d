//! Checks a batch before it is appended. Only this file makes a [`ValidBatch`].

use bytes::Bytes;
use mainstem_protocol::ErrorCode;
use mainstem_protocol::batch::{
    BatchError, BatchHeader, BatchRejection, HEADER_BYTES, RecordRef, RecordRules, Records,
    TimestampType, check_produced, check_records, patch_append_time, patch_base_offset,
    patch_create_time, patch_leader_epoch, recompress, records, retain_records, without_tail,
};
use mainstem_protocol::compress::{Codec, CompressError};

use crate::batch::marker::Marker;
use crate::batch::verification::Verification;
use crate::limits::{UNPACK_BYTES_MAX, UNPACK_BYTES_MIN, UNPACK_FACTOR};
use crate::{CompressionPolicy, LogConfig};

/// A batch that passed all checks and matches the topic's settings.
#[derive(Debug, Clone)]
pub struct ValidBatch {
    pub(crate) header: BatchHeader,
    pub(crate) bytes: Bytes,
    /// The time that the node assigned to every record, if it did.
    pub(crate) append_time_ms: Option<i64>,
    pub(crate) origin: Origin,
    pub(crate) marker: Option<Marker>,
    pub(crate) verification: Verification,
}

/// Who built a batch. This decides which rules apply to its producer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    Client,
    /// A coordinator on this node. Its batches have no sequences.
    Coordinator {
        /// Version of the transaction that a marker ends. It decides which producer epochs are valid.
        transaction_version: i8,
    },
}

/// Why a batch was rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidBatch {
    #[error(transparent)]
    Batch(#[from] BatchRejection),
    /// More bytes than `max.message.bytes`.
    #[error("a batch of {bytes} bytes is larger than max.message.bytes = {limit}")]
    TooLarge { bytes: usize, limit: usize },
    /// More bytes than `segment.bytes`.
    #[error("a batch of {bytes} bytes is larger than segment.bytes = {limit}")]
    LargerThanSegment { bytes: usize, limit: u64 },
}

impl InvalidBatch {
    /// Apache Kafka's error code.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Batch(rejection) => rejection.code(),
            Self::TooLarge { .. } => ErrorCode::MessageTooLarge,
            Self::LargerThanSegment { .. } => ErrorCode::RecordListTooLarge,
        }
    }

    /// True if the batch unpacks to more than the limit.
    pub fn is_unpacked_too_large(&self) -> bool {
        matches!(
            self,
            Self::Batch(BatchRejection::Malformed(BatchError::Compress(
                CompressError::TooLarge { .. }
            )))
        )
    }
}

/// Checks a batch from a client, and applies the topic's settings for compression and timestamps.
pub fn validate_produced(
    bytes: Bytes,
    config: &LogConfig,
    now_ms: i64,
) -> Result<ValidBatch, InvalidBatch> {
    validate_within(bytes, config, now_ms, UNPACK_BYTES_MAX)
}

/// Like [`validate_produced`], but fails if the batch unpacks to more than `unpack_bytes_max`. See
/// [`InvalidBatch::is_unpacked_too_large`].
pub fn validate_within(
    bytes: Bytes,
    config: &LogConfig,
    now_ms: i64,
    unpack_bytes_max: usize,
) -> Result<ValidBatch, InvalidBatch> {
    let bytes = without_tail(bytes).map_err(BatchRejection::from)?;
    // Like Apache Kafka, check the size first, so that no checksum is computed for a batch that is too large. Check it again
    // after rewriting.
    check_size(bytes.len(), config)?;
    let header = check_produced(&bytes)?;
    let limit = unpack_limit(&bytes).min(unpack_bytes_max);
    let rules = rules(config, now_ms);
    let mut valid = ValidBatch {
        header,
        bytes,
        append_time_ms: None,
        origin: Origin::Client,
        marker: None,
        verification: Verification::Open,
    };
    let max_timestamp = check_records(&header, &valid.bytes, &rules, limit)?;
    if config.timestamp_type == TimestampType::CreateTime {
        valid.correct_timestamps(max_timestamp)?;
    }
    if let CompressionPolicy::Codec(codec) = config.compression
        && header.attributes.codec().map_err(BatchRejection::from)? != codec
    {
        let level = config.compression_level;
        let bytes = recompress(&valid.header, &valid.bytes, codec, level, limit);
        valid.replace(bytes.map_err(BatchRejection::from)?)?;
    }
    if config.timestamp_type == TimestampType::LogAppendTime {
        let mut changed = valid.bytes.to_vec();
        patch_append_time(&mut changed, &valid.header, now_ms);
        valid.replace(Bytes::from(changed))?;
        valid.append_time_ms = Some(now_ms);
    }
    check_size(valid.bytes.len(), config)?;
    Ok(valid)
}

/// True if validation compresses or decompresses the records of this batch, which takes far longer than everything else.
pub fn is_validation_costly(bytes: &[u8], config: &LogConfig) -> bool {
    let Ok(header) = BatchHeader::parse(bytes) else {
        return false;
    };
    let Ok(codec) = header.attributes.codec() else {
        return false;
    };
    codec != Codec::None
        || matches!(config.compression, CompressionPolicy::Codec(other) if other != codec)
}

pub(crate) fn unpack_limit(batch: &[u8]) -> usize {
    let limit = batch.len().saturating_mul(UNPACK_FACTOR);
    limit.clamp(UNPACK_BYTES_MIN, UNPACK_BYTES_MAX)
}

fn rules(config: &LogConfig, now_ms: i64) -> RecordRules {
    let earliest = now_ms.saturating_sub(config.timestamp_before_max_ms);
    let latest = now_ms.saturating_add(config.timestamp_after_max_ms);
    RecordRules {
        needs_keys: config.compact,
        timestamps: (config.timestamp_type == TimestampType::CreateTime)
            .then_some(earliest..=latest),
    }
}

fn check_size(bytes: usize, config: &LogConfig) -> Result<(), InvalidBatch> {
    if bytes > config.max_message_bytes {
        return Err(InvalidBatch::TooLarge {
            bytes,
            limit: config.max_message_bytes,
        });
    }
    if u64::try_from(bytes).unwrap_or(u64::MAX) > config.segment_bytes {
        return Err(InvalidBatch::LargerThanSegment {
            bytes,
            limit: config.segment_bytes,
        });
    }
    Ok(())
}

/// Checks a batch that the node itself built. It may be a control batch. Only for markers, `transaction_version` matters.
pub fn validate_internal(
    bytes: Bytes,
    transaction_version: i8,
) -> Result<ValidBatch, InvalidBatch> {
    let header = BatchHeader::parse(&bytes).map_err(BatchRejection::from)?;
    if bytes.len() != header.size_in_bytes() {
        let error = BatchError::Truncated {
            needed: header.size_in_bytes(),
            found: bytes.len(),
        };
        return Err(BatchRejection::from(error).into());
    }
    header.check_crc(&bytes).map_err(BatchRejection::from)?;
    Ok(ValidBatch {
        header,
        marker: Marker::of(&header, &bytes),
        bytes,
        append_time_ms: None,
        origin: Origin::Coordinator {
            transaction_version,
        },
        verification: Verification::NotNeeded,
    })
}

/// The whole batches of a Fetch response, with their offsets and epochs. They share the memory of `bytes`.
///
/// Checks only length, magic and checksum: the leader applied the topic's settings. Drops a partial batch at the end. Stops before
/// the first batch whose epoch is above `leader_epoch`, since it may be from a later leadership (KAFKA-18723).
pub fn validate_fetched(bytes: &Bytes, leader_epoch: i32) -> Result<Vec<ValidBatch>, InvalidBatch> {
    let (mut rest, mut batches) = (bytes.clone(), Vec::new());
    loop {
        let header = match BatchHeader::parse(&rest) {
            Err(BatchError::Truncated { .. }) => return Ok(batches),
            parsed => parsed.map_err(BatchRejection::from)?,
        };
        if header.size_in_bytes() > rest.len() || header.leader_epoch > leader_epoch {
            return Ok(batches);
        }
        let batch = validate_internal(rest.split_to(header.size_in_bytes()), 0)?;
        // Recovery would end the log at such a batch.
        if header.last_offset_delta < 0 {
            let length = header.last_offset_delta;
            return Err(BatchRejection::from(BatchError::Length { length }).into());
        }
        batches.push(batch);
    }
}

impl ValidBatch {
    /// The batch as it could be sent in a Produce request. A fetched batch loses its base offset and leader epoch.
    pub fn to_bytes(&self) -> Bytes {
        if self.header.base_offset == 0 && self.header.leader_epoch == -1 {
            return self.bytes.clone();
        }
        let mut bytes = self.bytes.to_vec();
        if let Some(head) = bytes.first_chunk_mut::<HEADER_BYTES>() {
            patch_base_offset(head, 0);
            patch_leader_epoch(head, -1);
        }
        Bytes::from(bytes)
    }

    pub fn header(&self) -> &BatchHeader {
        &self.header
    }

    /// Corrects the timestamp fields of the header, as Apache Kafka does. Searches by timestamp rely on them.
    fn correct_timestamps(&mut self, max_timestamp: i64) -> Result<(), InvalidBatch> {
        let header = &self.header;
        let says_create_time = header.attributes.timestamp_type() == TimestampType::CreateTime;
        if says_create_time && header.max_timestamp == max_timestamp {
            return Ok(());
        }
        let mut changed = self.bytes.to_vec();
        patch_create_time(&mut changed, header, max_timestamp);
        self.replace(Bytes::from(changed))
    }

    fn replace(&mut self, bytes: Bytes) -> Result<(), InvalidBatch> {
        self.header = BatchHeader::parse(&bytes).map_err(BatchRejection::from)?;
        self.bytes = bytes;
        Ok(())
    }

    /// Sets when the batch may be appended. Batches of clients start with [`Verification::Open`].
    pub fn verified(self, verification: Verification) -> Self {
        Self {
            verification,
            ..self
        }
    }

    /// Decompresses the records.
    pub fn records(&self) -> Result<Records, InvalidBatch> {
        let records = records(&self.header, &self.bytes, unpack_limit(&self.bytes));
        Ok(records.map_err(BatchRejection::from)?)
    }

    /// The batch with only some of its records. As after compaction, it still covers all of its offsets and sequences.
    pub fn with_only(&self, records: &[RecordRef<'_>]) -> Result<Self, InvalidBatch> {
        let bytes = retain_records(&self.header, records, None).map_err(BatchRejection::from)?;
        let mut rest = self.clone();
        rest.replace(bytes)?;
        Ok(rest)
    }

    /// Whether it ends a transaction.
    pub fn is_marker(&self) -> bool {
        self.marker.is_some()
    }

    pub fn record_count(&self) -> i32 {
        self.header.record_count
    }

    /// Size in bytes.
    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Always false: a batch has a header.
    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }
}
