//! Reads JSON straight into values.
//!
//! A value that doesn't fit its schema is an error. Apache's converter turns it into 0, false or null.

use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use mainstem_plugin::{Datum, Field, Kind, Schema, Value};

use super::error::JsonError;
use super::scanner::{Scanner, expand};
use crate::entries::deduplicate;
use crate::{decimal, number, unfit};

type Result<T = Value> = std::result::Result<T, JsonError>;

#[derive(Clone, Copy)]
pub struct Reader {
    pub replaces_null: bool,
}

impl Reader {
    pub fn datum(self, schema: Option<Arc<Schema>>, json: &mut Scanner) -> Result<Datum> {
        let value = match &schema {
            Some(schema) => self.value(schema, json)?,
            None => schemaless(json)?,
        };
        Ok(Datum { schema, value })
    }

    /// Like [`Self::datum`]. The key of a compact event may have [the text of a value](crate::unfit) in a field.
    pub fn key(self, schema: Option<Arc<Schema>>, json: &mut Scanner) -> Result<Datum> {
        let has_room = |it: &Field| unfit::is_allowed(&it.schema);
        let Some(own) = schema
            .as_ref()
            .filter(|it| it.fields().iter().any(has_room) && json.peek() == Some(b'{'))
        else {
            return self.datum(schema, json);
        };
        let value = self.fields(own.fields(), json, |field, json| match field.kind {
            _ if json.peek() != Some(b'"') || !unfit::is_allowed(field) => self.value(field, json),
            Kind::Bytes if json.accept(b"\"NaN\"") => Ok("NaN".into()),
            Kind::Bytes => self.value(field, json),
            _ => Ok(Value::String(json.string()?.into_owned())),
        })?;
        Ok(Datum { schema, value })
    }

    pub fn value(self, schema: &Schema, json: &mut Scanner) -> Result {
        if json.accept(b"null") {
            return self.null(schema, json);
        }
        match &schema.kind {
            Kind::Boolean => json.boolean().map(Value::Boolean),
            Kind::Int8 => json.number("an int8", integer::<i8>),
            Kind::Int16 => json.number("an int16", integer::<i16>),
            Kind::Int32 => json.number("an int32", integer::<i32>),
            Kind::Int64 => json.number("an int64", integer::<i64>),
            Kind::Float32 => float::<f32>(json),
            Kind::Float64 => float::<f64>(json),
            Kind::String => Ok(Value::String(json.string()?.into_owned())),
            Kind::Bytes => bytes(schema, json).map(Value::Bytes),
            Kind::Array(items) => list(json, |json| self.value(items, json)).map(Value::Array),
            Kind::Map(keys, values) if matches!(keys.kind, Kind::String) => {
                object(json, |json| self.value(values, json))
            }
            Kind::Map(keys, values) => {
                list(json, |json| self.pair(keys, values, json)).map(Value::Map)
            }
            Kind::Struct(fields) => {
                self.fields(fields, json, |schema, json| self.value(schema, json))
            }
        }
    }

    fn null(self, schema: &Schema, json: &mut Scanner) -> Result {
        match &schema.default {
            Some(default) if self.replaces_null || !schema.is_optional => {
                expand(json, default.memory_bytes()).map(|()| default.clone())
            }
            _ if schema.is_optional => Ok(Value::Null),
            _ => Err(JsonError::Required),
        }
    }

    fn pair(self, keys: &Schema, values: &Schema, json: &mut Scanner) -> Result<(Value, Value)> {
        json.require(b'[', "a pair of key and value")?;
        let key = self.value(keys, json)?;
        json.require(b',', "a comma")?;
        let value = self.value(values, json)?;
        json.require(b']', "the end of the pair")?;
        Ok((key, value))
    }

    pub fn fields(
        self,
        fields: &[Field],
        json: &mut Scanner,
        value: impl Fn(&Schema, &mut Scanner) -> Result,
    ) -> Result {
        let mut values = Vec::with_capacity(fields.len());
        let mut missing = Vec::new();
        json.members(|json| {
            let read = |field: &Field, json: &mut Scanner| {
                value(&field.schema, json).map_err(|cause| cause.within(&field.name))
            };
            let next = fields.get(values.len());
            if let Some(next) = next.filter(|next| json.accept_name(&next.name)) {
                if !push_usual(&next.schema, json, &mut values) {
                    values.push(read(next, json)?);
                }
                return Ok(());
            }
            let name = json.name()?;
            if let Some(next) = next.filter(|next| next.name == name) {
                values.push(read(next, json)?);
            } else if let Some(index) = fields.iter().position(|field| field.name == name) {
                missing.extend(values.len()..index);
                missing.retain(|it| *it != index);
                values.resize(values.len().max(index + 1), Value::Null);
                values[index] = read(&fields[index], json)?;
            } else {
                json.skip()?;
            }
            Ok(())
        })?;
        missing.extend(values.len()..fields.len());
        values.resize(fields.len(), Value::Null);
        // Unlike a null, a missing field states no value, so it always gets its default.
        let defaults = Self {
            replaces_null: true,
        };
        for at in missing {
            expand(json, size_of::<Value>())?;
            let Field { name, schema, .. } = &fields[at];
            values[at] = defaults
                .null(schema, json)
                .map_err(|cause| cause.within(name))?;
        }
        Ok(Value::Struct(values))
    }
}

/// Reads the most common fields in place, because returning a value costs more than parsing it. Consumes nothing if it returns false.
#[inline(always)]
fn push_usual(schema: &Schema, json: &mut Scanner, values: &mut Vec<Value>) -> bool {
    match schema.kind {
        Kind::Int32 | Kind::Int64 => {
            let fits = |number| matches!(schema.kind, Kind::Int64) || i32::try_from(number).is_ok();
            let whole = |number, scale| (scale == 0 && fits(number)).then_some(number);
            json.accept_decimal(whole)
                .map(|number| values.push(Value::Int(number)))
                .is_some()
        }
        Kind::Boolean => json
            .boolean()
            .map(|truth| values.push(Value::Boolean(truth)))
            .is_ok(),
        // A name can give a string another meaning.
        Kind::String if schema.name.is_none() => json
            .string()
            .map(|text| values.push(Value::String(text.into_owned())))
            .is_ok(),
        _ => false,
    }
}

pub fn schemaless(json: &mut Scanner) -> Result {
    match json.peek() {
        Some(b'{') => object(json, schemaless),
        Some(b'[') => list(json, schemaless).map(Value::Array),
        Some(b'"') => Ok(Value::String(json.string()?.into_owned())),
        Some(b't' | b'f') => json.boolean().map(Value::Boolean),
        _ if json.accept(b"null") => Ok(Value::Null),
        _ => match json.accept_decimal(|digits, scale| (scale == 0).then_some(digits)) {
            Some(whole) => Ok(Value::Int(whole)),
            None => json.number("a value", number::read),
        },
    }
}

pub fn list<T>(json: &mut Scanner, read: impl Fn(&mut Scanner) -> Result<T>) -> Result<Vec<T>> {
    let mut items = Vec::new();
    json.array(|json| read(json).map(|item| items.push(item)))?;
    Ok(items)
}

/// If a name repeats, its last value counts.
pub fn object(json: &mut Scanner, read: impl Fn(&mut Scanner) -> Result) -> Result {
    let mut entries = Vec::new();
    json.object(|json, name| {
        entries.push((Value::String(name.into_owned()), read(json)?));
        Ok(())
    })?;
    deduplicate(&mut entries);
    Ok(Value::Map(entries))
}

/// Also accepts whole numbers such as `1.0` and `1e3`.
fn integer<T: TryFrom<i64>>(text: &str) -> Option<Value> {
    let whole = || {
        // The range check spares the work of expanding a huge exponent.
        text.parse::<f64>()
            .ok()
            .filter(|number| number.abs() < 1e19)?;
        decimal::to_i128(&decimal::parse(text, 0)?)?.try_into().ok()
    };
    let number = text.parse().ok().or_else(whole)?;
    T::try_from(number).is_ok().then_some(Value::Int(number))
}

fn float<T: std::str::FromStr + Into<f64>>(json: &mut Scanner) -> Result {
    let special = [
        ("\"NaN\"", f64::NAN),
        ("\"Infinity\"", f64::INFINITY),
        ("\"-Infinity\"", f64::NEG_INFINITY),
    ];
    match special
        .iter()
        .find(|(text, _)| json.accept(text.as_bytes()))
    {
        Some((_, number)) => Ok(Value::Float(*number)),
        None => json.number("a number in the range of its type", |text| {
            let number: f64 = text.parse::<T>().ok()?.into();
            number.is_finite().then_some(Value::Float(number))
        }),
    }
}

fn bytes(schema: &Schema, json: &mut Scanner) -> Result<Vec<u8>> {
    if json.peek() != Some(b'"')
        && let Some(scale) = decimal::scale_of(schema)
    {
        let bytes = json.number("a number that fits the decimal's scale", |text| {
            decimal::parse(text, scale)
        })?;
        return expand(json, bytes.len()).map(|()| bytes);
    }
    BASE64_STANDARD
        .decode(json.string()?.as_bytes())
        .map_err(|_| json.expected("Base64"))
}
