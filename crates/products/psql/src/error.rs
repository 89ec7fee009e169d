//! Why a request fails, and PostgreSQL's code for it.

use std::io;

use datafusion::arrow::error::ArrowError;
use mainstem_sql::{SqlError, Unavailable};
use pgwire::api::Type;
use pgwire::error::PgWireError;

pub(crate) type Result<T> = std::result::Result<T, PsqlError>;

#[derive(Debug, thiserror::Error)]
pub(crate) enum PsqlError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("invalid message: {0}")]
    Protocol(&'static str),
    #[error("the message has {bytes} bytes, and the limit is {limit}")]
    TooLarge { bytes: usize, limit: usize },
    #[error("other machines must use TLS: connect with sslmode=verify-full")]
    NeedsTls,
    #[error("authentication failed: {reason}")]
    Login { reason: String },
    #[error("the login has ended; connect again")]
    LoginEnded,
    /// The node is cut off from its cluster, or its disk is dead.
    #[error("{0}")]
    Out(String),
    #[error("too many connections: the limit is {0}")]
    Full(usize),
    #[error("the node is stopping")]
    Stopping,
    #[error("the process for queries has ended, and the node's log has the cause; connect again")]
    Crashed,
    #[error(transparent)]
    Syntax(Box<SqlError>),
    #[error(transparent)]
    Sql(Box<SqlError>),
    #[error("canceling statement due to user request")]
    Cancelled,
    #[error("canceling statement due to statement timeout")]
    Timeout,
    #[error("this statement makes a change, but the transaction is read-only")]
    ReadOnly,
    #[error("ROLLBACK has undone nothing: each statement took effect when it ran")]
    NotUndone,
    #[error("too many {what}: the limit is {limit}")]
    Limit { what: &'static str, limit: usize },
    #[error("{0} isn't supported")]
    Unsupported(&'static str),
    #[error("the text isn't valid UTF-8")]
    Encoding,
    #[error(
        "a text has a NUL character, which PostgreSQL's clients can't read; select replace(column, chr(0), '')"
    )]
    Nul,
    #[error("a date or time is out of range")]
    TimeRange,
    #[error("prepared statement \"{0}\" does not exist")]
    NoStatement(String),
    #[error("prepared statement \"{0}\" already exists")]
    StatementExists(String),
    #[error("portal \"{0}\" does not exist")]
    NoPortal(String),
    #[error("there is no parameter {0}")]
    NoParameter(String),
    #[error("the statement needs {wanted} {what}, but got {given}")]
    Count {
        what: &'static str,
        wanted: usize,
        given: usize,
    },
    #[error("parameter ${number} can't be read as {wanted}")]
    Parameter { number: usize, wanted: Type },
    /// Drivers recognise these words, and prepare the statement again.
    #[error("cached plan must not change result type")]
    ColumnsChanged,
    #[error("there is no setting \"{0}\"")]
    NoSetting(String),
    #[error("{name} can't be \"{value}\"")]
    Setting { name: String, value: String },
    #[error(transparent)]
    Arrow(#[from] ArrowError),
    #[error(transparent)]
    Wire(#[from] PgWireError),
}

impl From<SqlError> for PsqlError {
    fn from(error: SqlError) -> Self {
        Self::Sql(Box::new(error))
    }
}

/// The planner's errors are text, so their words choose the code.
const CODES: [(&str, &str); 8] = [
    ("there is no column", "42703"),
    ("there is no source or table", "42P01"),
    ("invalid function", "42883"),
    ("by zero", "22012"),
    ("overflow", "22003"),
    ("cannot cast", "22P02"),
    ("exists", "42P07"),
    (" memory", "53200"),
];

impl PsqlError {
    /// The SQLSTATE.
    pub(crate) fn code(&self) -> &'static str {
        match self {
            Self::Io(_) => "08006",
            Self::Protocol(_) | Self::Count { .. } => "08P01",
            Self::TooLarge { .. } | Self::Limit { .. } => "54000",
            Self::NeedsTls | Self::LoginEnded => "28000",
            Self::Login { .. } => "28P01",
            Self::Full(_) => "53300",
            Self::Stopping => "57P01",
            Self::Out(_) => "57P03",
            Self::Crashed => "57P02",
            Self::Syntax(_) => "42601",
            Self::Sql(error) => match error.cluster {
                Some(Unavailable::Denied) => "42501",
                Some(Unavailable::Unreachable | Unavailable::Refused) => "58000",
                None => {
                    let message = error.message.to_lowercase();
                    let found = CODES.iter().find(|(words, _)| message.contains(words));
                    found.map_or("42000", |(_, code)| code)
                }
            },
            Self::Cancelled | Self::Timeout => "57014",
            Self::ReadOnly => "25006",
            Self::Unsupported(_) | Self::ColumnsChanged | Self::NotUndone => "0A000",
            Self::Encoding | Self::Nul => "22021",
            Self::TimeRange => "22008",
            Self::NoStatement(_) => "26000",
            Self::StatementExists(_) => "42P05",
            Self::NoPortal(_) => "34000",
            Self::NoParameter(_) => "42P02",
            Self::Parameter { .. } => "22P02",
            Self::NoSetting(_) => "42704",
            Self::Setting { .. } => "22023",
            Self::Arrow(_) => "22000",
            Self::Wire(_) => "XX000",
        }
    }

    /// True if the connection can't go on after a request has failed with this.
    pub(crate) fn is_fatal(&self) -> bool {
        matches!(self, Self::Io(_) | Self::Protocol(_))
    }
}

pub(crate) fn check_limit(what: &'static str, count: usize, limit: usize) -> Result<()> {
    match count <= limit {
        true => Ok(()),
        false => Err(PsqlError::Limit { what, limit }),
    }
}
