//! The limits of inputs and outputs.

use std::time::Duration;

/// Pieces of the input that may wait for the producer.
pub(crate) const WAITING_PIECES: usize = 4_096;
/// Bytes of these pieces. A larger piece waits alone.
pub(crate) const WAITING_BYTES: usize = 32 * 1024 * 1024;
/// The largest line of the input. Nodes accept no larger requests (`socket.request.max.bytes`).
pub(crate) const LINE_BYTES_MAX: usize = 100 * 1024 * 1024;
/// The input is read in steps of this size.
pub(crate) const READ_BYTES: usize = 256 * 1024;
/// A row that doesn't fit the header may be the real header, if it comes at most this many lines later.
pub(crate) const TITLE_LINES_MAX: u64 = 20;
/// The types of CSV columns are decided after this many rows or bytes.
pub(crate) const SAMPLE_ROWS: usize = 10_000;
pub(crate) const SAMPLE_BYTES: usize = 8 * 1024 * 1024;
/// How long rows wait for more rows to decide the types, and a JSON array for the end of the input.
pub(crate) const SAMPLE_WAIT: Duration = Duration::from_secs(1);
/// The lines that show the format of a file whose name doesn't, unless more are read with them.
pub(crate) const RECOGNISED_LINES: usize = 3;
/// The stack of the thread that reads the input. Schemas and nested values are read recursively.
pub(crate) const INPUT_STACK_BYTES: usize = 64 * 1024 * 1024;
/// A block of an Avro file, packed or unpacked.
#[cfg(feature = "products")]
pub(crate) const AVRO_BLOCK_BYTES_MAX: u64 = 256 * 1024 * 1024;
/// Rows of a Parquet file that are decoded together, and about their size.
#[cfg(feature = "products")]
pub(crate) const PARQUET_BATCH_ROWS: usize = 256;
#[cfg(feature = "products")]
pub(crate) const PARQUET_BATCH_BYTES: usize = 4 * 1024 * 1024;
/// Levels of a Parquet schema. A list or a map takes two.
#[cfg(feature = "products")]
pub(crate) const PARQUET_DEPTH_MAX: usize = 100;
/// The size of a file with a schema.
#[cfg(feature = "products")]
pub const SCHEMA_BYTES_MAX: u64 = 16 * 1024 * 1024;
/// How many unknown schema ids `consume` stores, so that it requests each only once.
#[cfg(feature = "products")]
pub(crate) const UNUSABLE_SCHEMAS_MAX: usize = 10_000;
