//! The statements that concern only the connection: transactions, settings and prepared statements.

use mainstem_sql::Name;

use crate::error::{PsqlError, Result};
use crate::settings::READ_ONLY;
use crate::words::Words;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Command {
    /// With its tag.
    Begin(Modes, &'static str),
    SetTransaction(Modes),
    End {
        commits: bool,
        /// True if another transaction begins at once.
        chains: bool,
    },
    Savepoint(String),
    Release(String),
    RollbackTo(String),
    Set {
        name: String,
        value: String,
        is_local: bool,
    },
    /// With its tag.
    Reset(String, &'static str),
    Show(String),
    /// `None` for all.
    Deallocate(Option<String>),
    /// The same for cursors.
    Close(Option<String>),
    Discard,
    Refresh(Name),
    /// A change that has nothing to do here: its tag, and why.
    Needless(&'static str, &'static str),
    /// It has nothing to do here. This is its tag.
    Accepted(&'static str),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Modes {
    pub(crate) is_read_only: Option<bool>,
    pub(crate) wants_snapshot: bool,
}

const FIRST_WORDS: &str = "begin start commit end rollback abort savepoint release set reset show deallocate discard close unlisten prepare refresh create drop";
const NO_INDEXES: &str = "there are no indexes: a table and a view are read by their key";

/// `None` if the statement is for the session.
pub(crate) fn parse(first_word: &str, text: &str) -> Result<Option<Command>> {
    if !FIRST_WORDS
        .split(' ')
        .any(|it| it.eq_ignore_ascii_case(first_word))
    {
        return Ok(None);
    }
    let mut all = Words::new(text);
    if all.take("refresh") {
        all.expect("MATERIALIZED")
            .and_then(|()| all.expect("VIEW"))?;
        all.take("concurrently");
        let view = all.table()?;
        let _ = all.take("with") && all.take("data");
        return all.end().map(|()| Some(Command::Refresh(view)));
    }
    let words = Vec::from_iter(std::iter::from_fn(|| all.value()));
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let owned = |name: &&str| (*name).to_owned();
    Ok(Some(match &words[..] {
        ["begin", rest @ ..] => Command::Begin(modes(rest), "BEGIN"),
        ["start", "transaction", rest @ ..] => Command::Begin(modes(rest), "START TRANSACTION"),
        ["rollback", rest @ .., name] if rest.contains(&"to") => Command::RollbackTo(owned(name)),
        [first @ ("commit" | "end" | "rollback" | "abort"), rest @ ..] => Command::End {
            commits: matches!(*first, "commit" | "end"),
            chains: rest.ends_with(&["and", "chain"]),
        },
        ["savepoint", name] => Command::Savepoint(owned(name)),
        ["release", .., name] => Command::Release(owned(name)),
        ["close", "all"] => Command::Close(None),
        ["close", name] => Command::Close(Some(owned(name))),
        ["unlisten", _] => Command::Accepted("UNLISTEN"),
        ["set", "transaction", rest @ ..] => Command::SetTransaction(modes(rest)),
        ["set", "session", "characteristics", rest @ ..] => match modes(rest).is_read_only {
            Some(is_on) => return Ok(set(&[READ_ONLY, "=", &is_on.to_string()], false)),
            None => Command::SetTransaction(modes(rest)),
        },
        ["set", "session", "authorization", "default"] | ["set", "role", "none"] => {
            Command::Accepted("SET")
        }
        ["set", "local", rest @ ..] => return Ok(set(rest, true)),
        ["set", "session", rest @ ..] | ["set", rest @ ..] => return Ok(set(rest, false)),
        ["reset", rest @ ..] => Command::Reset(name(rest), "RESET"),
        [
            "show",
            "tables" | "topics" | "jobs" | "functions" | "create" | "materialized" | "views"
            | "sources" | "sinks",
            ..,
        ] => return Ok(None),
        ["show", rest @ ..] => Command::Show(name(rest)),
        ["deallocate", .., "all"] => Command::Deallocate(None),
        ["deallocate", .., name] => Command::Deallocate(Some(owned(name))),
        ["discard", "all"] => Command::Discard,
        ["discard", "plans"] => Command::Accepted("DISCARD PLANS"),
        ["discard", "sequences"] => Command::Accepted("DISCARD SEQUENCES"),
        ["discard", "temp" | "temporary"] => Command::Accepted("DISCARD TEMP"),
        ["create", "index", ..] => Command::Needless("CREATE INDEX", NO_INDEXES),
        ["drop", "index", ..] => Command::Needless("DROP INDEX", NO_INDEXES),
        ["create", "schema", "if", "not", "exists", "public"] => {
            Command::Needless("CREATE SCHEMA", "the schema public exists already")
        }
        ["prepare", ..] => return Err(PsqlError::Unsupported("PREPARE as a statement")),
        _ => return Ok(None),
    }))
}

fn modes(words: &[&str]) -> Modes {
    let access = words.iter().rfind(|it| matches!(**it, "only" | "write"));
    Modes {
        is_read_only: access.map(|it| *it == "only"),
        wants_snapshot: words.contains(&"repeatable") || words.contains(&"serializable"),
    }
}

fn name(words: &[&str]) -> String {
    match words {
        ["transaction", "isolation", "level"] => "transaction_isolation".to_owned(),
        _ => words.concat().to_lowercase(),
    }
}

fn set(words: &[&str], is_local: bool) -> Option<Command> {
    let (name, value) = match words {
        ["time", "zone", value @ ..] => ("timezone".to_owned(), value),
        ["names", value @ ..] => ("client_encoding".to_owned(), value),
        _ => {
            let at = words.iter().position(|it| matches!(*it, "=" | "to"))?;
            (name(&words[..at]), &words[at + 1..])
        }
    };
    Some(match value {
        ["default"] => Command::Reset(name, "SET"),
        ["local"] if name == "timezone" => Command::Reset(name, "SET"),
        _ => Command::Set {
            name,
            value: value.concat(),
            is_local,
        },
    })
}
