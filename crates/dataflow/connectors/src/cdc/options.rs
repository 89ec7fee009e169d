//! The options that both sources have, by Debezium's names. Each source lists all of them in its own table.

use mainstem_plugin::OptionDef;
use mainstem_plugin::OptionType::{Boolean, Choice, Int, List, String};

pub const ROOT_CERTIFICATES: OptionDef = OptionDef::optional(
    "database.sslrootcert",
    String,
    "A PEM file with CA certificates that replace Mozilla's root store.",
);
pub const CERTIFICATE: OptionDef = OptionDef::optional(
    "database.sslcert",
    String,
    "A PEM file with the client's certificate.",
);
pub const CERTIFICATE_KEY: OptionDef = OptionDef::optional(
    "database.sslkey",
    String,
    "A PEM file with its unencrypted key.",
);
pub const DRIFT_IGNORED: OptionDef = OptionDef::optional(
    "drift.ignore.list",
    List,
    "Regular expressions for the tables that get no data drift warning. Debezium doesn't have this option.",
);
pub const KEY_COLUMNS: OptionDef = OptionDef::optional(
    "message.key.columns",
    String,
    "Keys other than the primary key, as `schema.table:a,b;schema.other:c`. All names are regular expressions.",
);
pub const TABLE_INCLUDE: OptionDef = OptionDef::optional(
    "table.include.list",
    List,
    "Regular expressions for the tables to capture. They match all of `schema.table`, ignoring case.",
);
pub const TABLE_EXCLUDE: OptionDef = OptionDef::optional(
    "table.exclude.list",
    List,
    "The tables to leave out, instead of an include list.",
);
pub const COLUMN_INCLUDE: OptionDef = OptionDef::optional(
    "column.include.list",
    List,
    "Regular expressions for the columns to capture. They match all of `schema.table.column`, ignoring case.",
);
pub const COLUMN_EXCLUDE: OptionDef = OptionDef::optional(
    "column.exclude.list",
    List,
    "The columns to leave out, instead of an include list.",
);
pub const SNAPSHOT_TABLES: OptionDef = OptionDef::optional(
    "snapshot.include.collection.list",
    List,
    "Regular expressions for the captured tables to copy. The default is all.",
);
pub const ABANDONED: OptionDef = OptionDef::optional(
    "snapshot.abandon.position",
    String,
    "Allows one new snapshot if the connector can't continue at this position, which its error names. Debezium doesn't have this option.",
);
pub const SKIPPED: OptionDef = OptionDef::new(
    "skipped.operations",
    List,
    "t",
    "Events to leave out: `c`, `u`, `d`, `t` (truncate), or `none`.",
);
pub const TOMBSTONES: OptionDef = OptionDef::new(
    "tombstones.on.delete",
    Boolean,
    "true",
    "A tombstone follows each delete, so compaction can remove the key.",
);
pub const SCHEMA_NAMES: OptionDef = OptionDef::new(
    "schema.name.adjustment.mode",
    Choice(&["none", "avro"]),
    "none",
    "`avro` replaces characters that Avro forbids in schema names with `_`.",
);
pub const FIELD_NAMES: OptionDef = OptionDef::new(
    "field.name.adjustment.mode",
    Choice(&["none", "avro"]),
    "none",
    "The same for field names.",
);
pub const DELIMITER: OptionDef = OptionDef::new(
    "topic.delimiter",
    String,
    ".",
    "Separates the parts of a topic name.",
);
pub const DEFAULT_SCHEMA: OptionDef = OptionDef::optional(
    "topic.default.schema",
    String,
    "The tables of this schema get the topic `prefix.table`. Debezium doesn't have this option.",
);
pub const TABLES_TOPIC: OptionDef = OptionDef::optional(
    "tables.topic",
    String,
    "A compacted topic that lists each table's columns. If set, empty tables get a topic too, and tables without a key get a hidden one. Debezium doesn't have this option.",
);
pub const UNFIT_VALUES: OptionDef = OptionDef::new(
    "unfit.values",
    Choice(&["replace", "text"]),
    "replace",
    "With `text`, a value that its field can't hold, such as NaN in a decimal, is the database's text. That needs `schemas.compact` for both converters. Debezium doesn't have this option.",
);
pub const HEARTBEAT_INTERVAL: OptionDef = OptionDef::new(
    "heartbeat.interval.ms",
    Int(0, i32::MAX as i64),
    "0",
    "How often to write a heartbeat record; 0 is never. The offset advances without them.",
);
pub const HEARTBEAT_QUERY: OptionDef = OptionDef::optional(
    "heartbeat.action.query",
    String,
    "A statement to run with each heartbeat.",
);
pub const HEARTBEAT_PREFIX: OptionDef = OptionDef::new(
    "topic.heartbeat.prefix",
    String,
    "__debezium-heartbeat",
    "Heartbeats go to a topic with this name, followed by `topic.prefix`.",
);
pub const SIGNAL_TABLE: OptionDef = OptionDef::optional(
    "signal.data.collection",
    String,
    "The table whose new rows start and stop incremental snapshots, as `schema.table`.",
);
pub const CHUNK_SIZE: OptionDef = OptionDef::new(
    "incremental.snapshot.chunk.size",
    Int(0, i64::MAX),
    "1024",
    "The rows per chunk of an incremental snapshot. A chunk has at most 16,384 rows or 16 MiB.",
);
pub const WATERMARKS: OptionDef = OptionDef::new(
    "incremental.snapshot.watermarking.strategy",
    Choice(&["insert_insert", "insert_delete"]),
    "insert_insert",
    "Each chunk adds two rows to the signal table. `insert_delete` removes them again.",
);

/// Prefixes of Debezium's options that we lack and can't ignore, each with the one value that is harmless.
pub const UNSUPPORTED: &[(&str, &str)] = &[
    ("column.mask.", ""),
    ("column.truncate.", ""),
    ("column.propagate.", ""),
    ("datatype.propagate.", ""),
    ("converters", ""),
    ("post.processors", ""),
    ("signal.kafka.topic", ""),
    ("snapshot.select.statement.overrides", ""),
    ("database.initial.statements", ""),
    ("provide.transaction.metadata", "false"),
    ("skip.messages.without.change", "false"),
    ("include.schema.comments", "false"),
];
