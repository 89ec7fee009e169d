//! Errors of the search sink, and which of them may pass.

use mainstem_plugin::Error;
use serde_json::Value as Json;

use super::limits::REASON_CHARS_MAX;
use crate::http::{self, HttpError, Response};

/// A fault of the index that has the status of a bad document or a missing privilege.
struct IndexFault {
    /// The start of the reason.
    start: &'static str,
    may_pass: bool,
    remedy: &'static str,
}

#[rustfmt::skip]
const INDEX_FAULTS: [IndexFault; 8] = [
    IndexFault { start: "index_closed_", may_pass: true, remedy: "open the index" },
    IndexFault { start: "cluster_block_", may_pass: true, remedy: "check the blocks of the index, and the cluster's free space" },
    IndexFault { start: "illegal_argument_exception: no write index", may_pass: true, remedy: "give the alias a write index" },
    IndexFault { start: "illegal_argument_exception: pipeline with id", may_pass: true, remedy: "check index.default_pipeline and index.final_pipeline" },
    IndexFault { start: "validation_exception: Validation Failed: 1: this action would add", may_pass: true, remedy: "delete old indexes, or raise cluster.max_shards_per_node" },
    IndexFault { start: "illegal_argument_exception: only write ops with an op_type of create", may_pass: false, remedy: "data streams aren't supported" },
    IndexFault { start: "routing_missing_", may_pass: false, remedy: "use an index that doesn't require routing" },
    IndexFault { start: "document_source_missing_", may_pass: false, remedy: "upserts need an index that stores _source" },
];

#[derive(Debug, thiserror::Error)]
pub enum SearchError {
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error("the search cluster returned {status}: {reason}; {}", remedy(*.status, .reason))]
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

    pub fn blames_document(&self) -> bool {
        matches!(self, Self::Status { status: 400 | 413, reason } if index_fault(reason).is_none())
    }

    pub fn is_transient(&self) -> bool {
        match self {
            Self::Http(_) => true,
            Self::Status { status, reason } => {
                http::is_transient(*status)
                    || index_fault(reason).is_some_and(|fault| fault.may_pass)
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

fn index_fault(reason: &str) -> Option<&'static IndexFault> {
    // Only the start counts. The rest may quote the document.
    INDEX_FAULTS
        .iter()
        .find(|fault| reason.starts_with(fault.start))
}

fn remedy(status: u16, reason: &str) -> &'static str {
    if let Some(fault) = index_fault(reason) {
        return fault.remedy;
    }
    match status {
        400 => "check the document and the index",
        401 => "check connection.username and connection.password",
        403 => "check the user's privileges and the blocks of the index",
        413 => "raise the cluster's http.max_content_length",
        429 | 500.. => "check the cluster's load and free space",
        _ => "check connection.url",
    }
}
