//! The forms of values that Debezium uses for all databases.

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE};
use mainstem_plugin::{Config, Kind, Schema, Value};

pub fn debezium(kind: Kind, name: &str) -> Schema {
    Schema::logical(kind, &format!("io.debezium.{name}"))
}

pub fn documented(schema: Schema, doc: &str) -> Schema {
    Schema {
        doc: Some(doc.to_owned()),
        ..schema
    }
}

/// The type of a binary column under `binary.handling.mode`, and the conversion to it.
pub fn binary_mode(config: &Config) -> (Kind, fn(Vec<u8>) -> Value) {
    match config.text("binary.handling.mode") {
        "hex" => (Kind::String, |bytes| Value::String(to_hex(&bytes))),
        "base64" => (Kind::String, |bytes| Value::String(STANDARD.encode(bytes))),
        "base64-url-safe" => (Kind::String, |bytes| Value::String(URL_SAFE.encode(bytes))),
        _ => (Kind::Bytes, Value::Bytes),
    }
}

pub fn to_hex(bytes: &[u8]) -> String {
    let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    digits
        .map(|digit| char::from(b"0123456789abcdef"[usize::from(digit)]))
        .collect()
}

/// Days since 1970. Years start in March here, so the leap day is the last.
pub fn epoch_days(year: i64, month: i64, day: i64) -> i64 {
    const MARCH_OF_YEAR_0: i64 = -719_468;
    let year = year - i64::from(month < 3);
    let leap_days = year.div_euclid(4) - year.div_euclid(100) + year.div_euclid(400);
    let day_of_year = (153 * ((month + 9) % 12) + 2) / 5 + day - 1;
    MARCH_OF_YEAR_0 + year * 365 + leap_days + day_of_year
}
