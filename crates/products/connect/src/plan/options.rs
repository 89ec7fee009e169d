//! The options that the runtime reads for every connector.

use mainstem_plugin::OptionDef;
use mainstem_plugin::OptionType::{Boolean, Choice, Int, List, String};

const JSON: &str = "org.apache.kafka.connect.json.JsonConverter";
const INT32_MAX: i64 = 0x7fff_ffff;
const INT16_MAX: i64 = 0x7fff;

/// Marks a connector that the nodes keep. See [`crate::DeclaredConnectors`].
pub(crate) const KEPT_AT: &str = "mainstem.kept.at";
/// In a kept connector, this option has the text of a topic's property. Its author may be no admin, so it's never resolved.
pub const KEPT_PARTITION_BY: &str = "iceberg.tables.default-partition-by";

/// The same for a connector that a SQL statement declares.
pub(crate) const SQL_AT: &str = "mainstem.sql.at";
/// With this option, a task only removes its offsets, and what it has created in the other system.
pub const SQL_DISCARD: &str = "mainstem.sql.discard";
/// During a `REBUILD`: the topic whose table the task repairs, or `*` for all.
pub(crate) const SQL_REBUILD: &str = "mainstem.sql.rebuild";
/// The connector that writes the topics of a sink.
pub(crate) const SQL_SOURCE: &str = "mainstem.sql.source";
pub(crate) const AUTO_REPAIR: &str = "drift.repair.enabled";

pub(crate) const RECONCILE_INTERVAL: &str = "reconcile.interval.ms";

/// For all connectors.
pub(crate) const COMMON: &[OptionDef] = &[
    OptionDef::required(
        "name",
        String,
        "The name of the connector. It is unique in the cluster.",
    ),
    OptionDef::required(
        "connector.class",
        String,
        "The class, with or without its package, or a short name such as `jdbc-sink`.",
    ),
    OptionDef::new(
        "tasks.max",
        Int(1, INT32_MAX),
        "1",
        "The highest number of tasks. A connector gets at most 64.",
    ),
    OptionDef::new(
        "key.converter",
        String,
        JSON,
        "The converter for keys. Its options start with `key.converter.`.",
    ),
    OptionDef::new(
        "value.converter",
        String,
        JSON,
        "The converter for values. Its options start with `value.converter.`.",
    ),
    OptionDef::new(
        "header.converter",
        String,
        "org.apache.kafka.connect.storage.SimpleHeaderConverter",
        "The converter for headers.",
    ),
    OptionDef::new(
        "transforms",
        List,
        "",
        "Names for the transforms, in order. The options of each start with `transforms.NAME.`.",
    ),
    OptionDef::new(
        "predicates",
        List,
        "",
        "Names for the predicates. The options of each start with `predicates.NAME.`.",
    ),
    OptionDef::optional(
        RECONCILE_INTERVAL,
        Int(1000, i64::MAX),
        "Compares the connector's topics with its external system on a schedule, with this many milliseconds between two runs.",
    ),
    OptionDef::optional(
        "mainstem.sql.*",
        String,
        "The workers set these on the connector of a SQL statement, and delete it with its definition. Leave them out when you copy the configuration.",
    ),
];

/// What happens after an error.
pub(crate) const ERRORS: &[OptionDef] = &[
    OptionDef::new(
        "errors.tolerance",
        Choice(&["none", "all"]),
        "none",
        "With `none`, a bad record fails the task. With `all`, it becomes a dead letter.",
    ),
    OptionDef::new(
        "errors.retry.timeout",
        Int(-1, i64::MAX),
        "-1",
        "How many milliseconds a task retries without progress before it fails. With -1 or 0, it never gives up.",
    ),
    OptionDef::new(
        "errors.retry.delay.max.ms",
        Int(0, i64::MAX),
        "5000",
        "The longest pause between two retries.",
    ),
    OptionDef::new(
        "errors.log.enable",
        Boolean,
        "false",
        "Log each bad record's origin and cause.",
    ),
    OptionDef::new(
        "errors.log.include.messages",
        Boolean,
        "false",
        "Log the start of its value, too.",
    ),
    OptionDef::optional(
        "errors.deadletterqueue.topic.name",
        String,
        "The topic for dead letters. By default `connect-dlq.NAME`. If it's empty, bad records are only counted.",
    ),
    OptionDef::new(
        "errors.deadletterqueue.topic.replication.factor",
        Int(-1, INT16_MAX),
        "-1",
        "Replicas of that topic. -1 is the cluster's default.",
    ),
    OptionDef::new(
        "errors.deadletterqueue.context.headers.enable",
        Boolean,
        "true",
        "Add the origin and the cause to dead letters, as headers. `redrive` needs them.",
    ),
];

pub(crate) const SINK: &[OptionDef] = &[
    OptionDef::new(
        "topics",
        List,
        "",
        "The topics to read. The sink waits for those that don't exist yet.",
    ),
    OptionDef::new(
        "topics.regex",
        String,
        "",
        "Read all topics whose whole name matches this pattern instead.",
    ),
    OptionDef::new(
        "consumer.override.auto.offset.reset",
        Choice(&["earliest", "latest"]),
        "earliest",
        "Where to start in a partition without a position.",
    ),
    OptionDef::optional(
        "consumer.override.group.id",
        String,
        "The consumer group that has the sink's offsets. By default `connect-NAME`.",
    ),
    OptionDef::optional(
        KEPT_AT,
        Int(0, i64::MAX),
        "The nodes set this on the sink of a topic with `mainstem.table`, and delete the sink with that property. Leave it out when you copy the configuration.",
    ),
];

pub(crate) const SOURCE: &[OptionDef] = &[
    OptionDef::new(
        AUTO_REPAIR,
        Boolean,
        "true",
        "A source that captures a database repairs a topic by itself when it may differ from its table.",
    ),
    OptionDef::new(
        "exactly.once.support",
        Choice(&["requested", "required"]),
        "requested",
        "With `required`, a source that isn't exactly once is refused.",
    ),
    OptionDef::new(
        "transaction.boundary",
        Choice(&["poll", "interval"]),
        "poll",
        "Both mean the same: a transaction holds whole polls, for at most 100 ms.",
    ),
    OptionDef::new(
        "topic.creation.default.partitions",
        Int(-1, INT32_MAX),
        "-1",
        "Partitions of new topics. -1 is the cluster's default.",
    ),
    OptionDef::new(
        "topic.creation.default.replication.factor",
        Int(-1, INT16_MAX),
        "-1",
        "Replicas of new topics. -1 is the cluster's default.",
    ),
    OptionDef::optional(
        "topic.creation.default.*",
        String,
        "Properties of new topics, such as `topic.creation.default.cleanup.policy`.",
    ),
];

/// After `transforms.NAME.`.
pub(crate) const TRANSFORM: &[OptionDef] = &[
    OptionDef::required("type", String, "The class of the transform."),
    OptionDef::optional(
        "predicate",
        String,
        "Apply it only to records that match this predicate.",
    ),
    OptionDef::new(
        "negate",
        Boolean,
        "false",
        "Apply it only to the other records.",
    ),
];

/// After `predicates.NAME.`.
pub(crate) const PREDICATE: &[OptionDef] = &[OptionDef::required(
    "type",
    String,
    "The class of the predicate.",
)];
