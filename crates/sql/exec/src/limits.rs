//! The limits of this crate.

use std::time::Duration;

/// Decoded batches that may wait for the query.
pub const BATCHES_AHEAD: usize = 2;
/// Indexes of a process. Each has a thread.
pub const INDEXES_MAX: usize = 64;
/// An index is dropped after this time without a look-up.
pub const INDEX_IDLE: Duration = Duration::from_secs(24 * 60 * 60);
/// An index that didn't fit is built again after this time.
pub const INDEX_RETRY: Duration = Duration::from_secs(10 * 60);
/// Records that an index applies at once. Look-ups wait meanwhile.
pub const INDEX_STEP_RECORDS: usize = 256;
/// The undo log of an index. An entry stays for that time, or until the end of its epoch. A query with older ends scans the topic.
pub const INDEX_UNDO_BYTES: usize = 32 << 20;
pub const INDEX_UNDO_AGE: Duration = Duration::from_secs(10);
/// How long a query waits for a snapshot without any progress, and how long at all. After that, it reads the newest rows and warns.
pub const SNAPSHOT_WAIT: Duration = Duration::from_secs(12);
pub const SNAPSHOT_WAIT_MAX: Duration = Duration::from_secs(120);
/// How often it looks at the offsets meanwhile.
pub const SNAPSHOT_GLANCE: Duration = Duration::from_millis(20);
/// Offsets after its snapshot in which a scan looks for the traces of compaction.
pub const COMPACTION_PROBE: i64 = 10_000;
/// A node compacts no record this soon after its write, if the topic has a `min.compaction.lag.ms` as long. Newer ones count as compacted
/// only if they have gaps.
pub const COMPACTION_WRITE_LAG: Duration = Duration::from_secs(15);
/// Different warnings of a `SELECT ... EMIT CHANGES`.
pub const ENDLESS_WARNINGS_MAX: usize = 20;
/// How often a lake gets new files by default. A few large files are faster to read than many small ones.
pub const LAKE_INTERVAL_MS: u64 = 10_000;
/// Characters of a connector's error, in a status or in a dead letter.
pub const SINK_CAUSE_CHARS: usize = 4000;
/// Rows in one commit of a sink.
pub const SINK_ROWS_MAX: usize = 100_000;
/// The same for the commit that replaces all rows of a table, and the bytes of its records.
pub const REFILL_ROWS_MAX: usize = 1_000_000;
pub const REFILL_BYTES_MAX: usize = 256 << 20;
/// The memory for a row group of a result that is written as Parquet.
pub const EXPORT_GROUP_BYTES: usize = 16 << 20;
/// A query builds an index for later scans if it has read so many records, and so many for each row.
pub const HISTORY_RECORDS_MIN: usize = 5000;
pub const HISTORY_FACTOR: usize = 4;
/// The memory for the keys that a handover compares at a time. It reads its topics again for the next ones.
pub const HANDOVER_BYTES: usize = 256 << 20;
/// The timeout of a handover's transaction: the most that a broker allows by default.
pub const HANDOVER_TIME: Duration = Duration::from_secs(15 * 60);
