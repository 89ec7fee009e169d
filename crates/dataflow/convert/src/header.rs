//! The default converter for headers. It writes text, and infers the type when it reads.
//!
//! Invariant: text gets a type only if it prints the same again. So `007` stays a string, where Apache's converter makes it 7.

use std::sync::{Arc, LazyLock};

use jiff::Timestamp;
use mainstem_plugin::{ConvertError, Converter, Datum, Kind, Plugin, Schema, Value, logical};

use crate::java::{DAY_MS, to_literal};

pub const PLUGIN: Plugin<dyn Converter> = Plugin {
    class: "org.apache.kafka.connect.storage.SimpleHeaderConverter",
    summary: "Headers as text. Booleans, numbers, dates and times are recognised.",
    has_parts: false,
    options: &[],
    new: |_, _| Ok(Box::new(SimpleHeader)),
};

/// The length of a timestamp, and of the longest float.
const TYPED_BYTES_MAX: usize = 24;

static STRING: LazyLock<Arc<Schema>> = LazyLock::new(|| Schema::new(Kind::String).into());
static BYTES: LazyLock<Arc<Schema>> = LazyLock::new(|| Schema::new(Kind::Bytes).into());

/// The types to try, narrowest first.
static TYPES: LazyLock<Vec<Arc<Schema>>> = LazyLock::new(|| {
    let plain = [
        Kind::Boolean,
        Kind::Int8,
        Kind::Int16,
        Kind::Int32,
        Kind::Int64,
        Kind::Float32,
        Kind::Float64,
    ];
    let times = [
        Schema::logical(Kind::Int32, logical::DATE),
        Schema::logical(Kind::Int32, logical::TIME),
        Schema::logical(Kind::Int64, logical::TIMESTAMP),
    ];
    plain
        .into_iter()
        .map(Schema::new)
        .chain(times)
        .map(Arc::new)
        .collect()
});

struct SimpleHeader;

impl Converter for SimpleHeader {
    fn decode(&mut self, _: &str, bytes: Option<&[u8]>) -> Result<Datum, ConvertError> {
        Ok(
            bytes.map_or_else(Datum::default, |bytes| match str::from_utf8(bytes) {
                Ok(text) => infer(text),
                Err(_) => Datum::new(BYTES.clone(), Value::Bytes(bytes.to_vec())),
            }),
        )
    }

    fn encode(&mut self, _: &str, datum: &Datum, out: &mut Vec<u8>) -> Result<bool, ConvertError> {
        match &datum.value {
            Value::Null => return Ok(false),
            Value::String(text) => out.extend_from_slice(text.as_bytes()),
            other => out.extend_from_slice(to_literal(datum.schema.as_deref(), other).as_bytes()),
        }
        Ok(true)
    }
}

pub fn infer(text: &str) -> Datum {
    if text.len() <= TYPED_BYTES_MAX
        && matches!(
            text.as_bytes(),
            b"true" | b"false" | [b'0'..=b'9', ..] | [b'-', b'0'..=b'9', ..]
        )
    {
        for schema in TYPES.iter() {
            if let Some(value) = parse(schema, text)
                && to_literal(Some(schema), &value) == text
            {
                return Datum::new(schema.clone(), value);
            }
        }
    }
    Datum::new(STRING.clone(), text.into())
}

/// Reads text as a boolean, a number or a time, whichever the schema describes.
pub fn parse(schema: &Schema, text: &str) -> Option<Value> {
    let millis = |text: &str| text.parse().ok().map(Timestamp::as_millisecond);
    Some(match (&schema.kind, schema.name.as_deref()) {
        (_, Some(logical::DATE)) => Value::Int(millis(&format!("{text}T00:00Z"))? / DAY_MS),
        (_, Some(logical::TIME)) => Value::Int(millis(&format!("1970-01-01T{text}"))?),
        (_, Some(logical::TIMESTAMP)) => Value::Int(millis(text)?),
        (Kind::Boolean, _) => Value::Boolean(text.parse().ok()?),
        (Kind::Int8, _) => Value::Int(text.parse::<i8>().ok()?.into()),
        (Kind::Int16, _) => Value::Int(text.parse::<i16>().ok()?.into()),
        (Kind::Int32, _) => Value::Int(text.parse::<i32>().ok()?.into()),
        (Kind::Int64, _) => Value::Int(text.parse().ok()?),
        (Kind::Float32, _) => Value::Float(text.trim().parse::<f32>().ok()?.into()),
        (Kind::Float64, _) => Value::Float(text.trim().parse().ok()?),
        _ => return None,
    })
}
