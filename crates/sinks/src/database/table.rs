//! The statements for one table. The table may have more columns than the rows, and other types, if they keep every value.

use arrow_schema::DataType;

use super::value::is_supported;
use crate::{Layout, SinkError};

/// PostgreSQL cuts longer names off.
const POSTGRES_NAME_BYTES: usize = 63;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Dialect {
    Postgres,
    Sqlite,
}

impl Dialect {
    /// True if a column of the type `found` would round or cut off values without an error.
    fn loses(self, data_type: &DataType, found: &str) -> bool {
        match self {
            Self::Postgres => postgres_loses(data_type, found),
            Self::Sqlite => sqlite_loses(data_type, &found.to_uppercase()),
        }
    }
}

/// A column that the table has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Column {
    pub(super) name: String,
    /// In full, such as `numeric(10,2)`.
    pub(super) data_type: String,
    /// The type without its limits, such as `numeric`. A cast to it never cuts off a value.
    pub(super) cast: String,
    /// True if it's NOT NULL without a DEFAULT.
    pub(super) is_required: bool,
}

/// A table, as the user calls it, and the rows that it gets.
#[derive(Debug)]
pub(super) struct Table {
    dialect: Dialect,
    name: String,
    /// The name in a statement.
    pub(super) quoted: String,
    pub(super) layout: Layout,
    /// The names of all columns, as the database has them.
    columns: Vec<String>,
    /// The types that new columns get.
    types: Vec<String>,
}

impl Table {
    pub(super) fn new(dialect: Dialect, name: &str, layout: Layout) -> Result<Self, SinkError> {
        let fields = layout.schema.fields();
        let types = fields.iter().map(|field| {
            let data_type = column_type(dialect, field.data_type());
            data_type.ok_or_else(|| SinkError::Type {
                column: field.name().clone(),
                data_type: field.data_type().to_string(),
            })
        });
        let types = types.collect::<Result<_, _>>()?;
        let columns: Vec<String> = fields.iter().map(|field| field.name().clone()).collect();
        let parts: Vec<&str> = match dialect {
            Dialect::Postgres => name.split('.').collect(),
            Dialect::Sqlite => vec![name],
        };
        let mut names = columns.iter().map(String::as_str).chain(parts.clone());
        let too_long = |name: &&str| name.len() > POSTGRES_NAME_BYTES;
        if dialect == Dialect::Postgres
            && let Some(name) = names.find(too_long)
        {
            return Err(SinkError::LongName {
                name: name.to_owned(),
                bytes_max: POSTGRES_NAME_BYTES,
            });
        }
        Ok(Self {
            dialect,
            name: name.to_owned(),
            quoted: parts.into_iter().map(quote).collect::<Vec<_>>().join("."),
            layout,
            columns,
            types,
        })
    }

    pub(super) fn create(&self) -> String {
        let columns = self.columns.iter().zip(&self.types);
        let mut lines: Vec<String> = columns
            .map(|(name, data_type)| format!("{} {data_type}", quote(name)))
            .collect();
        if !self.layout.primary_key.is_empty() {
            lines.push(format!("PRIMARY KEY ({})", self.key().join(", ")));
        }
        format!("CREATE TABLE {} ({})", self.quoted, lines.join(", "))
    }

    /// The statements that add missing columns to a table with the columns `found`.
    pub(super) fn widen(&self, found: &[Column]) -> Result<Vec<String>, SinkError> {
        let is_there = |name: &String| found.iter().any(|column| column.name == *name);
        let has_key = self.key_names().all(is_there);
        if !has_key || !self.columns.iter().any(is_there) {
            let names = found.iter().map(|column| column.name.clone());
            return Err(SinkError::OtherColumns {
                table: self.name.clone(),
                found: names.collect::<Vec<_>>().join(", "),
                wanted: self.columns.join(", "),
            });
        }
        let is_ours = |column: &&Column| self.columns.contains(&column.name);
        let mut others = found.iter().filter(|column| !is_ours(column));
        if let Some(column) = others.find(|column| column.is_required) {
            return Err(SinkError::Required {
                table: self.name.clone(),
                column: column.name.clone(),
            });
        }
        let mut missing = Vec::new();
        for ((name, data_type), field) in self
            .columns
            .iter()
            .zip(&self.types)
            .zip(self.layout.schema.fields())
        {
            match found.iter().find(|column| column.name == *name) {
                None => missing.push(format!(
                    "ALTER TABLE {} ADD COLUMN {} {data_type}",
                    self.quoted,
                    quote(name)
                )),
                Some(column) if self.dialect.loses(field.data_type(), &column.data_type) => {
                    return Err(SinkError::Narrow {
                        table: self.name.clone(),
                        column: name.clone(),
                        found: column.data_type.clone(),
                        wanted: data_type.clone(),
                    });
                }
                Some(_) => {}
            }
        }
        Ok(missing)
    }

    /// Writes rows. In PostgreSQL, each parameter is an array with the texts of a column. In SQLite, it's a value of one row.
    pub(super) fn write(&self, found: &[Column]) -> String {
        let all: Vec<usize> = (0..self.columns.len()).collect();
        let columns: Vec<String> = self.columns.iter().map(|name| quote(name)).collect();
        let rows = match self.dialect {
            Dialect::Sqlite => format!("VALUES ({})", vec!["?"; columns.len()].join(", ")),
            Dialect::Postgres => {
                let cells = self.cells(&all, found).join(", ");
                format!("SELECT {cells} FROM {}", unnest(all.len()))
            }
        };
        let insert = format!(
            "INSERT INTO {} ({}) {rows}",
            self.quoted,
            columns.join(", ")
        );
        let key = self.key();
        if key.is_empty() {
            return insert;
        }
        let others = columns.iter().filter(|name| !key.contains(name));
        let set: Vec<String> = others
            .map(|name| format!("{name} = excluded.{name}"))
            .collect();
        let action = match set.is_empty() {
            true => "NOTHING".to_owned(),
            false => format!("UPDATE SET {}", set.join(", ")),
        };
        format!("{insert} ON CONFLICT ({}) DO {action}", key.join(", "))
    }

    /// Deletes rows by key. The parameters are like those of [`Self::write`]. `None` if the rows have no key.
    pub(super) fn delete(&self, found: &[Column]) -> Option<String> {
        let key = self.key();
        if key.is_empty() {
            return None;
        }
        let (source, cells) = match self.dialect {
            Dialect::Sqlite => (String::new(), vec!["?".to_owned(); key.len()]),
            Dialect::Postgres => {
                let cells = self.cells(&self.layout.primary_key, found);
                (format!("USING {} ", unnest(key.len())), cells)
            }
        };
        let conditions = key.iter().zip(cells);
        let conditions: Vec<String> = conditions
            .map(|(name, cell)| format!("old.{name} = {cell}"))
            .collect();
        Some(format!(
            "DELETE FROM {} AS old {source}WHERE {}",
            self.quoted,
            conditions.join(" AND ")
        ))
    }

    fn key_names(&self) -> impl Iterator<Item = &String> {
        let key = self.layout.primary_key.iter();
        key.filter_map(|at| self.columns.get(*at))
    }

    fn key(&self) -> Vec<String> {
        self.key_names().map(|name| quote(name)).collect()
    }

    /// The cells of unnested arrays, cast to the types of the table.
    fn cells(&self, columns: &[usize], found: &[Column]) -> Vec<String> {
        let names = columns.iter().filter_map(|at| self.columns.get(*at));
        let cast = |name: &String| {
            let column = found.iter().find(|column| column.name == *name);
            column.map_or("text", |column| column.cast.as_str())
        };
        let cells = names.enumerate();
        cells
            .map(|(at, name)| format!("new.c{at}::{}", cast(name)))
            .collect()
    }
}

fn unnest(columns: usize) -> String {
    let arrays: Vec<String> = (1..=columns).map(|at| format!("${at}::text[]")).collect();
    let names: Vec<String> = (0..columns).map(|at| format!("c{at}")).collect();
    format!(
        "unnest({}) AS new ({})",
        arrays.join(", "),
        names.join(", ")
    )
}

fn quote(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

fn column_type(dialect: Dialect, data_type: &DataType) -> Option<String> {
    if !is_supported(data_type) {
        return None;
    }
    let (postgres, sqlite) = match data_type {
        DataType::Boolean => ("BOOLEAN", "INTEGER"),
        DataType::Int8 | DataType::Int16 => ("SMALLINT", "SMALLINT"),
        DataType::Int32 => ("INT", "INT"),
        DataType::Int64 => ("BIGINT", "INTEGER"),
        DataType::Float32 => ("REAL", "REAL"),
        DataType::Float64 => ("DOUBLE PRECISION", "REAL"),
        DataType::Utf8 => ("TEXT", "TEXT"),
        DataType::Binary => ("BYTEA", "BLOB"),
        DataType::Date32 => ("DATE", "DATE"),
        DataType::Time64(_) => ("TIME", "TIME"),
        DataType::Timestamp(_, None) => ("TIMESTAMP", "TIMESTAMP"),
        DataType::Timestamp(..) => ("TIMESTAMPTZ", "TIMESTAMP"),
        DataType::Decimal128(precision, scale) => {
            return Some(match dialect {
                Dialect::Postgres => format!("NUMERIC({precision},{scale})"),
                // SQLite turns decimals into floating-point numbers, which keep 15 digits. Longer ones are stored as text.
                Dialect::Sqlite if *precision <= 15 => "NUMERIC".to_owned(),
                Dialect::Sqlite => "TEXT".to_owned(),
            });
        }
        _ => return None,
    };
    Some(match dialect {
        Dialect::Postgres => postgres.to_owned(),
        Dialect::Sqlite => sqlite.to_owned(),
    })
}

/// SQLite converts values by the "affinity" of a column, which it derives from parts of the type's name.
fn sqlite_loses(data_type: &DataType, found: &str) -> bool {
    let has =
        |parts: &[&str]| !found.contains("INT") && parts.iter().any(|part| found.contains(part));
    let keeps_text = found.is_empty() || has(&["CHAR", "CLOB", "TEXT", "BLOB"]);
    match data_type {
        DataType::Decimal128(precision, _) => *precision > 15 && !keeps_text,
        DataType::Int64 => has(&["REAL", "FLOA", "DOUB"]),
        _ => false,
    }
}

/// Example: `12.55` in a column of type `numeric(10,1)`.
fn postgres_loses(data_type: &DataType, found: &str) -> bool {
    let (name, limits) = found.split_once('(').unwrap_or((found, ""));
    let limits = limits.split_once(')').map_or("", |(limits, _)| limits);
    let last_limit: Option<i32> = limits
        .rsplit(',')
        .next()
        .and_then(|limit| limit.trim().parse().ok());
    let is_approximate = matches!(name, "real" | "double precision");
    match data_type {
        DataType::Decimal128(_, scale) => {
            is_approximate
                || (name == "numeric"
                    && last_limit.is_some_and(|found| {
                        // `numeric(10)` has no decimals.
                        let found = if limits.contains(',') { found } else { 0 };
                        found < i32::from(*scale)
                    }))
        }
        DataType::Int32 => name == "real",
        DataType::Int64 => is_approximate,
        DataType::Float64 => name == "real" || (name == "numeric" && last_limit.is_some()),
        DataType::Float32 => name == "numeric" && last_limit.is_some(),
        DataType::Timestamp(..) => {
            matches!(
                name,
                "date" | "time without time zone" | "time with time zone"
            ) || last_limit.is_some_and(|digits| digits < 6)
        }
        DataType::Time64(_) => last_limit.is_some_and(|digits| digits < 6),
        _ => false,
    }
}
