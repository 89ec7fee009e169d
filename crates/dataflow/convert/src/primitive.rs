//! Converters for a single string, byte array, boolean or number. Numbers are big-endian.

use std::sync::Arc;

use mainstem_plugin::{
    BadRecord, ConvertError, Converter, Datum, InvalidOption, Kind, OptionDef, OptionType, Plugin,
    Schema, Value,
};

use crate::java;

macro_rules! plugin {
    ($class:literal, $kind:ident, $summary:literal) => {
        Plugin {
            class: concat!("org.apache.kafka.connect.", $class),
            summary: $summary,
            has_parts: false,
            options: &[],
            new: |_, _| new(Kind::$kind),
        }
    };
}

pub const STRING: Plugin<dyn Converter> = Plugin {
    options: &[OptionDef::new(
        "converter.encoding",
        OptionType::Choice(&["UTF-8", "UTF8"]),
        "UTF-8",
        "The character set.",
    )],
    ..plugin!("storage.StringConverter", String, "Text.")
};
pub const BYTES: Plugin<dyn Converter> = plugin!(
    "converters.ByteArrayConverter",
    Bytes,
    "The bytes as they are."
);
pub const BOOLEAN: Plugin<dyn Converter> =
    plugin!("converters.BooleanConverter", Boolean, "One byte: 0 or 1.");
pub const SHORT: Plugin<dyn Converter> =
    plugin!("converters.ShortConverter", Int16, "An integer of 2 bytes.");
pub const INTEGER: Plugin<dyn Converter> = plugin!(
    "converters.IntegerConverter",
    Int32,
    "An integer of 4 bytes."
);
pub const LONG: Plugin<dyn Converter> =
    plugin!("converters.LongConverter", Int64, "An integer of 8 bytes.");
pub const FLOAT: Plugin<dyn Converter> =
    plugin!("converters.FloatConverter", Float32, "A float of 4 bytes.");
pub const DOUBLE: Plugin<dyn Converter> =
    plugin!("converters.DoubleConverter", Float64, "A float of 8 bytes.");

struct Primitive(Arc<Schema>);

fn new(kind: Kind) -> Result<Box<dyn Converter>, InvalidOption> {
    Ok(Box::new(Primitive(Schema::new(kind).optional().into())))
}

impl Converter for Primitive {
    fn decode(&mut self, _: &str, bytes: Option<&[u8]>) -> Result<Datum, ConvertError> {
        let kind = &self.0.kind;
        let value = match bytes {
            None => Value::Null,
            Some(bytes) => read(kind, bytes).ok_or_else(|| {
                let length = bytes.len();
                BadRecord::new(format!("data of length {length} isn't a valid {kind:?}; choose the converter that wrote it"))
            })?,
        };
        Ok(Datum::new(self.0.clone(), value))
    }

    fn encode(&mut self, _: &str, datum: &Datum, out: &mut Vec<u8>) -> Result<bool, ConvertError> {
        let kind = &self.0.kind;
        if datum.value.is_null() {
            return Ok(false);
        }
        write(kind, datum, out).ok_or_else(|| {
            BadRecord::new(format!(
                "the converter writes only type {kind:?}; choose another converter"
            ))
        })?;
        Ok(true)
    }
}

fn read(kind: &Kind, bytes: &[u8]) -> Option<Value> {
    Some(match (kind, bytes) {
        (Kind::String, _) => Value::String(String::from_utf8_lossy(bytes).into_owned()),
        (Kind::Bytes, _) => Value::Bytes(bytes.to_vec()),
        (Kind::Boolean, [0 | 1]) => Value::Boolean(bytes == [1]),
        (Kind::Int16, _) => Value::Int(i16::from_be_bytes(bytes.try_into().ok()?).into()),
        (Kind::Int32, _) => Value::Int(i32::from_be_bytes(bytes.try_into().ok()?).into()),
        (Kind::Int64, _) => Value::Int(i64::from_be_bytes(bytes.try_into().ok()?)),
        (Kind::Float32, _) => Value::Float(f32::from_be_bytes(bytes.try_into().ok()?).into()),
        (Kind::Float64, _) => Value::Float(f64::from_be_bytes(bytes.try_into().ok()?)),
        _ => return None,
    })
}

fn write(kind: &Kind, datum: &Datum, out: &mut Vec<u8>) -> Option<()> {
    let schema = datum.schema.as_deref();
    match (kind, &datum.value) {
        (Kind::String, Value::String(text)) => out.extend_from_slice(text.as_bytes()),
        (Kind::String, other) => out.extend_from_slice(java::to_string(schema, other).as_bytes()),
        _ if schema.is_some_and(|schema| schema.kind != *kind) => return None,
        (Kind::Bytes, Value::Bytes(bytes)) => out.extend_from_slice(bytes),
        (Kind::Boolean, Value::Boolean(truth)) => out.push(u8::from(*truth)),
        (Kind::Int16, Value::Int(number)) => out.extend(i16::try_from(*number).ok()?.to_be_bytes()),
        (Kind::Int32, Value::Int(number)) => out.extend(i32::try_from(*number).ok()?.to_be_bytes()),
        (Kind::Int64, Value::Int(number)) => out.extend(number.to_be_bytes()),
        (Kind::Float32, Value::Float(number)) => out.extend((*number as f32).to_be_bytes()),
        (Kind::Float64, Value::Float(number)) => out.extend(number.to_be_bytes()),
        _ => return None,
    }
    Some(())
}
