//! Removes headers.

use mainstem_plugin::{Config, OptionDef, OptionType, Part, Plugin, Transform};

use super::{Built, change, names};

pub const PLUGIN: Plugin<dyn Transform> = Plugin {
    class: "org.apache.kafka.connect.transforms.DropHeaders",
    summary: "Removes headers.",
    has_parts: false,
    options: &[OptionDef::required(
        "headers",
        OptionType::List,
        "The names of the headers.",
    )],
    new,
};

fn new(config: &Config, _: Part) -> Built {
    let names = names(config, "headers")?;
    change(move |record| {
        record
            .headers
            .retain(|header| !names.contains(&header.name));
        Ok(())
    })
}
