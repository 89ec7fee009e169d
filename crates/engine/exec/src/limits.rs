//! The limits of this crate.

use std::time::Duration;

/// Decoded batches that may wait for the query.
pub const BATCHES_AHEAD: usize = 2;
/// A scan of so many offsets fetches this much of a partition at once, so that all threads have work.
pub const LARGE_SCAN_OFFSETS: i64 = 200_000;
pub const LARGE_SCAN_FETCH_BYTES: i32 = 4 << 20;
/// A scan for the first or last rows reads this many offsets more than it needs, because some have markers.
pub const EDGE_SPARE_OFFSETS: i64 = 16;
/// How long a sink with an empty table waits for the last records that it has processed.
pub const LAST_RECORDS_WAIT: Duration = Duration::from_secs(10);
/// A cached block with fewer offsets and bytes is read again with the records after it. Otherwise each query would add a tiny one.
pub const SMALL_BLOCK_OFFSETS: i64 = 1024;
pub const SMALL_BLOCK_BYTES: usize = 256 << 10;
/// The cache drops a block after this time without a query that needs it, or up to a quarter later.
pub const SCAN_CACHE_IDLE: Duration = Duration::from_secs(20 * 60);
/// Threads that fill and follow the indexes of a process.
pub const INDEX_THREADS: usize = 4;
/// The memory that counts for the connections and the decoder of an index.
pub const INDEX_OVERHEAD_BYTES: usize = 1 << 20;
/// If there is no room, an index replaces those that have had no lookup for this time.
pub const INDEX_REPLACEABLE: Duration = Duration::from_secs(60);
/// How long an index waits for records before it checks whether it is still needed.
pub const INDEX_WAIT: Duration = Duration::from_secs(1);
/// An index is dropped after this time without a lookup.
pub const INDEX_IDLE: Duration = Duration::from_secs(24 * 60 * 60);
/// An index that didn't fit is built again after this time.
pub const INDEX_RETRY: Duration = Duration::from_secs(10 * 60);
/// Records that an index applies at once. Look-ups wait meanwhile.
pub const INDEX_STEP_RECORDS: usize = 256;
/// The undo log of an index. An entry stays for that time, or until the end of its epoch. A query with older ends scans the topic.
pub const INDEX_UNDO_BYTES: usize = 32 << 20;
pub const INDEX_UNDO_AGE: Duration = Duration::from_secs(10);
/// How long a query waits for a snapshot without any progress, and how long at all. After that, it takes an earlier one, or fails.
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
/// The rows of an earlier topic that a refill compares. Each takes about 50 bytes of memory, and a stale one its key too.
pub const EARLIER_KEYS_MAX: usize = 20_000_000;
/// The memory for a row group of a result that is written as Parquet.
pub const EXPORT_GROUP_BYTES: usize = 16 << 20;
/// A query builds an index for later scans if it has read so many records, and so many for each row.
pub const HISTORY_RECORDS_MIN: usize = 5000;
pub const HISTORY_FACTOR: usize = 4;
/// Without an index, a lookup searches so many of a view's last offsets for its keys, and then this factor more.
pub const SEARCH_OFFSETS_MIN: usize = 512;
pub const SEARCH_FACTOR: usize = 8;
/// The memory for the keys that a handover compares at a time. It reads its topics again for the next ones.
pub const HANDOVER_BYTES: usize = 256 << 20;
/// The timeout of a handover's transaction: the most that a broker allows by default.
pub const HANDOVER_TIME: Duration = Duration::from_secs(15 * 60);
