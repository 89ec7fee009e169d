//! Limits of the generator.

use std::time::Duration;

/// Each task has this many event numbers, so a change of `tasks.max` never repeats one.
pub const EVENTS_PER_TASK_MAX: i64 = 1_000_000_000_000;
/// Keeps event numbers below 2^53, where every JSON reader is exact.
pub const TASKS_MAX: usize = 1000;
/// The end of the year 9999.
pub const TIME_MS_MAX: i64 = 253_402_300_799_999;
pub const BATCH_RECORDS_MAX: usize = 1000;
/// Each batch may cost a transaction, so a paced task collects events for this long.
pub const PAUSE_MIN: Duration = Duration::from_millis(50);
/// After a stall, a task catches up on no more than this. It is also the longest wait in one poll.
pub const PAUSE_MAX: Duration = Duration::from_secs(1);
/// A batch ends after the event with which it has this much memory.
pub const BATCH_BYTES: usize = 1 << 20;
pub const SCHEMA_BYTES_MAX: usize = 1 << 20;
/// The rules of a named type count for each use.
pub const RULE_BYTES_MAX: usize = 2 << 20;
/// For the largest event that a schema allows.
pub const EVENT_BYTES_MAX: usize = 1 << 20;
pub const PATTERN_BYTES_MAX: usize = 4096;
pub const PATTERN_DEPTH_MAX: u32 = 32;
/// A class such as `\p{Lo}` has hundreds of ranges. Characters come from its first ones.
pub const CLASS_RANGES_MAX: usize = 48;
/// How far `*`, `+` and `{n,}` go beyond their minimum.
pub const OPEN_REPEATS_MAX: u32 = 16;
