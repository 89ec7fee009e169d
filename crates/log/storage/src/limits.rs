//! The limits of this crate.

/// Batches remembered per producer: as many as a producer may have in flight.
pub const PRODUCER_BATCHES: usize = 5;
/// Bytes to read before a producer snapshot when a log is opened. The snapshot has only the last batch of each producer; the
/// earlier ones are found there.
pub const LOOK_BACK_BYTES: u64 = 1024 * 1024;
/// Bytes between two copies of the producers' state in memory.
pub const LANDMARK_BYTES: u64 = 4 * 1024 * 1024;
/// Further bytes for each producer, so that copying stays a small part of the work.
pub const LANDMARK_BYTES_PER_PRODUCER: u64 = 16 * 1024;
/// Copies of one log, while the high watermark lags.
pub const LANDMARKS_MAX: usize = 4;
/// Ongoing verifications of a partition. The oldest is dropped when there are more, and its producer must abort the transaction.
pub const VERIFICATIONS_MAX: usize = 10_000;
/// Largest unpacked marker. Apache Kafka's have about 20 bytes.
pub const MARKER_BYTES_MAX: usize = 64 * 1024;
/// Largest producer snapshot that is read. It holds 23 million producers.
pub const PRODUCER_SNAPSHOT_BYTES_MAX: u64 = 1024 * 1024 * 1024;
/// Latest batches of the active segment whose positions stay in memory, so that readers at the log end need no index.
pub const RECENT_BATCHES: usize = 64;
/// Entries that an index keeps in memory, and reads at a time. The two indexes of a log take at most 12 KiB; those of closed
/// segments take no memory.
pub const INDEX_ENTRIES_MAX: usize = 512;
/// Bytes read at a time when scanning batch headers.
pub const SCAN_BYTES: usize = 64 * 1024;
/// Distance between the bytes that are checked to estimate whether a range is in the page cache. Linux reads ahead this much at a
/// time.
pub const CACHE_SAMPLE_BYTES: usize = 128 * 1024;
/// Fewest bytes that are sent straight from the file. Below that, reading them is cheaper.
pub const SEND_BYTES_MIN: usize = 64 * 1024;
/// If more batches fit into a response, the index finds its end in fewer reads than their headers do.
pub const SEND_BATCHES_SCANNED: usize = 8;
/// Responses may hold open one extra file per this many files of the budget. When that is used up, batches are read instead of
/// sent from the file.
pub const LENT_FILES_SHARE: usize = 2;
/// Files that wait for a sync may exceed the budget by one per this many files of it.
pub const UNSYNCED_FILES_SHARE: usize = 4;
/// Largest segment. Positions in the index are int32.
pub const SEGMENT_BYTES_MAX: u64 = 0x7fff_ffff;
/// Bytes that compaction writes before it syncs them.
pub const COMPACTION_SYNC_BYTES: u64 = 32 * 1024 * 1024;
/// Largest small file (checkpoint, properties) that is read into memory.
pub const SMALL_FILE_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// Limit on the unpacked size of a batch when its records are read, as a multiple of its packed size.
///
/// Text compresses to a tenth, a decompression bomb to a thousandth. So a bomb of 256 KiB is rejected after [`UNPACK_BYTES_MIN`],
/// not after 256 MiB.
pub const UNPACK_FACTOR: usize = 64;
/// Every batch may unpack to this size, however small it is.
pub const UNPACK_BYTES_MIN: usize = 16 * 1024 * 1024;
/// No batch may unpack to more than this.
pub const UNPACK_BYTES_MAX: usize = 256 * 1024 * 1024;
/// Largest file of the journal. A replay has one in memory.
pub const JOURNAL_FILE_BYTES_MAX: usize = 32 * 1024 * 1024;
/// Largest group of the journal.
pub const JOURNAL_GROUP_BYTES_MAX: usize = 2 * 1024 * 1024;
/// A larger batch bypasses the journal: writing it twice costs as much CPU time as a flush, and more of the disk's.
pub const JOURNAL_BATCH_BYTES_MAX: u64 = 64 * 1024;
/// Groups that wait for the disk. Further batches bypass the journal.
pub const JOURNAL_GROUPS_MAX: usize = 16;
/// Buffers of written groups that are kept for the next ones.
pub const JOURNAL_SPARE_GROUPS: usize = 4;
/// Files that are kept ready, after the one that is being filled.
pub const JOURNAL_FILES_AHEAD: u64 = 1;
/// A log with so many new bytes is flushed out of turn.
pub const UNFLUSHED_BYTES_MAX: u64 = 4 * 1024 * 1024;
/// Bytes that the journal writes between two flushes of logs.
pub const JOURNAL_FLUSH_BYTES: usize = 1024 * 1024;
/// Zeroing this many bytes costs about as much as flushing a batch. The first file is made when the flushes have cost as much as it does.
pub const JOURNAL_ZEROED_PER_BATCH: usize = 64 * 1024;
/// The largest `tail.bytes`.
pub const TAIL_BYTES_MAX: u64 = 1 << 40;
/// Most tails of a node. Each has a descriptor of its own.
pub const TAILS_MAX: u64 = 256;
/// The unit of a tail's memory.
pub const TAIL_BLOCK_BYTES: u64 = 512 * 1024;
/// Blocks in one write. The journal's next group may wait for that write.
pub const TAIL_WRITE_BLOCKS: usize = 3;
/// A node has at most one tail for so many blocks. With fewer, tails would run out of memory between two flushes.
pub const TAIL_BLOCKS_MIN: u64 = 6;
/// A log with so many bytes in a second gets a tail.
pub const TAIL_BUSY_BYTES: u64 = 1024 * 1024;
/// The disk space that a tail reserves, and so the most bytes that it takes between two flushes.
pub const TAIL_RESERVED_BYTES: u64 = 32 * 1024 * 1024;
/// Nothing is reserved on a disk with less free space, so that all of it is left for records.
pub const TAIL_FREE_BYTES_MIN: u64 = 2 * 1024 * 1024 * 1024;
/// The most that a fetch copies while it passes from the file to the tail. That may wait for the disk, so many threads can do it at once.
pub const TAIL_ENTRY_BYTES_MAX: usize = 1024 * 1024;
/// Seconds without a tail, after one had no room or a batch had to reach the page cache.
pub const TAIL_REST_TICKS: u64 = 10;

const _: () = assert!(UNPACK_BYTES_MIN < UNPACK_BYTES_MAX);
/// Bytes that a fetch reads at a time to check them.
pub const CHECK_BYTES: usize = 1 << 20;
/// A read that may have to check more bytes than this belongs on a blocking thread.
pub const QUICK_CHECK_BYTES_MAX: usize = 2 << 20;
/// Ranges of checked bytes that are stored for a segment. Each consumer extends one.
pub const TRUSTED_RANGES_MAX: usize = 16;
/// Bytes that a scrub reads at a time.
pub const SCRUB_BYTES: usize = 1 << 20;
/// A replica keeps at most so many bytes of one cut, in so many files for each log, for so long.
pub const CUT_BYTES_MAX: u64 = 1 << 30;
pub const CUT_FILES_MAX: usize = 16;
pub const CUT_RETENTION_MS: i64 = 7 * 24 * 3_600 * 1_000;
/// Up to this much of `min.compaction.lag.ms` counts from the write, too. Otherwise a record with an old timestamp could remove a version
/// that a running query needs.
pub const COMPACTION_WRITE_LAG_MS: i64 = 15_000;
/// The pause between two passes whose only purpose is to remove tombstones that wait for another replica.
pub const TOMBSTONE_RETRY_MS: i64 = 600_000;
