//! Reads and writes values. Unions and maps differ from `JsonConverter`'s format; scalars and nulls don't.

use mainstem_plugin::{Field, Kind, Schema, Value};
use mainstem_stdx::float::parse_exact;

use super::{ANY, ENUM, JsonSchema, ONE_OF, entry_fields, is_named, is_property_name, symbols};
use crate::json::error::JsonError;
use crate::json::read::{Reader, list, object};
use crate::json::scanner::{Scanner, expand};
use crate::json::write::{join, write_string};

type Result<T = Value> = std::result::Result<T, JsonError>;

impl JsonSchema {
    pub(super) fn write_value(
        &self,
        schema: &Schema,
        value: &Value,
        out: &mut Vec<u8>,
    ) -> Result<()> {
        let value = match &schema.default {
            Some(default)
                if value.is_null() && (self.scalars.replaces_null || !schema.is_optional) =>
            {
                default
            }
            _ => value,
        };
        match (&schema.kind, value) {
            (Kind::Struct(fields), Value::Struct(values)) if is_named(schema, ONE_OF) => {
                match fields
                    .iter()
                    .zip(values)
                    .find(|(_, value)| !value.is_null())
                {
                    Some((field, value)) => self.write_value(&field.schema, value, out),
                    None => self.scalars.value(None, &Value::Null, out),
                }
            }
            (Kind::Struct(fields), Value::Struct(values)) if fields.len() == values.len() => {
                self.write_fields(fields, values, out)
            }
            (Kind::Array(schema), Value::Array(items)) => join(b"[]", items, out, |item, out| {
                self.write_value(schema, item, out)
            }),
            (Kind::Map(keys, values), Value::Map(entries)) if is_property_name(keys) => {
                join(b"{}", entries, out, |(key, value), out| {
                    self.scalars.value(Some(keys), key, out)?;
                    out.push(b':');
                    self.write_value(values, value, out)
                })
            }
            (Kind::Map(keys, values), Value::Map(entries)) => {
                let fields = entry_fields(keys, values);
                join(b"[]", entries, out, |(key, value), out| {
                    self.write_fields(&fields, [key, value], out)
                })
            }
            (_, Value::String(text)) if is_named(schema, ANY) => {
                Scanner::whole(text.as_bytes(), Scanner::skip)
                    .map(|json| out.extend_from_slice(json))
            }
            _ => self.scalars.value(Some(schema), value, out),
        }
    }

    fn write_fields<'a>(
        &self,
        fields: &[Field],
        values: impl IntoIterator<Item = &'a Value>,
        out: &mut Vec<u8>,
    ) -> Result<()> {
        join(
            b"{}",
            fields.iter().zip(values),
            out,
            |(field, value), out| {
                write_string(&field.name, out);
                out.push(b':');
                self.write_value(&field.schema, value, out)
                    .map_err(|cause| cause.within(&field.name))
            },
        )
    }

    pub(super) fn read_value(&self, schema: &Schema, json: &mut Scanner) -> Result {
        let reader = Reader {
            replaces_null: self.scalars.replaces_null,
        };
        let read = |schema: &Schema, json: &mut Scanner| self.read_value(schema, json);
        match &schema.kind {
            _ if json.peek() == Some(b'n') => reader.value(schema, json),
            Kind::Struct(branches) if is_named(schema, ONE_OF) => self.read_union(branches, json),
            Kind::Struct(fields) => reader.fields(fields, json, read),
            Kind::Array(items) => list(json, |json| read(items, json)).map(Value::Array),
            Kind::Map(keys, values) if is_property_name(keys) => {
                object(json, |json| read(values, json))
            }
            Kind::Map(keys, values) => {
                let fields = entry_fields(keys, values);
                let entry = |json: &mut Scanner| match reader.fields(&fields, json, read)? {
                    Value::Struct(mut pair) => Ok((pair.remove(0), pair.remove(0))),
                    _ => Err(JsonError::Mismatch),
                };
                list(json, entry).map(Value::Map)
            }
            Kind::String if is_named(schema, ANY) => Ok(Value::String(
                String::from_utf8_lossy(json.skip()?).into_owned(),
            )),
            // JSON Schema's `number` has any number of digits, and Connect's float64 doesn't.
            Kind::Float64 if json.peek() != Some(b'"') => json.number(
                "a number that a float64 holds with all its digits",
                |text| parse_exact::<f64>(text).map(Value::Float),
            ),
            _ => reader.value(schema, json),
        }
    }

    /// Takes the first branch that fits. Among objects, it takes the one that keeps the most properties.
    fn read_union(&self, branches: &[Field], json: &mut Scanner) -> Result {
        let mismatch = json.expected("a value that fits a branch of the union");
        let text = json.skip()?;
        let mut best = None;
        for (index, branch) in branches.iter().enumerate() {
            let attempt = json.revisit(text, |json| self.read_value(&branch.schema, json));
            // Nested unions read the same text many times, so each attempt counts towards the limit.
            expand(json, text.len() + size_of::<Value>())?;
            let Ok(value) = attempt else { continue };
            let score = score(&branch.schema, &value);
            if best.as_ref().is_none_or(|&(highest, _, _)| score > highest) {
                best = Some((score, index, value));
            }
        }
        let (_, index, value) = best.ok_or(mismatch)?;
        let mut values = vec![Value::Null; branches.len()];
        values[index] = value;
        Ok(Value::Struct(values))
    }
}

/// How well a value matches a branch. Unions often tell their objects apart by a constant, so that counts first.
fn score(schema: &Schema, value: &Value) -> (bool, usize) {
    let is_allowed = |schema: &Schema, value: &Value| match (schema.parameter(ENUM), value) {
        (Some(_), Value::String(text)) => symbols(schema).any(|symbol| symbol == text),
        _ => true,
    };
    match value {
        Value::Struct(values) => {
            let mut fields = schema.fields().iter().zip(values);
            let kept = values.iter().filter(|value| !value.is_null()).count();
            (
                fields.all(|(field, value)| is_allowed(&field.schema, value)),
                kept,
            )
        }
        Value::Map(entries) => (true, entries.len()),
        _ => (is_allowed(schema, value), 0),
    }
}
