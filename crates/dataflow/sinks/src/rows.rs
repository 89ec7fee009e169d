//! What SQL gives a sink: its job, and rows with declared columns.

use arrow_array::{BooleanArray, RecordBatch};
use arrow_schema::SchemaRef;
use serde::{Deserialize, Serialize};

/// Copying one topic to one table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableCopyJob {
    /// Unique for each sink.
    pub name: String,
    /// The topic that is copied.
    pub topic: String,
    /// If the topic is deleted and created again, its id changes and its offsets start at 0.
    pub topic_id: String,
    /// If the table is a copy of another topic, the first commit replaces its rows instead of refusing.
    pub refills: bool,
    /// The types that columns have had before they became wider. A database's column that still has such a type gets the wider one.
    pub narrower: Vec<(String, arrow_schema::DataType)>,
    /// The captured tables that its rows come from.
    pub upstream: Vec<CapturedTable>,
}

/// One table of a source. Its description has this as a remark, so that the sinks of views over it can avoid it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CapturedTable {
    pub topic: String,
    /// The result of [`crate::MYSQL_IDENTITY`]. `None` in PostgreSQL.
    pub server: Option<String>,
    /// In MySQL, its database.
    pub schema: String,
    pub name: String,
}

impl CapturedTable {
    const REMARK: &str = "table ";

    pub fn to_remark(&self) -> String {
        format!("{}{}", Self::REMARK, serde_json::json!(self))
    }

    pub fn from_remark(remark: &str) -> Option<Self> {
        serde_json::from_str(remark.strip_prefix(Self::REMARK)?).ok()
    }
}

/// The rows that a sink gets.
#[derive(Clone, Debug)]
pub struct RowLayout {
    pub schema: SchemaRef,
    /// Indexes of the key's columns. Empty if rows are only added.
    pub primary_key: Vec<usize>,
}

/// Rows in the order of their offsets.
#[derive(Clone, Debug)]
pub struct Changes {
    /// The rows. A deleted row has only its key.
    pub rows: RecordBatch,
    /// True where a row is deleted.
    pub deleted: BooleanArray,
}

/// How a table gets rid of the rows of earlier topics.
#[derive(Clone, Debug, Default)]
pub struct TableRefill {
    /// The versions of the input whose rows the table may have.
    pub earlier: Vec<EarlierVersion>,
    /// False if the table keeps its key and its types, and so only gets the rows that differ.
    pub replaces_all: bool,
    /// The most rows that the sink can have written. `None` for a history, whose topic may have been compacted.
    pub rows: Option<u64>,
}

#[derive(Clone, Debug)]
pub struct EarlierVersion {
    pub layout: RowLayout,
    /// Deletions of the rows that must go. Empty without a key.
    pub stale: Vec<Changes>,
}
