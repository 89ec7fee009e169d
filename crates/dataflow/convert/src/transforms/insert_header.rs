//! Adds a constant header.

use mainstem_plugin::{Config, Header, OptionDef, OptionType, Part, Plugin, Transform};

use super::{Built, change};
use crate::header::infer;

pub const PLUGIN: Plugin<dyn Transform> = Plugin {
    class: "org.apache.kafka.connect.transforms.InsertHeader",
    summary: "Adds the same header to every record.",
    has_parts: false,
    options: &[
        OptionDef::required("header", OptionType::String, "The name."),
        OptionDef::required("value.literal", OptionType::String, "The value."),
    ],
    new,
};

fn new(config: &Config, _: Part) -> Built {
    let header = Header {
        name: config.text("header").to_owned(),
        value: infer(config.text("value.literal")),
    };
    change(move |record| {
        record.headers.push(header.clone());
        Ok(())
    })
}
