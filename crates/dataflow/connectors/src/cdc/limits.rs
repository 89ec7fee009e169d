//! Bounds on the memory and the waits of both sources.

use std::time::Duration;

/// A batch ends at this many messages from the database, or at this size of them.
pub const BATCH_MESSAGES_MAX: usize = 1024;
pub const BATCH_BYTES_MAX: usize = 1 << 20;
/// How many tables or warnings a message lists.
pub const LISTED_MAX: usize = 10;
/// How long a poll waits for its first message.
pub const POLL_TIMEOUT: Duration = Duration::from_millis(500);
