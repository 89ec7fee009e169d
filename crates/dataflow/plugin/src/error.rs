//! Errors of plugins. They differ by who can fix them.
//!
//! Their texts appear in the status of a task, so they name the cause and the remedy, and never contain a secret.

pub use mainstem_security::InvalidOption;

/// Any error. A plugin usually passes an enum of its own.
type Cause = Box<dyn std::error::Error + Send + Sync>;

/// Why one record can't be processed. `errors.tolerance` decides whether the task goes on.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{cause}")]
pub struct BadRecord {
    pub kind: BadRecordKind,
    pub cause: String,
}

/// What a redrive must know about a bad record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BadRecordKind {
    Invalid,
    /// A change event that empties its table. At the end of its topic, it would delete newer rows too.
    Truncate,
}

impl BadRecordKind {
    /// The value of a dead letter's header.
    pub fn name(self) -> &'static str {
        match self {
            Self::Invalid => "invalid",
            Self::Truncate => "truncate",
        }
    }
}

impl BadRecord {
    pub fn new(cause: impl ToString) -> Self {
        let (kind, cause) = (BadRecordKind::Invalid, cause.to_string());
        Self { kind, cause }
    }

    /// A truncate event that can't be applied.
    pub fn truncate(cause: impl ToString) -> Self {
        let kind = BadRecordKind::Truncate;
        Self {
            kind,
            ..Self::new(cause)
        }
    }

    /// Edits the cause, and keeps the kind.
    #[must_use]
    pub fn reworded(self, edit: impl FnOnce(&str) -> String) -> Self {
        let cause = edit(&self.cause);
        Self { cause, ..self }
    }
}

/// The cause of a retry, if another system can't be reached.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
struct Unreachable {
    address: String,
    message: String,
}

/// The cause of a retry, if nothing is wrong with the connector or its options.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
struct Migration(Cause);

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

    /// A retry. With the `address` of a system that can't be reached, the problems of all its users count as one.
    pub fn retry_at(address: Option<String>, cause: impl Into<Cause>) -> Self {
        let cause = cause.into();
        match address {
            Some(address) => Self::retry(Unreachable {
                address,
                message: cause.to_string(),
            }),
            None => Self::Retry(cause),
        }
    }

    /// The address that [`Self::retry_at`] got.
    pub fn unreachable(&self) -> Option<&str> {
        match self {
            Self::Retry(cause) => Some(&cause.downcast_ref::<Unreachable>()?.address),
            _ => None,
        }
    }

    /// A retry, because a migration in the database has interrupted a snapshot.
    pub fn retry_after_migration(cause: impl Into<Cause>) -> Self {
        Self::retry(Migration(cause.into()))
    }

    pub fn waits_for_migration(&self) -> bool {
        matches!(self, Self::Retry(cause) if cause.is::<Migration>())
    }

    pub fn fatal(cause: impl Into<Cause>) -> Self {
        Self::Fatal(cause.into())
    }
}
