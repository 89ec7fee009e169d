//! Why a request fails. The texts that tools look for are Kafka Connect's.

use axum::http::StatusCode;
use mainstem_access::Denied;
use mainstem_client::stored::StoredValueError;
use mainstem_client::{ClientError, ReadError, SendError, TransactionError};
use mainstem_plugin::InvalidOption;

use crate::limits::{REDRIVES_PER_USER, TRIALS_MAX};

/// Why a request fails.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RequestError {
    #[error(transparent)]
    Denied(#[from] Denied),
    #[error("Connector {0} not found")]
    NoConnector(String),
    #[error("Unknown connector {0}")]
    NoConnectorToChange(String),
    #[error("Unknown connector: {0}")]
    NoConnectorToRestart(String),
    #[error("Unknown task: {0}")]
    NoTaskToRestart(String),
    #[error("No status found for connector {0}")]
    NoStatus(String),
    #[error("No status found for task {0}")]
    NoTask(String),
    #[error("Unknown plugin {0}.")]
    NoPlugin(String),
    #[error("Logger {0} not found.")]
    NoLogger(String),
    #[error("invalid log level '{0}'.")]
    NoLevel(String),
    #[error("Connector {0} already exists")]
    Exists(String),
    #[error("Connector {name} belongs to a SQL statement. Use SQL instead: {statements}")]
    DeclaredInSql { name: String, statements: String },
    #[error("Connector configuration is invalid and contains the following {} error(s):\n{}\nYou can also find the above list of errors at the endpoint `/connector-plugins/{{connectorType}}/config/validate`", .0.len(), lines(.0))]
    Invalid(Vec<InvalidOption>),
    #[error(
        "Connector name configuration ({config}) doesn't match connector name in the URL ({url})"
    )]
    OtherName { config: String, url: String },
    #[error("Included connector type {config} does not match request type {url}")]
    OtherClass { config: String, url: String },
    /// The body is JSON, but not what the route takes.
    #[error("{0}")]
    Body(&'static str),
    #[error(
        "Connectors must be in the STOPPED state before their offsets can be modified. This can be done for the specified connector by issuing a 'PUT' request to the '/connectors/{0}/stop' endpoint"
    )]
    NotStopped(String),
    #[error("Failed to modify offsets for connector {connector}: {cause}")]
    Offsets { connector: String, cause: String },
    #[error(
        "Connector {0} has no dead letters to put back. Only a sink with errors.tolerance=all has them"
    )]
    NoLetters(String),
    #[error(
        "You already have {REDRIVES_PER_USER} redrives that run or wait for your quota. Try again when one has ended"
    )]
    TooManyRedrives,
    #[error("{TRIALS_MAX} trials are running. Try again when one has ended")]
    TooManyTrials,
    #[error(
        "This worker runs {} comparisons already. Try again when one has ended.",
        crate::limits::RECONCILES_MAX
    )]
    TooManyReconciles,
    #[error(
        "This worker has no such comparison. It has restarted, or another worker got the first request."
    )]
    NoReconcile,
    #[error("The comparison can't start: {0}")]
    Reconcile(std::io::Error),
    #[error("The trial ended without a result: {0}")]
    Trial(std::io::Error),
    #[error(
        "Apache Kafka Connect wrote topic {topic} last, and its group {group} is still running. Stop it to move its connectors here, or start Mainstem with --connect-topics PREFIX"
    )]
    Foreign { topic: String, group: String },
    #[error("Cannot complete request because of a conflicting operation (e.g. worker rebalance)")]
    Conflict,
    #[error("topic {topic} can't hold the state of connectors; it needs {needs}")]
    Unsuitable { topic: String, needs: &'static str },
    #[error("the stored record {key} can't be read: {cause}. Use the release that wrote it")]
    Unreadable {
        key: String,
        cause: StoredValueError,
    },
    #[error("Request timed out")]
    TimedOut(#[from] tokio::time::error::Elapsed),
    #[error("topic {0} can't be read any more; try again")]
    Interrupted(String),
    #[error(transparent)]
    Request(#[from] ClientError),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Send(#[from] SendError),
    #[error(transparent)]
    Write(#[from] TransactionError),
}

impl RequestError {
    pub(crate) fn status(&self) -> StatusCode {
        match self {
            Self::Denied(_) => StatusCode::FORBIDDEN,
            Self::NoConnector(_)
            | Self::NoConnectorToChange(_)
            | Self::NoConnectorToRestart(_)
            | Self::NoTaskToRestart(_)
            | Self::NoStatus(_)
            | Self::NoTask(_)
            | Self::NoPlugin(_)
            | Self::NoLogger(_)
            | Self::NoLevel(_) => StatusCode::NOT_FOUND,
            Self::NoReconcile => StatusCode::GONE,
            Self::Exists(_) | Self::Foreign { .. } | Self::Conflict => StatusCode::CONFLICT,
            Self::TooManyRedrives | Self::TooManyTrials | Self::TooManyReconciles => {
                StatusCode::TOO_MANY_REQUESTS
            }
            Self::Invalid(_)
            | Self::DeclaredInSql { .. }
            | Self::OtherName { .. }
            | Self::OtherClass { .. }
            | Self::Body(_)
            | Self::NotStopped(_)
            | Self::NoLetters(_) => StatusCode::BAD_REQUEST,
            Self::Offsets { .. }
            | Self::Unsuitable { .. }
            | Self::Unreadable { .. }
            | Self::TimedOut(_)
            | Self::Reconcile(_)
            | Self::Trial(_)
            | Self::Interrupted(_)
            | Self::Request(_)
            | Self::Read(_)
            | Self::Send(_)
            | Self::Write(_) => StatusCode::INTERNAL_SERVER_ERROR,
        }
    }
}

/// A line for each problem. Each names its option once.
pub(crate) fn lines(problems: &[InvalidOption]) -> String {
    let line = |problem: &InvalidOption| match problem.message.contains(&problem.option) {
        true => problem.message.clone(),
        false => problem.to_string(),
    };
    problems.iter().map(line).collect::<Vec<_>>().join("\n")
}
