//! The header of a batch: 61 bytes before the records.

use crate::compress::Codec;

use super::BatchError;

pub const HEADER_BYTES: usize = 61;
/// Bytes up to and including the length field. A batch's length doesn't count them.
pub const LOG_OVERHEAD_BYTES: usize = 12;
/// The sequence of a batch that has none.
pub const NO_SEQUENCE: i32 = -1;
/// The first byte that the CRC covers.
pub(super) const CRC_FROM: usize = 21;

const _: () = assert!(HEADER_BYTES == 57 + 4 && CRC_FROM == 17 + 4);

/// Whether the producer or the broker sets the timestamps of a batch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum TimestampType {
    /// The producer.
    #[default]
    CreateTime,
    /// The broker that appends the batch.
    LogAppendTime,
}

/// The attribute bits of a batch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Attributes(pub i16);

impl Attributes {
    const TIMESTAMP_TYPE: i16 = 1 << 3;
    const TRANSACTIONAL: i16 = 1 << 4;
    const CONTROL: i16 = 1 << 5;
    const DELETE_HORIZON: i16 = 1 << 6;

    /// Combines the parts.
    pub fn new(
        codec: Codec,
        timestamp_type: TimestampType,
        transactional: bool,
        control: bool,
    ) -> Self {
        let mut bits = i16::from(codec.bits());
        if timestamp_type == TimestampType::LogAppendTime {
            bits |= Self::TIMESTAMP_TYPE;
        }
        if transactional {
            bits |= Self::TRANSACTIONAL;
        }
        if control {
            bits |= Self::CONTROL;
        }
        Self(bits)
    }

    pub fn codec(self) -> Result<Codec, BatchError> {
        let bits = (self.0 & 7).to_be_bytes()[1];
        Codec::from_bits(bits).ok_or(BatchError::Codec { bits })
    }

    /// Whether the producer or the broker set the timestamps.
    pub fn timestamp_type(self) -> TimestampType {
        if self.0 & Self::TIMESTAMP_TYPE == 0 {
            TimestampType::CreateTime
        } else {
            TimestampType::LogAppendTime
        }
    }

    /// Copy with the append time bit set.
    pub fn with_append_time(self) -> Self {
        Self(self.0 | Self::TIMESTAMP_TYPE)
    }

    /// Copy with the append time bit cleared.
    pub fn with_create_time(self) -> Self {
        Self(self.0 & !Self::TIMESTAMP_TYPE)
    }

    /// Copy that says whether the base timestamp is a delete horizon.
    pub(super) fn with_delete_horizon(self, has_horizon: bool) -> Self {
        match has_horizon {
            true => Self(self.0 | Self::DELETE_HORIZON),
            false => Self(self.0 & !Self::DELETE_HORIZON),
        }
    }

    /// True if the batch belongs to a transaction.
    pub fn is_transactional(self) -> bool {
        self.0 & Self::TRANSACTIONAL != 0
    }

    /// True if the batch contains control records.
    pub fn is_control(self) -> bool {
        self.0 & Self::CONTROL != 0
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchHeader {
    /// Offset of the first record.
    pub base_offset: i64,
    /// Bytes after the length field.
    pub length: i32,
    /// Epoch of the leader that appended the batch.
    pub leader_epoch: i32,
    /// Format version (magic).
    pub magic: i8,
    /// CRC-32C of the bytes after it.
    pub crc: u32,
    pub attributes: Attributes,
    /// Offset of the last record, relative to the base offset.
    pub last_offset_delta: i32,
    /// Timestamp that the records' timestamps are relative to, in milliseconds.
    pub base_timestamp: i64,
    pub max_timestamp: i64,
    /// Producer id; -1 without idempotence.
    pub producer_id: i64,
    pub producer_epoch: i16,
    /// Sequence of the first record.
    pub base_sequence: i32,
    pub record_count: i32,
}

/// `N` bytes at `at`; zeros if they are out of range. The caller checks the length.
fn at<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    bytes
        .get(at..)
        .and_then(|rest| rest.first_chunk::<N>())
        .copied()
        .unwrap_or([0; N])
}

/// True if the batch's attributes mark it as transactional. Doesn't validate anything else.
pub fn says_transactional(batch: &[u8]) -> bool {
    let bits = batch.get(CRC_FROM..).and_then(<[u8]>::first_chunk);
    let has_magic = batch.get(16) == Some(&2);
    has_magic && bits.is_some_and(|bits| Attributes(i16::from_be_bytes(*bits)).is_transactional())
}

impl BatchHeader {
    /// Reads the header of a batch. Checks the length field and the magic byte, but not that the whole batch is there: see
    /// [`Self::size_in_bytes`].
    pub fn parse(bytes: &[u8]) -> Result<Self, BatchError> {
        // Report an impossible length even if the header is cut off.
        let length = i32::from_be_bytes(at(bytes, 8));
        let possible =
            usize::try_from(length).is_ok_and(|length| length >= HEADER_BYTES - LOG_OVERHEAD_BYTES);
        if bytes.len() >= LOG_OVERHEAD_BYTES && !possible {
            return Err(BatchError::Length { length });
        }
        if bytes.len() < HEADER_BYTES {
            return Err(BatchError::Truncated {
                needed: HEADER_BYTES,
                found: bytes.len(),
            });
        }
        let header = Self {
            base_offset: i64::from_be_bytes(at(bytes, 0)),
            length,
            leader_epoch: i32::from_be_bytes(at(bytes, 12)),
            magic: i8::from_be_bytes(at(bytes, 16)),
            crc: u32::from_be_bytes(at(bytes, 17)),
            attributes: Attributes(i16::from_be_bytes(at(bytes, 21))),
            last_offset_delta: i32::from_be_bytes(at(bytes, 23)),
            base_timestamp: i64::from_be_bytes(at(bytes, 27)),
            max_timestamp: i64::from_be_bytes(at(bytes, 35)),
            producer_id: i64::from_be_bytes(at(bytes, 43)),
            producer_epoch: i16::from_be_bytes(at(bytes, 51)),
            base_sequence: i32::from_be_bytes(at(bytes, 53)),
            record_count: i32::from_be_bytes(at(bytes, 57)),
        };
        if header.magic != 2 {
            return Err(BatchError::Magic {
                magic: header.magic,
            });
        }
        Ok(header)
    }

    /// Size of the whole batch.
    pub fn size_in_bytes(&self) -> usize {
        usize::try_from(self.length).unwrap_or(0) + LOG_OVERHEAD_BYTES
    }

    pub fn last_offset(&self) -> i64 {
        self.base_offset
            .saturating_add(i64::from(self.last_offset_delta))
    }

    /// Offset after the last record.
    pub fn next_offset(&self) -> i64 {
        self.last_offset().saturating_add(1)
    }

    /// Sequence of the last record. Sequences wrap from 2^31 - 1 to 0.
    pub fn last_sequence(&self) -> i32 {
        if self.base_sequence == NO_SEQUENCE {
            return NO_SEQUENCE;
        }
        add_sequence(self.base_sequence, self.last_offset_delta)
    }

    /// The time from which compaction may remove the batch's tombstones or its marker (KIP-534). `None` if no pass has set it.
    pub fn delete_horizon_ms(&self) -> Option<i64> {
        let has_horizon = self.attributes.0 & Attributes::DELETE_HORIZON != 0;
        has_horizon.then_some(self.base_timestamp)
    }

    /// True if an idempotent producer sent the batch.
    pub fn has_producer(&self) -> bool {
        self.producer_id >= 0
    }

    /// True for the seal that ends a mirror: a control batch with the highest producer epoch, but without a producer.
    ///
    /// Every cluster counts producer ids from 0. So the ids before this batch say nothing about those after it.
    pub fn clears_producers(&self) -> bool {
        self.attributes.is_control() && !self.has_producer() && self.producer_epoch == i16::MAX
    }

    /// Checks the CRC. `batch` is the whole batch.
    pub fn check_crc(&self, batch: &[u8]) -> Result<(), BatchError> {
        let computed = crc32c::crc32c(
            batch
                .get(CRC_FROM..self.size_in_bytes())
                .unwrap_or_default(),
        );
        if computed == self.crc {
            Ok(())
        } else {
            Err(BatchError::Crc {
                stored: self.crc,
                computed,
            })
        }
    }
}

/// `sequence + count`, wrapping after 2^31 - 1. Example: 2^31 - 1 plus 1 is 0.
pub fn add_sequence(sequence: i32, count: i32) -> i32 {
    i32::try_from((i64::from(sequence) + i64::from(count)).rem_euclid(1 << 31)).unwrap_or(0)
}
