//! Limits how long a busy connection keeps its core.
//!
//! Tokio ends a task's turn only after 128 reads and writes, however large they are. Heartbeats on the same core would wait for all of them.

use super::transport::Transport;
use crate::limits::{PLAIN_TURN_BYTES, TLS_TURN_BYTES};

/// The bytes that a connection has read, built and written since it last gave way.
pub(super) struct Turn {
    bytes: usize,
    bytes_max: usize,
}

impl Turn {
    pub(super) fn new(transport: &Transport) -> Self {
        let bytes_max = match transport {
            Transport::Plain(_) => PLAIN_TURN_BYTES,
            Transport::Tls(_) => TLS_TURN_BYTES,
        };
        Self {
            bytes: 0,
            bytes_max,
        }
    }

    pub(super) fn count(&mut self, bytes: usize) {
        self.bytes += bytes;
    }

    /// Lets the other tasks of the core run if the turn is used up.
    pub(super) async fn give_way(&mut self) {
        if self.bytes >= self.bytes_max {
            self.bytes = 0;
            tokio::task::yield_now().await;
        }
    }
}
