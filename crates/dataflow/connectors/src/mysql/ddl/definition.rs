//! What the connector needs to know of a table. The schema history stores these types, so new fields need defaults.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The name of every primary key.
pub const PRIMARY: &str = "PRIMARY";

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TableId {
    pub database: String,
    pub name: String,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct TableDef {
    pub columns: Vec<ColumnDef>,
    pub indexes: Vec<Index>,
    /// For new columns.
    pub charset: String,
    /// MariaDB's `WITH SYSTEM VERSIONING`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_versioned: bool,
    /// The names of its dropped and renamed columns, the latest first. Copies keep those columns.
    #[serde(default, skip_serializing_if = "is_default")]
    pub former_columns: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Index {
    pub name: String,
    pub columns: Vec<String>,
    /// True if no two rows have the same values in `columns`.
    pub is_unique: bool,
    /// True if a unique index has only a prefix or a hash of the values. The server prefers another one as the key.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_partial: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ColumnDef {
    pub name: String,
    pub family: Family,
    /// Such as `INT UNSIGNED`.
    pub type_name: String,
    #[serde(skip_serializing_if = "is_default")]
    pub length: Option<u32>,
    #[serde(skip_serializing_if = "is_default")]
    pub scale: Option<u32>,
    /// Of an `ENUM` or a `SET`.
    #[serde(skip_serializing_if = "is_default")]
    pub labels: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub charset: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub is_required: bool,
    /// `AUTO_INCREMENT` or `ON UPDATE`.
    #[serde(skip_serializing_if = "is_default")]
    pub is_automatic: bool,
    /// `None` also for an expression.
    #[serde(skip_serializing_if = "is_default")]
    pub default: Option<Literal>,
}

/// Types whose values look the same.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Family {
    Boolean,
    /// With its size in bytes.
    Integer(u8),
    Float,
    Double,
    Decimal,
    Bit,
    Year,
    Date,
    Time,
    Datetime,
    Timestamp,
    /// This and the next two hold bytes if their character set is `binary`.
    Char,
    Varchar,
    #[default]
    Text,
    Enum,
    Set,
    Json,
    Point,
    Geometry,
    Vector,
    Uuid,
    Inet4,
    Inet6,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Literal {
    Text(String),
    Number(String),
    /// From `x'ff'` or `b'101'`.
    Bytes(Vec<u8>),
    Now,
}

impl TableId {
    pub fn quoted(&self) -> String {
        format!("{}.{}", quote(&self.database), quote(&self.name))
    }
}

impl fmt::Display for TableId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.database, self.name)
    }
}

impl TableDef {
    /// The columns of the primary key, or else of the first unique index that can't hold null.
    pub fn key(&self) -> Vec<usize> {
        let required = |name: &String| {
            self.position(name)
                .filter(|&at| self.columns[at].is_required)
        };
        let candidates = self.index(PRIMARY).into_iter().chain(&self.indexes);
        candidates
            .filter(|index| index.is_unique)
            .find_map(|index| index.columns.iter().map(required).collect())
            .unwrap_or_default()
    }

    pub fn position(&self, name: &str) -> Option<usize> {
        self.columns
            .iter()
            .position(|column| is_same(&column.name, name))
    }

    pub fn index(&self, name: &str) -> Option<&Index> {
        self.indexes.iter().find(|index| is_same(&index.name, name))
    }
}

impl ColumnDef {
    pub fn is_unsigned(&self) -> bool {
        self.type_name.contains("UNSIGNED")
    }

    pub fn is_binary(&self) -> bool {
        self.charset.as_deref() == Some("binary")
    }

    pub fn has_charset(&self) -> bool {
        matches!(
            self.family,
            Family::Char | Family::Varchar | Family::Text | Family::Enum | Family::Set
        )
    }
}

pub fn quote(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// Case doesn't matter in the names of columns and indexes.
pub fn is_same(one: &str, other: &str) -> bool {
    one.chars()
        .flat_map(char::to_lowercase)
        .eq(other.chars().flat_map(char::to_lowercase))
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
