//! Errors of statements: what is wrong, where in the text, and how to fix it.

use datafusion_common::DataFusionError;
use mainstem_client::ClientError;
use mainstem_protocol::ErrorCode;

use crate::hide;

/// A range of characters in one line of the SQL text. Lines and columns count from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TextSpan {
    pub line: usize,
    pub column: usize,
    /// At least 1.
    pub width: usize,
}

/// Why a statement can't run.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct SqlError {
    /// One line, unless it asks for consent.
    pub message: String,
    pub place: Option<TextSpan>,
    /// How to fix it.
    pub hint: Option<String>,
    pub fault: ErrorClass,
    /// Set if the cluster failed, not the statement.
    pub cluster: Option<Unavailable>,
    /// Set if the statement only needs the user's consent to `message`: the SQL to run once they agree.
    pub confirmed: Option<Box<str>>,
}

/// The kind of a mistake, for programs. PostgreSQL's port derives its codes from this.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorClass {
    Other,
    Syntax,
    /// The statement is nested too deeply for the parser.
    TooDeep,
    Unsupported,
    NoSchema,
    NoTable,
    NoColumn,
    /// Also an operator, or a function for other types.
    NoFunction,
    NoType,
    AmbiguousColumn,
    TableExists,
    ColumnTwice,
    AliasTwice,
    WrongKind,
    HasUsers,
    NeedsKey,
    Grouping,
    Windowing,
    Types,
    Cast,
    Text,
    TimeText,
    Range,
    DivisionByZero,
    Argument,
    Null,
    SeveralRows,
    Memory,
    /// `ORDER BY 9` without such a column.
    Position,
    NoParameter,
    Limit,
    Pattern,
    Substring,
    /// The statement makes a change, but may only read.
    ReadOnly,
    /// Somebody else's change has aborted the transaction. It may succeed if it runs again.
    Conflict,
    /// The cluster hasn't said whether a transaction is committed.
    UnknownOutcome,
    /// A transaction has exceeded its size limit.
    TooLarge,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unavailable {
    /// No connection, or no response in time.
    Unreachable,
    /// The cluster refused the request.
    Refused,
    /// The caller lacks a permission.
    Denied,
}

impl SqlError {
    /// Hides passwords, because a message can quote the statement.
    pub fn new(message: impl Into<String>) -> Self {
        Self {
            message: hide::secrets(&message.into(), hide::may_be_password),
            place: None,
            hint: None,
            fault: ErrorClass::Other,
            cluster: None,
            confirmed: None,
        }
    }

    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }

    /// Sets the kind unless the error already has one.
    #[must_use]
    pub fn of(mut self, fault: ErrorClass) -> Self {
        if self.fault == ErrorClass::Other {
            self.fault = fault;
        }
        self
    }

    /// Makes [`Self::confirmed`] go on with the statements that haven't run.
    #[must_use]
    pub fn followed_by(mut self, rest: impl Iterator<Item = String>) -> Self {
        // A statement can end in a comment.
        let join =
            |first: Box<str>| rest.fold(first.into_string(), |all, next| all + "\n;" + &next);
        self.confirmed = self.confirmed.map(join).map(Into::into);
        self
    }

    /// Adds the place unless the error already has one.
    #[must_use]
    pub fn at(mut self, place: Option<TextSpan>) -> Self {
        self.place = self.place.or(place);
        self
    }
}

impl From<ClientError> for SqlError {
    fn from(error: ClientError) -> Self {
        let cluster = match &error {
            ClientError::Connect { .. }
            | ClientError::Lost { .. }
            | ClientError::Timeout { .. } => Unavailable::Unreachable,
            _ if error.is_denied() => Unavailable::Denied,
            _ => Unavailable::Refused,
        };
        let is_missing = error.code() == Some(ErrorCode::UnknownTopicOrPartition);
        Self {
            cluster: Some(cluster),
            hint: is_missing.then(|| "list the topics: mainstem topic list".to_owned()),
            fault: match is_missing {
                true => ErrorClass::NoTable,
                false => ErrorClass::Other,
            },
            ..Self::new(error.to_string())
        }
    }
}

/// Carries an error through DataFusion.
pub fn refusal(error: SqlError) -> DataFusionError {
    DataFusionError::External(Box::new(error))
}
