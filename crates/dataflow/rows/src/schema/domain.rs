//! Types that share the storage of a plain type, and have rules of their own.
//!
//! Example: a UUID is stored as TEXT, always in PostgreSQL's spelling. So the state, the topics and the sinks need no code for it, and
//! only the planner applies its rules. See `docs/adr/0092-a-value-keeps-its-type.md`.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{ColumnType, quoted};

/// A collation is a name that [`super::Collation::named`] reads. Without one, texts compare by their bytes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Domain {
    /// JSON as it was written.
    Json,
    /// JSON with sorted keys and without duplicates.
    Jsonb,
    Uuid,
    Bytea,
    /// A string of the digits 0 and 1.
    Bits,
    /// A number with any number of digits, an infinity, or NaN.
    Numeric,
    /// With a collation, it is MySQL's: it sorts by the places of its labels, but compares as text.
    Enum {
        labels: Vec<String>,
        collation: Option<String>,
    },
    /// It is stored without its padding.
    Char {
        length: u32,
        collation: Option<String>,
    },
    /// Text that compares in lower case.
    Citext {
        collation: Option<String>,
    },
    Collated(String),
    /// It is stored as the DOUBLE with the same shortest digits. Example: 0.1, and not 0.10000000149.
    Real,
    /// A time on a clock, in no zone.
    LocalTimestamp,
}

impl Domain {
    /// The type that stores it.
    pub fn base(&self) -> &'static ColumnType {
        match self {
            Self::Real => &ColumnType::Double,
            Self::LocalTimestamp => &ColumnType::Timestamp,
            _ => &ColumnType::Text,
        }
    }

    /// True if it stores every value of its base type unchanged.
    pub fn is_verbatim(&self) -> bool {
        matches!(
            self,
            Self::Collated(_) | Self::Citext { .. } | Self::Enum { .. } | Self::LocalTimestamp
        )
    }

    pub fn collation(&self) -> Option<&str> {
        match self {
            Self::Collated(name) => Some(name),
            Self::Enum { collation, .. }
            | Self::Char { collation, .. }
            | Self::Citext { collation } => collation.as_deref(),
            _ => None,
        }
    }

    /// PostgreSQL's name for it, or for the type that holds its values there.
    pub fn postgres_name(&self) -> &'static str {
        match self {
            Self::Json => "json",
            Self::Jsonb => "jsonb",
            Self::Uuid => "uuid",
            Self::Bytea => "bytea",
            Self::Bits => "bit varying",
            Self::Numeric => "numeric",
            Self::Char { .. } => "character",
            Self::Enum { .. } | Self::Citext { .. } | Self::Collated(_) => "text",
            Self::Real => "real",
            Self::LocalTimestamp => "timestamp without time zone",
        }
    }

    /// True if two different stored values can be equal.
    pub fn has_loose_equality(&self) -> bool {
        let collation = self.collation().and_then(super::Collation::named);
        matches!(self, Self::Jsonb | Self::Numeric | Self::Citext { .. })
            || collation.is_some_and(|it| it.is_loose)
    }
}

impl From<Domain> for ColumnType {
    fn from(domain: Domain) -> Self {
        Self::Domain(domain)
    }
}

/// As a declaration has it.
impl fmt::Display for Domain {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Json => out.write_str("JSON"),
            Self::Jsonb => out.write_str("JSONB"),
            Self::Uuid => out.write_str("UUID"),
            Self::Bytea => out.write_str("BYTEA"),
            Self::Bits => out.write_str("VARBIT"),
            Self::Numeric => out.write_str("BIGNUMERIC"),
            Self::Enum { labels, .. } => {
                let labels = labels.iter().map(|it| it.replace('\'', "''"));
                write!(out, "ENUM('{}')", Vec::from_iter(labels).join("', '"))
            }
            Self::Char { length, .. } => write!(out, "CHAR({length})"),
            Self::Citext { .. } => out.write_str("CITEXT"),
            Self::Collated(_) => out.write_str("TEXT"),
            Self::Real => out.write_str("REAL"),
            Self::LocalTimestamp => out.write_str("TIMESTAMP WITHOUT TIME ZONE"),
        }?;
        self.collation()
            .map_or(Ok(()), |name| write!(out, " COLLATE {}", quoted(name)))
    }
}
