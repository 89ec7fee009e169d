//! The options, by Debezium's names.

use mainstem_plugin::OptionDef;
use mainstem_plugin::OptionType::{Boolean, Choice, Int, List, Password, String};

use crate::cdc::options;

pub const OPTIONS: &[OptionDef] = &[
    OptionDef::required(
        "topic.prefix",
        String,
        "Topics are named `prefix.schema.table`. The offset is stored under this name, too.",
    ),
    OptionDef::required(
        "database.hostname",
        String,
        "The host of the primary server.",
    )
    .exclusive(),
    OptionDef::new("database.port", Int(1, 65535), "5432", "Its port.").exclusive(),
    OptionDef::required(
        "database.user",
        String,
        "A user with the `REPLICATION` attribute.",
    ),
    OptionDef::optional("database.password", Password, "The user's password."),
    OptionDef::required("database.dbname", String, "The database to capture."),
    OptionDef::optional(
        "database.sslmode",
        Choice(&["disable", "prefer", "require", "verify-ca", "verify-full"]),
        "Whether to use TLS. The default is `verify-full`, and `prefer` for a server on this machine. Only the `verify` modes check the server's certificate.",
    ),
    options::ROOT_CERTIFICATES,
    options::CERTIFICATE,
    options::CERTIFICATE_KEY,
    OptionDef::new(
        "plugin.name",
        Choice(&["pgoutput"]),
        "pgoutput",
        "The output plugin. This one is part of PostgreSQL.",
    ),
    OptionDef::new(
        "slot.name",
        String,
        "debezium",
        "The replication slot. Each connector needs its own.",
    )
    .exclusive(),
    OptionDef::new(
        "slot.failover",
        Boolean,
        "false",
        "Lets standbys keep a copy of the slot, from PostgreSQL 17 on.",
    ),
    OptionDef::new(
        "slot.warning.bytes",
        Int(0, i64::MAX),
        "1073741824",
        "The status warns when the slot holds more WAL than this, or half of `max_slot_wal_keep_size`. Debezium doesn't have this option.",
    ),
    OptionDef::new(
        "slot.hold.bytes",
        Int(0, i64::MAX),
        "0",
        "Above 0, the slot is confirmed only up to the cluster's last recovery point, but holds at most this much more WAL. A restore or a failover then needs no repair. Debezium doesn't have this option.",
    ),
    OptionDef::new(
        "publication.name",
        String,
        "dbz_publication",
        "The publication.",
    ),
    OptionDef::new(
        "publication.autocreate.mode",
        Choice(&["filtered", "all_tables", "no_tables", "disabled"]),
        "filtered",
        "How to create a missing publication. `filtered` also adds new tables that match.",
    ),
    OptionDef::new(
        "publish.via.partition.root",
        Boolean,
        "false",
        "A new publication reports the changes of partitions as those of their parent table.",
    ),
    OptionDef::optional(
        "replica.identity.autoset.values",
        List,
        "Replica identities to set, also on later tables, as `pattern:FULL`, `pattern:DEFAULT` or `pattern:INDEX name`.",
    ),
    OptionDef::optional(
        "schema.include.list",
        List,
        "Regular expressions for the schemas to capture. They match the whole name, ignoring case.",
    ),
    OptionDef::optional(
        "schema.exclude.list",
        List,
        "The schemas to leave out, instead of an include list.",
    ),
    options::TABLE_INCLUDE,
    options::TABLE_EXCLUDE,
    options::COLUMN_INCLUDE,
    options::COLUMN_EXCLUDE,
    options::KEY_COLUMNS,
    OptionDef::new(
        "snapshot.mode",
        Choice(&[
            "initial",
            "initial_only",
            "no_data",
            "never",
            "when_needed",
            "always",
        ]),
        "initial",
        "When to copy the existing rows.",
    ),
    options::SNAPSHOT_TABLES,
    options::ABANDONED,
    options::SKIPPED,
    options::DRIFT_IGNORED,
    options::TOMBSTONES,
    OptionDef::new(
        "unavailable.value.placeholder",
        String,
        "__debezium_unavailable_value",
        "Stands for a large value that an update didn't change.",
    ),
    OptionDef::new(
        "decimal.handling.mode",
        Choice(&["precise", "double", "string"]),
        "precise",
        "The form of `numeric` and `money`.",
    ),
    OptionDef::new(
        "money.fraction.digits",
        Int(0, 10),
        "2",
        "The scale of `money`.",
    ),
    OptionDef::new(
        "time.precision.mode",
        Choice(&["adaptive", "adaptive_time_microseconds", "connect"]),
        "adaptive",
        "The form of dates and times. `connect` uses Kafka Connect's types, which drop microseconds.",
    ),
    OptionDef::new(
        "interval.handling.mode",
        Choice(&["numeric", "string"]),
        "numeric",
        "Microseconds, with 30.4375 days per month, or ISO 8601.",
    ),
    OptionDef::new(
        "binary.handling.mode",
        Choice(&["bytes", "base64", "base64-url-safe", "hex"]),
        "bytes",
        "The form of `bytea`.",
    ),
    OptionDef::new(
        "hstore.handling.mode",
        Choice(&["json", "map"]),
        "json",
        "The form of `hstore`.",
    ),
    OptionDef::new(
        "include.unknown.datatypes",
        Boolean,
        "true",
        "Columns of unknown types hold their text as bytes. Otherwise they are left out, with a warning.",
    ),
    OptionDef::new(
        "types.mode",
        Choice(&["debezium", "exact"]),
        "debezium",
        "With `exact`, an `interval` is ISO 8601, and a bit string, a `timetz`, a geometric type and every unknown type are their text.",
    ),
    options::SCHEMA_NAMES,
    options::FIELD_NAMES,
    options::DELIMITER,
    options::DEFAULT_SCHEMA,
    options::TABLES_TOPIC,
    options::UNFIT_VALUES,
    options::HEARTBEAT_INTERVAL,
    options::HEARTBEAT_QUERY,
    options::HEARTBEAT_PREFIX,
    options::SIGNAL_TABLE,
    options::CHUNK_SIZE,
    options::WATERMARKS,
];

/// PostgreSQL's additions to [`options::UNSUPPORTED`].
pub const UNSUPPORTED: &[(&str, &str)] = &[
    ("message.prefix.include.list", ""),
    ("database.sslpassword", ""),
    ("database.sslfactory", ""),
    ("slot.stream.params", ""),
    ("slot.drop.on.stop", "false"),
    ("flush.lsn.source", "true"),
    ("lsn.flush.mode", "connector"),
    (
        "topic.naming.strategy",
        "io.debezium.schema.SchemaTopicNamingStrategy",
    ),
];
