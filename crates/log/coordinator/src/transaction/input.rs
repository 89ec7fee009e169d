//! Inputs, replies and jobs of the state machine.

use mainstem_protocol::{ErrorCode, Str};

use super::state::{ProducerIdentity, TopicPartition, TransactionOutcome, TransactionStatus};
use crate::{Origin, RequestId};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionSettings {
    /// `transaction.max.timeout.ms`.
    pub timeout_max_ms: i32,
    /// `transactional.id.expiration.ms`.
    pub expiration_ms: i64,
    /// `transaction.abort.timed.out.transaction.cleanup.interval.ms`.
    pub timeout_check_ms: i64,
    /// `transaction.remove.expired.transaction.cleanup.interval.ms`.
    pub expiry_check_ms: i64,
}

impl Default for TransactionSettings {
    fn default() -> Self {
        Self {
            timeout_max_ms: 900_000,
            expiration_ms: 7 * 24 * 3_600_000,
            timeout_check_ms: 10_000,
            expiry_check_ms: 3_600_000,
        }
    }
}

/// A level of the feature `transaction.version`.
///
/// Each request follows the rules of its own version, not of the cluster's level. The level decides which version records have, and how
/// the coordinator itself aborts a transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum TransactionVersion {
    #[default]
    V0,
    /// Records have tagged fields.
    V1,
    /// The end of a transaction increments the epoch, so that late requests can't reach the next one (KIP-890).
    V2,
}

impl TransactionVersion {
    /// The version with this feature level. Unknown levels are newer than this build.
    pub fn from_level(level: i16) -> Self {
        match level {
            ..=0 => Self::V0,
            1 => Self::V1,
            2.. => Self::V2,
        }
    }

    pub fn level(self) -> i8 {
        match self {
            Self::V0 => 0,
            Self::V1 => 1,
            Self::V2 => 2,
        }
    }

    pub(super) fn bumps_epoch(self) -> bool {
        self >= Self::V2
    }
}

/// InitProducerId with a transactional id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitRequest {
    pub transactional_id: Str,
    pub timeout_ms: i32,
    /// The producer id and epoch that the client had. Both are -1 if it had none.
    pub producer: ProducerIdentity,
}

/// Partitions to add to a transaction, or to find in it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionsRequest {
    pub transactional_id: Str,
    pub producer: ProducerIdentity,
    pub partitions: Vec<TopicPartition>,
}

/// EndTxn.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndRequest {
    pub transactional_id: Str,
    pub producer: ProducerIdentity,
    pub outcome: TransactionOutcome,
    /// V2 from version 5 of the request.
    pub version: TransactionVersion,
}

/// Selects transactions for ListTransactions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListFilter {
    /// Empty for all.
    pub producer_ids: Vec<i64>,
    /// `None` for all.
    pub statuses: Option<Vec<TransactionStatus>>,
    /// Transactions that began longer ago. Negative for all.
    pub longer_than_ms: i64,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TimerKey {
    /// Next check for transactions that take too long.
    Timeouts,
    /// Next check for transactional ids that nobody uses.
    Expiry,
    /// Writes the markers again that failed.
    Markers { transactional_id: Str },
    /// A request has waited long enough for the end of the previous transaction.
    Addition { transactional_id: Str },
}

/// How writing a marker to a partition ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MarkerResult {
    /// The marker is committed.
    Written,
    /// The partition no longer exists.
    Gone,
    /// The partition refused the marker, and the transaction isn't open there. It got the marker before, for example before a restart.
    Ended,
    /// The partition refused the marker, so the transaction may still be open there.
    Refused(ErrorCode),
}

/// An input of the state machine.
#[derive(Clone, Debug)]
pub enum TransactionInput {
    /// All records of the log were replayed.
    Loaded {
        /// The leader epoch of the shard's partition.
        coordinator_epoch: i32,
        /// The level of the feature `transaction.version`.
        level: TransactionVersion,
    },
    /// The feature `transaction.version` has a new level.
    LevelChanged(TransactionVersion),
    InitProducerId {
        id: RequestId,
        request: InitRequest,
    },
    AddPartitions {
        id: RequestId,
        request: PartitionsRequest,
        /// V2 if the client relies on Produce and TxnOffsetCommit to add partitions.
        version: TransactionVersion,
        /// How long the request may wait for the end of the previous transaction. Only one request per transactional id waits: the last one.
        wait_ms: i64,
    },
    /// Checks that partitions are in the transaction, without adding them.
    VerifyPartitions {
        id: RequestId,
        request: PartitionsRequest,
    },
    EndTransaction {
        id: RequestId,
        request: EndRequest,
    },
    /// Results of a [`TransactionJob::WriteMarkers`]. They may come in parts. Each partition of the job has exactly one result.
    MarkersWritten {
        transactional_id: Str,
        /// The attempt of the job.
        attempt: u64,
        results: Vec<(TopicPartition, MarkerResult)>,
    },
    Describe {
        id: RequestId,
        transactional_id: Str,
    },
    List {
        id: RequestId,
        filter: ListFilter,
    },
    /// A timer is due.
    Timer(TimerKey),
}

impl From<TimerKey> for TransactionInput {
    fn from(key: TimerKey) -> Self {
        Self::Timer(key)
    }
}

impl TransactionInput {
    pub(super) fn origin(&self) -> Origin<TimerKey> {
        match self {
            Self::InitProducerId { id, .. }
            | Self::AddPartitions { id, .. }
            | Self::VerifyPartitions { id, .. }
            | Self::EndTransaction { id, .. }
            | Self::Describe { id, .. }
            | Self::List { id, .. } => Origin::Request(*id),
            Self::Loaded { .. } | Self::LevelChanged(_) | Self::MarkersWritten { .. } => {
                Origin::Event
            }
            Self::Timer(key) => Origin::Timer(key.clone()),
        }
    }

    /// The checks that Apache Kafka makes before it looks up the coordinator.
    pub fn check(&self, settings: &TransactionSettings) -> Result<(), ErrorCode> {
        match self {
            Self::InitProducerId { request, .. } => request.check(settings),
            Self::AddPartitions { request, .. } | Self::VerifyPartitions { request, .. } => {
                check_id(&request.transactional_id)
            }
            Self::EndTransaction { request, .. } => check_id(&request.transactional_id),
            Self::Describe {
                transactional_id, ..
            } => check_id(transactional_id),
            _ => Ok(()),
        }
    }
}

pub(super) fn check_id(transactional_id: &str) -> Result<(), ErrorCode> {
    if transactional_id.is_empty() {
        Err(ErrorCode::InvalidRequest)
    } else {
        Ok(())
    }
}

/// Work that starts after the records of its decision are committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TransactionJob {
    /// Writes the marker of a transaction to its partitions, and sends [`TransactionInput::MarkersWritten`].
    ///
    /// The jobs of a shard must have ended before the shard is loaded again. Otherwise a late marker could end the next transaction of
    /// an old client, which has the same epoch.
    WriteMarkers {
        transactional_id: Str,
        producer: ProducerIdentity,
        coordinator_epoch: i32,
        outcome: TransactionOutcome,
        /// The time of the `Prepare` record. All markers have it as their timestamp, also those of a later coordinator.
        decided_ms: i64,
        /// How the partitions check the epoch.
        version: TransactionVersion,
        partitions: Vec<TopicPartition>,
        /// A random number for the end of this transaction. It keeps results of an earlier one apart.
        attempt: u64,
    },
}

/// A transaction in DescribeTransactions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionDescription {
    pub status: TransactionStatus,
    pub timeout_ms: i32,
    /// -1 if there is no transaction.
    pub started_ms: i64,
    pub producer: ProducerIdentity,
    /// After the end of the transaction, only the partitions that have no marker yet.
    pub partitions: Vec<TopicPartition>,
}

/// A transaction in ListTransactions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionOverview {
    pub transactional_id: Str,
    pub producer_id: i64,
    pub status: TransactionStatus,
}

/// A reply of the state machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TransactionReply {
    /// To InitProducerId.
    Initialized(Result<ProducerIdentity, ErrorCode>),
    /// To AddPartitions.
    Added(ErrorCode),
    /// To VerifyPartitions: a result for each partition, in order.
    Verified(Vec<ErrorCode>),
    /// To EndTransaction: the producer for the next transaction.
    Ended(Result<ProducerIdentity, ErrorCode>),
    Described(Result<TransactionDescription, ErrorCode>),
    Listed(Vec<TransactionOverview>),
}
