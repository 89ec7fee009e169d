//! The forms of values that Debezium uses for all databases.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE};
use mainstem_plugin::{Config, Field, Kind, Schema, Value};
pub use mainstem_schema::compact::POSTGRES_TYPE;
use mainstem_stdx::text::hex;

use super::envelope::{optional, required};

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
        "hex" => (Kind::String, |bytes| Value::String(hex(&bytes))),
        "base64" => (Kind::String, |bytes| Value::String(STANDARD.encode(bytes))),
        "base64-url-safe" => (Kind::String, |bytes| Value::String(URL_SAFE.encode(bytes))),
        _ => (Kind::Bytes, Value::Bytes),
    }
}

/// Days since 1970. Years start in March here, so the leap day is the last.
pub fn epoch_days(year: i64, month: i64, day: i64) -> i64 {
    const MARCH_OF_YEAR_0: i64 = -719_468;
    let year = year - i64::from(month < 3);
    let leap_days = year.div_euclid(4) - year.div_euclid(100) + year.div_euclid(400);
    let day_of_year = (153 * ((month + 9) % 12) + 2) / 5 + day - 1;
    MARCH_OF_YEAR_0 + year * 365 + leap_days + day_of_year
}

/// A map with text keys.
pub fn map_to(values: Schema) -> Kind {
    Kind::Map(Arc::new(Schema::new(Kind::String)), Arc::new(values))
}

pub fn shape_schema(name: &str, fields: Vec<Field>) -> Schema {
    let schema = debezium(Kind::Struct(fields), &format!("data.geometry.{name}"));
    documented(schema, &format!("Geometry ({})", name.to_uppercase()))
}

pub fn point_schema() -> Schema {
    let fields = vec![
        required("x", Kind::Float64),
        required("y", Kind::Float64),
        optional("wkb", Kind::Bytes),
        optional("srid", Kind::Int32),
    ];
    shape_schema("Point", fields)
}

pub fn geometry_schema() -> Schema {
    let fields = vec![
        required("wkb", Kind::Bytes),
        optional("srid", Kind::Int32),
        optional("extensions", map_to(Schema::new(Kind::String))),
    ];
    Schema {
        version: Some(2),
        ..documented(shape_schema("Geometry", fields), "Geometry")
    }
}
