//! Errors from decoding and encoding record batches.

use crate::compress::CompressError;

/// Why bytes aren't a valid batch.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BatchError {
    /// The batch is cut off.
    #[error("truncated batch: {found} of {needed} bytes")]
    Truncated {
        /// The batch's size according to its length field, or the size of a header.
        needed: usize,
        found: usize,
    },
    #[error("invalid batch length {length}")]
    Length { length: i32 },
    /// A format other than v2.
    #[error("unsupported batch format {magic}, expected 2")]
    Magic { magic: i8 },
    /// The checksum doesn't match the data.
    #[error("checksum mismatch: the batch says {stored:#010x}, its data has {computed:#010x}")]
    Crc {
        /// The checksum in the header.
        stored: u32,
        /// The checksum of the data.
        computed: u32,
    },
    /// The offsets of a stored batch don't fit between those of its neighbours. No checksum covers the base offset.
    #[error("the batch at offset {base_offset} overlaps another one")]
    Misplaced { base_offset: i64 },
    /// The broker has found the batch corrupt, and has sent CORRUPT_MESSAGE in its place.
    #[error("the broker has found it corrupt on its disk; the broker's log names the file")]
    Withheld,
    #[error("unknown compression codec {bits}")]
    Codec {
        /// The codec bits of the attributes.
        bits: u8,
    },
    /// The payload can't be decompressed.
    #[error(transparent)]
    Compress(#[from] CompressError),
    #[error("invalid record {index} at byte {position} of the batch's records: {what}")]
    Record {
        /// Index in the batch.
        index: i32,
        /// Position in the decompressed payload.
        position: usize,
        what: &'static str,
    },
    #[error("a batch of {bytes} bytes exceeds what the format allows")]
    TooLarge { bytes: usize },
}
