//! The reasons why a table's events don't add up to its rows. The list of captured tables stores their names, so none may be renamed.

use mainstem_plugin::DriftKind;
use serde::{Deserialize, Serialize};

#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, thiserror::Error,
)]
pub enum Drift {
    #[error("the table was replaced, or had another name for a while")]
    Replaced,
    #[error(
        "the table was out of the capture for a while, or its entry in the publication changed"
    )]
    Interrupted,
    #[error("the table had rows before its capture began, and they weren't copied")]
    EarlierRows,
    #[error("the table was copied again without a truncate event, so copies keep stale rows")]
    StaleRows,
    #[error("the table was truncated without an event")]
    Truncated,
    #[error(
        "the publication was altered or created again, and may have left out changes meanwhile"
    )]
    PublicationAltered,
    #[error(
        "the publication has left out inserts, updates or deletes. Publish them all, or name the missing ones in skipped.operations"
    )]
    Omitted,
    #[error("a partition was attached, and PostgreSQL doesn't send the rows that it had")]
    Attached,
    #[error("a partition was detached or dropped, and PostgreSQL sends no deletes for its rows")]
    Detached,
    #[error(
        "the table or a partition was truncated or rewritten, and PostgreSQL sent no event. SET LOGGED is such a rewrite"
    )]
    Rewritten,
    #[error(
        "a partition is unlogged or foreign, and PostgreSQL doesn't send its changes. Use ordinary partitions"
    )]
    Unlogged,
    #[error(
        "the changes of a partition lack the key of the table. Give the partitioned table a primary key, and its partitions the default replica identity"
    )]
    PartitionKey,
    #[error("the table's key was changed, so earlier events may have other keys")]
    KeyChanged,
    /// The same for a source whose tables SQL knows.
    #[error("{}", crate::cdc::descriptions::OTHER_KEY)]
    OtherKey,
    #[error(
        "the key is deferrable, so a delete can hit another row that has just taken its key. Make the key NOT DEFERRABLE"
    )]
    Deferrable,
    #[error(
        "a column was added with values, renamed or converted, and PostgreSQL sends no events for that"
    )]
    Columns,
    /// Release 0.5 couldn't read this name. It repairs the other drift in the same way.
    #[serde(rename(serialize = "Columns"))]
    #[error("a change lacked a value or a row, and so did the topic")]
    Incomplete,
    #[error("a label of an enum was renamed, and PostgreSQL sends no events for that")]
    Labels,
    #[error(
        "the cluster was recovered to an earlier point, and the changes since then can't be read again"
    )]
    Recovered,
}

impl Drift {
    pub fn kind(self) -> DriftKind {
        match self {
            Self::Columns | Self::Incomplete => DriftKind::Columns,
            Self::KeyChanged | Self::OtherKey => DriftKind::Key,
            Self::Recovered => DriftKind::Recovery,
            _ => DriftKind::Rows,
        }
    }

    /// True if copies have no rows that the table lacks, so that writing every row again repairs them.
    pub fn is_overwritable(self) -> bool {
        matches!(
            self,
            Self::EarlierRows | Self::Attached | Self::Columns | Self::Incomplete
        )
    }
}
