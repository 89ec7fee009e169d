//! Errors of the search sink, and which of them may pass.

use mainstem_plugin::Error;
use serde_json::Value as Json;

use super::limits::REASON_CHARS_MAX;
use crate::http::{self, HttpError, Response};

#[derive(Debug, thiserror::Error)]
pub enum SearchError {
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error("the search cluster returned {status}: {reason}; {}", remedy(*.status))]
    Status { status: u16, reason: String },
    #[error("the response isn't from Elasticsearch or OpenSearch; check connection.url")]
    Unreadable,
    #[error(
        "the index {index} has the offsets of an earlier topic named {topic}, so records would be lost; delete the index, or route the topic to another"
    )]
    TopicRecreated { index: String, topic: String },
    #[error(transparent)]
    Positions(#[from] mainstem_sinks::SinkError),
}

impl SearchError {
    /// `error` is the field of this name in a response, or in one of its items.
    pub fn status(status: u16, error: &Json) -> Self {
        let parts = [
            error,
            &error["type"],
            &error["reason"],
            &error["caused_by"]["reason"],
        ];
        let parts: Vec<_> = parts.into_iter().filter_map(Json::as_str).collect();
        let reason = match parts.is_empty() {
            true => "no reason given".to_owned(),
            false => parts.join(": ").chars().take(REASON_CHARS_MAX).collect(),
        };
        Self::Status { status, reason }
    }

    pub fn of_response(response: &Response) -> Self {
        let body: Json = serde_json::from_slice(&response.body).unwrap_or_default();
        Self::status(response.status, &body["error"])
    }

    pub fn is_transient(&self) -> bool {
        match self {
            Self::Http(_) => true,
            // A closed or blocked index has the status of a bad document or a missing privilege.
            Self::Status { status, reason } => {
                http::is_transient(*status)
                    || reason.starts_with("index_closed_")
                    || reason.starts_with("cluster_block_")
            }
            Self::Unreadable | Self::TopicRecreated { .. } | Self::Positions(_) => false,
        }
    }
}

impl From<SearchError> for Error {
    fn from(cause: SearchError) -> Self {
        match cause.is_transient() {
            true => Self::retry(cause),
            false => Self::fatal(cause),
        }
    }
}

fn remedy(status: u16) -> &'static str {
    match status {
        400 => "check the document and the index",
        401 => "check connection.username and connection.password",
        403 => "check the user's privileges and the blocks of the index",
        413 => "raise the cluster's http.max_content_length",
        429 | 500.. => "check the cluster's load and free space",
        _ => "check connection.url",
    }
}
