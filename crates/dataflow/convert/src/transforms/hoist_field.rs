//! Turns `7` into `{"id":7}`.

use std::sync::Arc;

use mainstem_plugin::{
    Config, Field, Kind, OptionDef, OptionType, Part, Plugin, Schema, Transform, Value,
};

use super::row::part_of;
use super::{Built, change};
use crate::cache::SchemaCache;

pub const PLUGIN: Plugin<dyn Transform> = Plugin {
    class: "org.apache.kafka.connect.transforms.HoistField",
    summary: "Wraps the key or value in a struct with one field.",
    has_parts: true,
    options: &[OptionDef::required(
        "field",
        OptionType::String,
        "The name of the field.",
    )],
    new,
};

fn new(config: &Config, part: Part) -> Built {
    let name = config.text("field").to_owned();
    let mut schemas = SchemaCache::default();
    change(move |record| {
        let datum = part_of(record, part);
        let value = std::mem::take(&mut datum.value);
        datum.value = match &mut datum.schema {
            None => Value::Map(vec![(name.as_str().into(), value)]),
            Some(schema) => {
                let wrap = || {
                    // A copy, so that the cache doesn't keep its own key alive.
                    let field = Field::new(&name, Schema::clone(schema));
                    Ok(Arc::new(Schema::new(Kind::Struct(vec![field]))))
                };
                *schema = schemas.get_or_try(schema, wrap)?.clone();
                Value::Struct(vec![value])
            }
        };
        Ok(())
    })
}
