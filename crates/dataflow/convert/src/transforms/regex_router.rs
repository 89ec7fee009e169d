//! Renames topics by a regular expression, which runs once per topic.

use std::collections::BTreeMap;
use std::sync::Arc;

use mainstem_plugin::{Config, InvalidOption, OptionDef, OptionType, Part, Plugin, Transform};

use super::{Built, change};
use crate::java::Replacement;
use crate::limits::{CACHE_ENTRIES_MAX, TOPIC_BYTES_MAX};

pub const PLUGIN: Plugin<dyn Transform> = Plugin {
    class: "org.apache.kafka.connect.transforms.RegexRouter",
    summary: "Renames the topics that match a regular expression.",
    has_parts: false,
    options: &[
        OptionDef::required(
            "regex",
            OptionType::String,
            "A regex for the whole topic name.",
        ),
        OptionDef::required(
            "replacement",
            OptionType::String,
            "The new name. `$1` is the first group.",
        ),
    ],
    new,
};

pub struct Routes {
    rule: Replacement,
    known: BTreeMap<String, Option<Arc<str>>>,
}

fn new(config: &Config, _: Part) -> Built {
    let mut routes = Routes::new(config, "regex", "replacement")?;
    change(move |record| {
        if let Some(topic) = routes.get(&record.topic) {
            record.topic = topic;
        }
        Ok(())
    })
}

impl Routes {
    /// Takes the names of the two options.
    pub fn new(config: &Config, pattern: &str, replacement: &str) -> Result<Self, InvalidOption> {
        Ok(Self {
            rule: Replacement::new(config, pattern, replacement)?,
            known: BTreeMap::new(),
        })
    }

    /// `None` if the name doesn't match.
    pub fn get(&mut self, name: &str) -> Option<Arc<str>> {
        if let Some(route) = self.known.get(name) {
            return route.clone();
        }
        if self.known.len() >= CACHE_ENTRIES_MAX {
            self.known.clear();
        }
        let route = self.rule.apply(name).map(Arc::from);
        if name.len() <= TOPIC_BYTES_MAX {
            self.known.insert(name.to_owned(), route.clone());
        }
        route
    }
}
