//! Bounds on the memory and the waits of the connector.

use std::time::Duration;

/// The size of one read from the socket.
pub const READ_BYTES: usize = 128 << 10;
/// The largest message, which is one row or one change.
pub const MESSAGE_BYTES_MAX: usize = 256 << 20;
/// The stream reconnects after it has seen this many tables, which frees the dropped ones.
pub const RELATIONS_MAX: usize = 100_000;
/// Before a chunk is read, so many of the latest transactions are checked to be visible.
pub const RECENT_MAX: usize = 1 << 16;
/// The list of captured tables remembers this many topics whose table is gone.
pub const GONE_MAX: usize = 1000;
/// With more unexplained sightings between two looks at the catalog, all tables count as interrupted.
pub const SIGHTINGS_MAX: usize = 10_000;
/// So many rows of a rewritten table are asked for their age.
pub const AGED_ROWS_MAX: usize = 1000;
/// How deeply domains and arrays may be nested.
pub const TYPE_DEPTH_MAX: usize = 16;
/// PostgreSQL cuts names after this many bytes.
pub const NAME_BYTES_MAX: usize = 63;

pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(20);
pub const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// How often the stream reports its position, and asks for the server's.
pub const STATUS_INTERVAL: Duration = Duration::from_secs(1);
/// A stream that is silent for this long is dead. It is twice the session's `wal_sender_timeout`.
pub const SILENCE_MAX: Duration = Duration::from_secs(120);
/// The idle time before, and between, TCP keepalive probes. They end a query whose server has vanished.
pub const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);
/// The server ends a session whose data isn't acknowledged or read for this long, because the worker's machine may be dead.
pub const ABANDONED_AFTER: Duration = Duration::from_secs(60);
/// How often the slot and the list of tables are checked.
pub const MONITOR_INTERVAL: Duration = Duration::from_secs(10);
/// How often and how long `DROP SOURCE` waits until its slot is free.
pub const DISCARD_TRIES: usize = 50;
pub const DISCARD_PAUSE: Duration = Duration::from_millis(100);
/// A commit counts as part of a recovery point only if it is this much older, because its markers follow its response.
pub const HOLD_MARGIN: Duration = Duration::from_secs(2);
/// The time between the positions that a held slot can be confirmed at. With more positions, every second one is dropped.
pub const HOLD_SPACING: Duration = Duration::from_secs(1);
pub const HOLD_MARKS_MAX: usize = 10_000;
/// How long we wait for the lock of a table. The application's statements queue behind us meanwhile.
pub const LOCK_WAIT: Duration = Duration::from_millis(100);
/// The pause after a lock was refused, while the stream runs. Without a stream, it is the second one.
pub const LOCK_PAUSE: Duration = Duration::from_secs(2);
pub const LOCK_PAUSE_SHORT: Duration = Duration::from_millis(400);
/// After this many refused locks, a starting task leaves the other tables for later, and `DROP SOURCE` gives up.
pub const LOCK_REFUSALS_MAX: usize = 10;
/// How often the catalog is checked for a migration. A check that takes long is followed by a pause of so many times its duration.
pub const UPKEEP_INTERVAL: Duration = Duration::from_millis(500);
pub const UPKEEP_REST: u32 = 4;
/// How often a source looks whether a streamed transaction is visible, before it leaves its generated columns to a repair.
pub const VISIBILITY_TRIES: usize = 20;
