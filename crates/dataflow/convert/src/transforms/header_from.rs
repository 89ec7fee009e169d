//! Turns fields into headers.

use mainstem_plugin::{
    Config, Header, InvalidOption, OptionDef, OptionType, Part, Plugin, Transform,
};

use super::path::Path;
use super::replace_field::Selection;
use super::row::part_of;
use super::{Built, REPLACE_NULL, change, names};

pub const PLUGIN: Plugin<dyn Transform> = Plugin {
    class: "org.apache.kafka.connect.transforms.HeaderFrom",
    summary: "Copies or moves fields into headers.",
    has_parts: true,
    options: &[
        OptionDef::required("fields", OptionType::List, "The fields."),
        OptionDef::required(
            "headers",
            OptionType::List,
            "The name of the header for each field.",
        ),
        OptionDef::required(
            "operation",
            OptionType::Choice(&["move", "copy"]),
            "`move` also removes the fields.",
        ),
        REPLACE_NULL,
    ],
    new,
};

fn new(config: &Config, part: Part) -> Built {
    let (fields, headers) = (names(config, "fields")?, names(config, "headers")?);
    if fields.len() != headers.len() {
        return Err(InvalidOption::new(
            "headers",
            "name one header for each field",
        ));
    }
    let replaces_null = config.boolean(REPLACE_NULL.name);
    let mut paths: Vec<Path> = fields
        .iter()
        .map(|field| Path::field(field, replaces_null))
        .collect();
    let mut remainder = (config.text("operation") == "move").then(|| Selection::without(fields));
    change(move |record| {
        if part_of(record, part).value.is_null() {
            return Ok(());
        }
        for (path, name) in paths.iter_mut().zip(headers.iter().cloned()) {
            let value = path.copy(part_of(record, part))?;
            record.headers.push(Header { name, value });
        }
        match &mut remainder {
            Some(remainder) => remainder.apply(part_of(record, part), replaces_null),
            None => Ok(()),
        }
    })
}
