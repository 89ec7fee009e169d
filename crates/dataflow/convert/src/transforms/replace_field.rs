//! Removes and renames fields.

use std::collections::BTreeMap;
use std::sync::Arc;

use mainstem_plugin::{
    Config, Datum, Field, InvalidOption, OptionDef, OptionType, Part, Plugin, Schema, Transform,
    Value,
};

use super::error::Result;
use super::row::{self, Row, part_of};
use super::{Built, REPLACE_NULL, change};
use crate::cache::SchemaCache;
use crate::entries::deduplicate;

pub const PLUGIN: Plugin<dyn Transform> = Plugin {
    class: "org.apache.kafka.connect.transforms.ReplaceField",
    summary: "Removes and renames fields.",
    has_parts: true,
    options: &[
        OptionDef::optional("exclude", OptionType::List, "The fields to remove."),
        OptionDef::optional(
            "include",
            OptionType::List,
            "If set, all other fields are removed.",
        ),
        OptionDef::optional("renames", OptionType::List, "Pairs such as `old:new`."),
        OptionDef::optional(
            "blacklist",
            OptionType::List,
            "The former name of `exclude`.",
        ),
        OptionDef::optional(
            "whitelist",
            OptionType::List,
            "The former name of `include`.",
        ),
        REPLACE_NULL,
    ],
    new,
};

#[derive(Default)]
pub struct Selection {
    rules: Rules,
    /// The new schema, and for each old field whether it stays.
    plans: SchemaCache<(Arc<Schema>, Vec<bool>)>,
}

#[derive(Default)]
struct Rules {
    exclude: Vec<String>,
    include: Vec<String>,
    renames: BTreeMap<String, String>,
}

fn new(config: &Config, part: Part) -> Built {
    let list = |option, former| {
        let option = config.get(option).map_or(former, |_| option);
        config.list(option).into_iter().map(str::to_owned).collect()
    };
    let mut selection = Selection::without(list("exclude", "blacklist"));
    selection.rules.include = list("include", "whitelist");
    for pair in config.list("renames") {
        let [old, new] = Vec::from_iter(pair.split_terminator(':'))[..] else {
            return Err(InvalidOption::new(
                "renames",
                format!("expected OLD:NEW, not {pair}"),
            ));
        };
        selection.rules.renames.insert(old.into(), new.into());
    }
    let replaces_null = config.boolean(REPLACE_NULL.name);
    change(move |record| selection.apply(part_of(record, part), replaces_null))
}

impl Selection {
    pub fn without(fields: Vec<String>) -> Self {
        let mut selection = Self::default();
        selection.rules.exclude = fields;
        selection
    }

    pub fn apply(&mut self, datum: &mut Datum, replaces_null: bool) -> Result {
        let Self { rules, plans } = self;
        match Row::of(datum, replaces_null)? {
            Row::Null => {}
            Row::Map(entries) => {
                entries.retain_mut(|(key, _)| match key {
                    Value::String(name) => rules.keep_and_rename(name),
                    _ => false,
                });
                deduplicate(entries);
            }
            Row::Struct(schema, values) => {
                let (new, stays) = plans.get_or_try(schema, || rules.plan(schema))?;
                let mut stays = stays.iter();
                values.retain(|_| stays.next() == Some(&true));
                *schema = new.clone();
            }
        }
        Ok(())
    }
}

impl Rules {
    fn keep_and_rename(&self, name: &mut String) -> bool {
        let stays = !self.exclude.contains(name)
            && (self.include.is_empty() || self.include.contains(name));
        if let Some(new) = self.renames.get(name) {
            name.clone_from(new);
        }
        stays
    }

    fn plan(&self, old: &Schema) -> Result<(Arc<Schema>, Vec<bool>)> {
        let (mut fields, mut stays) = (old.fields().to_vec(), Vec::new());
        fields.retain_mut(|Field { name, .. }| {
            let is_kept = self.keep_and_rename(name);
            stays.push(is_kept);
            is_kept
        });
        Ok((row::with_fields(old, fields)?.into(), stays))
    }
}
