//! The options, by Debezium's names.

use mainstem_plugin::OptionDef;
use mainstem_plugin::OptionType::{Boolean, Choice, Int, List, Password, String};

use crate::cdc::options as shared;

pub const OPTIONS: &[OptionDef] = &[
    OptionDef::required(
        "topic.prefix",
        String,
        "Topics are named `prefix.database.table`. The offset is stored under this name, too.",
    ),
    OptionDef::required("database.hostname", String, "The host of the server.").exclusive(),
    OptionDef::new("database.port", Int(1, 65535), "3306", "Its port.").exclusive(),
    OptionDef::required(
        "database.user",
        String,
        "A user who may read the tables and the binlog.",
    ),
    OptionDef::optional("database.password", Password, "The user's password."),
    OptionDef::optional("database.server.id",
        Int(1, u32::MAX as i64),
        "The connector's id as a replica. No server and no other connector may have it. The default is a random one.",
    )
    .exclusive(),
    OptionDef::optional(
        "database.ssl.mode",
        Choice(&[
            "disabled",
            "preferred",
            "required",
            "verify_ca",
            "verify_identity",
            "disable",
            "trust",
            "verify-ca",
            "verify-full",
        ]),
        "The TLS mode, by its MySQL or MariaDB name. The default is `verify_identity`, and `preferred` for a server on this machine. Only the `verify` modes check the server's certificate.",
    ),
    shared::ROOT_CERTIFICATES,
    shared::CERTIFICATE,
    shared::CERTIFICATE_KEY,
    OptionDef::new(
        "database.query.timeout.ms",
        Int(0, i32::MAX as i64),
        "600000",
        "How long to wait for a result, or for the next batch of a snapshot; 0 means no limit.",
    ),
    OptionDef::optional(
        "database.include.list",
        List,
        "Regular expressions for the databases to capture. In the other lists, `schema` stands for the database.",
    ),
    OptionDef::optional(
        "database.exclude.list",
        List,
        "The databases to leave out, instead of an include list.",
    ),
    shared::TABLE_INCLUDE,
    shared::TABLE_EXCLUDE,
    shared::COLUMN_INCLUDE,
    shared::COLUMN_EXCLUDE,
    shared::KEY_COLUMNS,
    OptionDef::new(
        "snapshot.mode",
        Choice(&[
            "initial",
            "initial_only",
            "no_data",
            "schema_only",
            "when_needed",
            "always",
            "recovery",
            "schema_only_recovery",
        ]),
        "initial",
        "When to copy the existing rows.",
    ),
    shared::SNAPSHOT_TABLES,
    shared::ABANDONED,
    OptionDef::new(
        "snapshot.locking.mode",
        Choice(&["minimal", "minimal_percona", "extended", "none"]),
        "minimal",
        "How long a snapshot blocks writes to its tables.",
    ),
    OptionDef::new(
        "snapshot.lock.timeout.ms",
        Int(1, i32::MAX as i64),
        "10000",
        "How long a snapshot tries to get a lock. Then the status names the cause, and the task tries again.",
    ),
    shared::SIGNAL_TABLE,
    shared::CHUNK_SIZE,
    shared::WATERMARKS,
    shared::SKIPPED,
    shared::DRIFT_IGNORED,
    shared::TOMBSTONES,
    OptionDef::new(
        "include.schema.changes",
        Boolean,
        "true",
        "Schema changes go to the topic that `topic.prefix` names.",
    ),
    OptionDef::new(
        "schema.history.internal.store.only.captured.tables.ddl",
        Boolean,
        "false",
        "That topic leaves out the uncaptured tables of the captured databases.",
    ),
    OptionDef::optional(
        "schema.history.internal.kafka.topic",
        String,
        "Has no effect: table definitions are stored with the offset.",
    ),
    OptionDef::optional(
        "schema.history.internal.kafka.bootstrap.servers",
        String,
        "Has no effect either.",
    ),
    OptionDef::new(
        "include.query",
        Boolean,
        "false",
        "`source.query` has the statement, with the values of excluded columns. Only on MySQL, with `binlog_rows_query_log_events=ON`.",
    ),
    OptionDef::new(
        "decimal.handling.mode",
        Choice(&["precise", "double", "string"]),
        "precise",
        "The form of `DECIMAL`.",
    ),
    OptionDef::new(
        "bigint.unsigned.handling.mode",
        Choice(&["long", "precise"]),
        "long",
        "The form of `BIGINT UNSIGNED`. Only `precise` holds values from 2^63 on.",
    ),
    OptionDef::new(
        "time.precision.mode",
        Choice(&[
            "adaptive_time_microseconds",
            "connect",
            "isostring",
            "microseconds",
            "nanoseconds",
        ]),
        "adaptive_time_microseconds",
        "The form of dates and times. `connect` uses Kafka Connect's types, which drop microseconds.",
    ),
    OptionDef::new(
        "types.mode",
        Choice(&["debezium", "exact"]),
        "debezium",
        "With `exact`, the schema of a `TIME` tells Mainstem's sinks that it can exceed a day.",
    ),
    OptionDef::new(
        "enable.time.adjuster",
        Boolean,
        "false",
        "Years below 100 become years from 1970 to 2069.",
    ),
    OptionDef::new(
        "binary.handling.mode",
        Choice(&["bytes", "base64", "base64-url-safe", "hex"]),
        "bytes",
        "The form of `BINARY`, `VARBINARY` and `BLOB`.",
    ),
    OptionDef::new(
        "event.converting.failure.handling.mode",
        Choice(&["fail", "warn", "skip"]),
        "warn",
        "What happens if a field can't hold its value.",
    ),
    shared::SCHEMA_NAMES,
    shared::FIELD_NAMES,
    shared::DELIMITER,
    shared::DEFAULT_SCHEMA,
    shared::TABLES_TOPIC,
    shared::HEARTBEAT_INTERVAL,
    shared::HEARTBEAT_QUERY,
    shared::HEARTBEAT_PREFIX,
];

/// Prefixes of Debezium's options that we lack and can't ignore, each with the one value that is harmless.
pub const UNSUPPORTED: &[(&str, &str)] = &[
    ("database.ssl.keystore", ""),
    ("database.ssl.truststore", ""),
    ("gtid.source.includes", ""),
    ("gtid.source.excludes", ""),
    ("gtid.ignore.on.recovery", "false"),
    ("table.ignore.builtin", "true"),
    (
        "topic.naming.strategy",
        "io.debezium.schema.DefaultTopicNamingStrategy",
    ),
];
