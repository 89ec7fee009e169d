//! Limits of the MQTT connectors.

use std::time::Duration;

pub const PACKET_BYTES_MAX: usize = 64 << 20;
/// MQTT's limit for a topic, a filter, a client id, a user and a password.
pub const TEXT_BYTES_MAX: usize = 65_535;
pub const READ_BYTES: usize = 64 << 10;
/// The messages that a server may send ahead of the source's commit.
pub const UNACKNOWLEDGED_MAX: u16 = 30_000;
pub const IN_FLIGHT_MAX: u16 = 1000;
/// A server for MQTT 3.1.1 can't state its limit. This is Mosquitto's.
pub const IN_FLIGHT_V3: u16 = 20;
/// With this much to send, the sink asks for a commit. A failure repeats all messages of its commit.
pub const COMMIT_ROUND_TRIPS: usize = 500;
pub const BATCH_RECORDS_MAX: usize = 1000;
pub const BATCH_BYTES: usize = 1 << 20;
pub const POLL_WAIT: Duration = Duration::from_millis(400);
/// The wait for the server when a session is ended. A request to delete the connector waits as long.
pub const RELEASE_TIME: Duration = Duration::from_secs(5);
/// A message is to blame if this many connections fail while it is in flight. On all but the first, it is alone.
pub const STRIKES_MAX: u8 = 3;
pub const RECONNECT_PAUSE: Duration = Duration::from_millis(100);
