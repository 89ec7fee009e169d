//! Why a record wasn't stored.

use std::sync::Arc;
use std::time::Duration;

use mainstem_protocol::batch::BatchError;
use mainstem_protocol::{ErrorCode, Str};

use crate::ClientError;
use crate::error::RequestSubject;

/// A record that made the broker reject its batch (KIP-467).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RejectedRecord {
    /// Its index in the batch.
    pub index: i32,
    /// What is wrong with it, if the broker says so.
    pub message: Option<String>,
}

/// Why a record wasn't stored. All records of a batch share its fate.
#[derive(Clone, Debug, thiserror::Error)]
pub enum SendError {
    /// The broker rejected the batch. None of its records is stored.
    #[error("{topic}-{partition}: {message} [{code}]")]
    Rejected {
        /// Topic.
        topic: Str,
        /// Partition.
        partition: i32,
        /// The broker's code.
        code: ErrorCode,
        /// The broker's message, or the name of the code.
        message: String,
        /// The records that are to blame, if the broker names them.
        records: Arc<[RejectedRecord]>,
    },
    /// The batch wasn't acknowledged in time.
    #[error("{topic}-{partition}: not acknowledged within {} s: {cause}", after.as_secs())]
    Expired {
        /// Topic.
        topic: Str,
        /// Partition.
        partition: i32,
        /// The delivery timeout.
        after: Duration,
        /// Why the last attempt failed.
        cause: Box<ClientError>,
    },
    /// The records can't be written as a batch.
    #[error("{topic}-{partition}: {cause}")]
    Unwritable {
        /// Topic.
        topic: Str,
        /// Partition.
        partition: i32,
        /// What is wrong.
        cause: BatchError,
    },
    /// A request that sending depends on failed: for metadata, or for a producer id.
    #[error(transparent)]
    Request(#[from] ClientError),
    /// An earlier batch failed, and nothing may be stored after that: in a transaction, or if the options say so.
    #[error("an earlier record wasn't stored: {0}")]
    Stopped(Box<SendError>),
    /// The producer gave up, but an earlier attempt may have stored the records: its response never came.
    #[error("{0}, but the record may be stored")]
    InDoubt(Box<SendError>),
    /// The transaction was aborted.
    #[error("the record was discarded")]
    Discarded,
    /// The producer's task has ended, because its runtime is shutting down. The record may be stored.
    #[error("the producer has ended")]
    Ended,
}

impl SendError {
    /// The broker's code, if a broker refused.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Rejected { code, .. } => Some(*code),
            Self::Expired { cause, .. } => cause.code(),
            Self::Request(cause) => cause.code(),
            Self::Stopped(cause) | Self::InDoubt(cause) => cause.code(),
            Self::Unwritable { .. } | Self::Discarded | Self::Ended => None,
        }
    }

    /// True if the record may be stored, although this error says that it wasn't acknowledged.
    pub fn may_be_stored(&self) -> bool {
        matches!(self, Self::InDoubt(_) | Self::Ended)
    }
}

/// For callers that report all failed requests in the same way.
impl From<SendError> for ClientError {
    fn from(error: SendError) -> Self {
        match error {
            SendError::Rejected {
                topic,
                partition,
                code,
                message,
                ..
            } => Self::Refused {
                what: RequestSubject::partition(&topic, partition),
                message,
                code,
            },
            SendError::Expired { cause, .. } => *cause,
            SendError::Unwritable {
                topic,
                partition,
                cause,
            } => Self::Batch {
                topic: topic.to_string(),
                partition,
                cause,
            },
            SendError::Request(cause) => cause,
            SendError::Stopped(cause) | SendError::InDoubt(cause) => Self::from(*cause),
            SendError::Discarded | SendError::Ended => Self::Lost {
                address: "the producer".to_owned(),
                cause: "it has ended".to_owned(),
            },
        }
    }
}
