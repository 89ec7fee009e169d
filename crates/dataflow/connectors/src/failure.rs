//! Tells the runtime what to do after a database or lake has failed.

use mainstem_plugin::Error;
use mainstem_sinks::SinkError;

/// A failure, and what the user can do about it.
#[derive(Debug, thiserror::Error)]
#[error("{0}; {1}")]
pub(crate) struct WithRemedy(pub(crate) SinkError, pub(crate) &'static str);

pub(crate) fn failure(error: SinkError) -> Error {
    match error {
        SinkError::Fenced { .. } => Error::Fenced,
        // A retry would silently start a new table without the earlier rows.
        SinkError::Dropped { .. } | SinkError::Deleted { .. } => Error::fatal(WithRemedy(
            error,
            "restore it and restart the task, or reset the connector's offsets to copy all records again",
        )),
        _ if error.is_retriable() => Error::retry_at(error.unreachable().map(str::to_owned), error),
        _ => Error::fatal(error),
    }
}
