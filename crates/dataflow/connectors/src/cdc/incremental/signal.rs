//! Reads a row of Debezium's signal table.

use serde::{Deserialize, Serialize};
use sqlparser::dialect::GenericDialect;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use crate::cdc::limits::{PLAN_BYTES_MAX, SIGNAL_BYTES_MAX};
use crate::cdc::rules::pattern;

pub const WINDOW_OPEN: &str = "snapshot-window-open";
pub const WINDOW_CLOSE: &str = "snapshot-window-close";

pub enum Signal {
    Execute {
        tables: Vec<Selector>,
        conditions: Vec<Condition>,
    },
    /// Without tables, it stops everything.
    Stop(Vec<Selector>),
    Pause,
    Resume,
    Log,
}

/// The full name of a table, whose parts may be quoted, or a regular expression for full names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selector(pub String);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Condition {
    #[serde(rename = "data-collection")]
    pub tables: Selector,
    pub filter: String,
}

/// Unknown fields are refused, because a misspelled condition would copy a whole table.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
struct Data {
    #[serde(rename = "type")]
    kind: Option<String>,
    data_collections: Vec<Selector>,
    additional_conditions: Vec<Condition>,
    /// The older form, for all tables of the signal.
    additional_condition: Option<String>,
    /// It would only change the order of the rows.
    #[serde(rename = "surrogate-key")]
    _surrogate_key: Option<String>,
}

#[derive(Debug, thiserror::Error)]
pub enum BadSignal {
    #[error("the signal table must have three text columns: id, type and data")]
    Columns,
    #[error(
        "its type isn't execute-snapshot, stop-snapshot, pause-snapshot, resume-snapshot or log"
    )]
    UnknownType,
    #[error("its data has {0} bytes, and the limit is {SIGNAL_BYTES_MAX}")]
    TooLarge(usize),
    #[error("its data isn't the expected JSON: {0}")]
    Json(#[from] serde_json::Error),
    #[error("only snapshots of the type incremental are supported")]
    NotIncremental,
    #[error("data-collections is missing or empty")]
    NoTables,
    #[error("a filter must be one SQL expression, without a semicolon or a comment in /* */")]
    Filter,
    #[error("the signals that wait would have more than {PLAN_BYTES_MAX} bytes")]
    QueueFull,
}

impl Signal {
    pub fn parse(kind: &str, data: &str) -> Result<Self, BadSignal> {
        if data.len() > SIGNAL_BYTES_MAX {
            return Err(BadSignal::TooLarge(data.len()));
        }
        match kind {
            "execute-snapshot" => Data::parse(data)?.into_request(),
            "stop-snapshot" => Ok(Self::Stop(Data::parse(data)?.data_collections)),
            "pause-snapshot" => Ok(Self::Pause),
            "resume-snapshot" => Ok(Self::Resume),
            "log" => Ok(Self::Log),
            _ => Err(BadSignal::UnknownType),
        }
    }
}

impl Data {
    fn parse(text: &str) -> Result<Self, BadSignal> {
        let data: Self = match text.trim() {
            "" => Self::default(),
            json => serde_json::from_str(json)?,
        };
        match &data.kind {
            Some(kind) if !kind.eq_ignore_ascii_case("incremental") => {
                Err(BadSignal::NotIncremental)
            }
            _ => Ok(data),
        }
    }

    fn into_request(self) -> Result<Signal, BadSignal> {
        let (tables, mut conditions) = (self.data_collections, self.additional_conditions);
        conditions.extend(self.additional_condition.map(|filter| Condition {
            tables: Selector(".*".to_owned()),
            filter,
        }));
        if tables.is_empty() {
            return Err(BadSignal::NoTables);
        }
        match conditions
            .iter()
            .all(|condition| is_expression(&condition.filter))
        {
            true => Ok(Signal::Execute { tables, conditions }),
            false => Err(BadSignal::Filter),
        }
    }
}

/// Returns a test for the tables that any of the selectors names.
pub fn matcher(selectors: &[Selector]) -> impl Fn(&str) -> bool + use<> {
    let compiled = Vec::from_iter(selectors.iter().map(|Selector(text)| {
        (
            text.trim().replace(['"', '`'], ""),
            pattern("data-collections", text).ok(),
        )
    }));
    move |table| {
        compiled.iter().any(|(name, pattern)| {
            name == table
                || pattern
                    .as_ref()
                    .is_some_and(|pattern| pattern.is_match(table))
        })
    }
}

/// A database may read quotes differently than this parser, so not even a string may have what ends a statement. MySQL runs some comments.
fn is_expression(sql: &str) -> bool {
    !sql.contains([';', '\0'])
        && !sql.contains("/*")
        && Parser::new(&GenericDialect {})
            .try_with_sql(sql)
            .is_ok_and(|mut parser| {
                parser.parse_expr().is_ok() && parser.peek_token().token == Token::EOF
            })
}
