//! Hides the values of fields.

use mainstem_plugin::{Config, OptionDef, OptionType, Part, Plugin, Schema, Transform, Value};

use super::edit::{self, Edit};
use super::error::{Result, TransformError};
use super::{Built, REPLACE_NULL, filled, names};
use crate::{decimal, header, number};

pub const PLUGIN: Plugin<dyn Transform> = Plugin {
    class: "org.apache.kafka.connect.transforms.MaskField",
    summary: "Replaces fields by zero, false, an empty value or a replacement.",
    has_parts: true,
    options: &[
        OptionDef::required("fields", OptionType::List, "The fields to mask."),
        OptionDef::optional(
            "replacement",
            OptionType::String,
            "The new value. It must fit the type of each field.",
        ),
        REPLACE_NULL,
    ],
    new,
};

struct Mask(Option<String>);

fn new(config: &Config, part: Part) -> Built {
    let fields = names(config, "fields")?.into_iter();
    let edits = fields.map(|field| (field, Mask(filled(config, "replacement"))));
    edit::fields(config, part, edits.collect())
}

impl Edit for Mask {
    fn schema(&self, old: &Schema) -> Result<Schema> {
        Ok(old.clone())
    }

    fn value(&self, schema: Option<&Schema>, old: &Value) -> Result<Value> {
        let old = number::long(schema, old).map_or(old, |_| &Value::Float(0.0));
        match &self.0 {
            Some(text) => replacement(text, schema, old).ok_or(TransformError::Expected(
                "a type that can hold the replacement",
            )),
            None => empty(schema, old).ok_or(TransformError::Expected(
                "a type other than bytes or struct",
            )),
        }
    }
}

fn empty(schema: Option<&Schema>, old: &Value) -> Option<Value> {
    Some(match old {
        Value::Boolean(_) => Value::Boolean(false),
        Value::Int(_) => Value::Int(0),
        Value::Float(_) => Value::Float(0.0),
        Value::String(_) => Value::String(String::new()),
        Value::Bytes(_) if decimal::scale_of(schema?).is_some() => Value::Bytes(vec![0]),
        Value::Array(_) => Value::Array(Vec::new()),
        Value::Map(_) => Value::Map(Vec::new()),
        _ => return None,
    })
}

fn replacement(text: &str, schema: Option<&Schema>, old: &Value) -> Option<Value> {
    match (old, schema) {
        (Value::String(_), _) => Some(text.into()),
        (Value::Int(_), None) => text.parse().ok().map(Value::Int),
        (Value::Float(_), None) => text.parse().ok().map(Value::Float),
        (Value::Int(_) | Value::Float(_), Some(schema)) => header::parse(schema, text),
        (Value::Bytes(_), Some(schema)) => {
            decimal::parse(text, decimal::scale_of(schema)?).map(Value::Bytes)
        }
        _ => None,
    }
}
