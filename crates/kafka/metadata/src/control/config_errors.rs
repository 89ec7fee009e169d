//! Why the controller rejects a change of configurations.
//!
//! Errors display Apache Kafka's exact messages, because people search the web for them. `code` returns its error code.

use mainstem_protocol::{ErrorCode, Str};

use super::errors::TopicNameError;
use crate::AUDIT_TOPIC;
use crate::config::ConfigError;
use crate::config::group::{DEAD_LETTER_TOPIC, SHARE_START, STREAMS_ASSIGNOR};
use crate::limits::SUBSCRIPTIONS_MAX;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum TopicConfigError {
    #[error("{}", .0.kafka_message())]
    Value(#[from] ConfigError),
    #[error(
        "conflict topic config setting min.compaction.lag.ms ({min}) > max.compaction.lag.ms ({max})"
    )]
    CompactionLag { min: i64, max: i64 },
    #[error(
        "Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage."
    )]
    RemoteStorage,
    #[error("A compacted or internal topic can't be tiered. The backup has it all the same.")]
    TieredPolicy,
    #[error("local.{name}={local} keeps more than {name}={total}, which limits the whole log.")]
    LocalRetention {
        name: &'static str,
        local: i64,
        total: i64,
    },
    #[error("With remote.log.copy.disable=true, local.{name} must be -2, or equal to {name}.")]
    CopyDisabled { name: &'static str },
    #[error(
        "Switching remote.storage.enable off deletes the records that are only in the bucket. To accept that, also set remote.log.delete.on.disable=true. To keep them, set remote.log.copy.disable=true instead."
    )]
    TierKept,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum GroupConfigError {
    #[error("Unknown group config name: {name}")]
    Unknown { name: String },
    #[error("{}", .0.kafka_message())]
    Value(#[from] ConfigError),
    #[error("{DEAD_LETTER_TOPIC}: DLQ topic name must not start with '__'")]
    InternalTopic,
    #[error("{DEAD_LETTER_TOPIC}: {0}")]
    TopicName(#[from] TopicNameError),
    #[error(
        "Invalid value {value} for configuration {SHARE_START}: Invalid value `{value}` for configuration {SHARE_START}. The value must be either 'earliest', 'latest' or of the format 'by_duration:<PnDTnHnMn.nS>'."
    )]
    ShareStart { value: String },
    #[error(
        "{STREAMS_ASSIGNOR} '{value}' is not a registered task assignor. Registered assignors are: [sticky]."
    )]
    Assignor { value: String },
    #[error("{name} must not contain duplicate tag keys.")]
    RepeatedTag { name: &'static str },
    #[error("{name} must be in the range {min} to {max} inclusive.")]
    Range {
        name: &'static str,
        min: i32,
        max: i32,
    },
    #[error("{name} must be less than or equal to {max}")]
    Above { name: &'static str, max: i32 },
    #[error("{session} must be greater than {heartbeat}")]
    Session {
        session: &'static str,
        heartbeat: &'static str,
    },
}

/// Why a subscription to client metrics is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SubscriptionError {
    #[error("Subscription name can't be empty")]
    NoName,
    #[error("Unknown client metrics configuration: {name}")]
    Unknown { name: String },
    #[error("{}", .0.kafka_message())]
    Value(#[from] ConfigError),
    #[error(
        "Invalid value {ms} for interval.ms, interval must be between 100 and 3600000 (1 hour)"
    )]
    Interval { ms: i32 },
    #[error("Illegal client matching pattern: {pattern}")]
    Pattern { pattern: String },
    #[error("A cluster can have at most {SUBSCRIPTIONS_MAX} client metrics subscriptions.")]
    TooMany,
}

impl SubscriptionError {
    fn code(&self) -> ErrorCode {
        match self {
            Self::NoName | Self::Unknown { .. } | Self::Interval { .. } => {
                ErrorCode::InvalidRequest
            }
            Self::Value(_) | Self::Pattern { .. } => ErrorCode::InvalidConfig,
            Self::TooMany => ErrorCode::PolicyViolation,
        }
    }
}

/// Why a broker can't run with new properties: its own, a topic's, a group's or a subscription's.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BrokerConfigError {
    #[error("{}", TopicConfigError::RemoteStorage)]
    NoBucket,
    #[error(
        "The old tier of this topic isn't dropped yet. Run `mainstem backup --wait`, and try again."
    )]
    TierNotDropped,
    #[error("The topic is a mirror, so it takes {name} from its source. Change it there.")]
    Mirrored { name: Str },
    #[error(transparent)]
    Group(#[from] GroupConfigError),
    #[error(transparent)]
    Subscription(#[from] SubscriptionError),
    #[error("{}", .0.kafka_message())]
    Value(#[from] ConfigError),
    #[error("Cannot update these configs dynamically: [{name}]")]
    NotDynamic { name: String },
    #[error("{name} can only be set for all brokers.")]
    OnlyForAll { name: String },
    #[error("The cluster has no node {id}.")]
    NoSuchNode { id: i32 },
    #[error("Too few nodes would remain: {left}, and {who} needs {needed}. Add a node first.")]
    TooFewNodes {
        left: usize,
        who: String,
        needed: usize,
    },
    #[error(
        "{name} has a placeholder, and those work only in the properties file; send the value itself"
    )]
    Placeholder { name: String },
    #[error(
        "These security configs can be dynamically updated only per-listener using the listener prefix: [{}]",
        names.join(", ")
    )]
    OnlyPerListener { names: Vec<String> },
    #[error(
        "Cannot update these configs at default cluster level, broker id must be specified: [{}]",
        names.join(", ")
    )]
    OnlyPerBroker { names: Vec<String> },
    #[error(
        "Error creating broker listeners from '[{}]': No security protocol defined for listener {name}",
        listeners.join(", ")
    )]
    NoProtocol {
        listeners: Vec<String>,
        name: String,
    },
    #[error(
        "requirement failed: controller.listener.names must contain at least one value appearing in the 'listeners' configuration when running the KRaft controller role"
    )]
    NoControllerListener,
    #[error("Validation of dynamic config update of listener {listener} failed: {cause}")]
    Listener { listener: String, cause: String },
    #[error(
        "Invalid value org.apache.kafka.common.config.ConfigException: {} for configuration Invalid dynamic configuration",
        limit.kafka_message(name, *count)
    )]
    Threads {
        name: &'static str,
        count: i64,
        limit: ThreadLimit,
    },
}

/// The limit that a new thread count breaks. Each change may at most halve or double the current count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ThreadLimit {
    One,
    HalfOf(i64),
    DoubleOf(i64),
}

impl ThreadLimit {
    fn kafka_message(self, name: &str, count: i64) -> String {
        if name == "log.cleaner.threads" {
            return match self {
                Self::One => "Log cleaner threads should be at least 1".to_owned(),
                Self::HalfOf(current) => format!(
                    "Log cleaner threads cannot be reduced to less than half the current value {current}"
                ),
                Self::DoubleOf(current) => format!(
                    "Log cleaner threads cannot be increased to more than double the current value {current}"
                ),
            };
        }
        let limit = match self {
            Self::One => "be at least 1".to_owned(),
            Self::HalfOf(current) => format!("be at least half the current value {current}"),
            Self::DoubleOf(current) => {
                format!("not be greater than double the current value {current}")
            }
        };
        format!(
            "Dynamic thread count update validation failed for {name}={count}, value should {limit}"
        )
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum AlterConfigsError {
    #[error("Each resource must appear at most once.")]
    RepeatedResource,
    #[error(
        "Only the node can change the audit topic {AUDIT_TOPIC}. Set audit.retention.ms or audit.retention.bytes, and restart it."
    )]
    AuditTopic,
    #[error("Unknown resource type {resource_type}")]
    ResourceType { resource_type: i8 },
    /// A topic or a group without a name.
    #[error("Default {kind} resources are not allowed.")]
    NoName { kind: &'static str },
    #[error(transparent)]
    TopicName(#[from] TopicNameError),
    #[error("The topic '{name}' does not exist.")]
    UnknownTopic { name: Str },
    #[error("Node id must be an integer, but it is: {name}")]
    NodeId { name: Str },
    #[error("Unexpected broker id, expected {}, but received {name}", brokers.join(", "))]
    UnknownBroker { brokers: Vec<String>, name: Str },
    #[error("Logger {name} does not exist!")]
    UnknownLogger { name: String },
    #[error("Error due to duplicate config keys")]
    RepeatedProperty,
    #[error("Null value not supported for : {}", names.join(", "))]
    NullValues { names: Vec<String> },
    #[error("Unknown config operation {operation}.")]
    Operation { operation: i8 },
    #[error("Can't {verb} to key {name} because its type is not LIST.")]
    NotAList { verb: &'static str, name: Str },
    #[error(
        "The configuration value cannot be added because it exceeds the maximum value size of {limit} bytes."
    )]
    TooLong { limit: usize },
    #[error("Broker-level min.insync.replicas cannot be altered while ELR is enabled.")]
    BrokerMinIsr,
    #[error("Cluster-level min.insync.replicas cannot be removed while ELR is enabled.")]
    ClusterMinIsr,
    #[error(transparent)]
    Topic(#[from] TopicConfigError),
    #[error(transparent)]
    Broker(#[from] BrokerConfigError),
}

impl From<SubscriptionError> for AlterConfigsError {
    fn from(error: SubscriptionError) -> Self {
        Self::Broker(error.into())
    }
}

impl AlterConfigsError {
    pub(super) fn code(&self) -> ErrorCode {
        match self {
            Self::Broker(
                BrokerConfigError::Group(_)
                | BrokerConfigError::NoBucket
                | BrokerConfigError::Mirrored { .. }
                | BrokerConfigError::TierNotDropped,
            ) => ErrorCode::InvalidConfig,
            Self::Broker(BrokerConfigError::Subscription(error)) => error.code(),
            Self::RepeatedResource
            | Self::ResourceType { .. }
            | Self::NoName { .. }
            | Self::NodeId { .. }
            | Self::UnknownBroker { .. }
            | Self::RepeatedProperty
            | Self::NullValues { .. }
            | Self::Operation { .. }
            | Self::Broker(_) => ErrorCode::InvalidRequest,
            Self::UnknownTopic { .. } => ErrorCode::UnknownTopicOrPartition,
            Self::AuditTopic => ErrorCode::PolicyViolation,
            Self::TopicName(_) => ErrorCode::InvalidTopicException,
            Self::UnknownLogger { .. }
            | Self::NotAList { .. }
            | Self::TooLong { .. }
            | Self::BrokerMinIsr
            | Self::ClusterMinIsr
            | Self::Topic(_) => ErrorCode::InvalidConfig,
        }
    }
}
