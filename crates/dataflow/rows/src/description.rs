//! What a source says about a column of a captured table. SQL takes the column's type from it, and not from the form of the events.

use serde::{Deserialize, Serialize};

use crate::schema::ColumnType;

/// The remark of a table whose last field is a key that the source has added.
pub const HIDDEN_KEY: &str = "hidden_key";
/// The start of the remark that names the topic of a table that inherits from this one.
pub const HEIR: &str = "heir ";

/// It is a remark in the description of its table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DescribedColumn {
    pub name: String,
    /// The database's number for the column, which outlasts a rename. MySQL has none.
    pub id: Option<u16>,
    /// As the database writes it. Example: `character(8)`.
    pub database_type: String,
    /// `None` if the schema of its field says all.
    pub column_type: Option<ColumnType>,
}

impl DescribedColumn {
    const REMARK: &str = "column ";

    pub fn to_remark(&self) -> String {
        format!("{}{}", Self::REMARK, serde_json::json!(self))
    }

    pub fn from_remark(remark: &str) -> Option<Self> {
        serde_json::from_str(remark.strip_prefix(Self::REMARK)?).ok()
    }
}
