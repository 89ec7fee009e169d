//! The times and sizes of a member's control plane. `docs/cluster.md` explains them.

use std::time::Duration;

pub(super) use mainstem_quorum::limits::{
    CONTROL_CALL, HEARTBEAT, HEARTBEAT_EAGER, OBSERVER_WAIT_MS, SESSION,
};

/// How often a node looks at its own health.
pub(super) const CHECKUP: Duration = Duration::from_millis(100);
/// A leader of the quorum hands over after a write of this length, even if other disks are ailing too.
pub(super) const SHARED_HANG_MS: i64 = 30_000;
/// How often a node tries the leaders that it doesn't hear from.
pub(super) const REACH_LOOK: Duration = Duration::from_millis(250);
/// How often a log is opened again that failed for another cause than damage.
pub(super) const REOPEN: Duration = Duration::from_secs(2);
/// No role changes meanwhile, so that takes at most one part in this many of the time.
pub(super) const REOPEN_SHARE: u32 = 100;
/// Bytes of the metadata log, or of a snapshot, in one response.
pub(super) const OBSERVER_BYTES: i32 = 4 << 20;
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
/// Decisions whose lines wait for the node's log. The lines of further ones are dropped, and their events remain.
pub(super) const LOGGED_DECISIONS_MAX: usize = 256;
