//! The limits of this crate. No input can exceed them.

/// Memory that the collections of one decoded message can use, in addition to the frame.
///
/// Without it, a frame of 100 MiB with two-byte elements would become gigabytes of structs.
pub const DECODE_BUDGET_BYTES: usize = 256 * 1024 * 1024;

/// Longest string, in both encodings.
pub const STRING_BYTES_MAX: usize = 32_767;

/// Maximum number of elements in an array. Apache Kafka 4.4 has the same limit.
pub const ARRAY_ELEMENTS_MAX: usize = 1_000_000;

/// Maximum number of tagged fields in a struct. Apache Kafka 4.4 has the same limit.
pub const TAGGED_FIELDS_MAX: usize = 10_000;

/// The encoder copies smaller byte strings. Larger ones become a chunk of their own.
pub const CHUNK_BYTES_MIN: usize = 4 * 1024;

/// Maximum number of bad records of a rejected batch that get their own reason. Clients fail the other records too, but without
/// one.
pub const BAD_RECORDS_MAX: usize = 1_000;

/// A thread keeps its buffer and its decoder for the next compressed batch, unless they have grown beyond this.
pub const KEPT_BUFFER_BYTES_MAX: usize = 4 * 1024 * 1024;

const _: () = assert!(CHUNK_BYTES_MIN < DECODE_BUDGET_BYTES);
