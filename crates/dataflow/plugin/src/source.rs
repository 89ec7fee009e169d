//! Sources: they read another system and return records, together with their position in it.
//!
//! The runtime writes records and positions in one transaction. So a source that can continue at a position is exactly once.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value as Json};

use crate::Pending;
use crate::record::Record;

/// A position in another system, as Kafka Connect stores it. Both maps hold only strings, numbers, booleans and nulls.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceOffset {
    /// What is read, such as `{"filename": "a.txt"}`.
    pub partition: Map<String, Json>,
    /// Where to continue, such as `{"position": 120}`.
    pub offset: Map<String, Json>,
}

/// Records, and the positions after the last of them. Either may be empty. The runtime never splits a batch between transactions.
#[derive(Debug, Default)]
pub struct Batch {
    pub records: Vec<Record>,
    pub offsets: Vec<SourceOffset>,
    /// True if the next poll won't have to wait. Then several batches may share a transaction.
    pub has_more: bool,
}

/// A topic whose records don't add up to the rows of its table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicDrift {
    pub topic: String,
    /// One for each reason.
    pub kinds: Vec<DriftKind>,
    /// It continues a sentence after "because".
    pub cause: String,
    /// Changes when the table drifts again, even for the same cause.
    pub version: u64,
    /// True if no repair may be tried, because it wouldn't make the readers right.
    pub is_final: bool,
}

/// How a topic has come to differ from its table. Sources store these names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DriftKind {
    /// The table's columns have changed, so a comparison must tell a null from a missing field.
    Columns,
    /// The table has another key.
    Key,
    /// The database doesn't report the changes that a foreign key cascades. No repair ends that.
    Cascades,
    /// The cluster was recovered to an earlier point. The runtime repairs that, whatever the connector's options say.
    Recovery,
    /// Rows have changed without events.
    #[serde(other)]
    Rows,
}

impl TopicDrift {
    pub fn is_recovery(&self) -> bool {
        self.kinds.contains(&DriftKind::Recovery)
    }
}

/// A running task of a source connector.
pub trait Source {
    /// Returns the next batch: at most about a thousand records or a megabyte. If nothing arrives within a second, the batch is empty.
    ///
    /// If the runtime drops this future, it drops the source, too.
    fn poll(&mut self) -> Pending<'_, Batch>;

    /// True if the other system has transactions. The runtime then publishes where they end, so that views and database sinks apply them whole.
    fn has_transactions(&self) -> bool {
        false
    }

    /// True if the batches so far end inside such a transaction, or inside a snapshot. The runtime asks after the start, and after each poll.
    ///
    /// A batch that begins inside a transaction should end with it. Otherwise, under load, no batch may ever end between two.
    fn is_in_transaction(&self) -> bool {
        false
    }

    /// Notes where the other system's log ends now, because a view waits for it. The next polls should return soon.
    fn mark_log_end(&mut self) -> Pending<'_, ()> {
        Box::pin(async { Ok(()) })
    }

    /// True if the batches so far have every transaction from before the last mark.
    fn has_reached_mark(&self) -> bool {
        true
    }

    /// Called when all batches so far are durable, also after an empty one. The other system may now discard their data.
    fn committed(&mut self) -> Pending<'_, ()> {
        Box::pin(async { Ok(()) })
    }

    /// True if the source should get [`Self::note_recovery_point`] every few seconds.
    fn wants_recovery_point(&self) -> bool {
        false
    }

    /// No restore or failover loses a batch that was committed longer ago than `age`. `None` if the cluster has no backup and no standby.
    fn note_recovery_point(&mut self, _age: Option<Duration>) {}

    /// The topics that may differ from their tables. If the source has transactions, each query, view and sink that reads one warns.
    fn drifts(&self) -> &[TopicDrift] {
        &[]
    }

    /// Called before the commit, if an event has [unsent](crate::UnsentValues) values that no last version has. The offsets that it
    /// returns are part of that commit.
    fn note_incomplete(&mut self, _topic: &str) -> Vec<SourceOffset> {
        Vec::new()
    }

    /// Called when a comparison has found these topics equal to their tables, after their last drift.
    fn end_drifts(&mut self, _topics: &[String]) {}

    /// Topics that must exist with the next commit, even without a record.
    fn take_new_topics(&mut self) -> Vec<String> {
        Vec::new()
    }

    /// How far a running snapshot is.
    fn snapshot_progress(&self) -> Option<String> {
        None
    }

    /// Something that needs attention although the task works. The status shows it.
    fn warning(&self) -> Option<String> {
        None
    }
}
