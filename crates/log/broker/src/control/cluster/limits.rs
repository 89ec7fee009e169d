//! The times and sizes of a member's control plane. `docs/cluster.md` explains them.

use std::time::Duration;

/// Between two heartbeats, unless `broker.heartbeat.interval.ms` is given.
pub(super) const HEARTBEAT: Duration = Duration::from_millis(250);
/// Between two heartbeats of a node that waits to be let in or out.
pub(super) const HEARTBEAT_EAGER: Duration = Duration::from_millis(20);
/// A node is fenced after this time without a heartbeat, unless `broker.session.timeout.ms` is given.
pub(super) const SESSION: Duration = Duration::from_millis(1_500);
/// The rest of a session whose connection has closed. A live node reconnects sooner.
pub(super) const SESSION_AFTER_CLOSE: Duration = Duration::from_millis(300);
/// A preferred leader returns after it was in sync for this long.
pub(super) const BEFORE_PREFERRED: Duration = Duration::from_secs(10);
/// How long the controller holds an observer's Fetch if there is nothing new.
pub(super) const OBSERVER_WAIT_MS: i32 = 500;
/// Bytes of the metadata log, or of a snapshot, in one response.
pub(super) const OBSERVER_BYTES: i32 = 4 << 20;
/// How long a heartbeat or an observer's Fetch may take before the node looks for the controller again.
pub(super) const CONTROL_CALL: Duration = Duration::from_secs(3);
/// How long a stop waits for other nodes to take over its partitions.
pub(super) const HAND_OVER_PARTITIONS: Duration = Duration::from_secs(10);
/// How long a stop waits for another voter to take over the quorum.
pub(super) const HAND_OVER_QUORUM: Duration = Duration::from_secs(1);
/// How long the nodes of a new cluster wait for each other to serve, once all are registered.
pub(super) const FIRST_UNFENCING: Duration = Duration::from_secs(5);
/// How often a node that waits to found or join asks the listed nodes.
pub(super) const PROBE: Duration = Duration::from_millis(100);
/// A start logs what it waits for after this time, and again whenever that changes.
pub(super) const WAITING_LOOK: Duration = Duration::from_secs(1);
/// Raft messages that wait for one peer. Further ones are dropped, and Raft repeats them.
pub(super) const RAFT_QUEUE: usize = 512;
/// The receiver of Raft's messages sends a byte this often, so that the sender notices a dead machine.
pub(super) const RAFT_PULSE: Duration = Duration::from_millis(500);
pub(super) const RAFT_SILENCE: Duration = Duration::from_secs(3);
/// How long it may take to send one message, which can hold a snapshot.
pub(super) const RAFT_SEND: Duration = Duration::from_secs(60);
/// How often the quorum's writer tries a full disk again.
pub(super) const FULL_DISK_RETRY: Duration = Duration::from_millis(100);
/// Inputs that the voter takes before it acts on them.
pub(super) const VOTER_BURST: usize = 256;
