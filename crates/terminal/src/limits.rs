//! The limits of inputs and outputs.

use std::time::Duration;

/// Pieces of the input that pass to the producer together.
pub(crate) const GROUP_PIECES: usize = 1_024;
/// Groups that may wait for the producer.
pub(crate) const WAITING_GROUPS: usize = 8;
/// Bytes of these groups. A larger group waits alone.
pub(crate) const WAITING_BYTES: usize = 32 * 1024 * 1024;
/// The largest line of the input. Nodes accept no larger requests (`socket.request.max.bytes`).
pub(crate) const LINE_BYTES_MAX: usize = 100 * 1024 * 1024;
/// A line of the lossless format. Escapes can double a record's size.
pub(crate) const LOSSLESS_LINE_BYTES_MAX: usize = 2 * LINE_BYTES_MAX;
/// With `--replace`, a pipe's records wait in memory until it ends, up to this size and for this long.
pub(crate) const HELD_BYTES_MAX: usize = 256 * 1024 * 1024;
pub(crate) const HELD_TIME_MAX: Duration = Duration::from_secs(30);
/// A batch of a dry run, if its topic allows that much.
pub(crate) const DRY_RUN_BATCH_BYTES: usize = 1024 * 1024;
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
/// Levels of an Avro schema that give columns their types. A record may contain itself, so each level can multiply the fields.
#[cfg(feature = "products")]
pub(crate) const AVRO_TYPED_DEPTH: usize = 3;
/// Rows of a Parquet file that are decoded together, and about their size.
#[cfg(feature = "products")]
pub(crate) const PARQUET_BATCH_ROWS: usize = 256;
#[cfg(feature = "products")]
pub(crate) const PARQUET_BATCH_BYTES: usize = 4 * 1024 * 1024;
/// Levels of a Parquet schema. A list or a map takes two.
#[cfg(feature = "products")]
pub(crate) const PARQUET_DEPTH_MAX: usize = 100;
/// The footer of a Parquet file, and the columns and groups of its schema.
#[cfg(feature = "products")]
pub(crate) const PARQUET_FOOTER_BYTES_MAX: u64 = 64 * 1024 * 1024;
#[cfg(feature = "products")]
pub(crate) const PARQUET_FIELDS_MAX: i64 = 100_000;
/// The unpacked pages that are open at once, and the values of one batch.
#[cfg(feature = "products")]
pub(crate) const PARQUET_MEMORY_MAX: u64 = 512 * 1024 * 1024;
/// Levels of folders below one with Parquet files.
#[cfg(feature = "products")]
pub(crate) const FOLDER_DEPTH_MAX: usize = 16;
/// A file from the console, and an uploaded Parquet file after gzip or zstd is unpacked.
#[cfg(feature = "products")]
pub const UPLOAD_BYTES_MAX: usize = 256 * 1024 * 1024;
/// A record from the console: what a topic takes by default.
#[cfg(feature = "products")]
pub(crate) const UPLOADED_RECORD_BYTES_MAX: usize = 1_048_000;
/// SQL's sample has so many records. More of them can have a field or a type that only a survey finds.
#[cfg(feature = "products")]
pub(crate) const SAMPLED_RECORDS: u64 = 10_000;
/// The size of a file with a schema.
#[cfg(feature = "products")]
pub const SCHEMA_BYTES_MAX: u64 = 16 * 1024 * 1024;
/// How many unknown schema ids `consume` stores, so that it requests each only once.
#[cfg(feature = "products")]
pub(crate) const UNUSABLE_SCHEMAS_MAX: usize = 10_000;
