//! The limits of the node. Each bounds memory or time that a peer could otherwise use up.

use std::time::Duration;

pub use mainstem_metadata::limits::{PARTITIONS_PER_REQUEST_MAX, RECORDS_PER_REQUEST_MAX};

/// Requests in flight on one connection.
pub const REQUESTS_IN_FLIGHT: usize = 64;
/// Response bytes of one connection that may wait to be written. Beyond this, its next request isn't handled.
pub const RESPONSE_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Memory for frames, decoded requests and unwritten responses of all connections, unless `queued.max.request.bytes` is set.
pub const MEMORY_BYTES: u64 = 512 * 1024 * 1024;
/// Additional memory for small frames.
pub const MEMORY_RESERVE_BYTES: u64 = 64 * 1024 * 1024;
/// Frames up to this size are small. They have an account and a reserve of their own.
pub const FRAME_SMALL_BYTES: usize = 64 * 1024;
/// Memory for decoding one request, besides its frame.
pub const DECODE_BYTES_MAX: usize = 128 * 1024 * 1024;
/// Memory for building one response, as values and as bytes.
pub const RESPONSE_MEMORY_MAX: usize = 128 * 1024 * 1024;
/// Responses up to this size are built without waiting for others.
pub const RESPONSE_MEMORY_SMALL: usize = 64 * 1024;
/// Larger responses that are built at the same time.
pub const LARGE_RESPONSES: usize = 2;
/// Entries of a request that are handled before other tasks of the core get a turn.
pub const TURN_ENTRIES: usize = 128;
/// Work counted for each entry of a response, besides its bytes.
pub const RESPONSE_ENTRY_WORK: usize = 512;
/// Work done for a response before other tasks of the core get a turn.
pub const TURN_BYTES: usize = TURN_ENTRIES * RESPONSE_ENTRY_WORK;
/// Searches for records by time that run at the same time, on blocking threads.
pub const TIME_SEARCHES: usize = 2;
/// Blocking threads that check the regular expressions of consumers. As many again match them against the topics.
pub const PATTERN_THREADS: usize = 2;
/// A search for matching topics is dropped after this time, so that searches can't pile up. A later heartbeat repeats it.
pub const PATTERN_WAIT_MAX: Duration = Duration::from_secs(60);
/// How long one such search may take in a partition.
pub const TIME_SEARCH_MAX: Duration = Duration::from_secs(30);
/// Memory for partly received small frames that are larger than an idle buffer. Beyond this, they don't grow.
pub const ARRIVING_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// Bytes that one Fetch returns while memory is short.
pub const FETCH_BYTES_SHORT: usize = 64 * 1024;
/// While memory is short, a large frame must arrive at this rate, in bytes per second. After [`GRACE`], a slower peer is evicted.
pub const FRAME_RATE_MIN: u64 = 1024 * 1024;
/// The same for small frames, while their account is full.
pub const FRAME_SMALL_RATE_MIN: u64 = 16 * 1024;
/// While memory is short, a peer must accept a response at this rate, in bytes per second. After [`GRACE`], a slower peer is evicted.
pub const RESPONSE_RATE_MIN: u64 = 256 * 1024;
/// How long a peer may be too slow while others wait for memory.
pub const GRACE: Duration = Duration::from_secs(3);
/// How often the pace of peers is checked.
pub const GRACE_CHECK: Duration = Duration::from_millis(500);
/// How long to wait before a retry if no file descriptor was free.
pub const DESCRIPTOR_RETRY: Duration = Duration::from_millis(20);
/// How often the node's own logs try to get a file descriptor before their role ends.
pub const DESCRIPTOR_TRIES: u32 = 100;
/// Connections to the HTTP endpoint. More of them wait to be accepted.
pub const HTTP_CONNECTIONS_MAX: usize = 256;
/// The same, if file descriptors are scarce.
pub const HTTP_CONNECTIONS_MIN: usize = 32;
/// How long an HTTP connection may take to send a request, and to accept the response.
pub const HTTP_TIMEOUT: Duration = Duration::from_secs(15);
/// File descriptors reserved for the node itself. Connections and log files can't use them.
pub const DESCRIPTORS_KEPT: usize = 128;
/// The most log files that are open at the same time. The limit is a quarter of the file descriptors, but within these bounds.
pub const OPEN_FILES_MAX: usize = 8_192;
/// See [`OPEN_FILES_MAX`].
pub const OPEN_FILES_MIN: usize = 64;
/// Connections that are accepted even if there are very few file descriptors.
pub const CONNECTIONS_MIN: usize = 16;
/// Partitions of all fetch sessions together. A client whose session doesn't fit gets none.
pub const SESSION_PARTITIONS_MAX: usize = 1_000_000;
/// Bytes allocated at a time for a large frame, whose length may be a false claim. Java's producer sends up to 1 MiB per request by default. Such a
/// frame fits in one allocation and is never copied.
pub const READ_STEP_BYTES: usize = 1024 * 1024;
/// Bytes of stored batches that are read and encrypted at a time. rustls buffers as many encrypted ones.
pub const TLS_STEP_BYTES: usize = 64 * 1024;
/// The wall clock has jumped if it gains or loses more than this on the monotonic clock between two looks.
pub const CLOCK_JUMP_MS: i64 = 30_000;
/// No confirmation of a clock counts for so long after a jump. A member warns if the controller doubts its clock for so long.
pub const CLOCK_DOUBT_MS: i64 = 30_000;
/// Bytes that a connection reads, builds and writes before other tasks of the core get a turn.
pub const PLAIN_TURN_BYTES: usize = 1024 * 1024;
/// The same with TLS, where each byte costs more.
pub const TLS_TURN_BYTES: usize = 512 * 1024;
/// How often the files of keystores and truststores are checked for changes.
pub const CERTIFICATE_CHECK: Duration = Duration::from_secs(1);
/// The start warns about a certificate that expires within this time.
pub const CERTIFICATE_WARNING: Duration = Duration::from_secs(14 * 24 * 3_600);
/// A smaller page of metrics isn't compressed.
pub const METRICS_GZIP_BYTES_MIN: usize = 16 * 1024;

/// The size of a connection's buffer at first.
pub const READ_IDLE_BYTES: usize = 8 * 1024;
/// Bytes of all partitions that are appended but not on stable storage yet. Beyond this, appends wait.
pub const UNDURABLE_BYTES_MAX: u64 = 128 * 1024 * 1024;
/// Clients leave one in this many bytes of a file system free, for committed offsets, metadata and checkpoints.
pub const DISK_RESERVE_SHARE: u64 = 20;
/// The most that clients leave free, for large disks.
pub const DISK_RESERVE_BYTES_MAX: u64 = 256 * 1024 * 1024;
/// With less than one in this many bytes of a file system free, the trash is emptied, and jobs lose the expired input that they hold.
pub const DISK_LOW_SHARE: u64 = 10;
/// The most free space at which that happens, for large disks.
pub const DISK_LOW_BYTES_MAX: u64 = 4 * 1024 * 1024 * 1024;
/// Held data stays if it is less than one part in this many of that space. It hasn't filled the disk, and deleting it wouldn't help.
pub const DISK_LOW_TRIFLE: u64 = 100;
/// How long deleted segments may still take their space, because a sync or a read has them open.
pub const DISK_FREEING: Duration = Duration::from_secs(2);
/// How often the retention is checked meanwhile.
pub const DISK_LOW_RETENTION: Duration = Duration::from_secs(3);
/// How long a round of the backup waits for the holds. Without them, the default retention deletes nothing in the tier.
pub const HOLDS_WAIT: Duration = Duration::from_secs(5);
/// How often the free space is checked.
pub const DISK_LOOK: Duration = Duration::from_secs(1);
/// Once clients have used up the free space, it's checked earlier, but not more often than this.
pub const DISK_LOOK_MIN: Duration = Duration::from_millis(100);
/// How often the node logs that the disk is full.
pub const DISK_FULL_WARNING: Duration = Duration::from_secs(60);
/// Threads that sync logs. As many open and close them.
pub const SYNC_THREADS: usize = 8;
/// A start or a stop with more logs syncs the whole file system, although that also waits for the data of other programs.
pub const LOGS_SYNCED_SINGLY_MAX: usize = 1_000;
/// A larger batch of the transaction coordinator is compressed. It names every partition of a transaction, twice for each commit.
pub const TRANSACTION_PLAIN_BYTES: usize = 2048;
/// Files of the journal. Each has this share of `journal.bytes`, and one of the [`DESCRIPTORS_KEPT`].
pub const JOURNAL_FILES_MAX: usize = 32;
/// The journal takes at most one part in this many of the disk.
pub const JOURNAL_DISK_SHARE: u64 = 20;
/// The pause after a file of the journal couldn't be prepared.
pub const JOURNAL_RETRY: Duration = Duration::from_millis(200);
/// How often the journal's writer looks whether the disk is under strain.
pub const JOURNAL_TICK: Duration = Duration::from_millis(100);
/// The time under strain over which the journal's throughput is measured.
pub const JOURNAL_WINDOW: Duration = Duration::from_secs(1);
/// The same during a pause. It is longer, so that one slow second doesn't end the pause.
pub const JOURNAL_PAUSE_WINDOW: Duration = Duration::from_secs(3);
/// If a log has fewer bytes in an average group, flushing it would write more than the journal does.
pub const JOURNAL_SHARE_BYTES_MIN: u64 = 8 * 1024;
/// A pause of the journal costs CPU time, so it must raise the throughput by this factor.
pub const JOURNAL_GAIN_MIN: f64 = 1.3;
/// Windows between a pause that didn't, and the next one.
pub const JOURNAL_TRIAL_WINDOWS: u32 = 60;
/// The longest pause of the journal.
pub const JOURNAL_PAUSE: Duration = Duration::from_secs(60);
/// The size of the file that a start on a full disk deletes.
pub const BALLAST_BYTES: usize = 4 << 20;
/// Bytes that a replica sends for another one's repair. Damage that is longer needs a new copy of the log.
pub const REPAIR_BYTES: usize = 8 << 20;
/// Offsets of one log that wait to be checked for damage. Further ones are dropped, and found again later.
pub const SUSPECTS_MAX: usize = 256;
/// How long a request over HTTP waits while the node isn't sure that it is up to date, and how often it looks.
pub const UNSURE_WAIT: Duration = Duration::from_secs(5);
pub const UNSURE_LOOK: Duration = Duration::from_millis(10);
/// How long ListOffsets on a member of a cluster waits for earlier records to be committed.
pub const LIST_OFFSETS_WAIT: Duration = Duration::from_millis(500);
/// Commands that may wait for the controller.
pub const CONTROLLER_MAILBOX: usize = 1_024;
/// The maximum size of a metadata snapshot.
pub const SNAPSHOT_BYTES_MAX: u64 = 1 << 30;
/// The maximum size of a file in another cluster's metadata log. No segment of Apache Kafka is larger.
pub const IMPORTED_FILE_BYTES_MAX: u64 = 1 << 31;
/// Requests that may wait for one group shard.
pub const SHARD_MAILBOX: usize = 1_024;
/// Waits for a commit in one partition before those of disconnected clients are removed.
pub const COMMIT_WAITS_LOOK: usize = 1_024;
/// Larger batches are validated on a blocking thread if they need decompression or compression.
pub const CORE_VALIDATION_BYTES: usize = 64 * 1024;
/// If a smaller batch decompresses to more than this, a blocking thread takes over. A core needs about a millisecond for this size.
pub const CORE_UNPACK_BYTES: usize = 1024 * 1024;
/// The bounds on the bytes per second of a scrub, the background check of all logs. Within them, it reads just fast enough to end within its interval.
pub const SCRUB_RATE_MIN: u64 = 4 << 20;
pub const SCRUB_RATE_MAX: u64 = 64 << 20;
/// A single node waits this long before its first scrub, because many run only briefly.
pub const SCRUB_DELAY: Duration = Duration::from_secs(30);
/// The pause after a single node has checked its suspects, and how often it looks whether known damage is gone.
pub const SUSPECT_PAUSE: Duration = Duration::from_secs(1);
pub const DAMAGE_RECHECK: Duration = Duration::from_secs(10);
/// For at most this long, bytes that the node has written or checked are served without another check.
pub const TRUST_MAX: Duration = Duration::from_secs(600);
/// How often a search starts in a partition whose segments are replaced meanwhile.
pub const SEARCHES_MAX: u32 = 8;
/// Fetches that wait for the disk at the same time, on blocking threads.
pub const COLD_READS: usize = 16;
/// Group shards that load at the same time, on blocking threads.
pub const SHARD_LOADS: usize = 2;
/// How long requests wait for a member's shard to load. After that they get COORDINATOR_LOAD_IN_PROGRESS.
pub const SHARD_LOAD_WAIT: Duration = Duration::from_secs(1);
/// How long a member's shard waits for a commit. Then it ends, and its clients retry.
pub const SHARD_COMMIT_WAIT: Duration = Duration::from_secs(10);
/// Pause before a loading shard waits again for the end of its log, while too few replicas are in sync.
pub const SHARD_LOAD_RETRY: Duration = Duration::from_millis(100);
/// How long a member waits for the commit of a marker before it writes the marker again.
pub const MARKER_WAIT: Duration = Duration::from_secs(10);
/// First pause before a member writes a marker again. It doubles each time, and a new image ends it.
pub const MARKER_PAUSE_MIN: Duration = Duration::from_millis(10);
/// Longest pause before a member writes a marker again.
pub const MARKER_PAUSE_MAX: Duration = Duration::from_secs(1);
/// WriteTxnMarkers requests in flight to one node.
pub const MARKER_REQUESTS_MAX: usize = 4;
/// A WriteTxnMarkers request with this many partitions takes no further transaction.
pub const MARKER_REQUEST_PARTITIONS: usize = 10_000;
/// How long a batch waits for a transaction coordinator on another node. Then the producer must retry.
pub const VERIFICATION_WAIT: Duration = Duration::from_secs(5);
/// How long a batch waits for schemas, or for the commit of its dead letters. Then the producer must retry.
pub const CONTRACT_WAIT: Duration = Duration::from_secs(10);
/// Pause before dead letters are sent again, while their partition changes its leader.
pub const LETTER_RETRY: Duration = Duration::from_millis(50);
/// How long a blocking thread checks one batch against its contract.
pub const CONTRACT_CHECK_MAX: Duration = Duration::from_secs(10);
/// A batch with more bad records is rejected even if its contract diverts, because a dead letter is much larger than a tiny record.
pub const VIOLATIONS_MAX: usize = 50_000;
/// The reason of a violation is cut to this size.
pub const REASON_BYTES_MAX: usize = 400;
/// The size of a batch of dead letters, unless it has only one.
pub const LETTER_BATCH_BYTES: usize = 512 * 1024;
/// The stack of a blocking thread. The check of a contract recurses over schemas and values. Untouched pages cost no memory.
pub const BLOCKING_STACK_BYTES: usize = 32 * 1024 * 1024;
/// Bad records that one Produce response lists.
pub const RECORD_ERRORS_MAX: usize = 10_000;
/// Connections that haven't finished their TLS handshake or their login. Fewer than TLS has slots, so no handshake waits for one or loses it.
pub const UNAUTHENTICATED_PEERS_MAX: usize = mainstem_security::tls::limits::HANDSHAKES_MAX / 2;
/// How long such a connection keeps its place against an address that has about as many.
pub const UNAUTHENTICATED_PEER_GRACE: Duration = Duration::from_secs(2);
/// How long a client may take for its first login, unless `connections.max.idle.ms` is shorter.
pub const LOGIN_DEADLINE: Duration = Duration::from_secs(30);
/// Size of a frame before the login, unless `sasl.server.max.receive.size` is smaller. It fits in an idle buffer, so unauthenticated peers can't use up the
/// memory that frames share.
pub const LOGIN_FRAME_BYTES_MAX: usize = READ_IDLE_BYTES - 4;
/// The grants that a connection to the own listener may send after its login. A view needs about 60 bytes, and three times its name.
pub const GRANTS_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Memory for decoding a request of a login, besides its frame.
pub const LOGIN_DECODE_BYTES_MAX: usize = 64 * 1024;
/// ApiVersions requests before the login, if their versions are refused.
pub const API_VERSIONS_TRIES: u8 = 8;
/// A connection may begin to renew its session this often.
pub const REAUTHENTICATION_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// How long the response to a failed login waits for the responses before it.
pub const DRAIN_REJECTED: Duration = Duration::from_secs(2);
/// The audit log cuts the name of a failed login to this length.
pub const CLAIMED_NAME_CHARS_MAX: usize = 256;
/// One blocking thread checks passwords for this many cores.
pub const CORES_PER_PASSWORD_THREAD: usize = 4;
/// PLAIN logins of one address that wait for a check. The connections of further ones are closed.
pub const PASSWORDS_PER_ADDRESS_MAX: usize = 64;
/// Addresses whose PLAIN logins wait for a check, and addresses whose logins are slowed.
pub const PASSWORD_ADDRESSES_MAX: usize = 1_024;
/// Logins that wait because their address has failed too often. The last one waits for ten seconds. The connections of further ones are closed.
pub const SLOWED_LOGINS_PER_ADDRESS_MAX: usize = 16;
/// Pairs of an address and a user who has logged in from it.
pub const FAMILIAR_LOGINS_MAX: usize = 16_384;
/// Users whose last accepted password is cached.
pub const PASSWORDS_CACHED_MAX: usize = 16_384;
/// Bytes that one Fetch may return, whatever it asks for.
pub const FETCH_BYTES_MAX: usize = 55 * 1024 * 1024;
/// How long a stop waits for requests in flight.
pub const DRAIN: Duration = Duration::from_secs(2);
/// How long a stop waits for the requests in flight on one connection.
pub const DRAIN_CONNECTION: Duration = Duration::from_millis(200);
/// How often idle producers are removed, unless they expire sooner. This is Apache Kafka's interval: a batch that is sent again within it is
/// recognized, whatever its timestamps are.
pub const PRODUCER_EXPIRY: Duration = Duration::from_secs(600);
/// The shortest wait of a compaction thread that found nothing to do.
pub const COMPACTION_BACKOFF_MIN: Duration = Duration::from_millis(10);
/// How often recovery points are written.
pub const CHECKPOINT: Duration = Duration::from_secs(60);

const _: () = assert!(READ_IDLE_BYTES <= FRAME_SMALL_BYTES && FRAME_SMALL_BYTES <= READ_STEP_BYTES);
const _: () = assert!(FETCH_BYTES_SHORT < FETCH_BYTES_MAX);

/// Groups of clients whose use of a quota is tracked. Beyond this, those that were idle for the longest time start again from zero.
pub const QUOTA_METERS_MAX: usize = 32_768;
/// Connections over their address's quota that are held before they are closed. More of them are closed at once.
pub const QUOTA_HELD_CONNECTIONS_MAX: usize = 1_000;
/// Memory for the unwritten events of each partition of the audit topic.
pub const AUDIT_BACKLOG_BYTES_MAX: usize = 8 * 1024 * 1024;
/// The time over which equal logins and refusals are summed.
pub const AUDIT_MINUTE: Duration = Duration::from_secs(60);
/// Different logins, different failed logins, and different denials, within that time. Others are only counted.
pub const AUDIT_KINDS_MAX: usize = 1_000;
/// The same for one address, so that it can't hide the events of others.
pub const AUDIT_KINDS_PER_ADDRESS_MAX: usize = 200;
/// The audit log cuts longer names.
pub const AUDIT_NAME_BYTES_MAX: usize = 512;
/// The audit log cuts longer values.
pub const AUDIT_VALUE_BYTES_MAX: usize = 4_096;
/// Events in one batch of the audit topic.
pub const AUDIT_BATCH_ENTRIES: usize = 64;

/// Warnings about peers that are logged per second. The others are counted.
pub const WARNINGS_PER_SECOND: u32 = 10;
/// API keys with counters. Every key in the schema is below this.
pub const API_KEYS_MAX: usize = 128;
/// Size of `/metrics`. Samples beyond it are left out.
pub const METRICS_PAGE_BYTES_MAX: usize = 32 << 20;
/// Full pages of `/metrics` that are being written or sent. Further scrapes wait.
pub const METRICS_PAGES_MAX: usize = 4;
/// Pairs of a client id and a topic that `/metrics` shows.
pub const METRICS_CLIENTS_MAX: usize = 2_000;
/// Memory for the cached ACL decisions of a connection.
pub(crate) const DECISION_CACHE_BYTES_MAX: usize = 16 * 1024;
/// Denials of one request that reach the audit log.
pub(crate) const AUDITED_DENIALS_MAX: usize = 32;
/// `/metrics` cuts longer client ids.
pub const METRICS_CLIENT_ID_BYTES_MAX: usize = 128;
/// A client leaves `/metrics` after this time without traffic.
pub const METRICS_CLIENT_IDLE: Duration = Duration::from_secs(15 * 60);
/// Most clients whose telemetry a node keeps. Others are told to try later.
pub const TELEMETRY_CLIENTS_MAX: usize = 2_000;
/// A client's report is kept for three of its intervals, and at least this long.
pub const TELEMETRY_KEPT_MS_MIN: i64 = 60_000;
/// Most memory for a compiled pattern of a subscription to client metrics.
pub const TELEMETRY_PATTERN_BYTES_MAX: usize = 512 << 10;
/// Topics whose traffic `/metrics` shows.
pub const METRICS_TOPICS_MAX: usize = 10_000;
/// Partitions that `/metrics` shows.
pub const METRICS_PARTITIONS_MAX: usize = 10_000;
/// Lags (of a group on a partition) that `/metrics` shows.
pub const METRICS_LAGS_MAX: usize = 10_000;
/// How long `/metrics` waits for the offsets of partitions that other nodes lead.
pub const METRICS_OFFSETS_WAIT: Duration = Duration::from_secs(2);
/// Bytes of batches in one look for the oldest unread record of a group.
pub(crate) const LAG_LOOK_BYTES: usize = 4 << 10;
/// Looks for one lag.
pub(crate) const LAG_LOOKS_MAX: usize = 16;
/// Bytes of batches whose records are counted for one lag. Each later offset is taken for a record.
pub(crate) const LAG_COUNT_BYTES: usize = 256 << 10;
/// Partitions whose end one connection is known to follow. Beyond that, their latency is only sampled.
pub(crate) const TAILS_MAX: usize = 10_000;
/// How long a leader with a throttle parks a follower's Fetch.
pub(crate) const THROTTLED_FETCH_WAIT: Duration = Duration::from_millis(100);
/// How long a leader parks a follower's Fetch that reports an older log start than the leader's.
/// A follower reports its old log start until its checkpoint ends. Without this wait, it would fetch in a busy loop.
pub(crate) const LOG_START_FETCH_WAIT: Duration = Duration::from_millis(10);
/// The pause before a member tries again to create or to write the audit topic.
pub(crate) const AUDIT_RETRY: Duration = Duration::from_millis(200);
/// How long a stop waits for the last audit events to be committed.
pub(crate) const AUDIT_STOP: Duration = Duration::from_secs(2);
/// Longest regular expression of a subscription.
pub(crate) const PATTERN_BYTES_MAX: usize = 32_767;
/// Memory for its compiled form.
pub(crate) const PATTERN_PROGRAM_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Topics that one member of a share group subscribes to.
pub const SHARE_SUBSCRIPTIONS_MAX: usize = 10_000;
/// How long an operation looks for its share coordinator, while that moves or loads.
pub const SHARE_STATE_SEARCH: Duration = Duration::from_secs(5);
/// Requests in flight to the share coordinator of one other node.
pub const SHARE_STATE_CALLS: usize = 8;
/// Share-partitions in one such request, and those that a request works on at a time.
pub const SHARE_STATE_OPERATIONS: usize = 256;
/// How long the states of a share group may take to be created, reset or deleted. The group waits longer, so the work ends before the next begins.
pub const SHARE_STATE_WORK: Duration = Duration::from_secs(20);

/// Partitions in one share session, and in one of its requests.
pub const SHARE_SESSION_PARTITIONS_MAX: usize = 20_000;
/// Partitions in all share sessions of a node.
pub const SHARE_PARTITIONS_MAX: usize = 1_000_000;
/// Pairs of a share group and a topic in `/metrics`.
pub(crate) const QUEUE_SERIES_MAX: usize = 10_000;
/// A queue that is fetched but not written asks this often whether its state was reset.
pub(crate) const QUEUE_CHECK_MS: i64 = 10_000;
/// The pause after a queue has failed to store its state or its dead letters.
pub(crate) const QUEUE_RETRY: Duration = Duration::from_millis(200);
/// The time for one attempt to commit a queue's dead letters, and the longest pause between two.
pub(crate) const QUEUE_LETTER_WAIT: Duration = Duration::from_secs(10);
/// The first read of a queue, when the size of its records is unknown.
pub(crate) const QUEUE_READ_BYTES_FIRST: usize = 2 * 1024 * 1024;
/// Later reads are at least this large, if the client allows it.
pub(crate) const QUEUE_READ_BYTES_MIN: usize = 16 * 1024;

/// A backup is never late before this age.
pub const BACKUP_AGE_MIN: Duration = Duration::from_secs(60);
/// The partitions that a restore downloads at a time.
pub const RESTORES_MAX: usize = 8;
/// A standby that hasn't asked for a cut for so long no longer holds back the slots of sources.
pub(crate) const STANDBY_SILENCE_MS: i64 = 3_600_000;
