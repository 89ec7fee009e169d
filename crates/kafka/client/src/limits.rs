//! The limits of the client.

use std::time::Duration;

/// Requests of one connection that are in flight.
pub const REQUESTS_IN_FLIGHT: usize = 64;
/// Requests that wait until a connection takes them.
pub const REQUESTS_QUEUED: usize = 16;
/// Bytes of requests that a connection takes before it has written the earlier ones.
pub const WRITE_AHEAD_BYTES: usize = 1024 * 1024;
/// Sets of connections that the clusters of one [`crate::SharedConnections`] use. Apache Kafka serves one request of a connection at a time.
pub const LANES: usize = 4;
/// Largest response that is accepted.
pub const RESPONSE_BYTES_MAX: usize = 256 * 1024 * 1024;
/// Bytes reserved at a time for a response. A usual fetch fits, because growing the buffer copies it.
pub const READ_STEP_BYTES: usize = 8 * 1024 * 1024;
/// Records that a producer takes under one lock.
pub const RUN_BYTES: usize = 64 * 1024;
/// Largest size of a batch after decompression.
pub const UNPACK_BYTES_MAX: usize = 256 * 1024 * 1024;
/// First and longest delay between attempts.
pub const BACKOFF: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(1));
/// The longest delay of the first attempts. A new leader is elected within about a second, and longer delays would add to that.
pub const FAILOVER_BACKOFF: Duration = Duration::from_millis(200);
/// Attempts with that delay. They take about three seconds.
pub const FAILOVER_ATTEMPTS: u32 = 16;
/// How long a change of metadata is retried while the cluster elects a controller.
pub const CONTROLLER_WAIT: Duration = Duration::from_secs(5);
/// How long a broker may take to accept a connection before the next one is tried too.
pub const CONNECT_STAGGER: Duration = Duration::from_millis(250);
/// The same with a login. It is longer because attempts that overlap would repeat a wrong password.
pub const LOGIN_STAGGER: Duration = Duration::from_secs(2);
/// How long a broker may take for a request that any broker serves, before another one is asked too.
pub const SECOND_OPINION_AFTER: Duration = Duration::from_secs(1);
/// How late a response may be before the client checks whether its broker is fenced, and the time between two checks.
pub const FENCE_CHECK: Duration = Duration::from_millis(500);
/// The most that a parked Fetch adds to that time.
pub const FENCE_CHECK_PARKED: Duration = Duration::from_secs(5);
/// If errors at leaders last for so long, metadata is fetched from the next broker.
pub const SOURCE_DOUBT: Duration = Duration::from_millis(500);
/// Errors that are further apart than this have different causes.
pub const SOURCE_DOUBT_GAP: Duration = Duration::from_secs(2);
/// How long one broker's metadata may lag behind another's, for example after a topic was created.
pub const METADATA_LAG: Duration = Duration::from_secs(2);
/// How long a consumer waits for a cluster to repair a corrupt batch. Then it fails, because a single node never repairs it.
pub const REPAIR_WAIT: Duration = Duration::from_secs(5);
/// How long a deposed leader may go on answering as the leader. A batch that may be stored keeps its refused sequence for so long.
pub const DEPOSED_LEADER_TIME: Duration = Duration::from_secs(10);
/// How long a topic's metadata wins over a response with lower leader epochs. Epochs do go back if a cluster is restored.
pub const EPOCH_MEMORY: Duration = Duration::from_secs(10);
/// Other brokers that are asked before a topic counts as missing.
pub const WITNESSES_MAX: usize = 4;
/// First and longest delay while the previous transaction ends, which takes a few milliseconds.
pub const TRANSACTION_BACKOFF: (Duration, Duration) =
    (Duration::from_millis(2), Duration::from_millis(100));
/// Age after which metadata is fetched again.
pub const METADATA_AGE: Duration = Duration::from_secs(300);
/// How long to wait until the cluster has created a topic automatically.
pub const AUTO_CREATION: Duration = Duration::from_secs(5);
/// Bytes of batches in one Produce request, unless a single batch is larger.
pub const PRODUCE_BYTES: usize = 4 * 1024 * 1024;
/// Bytes of records after which `poll` returns, although more are queued.
pub const POLL_BYTES: usize = 4 * 1024 * 1024;
/// Fetched responses of one partition that the caller hasn't taken yet.
pub const CHUNKS_QUEUED: usize = 2;
/// Bytes of one response to a share consumer. A larger batch still arrives whole.
pub const SHARE_FETCH_BYTES: i32 = 1024 * 1024;
/// How long a share consumer waits at its only leader, before it looks for a new assignment.
pub const SHARE_WAIT: Duration = Duration::from_millis(500);
/// How long it waits at each of several leaders, once none of them has records.
pub const SHARE_TURN: Duration = Duration::from_millis(50);
/// Events of a group that its member hasn't taken yet.
pub const GROUP_EVENTS: usize = 4;
/// How long leaving a group may take after its member was dropped.
pub const LEAVE_WAIT: Duration = Duration::from_secs(5);
/// Bytes of keys and values that a table holds back until their transactions end. Also the limit of one write.
pub const TABLE_UNFINISHED_BYTES: usize = 64 * 1024 * 1024;
/// The size of a fetch that looks for one record. A larger batch still arrives whole.
pub const PEEK_BYTES: usize = 4 << 10;
/// Groups whose offsets one request asks for.
pub const GROUPS_PER_REQUEST: usize = 100;
/// The size of a fetch that looks for the transactions after a last stable offset.
pub(crate) const TAIL_FETCH_BYTES: usize = 1 << 20;
/// The first and the longest pause while a cut waits for markers.
pub(crate) const CUT_PAUSES: [Duration; 2] = [Duration::from_millis(1), Duration::from_millis(50)];
/// Fetches for the lag of one partition.
pub const PEEK_FETCHES_MAX: usize = 16;
/// How long one of them waits for a download from a tier.
pub(crate) const PEEK_WAIT_MS: i32 = 200;
/// No seal is sought below this offset, so that small topics cost no request.
pub(crate) const SEALED_END_MIN: i64 = 1 << 20;
/// Bytes of batches whose records are counted for that lag. Each later offset is taken for a record.
pub const LAG_COUNT_BYTES: usize = 256 << 10;
/// A connection retires after this part of its session's lifetime. The rest is for requests that wait at the broker.
pub const SESSION_USED: f64 = 0.75;
/// The largest frame that a node accepts before the login. Grants that don't fit are sent after it.
pub const LOGIN_FRAME_BYTES: usize = 8 * 1024 - 4;
/// SASL messages that one login may send.
pub const LOGIN_STEPS_MAX: usize = 4;
/// How long each attempt to find out a port's protocol may take.
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// The largest response of an identity provider.
pub const TOKEN_RESPONSE_BYTES_MAX: usize = 256 << 10;
/// The lifetime of a token if its provider names none, and the longest that counts.
pub const TOKEN_TIME: (Duration, Duration) = (Duration::from_secs(60), Duration::from_secs(3_600));
