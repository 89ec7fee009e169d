//! Why the controller rejects a change of topics or features.
//!
//! Errors display Apache Kafka's exact messages, because people search the web for them. `code` returns its error code.

use std::fmt::Display;

use mainstem_protocol::{ErrorCode, Str};

use super::config_errors::TopicConfigError;
use super::features::METADATA_VERSION_MIN;
use crate::AUDIT_TOPIC;
use crate::limits::TOPIC_NAME_BYTES_MAX;

/// The fields `error_code` and `error_message` of a response. If an error has no text, Apache Kafka sends only its code.
pub(super) fn fields(code: ErrorCode, error: &impl Display) -> (i16, Option<Str>) {
    let message = error.to_string();
    let message = (!message.is_empty()).then(|| Str::from(message));
    (code.code(), message)
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TopicNameError {
    #[error("Topic name is invalid: the empty string is not allowed")]
    Empty,
    /// `.` or `..`, which would be other directories.
    #[error("Topic name is invalid: '{name}' is not allowed")]
    Dots { name: String },
    #[error(
        "Topic name is invalid: the length of '{name}' is longer than the max allowed length {TOPIC_NAME_BYTES_MAX}"
    )]
    TooLong { name: String },
    #[error(
        "Topic name is invalid: '{name}' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'"
    )]
    Character { name: String },
}

/// Why partitions can't have the requested replicas.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum ReplicaError {
    #[error(
        "Unable to replicate the partition {factor} time(s): The target replication factor of {factor} cannot be reached \
         because only {brokers} broker(s) are registered or some brokers have all their log directories cordoned."
    )]
    TooFewBrokers { factor: usize, brokers: usize },
    #[error("The manual partition assignment includes an empty replica list.")]
    NoReplicas,
    #[error(
        "The manual partition assignment includes broker {broker}, but no such broker is registered."
    )]
    UnknownBroker { broker: i32 },
    #[error("The manual partition assignment includes the broker {broker} more than once.")]
    RepeatedBroker { broker: i32 },
    #[error(
        "The manual partition assignment includes broker {broker}, which is leaving the cluster."
    )]
    LeavingBroker { broker: i32 },
    #[error(
        "Unable to replicate the partition {factor} time(s): All brokers are currently fenced."
    )]
    AllFenced { factor: usize },
    #[error(
        "All brokers specified in the manual partition assignment for partition {partition} are fenced or in controlled shutdown."
    )]
    AssignmentFenced { partition: usize },
}

impl ReplicaError {
    pub(super) fn code(&self) -> ErrorCode {
        match self {
            Self::TooFewBrokers { .. } | Self::AllFenced { .. } => {
                ErrorCode::InvalidReplicationFactor
            }
            Self::NoReplicas
            | Self::UnknownBroker { .. }
            | Self::RepeatedBroker { .. }
            | Self::LeavingBroker { .. }
            | Self::AssignmentFenced { .. } => ErrorCode::InvalidReplicaAssignment,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum CreateTopicError {
    #[error("Excessively large number of partitions per request.")]
    TooManyPartitions,
    #[error("Unable to perform excessively large batch operation.")]
    TooManyRecords,
    #[error("Duplicate topic name.")]
    Repeated,
    #[error("Creation of internal topic {name} is prohibited.")]
    Reserved { name: Str },
    #[error("Topic {name} belongs to the node, and needs {needs}.")]
    Shape { name: Str, needs: String },
    #[error("")]
    Throttled,
    #[error(transparent)]
    Name(#[from] TopicNameError),
    #[error("Topic '{name}' already exists.")]
    Exists { name: Str },
    #[error("Topic '{name}' collides with existing topic: {other}")]
    Collides { name: Str, other: Str },
    #[error("Topic '{name}' collides with '{other}', because the file system ignores letter case.")]
    OtherCase { name: Str, other: String },
    #[error("Null value not supported for topic configs: {}", names.join(","))]
    NullValues { names: Vec<String> },
    #[error(transparent)]
    Config(#[from] TopicConfigError),
    #[error("Replication factor must be larger than 0, or -1 to use the default value.")]
    ReplicationFactor,
    #[error("Number of partitions was set to an invalid non-positive value.")]
    PartitionCount,
    #[error(transparent)]
    Replicas(#[from] ReplicaError),
    #[error(
        "A manual partition assignment was specified, but replication factor was not set to -1."
    )]
    AssignmentAndFactor,
    #[error("A manual partition assignment was specified, but numPartitions was not set to -1.")]
    AssignmentAndCount,
    #[error("Found multiple manual partition assignments for partition {partition}")]
    RepeatedPartition { partition: i32 },
    #[error("partitions should be a consecutive 0-based integer sequence")]
    PartitionGap,
}

impl CreateTopicError {
    pub(super) fn code(&self) -> ErrorCode {
        match self {
            Self::TooManyPartitions | Self::TooManyRecords | Self::Shape { .. } => {
                ErrorCode::PolicyViolation
            }
            Self::Repeated
            | Self::Reserved { .. }
            | Self::AssignmentAndFactor
            | Self::AssignmentAndCount => ErrorCode::InvalidRequest,
            Self::Name(_) | Self::Collides { .. } | Self::OtherCase { .. } => {
                ErrorCode::InvalidTopicException
            }
            Self::Throttled => ErrorCode::ThrottlingQuotaExceeded,
            Self::Exists { .. } => ErrorCode::TopicAlreadyExists,
            Self::NullValues { .. } | Self::Config(_) => ErrorCode::InvalidConfig,
            Self::ReplicationFactor => ErrorCode::InvalidReplicationFactor,
            Self::PartitionCount => ErrorCode::InvalidPartitions,
            Self::Replicas(error) => error.code(),
            Self::RepeatedPartition { .. } | Self::PartitionGap => {
                ErrorCode::InvalidReplicaAssignment
            }
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum CreatePartitionsError {
    #[error("Excessively large number of additional partitions per request.")]
    TooMany,
    #[error("Only the node can change the audit topic {AUDIT_TOPIC}.")]
    AuditTopic,
    #[error("The topic is a mirror, so it has the partitions of its source. Add them there.")]
    Mirrored,
    #[error("")]
    Throttled,
    #[error("Duplicate topic name.")]
    Repeated,
    #[error("")]
    UnknownTopic,
    #[error("Topic already has {count} partition(s).")]
    SameCount { count: usize },
    #[error(
        "The topic {topic} currently has {count} partition(s); {wanted} would not be an increase."
    )]
    Fewer {
        topic: Str,
        count: usize,
        wanted: i32,
    },
    #[error(
        "Attempted to add {added} additional partition(s), but only {assignments} assignment(s) were specified."
    )]
    AssignmentCount { added: usize, assignments: usize },
    #[error(transparent)]
    Replicas(#[from] ReplicaError),
}

impl CreatePartitionsError {
    pub(super) fn code(&self) -> ErrorCode {
        match self {
            Self::AuditTopic => ErrorCode::PolicyViolation,
            Self::Throttled => ErrorCode::ThrottlingQuotaExceeded,
            Self::TooMany | Self::Mirrored => ErrorCode::PolicyViolation,
            Self::Repeated => ErrorCode::InvalidRequest,
            Self::UnknownTopic => ErrorCode::UnknownTopicOrPartition,
            Self::SameCount { .. } | Self::Fewer { .. } => ErrorCode::InvalidPartitions,
            Self::AssignmentCount { .. } => ErrorCode::InvalidReplicaAssignment,
            Self::Replicas(error) => error.code(),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum DeleteTopicError {
    #[error("You may not specify both topic name and topic id.")]
    NameAndId,
    #[error("Neither topic name nor id were specified.")]
    NeitherNameNorId,
    #[error("Duplicate topic name.")]
    RepeatedName,
    #[error("Duplicate topic id.")]
    RepeatedId,
    #[error("The provided topic name maps to an ID that was already supplied.")]
    NameOfRequestedId,
    #[error("This server does not host this topic-partition.")]
    UnknownName,
    #[error("This server does not host this topic ID.")]
    UnknownId,
    #[error("Only the node can change the audit topic {AUDIT_TOPIC}.")]
    AuditTopic,
    #[error("")]
    Throttled,
}

impl DeleteTopicError {
    pub(super) fn code(self) -> ErrorCode {
        match self {
            Self::NameAndId
            | Self::NeitherNameNorId
            | Self::RepeatedName
            | Self::RepeatedId
            | Self::NameOfRequestedId => ErrorCode::InvalidRequest,
            Self::UnknownName => ErrorCode::UnknownTopicOrPartition,
            Self::AuditTopic => ErrorCode::PolicyViolation,
            Self::Throttled => ErrorCode::ThrottlingQuotaExceeded,
            Self::UnknownId => ErrorCode::UnknownTopicId,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum ReassignError {
    #[error("Unable to find a topic named {topic}.")]
    UnknownTopic { topic: Str },
    #[error("Unable to find partition {topic}:{partition}.")]
    UnknownPartition { topic: Str, partition: i32 },
    #[error("")]
    NothingToCancel,
    #[error(transparent)]
    Replicas(#[from] ReplicaError),
    #[error("Replicas can't move, because this node runs alone.")]
    Alone,
    #[error("The replication factor is changed from {from} to {to}")]
    Factor { from: usize, to: usize },
    #[error(
        "The reassignment can't be cancelled now, because too few of its old replicas have all records."
    )]
    UncleanCancel,
    #[error("Unable to perform excessively large batch operation.")]
    TooMany,
}

impl ReassignError {
    pub(super) fn code(&self) -> ErrorCode {
        match self {
            Self::UnknownTopic { .. } | Self::UnknownPartition { .. } => {
                ErrorCode::UnknownTopicOrPartition
            }
            Self::NothingToCancel => ErrorCode::NoReassignmentInProgress,
            Self::Replicas(error) => error.code(),
            Self::Alone | Self::UncleanCancel => ErrorCode::InvalidReplicaAssignment,
            Self::Factor { .. } => ErrorCode::InvalidReplicationFactor,
            Self::TooMany => ErrorCode::PolicyViolation,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum ElectionError {
    #[error("Unknown election type {election_type}")]
    UnknownType { election_type: i8 },
    #[error("No such topic as {topic}")]
    UnknownTopic { topic: Str },
    #[error("No such partition as {topic}-{partition}")]
    UnknownPartition { topic: Str, partition: i32 },
    #[error("Leader election not needed for topic partition.")]
    NotNeeded,
    #[error("The preferred leader was not available.")]
    PreferredNotInSync,
    #[error("Eligible topic partition leaders are not available.")]
    NoLiveReplica,
    #[error("Unable to perform excessively large batch operation.")]
    TooManyRecords,
}

impl ElectionError {
    pub(super) fn code(&self) -> ErrorCode {
        match self {
            Self::UnknownType { .. } => ErrorCode::InvalidRequest,
            Self::UnknownTopic { .. } | Self::UnknownPartition { .. } => {
                ErrorCode::UnknownTopicOrPartition
            }
            Self::NotNeeded => ErrorCode::ElectionNotNeeded,
            Self::PreferredNotInSync => ErrorCode::PreferredLeaderNotAvailable,
            Self::NoLiveReplica => ErrorCode::EligibleLeadersNotAvailable,
            Self::TooManyRecords => ErrorCode::PolicyViolation,
        }
    }
}

/// Why a feature can't be set to a level.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum FeatureError {
    #[error("Invalid update version {level} for feature {feature}. {why}")]
    Level {
        feature: Str,
        level: i16,
        why: LevelError,
    },
    #[error(
        "Unsupported metadata.version downgrade from {current} to {level}. Refusing to perform the requested downgrade because it might delete metadata information."
    )]
    SafeDowngrade { current: i16, level: i16 },
    #[error(
        "Unsupported metadata.version downgrade from {current} to {level}. Unsafe metadata downgrade is not supported in this version."
    )]
    UnsafeDowngrade { current: i16, level: i16 },
}

/// A node that must support the level of a feature.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Supporter {
    Controller(i32),
    Broker(i32),
}

impl Display for Supporter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Controller(id) => write!(f, "Local controller {id}"),
            Self::Broker(id) => write!(f, "Broker {id}"),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum LevelError {
    #[error("The controller does not support the given upgrade type.")]
    UpgradeType,
    #[error("A feature version cannot be less than 0.")]
    Negative,
    #[error("Feature {feature} not found.")]
    NoSuchFeature { feature: Str },
    #[error("{by} does not support this feature.")]
    UnknownFeature { by: Supporter },
    #[error("{by} only supports versions {min}-{max}")]
    Unsupported { by: Supporter, min: i16, max: i16 },
    #[error(
        "Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe downgrade."
    )]
    Lower,
    #[error("Can't downgrade to a newer version.")]
    Higher,
    #[error(
        "{feature} could not be set to {level} because it depends on metadata.version={METADATA_VERSION_MIN} (3.3-IV3)"
    )]
    MetadataVersion { feature: Str, level: i16 },
}
