//! The path to a field. With `field.syntax.version=V2`, `a.b` is the field `b` within `a` (KIP-821).

use std::mem::take;
use std::sync::Arc;

use mainstem_plugin::{Config, Datum, InvalidOption, OptionDef, OptionType, Schema, Value};

use super::error::{Result, TransformError};
use super::row;
use crate::cache::SchemaCache;

pub const SYNTAX: OptionDef = OptionDef::new(
    "field.syntax.version",
    OptionType::Choice(&["V1", "V2"]),
    "V1",
    "With V2, dots select nested fields, and backticks quote a name that has dots.",
);

pub struct Path {
    names: Vec<String>,
    replaces_null: bool,
    places: SchemaCache<Place>,
}

/// Where a path leads in one schema.
pub struct Place {
    indexes: Vec<usize>,
    pub schema: Arc<Schema>,
}

impl Path {
    pub fn field(name: &str, replaces_null: bool) -> Self {
        Self {
            names: vec![name.to_owned()],
            replaces_null,
            places: SchemaCache::default(),
        }
    }

    /// Reads `text`, which is part of `option`, in the configured syntax.
    pub fn parse(config: &Config, option: &str, text: &str) -> Result<Self, InvalidOption> {
        let mut path = Self::field(text, config.boolean(super::REPLACE_NULL.name));
        if config.text(SYNTAX.name) == "V2" {
            path.names = split(text).ok_or_else(|| {
                InvalidOption::new(option, format!("{text} lacks a closing backtick"))
            })?;
        }
        Ok(path)
    }

    pub fn schema(&self, root: &Arc<Schema>) -> Result<Arc<Schema>> {
        Ok(Place::find(root, &self.names)?.schema)
    }

    /// Moves the field out.
    pub fn take(&mut self, datum: &mut Datum) -> Result<Datum> {
        self.read(datum, take)
    }

    pub fn copy(&mut self, datum: &mut Datum) -> Result<Datum> {
        self.read(datum, |value| value.clone())
    }

    /// Without a schema, a missing field is null.
    fn read(&mut self, datum: &mut Datum, read: fn(&mut Value) -> Value) -> Result<Datum> {
        let place = datum
            .schema
            .as_ref()
            .map(|root| {
                self.places
                    .get_or_try(root, || Place::find(root, &self.names))
            })
            .transpose()?;
        let schema = place.map(|place| place.schema.clone());
        let mut found = &mut datum.value;
        for (depth, name) in self.names.iter().enumerate() {
            let next = match (found, place) {
                (Value::Null, _) => None,
                (Value::Struct(values), Some(place)) => values.get_mut(place.indexes[depth]),
                (Value::Map(entries), None) => entries
                    .iter_mut()
                    .find(|(key, _)| key.as_str() == Some(name))
                    .map(|(_, value)| value),
                _ => return Err(TransformError::NoFields),
            };
            match next {
                Some(next) => found = next,
                None => {
                    return Ok(Datum {
                        schema,
                        value: Value::Null,
                    });
                }
            }
        }
        let mut value = read(found);
        if self.replaces_null
            && let Some(schema) = &schema
        {
            row::fill_default(schema, &mut value);
        }
        Ok(Datum { schema, value })
    }
}

impl Place {
    pub fn find(mut schema: &Arc<Schema>, names: &[String]) -> Result<Self> {
        let mut indexes = Vec::new();
        for name in names {
            let index = schema
                .index_of(name)
                .ok_or_else(|| TransformError::UnknownField(names.join(".")))?;
            schema = &schema.fields()[index].schema;
            indexes.push(index);
        }
        Ok(Self {
            indexes,
            schema: schema.clone(),
        })
    }

    /// Null if a struct on the way is null.
    pub fn get<'a>(&self, root: &'a Value) -> &'a Value {
        let found = self
            .indexes
            .iter()
            .try_fold(root, |value, index| match value {
                Value::Struct(values) => values.get(*index),
                _ => None,
            });
        found.unwrap_or(&Value::Null)
    }
}

fn split(path: &str) -> Option<Vec<String>> {
    let (mut names, mut pieces) = (Vec::new(), path.split('.'));
    while let Some(piece) = pieces.next() {
        let Some(mut name) = piece.strip_prefix('`').map(str::to_owned) else {
            names.push(piece.to_owned());
            continue;
        };
        while !name.ends_with('`') || name.ends_with("\\`") {
            name = name + "." + pieces.next()?;
        }
        name.pop();
        names.push(name.replace("\\`.", "`.").replace(".\\`", ".`"));
    }
    Some(names)
}
