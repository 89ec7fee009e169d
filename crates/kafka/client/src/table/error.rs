//! The errors of reading and writing a table.

use mainstem_protocol::Str;

use crate::limits::TABLE_UNFINISHED_BYTES;
use crate::{ClientError, ReadError, TransactionError};

/// Why a table can't be read or written.
#[derive(Clone, Debug, thiserror::Error)]
pub enum TableError {
    /// The topic doesn't exist.
    #[error("topic {topic} doesn't exist")]
    Missing {
        /// The topic.
        topic: Str,
    },
    /// The topic would delete entries, or keep old ones.
    #[error("topic {topic} has cleanup.policy={policy}, and a table needs cleanup.policy=compact")]
    NotCompacted {
        /// The topic.
        topic: Str,
        /// Its cleanup policy.
        policy: String,
    },
    /// The topic has more than one partition.
    #[error("topic {topic} has {partitions} partitions, and a table needs one")]
    Partitions {
        /// The topic.
        topic: Str,
        /// How many it has.
        partitions: usize,
    },
    /// Another writer has claimed the table. Claim it again, and decide again: its contents may have changed.
    #[error("another writer has claimed the table {topic}")]
    Fenced {
        /// The topic.
        topic: Str,
    },
    /// The changes may be stored or not. [`crate::TableWriter::resolve`] finds out.
    #[error("it isn't known whether the changes to the table {topic} are stored: {cause}")]
    Unknown {
        /// The topic.
        topic: Str,
        /// Why.
        cause: ClientError,
    },
    /// The table isn't up to date any more, because its topic can't be read.
    #[error("the table {topic} can't be read: {cause}")]
    Unreadable {
        /// The topic.
        topic: Str,
        /// Why.
        cause: ReadError,
    },
    /// The table doesn't have the newest entries, because it made no progress within the timeout. After a write, the changes are stored.
    #[error("the table {topic} didn't catch up with its topic in time")]
    Behind {
        /// The topic.
        topic: Str,
    },
    /// A write is too large, and isn't stored.
    #[error("a write to the table {topic} has more than {TABLE_UNFINISHED_BYTES} bytes")]
    TooLarge {
        /// The topic.
        topic: Str,
    },
    /// The table isn't updated any more. It applies changes only where no transaction is open, and too many were waiting for such an offset.
    #[error(
        "the table {topic} has more than {TABLE_UNFINISHED_BYTES} bytes in one transaction, or in overlapping ones; all writers must use the same transactional id"
    )]
    Unfinished {
        /// The topic.
        topic: Str,
    },
    /// The changes aren't stored.
    #[error(transparent)]
    Refused(TransactionError),
    /// A request failed.
    #[error(transparent)]
    Request(#[from] ClientError),
}
