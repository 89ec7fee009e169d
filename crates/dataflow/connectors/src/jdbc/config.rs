//! The options of the JDBC sink.

use mainstem_plugin::OptionType::{Boolean, Choice, Int, List, Password, String as Text};
use mainstem_plugin::{Config, InvalidOption, OptionDef};
use mainstem_sinks::{Action, AllowedDdl, DatabaseDialect};

use super::class::Class;
use super::url::{self, Url};
use crate::columns::Placeholder;

pub(super) const OPTIONS: &[OptionDef] = &[
    URL,
    OptionDef::optional("connection.user", Text, "The user of the database."),
    PASSWORD,
    PARAMETERS,
    OptionDef::new(
        "table.name.format",
        Text,
        "${topic}",
        "The table. `${topic}` stands for the record's topic.",
    ),
    INSERT_MODE,
    KEY_MODE,
    KEY_FIELDS,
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
        "auto.widen",
        Boolean,
        "false",
        "Widens a column that can't hold every value of its field, such as `INT` to `BIGINT`, and adds a column for the text of a value that the database lacks. Confluent's sink doesn't have this option.",
    ),
    OptionDef::new(
        "table.errors.tolerance",
        Choice(&["none", "all"]),
        "none",
        "With `all`, the rows for a table that refuses every write count as bad records, and the other tables continue. Confluent's sink doesn't have this option.",
    ),
    OptionDef::new(
        "quote.sql.identifiers",
        Choice(&["always", "never"]),
        "always",
        "With `never`, names in PostgreSQL are in lower case.",
    ),
    TIME_ZONE,
    OptionDef::new(
        "truncate.enabled",
        Boolean,
        "false",
        "A truncate event of Debezium deletes all rows of its table. The connector then has one task. Confluent's sink doesn't have this option.",
    ),
    PLACEHOLDER,
    BATCH_SIZE,
    RETRIES,
    BACKOFF,
];

// Debezium's class has these, too.
pub(super) const URL: OptionDef = OptionDef::required(
    url::OPTION,
    Password,
    "`jdbc:postgresql://HOST:PORT/DATABASE`, the same with `mysql` or `mariadb`, or `jdbc:sqlite:FILE`. It may contain a password, so messages hide it. The API returns it as it was sent.",
);
pub(super) const PASSWORD: OptionDef =
    OptionDef::optional("connection.password", Password, "The user's password.");
pub(super) const PARAMETERS: OptionDef = OptionDef::optional(
    "connection.*",
    Password,
    "A parameter of the URL, such as `connection.sslmode`.",
);
pub(super) const INSERT_MODE: OptionDef = OptionDef::new(
    "insert.mode",
    Choice(&["insert", "upsert", "update"]),
    "insert",
    "`upsert` replaces the row with the same key, or adds it. `update` does nothing if the row is missing.",
);
pub(super) const KEY_MODE: OptionDef = OptionDef::new(
    "pk.mode",
    Choice(&["none", "kafka", "record_key", "record_value"]),
    "none",
    "Where the primary key comes from. `kafka` uses topic, partition and offset.",
);
pub(super) const KEY_FIELDS: OptionDef = OptionDef::optional(
    "pk.fields",
    List,
    "The fields of the primary key; by default all. For a key without fields, and for `kafka`, the names of the columns.",
);
pub(super) const TIME_ZONE: OptionDef = OptionDef::new(
    "db.timezone",
    Choice(&["UTC"]),
    "UTC",
    "The time zone of columns that have none.",
);
pub(super) const PLACEHOLDER: OptionDef = OptionDef::new(
    "unavailable.value.placeholder",
    Text,
    "__debezium_unavailable_value",
    "The value that means \"unchanged\" in an upsert or update. It must match the source's option of this name.",
);
pub(super) const BATCH_SIZE: OptionDef = OptionDef::optional(
    "batch.size",
    Int(0, i64::MAX),
    "Has no effect: a transaction holds all records that have arrived.",
);
pub(super) const RETRIES: OptionDef = OptionDef::optional(
    "max.retries",
    Int(0, i64::MAX),
    "Has no effect: the task retries until the database is back.",
);
pub(super) const BACKOFF: OptionDef = OptionDef::optional(
    "retry.backoff.ms",
    Int(0, i64::MAX),
    "Has no effect: the pause grows with each retry.",
);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum KeyMode {
    None,
    Kafka,
    RecordKey,
    RecordValue,
}

/// How records become rows.
pub(super) struct Settings {
    pub(super) class: Class,
    pub(super) permits: AllowedDdl,
    pub(super) dialect: DatabaseDialect,
    pub(super) table: String,
    pub(super) action: Action,
    pub(super) key_mode: KeyMode,
    pub(super) key_fields: Vec<String>,
    pub(super) whitelist: Vec<String>,
    pub(super) excluded: Vec<String>,
    pub(super) may_delete: bool,
    pub(super) may_truncate: bool,
    pub(super) has_lowercase_names: bool,
    /// `None` if each record adds a row, so there is no value to keep.
    pub(super) placeholder: Option<Placeholder>,
}

impl Settings {
    pub(super) fn read(class: Class, written: &Config) -> Result<Self, InvalidOption> {
        let config = &class.translate(written)?;
        let excluded = match class {
            Class::Confluent => Vec::new(),
            Class::Debezium => written.list("field.exclude.list"),
        };
        let list = |name| config.list(name).into_iter().map(str::to_owned).collect();
        let dialect = match Url::read(config)? {
            Url::Postgres(_) => DatabaseDialect::Postgres,
            Url::Mysql(_) => DatabaseDialect::Mysql,
            Url::Sqlite(_) => DatabaseDialect::Sqlite,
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
            class,
            permits: AllowedDdl {
                may_create: config.boolean("auto.create"),
                may_add_columns: config.boolean("auto.evolve"),
                may_widen_types: config.boolean("auto.widen"),
                may_skip_tables: config.text("table.errors.tolerance") == "all",
            },
            dialect,
            table: config.text("table.name.format").to_owned(),
            action,
            key_mode,
            key_fields: list("pk.fields"),
            whitelist: list("fields.whitelist"),
            excluded: excluded.into_iter().map(str::to_owned).collect(),
            may_delete: config.boolean("delete.enabled"),
            may_truncate: config.boolean("truncate.enabled"),
            has_lowercase_names: dialect == DatabaseDialect::Postgres
                && config.text("quote.sql.identifiers") == "never",
            placeholder: has_placeholder.then(|| Placeholder::new(placeholder)),
        };
        settings.check().map(|()| settings)
    }

    /// True if a field of the value is stored.
    pub(super) fn is_listed(&self, topic: &str, field: &str) -> bool {
        let is_named = |entry: &String| {
            entry == field
                || (self.class == Class::Debezium && entry.split_once(':') == Some((topic, field)))
        };
        (self.whitelist.is_empty() || self.whitelist.iter().any(is_named))
            && !self.excluded.iter().any(is_named)
    }

    fn check(&self) -> Result<(), InvalidOption> {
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
        Err(self.class.problem(&InvalidOption::new(option, message)))
    }
}
