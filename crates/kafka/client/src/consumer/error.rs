//! Why a partition can't be read.

use mainstem_protocol::batch::BatchError;
use mainstem_protocol::{ErrorCode, Str};

use crate::ClientError;
use crate::error::RequestSubject;

/// Why a partition can't be read.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ReadError {
    /// The partition doesn't have the next offset: its records were deleted, or the topic was created again. The consumer goes on once the
    /// caller seeks.
    #[error(
        "{topic}-{partition} doesn't have offset {offset} any more [{}]",
        ErrorCode::OffsetOutOfRange
    )]
    OutOfRange {
        /// Topic.
        topic: Str,
        /// Partition.
        partition: i32,
        /// The offset to read next.
        offset: i64,
    },
    /// A batch is corrupt. The consumer goes on once the caller seeks.
    #[error("{topic}-{partition}: the batch at offset {offset} or later is corrupt: {cause}")]
    Damaged {
        /// Topic.
        topic: Str,
        /// Partition.
        partition: i32,
        /// The offset to read next.
        offset: i64,
        /// What is wrong.
        cause: BatchError,
    },
    /// A request failed. If it is retriable, the consumer keeps trying.
    #[error(transparent)]
    Request(#[from] ClientError),
}

impl ReadError {
    /// The broker's code, if a broker refused.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::OutOfRange { .. } => Some(ErrorCode::OffsetOutOfRange),
            Self::Damaged { .. } => None,
            Self::Request(cause) => cause.code(),
        }
    }

    /// True if the consumer goes on by itself.
    pub fn is_retriable(&self) -> bool {
        match self {
            Self::OutOfRange { .. } | Self::Damaged { .. } => false,
            Self::Request(cause) => cause.is_retriable(),
        }
    }
}

/// For callers that report all failed requests in the same way.
impl From<ReadError> for ClientError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::OutOfRange {
                topic,
                partition,
                offset,
            } => {
                let message = format!("offset {offset} doesn't exist any more");
                let what = RequestSubject::partition(&topic, partition);
                Self::refused(what, ErrorCode::OffsetOutOfRange, Some(&message))
            }
            ReadError::Damaged {
                topic,
                partition,
                cause,
                ..
            } => Self::Batch {
                topic: topic.to_string(),
                partition,
                cause,
            },
            ReadError::Request(cause) => cause,
        }
    }
}
