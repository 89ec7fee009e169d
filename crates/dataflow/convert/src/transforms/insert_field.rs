//! Adds fields with the record's origin, or with a constant.

use std::sync::Arc;

use mainstem_plugin::{
    Config, Field, InvalidOption, Kind, OptionDef, OptionType, Part, Plugin, Record, Schema,
    Transform, Value, logical,
};

use super::error::{Result, TransformError};
use super::row::{self, Row, part_of};
use super::{Built, REPLACE_NULL, change};
use crate::cache::SchemaCache;

pub const PLUGIN: Plugin<dyn Transform> = Plugin {
    class: "org.apache.kafka.connect.transforms.InsertField",
    summary: "Adds fields, which are optional unless their name ends with `!`.",
    has_parts: true,
    options: &[
        OptionDef::optional(
            "topic.field",
            OptionType::String,
            "The field for the topic.",
        ),
        OptionDef::optional(
            "partition.field",
            OptionType::String,
            "The field for the partition.",
        ),
        OptionDef::optional(
            "offset.field",
            OptionType::String,
            "The field for the offset. Only for sinks.",
        ),
        OptionDef::optional(
            "timestamp.field",
            OptionType::String,
            "The field for the timestamp.",
        ),
        OptionDef::optional(
            "static.field",
            OptionType::String,
            "The field for `static.value`.",
        ),
        OptionDef::optional("static.value", OptionType::String, "A constant text."),
        REPLACE_NULL,
    ],
    new,
};

enum Content {
    Topic,
    Partition,
    Offset,
    Timestamp,
    Constant(Value),
}

fn new(config: &Config, part: Part) -> Built {
    let (fields, contents) = insertions(config)?;
    let replaces_null = config.boolean(REPLACE_NULL.name);
    let mut schemas = SchemaCache::default();
    change(move |record| {
        let mut datum = std::mem::take(part_of(record, part));
        match Row::of(&mut datum, replaces_null)? {
            Row::Null => {}
            Row::Map(entries) => {
                for (field, content) in fields.iter().zip(&contents) {
                    if let Some(value) = content.of(record)? {
                        *row::entry(entries, &field.name) = value;
                    }
                }
            }
            Row::Struct(schema, values) => {
                let derive =
                    || row::with_fields(schema, [schema.fields(), &fields].concat()).map(Arc::new);
                *schema = schemas.get_or_try(schema, derive)?.clone();
                for content in &contents {
                    values.push(content.of(record)?.unwrap_or_default());
                }
            }
        }
        *part_of(record, part) = datum;
        Ok(())
    })
}

fn insertions(config: &Config) -> Result<(Vec<Field>, Vec<Content>), InvalidOption> {
    if config.get("static.field").is_some() && config.get("static.value").is_none() {
        return Err(InvalidOption::new(
            "static.value",
            "static.field needs a value",
        ));
    }
    let constant = Content::Constant(config.text("static.value").into());
    let timestamp = Schema::logical(Kind::Int64, logical::TIMESTAMP);
    let all = [
        ("topic.field", Schema::new(Kind::String), Content::Topic),
        (
            "partition.field",
            Schema::new(Kind::Int32),
            Content::Partition,
        ),
        ("offset.field", Schema::new(Kind::Int64), Content::Offset),
        ("timestamp.field", timestamp, Content::Timestamp),
        ("static.field", Schema::new(Kind::String), constant),
    ];
    if all.iter().all(|(option, ..)| config.get(option).is_none()) {
        return Err(InvalidOption::new(
            "static.field",
            "name at least one field to add",
        ));
    }
    let chosen = all.into_iter().filter_map(|(option, mut schema, content)| {
        let name = config.get(option)?;
        schema.is_optional = !name.ends_with('!');
        let name = name.strip_suffix(['!', '?']).unwrap_or(name);
        Some((Field::new(name, schema), content))
    });
    Ok(chosen.unzip())
}

impl Content {
    fn of(&self, record: &Record) -> Result<Option<Value>> {
        Ok(match self {
            Self::Topic => Some(Value::from(&*record.topic)),
            Self::Partition => record.partition.map(i64::from).map(Value::Int),
            Self::Offset => Some(Value::Int(record.offset.ok_or(TransformError::NoOffset)?)),
            Self::Timestamp => record.timestamp.map(Value::Int),
            Self::Constant(value) => Some(value.clone()),
        })
    }
}
