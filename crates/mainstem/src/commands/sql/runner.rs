//! Where statements run, in this process or on a node, and the question that they can end with.

use mainstem_sql::SqlError;

use crate::cli::Global;
use crate::confirm::confirm;
use crate::failure::Failure;
use crate::output::warn;

pub(super) trait Runner {
    /// Runs statements and prints their results. It stops at one that needs consent.
    async fn execute(&mut self, global: &Global, text: &str) -> Result<Option<Question>, Failure>;

    /// The first column of a listing such as `SHOW TABLES`. Empty after an error.
    async fn names(&mut self, statement: &str) -> Vec<String>;
}

/// A statement that waits for the user's consent.
pub(super) struct Question {
    /// What it would do.
    pub(super) effects: String,
    /// The SQL that does it, and runs the remaining statements.
    pub(super) confirmed: String,
}

impl Question {
    /// Fails with the error, unless it only asks for consent.
    pub(super) fn of(error: SqlError, text: &str) -> Result<Self, Failure> {
        match error.confirmed {
            Some(confirmed) => Ok(Self {
                effects: error.message,
                confirmed: confirmed.into(),
            }),
            None => Err(super::failure(&error, text)),
        }
    }
}

pub(super) async fn run_scripts(
    global: &Global,
    runner: &mut impl Runner,
    scripts: Vec<String>,
) -> Result<(), Failure> {
    for mut text in scripts {
        while let Some(question) = runner.execute(global, &text).await? {
            warn(&question.effects);
            confirm(global, "make these changes").await?;
            text = question.confirmed;
        }
    }
    Ok(())
}
