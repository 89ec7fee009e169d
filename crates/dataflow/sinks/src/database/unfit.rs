//! Stores a value that the database's type can't hold, such as NaN in MySQL or `0000-00-00` in PostgreSQL.
//!
//! The column gets a stand-in, and a column beside it gets the exact text. Example: `until` has 9999-12-31, and `mainstem_text_until` has `infinity`.
//! So the column keeps its type and its order. The text's column appears with the first such value, and is NULL for all others.
//!
//! Invariant: every statement that writes a column also writes the column of its text, if the table has one.

use std::borrow::Cow;

use mainstem_rows::scalar::TIMES;
use mainstem_rows::scalar::calendar::{is_outside_calendar, is_zero_date};

use super::cell::{DAY_MICROS, DatabaseValue, Double};
use super::dialect::DatabaseDialect;
use super::mysql::literal::{is_zero_in_date, plain_number};
use super::plan::{Row, Statement};
use super::retype::is_same;
use super::table::{RowColumn, Table};
use crate::limits::{MYSQL_NUMERIC, MYSQL_NUMERIC_PLACES};

/// The start of the name of a text's column.
pub const TEXT_PREFIX: &str = "mainstem_text_";

/// What a column of this type gets for a value that it can't hold. `None` if it holds the value, or refuses it for another reason.
fn stand_in(
    dialect: DatabaseDialect,
    data_type: &str,
    cell: &DatabaseValue<'_>,
) -> Option<DatabaseValue<'static>> {
    use DatabaseValue::{Date, Infinity, Null, Text, Timestamp};
    let is_time = data_type.starts_with("DATE") || data_type.starts_with("TIMESTAMP");
    let end = |is_negative| match (is_negative, data_type) {
        (true, _) => Timestamp(TIMES.start),
        (false, "DATE") => Timestamp(TIMES.end - DAY_MICROS),
        (false, _) => Timestamp(TIMES.end - 1),
    };
    match (dialect, cell) {
        (DatabaseDialect::Postgres, Text(text)) if is_time && is_zero_date(text) => {
            Some(Infinity { is_negative: true })
        }
        (DatabaseDialect::Postgres, Text(text)) if is_time && is_outside_calendar(text) => {
            Some(Null)
        }
        (DatabaseDialect::Postgres | DatabaseDialect::Sqlite, _) => None,
        (_, DatabaseValue::Double(Double(number))) if !number.is_finite() => Some(Null),
        (_, Infinity { is_negative }) if is_time => Some(end(*is_negative)),
        (_, Timestamp(micros)) if is_time && !TIMES.contains(micros) => Some(end(*micros < 0)),
        (_, Date(days))
            if is_time && !TIMES.contains(&i64::from(*days).saturating_mul(DAY_MICROS)) =>
        {
            Some(end(*days < 0))
        }
        (_, Text(text)) if is_time && is_outside_calendar(text) => {
            (!is_zero_in_date(text)).then_some(Null)
        }
        // It is PostgreSQL's text for a year of six digits.
        (_, Text(text)) if is_time && text.get(..6)?.bytes().all(|it| it.is_ascii_digit()) => {
            Some(end(false))
        }
        (_, Text(_) | DatabaseValue::Decimal { .. }) if data_type == MYSQL_NUMERIC => {
            shortened(&cell.to_string())
        }
        (_, Text(text)) if data_type.starts_with("DECIMAL") => {
            plain_number(text).is_err().then_some(Null)
        }
        _ => None,
    }
}

/// The stand-in for a number in MySQL's widest DECIMAL.
fn shortened(number: &str) -> Option<DatabaseValue<'static>> {
    const WHOLE_DIGITS: usize = 65 - MYSQL_NUMERIC_PLACES;
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits = whole.trim_start_matches('-');
    if digits.len() > WHOLE_DIGITS || !digits.bytes().all(|it| it.is_ascii_digit()) {
        return Some(DatabaseValue::Null);
    }
    let (kept, rest) = fraction.split_at_checked(MYSQL_NUMERIC_PLACES)?;
    let is_cut = rest.bytes().any(|it| it != b'0');
    is_cut.then(|| DatabaseValue::Text(format!("{whole}.{kept}").into()))
}

impl Table {
    pub(super) fn text_column(&self, at: usize) -> RowColumn {
        RowColumn {
            name: format!("{TEXT_PREFIX}{}", self.columns[at].name),
            data_type: self.dialect.column_type(&arrow_schema::DataType::Utf8),
        }
    }

    /// True if a column of the rows has a column for its text.
    pub(super) fn has_text_column(&self, at: usize) -> bool {
        if !self.found.iter().any(|it| it.name.starts_with(TEXT_PREFIX)) {
            return false;
        }
        // The rows of a copy of a copy bring their own texts.
        let text = self.text_column(at);
        self.find(&text).is_some() && self.columns.iter().all(|it| it.name != text.name)
    }

    /// Two keys could get the same stand-in, unless it is `-infinity`, which MySQL lacks. And whoever has chosen a narrower type than the sink wants its refusals.
    pub(super) fn stand_in(
        &self,
        at: usize,
        cell: &DatabaseValue<'_>,
    ) -> Option<DatabaseValue<'static>> {
        let column = &self.columns[at];
        let own = column.data_type.as_deref()?;
        let value = stand_in(self.dialect, own, cell)?;
        let is_unique = matches!(value, DatabaseValue::Infinity { .. });
        ((is_unique || !self.key.contains(&at)) && is_same(&self.find(column)?.data_type, own))
            .then_some(value)
    }

    /// The same table, whose rows also have the texts of these columns.
    pub(super) fn with_texts(&self, of: &[usize]) -> Self {
        let mut wider = self.clone();
        wider
            .columns
            .extend(of.iter().map(|at| self.text_column(*at)));
        wider
    }
}

/// The table and the rows with their stand-ins and texts. `None` if they stay as they are.
pub(super) fn with_texts<'a>(
    statement: &Statement<'_>,
    rows: &[Row<'a>],
) -> Option<(Table, Vec<Row<'a>>)> {
    let table = statement.table;
    let columns = statement.columns.iter().copied();
    let columns = Vec::from_iter(
        columns.filter(|at| statement.action.has_row() && table.has_text_column(*at)),
    );
    let has_stand_in = |at: &&usize| {
        statement.columns.contains(at)
            && rows
                .iter()
                .any(|row| table.stand_in(**at, &row.cells[**at]).is_some())
    };
    let keys = Vec::from_iter(table.key.iter().filter(has_stand_in));
    let row = |Row { change, cells }: &Row<'a>| {
        let mut cells = cells.to_vec();
        for &&at in &keys {
            if let Some(stand_in) = table.stand_in(at, &cells[at]) {
                cells[at] = stand_in;
            }
        }
        for at in &columns {
            let unfit = table
                .stand_in(*at, &cells[*at])
                .map(|it| std::mem::replace(&mut cells[*at], it));
            cells.push(unfit.map_or(DatabaseValue::Null, |it| {
                DatabaseValue::Text(exact_text(&it).into())
            }));
        }
        Row {
            change: *change,
            cells: Cow::Owned(cells),
        }
    };
    (!columns.is_empty() || !keys.is_empty())
        .then(|| (table.with_texts(&columns), rows.iter().map(row).collect()))
}

/// As PostgreSQL prints it.
fn exact_text(cell: &DatabaseValue<'_>) -> String {
    match cell {
        DatabaseValue::Double(Double(number)) => number.to_string().replace("inf", "Infinity"),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use DatabaseDialect::{Mysql, Postgres, Sqlite};

    use super::*;

    #[test]
    fn only_a_value_that_the_type_lacks_gets_a_stand_in() {
        let long = format!("-0.{}1", "0".repeat(30));
        let cut = format!("-0.{}", "0".repeat(30));
        let infinity = DatabaseValue::Infinity { is_negative: false };
        #[rustfmt::skip]
        let cases = [
            (Mysql, "DOUBLE", DatabaseValue::Double(Double(f64::NAN)), Some("")),
            (Mysql, "DOUBLE", DatabaseValue::Double(Double(f64::MAX)), None),
            (Mysql, "DATE", infinity.clone(), Some("9999-12-31T00:00:00Z")),
            (Mysql, "DATETIME(6)", infinity.clone(), Some("9999-12-31T23:59:59.999999Z")),
            (Mysql, "DATE", DatabaseValue::Date(-800_000), Some("0001-01-01T00:00:00Z")),
            (Mysql, "DATE", "2026-00-00".into(), None),
            (Mysql, "DATE", "2026-02-31".into(), Some("")),
            (Mysql, "DECIMAL(5,2)", "NaN".into(), Some("")),
            (Mysql, MYSQL_NUMERIC, (&*long).into(), Some(&*cut)),
            (Mysql, MYSQL_NUMERIC, "12.5".into(), None),
            (Mysql, "LONGTEXT", "0000-00-00".into(), None),
            (Postgres, "DATE", "0000-00-00".into(), Some("-infinity")),
            (Postgres, "TIMESTAMP", "2026-02-31 10:00:00".into(), Some("")),
            (Postgres, "DATE", infinity, None),
            (Sqlite, "DATE", "0000-00-00".into(), None),
        ];
        for (dialect, data_type, cell, wanted) in cases {
            let found = stand_in(dialect, data_type, &cell).map(|it| it.to_string());
            assert_eq!(found.as_deref(), wanted, "{cell} in {data_type}");
        }
    }
}
