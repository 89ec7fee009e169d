//! Dates, times and intervals as PostgreSQL writes them.

use mainstem_sql::calendar::{INFINITE_DAY, INFINITE_TIME, postgres_date};
pub(super) use mainstem_sql::interval::{clock_text as clock, interval_text as interval};
pub(super) use mainstem_sql::printed::{instant as timestamp, local};

const DAY: i64 = 86_400_000_000;
/// Binary values count from the year 2000.
pub(super) const EPOCH_DAYS: i32 = 10_957;
pub(super) const EPOCH_MICROS: i64 = EPOCH_DAYS as i64 * DAY;

/// A day since 1970.
pub(super) fn date(days: i32) -> String {
    postgres_date(days.into(), "")
}

/// The binary form has its infinities at the ends of its range.
pub(super) fn binary_date(days: i32) -> i32 {
    match days {
        INFINITE_DAY.. => i32::MAX,
        _ if days <= -INFINITE_DAY => i32::MIN,
        _ => days - EPOCH_DAYS,
    }
}

pub(super) fn binary_timestamp(micros: i64) -> i64 {
    match micros {
        INFINITE_TIME.. => i64::MAX,
        _ => micros.saturating_sub(EPOCH_MICROS),
    }
}

/// Respells an interval for the planner, which reads no clock: `-1:02:03` becomes `-1 hours -02 minutes -03 seconds`.
pub(crate) fn with_units(interval: &str) -> String {
    let words = interval.split_whitespace().map(|word| {
        let sign = if word.starts_with('-') { "-" } else { "" };
        match word.trim_start_matches('+').split(':').collect::<Vec<_>>()[..] {
            [hours, minutes, seconds] => {
                format!("{hours} hours {sign}{minutes} minutes {sign}{seconds} seconds")
            }
            _ => word.to_owned(),
        }
    });
    words.collect::<Vec<_>>().join(" ")
}
