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

/// Appends the text of [`to_string`].
pub fn write_string(schema: Option<&Schema>, value: &Value, out: &mut Vec<u8>) {
    Notation::ToString.write(schema, value, out);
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
        let mut text = Vec::new();
        self.write(schema, value, &mut text);
        String::from_utf8(text).expect("all parts are text")
    }

    fn write(self, schema: Option<&Schema>, value: &Value, out: &mut Vec<u8>) {
        if let Some(text) = number::long(schema, value) {
            return out.extend(text.as_bytes());
        }
        let (keys, items) = match schema.map(|schema| &schema.kind) {
            Some(Kind::Array(items)) => (None, Some(&**items)),
            Some(Kind::Map(keys, items)) => (Some(&**keys), Some(&**items)),
            _ => (None, None),
        };
        let (comma, colon, label) = match self {
            Self::ToString => (", ", b'=', "Struct"),
            Self::Literal => (",", b':', ""),
        };
        match value {
            Value::Null => out.extend(b"null"),
            Value::Boolean(true) => out.extend(b"true"),
            Value::Boolean(false) => out.extend(b"false"),
            Value::Int(number) => self.integer(schema, *number, out),
            Value::Float(number) => write_float(schema, *number, out),
            Value::String(text) => out.extend(text.as_bytes()),
            Value::Bytes(bytes) => match schema.and_then(decimal::scale_of) {
                Some(scale) => out.extend(decimal::to_java_text(bytes, scale).as_bytes()),
                None => out.extend(BASE64_STANDARD.encode(bytes).as_bytes()),
            },
            Value::Array(values) => join(*b"[]", comma, values, out, |value, out| {
                self.nested(items, value, out);
            }),
            Value::Map(entries) => join(*b"{}", comma, entries, out, |(key, value), out| {
                self.nested(keys, key, out);
                out.push(colon);
                self.nested(items, value, out);
            }),
            Value::Struct(values) => {
                let fields = schema.map(Schema::fields).unwrap_or_default();
                let shown = fields
                    .iter()
                    .zip(values)
                    .filter(|(_, value)| self == Self::Literal || !value.is_null());
                out.extend(label.as_bytes());
                join(*b"{}", ",", shown, out, |(field, value), out| {
                    match self {
                        Self::ToString => out.extend(field.name.as_bytes()),
                        Self::Literal => quote(&field.name, out),
                    }
                    out.push(colon);
                    self.nested(Some(&field.schema), value, out);
                });
            }
        }
    }

    fn integer(self, schema: Option<&Schema>, number: i64, out: &mut Vec<u8>) {
        let mut digits = itoa::Buffer::new();
        match schema.and_then(|schema| self.time(to_millis(schema, number)?)) {
            Some(time) => out.extend(time.as_bytes()),
            None if number >= 0 => out.extend(digits.format(number).as_bytes()),
            None => out.extend(digits.format(number::widen(schema, number)).as_bytes()),
        }
    }

    #[inline(always)]
    fn nested(self, schema: Option<&Schema>, value: &Value, out: &mut Vec<u8>) {
        let is_quoted = self == Self::Literal
            && matches!(value, Value::String(_) | Value::Bytes(_))
            && schema.and_then(decimal::scale_of).is_none();
        match value {
            _ if is_quoted => quote(&self.print(schema, value), out),
            Value::Int(number) => self.integer(schema, *number, out),
            Value::String(text) => out.extend(text.as_bytes()),
            _ => self.write(schema, value, out),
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

fn quote(text: &str, out: &mut Vec<u8>) {
    out.push(b'"');
    for byte in text.bytes() {
        if matches!(byte, b'"' | b'\\') {
            out.push(b'\\');
        }
        out.push(byte);
    }
    out.push(b'"');
}

fn join<T>(
    [open, close]: [u8; 2],
    comma: &str,
    items: impl IntoIterator<Item = T>,
    out: &mut Vec<u8>,
    write: impl Fn(T, &mut Vec<u8>),
) {
    out.push(open);
    for (index, item) in items.into_iter().enumerate() {
        if index > 0 {
            out.extend(comma.as_bytes());
        }
        write(item, out);
    }
    out.push(close);
}
