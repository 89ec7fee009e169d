//! The limits of this crate.

/// Rows of a batch.
pub const BATCH_ROWS: usize = 8192;
/// Memory for sorting and grouping the rows of a view's key.
pub const VIEW_MEMORY: usize = 1024 * 1024 * 1024;
/// All queries of a process together may use this share of the machine's memory to sort, group and join.
pub const QUERY_MEMORY_PERCENT: u64 = 20;
/// The indexes for lookups by key together may use this share of the machine's memory.
pub const INDEX_MEMORY_PERCENT: u64 = 10;
/// The decoded columns that a node keeps for later queries may use this share of the machine's memory.
pub const SCAN_CACHE_MEMORY_PERCENT: u64 = 5;
/// By default, the states of a worker's jobs together may use this share of the machine's memory.
pub const STATE_MEMORY_PERCENT: u64 = 50;
/// The steps of all views of a process may reserve this share of the machine's memory, but at least three times [`VIEW_MEMORY`].
pub const STEP_MEMORY_PERCENT: u64 = 20;
/// Records that the jobs of a worker have read and not yet committed may use this share of the machine's memory, but at least so many bytes.
pub const RECORD_MEMORY_PERCENT: u64 = 10;
pub const RECORD_MEMORY_MIN: u64 = 1024 * 1024 * 1024;
/// Windows that HOP copies a row into.
pub const HOPS_MAX: usize = 360;
/// The most steps of `CUMULATE`: a day by the minute.
pub const CUMULATE_STEPS_MAX: usize = 1440;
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
/// Rows in a batch of a join of a query. The join reserves memory for as many copies of its widest row.
pub const JOIN_ROWS: usize = 1024;
/// Parts that the optimizer may turn a query into.
pub const PLAN_PARTS_MAX: usize = 500_000;
/// Nodes in the plan of a subquery of `IN` that is planned up to three times, to find its NULLs.
pub const COPIED_NODES_MAX: usize = 200;
/// Characters of a field that a warning shows.
pub const EXAMPLE_CHARS_MAX: usize = 60;
/// Elements that `split` and its kin make of one text.
pub const SPLIT_PARTS_MAX: usize = 1_000_000;
/// Bytes of a pattern such as `yyyy-MM-dd`.
pub const TIME_PATTERN_BYTES_MAX: usize = 256;
/// Bytes of a compiled pattern of `regexp_extract` and its kin.
pub const COMPILED_REGEX_BYTES_MAX: usize = 1024 * 1024;
/// Operators of a chain over DOUBLE values that each get a call of `normal`. A lower number would change the plans of stored views.
pub const NESTED_OPERATORS_MAX: usize = 32;
/// The digits of a BIGNUMERIC in arithmetic, whose cost is quadratic.
pub const NUMERIC_DIGITS_MAX: usize = 10_000;
/// The product of the lengths of both sides, for one call of an operator of JSON that searches.
pub const CALL_COMPARISONS_MAX: usize = 1 << 33;
