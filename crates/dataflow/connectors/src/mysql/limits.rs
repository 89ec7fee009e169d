//! Bounds on the memory and the waits of the connector. `cdc::limits` has those of a batch.

use std::time::Duration;

/// The largest event or row. The servers have the same limit.
pub const EVENT_BYTES_MAX: usize = 1 << 30;
/// A larger transaction goes to the topics before its end is read.
pub const HELD_BYTES_MAX: usize = 4 << 20;
/// The rows of all XA transactions that are prepared but undecided.
pub const PREPARED_BYTES_MAX: usize = 256 << 20;
/// The definitions are stored in this many parts, so a schema change rewrites few of them.
pub const HISTORY_PARTS: u8 = 64;
/// The history keeps this many topics whose table is gone, and as many tables whose copies may differ.
pub const REMEMBERED_MAX: usize = 1000;
/// One query compares this many keys with the last copied one.
pub const COMPARED_KEYS_MAX: usize = 128;

/// How long a batch waits for more events after its first record.
pub const LINGER: Duration = Duration::from_millis(2);
/// How often the connector looks on the server for what the binlog can't show.
pub const AUDIT_PERIOD: Duration = Duration::from_secs(10);
/// How long one such turn reads definitions.
pub const AUDIT_TIME: Duration = Duration::from_secs(1);
/// One attempt to lock tables takes this long, and a little more to open each table.
pub const LOCK_WAIT: Duration = Duration::from_millis(500);
pub const LOCK_WAIT_PER_TABLE: Duration = Duration::from_millis(1);
/// The pause after an attempt that failed.
pub const LOCK_PAUSE: Duration = Duration::from_secs(10);
/// The least time between two looks for a migration that waits for the snapshot. A slow look is followed by so many times its duration.
pub const PROBE_PAUSE: Duration = Duration::from_millis(50);
pub const PROBE_REST: u32 = 4;
/// The tables that one query of such a look opens.
pub const PROBED_TABLES_MAX: usize = 100;
/// The server ends a session with a transaction or a lock after this much silence, because the worker's machine may be dead.
pub const ABANDONED_AFTER: Duration = Duration::from_secs(60);
/// The same for the lock at the start of a snapshot, which is needed for three queries.
pub const BRIEF_LOCK_MAX: Duration = Duration::from_secs(5);
/// How often an idle session with a transaction or a lock sends a query.
pub const PING_PERIOD: Duration = Duration::from_secs(10);
/// How often the connector asks a replica that hasn't reached the connector's position.
pub const LAG_PAUSE: Duration = Duration::from_millis(500);
/// A replica that applies none of the missing transactions for this long has lost them.
pub const LAG_STALL_MAX: Duration = Duration::from_secs(60);
/// How often an idle server sends a heartbeat.
pub const HEARTBEAT_PERIOD: Duration = Duration::from_secs(5);
/// A stream that is silent for this long is dead.
pub const SILENCE_MAX: Duration = Duration::from_secs(120);

/// The columns that one statement declares. The servers have the same limit for a table.
pub const COLUMNS_MAX: usize = 4096;
/// The indexes that one statement declares. A server allows 64, or up to this many in a special build.
pub const INDEXES_MAX: usize = 255;
/// MySQL has the same limit.
pub const JSON_DEPTH_MAX: usize = 100;
/// How many times longer JSON's text is than its stored form. A byte takes at most six, unless a corrupt value shares its parts.
pub const JSON_GROWTH_MAX: usize = 8;
