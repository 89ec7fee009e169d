//! The limits of this crate.

use std::time::Duration;

/// Memory for the records of one step.
pub const STEP_BYTES: usize = 16 * 1024 * 1024;
/// The same while steps wait for memory.
pub const SCARCE_STEP_BYTES: usize = 2 * 1024 * 1024;
/// The same in a group whose views read each other. Its cache must hold several steps of each, or a view that lags a little reads the log.
pub const CHAINED_STEP_BYTES: usize = STEP_BYTES / 2;
/// Output of one step. If there is more, the step is repeated with fewer records.
pub const OUTPUT_BYTES: usize = 64 * 1024 * 1024;
/// Output of a step with a single record. If there is more, the job fails.
pub const RECORD_OUTPUT_BYTES: usize = 256 * 1024 * 1024;
/// Small steps that compute at the same time. Together they have the memory of one large step, so each has 32 MiB.
pub const SMALL_STEPS: usize = 32;
/// The records, the output and the plans of a small step get one in so many of its bytes.
pub const SMALL_INPUT_SHARE: usize = 64;
pub const SMALL_OUTPUT_SHARE: usize = 8;
pub const SMALL_PLAN_SHARE: usize = 2;
/// Threads that share one step.
pub const STEP_THREADS_MAX: usize = 8;
/// Records, rows or keys that one of them takes at a time. That is about a millisecond of work, which pays for a thread's start.
pub const PIECE_ROWS: usize = 4096;
/// The keys and values that wait for a commit share blocks of this size.
pub const WRITE_BLOCK_BYTES: usize = 64 * 1024;
/// What a written record counts beyond its key and value: its entries in the output and the cache, and its frame in a batch.
pub const OUTPUT_RECORD_OVERHEAD: usize = 112;
/// Records that a commit passes to its producer at once. They should stay in the CPU's cache meanwhile.
pub const WRITE_CHUNK: usize = 2048;
/// How long records are gathered for one step.
pub const STEP_TIME: Duration = Duration::from_millis(100);
/// A step that takes longer makes the next ones smaller.
pub const COMPUTE_TIME: Duration = Duration::from_secs(1);
/// The fewest records that this leaves in a step.
pub const TIMED_STEP_RECORDS_MIN: usize = 1024;
/// The newest records that a group keeps for its members.
pub const GROUP_CACHE_BYTES: usize = 64 * 1024 * 1024;
/// How long a commit waits for the next member of its group, and how long for all of them.
pub const MEMBER_WAIT: Duration = Duration::from_millis(50);
pub const MEMBERS_WAIT: Duration = Duration::from_millis(250);
/// A group stops at every so many epochs of the writers that it reads.
pub const CHECKPOINT_EPOCHS: u64 = 16;
/// A view with so many epochs to stop at skips further checkpoints.
pub const CHECKPOINT_STOPS: usize = 8;
/// How long a view may take to leave its group before the whole group is fenced.
pub const RELEASE_TIME: Duration = Duration::from_secs(2);
/// The shortest time between two commits of a job that commits alone.
pub const COMMIT_PAUSE: Duration = Duration::from_millis(5);
/// The same for a group of views, by default. A lone event doesn't wait for it.
pub const COMMIT_INTERVAL: Duration = Duration::from_millis(25);
/// The same if a capture task or another group has batched its input already, and so has used a part of that time.
pub const BATCHED_COMMIT_INTERVAL: Duration = Duration::from_millis(7);
/// A group with a longer pause reads on during it only if it has got this much.
pub const SMALL_FETCH_BYTES: usize = 256 * 1024;
/// A group seeks past so many of its own records. Fewer are cheaper to read, because a seek repeats the fetch.
pub const SKIPPED_OFFSETS_MIN: i64 = 1024;
/// The longest time between two commits of views that a user may choose. Readers wait much longer for a commit point.
pub const COMMIT_INTERVAL_MAX: Duration = Duration::from_secs(10);
/// How long to wait for records while something else is left to do.
pub const IDLE_WAIT: Duration = Duration::from_millis(100);
/// How often a job looks for new partitions and log ends, unless it rests.
pub const LOOK: Duration = Duration::from_secs(1);
/// The longest rest of a job beside the cluster. Only a look tells it of new partitions.
pub const REST: Duration = Duration::from_secs(10);
/// The longest rest of a job on a node. A change of the metadata ends it.
pub const NODE_REST: Duration = Duration::from_secs(300);
/// How long a broker holds the fetch of an idle job.
pub const IDLE_FETCH: Duration = Duration::from_secs(10);
/// How often a worker looks at jobs that work.
pub const GLANCE: Duration = Duration::from_millis(100);
/// With many jobs, it waits this long for each, up to the maximum.
pub const GLANCE_EACH: Duration = Duration::from_micros(2500);
pub const GLANCE_MAX: Duration = Duration::from_millis(500);
/// How often a worker looks at jobs that all rest.
pub const IDLE_GLANCE: Duration = Duration::from_secs(1);
/// Threads that serve the sockets and timers of all jobs of a process.
pub const REACTORS: usize = 4;
/// The jobs of a node get one in so many of its file descriptors. The others are for clients and log files.
pub const DESCRIPTOR_SHARE: u64 = 4;
/// File descriptors that jobs leave free even under a low limit. The broker needs them to accept any clients.
pub const DESCRIPTORS_LEFT: u64 = 400;
/// File descriptors that jobs get under any limit.
pub const DESCRIPTORS_MIN: u64 = 10;
/// File descriptors that count for what a sink or a connector opens itself. SQLite needs three.
pub const OUTSIDE_DESCRIPTORS: u64 = 3;
/// A job with more partitions writes only the positions and offsets that have changed.
pub const FEW_PARTITIONS: usize = 64;
/// Such a job still commits all offsets of its group after this time, in case somebody has deleted them.
pub const ALL_OFFSETS_AGE: Duration = Duration::from_secs(60);
/// How long to wait for the offsets of a topic before the job starts again.
pub const FIND_TIME: Duration = Duration::from_secs(3);
/// How often a job that can't start again waits that long before it fails.
pub const DRY_FINDS_MAX: usize = 20;
/// The shortest time between two commits of the consumer group's offsets.
pub const OFFSETS_PAUSE: Duration = Duration::from_millis(100);
/// A view that stays busy commits them at an interval that grows with its group, within this range.
pub const OFFSETS_INTERVAL_EACH: Duration = Duration::from_millis(50);
pub const OFFSETS_INTERVAL: (Duration, Duration) =
    (Duration::from_secs(1), Duration::from_secs(10));
/// A view that somebody watches commits them so many times as often.
pub const WATCHED_OFFSETS_FACTOR: u32 = 16;
/// After a rest, so many commits needn't wait for that interval.
pub const OFFSETS_BURST: i64 = 3;
/// A view waits this long after a commit before it commits its offsets, so that they include the markers of that commit.
pub const MARKER_WAIT: Duration = Duration::from_millis(10);
/// Offsets that don't change are committed again after this time, because groups without members expire.
pub const OFFSETS_AGE: Duration = Duration::from_secs(24 * 60 * 60);
/// The cluster aborts a transaction that is open for longer. Until then, it holds back readers of the output.
pub const TRANSACTION_TIME: Duration = Duration::from_secs(60);
/// Versions of a topic that a process keeps of its commit points. A reader that is further behind takes the rest as one range.
pub const POINT_VERSIONS: usize = 1024;
/// An active writer repeats all entries of its point after this time, in case a fenced predecessor has overwritten one.
pub const FULL_POINT_AGE: Duration = Duration::from_secs(60);
/// A writer that has been silent for this long announces its topics again, because their entries expire after a week.
pub const ANNOUNCEMENT_AGE: Duration = Duration::from_secs(24 * 60 * 60);
/// How long a reader waits for the point of visible records. After that, it checks whether somebody else has written them.
pub const POINT_WAIT: Duration = Duration::from_secs(1);
/// How long a reader waits for a point that fits all of its topics. After that, it reports whom it waits for, or reads on if that writer is gone.
pub const COMMON_POINT_WAIT: Duration = Duration::from_secs(30);
/// How long the views of a group wait for a transaction in a topic that they may not read. After that, only its readers wait.
pub const TRANSACTION_WAIT: Duration = Duration::from_millis(250);
/// How often a view looks whether the sources of its tables have caught up, unless a commit point arrives sooner.
pub const TABLES_GLANCE: Duration = Duration::from_millis(20);
/// How long it tries to reach a point whose records the log may have lost.
pub const LOST_POINT_WAIT: Duration = Duration::from_secs(300);
/// A view that waits this long for its group measures its lag itself, and looks for a topic that refuses the commit. It repeats that.
pub const STALL_LOOK: Duration = Duration::from_secs(2);
/// Open problems that a job remembers, and so doesn't log again.
pub const OPEN_PROBLEMS: usize = 16;
/// The shortest and the longest wait before a task starts again, or a worker connects again.
pub const RESTART: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(2));
/// How long a worker tries to leave its team, and a service to abort its transactions.
pub const LEAVE_TIME: Duration = Duration::from_secs(2);
/// How long a sink may take for a commit before the job reports it.
pub const SINK_SLOW: Duration = Duration::from_secs(10);
/// How much a sink reads ahead to collect the records of an unfinished commit.
pub const REPEAT_BYTES: usize = 256 * 1024 * 1024;
/// Records that a sink decodes at once. Decoded, they may be many times as large, and should stay in the CPU's cache.
pub const SINK_CHUNK: usize = 128;
/// Records after the last commit point that a database sink holds back. With more, it pauses their partitions.
pub const HELD_BYTES: usize = STEP_BYTES;
/// Between two commit points, such a sink writes a part after this much memory for records.
pub const PART_BYTES: usize = STEP_BYTES / 2;
/// The sink of a connector must commit after this much memory for records.
pub const PENDING_BYTES: usize = 64 * 1024 * 1024;
/// A sink that can't fence proves before a commit that it still owns its job, if the last proof is this old. No worker loses its jobs that fast.
pub const PROOF_AGE: Duration = Duration::from_secs(3);
/// How long a stopped job may take to end its transaction.
pub const STOP_TIME: Duration = Duration::from_secs(5);
/// Starts in a row without a commit after which the log in memory gives up. There, nobody else can solve a problem.
pub const STARTS_MAX: u64 = 1000;
/// Causes of dead letters that a job counts separately.
pub const CAUSES_MAX: usize = 100;
/// Characters of a cause that distinguish it from others.
pub const CAUSE_CHARS: usize = 200;
/// The stack of a job's thread. Planners and evaluators of queries recurse over expressions. Only the used part takes memory.
pub const STACK_BYTES: usize = 128 * 1024 * 1024;
/// A process with more SQL jobs uses no huge pages. With them, an idle view takes over 2 MiB more.
pub const FEW_JOBS: usize = 16;
/// A view releases its free memory a second after its last step with so many records.
pub const LARGE_STEP_RECORDS: usize = 256;
/// How much lower the priority of jobs and queries is. On a busy core, they get about a tenth of the time of another thread.
pub const NICENESS: i32 = 10;
/// The largest batch in the state topic and in the topic for dead letters. Both can hold more than the records that they come from.
pub const RECORD_BYTES_MAX: usize = 100 * 1024 * 1024;
/// How long a reader of dead letters waits before it checks whether it is at their end.
pub const LETTERS_POLL: Duration = Duration::from_millis(50);
/// Records that all partitions together may be ahead of the job's watermark. A partition that has used its share is paused.
pub const AHEAD_BYTES: usize = 32 * 1024 * 1024;
/// The smallest such share: one fetch.
pub const PARTITION_AHEAD_BYTES_MIN: usize = 1024 * 1024;
/// How exactly those records are counted.
pub const STRETCH_BYTES: usize = 128 * 1024;
/// How far an event time may be after the wall clock without being from the future.
pub const CLOCK_SKEW: Duration = Duration::from_secs(1);
/// A watermark that follows the wall clock stays this far behind it, because events take time to arrive.
pub const CLOCK_LAG: Duration = Duration::from_secs(5);
/// A longer jump of a partition's event time may come from a wrong clock.
pub const LEAP_MIN: Duration = Duration::from_secs(300);
/// Such a leap is true once so many offsets or further leaps have followed it, or after this time at the end of its partition.
pub const LEAP_OFFSETS: i64 = 10_000;
pub const LEAPS_MAX: usize = 16;
pub const LEAP_WAIT: Duration = Duration::from_secs(5);
/// How much event time a job keeps in its state for the first event of an empty partition.
pub const EMPTY_PARTITION_SPAN: Duration = Duration::from_hours(24);
/// A request to catch up waits for partitions to become idle, unless that takes longer than this.
pub const SETTLE_TIME_MAX: Duration = Duration::from_secs(30);
/// Offsets at the end of a state topic that usually contain the progress.
pub const STATE_TAIL: i64 = 64;
/// The fewest offsets of a state topic between two snapshots: about a thousand commits.
pub const SNAPSHOT_OFFSETS: u64 = 4000;
/// A larger state gets no snapshots. Its entries take longer to replay than the markers between them.
pub const SNAPSHOT_BYTES_MAX: usize = 16 * 1024 * 1024;
/// A state of this size gets a copy on disk even if it fits into memory, so that its job starts quickly.
pub const COPIED_STATE_BYTES: usize = 256 * 1024 * 1024;
/// The copy is written after this many changes, counted by their memory: about 2 million small ones. A start replays no more.
pub const TAIL_BYTES: usize = 192 * 1024 * 1024;
/// It is also written after this time, if anything has changed.
pub const COPY_AGE: Duration = Duration::from_secs(10 * 60);
/// The cache of blocks gets at most one in so many bytes of the memory for states.
pub const BLOCK_CACHE_SHARE: u64 = 3;
/// States leave this much of their disk free, for their own compaction and for the log.
pub const DISK_LEFT: u64 = 1024 * 1024 * 1024;
/// The size of a block on disk. Most reads want one small entry, but copy and check its whole block.
pub const DISK_BLOCK_BYTES: u32 = 2048;
/// Entries whose keys share this many first bytes are read and written together.
pub const DISK_KEY_BYTES: usize = 16 * 1024;
/// Files that a state on disk keeps open. Each has up to 64 MiB.
pub const OPEN_TABLES: usize = 128;
/// Memory for what a step reads from disk between two changes. If it needs more, the step is repeated with fewer records.
pub const LENT_BYTES: usize = 256 * 1024 * 1024;
/// How much of a state returns from disk to memory at a time, between steps.
pub const LOAD_BYTES: usize = 1024 * 1024;
/// A state returns if so many times the size of its files are free. They are smaller, because neighbouring keys share their first bytes.
pub const LOAD_MARGIN: u64 = 3;
/// A scan that takes this long to find its first entry has probably skipped many tombstones.
pub const SLOW_SEEK: Duration = Duration::from_micros(100);
/// Ranges of tombstones that a state remembers.
pub const GAPS_MAX: usize = 1024;

/// Rows that `reconcile` reads of another system in a second, unless the user chooses.
pub const RECONCILE_RATE: u64 = 500_000;
/// Prints are sorted into this many buckets, and each is compared by itself.
pub const PRINT_BUCKETS: usize = 256;
/// A bucket moves to a temporary file at this size.
pub const BUCKET_BYTES: usize = 128 * 1024;
/// Keys in one bucket. So one comparison takes about 128 million.
pub const BUCKET_KEYS_MAX: usize = 500_000;
/// The different lists of columns in one comparison.
pub const HEADINGS_MAX: usize = 100_000;
/// Records that are decoded for one call of an end.
pub const PRINT_CHUNK: usize = 4096;
/// Differences that one run repairs, and that an outcome lists.
pub const REPAIRS_MAX: usize = 100_000;
pub const DIFFERENCES_LISTED: usize = 1000;
/// The records that one repair holds.
pub const REPAIR_BYTES: usize = 32 * 1024 * 1024;
/// Characters of a copy's name in the name of the topic with its saved rows.
pub const JOURNAL_NAME_CHARS: usize = 200;
/// How often a repair starts again, because newer records have arrived meanwhile.
pub const OVERTAKES_MAX: usize = 10;
/// How long `reconcile` waits for a sink to catch up. Then it compares the rows that the sink has reached.
pub const SINK_MAX_WAIT: Duration = Duration::from_secs(10);
/// How long it waits for a source or a view, and for records that exist.
pub const ARRIVAL_MAX_WAIT: Duration = Duration::from_secs(60);
/// The longest time from a job's start to its first comparison.
pub const FIRST_RECONCILE: Duration = Duration::from_secs(60);
/// Unless a comparison was equal, the next one follows after this multiple of its duration.
pub const RECHECK_REST: u32 = 20;
/// How long the status shows the outcome of a rebuild that has succeeded.
pub const REBUILD_SHOWN: Duration = Duration::from_secs(10);
/// Dead letters that `reconcile` excuses, because they were redriven or dismissed.
pub const EXCUSED_MAX: usize = 1_000_000;
/// How long a reader of a redrive's progress waits for the open transaction of another redrive.
pub const PROGRESS_WAIT: Duration = Duration::from_secs(10);
/// The same for a count of dead letters. After that, it goes by the progress before the open transaction.
pub const COUNT_WAIT: Duration = Duration::from_secs(1);
/// A job says whom it waits for after this time.
pub const QUIET_WAIT: Duration = Duration::from_secs(10);
/// The shortest pause before a worker asks again whether its cluster is a standby: on a node, and beside the cluster.
pub(crate) const STANDBY_LOOK: (Duration, Duration) =
    (Duration::from_millis(250), Duration::from_secs(5));
/// What a [`crate::LocalMap`] keeps in memory, besides the cache of blocks.
pub(crate) const LOCAL_MAP_MEMORY: usize = 16 << 20;
