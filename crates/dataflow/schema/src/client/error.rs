//! Why a request to a registry failed.

use super::limits::{IMPORTS_BYTES_MAX, IMPORTS_MAX, RESPONSE_BYTES_MAX};
use crate::SchemaError;
use crate::wire::SchemaId;

/// Why a request to a registry failed. URLs are shown without user and password.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ClientError {
    /// The URL isn't shown, because it may contain a password.
    #[error("the schema registry's URL is invalid; use a URL such as http://127.0.0.1:8081")]
    Url,
    /// The subject can't be a segment of a path.
    #[error("a subject can't be empty, \".\" or \"..\"")]
    Subject,
    /// No response arrived.
    #[error("cannot reach the schema registry at {url}: {cause}")]
    Unreachable {
        /// The registry.
        url: String,
        /// Why.
        cause: String,
    },
    /// The registry responded with an error.
    #[error("the schema registry refused the request: {message} [{error_code}]")]
    Refused {
        /// The HTTP status.
        status: u16,
        /// Confluent's code, such as 40401.
        error_code: i32,
        /// The registry's explanation.
        message: String,
    },
    /// The response doesn't have the expected form.
    #[error("{url} doesn't respond like a schema registry: {cause}")]
    Malformed {
        /// The registry.
        url: String,
        /// What is wrong.
        cause: String,
    },
    /// The response is too large.
    #[error("a response of the schema registry at {url} has more than {RESPONSE_BYTES_MAX} bytes")]
    TooLarge {
        /// The registry.
        url: String,
    },
    /// The references lead to too many schemas.
    #[error("the schema imports more than {IMPORTS_MAX} schemas or {IMPORTS_BYTES_MAX} bytes")]
    TooManyImports,
    /// The registry returned a schema that can't be parsed.
    #[error("schema {id} can't be used: {cause}")]
    Schema {
        /// The schema id.
        id: SchemaId,
        /// Why.
        cause: SchemaError,
    },
}

impl ClientError {
    /// True if the same request may succeed later.
    pub fn is_retriable(&self) -> bool {
        matches!(
            self,
            Self::Unreachable { .. }
                | Self::Refused {
                    status: 408 | 429 | 500..,
                    ..
                }
        )
    }

    /// True if the subject, version or schema doesn't exist. A plain 404 doesn't count: it means that the URL is wrong.
    pub fn is_not_found(&self) -> bool {
        matches!(
            self,
            Self::Refused {
                error_code: 40401..=40403,
                ..
            }
        )
    }
}
