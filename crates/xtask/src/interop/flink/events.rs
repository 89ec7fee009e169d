//! Events with a time, as lines for `mainstem produce`. Both Flink and Mainstem read them without options.

use serde_json::{Value, json};

pub const SECOND: i64 = 1000;
pub const MINUTE: i64 = 60 * SECOND;
pub const HOUR: i64 = 60 * MINUTE;
/// Enough keys to reach each of a few partitions.
pub const CLOSING_KEYS: i64 = 32;
pub const CLOSING_TIME: i64 = 23 * HOUR;

/// A row whose field `key` is the key of its record. `time` is in milliseconds of one day, and becomes the field `ts`.
pub fn event(key: &str, time: i64, mut row: Value) -> String {
    row["ts"] = time_text(time).into();
    format!("{}\t{row}", json!({key: row[key]}))
}

/// The field `ts` for a time in milliseconds of one day.
pub fn time_text(time: i64) -> String {
    let (hour, minute) = (time / HOUR, time / MINUTE % 60);
    let (second, rest) = (time / SECOND % 60, time % SECOND);
    format!("2024-01-01 {hour:02}:{minute:02}:{second:02}.{rest:03}")
}

/// Events at the end of the day, with negative keys. They move the watermark of each partition past all other events.
pub fn closing(key: &str) -> impl Iterator<Item = String> {
    (1..=CLOSING_KEYS).map(move |at| event(key, CLOSING_TIME, json!({key: -at})))
}

/// A number from 0 to below `limit` that looks random, and is the same in every run.
pub fn scattered(seed: i64, limit: i64) -> i64 {
    i64::from(crc32c::crc32c(&seed.to_be_bytes())) % limit
}
