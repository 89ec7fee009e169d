//! A connector's part in `reconcile`: it reads the rows of its system, so that the runtime can compare them with the topics.
//!
//! Invariant: only a repair changes that system. Reading takes no lock, and no transaction outlasts one call.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::print::{Keys, RowFingerprint, RowFingerprints};
use crate::{BadRecord, Context, Origin, Pending, Record, SourceOffset};

/// How to open the end of a connector that isn't in the log.
#[derive(Clone, Copy)]
pub enum FarEnd {
    Copied(fn(Context) -> Pending<'static, Box<dyn Copied>>),
    Captured(fn(Context) -> Pending<'static, Box<dyn Captured>>),
}

/// The tables that can't be compared, each with the reason.
pub type Unchecked = BTreeMap<String, String>;

/// The rows that a repair changes, each as it was before and after. Only their target reads them.
pub type SavedRows = Vec<Vec<u8>>;

/// What became of the rows of a repair that is undone. Those that are as before already count for neither.
#[derive(Clone, Copy, Debug, Default)]
pub struct UndoCounts {
    pub restored: u64,
    /// Rows that have changed since, or that the target refuses.
    pub kept: u64,
}

/// A sink or another user that has written to some tables, or may have, according to their database.
#[derive(Clone, Debug, Default)]
pub struct TargetWriter {
    /// Such as `connector orders` or `sink orders`.
    pub name: String,
    /// The names and ids of the topics that it has copied.
    pub topics: BTreeSet<(String, String)>,
    /// False if the database doesn't show which tables it has written.
    pub is_certain: bool,
    /// True if a table had rows before it wrote its first one.
    pub has_earlier_rows: bool,
}

/// The tables that a sink writes.
pub trait Copied {
    /// What the sink does with these records.
    fn expect(&mut self, records: Vec<(Origin, Record)>) -> Pending<'_, RowFingerprints>;

    /// The next rows of the tables that the records so far go to. `None` after the last one.
    fn scan(&mut self) -> Pending<'_, Option<Vec<RowFingerprint>>>;

    fn unchecked(&self) -> Unchecked;

    /// All that have written to the scanned tables, this sink too. `None` if the target doesn't record that.
    fn writers(&mut self) -> Pending<'_, Option<Vec<TargetWriter>>> {
        Box::pin(async { Ok(None) })
    }

    /// Begins a transaction that gives these keys the rows of these records. It deletes the keys that have no record.
    fn rewrite<'a>(&'a mut self, _: Vec<(Origin, Record)>, _: &'a Keys) -> Pending<'a, SavedRows>;

    /// Ends the transaction of [`Self::rewrite`]. After [`crate::Error::Retry`], the repair starts again.
    fn conclude(&mut self, commits: bool) -> Pending<'_, ()>;

    /// Called when a repair has left no difference, so that the sink's warnings about missing rows can end.
    fn note_repaired(&mut self) -> Pending<'_, ()> {
        Box::pin(async { Ok(()) })
    }

    /// Gives these rows their earlier values in one transaction, unless they have changed since.
    fn restore(&mut self, _: SavedRows) -> Pending<'_, UndoCounts>;
}

/// The tables that a source reads.
pub trait Captured {
    /// Their topics, before any transform. True for a topic that got the rows from before the source's start too.
    fn topics(&self) -> Vec<(Arc<str>, bool)>;

    /// Leaves out the tables of all other topics. The runtime calls it before the first scan.
    fn retain(&mut self, _topics: &[String]) {}

    /// The next rows, as a snapshot sends them. `None` after the last one; then it starts again.
    fn scan(&mut self) -> Pending<'_, Option<Vec<Record>>>;

    /// True if a task at these offsets has sent every change that the last scan has seen.
    fn is_sent<'a>(&'a mut self, offsets: &'a [SourceOffset]) -> Pending<'a, bool>;

    /// The print of a record from a scan or from a topic.
    fn print(&mut self, record: &Record) -> Result<RowFingerprint, BadRecord>;

    /// The records that delete the row of a record from a topic.
    fn deletion(&self, last: Record) -> Vec<Record>;

    /// By topic.
    fn unchecked(&self) -> Unchecked;
}
