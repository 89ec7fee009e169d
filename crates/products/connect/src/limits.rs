//! The limits of this crate.

use std::time::Duration;

/// Tasks of one connector. Each has a thread.
pub(crate) const TASKS_MAX: usize = 64;
/// Transforms of one connector, and predicates.
pub(crate) const STAGES_MAX: usize = 100;
/// Bytes in the name of a connector.
pub(crate) const NAME_BYTES_MAX: usize = 200;
/// Loggers with a level of their own.
pub(crate) const LOGGERS_MAX: usize = 1000;
/// Characters of a cause, in a status or in a dead letter.
pub(crate) const CAUSE_CHARS_MAX: usize = 4000;
/// Topics that one task of a source may write.
pub(crate) const TOPICS_MAX: usize = 10_000;
/// A source ends its step after this much memory for records.
pub(crate) const STEP_BYTES: usize = 4 * 1024 * 1024;
/// A step goes on for this long, and to twice its size, to reach the end of a transaction of its source.
pub(crate) const TRANSACTION_WAIT: Duration = Duration::from_secs(1);
/// How often a busy source looks for the records of other producers in its topics. Database sinks and views get them only then.
pub(crate) const ENDS_AGE: Duration = Duration::from_secs(1);
/// The rows and answers of functions that a task keeps until their commit. After a retry, it asks for any others again.
pub(crate) const KEPT_ANSWERS_BYTES: usize = 128 << 20;
/// A batch of several records, in the search for those that a topic refuses.
pub(crate) const PROBE_BYTES: usize = 512 * 1024;
/// After a crash, the transaction of such a batch holds back readers for this long.
pub(crate) const PROBE_TIME: Duration = Duration::from_secs(15);
/// Offsets of dead letters that a sink remembers for each partition. After a crash, letters beyond these may be written again.
pub(crate) const LETTERS_REMEMBERED: usize = 10_000;
/// The first pause before an internal topic is read or written again.
pub(crate) const RETRY_FIRST: Duration = Duration::from_millis(50);
/// The longest such pause.
pub(crate) const RETRY_LONGEST: Duration = Duration::from_secs(2);
/// How often a worker without tasks checks the cluster.
pub(crate) const IDLE_TICK: Duration = Duration::from_secs(1);
/// How often a worker checks that its topics still exist.
pub(crate) const TOPICS_CHECK: Duration = Duration::from_secs(3);
/// How long the reader of an internal topic waits in one poll.
pub(crate) const FOLLOW_WAIT: Duration = Duration::from_secs(10);
/// How long a request waits until its node has the internal topics that it has created.
pub(crate) const CREATION_TIME: Duration = Duration::from_secs(5);
/// How long a request may wait for an internal topic, or for tasks to stop.
pub(crate) const REQUEST_TIME: Duration = Duration::from_secs(60);
/// Partitions in which the summary of a sink looks for markers, and the time for that.
pub(crate) const LAGS_COUNTED_MAX: usize = 32;
pub(crate) const LAG_COUNT_TIME: Duration = Duration::from_millis(500);
/// How often a change is tried while other workers write, too.
pub(crate) const WRITE_ATTEMPTS: usize = 20;
/// Redrives of one user at a time. One that waits for its quota keeps its connections, even after its client has gone.
pub(crate) const REDRIVES_PER_USER: usize = 8;
/// Trials at a time. Each has a thread.
pub(crate) const TRIALS_MAX: usize = 4;
/// A trial reads this many topics, and this many records of each.
pub(crate) const TRIAL_TOPICS: usize = 5;
pub(crate) const TRIAL_RECORDS: usize = 20;
/// One batch of such records after decompression.
pub(crate) const TRIAL_UNPACK_BYTES: usize = 32 << 20;
/// A whole trial. It ends before the console stops waiting for it.
pub(crate) const TRIAL_TIME: Duration = Duration::from_secs(8);
/// Comparisons that callers may run at once on one worker.
pub(crate) const RECONCILES_MAX: usize = 4;
/// A comparison ends if its caller hasn't asked for it within this time.
pub(crate) const RECONCILE_LEASE: Duration = Duration::from_secs(30);
/// How often a source looks for drifts to repair, and its pause after a repair that got nowhere.
pub(crate) const DRIFT_LOOK: Duration = Duration::from_millis(250);
pub(crate) const REPAIR_RETRY: (Duration, Duration) =
    (Duration::from_secs(1), Duration::from_secs(600));
/// How often a source that holds its position back learns the cluster's recovery point.
pub(crate) const RECOVERY_POINT_LOOK: Duration = Duration::from_secs(5);
/// How often a worker checks whether the upgrade of its cluster is complete, so that it can encrypt passwords.
pub(crate) const UPGRADE_CHECK: Duration = Duration::from_secs(5);
/// How often it checks whether the database of an older connector has a trusted certificate.
pub(crate) const CERTIFICATE_CHECK: Duration = Duration::from_hours(24);
/// How long a worker keeps the files of a source that doesn't use them, as after it has moved.
pub(crate) const UNUSED_ROWS_AGE: Duration = Duration::from_hours(7 * 24);
