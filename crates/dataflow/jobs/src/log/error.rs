//! Why the log can't be read or written.

use mainstem_access::own_names::definition_of_letters;
use mainstem_client::{ClientError, ReadError, SendError, TransactionError};
use mainstem_problem::ProblemKind;
use mainstem_protocol::{ErrorCode, Str};

use super::PartitionOffsets;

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
    #[error(
        "topic {topic} takes no records now, because a partition has no leader or too few in-sync replicas"
    )]
    Unwritable { topic: Str },
    /// A topic of another view has failed the transaction of the group.
    #[error("another view of its group has failed: {0}")]
    Sibling(Box<Self>),
    #[error("the driver of its group has ended")]
    Closed,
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
    /// See [`super::JobLog::commit_at`].
    pub(crate) fn check_ends(
        ends: &PartitionOffsets,
        expected: &PartitionOffsets,
    ) -> Result<(), Self> {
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

    /// The topic that has caused the error, if it names one.
    pub(crate) fn topic(&self) -> Option<&str> {
        match self {
            Self::Missing { topic }
            | Self::Replaced { topic }
            | Self::Moved { topic }
            | Self::NoOutput { topic }
            | Self::Unwritable { topic }
            | Self::Read(ReadError::OutOfRange { topic, .. } | ReadError::Damaged { topic, .. }) => {
                Some(topic)
            }
            Self::Read(ReadError::Request(error))
            | Self::Write(TransactionError::Request(error))
            | Self::Request(error) => error.topic(),
            Self::Write(TransactionError::Send(error)) => unsent_topic(error),
            _ => None,
        }
    }

    /// The kind of the problem of a job that starts again after this error. A missing topic, for example, isn't the fault of a node.
    pub fn problem_kind(&self) -> ProblemKind {
        match self {
            Self::Read(ReadError::Request(_))
            | Self::Write(_)
            | Self::Request(_)
            | Self::Unwritable { .. }
            | Self::NoOffsets { .. } => ProblemKind::ClusterUnavailable,
            Self::Sibling(error) => error.problem_kind(),
            _ => ProblemKind::Unavailable,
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
            | Self::Unwritable { .. }
            | Self::Sibling(_)
            | Self::Planned { .. } => true,
            Self::NoOutput { .. } | Self::Stuck { .. } | Self::Closed => false,
            // The next start finds out which records are gone.
            Self::Read(ReadError::OutOfRange { .. }) => true,
            Self::Read(error) => error.is_retriable(),
            // A mirror gives up such a topic once it sees the job.
            Self::Write(TransactionError::Send(error))
                if ClientError::from(error.clone()).code() == Some(ErrorCode::PolicyViolation)
                    && unsent_topic(error)
                        .and_then(definition_of_letters)
                        .is_some() =>
            {
                true
            }
            Self::Write(TransactionError::Send(error)) => {
                is_write_retriable(&ClientError::from(error.clone()))
            }
            Self::Write(TransactionError::Request(error)) => is_write_retriable(error),
            Self::Write(_) => true,
            Self::Request(error) => error.is_retriable(),
        }
    }
}

fn unsent_topic(error: &SendError) -> Option<&str> {
    match error {
        SendError::Rejected { topic, .. }
        | SendError::Expired { topic, .. }
        | SendError::Unwritable { topic, .. } => Some(topic),
        SendError::Stopped(cause) | SendError::InDoubt(cause) => unsent_topic(cause),
        SendError::Request(error) => error.topic(),
        SendError::Discarded | SendError::Ended => None,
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
