//! Access to the fields of a key or a value, with or without a schema.

use std::collections::BTreeSet;
use std::sync::Arc;

use mainstem_plugin::{Datum, Field, Kind, Part, Record, Schema, Value};

use super::error::{Result, TransformError};

pub type Entries = Vec<(Value, Value)>;

pub enum Row<'a> {
    /// There is one value for each field.
    Struct(&'a mut Arc<Schema>, &'a mut Vec<Value>),
    Map(&'a mut Entries),
    Null,
}

impl<'a> Row<'a> {
    /// With `replaces_null`, null fields get their defaults.
    pub fn of(datum: &'a mut Datum, replaces_null: bool) -> Result<Self> {
        match (&mut datum.schema, &mut datum.value) {
            (_, Value::Null) => Ok(Self::Null),
            (None, Value::Map(entries)) => Ok(Self::Map(entries)),
            (Some(schema), Value::Struct(values)) if schema.fields().len() == values.len() => {
                if replaces_null {
                    fill_defaults(schema, values);
                }
                Ok(Self::Struct(schema, values))
            }
            _ => Err(TransformError::NoFields),
        }
    }
}

pub fn part_of(record: &mut Record, part: Part) -> &mut Datum {
    match part {
        Part::Key => &mut record.key,
        Part::Value => &mut record.value,
    }
}

pub fn fill_defaults(schema: &Schema, values: &mut [Value]) {
    for (field, value) in schema.fields().iter().zip(values) {
        fill_default(&field.schema, value);
    }
}

pub fn fill_default(schema: &Schema, value: &mut Value) {
    if value.is_null()
        && let Some(default) = &schema.default
    {
        value.clone_from(default);
    }
}

/// A struct with the name of `original` and other fields. As in Kafka, it is required and has no default.
pub fn with_fields(original: &Schema, fields: Vec<Field>) -> Result<Schema> {
    let mut names = BTreeSet::new();
    if let Some(field) = fields.iter().find(|field| !names.insert(&field.name)) {
        return Err(TransformError::DuplicateField(field.name.clone()));
    }
    Ok(Schema {
        kind: Kind::Struct(fields),
        is_optional: false,
        default: None,
        ..original.clone()
    })
}

/// The schema of a field, if there is one, and its value.
pub fn field<'a>(datum: &'a Datum, name: &str) -> Option<(Option<&'a Arc<Schema>>, &'a Value)> {
    match (&datum.schema, &datum.value) {
        (Some(schema), Value::Struct(values)) => {
            let index = schema.index_of(name)?;
            Some((Some(&schema.fields()[index].schema), values.get(index)?))
        }
        (_, value) => Some((None, get(value, name)?)),
    }
}

/// An entry of a map.
pub fn get<'a>(map: &'a Value, name: &str) -> Option<&'a Value> {
    match map {
        Value::Map(entries) => Some(&entries[position(entries, name)?].1),
        _ => None,
    }
}

/// The value of an entry. A missing one is added as null.
pub fn entry<'a>(entries: &'a mut Entries, name: &str) -> &'a mut Value {
    let index = position(entries, name).unwrap_or_else(|| {
        entries.push((name.into(), Value::Null));
        entries.len() - 1
    });
    &mut entries[index].1
}

fn position(entries: &Entries, name: &str) -> Option<usize> {
    entries
        .iter()
        .position(|(key, _)| key.as_str() == Some(name))
}
