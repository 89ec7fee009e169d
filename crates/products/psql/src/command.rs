//! The statements that concern only the connection: transactions, settings and prepared statements.

use datafusion::sql::sqlparser::dialect::PostgreSqlDialect;
use datafusion::sql::sqlparser::tokenizer::{Token, Tokenizer};

use crate::error::{PsqlError, Result};
use crate::settings::READ_ONLY;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Command {
    Begin(Modes),
    SetTransaction(Modes),
    Commit,
    Rollback {
        ends: bool,
    },
    Set {
        name: String,
        value: String,
        is_local: bool,
    },
    Reset(String),
    Show(String),
    /// `None` for all.
    Deallocate(Option<String>),
    Discard,
    /// It has nothing to do here. This is its tag.
    Accepted(&'static str),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Modes {
    pub(crate) is_read_only: Option<bool>,
    pub(crate) wants_snapshot: bool,
}

const FIRST_WORDS: [&str; 18] = [
    "begin",
    "start",
    "commit",
    "end",
    "rollback",
    "abort",
    "savepoint",
    "release",
    "set",
    "reset",
    "show",
    "deallocate",
    "discard",
    "close",
    "unlisten",
    "copy",
    "declare",
    "prepare",
];

/// `None` if the statement is for the session.
pub(crate) fn parse(first_word: &str, text: &str) -> Result<Option<Command>> {
    if !FIRST_WORDS
        .iter()
        .any(|it| it.eq_ignore_ascii_case(first_word))
    {
        return Ok(None);
    }
    let words = words(text);
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    Ok(Some(match &words[..] {
        ["begin", rest @ ..] | ["start", "transaction", rest @ ..] => Command::Begin(modes(rest)),
        ["commit" | "end", ..] => Command::Commit,
        ["rollback" | "abort", rest @ ..] => Command::Rollback {
            ends: !rest.contains(&"to"),
        },
        ["savepoint", _] => Command::Accepted("SAVEPOINT"),
        ["release", _, ..] => Command::Accepted("RELEASE"),
        ["close", "all"] => Command::Accepted("CLOSE CURSOR ALL"),
        ["unlisten", _] => Command::Accepted("UNLISTEN"),
        ["set", "transaction", rest @ ..] => Command::SetTransaction(modes(rest)),
        ["set", "session", "characteristics", rest @ ..] => match modes(rest).is_read_only {
            Some(is_on) => return Ok(set(&[READ_ONLY, "=", &is_on.to_string()], false)),
            None => Command::SetTransaction(modes(rest)),
        },
        ["set", "local", rest @ ..] => return Ok(set(rest, true)),
        ["set", "session", rest @ ..] | ["set", rest @ ..] => return Ok(set(rest, false)),
        ["reset", rest @ ..] => Command::Reset(name(rest)),
        ["show", "tables" | "topics" | "jobs" | "create", ..] => return Ok(None),
        ["show", rest @ ..] => Command::Show(name(rest)),
        ["deallocate", .., "all"] => Command::Deallocate(None),
        ["deallocate", .., name] => Command::Deallocate(Some((*name).to_owned())),
        ["discard", "all"] => Command::Discard,
        ["copy", ..] => {
            return Err(PsqlError::Unsupported(
                "COPY (use mainstem produce, or psql --csv)",
            ));
        }
        ["declare", ..] => return Err(PsqlError::Unsupported("DECLARE CURSOR")),
        ["prepare", ..] => return Err(PsqlError::Unsupported("PREPARE as a statement")),
        _ => return Ok(None),
    }))
}

/// Empty if the text has an error, which the session's parser then names.
fn words(text: &str) -> Vec<String> {
    let tokens = Tokenizer::new(&PostgreSqlDialect {}, text).tokenize();
    let word = |token: Token| match token {
        Token::Whitespace(_) | Token::SemiColon => None,
        Token::Word(word) if word.quote_style.is_none() => Some(word.value.to_lowercase()),
        Token::Word(word) => Some(word.value),
        Token::SingleQuotedString(text) | Token::EscapedStringLiteral(text) => Some(text),
        other => Some(other.to_string()),
    };
    tokens.into_iter().flatten().filter_map(word).collect()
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
        ["default"] => Command::Reset(name),
        _ => Command::Set {
            name,
            value: value.concat(),
            is_local,
        },
    })
}
