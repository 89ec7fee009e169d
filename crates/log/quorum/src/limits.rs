//! The limits and times of this crate.

use core::time::Duration;

/// The time between two [`crate::Input::Tick`].
pub const TICK: Duration = Duration::from_millis(50);
/// Ticks between Raft's heartbeats.
pub const HEARTBEAT_TICKS: usize = 2;
/// The shortest election timeout. The longest is twice as long.
pub const ELECTION_TICKS: usize = 10;
/// After the leader's connection has closed, the voters campaign this many ticks apart.
pub const CAMPAIGN_STAGGER_TICKS: usize = 2;
/// Most bytes of entries in one message, unless it has only one.
pub const APPEND_BYTES_MAX: u64 = 1 << 20;
/// Most appends in flight to one follower.
pub const APPENDS_IN_FLIGHT_MAX: usize = 64;
/// Most messages that wait for one write. Later ones are dropped.
pub const HELD_MESSAGES_MAX: usize = 1_024;
/// Most peers whose address is known only from their Hello.
pub const LEARNED_PEERS_MAX: usize = 1_024;

/// The number of voters, and the number if at least that many nodes were listed.
pub const VOTERS: usize = 3;
pub const VOTERS_MAX: usize = 5;
/// A learner becomes a voter when it lacks at most this many committed entries.
pub const PROMOTION_LAG_MAX: u64 = 4;
/// Most nodes in a cluster.
pub const SEATS_MAX: usize = 1_000;
/// Longest address of a node.
pub const ADDRESS_BYTES_MAX: usize = 300;
/// How many replaced directories the roster remembers.
pub const RETIRED_MAX: usize = 256;

/// A snapshot is taken after this many entries, or after this many bytes of them.
pub const SNAPSHOT_ENTRIES: u64 = 1_000;
pub const SNAPSHOT_BYTES: usize = 8 << 20;
/// The size of a segment of the Raft log.
pub const SEGMENT_BYTES: u64 = 1 << 20;

/// Most bytes of records in one batch, as in Apache Kafka. A larger decision is rejected.
pub const BATCH_BYTES_MAX: usize = 8 << 20;
/// Most replies that wait for a commit, and most bytes of their records. Only the brokers' sessions may exceed them.
pub const WAITING_REPLIES_MAX: usize = 4_096;
pub const WAITING_BYTES_MAX: usize = 64 << 20;

/// Most bytes in a response to Fetch or FetchSnapshot, unless its first batch is larger.
pub const FETCH_BYTES_MAX: usize = 8 << 20;
/// Longest time that a Fetch is parked.
pub const FETCH_WAIT_TICKS_MAX: u64 = 600;
/// An observer is no longer described after this many ticks without a Fetch. That is 5 minutes, as in Apache Kafka.
pub const OBSERVER_TICKS: u64 = 6_000;
