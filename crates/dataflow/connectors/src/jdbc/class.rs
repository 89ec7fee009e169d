//! The two Java classes that the sink answers to. The code uses the option names of Confluent's, and this file translates.

use mainstem_plugin::{BadRecord, Config, Error, InvalidOption};

use super::config::OPTIONS;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Class {
    Confluent,
    Debezium,
}

/// Confluent's name of an option, and Debezium's.
const NAMES: &[(&str, &str)] = &[
    ("connection.user", "connection.username"),
    ("table.name.format", "collection.name.format"),
    ("pk.mode", "primary.key.mode"),
    ("pk.fields", "primary.key.fields"),
    ("fields.whitelist", "field.include.list"),
];

/// Options of Debezium's pool. Other `connection.*` options are parameters of the URL.
const POOL: &[&str] = &[
    "connection.pool.",
    "connection.provider",
    "connection.restart.",
];

impl Class {
    /// The configuration in Confluent's options.
    pub(super) fn translate(self, config: &Config) -> Result<Config, InvalidOption> {
        if self == Self::Confluent {
            return Ok(config.clone());
        }
        let mut options = config.with_prefix("");
        options.retain(|name, _| {
            let is_known = super::debezium::OPTIONS.iter().any(|it| it.covers(name));
            is_known && !POOL.iter().any(|prefix| name.starts_with(prefix))
        });
        for &(confluent, debezium) in NAMES {
            let value = options.remove(debezium);
            options.extend(value.map(|value| (confluent.to_owned(), value)));
        }
        let upserts = config.text("insert.mode") == "upsert"
            && config.text("primary.key.mode") == "record_key";
        options
            .entry("delete.enabled".to_owned())
            .or_insert_with(|| upserts.to_string());
        let evolves = (config.text("schema.evolution") == "basic").to_string();
        let quotes = if config.boolean("quote.identifiers") {
            "always"
        } else {
            "never"
        };
        options.insert("auto.create".to_owned(), evolves.clone());
        options.insert("auto.evolve".to_owned(), evolves);
        options.insert("quote.sql.identifiers".to_owned(), quotes.to_owned());
        Config::parse(OPTIONS, &options).map_err(|mut problems| problems.remove(0))
    }

    /// Puts this class's options into a message.
    pub(super) fn reword(self, text: &str) -> String {
        if self == Self::Confluent {
            return text.to_owned();
        }
        let permits = ["auto.create=true", "auto.evolve=true"];
        let permits = permits.map(|permit| (permit, "schema.evolution=basic"));
        let pairs = NAMES.iter().chain(&permits);
        pairs.fold(text.to_owned(), |text, (from, to)| text.replace(from, to))
    }

    pub(super) fn problem(self, problem: &InvalidOption) -> InvalidOption {
        InvalidOption::new(&self.reword(&problem.option), self.reword(&problem.message))
    }

    pub(super) fn refusal(self, cause: &BadRecord) -> BadRecord {
        BadRecord {
            kind: cause.kind,
            cause: self.reword(&cause.cause),
        }
    }

    pub(super) fn failure(self, error: mainstem_sinks::SinkError) -> Error {
        match super::failure(error) {
            Error::Fatal(cause) if self == Self::Debezium => {
                Error::fatal(self.reword(&cause.to_string()))
            }
            other => other,
        }
    }
}
