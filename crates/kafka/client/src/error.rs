//! Why a request failed. Producers, consumers, groups, transactions and tables have errors of their own, which say what it means for them.

use mainstem_protocol::batch::BatchError;
use mainstem_protocol::{ApiKey, DecodeError, EncodeError, ErrorCode};
use std::borrow::Borrow;

use crate::SecurityError;

/// Why a request to the cluster failed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ClientError {
    /// No connection to a broker.
    #[error("cannot reach {address}: {cause}")]
    Connect {
        /// Host and port.
        address: String,
        /// What the system said.
        cause: String,
    },
    /// The connection was lost before the response came.
    #[error("the connection to {address} was lost: {cause}")]
    Lost {
        /// Host and port.
        address: String,
        /// What happened.
        cause: String,
    },
    /// Encryption or login failed. Trying again helps only if there was no token.
    #[error("cannot connect to {address}: {cause}")]
    Security {
        /// Host and port.
        address: String,
        /// What failed.
        cause: SecurityError,
    },
    /// No response in time.
    #[error("{address} didn't respond to {api} within {seconds} s")]
    Timeout {
        /// Host and port.
        address: String,
        /// The request.
        api: ApiKey,
        /// How long the client waited.
        seconds: u64,
    },
    /// The broker and this client have no version of an API in common.
    #[error("{address} supports no version of {api} that this client knows")]
    Unsupported {
        /// Host and port.
        address: String,
        /// The request.
        api: ApiKey,
    },
    /// The broker refused.
    #[error("{what}: {message} [{code}]")]
    Refused {
        /// What was refused.
        what: RequestSubject,
        /// The broker's message, or the name of the code.
        message: String,
        /// The code.
        code: ErrorCode,
    },
    /// A response that can't be decoded.
    #[error("can't decode the response to {api}: {cause}")]
    Decode {
        /// The request.
        api: ApiKey,
        /// What is wrong.
        cause: DecodeError,
    },
    /// A request that can't be encoded.
    #[error("can't encode {api}: {cause}")]
    Encode {
        /// The request.
        api: ApiKey,
        /// What is wrong.
        cause: EncodeError,
    },
    /// A batch that can't be built or read.
    #[error("{topic}-{partition}: {cause}")]
    Batch {
        /// Topic.
        topic: String,
        /// Partition.
        partition: i32,
        /// What is wrong.
        cause: BatchError,
    },
}

/// What a request is about.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RequestSubject {
    /// A topic, by its name.
    #[error("topic {0}")]
    Topic(String),
    /// A topic's name, and the index of its partition.
    #[error("{0}-{1}")]
    Partition(String, i32),
    /// Anything else, such as a group, in words.
    #[error("{0}")]
    Other(String),
}

impl RequestSubject {
    /// A topic.
    pub fn topic(name: &impl ToString) -> Self {
        Self::Topic(name.to_string())
    }

    pub(crate) fn partition(topic: &impl ToString, index: impl Borrow<i32>) -> Self {
        Self::Partition(topic.to_string(), *index.borrow())
    }
}

impl From<String> for RequestSubject {
    fn from(words: String) -> Self {
        Self::Other(words)
    }
}

impl From<&str> for RequestSubject {
    fn from(words: &str) -> Self {
        Self::Other(words.to_owned())
    }
}

impl From<&String> for RequestSubject {
    fn from(words: &String) -> Self {
        Self::Other(words.clone())
    }
}

impl From<&Self> for RequestSubject {
    fn from(subject: &Self) -> Self {
        subject.clone()
    }
}

impl ClientError {
    /// The topic that the broker has refused a request about.
    pub fn topic(&self) -> Option<&str> {
        use RequestSubject::{Partition, Topic};
        match self {
            Self::Refused {
                what: Topic(name) | Partition(name, _),
                ..
            } => Some(name),
            _ => None,
        }
    }

    /// A refusal. Without a message, the name of the code takes its place.
    pub fn refused(
        what: impl Into<RequestSubject>,
        code: ErrorCode,
        message: Option<&str>,
    ) -> Self {
        Self::Refused {
            what: what.into(),
            message: reason(code, message),
            code,
        }
    }

    /// The broker's code, if it refused.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Refused { code, .. } => Some(*code),
            _ => None,
        }
    }

    /// True if the same request may succeed later.
    pub fn is_retriable(&self) -> bool {
        match self {
            Self::Connect { .. } | Self::Lost { .. } | Self::Timeout { .. } => true,
            Self::Refused { code, .. } => code.is_retriable(),
            Self::Security { cause, .. } => matches!(cause, SecurityError::Token { .. }),
            Self::Unsupported { .. }
            | Self::Decode { .. }
            | Self::Encode { .. }
            | Self::Batch { .. } => false,
        }
    }

    /// True if the client lacks a permission.
    pub fn is_denied(&self) -> bool {
        matches!(
            self.code(),
            Some(
                ErrorCode::TopicAuthorizationFailed
                    | ErrorCode::GroupAuthorizationFailed
                    | ErrorCode::ClusterAuthorizationFailed
                    | ErrorCode::TransactionalIdAuthorizationFailed
            )
        )
    }

    pub(crate) fn is_failed_login(&self) -> bool {
        matches!(
            self,
            Self::Security {
                cause: SecurityError::Login { .. },
                ..
            }
        )
    }

    /// True if the broker may have carried out the request, although it failed here.
    pub(crate) fn is_in_doubt(&self) -> bool {
        match self {
            Self::Lost { .. } | Self::Timeout { .. } | Self::Decode { .. } => true,
            // A leader that appends a batch, and then loses its disk or its role before the batch is committed, responds with one of the
            // last two.
            Self::Refused { code, .. } => matches!(
                code,
                ErrorCode::RequestTimedOut
                    | ErrorCode::NotEnoughReplicasAfterAppend
                    | ErrorCode::UnknownServerError
                    | ErrorCode::NetworkException
                    | ErrorCode::KafkaStorageError
                    | ErrorCode::NotLeaderOrFollower
            ),
            Self::Connect { .. }
            | Self::Security { .. }
            | Self::Unsupported { .. }
            | Self::Encode { .. }
            | Self::Batch { .. } => false,
        }
    }
}

/// The broker's message, or the name of the code: `not enough replicas`.
pub(crate) fn reason(code: ErrorCode, message: Option<&str>) -> String {
    let message = message.filter(|message| !message.is_empty());
    let name = || code.name().to_lowercase().replace('_', " ");
    message.map_or_else(name, str::to_owned)
}

impl SecurityError {
    pub(crate) fn at(self, address: &str) -> ClientError {
        ClientError::Security {
            address: address.to_owned(),
            cause: self,
        }
    }
}
