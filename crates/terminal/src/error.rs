//! Why records can't be read, sent or printed. The binary adds advice and an exit code.

use std::io;

use mainstem_client::ClientError;

#[derive(Debug)]
pub enum TerminalError {
    /// The input was refused.
    No {
        message: String,
        hint: Option<String>,
    },
    /// One line or row of the input was refused. See [`Self::counting`].
    Record {
        number: String,
        /// It continues after the number, such as ` has no key`.
        rest: String,
        hint: String,
    },
    /// The options don't fit.
    Use {
        message: String,
        hint: String,
    },
    /// A request to the cluster failed. The advice may name the topic.
    Request {
        error: ClientError,
        topic: Option<String>,
    },
    #[cfg(feature = "products")]
    Registry(mainstem_schema::client::ClientError),
    System(io::Error),
}

impl TerminalError {
    #[cfg(any(test, feature = "products"))]
    pub(crate) fn no(message: impl Into<String>) -> Self {
        Self::No {
            message: message.into(),
            hint: None,
        }
    }

    pub(crate) fn with_hint(message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self::No {
            message: message.into(),
            hint: Some(hint.into()),
        }
    }

    pub(crate) fn at_line(
        number: impl ToString,
        rest: impl Into<String>,
        hint: impl Into<String>,
    ) -> Self {
        Self::Record {
            number: number.to_string(),
            rest: rest.into(),
            hint: hint.into(),
        }
    }

    /// Words the place of a refused record, in a `unit` such as `line` or `row`. Other errors stay as they are.
    #[must_use]
    pub fn counting(self, unit: &str) -> Self {
        match self {
            Self::Record { number, rest, hint } => {
                Self::with_hint(format!("{unit} {number}{rest}"), hint)
            }
            other => other,
        }
    }

    /// Puts another remedy first.
    pub(crate) fn or_else(mut self, first: &str) -> Self {
        if let Self::No {
            hint: Some(hint), ..
        }
        | Self::Record { hint, .. } = &mut self
        {
            *hint = format!("{first}   ·   or {hint}");
        }
        self
    }

    pub(crate) fn usage(message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self::Use {
            message: message.into(),
            hint: hint.into(),
        }
    }
}

impl From<ClientError> for TerminalError {
    fn from(error: ClientError) -> Self {
        Self::Request { error, topic: None }
    }
}

impl From<io::Error> for TerminalError {
    fn from(error: io::Error) -> Self {
        Self::System(error)
    }
}
