//! The limits of this crate.

use std::time::Duration;

/// A day in microseconds.
pub(crate) const DAY: i64 = 86_400_000_000;

/// Rows of a batch.
pub const BATCH_ROWS: usize = 8192;
/// Decoded batches that may wait for the query.
pub const BATCHES_AHEAD: usize = 2;
/// Causes of broken records that a statement counts separately.
pub const CAUSES_MAX: usize = 100;
/// Bytes of the message that says why a row can't be computed.
pub const CAUSE_BYTES_MAX: usize = 1024;
/// Places of broken records that are stored for each cause.
pub const PLACES_MAX: usize = 3;
/// Bytes of the result of one key of a view, or of one row that looks up tables.
pub const RESULT_BYTES: usize = 256 * 1024 * 1024;
/// Memory for sorting and grouping the rows of a view's key.
pub const VIEW_MEMORY: usize = 1024 * 1024 * 1024;
/// All queries of a process together may use this share of the machine's memory to sort, group and join.
pub const QUERY_MEMORY_PERCENT: u64 = 20;
/// The indexes for look-ups by key together may use this share of the machine's memory.
pub const INDEX_MEMORY_PERCENT: u64 = 10;
/// Indexes of a process. Each has a thread.
pub const INDEXES_MAX: usize = 64;
/// An index is dropped after this time without a look-up.
pub const INDEX_IDLE: std::time::Duration = std::time::Duration::from_secs(24 * 60 * 60);
/// An index that didn't fit is built again after this time.
pub const INDEX_RETRY: std::time::Duration = std::time::Duration::from_secs(10 * 60);
/// Records that an index applies at once. Look-ups wait meanwhile.
pub const INDEX_STEP_RECORDS: usize = 256;
/// A query that names more keys scans the topic.
pub const LOOKUP_KEYS_MAX: usize = 10_000;
/// A session's plain look-ups check this often that the definition is the same, and that the index has all records.
pub const LOOKUP_CHECK: std::time::Duration = std::time::Duration::from_secs(1);
/// Different warnings of a `SELECT ... EMIT CHANGES`.
pub const ENDLESS_WARNINGS_MAX: usize = 20;
/// By default, the states of a worker's jobs together may use this share of the machine's memory.
pub const STATE_MEMORY_PERCENT: u64 = 50;
/// How often a worker looks for files of states that it no longer needs.
pub const STATE_SWEEP: std::time::Duration = std::time::Duration::from_secs(60);
/// How long a worker keeps the files of a view that runs elsewhere, in case it comes back.
pub const UNUSED_STATE_AGE: std::time::Duration = std::time::Duration::from_secs(60 * 60);
/// A query splits a table that doesn't fit into memory into so many temporary files. Each must fit.
pub const SPILLED_PARTS: usize = 64;
/// The steps of all views of a process may reserve this share of the machine's memory, but at least three times [`VIEW_MEMORY`].
pub const STEP_MEMORY_PERCENT: u64 = 20;
/// Records that the jobs of a worker have read and not yet committed may use this share of the machine's memory, but at least so many bytes.
pub const RECORD_MEMORY_PERCENT: u64 = 10;
pub const RECORD_MEMORY_MIN: u64 = 1024 * 1024 * 1024;
/// A view that computes so many rows for each change of a key reports the key.
pub const KEY_ROWS: usize = 10_000;
/// Rows of a stream that a frame or `lag` may look back.
pub const FRAME_ROWS_MAX: usize = 10_000;
/// How often a lake gets new files by default. A few large files are faster to read than many small ones.
pub const LAKE_INTERVAL_MS: u64 = 10_000;
/// Characters of a connector's error, in a status or in a dead letter.
pub const SINK_CAUSE_CHARS: usize = 4000;
/// Rows in one commit of a sink.
pub const SINK_ROWS_MAX: usize = 100_000;
/// Bytes of records in one commit of a sink, or in one batch of a table.
pub const BATCH_BYTES: usize = 64 * 1024 * 1024;
/// Operators that can form one chain in a statement. The planner recurses over it.
pub const OPERATORS_MAX: usize = 500;
/// Levels of expressions and queries inside each other. The parser and the planner recurse over them.
pub const DEPTH_MAX: usize = 50;
/// Parentheses that are open at once.
pub const PARENTHESES_MAX: usize = 100;
/// Tables and subqueries in all FROM clauses of a query.
pub const TABLES_MAX: usize = 100;
/// Schemas that the decoder of a topic keeps between batches.
pub const WRITER_SCHEMAS_MAX: usize = 256;
/// Schemas inside envelopes that a decoder keeps: those of keys and values, before and after a change.
pub const INLINE_SCHEMAS_MAX: usize = 4;
/// The longest delay of a watermark, and the longest time in an option.
pub const SPAN_DAYS_MAX: u32 = 3650;
/// How far an event time may be after the timestamp of its record, in microseconds: one day.
pub const EVENT_AHEAD_MAX: i64 = DAY;
/// Event times end before the year 9999, whose dates often mean "never". In microseconds since 1970.
pub const EVENT_TIME_END: i64 = 253_370_764_800_000_000;
/// By default, a partition is idle after this time without an event.
pub const IDLE_TIME: std::time::Duration = std::time::Duration::from_secs(5);
/// Entries of the state that a stage closes in one step. The others follow in further steps.
pub const CLOSED_MAX: usize = 50_000;
/// These entries may fill this fraction of a step's output. Their records are larger than they are.
pub const CLOSED_SHARE: usize = 16;
/// Bytes of a join's rows that share one timer.
pub const TIMER_BYTES: usize = 2048;
/// Bytes of the rows of one key that share an entry in a join under `state.ttl`.
pub const JOIN_ENTRY_BYTES: usize = 8192;
/// By default, `DISTINCT ON` stores a key for this long, in microseconds.
pub const DEDUPE_WITHIN: i64 = DAY;
/// Windows that HOP copies a row into.
pub const HOPS_MAX: usize = 360;
/// The most steps of `CUMULATE`: a day by the minute.
pub const CUMULATE_STEPS_MAX: usize = 1440;
/// Definitions that a user who isn't an admin may own, and the bytes of their statements. Every worker holds all definitions in memory.
pub const OWNED_MAX: usize = 200;
pub const OWNED_BYTES_MAX: usize = 1 << 20;
/// Bytes that all calls of functions such as `repeat` in one operator may add to the texts of one batch.
pub const TEXT_GROWTH_BYTES_MAX: usize = 64 * 1024 * 1024;
/// The same while a plan is optimized, which copies constants. Larger texts are computed when the plan runs.
pub const FOLDED_GROWTH_BYTES_MAX: usize = 1024;
/// Comparisons of characters that all calls of functions such as `levenshtein` in one operator may need for one batch.
pub const COMPARISONS_MAX: u64 = 4_000_000_000;
/// The same while a plan is optimized. Larger calls are computed when the plan runs.
pub const FOLDED_COMPARISONS_MAX: u64 = 10_000_000;
/// A search for a constant pattern with so few states counts as linear.
pub const CHEAP_PATTERN_STATES: u64 = 32;
/// About the most states that fit into a compiled regular expression.
pub const REGEX_STATES_MAX: u64 = 500_000;
/// Bytes of a pattern of `LIKE`, or of a regular expression.
pub const PATTERN_BYTES_MAX: usize = 16 * 1024;
/// The same for a `regexp_` function, which had no limit in release 6ac3f61d.
pub const CALL_PATTERN_BYTES_MAX: usize = 1024 * 1024;
/// Bytes that the `regexp_` functions and `encode` in one operator may add to one batch. No column of a batch can hold more.
pub const MEASURED_GROWTH_BYTES_MAX: usize = 2 << 30;
/// Different regular expressions that one operator compiles for one batch. Each can take 10 MiB.
pub const REGEXES_MAX: usize = 32;
/// Centroids of `approx_percentile_cont`, which allocates all of them at once.
pub const CENTROIDS_MAX: u64 = 10_000;
/// All queries of a process together may use this share of the machine's memory for the batches between their operators.
pub const BATCH_MEMORY_PERCENT: u64 = 10;
/// An operator gets a batch in slices if it needs more memory than this for it.
pub const SLICE_BYTES: usize = 16 * 1024 * 1024;
/// Memory that an operator may need for one row.
pub const ROW_BYTES_MAX: usize = 256 * 1024 * 1024;
/// Rows in a batch of a join of a query. The join reserves memory for as many copies of its widest row.
pub const JOIN_ROWS: usize = 1024;
/// Parts of a query after its CTEs, aliases and grouping sets are expanded. A part is a name, a constant or an operation.
pub const QUERY_PARTS_MAX: usize = 100_000;
/// Parts that the optimizer may turn a query into.
pub const PLAN_PARTS_MAX: usize = 500_000;
/// Nodes in the plan of a subquery of `IN` that is planned up to three times, to find its NULLs.
pub const COPIED_NODES_MAX: usize = 200;
/// Parts of the arguments of a table function. Nested, they can double with every second part.
pub const ARGUMENT_PARTS_MAX: usize = 32;
/// A long name or constant counts as a part for each so many bytes.
pub const PART_BYTES: usize = 64;
/// A table counts as so many parts, because each read of it has a connection and buffers.
pub const TABLE_PARTS: usize = 200;
/// Records of a TABLE whose record key a reader compares with their primary key.
pub const WATCHED_RECORDS: usize = 16;
/// Rows of a TABLE whose partition a reader remembers, to notice if a row has records in several.
pub const WATCHED_KEYS_MAX: usize = 4096;
/// Values of one `INSERT` that aren't constants.
pub const COMPUTED_VALUES_MAX: usize = 5000;
/// Rows that one `DELETE` removes.
pub const DELETED_ROWS_MAX: usize = 1_000_000;
/// Records that a check of a declaration looks at.
pub const SAMPLE_RECORDS: usize = 200;
/// Records at each end of a topic that its columns are guessed from, their bytes, and the time to read them.
pub const GUESSED_RECORDS: usize = 5000;
pub const SAMPLE_BYTES_MAX: usize = 4 << 20;
pub const SAMPLE_TIME_MAX: std::time::Duration = std::time::Duration::from_secs(30);
/// Columns of a proposed `CREATE SOURCE`, and the bytes of each name.
pub const PROPOSED_COLUMNS_MAX: usize = 200;
pub const PROPOSED_NAME_BYTES_MAX: usize = 128;
/// Columns or fields that a warning names. It counts the others.
pub const DOUBTED_COLUMNS_MAX: usize = 8;
/// Characters of a field that a warning shows.
pub const EXAMPLE_CHARS_MAX: usize = 60;
/// The fields whose order a decoder remembers, and the longest name among them.
pub const EXPECTED_FIELDS_MAX: usize = 1024;
pub const EXPECTED_NAME_BYTES_MAX: usize = 256;
/// The keys and values of a view's result share buffers of this size.
pub const OUTPUT_BUFFER_BYTES: usize = 32 * 1024;

/// The memory for a row group of a result that is written as Parquet.
pub const EXPORT_GROUP_BYTES: usize = 16 << 20;
/// Levels of ARRAY, ROW and MAP inside each other, the types in all levels of one column, and the bytes of a field's name.
pub const NESTING_MAX: usize = 16;
pub const TYPE_PARTS_MAX: usize = 1000;
pub const FIELD_NAME_BYTES_MAX: usize = 128;
/// Values in the arrays and maps of one cell. A missing field counts, because it takes as much memory.
pub const NESTED_VALUES_MAX: usize = 4_000_000;
/// The same for each byte of its JSON, plus so many for each part of its type. Otherwise `[{},{},...]` would grow a thousandfold.
pub const NESTED_VALUES_PER_BYTE: usize = 4;
pub const NESTED_VALUES_PER_PART: usize = 8;
/// Objects with more different fields are guessed to be TEXT, because their names are probably data.
pub const GUESSED_FIELDS_MAX: usize = 64;
/// Computed columns of a source or table.
pub const COMPUTED_COLUMNS_MAX: usize = 64;
/// The computed values of a record may have so many times its size, and so many bytes more. Batches are limited by the size of their records.
pub const COMPUTED_GROWTH_MAX: usize = 8;
pub const COMPUTED_BYTES_FREE: usize = 1024;
/// The last rank of a top-N in a view, and the sum of its `LIMIT` and `OFFSET`.
pub const RANKS_MAX: u64 = 100_000;
/// Elements that `split` and its kin make of one text.
pub const SPLIT_PARTS_MAX: usize = 1_000_000;
/// Bytes of a pattern such as `yyyy-MM-dd`.
pub const TIME_PATTERN_BYTES_MAX: usize = 256;
/// Bytes of a compiled pattern of `regexp_extract` and its kin.
pub const COMPILED_REGEX_BYTES_MAX: usize = 1024 * 1024;

/// The default time between the checkpoints of a view on Flink, and its range, in microseconds.
pub(crate) const FLINK_CHECKPOINT: i64 = 5_000_000;
pub(crate) const FLINK_CHECKPOINTS: std::ops::RangeInclusive<i64> = 100_000..=300_000_000;
/// The timeout of Flink's transactions: the most that a broker allows by default.
pub(crate) const FLINK_TRANSACTION_MS: i64 = 900_000;
/// Flink's own limit.
pub(crate) const FLINK_PARALLELISM_MAX: u64 = 32_768;
/// The translation of one view.
pub(crate) const FLINK_SCRIPT_BYTES: usize = 1 << 20;
/// One response of Flink, and the part of an error in it that users see.
pub(crate) const FLINK_RESPONSE_BYTES: usize = 16 << 20;
pub(crate) const FLINK_CAUSE_CHARS: usize = 400;
/// The causes by which the dead letters of a view on Flink are counted.
pub(crate) const FLINK_CAUSES_MAX: usize = 100;
/// How often a supervisor asks Flink.
pub(crate) const FLINK_POLL: Duration = Duration::from_millis(500);
/// One request to Flink, and one statement or savepoint there.
pub(crate) const FLINK_REQUEST: Duration = Duration::from_secs(30);
pub(crate) const FLINK_OPERATION: Duration = Duration::from_secs(600);
/// How long a statement waits for Flink to start or stop a job.
pub(crate) const FLINK_WAIT: Duration = Duration::from_secs(60);
