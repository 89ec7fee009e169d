//! Why the log can't be read or written.

use mainstem_client::{ClientError, ReadError, TransactionError};
use mainstem_protocol::{ErrorCode, Str};

use super::Offsets;

/// Why the log can't be read or written.
#[derive(Clone, Debug, thiserror::Error)]
pub enum LogError {
    /// Another worker has claimed the transactional id, or the id has expired.
    #[error("another worker has claimed {id}")]
    Fenced { id: Str },
    #[error("topic {topic} doesn't exist")]
    Missing { topic: Str },
    /// The cluster is down, or the topic is being deleted.
    #[error("the cluster doesn't report the offsets of topic {topic}")]
    NoOffsets { topic: Str },
    /// The topic was deleted and created again, so its positions are invalid.
    #[error("topic {topic} was deleted and created again")]
    Replaced { topic: Str },
    /// The records of a transaction didn't get the offsets that its writer has counted on.
    #[error("somebody else has written to topic {topic}")]
    Moved { topic: Str },
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Write(TransactionError),
    #[error(transparent)]
    Request(#[from] ClientError),
    /// The log in memory has no such topic to write to.
    #[error("topic {topic} doesn't exist, so nothing can be written to it")]
    NoOutput { topic: Str },
    /// The log in memory has seen too many starts that led to nothing.
    #[error("the job has started {starts} times without success")]
    Stuck { starts: u64 },
    /// A fault of the log in memory.
    #[error("call {call} failed as planned")]
    Planned { call: u64 },
}

impl From<TransactionError> for LogError {
    fn from(error: TransactionError) -> Self {
        match error {
            TransactionError::Fenced { id } => Self::Fenced { id },
            error => Self::Write(error),
        }
    }
}

impl LogError {
    /// See [`super::Log::commit_at`].
    pub(crate) fn check_ends(ends: &Offsets, expected: &Offsets) -> Result<(), Self> {
        match expected
            .iter()
            .find(|(place, end)| ends.get(place) != Some(end))
        {
            Some(((topic, _), _)) => Err(Self::Moved {
                topic: topic.clone(),
            }),
            None => Ok(()),
        }
    }

    /// True if the cluster refused a request for lack of a permission.
    pub fn is_denied(&self) -> bool {
        match self {
            Self::Read(ReadError::Request(error))
            | Self::Write(TransactionError::Request(error))
            | Self::Request(error) => error.is_denied(),
            Self::Write(TransactionError::Send(error)) => {
                ClientError::from(error.clone()).is_denied()
            }
            _ => false,
        }
    }

    /// True if the job may succeed when it starts again.
    pub fn is_retriable(&self) -> bool {
        match self {
            Self::Fenced { .. }
            | Self::Missing { .. }
            | Self::NoOffsets { .. }
            | Self::Replaced { .. }
            | Self::Moved { .. }
            | Self::Planned { .. } => true,
            Self::NoOutput { .. } | Self::Stuck { .. } => false,
            // The next start finds out which records are gone.
            Self::Read(ReadError::OutOfRange { .. }) => true,
            Self::Read(error) => error.is_retriable(),
            Self::Write(TransactionError::Send(error)) => {
                is_write_retriable(&ClientError::from(error.clone()))
            }
            Self::Write(TransactionError::Request(error)) => is_write_retriable(error),
            Self::Write(_) => true,
            Self::Request(error) => error.is_retriable(),
        }
    }
}

/// Most refusals concern the transaction, and the next one may be committed. These concern the records.
fn is_write_retriable(error: &ClientError) -> bool {
    match error.code() {
        Some(code) => !matches!(
            code,
            ErrorCode::MessageTooLarge
                | ErrorCode::RecordListTooLarge
                | ErrorCode::InvalidRecord
                | ErrorCode::InvalidTopicException
                | ErrorCode::PolicyViolation
                | ErrorCode::TopicAuthorizationFailed
                | ErrorCode::TransactionalIdAuthorizationFailed
        ),
        None => error.is_retriable(),
    }
}
