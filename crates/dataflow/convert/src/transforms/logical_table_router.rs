//! Merges the change events of several tables, such as shards, into one topic.

use std::collections::BTreeMap;
use std::sync::Arc;

use mainstem_plugin::{
    Config, Field, InvalidOption, Kind, OptionDef, OptionType, Part, Plugin, Record, Schema,
    Transform, Value,
};

use super::envelope::is_change_event;
use super::error::Result;
use super::regex_router::Routes;
use super::row::{self, Row};
use super::{Built, change, filled};
use crate::cache::SchemaCache;
use crate::limits::CACHE_ENTRIES_MAX;

pub const PLUGIN: Plugin<dyn Transform> = Plugin {
    class: "io.debezium.transforms.ByLogicalTableRouter",
    summary: "Sends the changes of several tables to one topic, and keeps their keys apart.",
    has_parts: false,
    options: &[
        OptionDef::required(
            "topic.regex",
            OptionType::String,
            "A regex for the whole topic name.",
        ),
        OptionDef::required(
            "topic.replacement",
            OptionType::String,
            "The new name. `$1` is the first group.",
        ),
        OptionDef::new(
            "key.enforce.uniqueness",
            OptionType::Boolean,
            "true",
            "The key gets a field with the old topic.",
        ),
        OptionDef::new(
            "key.field.name",
            OptionType::String,
            "__dbz__physicalTableIdentifier",
            "The name of that field.",
        ),
        OptionDef::optional(
            "key.field.regex",
            OptionType::String,
            "If it matches the old topic, the field holds `key.field.replacement`.",
        ),
        OptionDef::optional(
            "key.field.replacement",
            OptionType::String,
            "The value of the field. `$1` is the first group.",
        ),
        OptionDef::new(
            "schema.name.adjustment.mode",
            OptionType::Choice(&["none", "avro"]),
            "none",
            "`avro` replaces characters that Avro forbids in names with `_`.",
        ),
        OptionDef::optional(
            "logical.table.cache.size",
            OptionType::Int(0, i64::MAX),
            "Has no effect: the cache sizes itself.",
        ),
    ],
    new,
};

struct Router {
    topics: Routes,
    key_field: Option<Field>,
    key_values: Option<Routes>,
    has_avro_names: bool,
    /// By the new topic, because the names of the schemas contain it.
    schemas: BTreeMap<Arc<str>, Schemas>,
}

#[derive(Default)]
struct Schemas {
    keys: SchemaCache<Arc<Schema>>,
    values: SchemaCache<Arc<Schema>>,
}

fn new(config: &Config, _: Part) -> Built {
    let (pattern, replacement) = ("key.field.regex", "key.field.replacement");
    let key_values = match (filled(config, pattern), filled(config, replacement)) {
        (None, _) => None,
        (_, None) => {
            return Err(InvalidOption::new(
                replacement,
                "key.field.regex needs a replacement",
            ));
        }
        _ => Some(Routes::new(config, pattern, replacement)?),
    };
    let key_field = Field::new(config.text("key.field.name"), Schema::new(Kind::String));
    let mut router = Router {
        topics: Routes::new(config, "topic.regex", "topic.replacement")?,
        key_field: config
            .boolean("key.enforce.uniqueness")
            .then_some(key_field),
        key_values,
        has_avro_names: config.text("schema.name.adjustment.mode") == "avro",
        schemas: BTreeMap::new(),
    };
    change(move |record| router.apply(record))
}

impl Router {
    fn apply(&mut self, record: &mut Record) -> Result {
        let Some(topic) = self
            .topics
            .get(&record.topic)
            .filter(|topic| !topic.is_empty())
        else {
            return Ok(());
        };
        if self.schemas.len() >= CACHE_ENTRIES_MAX {
            self.schemas.clear();
        }
        let schemas = self.schemas.entry(topic.clone()).or_default();
        let prefix = || {
            if self.has_avro_names {
                avro_name(&topic)
            } else {
                topic.to_string()
            }
        };
        let origin = self
            .key_values
            .as_mut()
            .and_then(|values| values.get(&record.topic));
        let origin = origin.as_deref().unwrap_or(&record.topic);
        match (Row::of(&mut record.key, false)?, &self.key_field) {
            (Row::Null, _) => record.key.schema = None,
            (Row::Map(_), None) => {}
            (Row::Map(entries), Some(field)) => *row::entry(entries, &field.name) = origin.into(),
            (Row::Struct(schema, values), field) => {
                let derive = || {
                    rename(
                        schema,
                        prefix() + ".Key",
                        [schema.fields(), field.as_slice()].concat(),
                    )
                };
                *schema = schemas.keys.get_or_try(schema, derive)?.clone();
                values.extend(field.is_some().then(|| Value::from(origin)));
            }
        }
        if is_change_event(&record.value)
            && let Row::Struct(schema, _) = Row::of(&mut record.value, false)?
        {
            let derive = || rename_envelope(schema, &prefix());
            *schema = schemas.values.get_or_try(schema, derive)?.clone();
        }
        record.topic = topic;
        Ok(())
    }
}

fn rename_envelope(envelope: &Schema, prefix: &str) -> Result<Arc<Schema>> {
    let mut fields = envelope.fields().to_vec();
    for Field { name, schema } in &mut fields {
        if let ("before" | "after", Kind::Struct(columns)) = (name.as_str(), &schema.kind) {
            *schema = rename(schema, format!("{prefix}.Value"), columns.clone())?;
        }
    }
    rename(envelope, format!("{prefix}.Envelope"), fields)
}

fn rename(old: &Schema, name: String, fields: Vec<Field>) -> Result<Arc<Schema>> {
    Ok(Arc::new(Schema {
        is_optional: old.is_optional,
        ..row::with_fields(old, fields)?.named(name)
    }))
}

fn avro_name(topic: &str) -> String {
    let name = topic.replace(
        |next: char| !next.is_ascii_alphanumeric() && next != '.',
        "_",
    );
    match name.starts_with(|first: char| first.is_ascii_digit()) {
        true => format!("_{name}"),
        false => name,
    }
}
