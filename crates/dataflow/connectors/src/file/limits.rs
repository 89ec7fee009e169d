//! Limits of the file connectors.

use std::time::Duration;

/// The longest line, without its ending.
pub const LINE_BYTES_MAX: usize = 1 << 20;
/// The read buffer holds such a line and CR LF.
pub const READ_BYTES_MAX: usize = LINE_BYTES_MAX + 2;
/// How long the source waits at the end of the file.
pub const POLL_INTERVAL: Duration = Duration::from_millis(200);
