//! Writes values as JSON, byte for byte as Jackson does: the bytes of a key decide its partition.

use base64::prelude::{BASE64_STANDARD, Engine};
use mainstem_plugin::{Kind, Schema, Value};
use mainstem_schema::scanner::plain_length;

use super::error::JsonError;
use crate::{decimal, java, number, unfit};

type Result = std::result::Result<(), JsonError>;

/// How to write 12.50.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecimalFormat {
    /// `"BOI="`
    Base64,
    /// `12.50`
    Numeric,
}

#[derive(Clone, Copy)]
pub struct Writer {
    pub decimals: DecimalFormat,
    pub replaces_null: bool,
    /// False for Connect's envelope, whose readers would take [such a text](crate::unfit) for another value.
    pub writes_unfit: bool,
}

impl Writer {
    pub fn value(self, schema: Option<&Schema>, value: &Value, out: &mut Vec<u8>) -> Result {
        match (value, schema.map(|schema| &schema.kind)) {
            (Value::Null, _) => self.null(schema, out)?,
            (Value::Boolean(true), None | Some(Kind::Boolean)) => out.extend_from_slice(b"true"),
            (Value::Boolean(false), None | Some(Kind::Boolean)) => out.extend_from_slice(b"false"),
            (&Value::Int(wrapped @ ..0), Some(Kind::Int64))
                if schema.is_some_and(number::is_unsigned) =>
            {
                let number = wrapped.cast_unsigned();
                out.extend_from_slice(itoa::Buffer::new().format(number).as_bytes());
            }
            (
                Value::Int(number),
                None | Some(Kind::Int8 | Kind::Int16 | Kind::Int32 | Kind::Int64),
            ) => {
                out.extend_from_slice(itoa::Buffer::new().format(*number).as_bytes());
            }
            (Value::Float(number), None | Some(Kind::Float32 | Kind::Float64)) => {
                let quote = (!number.is_finite()).then_some(b'"');
                out.extend(quote);
                java::write_float(schema, *number, out);
                out.extend(quote);
            }
            (Value::String(text), None | Some(Kind::String)) => write_string(text, out),
            (Value::String(text), _)
                if self.writes_unfit && schema.is_some_and(unfit::is_allowed) =>
            {
                write_string(text, out);
            }
            (Value::Bytes(bytes), None | Some(Kind::Bytes)) => self.bytes(schema, bytes, out),
            (Value::Array(items), None) => {
                join(b"[]", items, out, |item, out| self.value(None, item, out))?;
            }
            (Value::Array(items), Some(Kind::Array(schema))) => {
                join(b"[]", items, out, |item, out| {
                    self.value(Some(schema), item, out)
                })?;
            }
            (Value::Map(entries), None) => self.map(None, entries, out)?,
            (Value::Map(entries), Some(Kind::Map(keys, values))) => {
                self.map(Some((keys, values)), entries, out)?;
            }
            (Value::Struct(values), Some(Kind::Struct(fields))) if values.len() == fields.len() => {
                join(
                    b"{}",
                    fields.iter().zip(values),
                    out,
                    |(field, value), out| {
                        write_string(&field.name, out);
                        out.push(b':');
                        self.value(Some(&field.schema), value, out)
                            .map_err(|cause| cause.within(&field.name))
                    },
                )?;
            }
            _ => out.extend(
                number::long(schema, value)
                    .ok_or(JsonError::Mismatch)?
                    .bytes(),
            ),
        }
        Ok(())
    }

    fn null(self, schema: Option<&Schema>, out: &mut Vec<u8>) -> Result {
        let is_required = schema.is_some_and(|schema| !schema.is_optional);
        match schema.and_then(|schema| schema.default.as_ref()) {
            Some(default) if !default.is_null() && (self.replaces_null || is_required) => {
                self.value(schema, default, out)
            }
            _ if is_required => Err(JsonError::Required),
            _ => {
                out.extend_from_slice(b"null");
                Ok(())
            }
        }
    }

    fn bytes(self, schema: Option<&Schema>, bytes: &[u8], out: &mut Vec<u8>) {
        if self.decimals == DecimalFormat::Numeric
            && let Some(scale) = schema.and_then(decimal::scale_of)
        {
            return out.extend_from_slice(decimal::to_java_text(bytes, scale).as_bytes());
        }
        let start = out.len() + 1;
        let end = start + bytes.len().div_ceil(3) * 4;
        out.resize(end + 1, b'"');
        BASE64_STANDARD
            .encode_slice(bytes, &mut out[start..end])
            .expect("Base64 needs four bytes for every three");
    }

    /// Writes an object if the keys are strings, and otherwise an array of pairs.
    fn map(
        self,
        schemas: Option<(&Schema, &Schema)>,
        entries: &[(Value, Value)],
        out: &mut Vec<u8>,
    ) -> Result {
        let (keys, values) = schemas.unzip();
        let is_object = match keys {
            Some(keys) => matches!(keys.kind, Kind::String),
            None => entries.iter().all(|(key, _)| key.as_str().is_some()),
        };
        if is_object {
            return join(b"{}", entries, out, |(key, value), out| {
                write_string(key.as_str().unwrap_or("null"), out);
                out.push(b':');
                self.value(values, value, out)
            });
        }
        join(b"[]", entries, out, |(key, value), out| {
            let pair = [(keys, key), (values, value)];
            join(b"[]", pair, out, |(schema, item), out| {
                self.value(schema, item, out)
            })
        })
    }
}

/// Writes items between brackets, separated by commas.
pub fn join<T>(
    &[open, close]: &[u8; 2],
    items: impl IntoIterator<Item = T>,
    out: &mut Vec<u8>,
    write: impl Fn(T, &mut Vec<u8>) -> Result,
) -> Result {
    out.push(open);
    for (index, item) in items.into_iter().enumerate() {
        if index > 0 {
            out.push(b',');
        }
        write(item, out)?;
    }
    out.push(close);
    Ok(())
}

/// Appends a JSON string. Like Jackson, it escapes characters above U+FFFF.
pub fn write_string(mut text: &str, out: &mut Vec<u8>) {
    out.push(b'"');
    loop {
        let (plain, rest) = text.split_at(plain_length(text.as_bytes()));
        out.extend_from_slice(plain.as_bytes());
        let mut rest = rest.chars();
        match rest.next() {
            None => return out.push(b'"'),
            Some('"') => out.extend_from_slice(b"\\\""),
            Some('\\') => out.extend_from_slice(b"\\\\"),
            Some('\n') => out.extend_from_slice(b"\\n"),
            Some('\r') => out.extend_from_slice(b"\\r"),
            Some('\t') => out.extend_from_slice(b"\\t"),
            Some('\u{8}') => out.extend_from_slice(b"\\b"),
            Some('\u{c}') => out.extend_from_slice(b"\\f"),
            Some(other) => {
                for unit in other.encode_utf16(&mut [0; 2]) {
                    out.extend_from_slice(format!("\\u{unit:04X}").as_bytes());
                }
            }
        }
        text = rest.as_str();
    }
}
