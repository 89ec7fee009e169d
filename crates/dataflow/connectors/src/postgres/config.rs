//! The options, by Debezium's names.

use mainstem_plugin::OptionDef;
use mainstem_plugin::OptionType::{Boolean, Choice, Int, List, Password, String};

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
    OptionDef::optional("database.password", Password, "The password of the user."),
    OptionDef::required("database.dbname", String, "The database to capture."),
    OptionDef::new(
        "database.sslmode",
        Choice(&["disable", "prefer", "require", "verify-ca", "verify-full"]),
        "prefer",
        "Whether to use TLS. Only the `verify` modes check the server's certificate.",
    ),
    OptionDef::optional(
        "database.sslrootcert",
        String,
        "A PEM file with the certificates to trust, instead of Mozilla's roots.",
    ),
    OptionDef::optional(
        "database.sslcert",
        String,
        "A PEM file with the client's certificate.",
    ),
    OptionDef::optional(
        "database.sslkey",
        String,
        "A PEM file with its unencrypted key.",
    ),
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
        "slot.warning.bytes",
        Int(0, i64::MAX),
        "1073741824",
        "The status warns when the slot holds more WAL than this, or half of `max_slot_wal_keep_size`. Debezium doesn't have this option.",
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
        "Replica identities to set at the start, as `pattern:FULL`, `pattern:DEFAULT` or `pattern:INDEX name`.",
    ),
    OptionDef::optional(
        "schema.include.list",
        List,
        "Regular expressions for the schemas to capture. One must match all of `schema`, in any case.",
    ),
    OptionDef::optional(
        "schema.exclude.list",
        List,
        "The schemas to leave out, instead of an include list.",
    ),
    OptionDef::optional(
        "table.include.list",
        List,
        "Regular expressions for the tables to capture. One must match all of `schema.table`, in any case.",
    ),
    OptionDef::optional(
        "table.exclude.list",
        List,
        "The tables to leave out, instead of an include list.",
    ),
    OptionDef::optional(
        "column.include.list",
        List,
        "Regular expressions for the columns to capture. One must match all of `schema.table.column`, in any case.",
    ),
    OptionDef::optional(
        "column.exclude.list",
        List,
        "The columns to leave out, instead of an include list.",
    ),
    OptionDef::optional(
        "message.key.columns",
        String,
        "Keys other than the primary key, as `schema.table:a,b;schema.other:c`. All names are regular expressions.",
    ),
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
    OptionDef::optional(
        "snapshot.include.collection.list",
        List,
        "Regular expressions for the captured tables to copy. The default is all.",
    ),
    OptionDef::new(
        "skipped.operations",
        List,
        "t",
        "Events to leave out: `c`, `u`, `d`, `t` (truncate), or `none`.",
    ),
    OptionDef::optional(
        "drift.ignore.list",
        List,
        "Regular expressions for the tables whose copies may differ without a warning. Debezium doesn't have this option.",
    ),
    OptionDef::new(
        "tombstones.on.delete",
        Boolean,
        "true",
        "A tombstone follows each delete, so compaction can remove the key.",
    ),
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
        "false",
        "Columns of unknown types hold their text as bytes. Otherwise they are left out, with a warning.",
    ),
    OptionDef::new(
        "schema.name.adjustment.mode",
        Choice(&["none", "avro"]),
        "none",
        "`avro` replaces characters that Avro forbids in the names of schemas with `_`.",
    ),
    OptionDef::new(
        "field.name.adjustment.mode",
        Choice(&["none", "avro"]),
        "none",
        "The same for the names of fields.",
    ),
    OptionDef::new(
        "topic.delimiter",
        String,
        ".",
        "Separates the parts of a topic name.",
    ),
    OptionDef::new(
        "heartbeat.interval.ms",
        Int(0, i32::MAX as i64),
        "0",
        "How often to write a heartbeat record; 0 is never. The slot advances without them, too.",
    ),
    OptionDef::optional(
        "heartbeat.action.query",
        String,
        "A statement to run with each heartbeat.",
    ),
    OptionDef::new(
        "topic.heartbeat.prefix",
        String,
        "__debezium-heartbeat",
        "Heartbeats go to a topic with this name, followed by `topic.prefix`.",
    ),
];

/// Prefixes of Debezium's options that we lack and can't ignore, each with the one value that is harmless.
pub const UNSUPPORTED: &[(&str, &str)] = &[
    ("column.mask.", ""),
    ("column.truncate.", ""),
    ("column.propagate.", ""),
    ("datatype.propagate.", ""),
    ("converters", ""),
    ("post.processors", ""),
    ("signal.data.collection", ""),
    ("signal.kafka.topic", ""),
    ("snapshot.select.statement.overrides", ""),
    ("message.prefix.include.list", ""),
    ("database.initial.statements", ""),
    ("database.sslpassword", ""),
    ("database.sslfactory", ""),
    ("slot.stream.params", ""),
    ("slot.drop.on.stop", "false"),
    ("slot.failover", "false"),
    ("flush.lsn.source", "true"),
    ("lsn.flush.mode", "connector"),
    ("provide.transaction.metadata", "false"),
    ("skip.messages.without.change", "false"),
    ("include.schema.comments", "false"),
    (
        "topic.naming.strategy",
        "io.debezium.schema.SchemaTopicNamingStrategy",
    ),
];
