//! Reads a table in ranges of its key. Each query is short, takes no lock, and is a transaction of its own.

use super::Driver;
use super::cell::{DatabaseValue, Double};
use super::dialect::DatabaseDialect;
use super::long_decimal::{LongDecimal, stored};
use super::mysql::literal::Literals;
use super::mysql_kind::Kind;
use super::table::{Column, Table};
use crate::SinkError;
use crate::limits::{
    RANGE_BYTES, RANGE_PAGES, RANGE_ROWS_FIRST, RANGE_ROWS_MAX, UNORDERED_ROWS_MAX,
};

/// The columns of the primary key, or of another unique index without nulls. `$1` is the table.
const POSTGRES_KEY: &str = "SELECT attname::text FROM (
        SELECT indrelid, (indkey::int2[])[0:indnkeyatts - 1] AS numbers FROM pg_index
        WHERE indrelid = to_regclass($1) AND indisunique AND indisvalid AND indpred IS NULL AND indexprs IS NULL AND NOT EXISTS (
            SELECT FROM pg_attribute WHERE attrelid = indrelid AND attnum = ANY ((indkey::int2[])[0:indnkeyatts - 1]) AND NOT attnotnull)
        ORDER BY indisprimary DESC, indexrelid LIMIT 1) chosen,
    unnest(numbers) WITH ORDINALITY AS parts (number, place), pg_attribute
    WHERE attrelid = indrelid AND attnum = number ORDER BY place";
const POSTGRES_PAGES: &str = "SELECT (max(pg_relation_size(part)) / current_setting('block_size')::int)::text
    FROM (SELECT to_regclass($1) UNION SELECT relid FROM pg_partition_tree(to_regclass($1))) parts (part)";
/// Only a table without row ids has a result.
const SQLITE_KEY: &str = "SELECT name FROM pragma_table_info($1) WHERE pk > 0 AND (SELECT wr FROM pragma_table_list($1)) ORDER BY pk";

/// What is left to read.
enum Rest {
    /// The rows after these literals of the key, or all.
    Keys(Option<Vec<String>>),
    /// A table of PostgreSQL without a key has its rows on these pages.
    Pages(std::ops::Range<u64>),
    /// One query for the whole table.
    All,
    Nothing,
}

pub(super) struct Scan {
    dialect: DatabaseDialect,
    from: String,
    /// The wanted columns, then those of the order.
    columns: Vec<Column>,
    wanted: usize,
    rest: Rest,
    rows: usize,
}

impl Scan {
    /// The table exists, and has these columns.
    pub(super) async fn new(
        driver: &mut dyn Driver,
        table: &Table,
        mut columns: Vec<Column>,
    ) -> Result<Self, SinkError> {
        let (dialect, wanted) = (driver.dialect(), columns.len());
        let with_table = |sql: &str, name: &str| sql.replace("$1", &text_literal(dialect, name));
        let (sql, at) = match dialect {
            DatabaseDialect::Postgres => (with_table(POSTGRES_KEY, &table.quoted), 0),
            DatabaseDialect::Sqlite => (with_table(SQLITE_KEY, &table.name), 0),
            DatabaseDialect::Mysql => (
                format!(
                    "SHOW INDEX FROM {} WHERE Key_name = 'PRIMARY'",
                    table.quoted
                ),
                4,
            ),
        };
        let names = driver.select(&sql, &[]).await?;
        let named = |row: &Vec<DatabaseValue>| {
            table
                .found
                .iter()
                .find(|it| Some(&it.name) == row[at].text().as_ref())
        };
        let key: Option<Vec<&Column>> = names.iter().map(named).collect();
        // MySQL sorts the members of an enum by their numbers, and compares them as texts.
        let is_sortable = |it: &&Column| {
            dialect != DatabaseDialect::Mysql || Kind::of(&it.data_type) != Kind::Choice
        };
        let key = key.filter(|key| !key.is_empty() && key.iter().all(is_sortable));
        let rest = match (key, dialect) {
            (Some(key), _) => {
                columns.extend(key.into_iter().cloned());
                Rest::Keys(None)
            }
            (None, DatabaseDialect::Sqlite) => {
                columns.push(Column {
                    name: "_rowid_".to_owned(),
                    ..table.found[0].clone()
                });
                Rest::Keys(None)
            }
            (None, DatabaseDialect::Postgres) => {
                let pages = driver
                    .select(&with_table(POSTGRES_PAGES, &table.quoted), &[])
                    .await?;
                Rest::Pages(
                    0..pages
                        .concat()
                        .first()
                        .and_then(|it| it.text()?.parse().ok())
                        .unwrap_or(0),
                )
            }
            (None, DatabaseDialect::Mysql) => Rest::All,
        };
        Ok(Self {
            dialect,
            from: table.quoted.clone(),
            columns,
            wanted,
            rest,
            rows: RANGE_ROWS_FIRST,
        })
    }

    /// The next rows, or `None` after the last one. Each starts with the wanted columns.
    pub(super) async fn next(
        &mut self,
        driver: &mut dyn Driver,
    ) -> Result<Option<Vec<Vec<DatabaseValue<'static>>>>, SinkError> {
        let order = Vec::from_iter(self.columns[self.wanted..].iter().map(|it| self.name(it)));
        let clauses = match &mut self.rest {
            Rest::Nothing => return Ok(None),
            Rest::Pages(pages) if pages.is_empty() => return Ok(None),
            Rest::Pages(pages) => {
                pages.start += RANGE_PAGES;
                format!(
                    "WHERE ctid >= '({},0)' AND ctid < '({},0)'",
                    pages.start - RANGE_PAGES,
                    pages.start
                )
            }
            Rest::All => format!("LIMIT {}", UNORDERED_ROWS_MAX + 1),
            Rest::Keys(last) => {
                let range = last.as_ref().map(|last| after(self.dialect, &order, last));
                format!(
                    "{} ORDER BY {} LIMIT {}",
                    range.unwrap_or_default(),
                    order.join(", "),
                    self.rows
                )
            }
        };
        let results = Vec::from_iter(self.columns.iter().map(|it| self.result(it)));
        let sql = format!(
            "SELECT {} FROM {} AS scanned {clauses}",
            results.join(", "),
            self.from
        );
        let rows = driver.select(&sql, &self.columns).await?;
        match (&self.rest, rows.last()) {
            (Rest::Pages(_), _) => {}
            (Rest::All, _) if rows.len() > UNORDERED_ROWS_MAX => {
                return Err(SinkError::Unordered {
                    table: self.from.clone(),
                });
            }
            (Rest::Keys(_), Some(last)) if rows.len() == self.rows => {
                let key = self.columns.iter().zip(last).skip(self.wanted);
                let key = key.map(|(column, cell)| literal(self.dialect, column, cell));
                self.rest = Rest::Keys(Some(key.collect()));
                let bytes: usize = rows.iter().flatten().map(size).sum();
                self.rows = (self.rows * RANGE_BYTES / bytes.max(1))
                    .clamp(1, RANGE_ROWS_MAX.min(2 * self.rows));
            }
            _ => self.rest = Rest::Nothing,
        }
        Ok(Some(rows))
    }

    fn name(&self, column: &Column) -> String {
        format!("scanned.{}", self.dialect.quote(&column.name))
    }

    fn result(&self, column: &Column) -> String {
        self.name(column) + exactly(self.dialect, column)
    }
}

/// What follows a column in a query, so that the result has its exact value.
pub(super) fn exactly(dialect: DatabaseDialect, column: &Column) -> &'static str {
    match (dialect, Kind::of(&column.data_type)) {
        (DatabaseDialect::Postgres, _) => "::text",
        // The server prints only six digits of a FLOAT.
        (DatabaseDialect::Mysql, Kind::Float { .. }) => " + 0e0",
        (DatabaseDialect::Mysql, Kind::Bits) => " + 0",
        _ => "",
    }
}

/// The condition for the rows after a key.
fn after(dialect: DatabaseDialect, order: &[String], last: &[String]) -> String {
    if dialect != DatabaseDialect::Mysql {
        return format!("WHERE ({}) > ({})", order.join(", "), last.join(", "));
    }
    // MariaDB uses no index to compare rows.
    let parts = order.iter().zip(last).rev();
    let condition = parts.fold("FALSE".to_owned(), |rest, (name, value)| {
        format!("({name} > {value} OR ({name} = {value} AND {rest}))")
    });
    format!("WHERE {condition}")
}

/// The value of a cell in a column. In PostgreSQL, the cell must have the column's own spelling.
pub(super) fn literal(
    dialect: DatabaseDialect,
    column: &Column,
    cell: &DatabaseValue<'_>,
) -> String {
    let mut typed = String::new();
    // A stored value may be one that a sink refuses, such as the date 0000-00-00.
    if dialect == DatabaseDialect::Mysql
        && Literals::new(&column.data_type)
            .write(cell, &mut typed)
            .is_ok()
    {
        return typed;
    }
    let long = LongDecimal::of(&column.data_type).filter(|_| dialect == DatabaseDialect::Sqlite);
    match (dialect, &*stored(long, cell.in_column(&column.data_type))) {
        (_, DatabaseValue::Null | DatabaseValue::Unchanged) => "NULL".to_owned(),
        (DatabaseDialect::Sqlite | DatabaseDialect::Mysql, bytes @ DatabaseValue::Bytes(_)) => {
            format!("X'{}'", &bytes.to_string()[2..])
        }
        (DatabaseDialect::Sqlite, DatabaseValue::Boolean(value)) => u8::from(*value).to_string(),
        (DatabaseDialect::Sqlite, DatabaseValue::Int(value)) => value.to_string(),
        (DatabaseDialect::Sqlite, DatabaseValue::Double(Double(value))) if !value.is_nan() => {
            format!("{value:?}").replace("inf", "9e999")
        }
        (_, cell) => text_literal(dialect, &cell.to_string()),
    }
}

pub(super) fn text_literal(dialect: DatabaseDialect, text: &str) -> String {
    let text = text.replace('\'', "''");
    match dialect {
        // This form doesn't depend on `standard_conforming_strings`. The server refuses the NUL as a value.
        DatabaseDialect::Postgres => {
            format!("E'{}'", text.replace('\\', "\\\\").replace('\0', "\\000"))
        }
        DatabaseDialect::Mysql => format!("'{}'", text.replace('\\', "\\\\")),
        DatabaseDialect::Sqlite => format!("'{}'", text.replace('\0', "' || char(0) || '")),
    }
}

/// Runs a query whose results are texts. NULL is empty.
pub(super) async fn texts<const N: usize>(
    driver: &mut dyn Driver,
    sql: &str,
) -> Result<Vec<[String; N]>, SinkError> {
    let rows = driver.select(sql, &[]).await?.into_iter();
    let text = |row: &[DatabaseValue], at: usize| {
        row.get(at)
            .and_then(DatabaseValue::text)
            .unwrap_or_default()
    };
    Ok(rows
        .map(|row| std::array::from_fn(|at| text(&row, at)))
        .collect())
}

pub(super) fn size(cell: &DatabaseValue<'_>) -> usize {
    size_of::<DatabaseValue>()
        + match cell {
            DatabaseValue::Text(text) => text.len(),
            DatabaseValue::Bytes(bytes) => bytes.len(),
            _ => 0,
        }
}
