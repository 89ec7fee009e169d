//! Limits of the file connectors.

use std::time::Duration;

/// The size of the read buffer, and so of the longest line.
pub const READ_BYTES_MAX: usize = 1 << 20;
/// How long the source waits at the end of the file.
pub const POLL_INTERVAL: Duration = Duration::from_millis(200);
