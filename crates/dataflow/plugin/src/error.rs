//! Errors of plugins. They differ by who can fix them.
//!
//! Their texts appear in the status of a task, so they name the cause and the remedy, and never contain a secret.

pub use mainstem_security::InvalidOption;

/// Any error. A plugin usually passes an enum of its own.
type Cause = Box<dyn std::error::Error + Send + Sync>;

/// Why one record can't be processed. `errors.tolerance` decides whether the task goes on.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct BadRecord(pub String);

impl BadRecord {
    pub fn new(cause: impl ToString) -> Self {
        Self(cause.to_string())
    }
}

/// Why a task can't go on. After any of these, the runtime drops the source or sink.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// It may pass, like a lost connection or a full disk. After a pause, the task starts again at its committed positions.
    #[error(transparent)]
    Retry(Cause),
    #[error(transparent)]
    Config(#[from] InvalidOption),
    /// Somebody must act. The task stays failed until it is restarted.
    #[error(transparent)]
    Fatal(Cause),
    #[error("another worker has taken over the task")]
    Fenced,
}

impl Error {
    pub fn retry(cause: impl Into<Cause>) -> Self {
        Self::Retry(cause.into())
    }

    pub fn fatal(cause: impl Into<Cause>) -> Self {
        Self::Fatal(cause.into())
    }
}
