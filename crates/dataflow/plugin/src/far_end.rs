//! A connector's part in `reconcile`: it reads the rows of its system, so that the runtime can compare them with the topics.
//!
//! Invariant: only a repair changes that system. Reading takes no lock, and no transaction outlasts one call.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::print::{Keys, Print, Prints};
use crate::{BadRecord, Context, Error, Origin, Pending, Record, SourceOffset};

/// How to open the end of a connector that isn't in the log.
#[derive(Clone, Copy)]
pub enum FarEnd {
    Copied(fn(Context) -> Pending<'static, Box<dyn Copied>>),
    Captured(fn(Context) -> Pending<'static, Box<dyn Captured>>),
}

/// The tables that can't be compared, each with the reason.
pub type Unchecked = BTreeMap<String, String>;

/// The tables that a sink writes.
pub trait Copied {
    /// What the sink does with these records.
    fn expect(&mut self, records: Vec<(Origin, Record)>) -> Pending<'_, Prints>;

    /// The next rows of the tables that the records so far go to. `None` after the last one.
    fn scan(&mut self) -> Pending<'_, Option<Vec<Print>>>;

    fn unchecked(&self) -> Unchecked;

    /// Begins a transaction that gives these keys the rows of these records. It deletes the keys that have no record.
    fn rewrite<'a>(&'a mut self, _: Vec<(Origin, Record)>, _: &'a Keys) -> Pending<'a, ()> {
        Box::pin(async { Err(Error::fatal(NO_REPAIR)) })
    }

    /// Ends the transaction of [`Self::rewrite`].
    fn conclude(&mut self, _commits: bool) -> Pending<'_, ()> {
        Box::pin(async { Ok(()) })
    }
}

/// Why a lake isn't repaired.
pub const NO_REPAIR: &str = "a lake has only one writer, so its rows can't be repaired one by one; let the sink copy its topics to a new table";

/// The tables that a source reads.
pub trait Captured {
    /// Their topics, before any transform. True for a topic that got the rows from before the source's start too.
    fn topics(&self) -> Vec<(Arc<str>, bool)>;

    /// The next rows, as a snapshot sends them. `None` after the last one; then it starts again.
    fn scan(&mut self) -> Pending<'_, Option<Vec<Record>>>;

    /// True if a task at these offsets has sent every change that the last scan has seen.
    fn is_sent<'a>(&'a mut self, offsets: &'a [SourceOffset]) -> Pending<'a, bool>;

    /// The print of a record from a scan or from a topic.
    fn print(&mut self, record: &Record) -> Result<Print, BadRecord>;

    /// The records that delete the row of a record from a topic.
    fn deletion(&self, last: Record) -> Vec<Record>;

    /// By topic.
    fn unchecked(&self) -> Unchecked;
}
