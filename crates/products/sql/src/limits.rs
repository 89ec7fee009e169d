//! The limits of this crate.

use std::time::Duration;

/// The parts of an expression that a view moves below its joins. Each projection on the way can multiply them.
pub const INLINED_NODES_MAX: usize = 256;
/// A query that names more keys scans the topic.
pub const LOOKUP_KEYS_MAX: usize = 10_000;
/// A session's plain lookups check this often that the definition is the same, and that the index has all records.
pub const LOOKUP_CHECK: Duration = Duration::from_secs(1);
/// How often a worker looks for files of states that it no longer needs.
pub const STATE_SWEEP: Duration = Duration::from_secs(60);
/// How long a worker keeps the files of a view that runs elsewhere, in case it comes back.
pub const UNUSED_STATE_AGE: Duration = Duration::from_secs(60 * 60);
/// Rows of a stream that a frame or `lag` may look back.
pub const FRAME_ROWS_MAX: usize = 10_000;
/// Definitions that a user who isn't an admin may own, and the bytes of their statements. Every worker holds all definitions in memory.
pub const OWNED_MAX: usize = 200;
pub const OWNED_BYTES_MAX: usize = 1 << 20;
/// Values of one `INSERT` that aren't constants.
pub const COMPUTED_VALUES_MAX: usize = 5000;
/// Rows that one `DELETE` removes.
pub const DELETED_ROWS_MAX: usize = 1_000_000;
/// The memory for the uncommitted writes of one transaction.
pub(crate) const TRANSACTION_BYTES_MAX: usize = 256 << 20;
/// The timeout of a commit. It grows by a second for each so many bytes.
pub(crate) const COMMIT_TIME: Duration = Duration::from_secs(15);
pub(crate) const COMMIT_TIME_BYTES: usize = 1 << 20;
/// How often to ask for the outcome of a commit.
pub(crate) const COMMIT_ATTEMPTS: usize = 3;
/// How long a commit or a query waits for the commits of its process.
pub(crate) const LOCK_WAIT_MAX: Duration = Duration::from_secs(10);
/// How long a commit waits for the outcome of an earlier transaction that has written one of its rows.
pub(crate) const RIVAL_WAIT_MAX: Duration = Duration::from_secs(1);
/// How long a commit waits until queries see it.
pub(crate) const VISIBLE_WAIT_MAX: Duration = Duration::from_secs(5);
/// The longest pause between two looks at the last stable offsets.
pub(crate) const STABLE_CHECK: Duration = Duration::from_millis(20);
/// How long an `UPDATE` or `DELETE` outside a transaction retries after conflicts, and its first and longest pause.
pub(crate) const CONFLICT_TIME_MAX: Duration = Duration::from_secs(30);
pub(crate) const CONFLICT_BACKOFF: (Duration, Duration) =
    (Duration::from_millis(5), Duration::from_millis(200));
/// How long a fetch of an `UPDATE` or a commit waits.
pub(crate) const FETCH_WAIT: Duration = Duration::from_millis(100);
/// Records at each end of a topic that its columns are guessed from, their bytes, and the time to read them.
pub const GUESSED_RECORDS: usize = 5000;
pub const SAMPLE_BYTES_MAX: usize = 4 << 20;
pub const SAMPLE_TIME_MAX: Duration = Duration::from_secs(30);
/// The last rank of a top-N in a view, and the sum of its `LIMIT` and `OFFSET`.
pub const RANKS_MAX: u64 = 100_000;
/// The default time between the checkpoints of a view on Flink, and its range, in microseconds.
pub const FLINK_CHECKPOINT: i64 = 5_000_000;
pub const FLINK_CHECKPOINTS: std::ops::RangeInclusive<i64> = 100_000..=300_000_000;
/// The timeout of Flink's transactions: the most that a broker allows by default.
pub const FLINK_TRANSACTION_MS: i64 = 900_000;
/// Flink's own limit.
pub const FLINK_PARALLELISM_MAX: u64 = 32_768;
/// The translation of one view.
pub const FLINK_SCRIPT_BYTES: usize = 1 << 20;
/// One response of Flink, and the part of an error in it that users see.
pub const FLINK_RESPONSE_BYTES: usize = 16 << 20;
pub const FLINK_CAUSE_CHARS: usize = 400;
/// The causes by which the dead letters of a view on Flink are counted.
pub const FLINK_CAUSES_MAX: usize = 100;
/// How often a supervisor asks Flink.
pub const FLINK_POLL: Duration = Duration::from_millis(500);
/// One request to Flink, and one statement or savepoint there.
pub const FLINK_REQUEST: Duration = Duration::from_secs(30);
pub const FLINK_OPERATION: Duration = Duration::from_secs(600);
/// How long a statement waits for Flink to start or stop a job.
pub const FLINK_WAIT: Duration = Duration::from_secs(60);
/// How long a replacement retries before Flink has accepted its job. Then it is cancelled.
pub const FLINK_FIRST_CONTACT: Duration = Duration::from_secs(2);
/// How long a statement waits for a replacement that keeps retrying. The replacement itself goes on.
pub const BLOCKER_TIME_MAX: Duration = Duration::from_secs(60);
/// New versions have caught up once they have processed the records of a moment within this time. Each view of a chain adds the second time.
pub const CATCH_UP_TIME: Duration = Duration::from_secs(10);
pub const CATCH_UP_TIME_EACH: Duration = Duration::from_secs(2);
/// The views that a switch works on at a time. Each may need the memory of a handover.
pub(crate) const SWITCHED_AT_ONCE: usize = 4;
/// How long the old version may stand still while the new one reads the last records. Then it runs again, and they try later.
pub const DRAIN_TIME_MAX: Duration = Duration::from_secs(30);
/// The dead letters of an old version that a replacement remembers. If the new version repeats later ones, they count as new.
pub(crate) const COMPARED_LETTERS_MAX: usize = 1_000_000;
/// Queries warn of a switch that has taken longer than this. If they must wait for it, they give up after the second time.
pub const QUIET_SWITCH: Duration = Duration::from_secs(10);
pub const SWITCH_WAIT_MAX: Duration = Duration::from_secs(120);
/// How long a job waits for other replacements, so that guessed columns can become wider. After that, records that need them are dead letters.
pub(crate) const WIDENING_WAIT_MAX: Duration = Duration::from_secs(60);
/// The pause between two tries.
pub(crate) const WIDENING_RETRY: Duration = Duration::from_secs(1);
/// How long consecutive `INSERT`s share what the first has found out about their table.
pub(crate) const INSERT_TARGET_AGE: Duration = Duration::from_secs(1);
/// A catalog lists so many loaded files with their columns, and looks for them among so many topics. Each costs a sample.
pub const BROWSED_FILES_MAX: usize = 50;
pub const BROWSED_TOPICS_MAX: usize = 1000;
/// How often a worker checks whether the database of an older sink has a trusted certificate.
pub(crate) const CERTIFICATE_LOOK: Duration = Duration::from_hours(24);
/// How often a worker checks whether the upgrade of its cluster is complete, so that it can migrate the definitions.
pub(crate) const MIGRATION_LOOK: Duration = Duration::from_secs(2);
/// If more jobs of a worker have new counters, it writes only some whole reports each second, in turn.
pub(crate) const FEW_BUSY_JOBS: usize = 8;
pub(crate) const REPORTS_PER_SECOND: usize = 4;
/// Characters of the option `commit.group`.
pub(crate) const COMMIT_GROUP_CHARS: usize = 64;
/// How long a statement waits for a worker of Connect, and how long for a connector that retries.
pub(crate) const CONNECTOR_WAIT: Duration = Duration::from_secs(45);
pub(crate) const CONNECTOR_RETRIES: Duration = Duration::from_secs(4);
/// How long `CREATE SOURCE` waits for the snapshot of a database. It continues afterwards.
pub(crate) const FIRST_SNAPSHOT_WAIT: Duration = Duration::from_secs(10);
/// The longest name of a database's source or sink, in bytes.
pub(crate) const CONNECTOR_NAME_MAX: usize = 63;
/// How long a view stays paused in one phase, while its next version continues with its state.
pub(crate) const HOLD_TIME_MAX: Duration = Duration::from_secs(3600);
/// The plans that a node keeps for queries that repeat, the bytes of each one's text, and the parts of its expressions.
pub const KEPT_PLANS: usize = 128;
pub const KEPT_QUERY_BYTES_MAX: usize = 8 * 1024;
pub const KEPT_PLAN_PARTS_MAX: usize = 1000;
/// How long a replacement waits for each sink to get the new rows, so that it can report a failure.
pub(crate) const REFILL_WAIT: Duration = Duration::from_secs(10);
