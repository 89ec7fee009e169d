//! Limits of the S3 sink.

use std::time::Duration;

/// A span ends at this size before compression. This limit and the next decide the names of objects: a release that changes them can repeat records.
pub const SPAN_BYTES_MAX: usize = 128 << 20;
pub const SPAN_FILES_MAX: usize = 1000;
/// If the open files of a task need more memory, they move to the disk.
pub const MEMORY_BYTES_MAX: usize = 64 << 20;
/// S3 allows 1024 bytes for a key. The rest is for the name of the file.
pub const DIRECTORY_BYTES_MAX: usize = 680;
/// Columns of a Parquet file without a schema, at all levels. JSON objects that use ids as keys would need ever more.
pub const INFERRED_COLUMNS_MAX: usize = 1000;
/// Rows of such a file that are parsed at a time.
pub const INFERRED_BATCH_ROWS: usize = 512;
pub const AVRO_BLOCK_BYTES: usize = 64 << 10;
pub const UPLOADS_IN_FLIGHT_MAX: usize = 8;
pub const BACKOFF_MAX: Duration = Duration::from_secs(10);
