//! Values as text, in the two notations of Kafka Connect.

use base64::prelude::{BASE64_STANDARD, Engine};
use mainstem_plugin::{Kind, Schema, Value, logical};

use super::date::civil;
use crate::{decimal, number};

pub const DAY_MS: i64 = 86_400_000;

#[derive(Clone, Copy, PartialEq)]
enum Notation {
    ToString,
    Literal,
}

/// The text of Java's `toString`, such as `Struct{id=1,tags=[a, b]}`. Bytes are Base64, where Java prints an address.
pub fn to_string(schema: Option<&Schema>, value: &Value) -> String {
    Notation::ToString.print(schema, value)
}

/// The text of a header, such as `{"id":1,"day":2024-02-29}`.
pub fn to_literal(schema: Option<&Schema>, value: &Value) -> String {
    Notation::Literal.print(schema, value)
}

/// Milliseconds since 1970, if the schema is a date, a time or a timestamp.
pub fn to_millis(schema: &Schema, number: i64) -> Option<i64> {
    match schema.name.as_deref()? {
        logical::DATE => number.checked_mul(DAY_MS),
        logical::TIME | logical::TIMESTAMP => Some(number),
        _ => None,
    }
}

/// Appends the shortest text that identifies the number, such as `0.1`, `1.0E7` or `NaN`.
pub fn write_float(schema: Option<&Schema>, number: f64, out: &mut Vec<u8>) {
    let is_narrow = schema.is_some_and(|schema| matches!(schema.kind, Kind::Float32));
    if number == 0.0 || (1e-3..1e7).contains(&number.abs()) {
        let written = match is_narrow {
            true => serde_json::to_writer(out, &(number as f32)),
            false => serde_json::to_writer(out, &number),
        };
        return written.expect("writing to a vector can't fail");
    }
    let text = match is_narrow {
        true => format!("{:E}", number as f32),
        false => format!("{number:E}"),
    };
    out.extend(match text.contains('.') {
        true => text.into_bytes(),
        false => text
            .replace('E', ".0E")
            .replace("inf", "Infinity")
            .into_bytes(),
    });
}

impl Notation {
    fn print(self, schema: Option<&Schema>, value: &Value) -> String {
        if let Some(text) = number::long(schema, value) {
            return text.to_owned();
        }
        let (keys, items) = match schema.map(|schema| &schema.kind) {
            Some(Kind::Array(items)) => (None, Some(&**items)),
            Some(Kind::Map(keys, items)) => (Some(&**keys), Some(&**items)),
            _ => (None, None),
        };
        let (comma, colon, label) = match self {
            Self::ToString => (", ", "=", "Struct"),
            Self::Literal => (",", ":", ""),
        };
        let entry = |key: &Value, schema, value| {
            self.nested(keys, key) + colon + &self.nested(schema, value)
        };
        match value {
            Value::Null => "null".to_owned(),
            Value::Boolean(truth) => truth.to_string(),
            Value::Int(number) => schema
                .and_then(|schema| self.time(to_millis(schema, *number)?))
                .unwrap_or_else(|| number::widen(schema, *number).to_string()),
            Value::Float(number) => {
                let mut text = Vec::new();
                write_float(schema, *number, &mut text);
                String::from_utf8(text).expect("a number is ASCII")
            }
            Value::String(text) => text.clone(),
            Value::Bytes(bytes) => match schema.and_then(decimal::scale_of) {
                Some(scale) => decimal::to_java_text(bytes, scale),
                None => BASE64_STANDARD.encode(bytes),
            },
            Value::Array(values) => {
                let texts = values.iter().map(|value| self.nested(items, value));
                format!("[{}]", Vec::from_iter(texts).join(comma))
            }
            Value::Map(entries) => {
                let texts = entries.iter().map(|(key, value)| entry(key, items, value));
                format!("{{{}}}", Vec::from_iter(texts).join(comma))
            }
            Value::Struct(values) => {
                let fields = schema
                    .map(Schema::fields)
                    .unwrap_or_default()
                    .iter()
                    .zip(values);
                let texts = fields
                    .filter(|(_, value)| self == Self::Literal || !value.is_null())
                    .map(|(field, value)| {
                        entry(&field.name.as_str().into(), Some(&field.schema), value)
                    });
                format!("{label}{{{}}}", Vec::from_iter(texts).join(","))
            }
        }
    }

    fn nested(self, schema: Option<&Schema>, value: &Value) -> String {
        let text = self.print(schema, value);
        let is_text = matches!(value, Value::String(_) | Value::Bytes(_))
            && schema.and_then(decimal::scale_of).is_none();
        match self == Self::Literal && is_text {
            true => format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"")),
            false => text,
        }
    }

    /// The value decides the form of a literal, as in Kafka: a timestamp at midnight looks like a date.
    fn time(self, millis: i64) -> Option<String> {
        let format = match self {
            Self::ToString => "%a %b %d %T UTC %Y",
            Self::Literal if (0..DAY_MS).contains(&millis) => "%T%.3fZ",
            Self::Literal if millis % DAY_MS == 0 => "%F",
            Self::Literal => "%FT%T%.3fZ",
        };
        Some(civil(millis)?.strftime(format).to_string())
    }
}
