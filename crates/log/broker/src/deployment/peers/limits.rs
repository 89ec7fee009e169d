//! The times and sizes of traffic between nodes.

use std::time::Duration;

/// How long a node may take to accept a connection and answer its Hello.
pub(crate) const CONNECT: Duration = Duration::from_secs(2);
/// How long a call to another broker may take. It can wait for a commit.
pub(super) const CALL: Duration = Duration::from_secs(30);
/// How long a request looks for the active controller. An election takes about a second.
pub(crate) const CONTROLLER_SEARCH: Duration = Duration::from_secs(5);
/// How long a call to the active controller may take.
pub(crate) const CONTROLLER_CALL: Duration = Duration::from_secs(10);
/// The controller counts as unreachable after this time without an answer. An idle one answers twice a second.
pub(super) const CONTROLLER_SILENCE: Duration = Duration::from_secs(2);
/// The first pause between two attempts to reach a node. Each pause doubles.
pub(crate) const RETRY_MIN: Duration = Duration::from_millis(5);
pub(crate) const RETRY_MAX: Duration = Duration::from_millis(200);
/// Idle connections that are kept for each node.
pub(super) const IDLE_LINKS_MAX: usize = 16;
/// The size of a Hello, and of its response.
pub(crate) const HELLO_BYTES_MAX: usize = 64 << 10;
/// The size of any other frame. The largest one has a snapshot of the metadata.
pub(crate) const FRAME_BYTES_MAX: usize = (1 << 30) + (1 << 20);
/// Bytes allocated at a time for a frame, whose length may be a false claim.
pub(super) const READ_STEP_BYTES: usize = 16 << 20;
/// A consumer counts as a reader of followers for this long after its Fetch.
pub(super) const READER_MS: i64 = 30_000;
/// The size of an ask. It names each compacted partition that two nodes share.
pub(crate) const ASK_BYTES_MAX: usize = 16 << 20;
/// A leader whose fetcher has finished no round for so long is tried with a new connection.
pub(super) const LEADER_SILENCE_MS: i64 = 1_000;
