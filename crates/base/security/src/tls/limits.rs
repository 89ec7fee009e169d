//! The limits of TLS. Each bounds memory or time that a peer could otherwise use up.

use std::time::Duration;

/// How long a client may take from connecting to the end of its handshake.
pub const HANDSHAKE_TIME_MAX: Duration = Duration::from_secs(10);
/// Handshakes in flight on one acceptor. Each holds up to 64 KiB. More clients wait, without memory.
pub const HANDSHAKES_MAX: usize = 2_048;
/// How long a handshake may take while [`HANDSHAKES_MAX`] are in flight.
pub const HANDSHAKE_GRACE: Duration = Duration::from_secs(2);
/// How much lower the priority of handshakes is. On a busy core, they get about a tenth of the time of another thread.
pub const HANDSHAKE_NICENESS: i32 = 10;
/// How long the threads for handshakes may get no time, before one with the usual priority helps. A handshake has a few steps.
pub const HANDSHAKE_STALL_MAX: Duration = Duration::from_millis(250);
/// How long a rejected client's connection stays open, so that the client can read the alert.
pub const ALERT_LINGER: Duration = Duration::from_millis(200);
/// The size of a keystore or truststore.
pub const STORE_BYTES_MAX: u64 = 16 * 1024 * 1024;
