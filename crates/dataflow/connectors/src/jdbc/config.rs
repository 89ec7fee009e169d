//! The options of the JDBC sink.

use mainstem_plugin::OptionType::{Boolean, Choice, Int, List, Password, String as Text};
use mainstem_plugin::{Config, OptionDef, Problem};
use mainstem_sinks::{Action, Dialect};

use super::cells::Placeholder;
use super::url::{self, Url};

pub(super) const OPTIONS: &[OptionDef] = &[
    OptionDef::required(
        url::OPTION,
        Password,
        "`jdbc:postgresql://HOST:PORT/DATABASE` or `jdbc:sqlite:FILE`. It may contain a password, so messages hide it. The API returns it as it was sent.",
    ),
    OptionDef::optional("connection.user", Text, "The user of PostgreSQL."),
    OptionDef::optional("connection.password", Password, "The user's password."),
    OptionDef::optional(
        "connection.*",
        Password,
        "A parameter of the URL, such as `connection.sslmode`.",
    ),
    OptionDef::new(
        "table.name.format",
        Text,
        "${topic}",
        "The table. `${topic}` stands for the record's topic.",
    ),
    OptionDef::new(
        "insert.mode",
        Choice(&["insert", "upsert", "update"]),
        "insert",
        "`upsert` replaces the row with the same key, or adds it. `update` does nothing if the row is missing.",
    ),
    OptionDef::new(
        "pk.mode",
        Choice(&["none", "kafka", "record_key", "record_value"]),
        "none",
        "Where the primary key comes from. `kafka` uses topic, partition and offset.",
    ),
    OptionDef::optional(
        "pk.fields",
        List,
        "The fields of the primary key; by default all. For a key without fields, and for `kafka`, the names of the columns.",
    ),
    OptionDef::new(
        "delete.enabled",
        Boolean,
        "false",
        "A null value deletes its row. Needs `pk.mode=record_key`.",
    ),
    OptionDef::optional(
        "fields.whitelist",
        List,
        "The fields of the value that are stored; by default all. The primary key is always stored.",
    ),
    OptionDef::new("auto.create", Boolean, "false", "Creates missing tables."),
    OptionDef::new("auto.evolve", Boolean, "false", "Adds missing columns."),
    OptionDef::new(
        "quote.sql.identifiers",
        Choice(&["always", "never"]),
        "always",
        "With `never`, names in PostgreSQL are in lower case.",
    ),
    OptionDef::new(
        "db.timezone",
        Choice(&["UTC"]),
        "UTC",
        "The time zone of columns that have none.",
    ),
    OptionDef::new(
        "truncate.enabled",
        Boolean,
        "false",
        "A truncate event of Debezium deletes all rows of its table. The connector then has one task. Confluent's sink doesn't have this option.",
    ),
    OptionDef::new(
        "unavailable.value.placeholder",
        Text,
        "__debezium_unavailable_value",
        "The value that means \"unchanged\" in an upsert or update. It must match the source's option of this name.",
    ),
    OptionDef::optional(
        "batch.size",
        Int(0, i64::MAX),
        "Has no effect: a transaction holds all records that have arrived.",
    ),
    OptionDef::optional(
        "max.retries",
        Int(0, i64::MAX),
        "Has no effect: the task retries until the database is back.",
    ),
    OptionDef::optional(
        "retry.backoff.ms",
        Int(0, i64::MAX),
        "Has no effect: the pause grows with each retry.",
    ),
];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum KeyMode {
    None,
    Kafka,
    RecordKey,
    RecordValue,
}

/// How records become rows.
pub(super) struct Settings {
    pub(super) dialect: Dialect,
    pub(super) table: String,
    pub(super) action: Action,
    pub(super) key_mode: KeyMode,
    pub(super) key_fields: Vec<String>,
    pub(super) whitelist: Vec<String>,
    pub(super) may_delete: bool,
    pub(super) may_truncate: bool,
    pub(super) has_lowercase_names: bool,
    /// `None` if each record adds a row, so there is no value to keep.
    pub(super) placeholder: Option<Placeholder>,
}

impl Settings {
    pub(super) fn read(config: &Config) -> Result<Self, Problem> {
        let list = |name| config.list(name).into_iter().map(str::to_owned).collect();
        let dialect = match Url::read(config)? {
            Url::Postgres(_) => Dialect::Postgres,
            Url::Sqlite(_) => Dialect::Sqlite,
        };
        let action = match config.text("insert.mode") {
            "upsert" => Action::Upsert,
            "update" => Action::Update,
            _ => Action::Insert,
        };
        let key_mode = match config.text("pk.mode") {
            "kafka" => KeyMode::Kafka,
            "record_key" => KeyMode::RecordKey,
            "record_value" => KeyMode::RecordValue,
            _ => KeyMode::None,
        };
        let placeholder = config.text("unavailable.value.placeholder");
        let has_placeholder =
            action != Action::Insert && key_mode != KeyMode::Kafka && !placeholder.is_empty();
        let settings = Self {
            dialect,
            table: config.text("table.name.format").to_owned(),
            action,
            key_mode,
            key_fields: list("pk.fields"),
            whitelist: list("fields.whitelist"),
            may_delete: config.boolean("delete.enabled"),
            may_truncate: config.boolean("truncate.enabled"),
            has_lowercase_names: dialect == Dialect::Postgres
                && config.text("quote.sql.identifiers") == "never",
            placeholder: has_placeholder.then(|| Placeholder::new(placeholder)),
        };
        settings.check().map(|()| settings)
    }

    fn check(&self) -> Result<(), Problem> {
        let (option, message) = match self.key_mode {
            _ if self.table.is_empty() => ("table.name.format", "it can't be empty"),
            KeyMode::None if self.action != Action::Insert => (
                "pk.mode",
                "upserts and updates need a key; use record_key or record_value",
            ),
            KeyMode::Kafka if !matches!(self.key_fields.len(), 0 | 3) => (
                "pk.fields",
                "pk.mode=kafka needs three names: for topic, partition and offset",
            ),
            mode if self.may_delete && mode != KeyMode::RecordKey => {
                ("pk.mode", "delete.enabled=true needs pk.mode=record_key")
            }
            _ => return Ok(()),
        };
        Err(Problem::new(option, message))
    }
}
