//! Why a request fails, and PostgreSQL's code for it.

use std::io;

use datafusion::arrow::error::ArrowError;
use mainstem_sql::{ErrorClass, SqlError, Unavailable};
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
    #[error("ROLLBACK has undone the changes of rows, but can't undo {0}")]
    NotUndone(String),
    #[error("expected {0}, but found \"{1}\"")]
    Expected(&'static str, String),
    #[error("current transaction is aborted, commands ignored until end of transaction block")]
    Aborted,
    #[error("{0} needs a transaction")]
    NeedsTransaction(&'static str),
    #[error("a read-only transaction can't allow changes after its first query")]
    TooLate,
    #[error("savepoint \"{0}\" does not exist")]
    NoSavepoint(String),
    #[error("cursor \"{0}\" already exists")]
    CursorExists(String),
    #[error("a cursor can only move forward")]
    Backward,
    #[error("COPY has no option \"{0}\"")]
    CopyOption(String),
    #[error("row {row} of the COPY {cause}")]
    CopyData { row: usize, cause: &'static str },
    #[error("row {0} of the COPY isn't valid UTF-8; for a file from Excel, add ENCODING 'WIN1252'")]
    CopyEncoding(usize),
    #[error("the client has ended the COPY: {0}")]
    CopyFailed(String),
    #[error("the first {rows} rows of the COPY are stored; after them: {cause}")]
    CopiedPartly { rows: usize, cause: Box<Self> },
    #[error("{view} is created, but doesn't have all its rows yet: {cause}")]
    Unfilled { view: String, cause: Box<Self> },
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
    #[error("there is no source or table \"{0}\"")]
    NoTable(String),
    #[error("{name} can't be \"{value}\"")]
    Setting { name: String, value: String },
    #[error(
        "mainstem.legacy was removed in 0.6: leave it out, and set TimeZone to UTC if times without a zone are in UTC. See the upgrade steps in CHANGELOG.md"
    )]
    Legacy,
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

fn code_of(fault: ErrorClass) -> Option<&'static str> {
    Some(match fault {
        ErrorClass::Other | ErrorClass::TooDeep => return None,
        ErrorClass::ReadOnly => "25006",
        ErrorClass::Conflict => "40001",
        ErrorClass::UnknownOutcome => "08007",
        ErrorClass::TooLarge => "54000",
        ErrorClass::Syntax => "42601",
        ErrorClass::Unsupported => "0A000",
        ErrorClass::NoSchema => "3F000",
        ErrorClass::NoTable => "42P01",
        ErrorClass::NoColumn => "42703",
        ErrorClass::NoFunction => "42883",
        ErrorClass::NoType => "42704",
        ErrorClass::AmbiguousColumn => "42702",
        ErrorClass::TableExists => "42P07",
        ErrorClass::ColumnTwice => "42701",
        ErrorClass::AliasTwice => "42712",
        ErrorClass::WrongKind => "42809",
        ErrorClass::HasUsers => "2BP01",
        ErrorClass::NeedsKey => "42P16",
        ErrorClass::Grouping => "42803",
        ErrorClass::Windowing => "42P20",
        ErrorClass::Types => "42804",
        ErrorClass::Cast => "42846",
        ErrorClass::Text => "22P02",
        ErrorClass::TimeText => "22007",
        ErrorClass::Range => "22003",
        ErrorClass::DivisionByZero => "22012",
        ErrorClass::Argument => "22023",
        ErrorClass::Null => "23502",
        ErrorClass::SeveralRows => "21000",
        ErrorClass::Memory => "53200",
        ErrorClass::Position => "42P10",
        ErrorClass::NoParameter => "42P02",
        ErrorClass::Limit => "2201W",
        ErrorClass::Pattern => "2201B",
        ErrorClass::Substring => "22011",
    })
}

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
            Self::Syntax(error) => code_of(error.fault).unwrap_or("42601"),
            Self::Sql(error) => code_of(error.fault).unwrap_or(match error.cluster {
                Some(Unavailable::Denied) => "42501",
                Some(Unavailable::Unreachable | Unavailable::Refused) => "58000",
                None => "42000",
            }),
            Self::Expected(..) | Self::CopyOption(_) => "42601",
            Self::Aborted => "25P02",
            Self::NeedsTransaction(_) => "25P01",
            Self::TooLate => "25001",
            Self::NoSavepoint(_) => "3B001",
            Self::CursorExists(_) => "42P03",
            Self::Backward => "55000",
            Self::CopyData { .. } => "22P04",
            Self::CopiedPartly { cause, .. } | Self::Unfilled { cause, .. } => cause.code(),
            Self::Cancelled | Self::Timeout | Self::CopyFailed(_) => "57014",
            Self::ReadOnly => "25006",
            Self::Unsupported(_) | Self::ColumnsChanged | Self::NotUndone(_) => "0A000",
            Self::Encoding | Self::CopyEncoding(_) | Self::Nul => "22021",
            Self::NoStatement(_) => "26000",
            Self::StatementExists(_) => "42P05",
            Self::NoPortal(_) => "34000",
            Self::NoParameter(_) => "42P02",
            Self::Parameter { .. } => "22P02",
            Self::NoSetting(_) => "42704",
            Self::NoTable(_) => "42P01",
            Self::Setting { .. } | Self::Legacy => "22023",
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
