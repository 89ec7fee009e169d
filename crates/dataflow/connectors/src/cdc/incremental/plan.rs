//! What is still to be copied. This is all that incremental snapshots store.
//!
//! Requests run one after the other. Each copies its tables in the order of their names, so its size doesn't depend on their number.

use std::collections::{BTreeSet, VecDeque};
use std::fmt::Display;
use std::ops::Bound::{Excluded, Unbounded};
use std::slice::from_ref;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value as Json};

use super::signal::{BadSignal, Condition, Selector, Signal, matcher};
use super::skipped::SkippedList;
use crate::cdc::limits::PLAN_BYTES_MAX;

const VERSION: u64 = 1;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    requests: VecDeque<Request>,
    /// A table of the first request.
    pub current: Option<TableCopy>,
    pub is_paused: bool,
    #[serde(flatten)]
    pub skipped: SkippedList,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Request {
    tables: Vec<Selector>,
    conditions: Vec<Condition>,
    stopped: Vec<Selector>,
    /// The last table that has begun. Empty at first.
    reached: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableCopy {
    pub table: String,
    /// An SQL expression in parentheses.
    pub filter: Option<String>,
    /// `None` before the first chunk.
    pub cursor: Option<Cursor>,
}

/// The keys that are still to be copied, in a form that the source chooses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursor {
    /// The columns that sort the rows. If they change, the copy starts again.
    pub order: String,
    pub after: Vec<String>,
    /// The highest key when the copy began. The stream has all later rows, so the copy ends even if inserts outrun it.
    pub last: Vec<String>,
}

#[derive(Debug, thiserror::Error)]
#[error(
    "the stored progress of incremental snapshots is corrupt, or a newer release wrote it. Stop the connector, and set the offset with the key snapshots_of to null"
)]
pub struct BadPlan;

impl Plan {
    pub fn apply(&mut self, signal: Signal) -> Result<(), BadSignal> {
        match signal {
            Signal::Execute { tables, conditions } => {
                let request = Request {
                    tables,
                    conditions,
                    ..Request::default()
                };
                self.reserve(json(&request).len())?;
                self.requests.push_back(request);
            }
            Signal::Stop(tables) if tables.is_empty() => *self = Self::default(),
            Signal::Stop(tables) => {
                self.reserve(json(&tables).len() * self.requests.len())?;
                self.current.take_if(|copy| matcher(&tables)(&copy.table));
                for request in &mut self.requests {
                    request.stopped.extend_from_slice(&tables);
                }
            }
            Signal::Pause => self.is_paused = true,
            Signal::Resume => {
                self.is_paused = false;
                self.skipped = SkippedList::default();
            }
            Signal::Log => {}
        }
        Ok(())
    }

    pub fn is_running(&self) -> bool {
        !self.is_paused && !self.requests.is_empty()
    }

    /// Begins the next table, if there is one. `captured` has the full names of all that can be copied.
    pub fn choose(&mut self, captured: &BTreeSet<String>) {
        while self.current.is_none()
            && let Some(mut request) = self.requests.pop_front()
        {
            if request.reached.is_empty() {
                let filtered = request.conditions.iter().map(|condition| &condition.tables);
                for selector in request.tables.iter().chain(filtered) {
                    if !captured
                        .iter()
                        .map(String::as_str)
                        .any(matcher(from_ref(selector)))
                    {
                        self.skipped.add_signal(
                            &selector.0,
                            &"a signal names this, but it matches no captured table",
                        );
                    }
                }
            }
            self.current = request.advance(captured);
            if self.current.is_some() {
                self.requests.push_front(request);
            }
        }
    }

    /// Moves past a chunk. Returns the table if it is complete.
    pub fn advance(&mut self, cursor: Option<Cursor>) -> Option<String> {
        self.current.as_mut()?.cursor = cursor;
        let table = self.current.take_if(|copy| copy.cursor.is_none())?.table;
        self.skipped.forget(&table);
        Some(table)
    }

    /// Gives up the current table.
    pub fn skip(&mut self, cause: impl Display) {
        if let Some(copy) = self.current.take() {
            self.skipped.add_table(&copy.table, &cause);
        }
    }

    /// `state` and `table` are for people and scripts that watch the progress.
    pub fn to_offset(&self) -> Map<String, Json> {
        let state = match self.is_running() {
            true => "running",
            false if self.is_paused => "paused",
            false => "idle",
        };
        Map::from_iter([
            ("version".to_owned(), VERSION.into()),
            ("state".to_owned(), state.into()),
            (
                "table".to_owned(),
                self.current.as_ref().map(|copy| &*copy.table).into(),
            ),
            ("plan".to_owned(), json(self).into()),
        ])
    }

    pub fn from_offset(offset: &Map<String, Json>) -> Result<Self, BadPlan> {
        let is_known = offset.get("version").and_then(Json::as_u64) == Some(VERSION);
        let text = offset
            .get("plan")
            .and_then(Json::as_str)
            .filter(|_| is_known);
        text.and_then(|text| serde_json::from_str(text).ok())
            .ok_or(BadPlan)
    }

    fn reserve(&self, bytes: usize) -> Result<(), BadSignal> {
        match json(&self.requests).len() + bytes > PLAN_BYTES_MAX {
            true => Err(BadSignal::QueueFull),
            false => Ok(()),
        }
    }
}

impl Request {
    fn advance(&mut self, captured: &BTreeSet<String>) -> Option<TableCopy> {
        let (is_named, is_stopped) = (matcher(&self.tables), matcher(&self.stopped));
        let mut later = captured.range::<String, _>((Excluded(&self.reached), Unbounded));
        let table = later
            .find(|table| is_named(table) && !is_stopped(table))?
            .clone();
        self.reached.clone_from(&table);
        let mut conditions = self.conditions.iter();
        let condition = conditions.find(|condition| matcher(from_ref(&condition.tables))(&table));
        Some(TableCopy {
            table,
            // The line break ends a comment.
            filter: condition.map(|condition| format!("({}\n)", condition.filter)),
            cursor: None,
        })
    }
}

fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("a plan has only texts and lists")
}
