//! Why records aren't stored, and the status that tells a client whether to try again.

use std::fmt::Display;

use axum::http::StatusCode;
use mainstem_access::Denied;
use mainstem_client::{ClientError, ReadError, SendError, TransactionError};
use mainstem_metadata::control::TopicNameError;
use mainstem_protocol::{ErrorCode, Str};
use mainstem_schema::client::ClientError as RegistryError;
use mainstem_web::ApiError;

use crate::limits::IDEMPOTENCY_KEY_BYTES_MAX;

/// An `index` counts the records of the request from 0. A `part` is `key` or `value`.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("{}", .0.message)]
    Http(ApiError),
    #[error("Web pages of this origin may not send records.")]
    Origin,
    #[error(
        "A web page must log in with a token, because browsers send passwords and certificates unasked."
    )]
    PageWithoutToken,
    #[error("{0}.")]
    Denied(#[from] Denied),
    #[error("Of OpenTelemetry's signals, only logs are supported.")]
    Signal,
    #[error("The only parameter is either key=FIELD or fixed-key=TEXT, and only for plain JSON.")]
    Parameters,
    #[error("The content type isn't supported. Send {expected}.")]
    ContentType { expected: &'static str },
    #[error("The content encoding {name:?} isn't supported. Send gzip, or none.")]
    Encoding { name: String },
    #[error("The body isn't valid {format}: {cause}.")]
    Malformed { format: &'static str, cause: String },
    #[error("The body isn't accepted at line {line}, column {column}: expected {expected}.")]
    Syntax {
        line: usize,
        column: usize,
        expected: &'static str,
    },
    #[error("Record {index} can't be read: {cause}.")]
    Broken { index: usize, cause: String },
    #[error("The body isn't a produce request of the REST Proxy: {cause}.")]
    Envelope { cause: String },
    #[error("The request has more than {limit} {unit}.")]
    TooMuch { limit: usize, unit: &'static str },
    #[error("Record {index} takes {bytes} bytes, and the topic's max.message.bytes is {limit}.")]
    RecordTooLarge {
        index: usize,
        bytes: usize,
        limit: usize,
    },
    #[error("Record {index} has no field {field:?} for its key.")]
    NoKey { index: usize, field: String },
    #[error("The request has {part}s, but neither {part}_schema nor {part}_schema_id.")]
    NoSchema { part: &'static str },
    #[error("Schema {id} is {found}, which isn't the format of the content type.")]
    SchemaType { id: i32, found: &'static str },
    #[error("The {part} of record {index} can't be converted: {cause}.")]
    Conversion {
        index: usize,
        part: &'static str,
        cause: String,
    },
    #[error("This node's schema registry is off.")]
    NoRegistry,
    #[error("The schema can't be used: {0}.")]
    Registry(#[from] RegistryError),
    #[error("{0}")]
    TopicName(#[from] TopicNameError),
    #[error("Topic {topic} is internal, and takes no records over HTTP.")]
    Internal { topic: Str },
    #[error("Topic {topic} doesn't exist, and the cluster doesn't create it for you.")]
    NoTopic { topic: Str },
    #[error("The topic has no partition {partition}. Its last is {}.", .count - 1)]
    NoPartition { partition: i32, count: i32 },
    #[error("Record {index} is rejected: {reason}")]
    Rejected { index: usize, reason: String },
    #[error("An Idempotency-Key has 1 to {IDEMPOTENCY_KEY_BYTES_MAX} bytes.")]
    IdempotencyKey,
    #[error("This Idempotency-Key was used for other records.")]
    KeyReused,
    #[error("The quota producer_byte_rate or request_percentage is used up for {seconds} s.")]
    Throttled { seconds: u64 },
    #[error("Earlier requests are still waiting for the cluster.")]
    Busy,
    #[error("The node is stopping. The records may be stored.")]
    Stopped,
    #[error(
        "The cluster refuses the time that this node gave the records, so the clocks of the nodes differ: {0}."
    )]
    Clock(SendError),
    #[error("The cluster didn't confirm the records: {0}.")]
    Send(SendError),
    #[error("The transaction failed: {0}.")]
    Transaction(#[from] TransactionError),
    #[error("The idempotency keys can't be read: {0}.")]
    Receipts(#[from] ReadError),
}

impl From<SendError> for Refusal {
    fn from(error: SendError) -> Self {
        // No format lets the caller choose a timestamp.
        match error.code() {
            Some(ErrorCode::InvalidTimestamp) => Self::Clock(error),
            _ => Self::Send(error),
        }
    }
}

impl From<ClientError> for Refusal {
    fn from(error: ClientError) -> Self {
        Self::Send(error.into())
    }
}

impl Refusal {
    pub(crate) fn malformed(format: &'static str, cause: impl Display) -> Self {
        Self::Malformed {
            format,
            cause: cause.to_string(),
        }
    }

    pub(crate) fn rejected(index: usize, reason: &str) -> Self {
        Self::Rejected {
            index,
            reason: reason.to_owned(),
        }
    }

    pub(crate) fn unless_within(
        found: usize,
        limit: usize,
        unit: &'static str,
    ) -> Result<(), Self> {
        if found > limit {
            return Err(Self::TooMuch { limit, unit });
        }
        Ok(())
    }

    pub(crate) fn status(&self) -> StatusCode {
        match self {
            Self::Http(error) => error.status,
            Self::Parameters
            | Self::Malformed { .. }
            | Self::Syntax { .. }
            | Self::Broken { .. }
            | Self::TopicName(_)
            | Self::IdempotencyKey => StatusCode::BAD_REQUEST,
            Self::Origin
            | Self::PageWithoutToken
            | Self::Denied(_)
            | Self::Internal { .. }
            | Self::Registry(RegistryError::Refused { status: 403, .. }) => StatusCode::FORBIDDEN,
            Self::NoTopic { .. } | Self::NoPartition { .. } | Self::Signal => StatusCode::NOT_FOUND,
            Self::TooMuch { .. } | Self::RecordTooLarge { .. } => StatusCode::PAYLOAD_TOO_LARGE,
            Self::ContentType { .. } | Self::Encoding { .. } => StatusCode::UNSUPPORTED_MEDIA_TYPE,
            Self::Registry(error) if error.is_retriable() => StatusCode::SERVICE_UNAVAILABLE,
            Self::Envelope { .. }
            | Self::NoKey { .. }
            | Self::NoSchema { .. }
            | Self::SchemaType { .. }
            | Self::Conversion { .. }
            | Self::NoRegistry
            | Self::Registry(_)
            | Self::Rejected { .. }
            | Self::KeyReused => StatusCode::UNPROCESSABLE_ENTITY,
            Self::Throttled { .. } => StatusCode::TOO_MANY_REQUESTS,
            Self::Send(error) if !error.may_be_stored() => status_of(error.code()),
            Self::Busy
            | Self::Stopped
            | Self::Clock(_)
            | Self::Send(_)
            | Self::Transaction(_)
            | Self::Receipts(_) => StatusCode::SERVICE_UNAVAILABLE,
        }
    }

    /// Seconds until the same request may succeed. `None` if it never will.
    pub(crate) fn retry_after(&self) -> Option<u64> {
        match self {
            Self::Throttled { seconds } => Some(*seconds),
            _ => self.status().is_server_error().then_some(1),
        }
    }

    pub(crate) fn remedy(&self) -> Option<String> {
        let text = match self {
            Self::NoTopic { topic } => {
                return Some(format!("Create it: mainstem topic create {topic}"));
            }
            Self::Origin => "Allow the site: mainstem server --allow-origin https://HOST",
            Self::Signal => "Set OTEL_METRICS_EXPORTER=none and OTEL_TRACES_EXPORTER=none.",
            Self::PageWithoutToken => "Add this header: Authorization: Bearer TOKEN",
            Self::Syntax { .. } => "Send a JSON object, an array of objects, or JSON Lines.",
            Self::KeyReused => "Give each request its own key, and repeat it only in retries.",
            Self::TooMuch { .. } | Self::Http(_)
                if self.status() == StatusCode::PAYLOAD_TOO_LARGE =>
            {
                "Send fewer records at a time, or load the file: mainstem produce TOPIC FILE"
            }
            _ => self
                .retry_after()
                .map(|_| "Send the request again after the seconds in Retry-After.")?,
        };
        Some(text.to_owned())
    }
}

fn status_of(code: Option<ErrorCode>) -> StatusCode {
    match code {
        Some(ErrorCode::TopicAuthorizationFailed | ErrorCode::ClusterAuthorizationFailed) => {
            StatusCode::FORBIDDEN
        }
        Some(ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge) => {
            StatusCode::PAYLOAD_TOO_LARGE
        }
        Some(
            ErrorCode::InvalidRecord
            | ErrorCode::InvalidTopicException
            | ErrorCode::PolicyViolation,
        ) => StatusCode::UNPROCESSABLE_ENTITY,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    }
}
