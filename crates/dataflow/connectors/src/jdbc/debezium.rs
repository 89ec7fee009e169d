//! Debezium's JDBC sink: its options, and the rules in which it differs from Confluent's.

use mainstem_plugin::OptionType::{Boolean, Choice, List, String as Text};
use mainstem_plugin::{
    BadRecord, Config, Connector, Direction, Extras, InvalidOption, OptionDef, Trial,
};

use super::class::Class;
use super::config::{self, Settings};
use super::{start, trial};
use crate::columns::Typed;

pub(crate) static CONNECTOR: Connector = Connector {
    class: "io.debezium.connector.jdbc.JdbcSinkConnector",
    alias: "debezium-jdbc-sink",
    readme: include_str!("debezium.md"),
    options: OPTIONS,
    check,
    trial: Some(Trial {
        scope: trial::SCOPE,
        run: |context, sample| Box::pin(trial::run(Class::Debezium, context, sample)),
    }),
    direction: Direction::Sink(|context| Box::pin(start(Class::Debezium, context))),
    ..super::CONFLUENT
};

pub(crate) const EXTRAS: Extras = Extras {
    far_end: Some(mainstem_plugin::FarEnd::Copied(|context| {
        Box::pin(super::copied::open(Class::Debezium, context))
    })),
    row_key: |config, _| super::row_key(Class::Debezium, config),
    applies_transactions: true,
    ..Extras::NONE
};

/// Starts a placeholder for a field of an event's `source`, such as `${source.table}`.
pub(super) const SOURCE: &str = "${source.";

pub(super) const OPTIONS: &[OptionDef] = &[
    config::URL,
    OptionDef::optional("connection.username", Text, "The user of the database."),
    config::PASSWORD,
    OptionDef::optional(
        "connection.pool.*",
        Text,
        "Has no effect: a task uses one connection at a time.",
    ),
    config::PARAMETERS,
    OptionDef::optional(
        "collection.name.format",
        Text,
        "The table; by default `${topic}`, the record's topic with `_` for each dot. `${source.table}` stands for that field of a change event's `source`.",
    ),
    OptionDef::optional(
        "table.name.format",
        Text,
        "The older name of `collection.name.format`.",
    ),
    config::INSERT_MODE,
    OptionDef {
        name: "primary.key.mode",
        ..config::KEY_MODE
    },
    OptionDef {
        name: "primary.key.fields",
        ..config::KEY_FIELDS
    },
    OptionDef::optional(
        "delete.enabled",
        Boolean,
        "A delete event or a null value deletes its row. Otherwise it is skipped. Needs `primary.key.mode=record_key`, and is on by default for upserts with that.",
    ),
    OptionDef::new(
        "truncate.enabled",
        Boolean,
        "false",
        "A truncate event deletes all rows of its table, and the connector has one task. Otherwise the event is skipped.",
    ),
    OptionDef::new(
        "schema.evolution",
        Choice(&["none", "basic"]),
        "none",
        "`basic` creates missing tables, and adds missing columns.",
    ),
    OptionDef::new(
        "quote.identifiers",
        Boolean,
        "false",
        "With `false`, names in PostgreSQL are in lower case.",
    ),
    OptionDef::optional(
        "field.include.list",
        List,
        "The fields that are stored, as `FIELD` or `TOPIC:FIELD`; by default all. The primary key is always stored.",
    ),
    OptionDef::optional(
        "field.exclude.list",
        List,
        "The fields that are left out, in the same form.",
    ),
    OptionDef {
        name: "use.time.zone",
        ..config::TIME_ZONE
    },
    OptionDef::optional(
        "database.time_zone",
        Choice(&["UTC"]),
        "The older name of `use.time.zone`.",
    ),
    config::PLACEHOLDER,
    config::BATCH_SIZE,
    OptionDef::optional(
        "use.reduction.buffer",
        Boolean,
        "Has no effect: a transaction always merges the changes of a key.",
    ),
    OptionDef {
        name: "flush.max.retries",
        ..config::RETRIES
    },
    OptionDef {
        name: "flush.retry.delay.ms",
        ..config::BACKOFF
    },
];

/// Other values would change the names of tables or columns.
#[rustfmt::skip]
const DEFAULTS_ONLY: &[(&str, &str)] = &[
    ("collection.naming.", "io.debezium.sink.naming.DefaultCollectionNamingStrategy"),
    ("table.naming.", "io.debezium.connector.jdbc.naming.DefaultTableNamingStrategy"),
    ("column.naming.", "io.debezium.connector.jdbc.naming.DefaultColumnNamingStrategy"),
    ("collection.table.format", "${table}"),
];

fn check(config: &Config) -> Result<(), InvalidOption> {
    crate::unsupported::refuse(config, DEFAULTS_ONLY)?;
    let settings = Settings::read(Class::Debezium, config)?;
    if !settings.whitelist.is_empty() && !settings.excluded.is_empty() {
        return Err(InvalidOption::new(
            "field.exclude.list",
            "set either this or field.include.list",
        ));
    }
    Ok(())
}

/// Fills in the placeholders of `collection.name.format`.
pub(super) fn table_name(format: &str, topic: &str, event: Typed<'_>) -> Result<String, BadRecord> {
    let format = format.replace("${topic}", &topic.replace('.', "_"));
    let mut parts = format.split(SOURCE);
    let mut name = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (field, rest) = part.split_once('}').unwrap_or((part, ""));
        let value = event
            .field("source")
            .and_then(|source| source.field(field)?.value.as_str());
        // A dot would let the record choose another schema or database.
        let Some(value) = value.filter(|value| !value.contains('.')) else {
            return Err(BadRecord::new(format!(
                "the name of the table needs a text without dots in source.{field}, and the record has none"
            )));
        };
        name.extend([value, rest]);
    }
    Ok(name)
}

/// Refuses the events whose fields aren't a row.
pub(super) fn check_event(event: Typed<'_>) -> Result<(), BadRecord> {
    match event.schema.and_then(|schema| schema.name.as_deref()) {
        Some(name) if name.ends_with("SchemaChangeValue") => Err(BadRecord::new(
            "the record is a schema change event; leave its topic out",
        )),
        Some(name) if name.ends_with("CloudEvents.Envelope") => Err(BadRecord::new(
            "the record is a CloudEvent; write the change events with another converter",
        )),
        _ => Ok(()),
    }
}
