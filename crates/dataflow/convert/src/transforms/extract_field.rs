//! Turns `{"id":7}` into `7`.

use mainstem_plugin::{Config, OptionDef, OptionType, Part, Plugin, Transform};

use super::path::{Path, SYNTAX};
use super::row::part_of;
use super::{Built, REPLACE_NULL, change};

pub const PLUGIN: Plugin<dyn Transform> = Plugin {
    class: "org.apache.kafka.connect.transforms.ExtractField",
    summary: "Replaces the key or value by one of its fields.",
    has_parts: true,
    options: &[
        OptionDef::required("field", OptionType::String, "The field to keep."),
        SYNTAX,
        REPLACE_NULL,
    ],
    new,
};

fn new(config: &Config, part: Part) -> Built {
    let mut path = Path::parse(config, "field", config.text("field"))?;
    change(move |record| {
        let datum = part_of(record, part);
        *datum = path.take(datum)?;
        Ok(())
    })
}
