//! Sets the name and version of a schema.

use std::sync::Arc;

use mainstem_plugin::{
    Config, InvalidOption, OptionDef, OptionType, Part, Plugin, Schema, Transform, Value,
};

use super::error::TransformError;
use super::row::{self, part_of};
use super::{Built, REPLACE_NULL, change, filled};
use crate::cache::SchemaCache;

pub const PLUGIN: Plugin<dyn Transform> = Plugin {
    class: "org.apache.kafka.connect.transforms.SetSchemaMetadata",
    summary: "Sets the name or version of the schema.",
    has_parts: true,
    options: &[
        OptionDef::optional("schema.name", OptionType::String, "The new name."),
        OptionDef::optional(
            "schema.version",
            OptionType::Int(0, i32::MAX as i64),
            "The new version.",
        ),
        REPLACE_NULL,
    ],
    new,
};

fn new(config: &Config, part: Part) -> Built {
    let name = filled(config, "schema.name");
    let version = config.text("schema.version").parse::<i32>().ok();
    if name.is_none() && version.is_none() {
        return Err(InvalidOption::new(
            "schema.name",
            "set a name, a version or both",
        ));
    }
    let replaces_null = config.boolean(REPLACE_NULL.name);
    let mut schemas = SchemaCache::default();
    change(move |record| {
        let datum = part_of(record, part);
        let schema = match &mut datum.schema {
            Some(schema) => schema,
            None if datum.value.is_null() => return Ok(()),
            None => return Err(TransformError::NoSchema),
        };
        let derive = || {
            let old = Schema::clone(schema);
            Ok(Arc::new(Schema {
                name: name.clone().or(old.name),
                version: version.or(old.version),
                ..old
            }))
        };
        *schema = schemas.get_or_try(schema, derive)?.clone();
        if replaces_null && let Value::Struct(values) = &mut datum.value {
            row::fill_defaults(schema, values);
        }
        Ok(())
    })
}
