//! Limits of one HTTP server.

use std::time::Duration;

/// Limits of one server. Request bodies take at most `connections_max * body_bytes_max` bytes together.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Open connections. More of them wait to be accepted.
    pub connections_max: usize,
    /// The size of a request's body.
    pub body_bytes_max: usize,
    /// How long a peer may take to send a request, and to accept the response. The handler's time doesn't count.
    pub timeout: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connections_max: 128,
            body_bytes_max: 2 << 20,
            timeout: Duration::from_secs(15),
        }
    }
}
