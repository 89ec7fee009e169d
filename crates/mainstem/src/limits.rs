//! The limits of the command line.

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
/// Producers are fetched for this many partitions at a time.
pub(crate) const PARTITIONS_ASKED: usize = 1_000;
/// The maximum number of records that `consume --last` sorts in memory.
pub(crate) const LAST_RECORDS_MAX: u64 = 100_000;
/// Partitions that `consume --last` reads together, and the bytes of records that they may hold until each is read to its end.
pub(crate) const LAST_PARTITIONS: usize = 1_000;
pub(crate) const LAST_BYTES: usize = 64 * 1024 * 1024;
/// The size of a file with a schema.
#[cfg(feature = "products")]
pub(crate) const SCHEMA_BYTES_MAX: u64 = 16 * 1024 * 1024;
/// How many unknown schema ids `consume` stores, so that it requests each only once.
#[cfg(feature = "products")]
pub(crate) const UNUSABLE_SCHEMAS_MAX: usize = 10_000;
/// The longest password.
pub(crate) const PASSWORD_BYTES_MAX: usize = 1_024;
/// How often `server --secure` checks whether its certificate has to be replaced.
pub(crate) const RENEWAL_INTERVAL: Duration = Duration::from_secs(10 * 60);
/// One line of a console's response to `mainstem sql`. It holds at least one row.
#[cfg(feature = "products")]
pub(crate) const SQL_LINE_BYTES_MAX: usize = 1 << 30;
/// What `status` shows on a terminal: rows of each kind, and findings.
#[cfg(feature = "products")]
pub(crate) const STATUS_ROWS_SHOWN: usize = 5;
#[cfg(feature = "products")]
pub(crate) const STATUS_FINDINGS_SHOWN: usize = 8;
/// A node that has allocated this much gets huge pages.
pub(crate) const HUGE_PAGES_FROM_KIB: u64 = 16 * 1024;
/// How often a smaller node checks that.
pub(crate) const HUGE_PAGES_CHECK: Duration = Duration::from_secs(2);
/// How often a command that waits for a cluster looks at it, and how often a node looks for new authorities in its cluster's key.
pub(crate) const CLUSTER_LOOK: Duration = Duration::from_millis(500);
/// The topics whose configurations one request asks for.
pub(crate) const CONFIGS_PER_REQUEST: usize = 500;
/// The reasons against a stop that a message names. `--json` has all.
pub(crate) const OBSTACLES_SHOWN: usize = 3;
/// How far the metadata of a node may be behind.
pub(crate) const CLUSTER_LAG: Duration = Duration::from_secs(10);
