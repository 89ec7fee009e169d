//! Where the SQL of the databases differs: names and types.

use arrow_schema::{DataType, Field};
use mainstem_rows::schema::{ColumnType, Domain};

use super::cell::is_supported;
use super::long_decimal::{LongDecimal, SQLITE_EXACT_DECIMAL};
use super::mysql_kind::Kind;
use crate::limits::{MYSQL_NUMERIC, SQLITE_DIGITS_MAX};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DatabaseDialect {
    Postgres,
    Sqlite,
    /// Also MariaDB.
    Mysql,
}

impl DatabaseDialect {
    /// A name in the form in which the database compares it.
    pub(super) fn fold(self, name: &str) -> String {
        match self {
            Self::Postgres => name.to_owned(),
            Self::Sqlite => name.to_ascii_lowercase(),
            Self::Mysql => name.to_lowercase(),
        }
    }

    /// A name in a statement.
    pub(super) fn quote(self, name: &str) -> String {
        match self {
            Self::Postgres | Self::Sqlite => format!("\"{}\"", name.replace('"', "\"\"")),
            Self::Mysql => format!("`{}`", name.replace('`', "``")),
        }
    }

    /// Casts an expression to an integer of 64 bits.
    pub(super) fn bigint(self, expression: &str) -> String {
        match self {
            Self::Postgres | Self::Sqlite => format!("CAST({expression} AS BIGINT)"),
            Self::Mysql => format!("CAST({expression} AS SIGNED)"),
        }
    }

    /// The type of a new column. `None` if the database has none.
    pub fn column_type(self, data_type: &DataType) -> Option<String> {
        if !is_supported(data_type) {
            return None;
        }
        let (postgres, sqlite, mysql) = match data_type {
            DataType::Boolean => ("BOOLEAN", "INTEGER", "BOOLEAN"),
            DataType::Int8 | DataType::Int16 => ("SMALLINT", "SMALLINT", "SMALLINT"),
            DataType::Int32 => ("INT", "INT", "INT"),
            DataType::Int64 => ("BIGINT", "INTEGER", "BIGINT"),
            DataType::Float32 => ("REAL", "REAL", "FLOAT"),
            DataType::Float64 => ("DOUBLE PRECISION", "REAL", "DOUBLE"),
            DataType::Utf8 => ("TEXT", "TEXT", "LONGTEXT"),
            DataType::Binary => ("BYTEA", "BLOB", "LONGBLOB"),
            DataType::Date32 => ("DATE", "DATE", "DATE"),
            DataType::Time64(_) => ("TIME", "TIME", "TIME(6)"),
            DataType::Timestamp(_, None) => ("TIMESTAMP", "TIMESTAMP", "DATETIME(6)"),
            DataType::Timestamp(..) => ("TIMESTAMPTZ", "TIMESTAMP", "DATETIME(6)"),
            DataType::Decimal128(precision, scale) => {
                return Some(match self {
                    Self::Postgres => format!("NUMERIC({precision},{scale})"),
                    Self::Sqlite if *precision <= SQLITE_DIGITS_MAX => "NUMERIC".to_owned(),
                    Self::Sqlite => SQLITE_EXACT_DECIMAL.to_owned(),
                    // MySQL keeps at most 30 digits after the point.
                    Self::Mysql if *scale <= 30 => format!("DECIMAL({precision},{scale})"),
                    Self::Mysql => "LONGTEXT".to_owned(),
                });
            }
            _ => return None,
        };
        Some(match self {
            Self::Postgres => postgres.to_owned(),
            Self::Sqlite => sqlite.to_owned(),
            Self::Mysql => mysql.to_owned(),
        })
    }

    /// The type of a new column for a column of SQL.
    pub(super) fn field_type(self, field: &Field) -> Option<String> {
        self.own_type(field)
            .or_else(|| self.column_type(field.data_type()))
    }

    /// The type for a column of SQL, if the database has a closer one than that for the column's form in Arrow.
    pub(super) fn own_type(self, field: &Field) -> Option<String> {
        if self == Self::Sqlite {
            return match (ColumnType::of_label(field), field.data_type()) {
                (Some(ColumnType::Domain(Domain::Numeric)), _) => {
                    Some(SQLITE_EXACT_DECIMAL.to_owned())
                }
                (_, DataType::Decimal128(digits, places)) if *digits > SQLITE_DIGITS_MAX => {
                    Some(format!("DECIMAL({digits},{places})"))
                }
                _ => None,
            };
        }
        let own = ColumnType::of_label(field)?;
        if self == Self::Mysql {
            return (own == Domain::Numeric.into()).then(|| MYSQL_NUMERIC.to_owned());
        }
        Some(match own {
            ColumnType::Domain(Domain::Char { length, .. }) => format!("CHARACTER({length})"),
            ColumnType::Domain(domain) => domain.postgres_name().to_uppercase(),
            other => other.to_string(),
        })
    }

    /// What a column of the type `found` ignores when it compares texts.
    pub(super) fn ignores(self, found: &str) -> Option<&'static str> {
        const SPELLING: &str = "the spelling of a number, as 1.1 and 1.10 do,";
        if self == Self::Mysql {
            return Self::Postgres.ignores(&Kind::of(found).counterpart());
        }
        if self == Self::Sqlite {
            let found = found.to_uppercase();
            let is_decimal = found.starts_with("NUM") || found.starts_with("DEC");
            return (is_decimal || Affinity::of(&found) == Affinity::Real).then_some(SPELLING);
        }
        match PostgresType::of(found).name {
            "numeric" | "real" | "double precision" | "money" => Some(SPELLING),
            "character" | "bpchar" => Some("spaces at their end"),
            name => name.ends_with("citext").then_some("case"),
        }
    }

    /// True if a column of the type `found` would round or cut off values without an error.
    pub(super) fn loses(self, data_type: &DataType, found: &str) -> bool {
        match self {
            Self::Postgres => postgres_loses(data_type, found),
            Self::Sqlite if LongDecimal::of(found).is_some() => false,
            Self::Sqlite => sqlite_loses(data_type, Affinity::of(found)),
            Self::Mysql => postgres_loses(data_type, &Kind::of(found).counterpart()),
        }
    }

    /// True if a column of the type `found` is known to read such values. SQLite stores any value in any column.
    pub(super) fn reads(self, data_type: &DataType, found: &str) -> bool {
        match self {
            Self::Postgres => postgres_reads(data_type, found),
            Self::Sqlite => true,
            Self::Mysql => postgres_reads(data_type, &Kind::of(found).counterpart()),
        }
    }
}

/// SQLite converts values by the "affinity" of a column, which it derives from parts of the type's name.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Affinity {
    /// Text stays text.
    Text,
    /// Text becomes an integer or a double, if it looks like one.
    Numeric,
    /// Every number becomes a double.
    Real,
}

impl Affinity {
    pub(super) fn of(found: &str) -> Self {
        let found = found.to_uppercase();
        let has = |parts: &[&str]| parts.iter().any(|part| found.contains(part));
        if has(&["INT"]) {
            Self::Numeric
        } else if found.is_empty() || has(&["CHAR", "CLOB", "TEXT", "BLOB"]) {
            Self::Text
        } else if has(&["REAL", "FLOA", "DOUB"]) {
            Self::Real
        } else {
            Self::Numeric
        }
    }
}

/// A type of PostgreSQL, such as `numeric(10,2)[]` or `time(3) with time zone`.
pub(super) struct PostgresType<'a> {
    /// Without limits and brackets. A time with a precision lacks the words on its zone.
    pub(super) name: &'a str,
    /// The digits after the point that a `numeric`, `money`, a time or an interval keeps, if it limits them.
    pub(super) places: Option<i32>,
}

impl<'a> PostgresType<'a> {
    pub(super) fn of(found: &'a str) -> Self {
        let found = found.trim_end_matches("[]");
        let (name, limits) = found.split_once('(').unwrap_or((found, ""));
        let limits = limits.split_once(')').map_or("", |(limits, _)| limits);
        let places = match limits.split_once(',') {
            Some((_, scale)) => scale.trim().parse().ok(),
            // `numeric(10)` has no decimals.
            None if name == "numeric" && !limits.is_empty() => Some(0),
            None if name.starts_with("time") || name.starts_with("interval") || name == "money" => {
                limits.parse().ok()
            }
            None => None,
        };
        Self { name, places }
    }
}

fn sqlite_loses(data_type: &DataType, found: Affinity) -> bool {
    match data_type {
        DataType::Decimal128(precision, _) => {
            *precision > SQLITE_DIGITS_MAX && found != Affinity::Text
        }
        DataType::Int64 => found == Affinity::Real,
        _ => false,
    }
}

fn postgres_reads(data_type: &DataType, found: &str) -> bool {
    let name = PostgresType::of(found).name;
    match name.split(' ').next().unwrap_or_default() {
        "text" | "character" => true,
        "smallint" | "integer" | "bigint" => {
            data_type.is_integer()
                || matches!(data_type, DataType::Decimal128(_, 0) | DataType::Boolean)
        }
        "numeric" | "real" | "double" | "money" => data_type.is_numeric(),
        "boolean" => *data_type == DataType::Boolean,
        "bytea" => *data_type == DataType::Binary,
        "date" | "timestamp" => matches!(data_type, DataType::Date32 | DataType::Timestamp(..)),
        "time" => matches!(data_type, DataType::Time64(_)),
        // SQL has only text for JSON, UUIDs, enums and the like.
        _ => *data_type == DataType::Utf8,
    }
}

/// Example: `12.55` in a column of type `numeric(10,1)`.
fn postgres_loses(data_type: &DataType, found: &str) -> bool {
    let PostgresType { name, places } = PostgresType::of(found);
    let is_approximate = matches!(name, "real" | "double precision");
    match data_type {
        DataType::Decimal128(_, scale) => {
            is_approximate
                || (name == "numeric" && places.is_some_and(|found| found < i32::from(*scale)))
        }
        DataType::Int32 => name == "real",
        DataType::Int64 => is_approximate,
        DataType::Float64 => name == "real" || (name == "numeric" && places.is_some()),
        DataType::Float32 => name == "numeric" && places.is_some(),
        DataType::Timestamp(..) => {
            matches!(
                name,
                "date" | "time without time zone" | "time with time zone"
            ) || places.is_some_and(|digits| digits < 6)
        }
        DataType::Time64(_) => places.is_some_and(|digits| digits < 6),
        _ => false,
    }
}
