//! Sinks: they take records and store them in another system.
//!
//! The runtime calls `claim` once, then `put` and `commit` in turns. After an error it drops the sink, starts a new one, and sends the records
//! again from the committed positions.

use std::sync::Arc;
use std::time::Duration;

use crate::Pending;
use crate::error::{BadRecord, Error};
use crate::record::Record;

/// A partition that a task reads. If `tasks.max` changes, it may move to another task.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Partition {
    pub topic: Arc<str>,
    /// If the topic is deleted and created again, its id changes and its offsets start at 0.
    pub topic_id: Arc<str>,
    pub index: i32,
}

/// The next offset to read of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    pub partition: Arc<Partition>,
    /// Negative after the user has reset the offsets. A sink stores that like any other number.
    pub next: i64,
}

/// Where a record was read. Transforms don't change this.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Origin {
    pub partition: Arc<Partition>,
    pub offset: i64,
}

/// How a commit ended.
#[derive(Debug, PartialEq, Eq)]
pub enum Commit {
    /// Everything is stored.
    Stored,
    /// The sink still holds records, such as those of a file that isn't full. After a crash, these partitions start again at these positions.
    Holding(Vec<Position>),
    /// These records, all put since the previous commit, can't be stored. The positions haven't moved, and the next commit leaves the records out.
    Refused(Vec<(Origin, BadRecord)>),
}

/// Asks a sink to replace the rows that it has written for an earlier topic, in one atomic step.
#[derive(Clone, Debug)]
pub struct RowReplacement {
    /// A record whose schemas show the new columns and the new key. Its values are null.
    pub shape: Record,
    /// The most rows that the sink can have written. `None` for a history, whose topic may have been compacted.
    pub own_rows: Option<u64>,
    /// The id of the new topic.
    pub topic_id: Arc<str>,
    /// The new rows are complete at these positions.
    pub ends: Vec<Position>,
    /// True if a commit has stored some of them.
    pub has_begun: bool,
}

/// A running task of a sink connector.
pub trait Sink {
    /// Takes over the partitions from any other task, then returns the positions that the sink has for them.
    ///
    /// All other partitions continue at the offsets of the connector's consumer group.
    fn claim<'a>(&'a mut self, _partitions: &'a [Arc<Partition>]) -> Pending<'a, Vec<Position>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    /// True if `claim` returns what `commit` has stored. If it then lacks a position that it had, its target is a new one.
    fn keeps_positions(&self) -> bool {
        false
    }

    /// False if the last commit had no place for its positions, such as a table that doesn't exist yet.
    fn has_stored_positions(&self) -> bool {
        true
    }

    /// Buffers a record for the next commit, without I/O. After an error, the buffer is unchanged.
    fn put(&mut self, origin: Origin, record: Record) -> Result<(), BadRecord>;

    /// True if it is time for a commit. `since` is the time since the last one.
    ///
    /// The runtime asks after every 100 ms of input, and at least once a second while records are pending or held. It also commits when about
    /// 64 MiB are pending.
    fn is_due(&self, _since: Duration) -> bool {
        true
    }

    /// True if the sink needs a commit before more records, because each takes long. The runtime asks about every hundred records.
    fn is_congested(&self) -> bool {
        false
    }

    /// True if a new start must repeat an unfinished commit with exactly the same records. That costs a transaction before each commit.
    fn repeats_commits(&self) -> bool {
        false
    }

    /// Gives such a sink a number for its next commit. A repeat after a crash has the same one, and a replay of the same offsets has another.
    fn stamp_commit(&mut self, _stamp: i64) {}

    /// Stores the buffered records. A sink that keeps positions stores them in the same atomic step, even without records and even if they fall.
    fn commit<'a>(&'a mut self, positions: &'a [Position]) -> Pending<'a, Commit>;

    /// True if the sink implements [`Self::write_part`]. A single task then commits only where the transactions of its input end.
    fn takes_parts(&self) -> bool {
        false
    }

    /// True if a record replaces the row with its key. If such a sink takes parts, it can get the records after an open transaction twice, in order.
    fn upserts(&self) -> bool {
        false
    }

    /// Writes the buffered records in a transaction that stays open until the next `commit`. A refusal, here or there, keeps the earlier parts.
    fn write_part(&mut self) -> Pending<'_, Commit> {
        Box::pin(async { Ok(Commit::Stored) })
    }

    /// How many records the sink has accepted but left out since the last call. They don't count as written. The runtime asks after each commit.
    fn take_dropped(&mut self) -> usize {
        0
    }

    /// Something that needs attention although the task works. The runtime asks often, also after each commit, and the status shows it.
    fn warning(&self) -> Option<String> {
        None
    }

    /// Names the place for the records of a topic, such as `the index orders`, if it has rows already.
    ///
    /// SQL asks after the first claim of a new sink, unless that has returned positions.
    fn existing_rows<'a>(&'a mut self, _topic: &'a str) -> Pending<'a, Option<String>> {
        Box::pin(async { Ok(None) })
    }

    /// SQL calls this after the claim, if a view has got another key or other types.
    fn replace_rows(&mut self, _: RowReplacement) -> Pending<'_, ()> {
        Box::pin(async { Err(Error::fatal("this sink can't replace its rows")) })
    }
}
