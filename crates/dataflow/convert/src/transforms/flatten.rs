//! Turns `{"a":{"b":1}}` into `{"a.b":1}`. Arrays stay as they are.

use std::mem::take;
use std::sync::Arc;

use mainstem_plugin::{
    Config, Field, Kind, OptionDef, OptionType, Part, Plugin, Schema, Transform, Value,
};

use super::error::{Result, TransformError};
use super::row::{self, Entries, Row, part_of};
use super::{Built, change};
use crate::cache::SchemaCache;
use crate::entries::deduplicate;
use crate::limits::EXPANSION_BYTES_MAX;

pub const PLUGIN: Plugin<dyn Transform> = Plugin {
    class: "org.apache.kafka.connect.transforms.Flatten",
    summary: "Moves nested fields to the top, and joins their names.",
    has_parts: true,
    options: &[OptionDef::new(
        "delimiter",
        OptionType::String,
        ".",
        "The text between two names.",
    )],
    new,
};

/// Joins the names of one record. Each repeats the names of its parents, so their total size needs a limit.
struct Names<'a> {
    delimiter: &'a str,
    bytes: usize,
}

impl Names<'_> {
    fn join(&mut self, parent: &str, name: &str) -> Result<String> {
        self.bytes += size_of::<Field>() + parent.len() + name.len();
        match parent {
            _ if self.bytes > EXPANSION_BYTES_MAX => Err(TransformError::TooLarge),
            "" => Ok(name.to_owned()),
            _ => Ok([parent, self.delimiter, name].concat()),
        }
    }
}

fn new(config: &Config, part: Part) -> Built {
    let delimiter = config.text("delimiter").to_owned();
    let mut schemas = SchemaCache::default();
    change(move |record| {
        let mut names = Names {
            delimiter: &delimiter,
            bytes: 0,
        };
        match Row::of(part_of(record, part), true)? {
            Row::Null => {}
            Row::Map(entries) => {
                flatten_entries(take(entries), "", &mut names, entries)?;
                deduplicate(entries);
            }
            Row::Struct(schema, values) => {
                let derive =
                    || row::with_fields(schema, flat_fields(schema, "", &mut names)?).map(Arc::new);
                let flat = schemas.get_or_try(schema, derive)?;
                let nested = std::mem::replace(values, Vec::with_capacity(flat.fields().len()));
                flatten_values(schema, nested, values);
                *schema = flat.clone();
            }
        }
        Ok(())
    })
}

fn flatten_entries(entries: Entries, prefix: &str, names: &mut Names, out: &mut Entries) -> Result {
    for (key, value) in entries {
        let name = names.join(prefix, key.as_str().ok_or(TransformError::NoFields)?)?;
        match value {
            Value::Map(inner) => flatten_entries(inner, &name, names, out)?,
            _ => out.push((Value::String(name), value)),
        }
    }
    Ok(())
}

/// A field is optional if its parent is, and inherits its part of the parent's default.
fn flat_fields(parent: &Schema, prefix: &str, names: &mut Names) -> Result<Vec<Field>> {
    let mut fields = Vec::new();
    for (index, field) in parent.fields().iter().enumerate() {
        let name = names.join(prefix, &field.name)?;
        let mut schema = Schema::clone(&field.schema);
        schema.is_optional |= parent.is_optional;
        if let (None, Some(Value::Struct(defaults))) = (&schema.default, &parent.default) {
            schema.default = defaults
                .get(index)
                .filter(|value| !value.is_null())
                .cloned();
        }
        match schema.kind {
            Kind::Struct(_) => fields.extend(flat_fields(&schema, &name, names)?),
            Kind::Map(..) => {
                return Err(TransformError::Expected("a type other than map").within(&name));
            }
            _ => fields.push(Field::new(name, schema)),
        }
    }
    Ok(fields)
}

/// `values` is empty for a null struct.
fn flatten_values(schema: &Schema, mut values: Vec<Value>, out: &mut Vec<Value>) {
    row::fill_defaults(schema, &mut values);
    let mut values = values.into_iter();
    for Field { schema, .. } in schema.fields() {
        match (&schema.kind, values.next().unwrap_or_default()) {
            (Kind::Struct(_), Value::Struct(inner)) => flatten_values(schema, inner, out),
            (Kind::Struct(_), _) => flatten_values(schema, Vec::new(), out),
            (_, value) => out.push(value),
        }
    }
}
