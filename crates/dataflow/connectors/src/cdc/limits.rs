//! Bounds on the memory and the waits of both sources.

use std::time::Duration;

/// A batch ends at this many messages from the database, or at this size of them.
pub const BATCH_MESSAGES_MAX: usize = 1024;
pub const BATCH_BYTES_MAX: usize = 1 << 20;
/// How many tables or warnings a message lists.
pub const LISTED_MAX: usize = 10;
/// How long a poll waits for its first message.
pub const POLL_TIMEOUT: Duration = Duration::from_millis(500);
/// The same for so long after a view has waited for the source. Its next request is seen only between two polls.
pub const HURRIED_POLL_TIMEOUT: Duration = Duration::from_millis(20);
pub const HURRY_TIME: Duration = Duration::from_secs(10);

/// A chunk of an incremental snapshot ends at this many rows, or at this size of them.
pub const CHUNK_ROWS_MAX: usize = 16_384;
pub const CHUNK_BYTES_MAX: usize = 16 << 20;
/// The size of a table's rows is unknown at first, so its chunks start with this many and then double.
pub const CHUNK_ROWS_FIRST: usize = 16;
/// The stream waits while a chunk is read, so the database must end a query after this time.
pub const CHUNK_TIMEOUT: Duration = Duration::from_secs(15);
/// The pause before another attempt to read a table that is locked or changing.
pub const CHUNK_RETRY_PAUSE: Duration = Duration::from_secs(2);
/// The status warns of an incremental snapshot that makes no progress for this long.
pub const STALL_MAX: Duration = Duration::from_secs(60);
/// The `data` of one signal.
pub const SIGNAL_BYTES_MAX: usize = 8 << 10;
/// All signals that wait. They are stored in one offset, which must fit a record.
pub const PLAN_BYTES_MAX: usize = 128 << 10;
/// A stored warning is cut after this many bytes.
pub const PROBLEM_BYTES_MAX: usize = 1 << 10;
/// A document is stored in pieces of this size, because an offset must fit a record.
pub const PIECE_BYTES: usize = 128 << 10;
/// Rows of one query of `reconcile`.
pub const SCAN_ROWS_MAX: usize = 8192;
