//! Transforms of Apache Kafka and Debezium, and our own that calls a service. Each has one file.
//!
//! They change records in place. They derive each new schema once, so the next stage sees the same pointer and its cache hits.

mod call;
mod cast;
mod drop_headers;
mod edit;
pub(crate) mod envelope;
mod error;
mod event_router;
mod expand_json;
mod extract_field;
mod extract_new_record_state;
mod filter;
mod flatten;
mod header_from;
mod hoist_field;
mod insert_field;
mod insert_header;
mod logical_table_router;
mod mask_field;
mod open_lineage;
mod path;
mod regex_router;
mod replace_field;
pub(crate) mod row;
mod set_schema_metadata;
mod timestamp_converter;
mod timestamp_router;
mod value_to_key;

use mainstem_plugin::{
    BadRecord, Config, InvalidOption, OptionDef, OptionType, Plugin, Record, Transform,
};

use self::error::Result;

/// All transforms.
pub static TRANSFORMS: &[Plugin<dyn Transform>] = &[
    extract_new_record_state::PLUGIN,
    logical_table_router::PLUGIN,
    event_router::PLUGIN,
    extract_new_record_state::FORMER,
    open_lineage::PLUGIN,
    cast::PLUGIN,
    drop_headers::PLUGIN,
    extract_field::PLUGIN,
    filter::PLUGIN,
    flatten::PLUGIN,
    header_from::PLUGIN,
    hoist_field::PLUGIN,
    insert_field::PLUGIN,
    insert_header::PLUGIN,
    mask_field::PLUGIN,
    regex_router::PLUGIN,
    replace_field::PLUGIN,
    set_schema_metadata::PLUGIN,
    timestamp_converter::PLUGIN,
    timestamp_router::PLUGIN,
    value_to_key::PLUGIN,
    call::PLUGIN,
];

const REPLACE_NULL: OptionDef = OptionDef::new(
    "replace.null.with.default",
    OptionType::Boolean,
    "false",
    "A null becomes the default of its field.",
);

type Built = Result<Box<dyn Transform>, InvalidOption>;

struct Step<F>(F);

impl<F: FnMut(&mut Record) -> Result<bool>> Transform for Step<F> {
    fn apply(&mut self, mut record: Record) -> Result<Option<Record>, BadRecord> {
        let is_kept = self.0(&mut record).map_err(BadRecord::new)?;
        Ok(is_kept.then_some(record))
    }
}

/// A transform that keeps every record.
fn change(mut apply: impl FnMut(&mut Record) -> Result + 'static) -> Built {
    retain(move |record| apply(record).map(|()| true))
}

/// A transform that drops a record if `apply` returns false.
fn retain(apply: impl FnMut(&mut Record) -> Result<bool> + 'static) -> Built {
    Ok(Box::new(Step(apply)))
}

/// A list that must not be empty.
fn names(config: &Config, option: &str) -> Result<Vec<String>, InvalidOption> {
    match config.list(option).as_slice() {
        [] => Err(InvalidOption::new(option, "the list must not be empty")),
        names => Ok(names.iter().map(ToString::to_string).collect()),
    }
}

/// `None` if the option is missing or empty.
fn filled(config: &Config, option: &str) -> Option<String> {
    config
        .get(option)
        .filter(|text| !text.is_empty())
        .map(str::to_owned)
}

/// Refuses options of the Java original that would change the result.
fn refuse(config: &Config, unsupported: &[&str]) -> Result<(), InvalidOption> {
    let options = config.with_prefix("");
    match unsupported
        .iter()
        .find(|option| options.contains_key(**option))
    {
        Some(option) => Err(InvalidOption::new(
            option,
            "this option isn't supported; remove it",
        )),
        None => Ok(()),
    }
}
