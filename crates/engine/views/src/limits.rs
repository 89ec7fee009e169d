//! The limits of this crate.

use std::time::Duration;

use mainstem_rows::limits::DAY;

/// Causes of broken records that a statement counts separately.
pub const CAUSES_MAX: usize = 100;
/// Places of broken records that are stored for each cause.
pub const PLACES_MAX: usize = 3;
/// Bytes of the result of one key of a view, or of one row that looks up tables.
pub const RESULT_BYTES: usize = 256 * 1024 * 1024;
/// A query splits a table that doesn't fit into memory into so many temporary files. Each must fit.
pub const SPILLED_PARTS: usize = 64;
/// A view that computes so many rows for each change of a key reports the key.
pub const KEY_ROWS: usize = 10_000;
/// Bytes of records in one commit of a sink, or in one batch of a table.
pub const BATCH_BYTES: usize = 64 * 1024 * 1024;
/// Schemas that the decoder of a topic keeps between batches.
pub const WRITER_SCHEMAS_MAX: usize = 256;
/// Schemas inside envelopes that a decoder keeps: those of keys and values, before and after a change.
pub const INLINE_SCHEMAS_MAX: usize = 4;
/// How far an event time may be after the timestamp of its record, in microseconds: one day.
pub const EVENT_AHEAD_MAX: i64 = DAY;
/// Event times end before the year 9999, whose dates often mean "never". In microseconds since 1970.
pub const EVENT_TIME_END: i64 = 253_370_764_800_000_000;
/// By default, a partition is idle after this time without an event.
pub const IDLE_TIME: Duration = Duration::from_secs(5);
/// Entries of the state that a stage closes in one step. The others follow in further steps.
pub const CLOSED_MAX: usize = 50_000;
/// These entries may fill this fraction of a step's output. Their records are larger than they are.
pub const CLOSED_SHARE: usize = 16;
/// Waiting events that a join releases in one step. Each can match many rows, and such a step can't be repeated with fewer records.
pub const RELEASED_MAX: usize = 2048;
/// Events that begin to wait within so many milliseconds are dropped together: one hour.
pub const WAITING_MARK_MS: i64 = 60 * 60 * 1000;
/// Bytes of a join's rows that share one timer.
pub const TIMER_BYTES: usize = 2048;
/// Bytes of the rows of one key that share an entry in a join under `state.ttl`.
pub const JOIN_ENTRY_BYTES: usize = 8192;
/// Records of a TABLE whose record key a reader compares with their primary key.
pub const WATCHED_RECORDS: usize = 16;
/// Rows of a TABLE whose partition a reader remembers, to notice if a row has records in several.
pub const WATCHED_KEYS_MAX: usize = 4096;
/// Records that a check of a declaration looks at.
pub const SAMPLE_RECORDS: usize = 200;
/// Columns or fields that a warning names. It counts the others.
pub const DOUBTED_COLUMNS_MAX: usize = 8;
/// The fields whose order a decoder remembers, and the longest name among them.
pub const EXPECTED_FIELDS_MAX: usize = 1024;
pub const EXPECTED_NAME_BYTES_MAX: usize = 256;
/// A thread writes so much of a view's result before it checks the room that all threads share.
pub const OUTPUT_UNCOUNTED_BYTES: usize = 32 * 1024;
/// Values in the arrays and maps of one cell. A missing field counts, because it takes as much memory.
pub const NESTED_VALUES_MAX: usize = 4_000_000;
/// The same for each byte of its JSON, plus so many for each part of its type. Otherwise `[{},{},...]` would grow a thousandfold.
pub const NESTED_VALUES_PER_BYTE: usize = 4;
pub const NESTED_VALUES_PER_PART: usize = 8;
/// The computed values of a record may have so many times its size, and so many bytes more. Batches are limited by the size of their records.
pub const COMPUTED_GROWTH_MAX: usize = 8;
pub const COMPUTED_BYTES_FREE: usize = 1024;
/// If one changed row joins more bytes than this, a view computes its result in several steps.
pub const SPREAD_BYTES: usize = 16 * 1024 * 1024;
/// It does so only for a key with so many rows, and if the old rows of the other tables have at most so many bytes. They go into one record.
pub const SPREAD_ROWS_MIN: usize = 256;
pub const SPREAD_KEPT_BYTES: usize = 512 * 1024;
/// The rows, and about their bytes, that one step removes after a truncate event.
pub const TRUNCATED_ROWS: (usize, usize) = (4096, 1024 * 1024);
/// The broken change events that a scan holds back, because a later event may replace them.
pub const UNREPLACED_MAX: usize = 100_000;
/// A decoder learns another layout of JSON after so many records that didn't have the last one.
pub const LAYOUT_MISSES: usize = 16;
/// The longest bit string of a change event that gets its first zeros back. A short record must not become a huge value.
pub(crate) const BITS_PADDED_MAX: u32 = 1 << 16;
