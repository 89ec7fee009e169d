//! Packs the rows of a statement into few requests.

use super::literal::Literals;
use crate::SinkError;
use crate::database::action::Action;
use crate::database::cell::DatabaseValue;
use crate::database::dialect::DatabaseDialect;
use crate::database::plan::{Row, Statement};
use crate::error::mysql_codes;
use crate::limits::{MYSQL_DELETES_MAX, MYSQL_REQUEST_BYTES};

pub(super) struct Request {
    pub(super) sql: String,
    pub(super) statements: usize,
}

/// A request is `head`, then rows with `separator` between them, then `tail`.
pub(super) struct Requests<'a> {
    statement: &'a Statement<'a>,
    key: Vec<Parameter<'a>>,
    /// For a move, the new key.
    others: Vec<Parameter<'a>>,
    head: String,
    separator: &'static str,
    tail: String,
    bytes_max: usize,
}

struct Parameter<'a> {
    /// The index of its cell.
    at: usize,
    /// The name of its column, in quotes.
    name: String,
    literals: Literals<'a>,
}

impl<'a> Requests<'a> {
    pub(super) fn new(statement: &'a Statement<'a>, packet_bytes: usize) -> Self {
        let table = statement.table;
        let parameters = statement.columns.iter().map(|&at| Parameter {
            at,
            name: DatabaseDialect::Mysql.quote(&table.columns[at % table.columns.len()].name),
            literals: Literals::new(table.found_type(at)),
        });
        let (key, others): (Vec<_>, Vec<_>) = parameters.partition(|it| table.key.contains(&it.at));
        let names = Vec::from_iter(key.iter().chain(&others).map(|it| &*it.name)).join(", ");
        let insert = format!("INSERT INTO {} ({names}) VALUES ", table.quoted);
        let delete = format!("DELETE FROM {}", table.quoted);
        let (head, separator, tail) = match statement.action {
            Action::Insert => (insert, ",", String::new()),
            Action::Upsert | Action::Replace => (insert, ",", on_duplicate(&key, &others)),
            Action::Update | Action::Patch | Action::Move => (String::new(), ";", String::new()),
            Action::Delete => (delete + " WHERE ", " OR ", String::new()),
            // TRUNCATE would commit the transaction.
            Action::Truncate => (delete, "", String::new()),
        };
        Self {
            statement,
            key,
            others,
            head,
            separator,
            tail,
            // A packet also has a header.
            bytes_max: packet_bytes.saturating_sub(16),
        }
    }

    /// Takes at least one row from the start of `rows`.
    pub(super) fn take(&self, rows: &mut &[Row<'_>]) -> Result<Request, SinkError> {
        let rows_max = match self.statement.action {
            Action::Delete => MYSQL_DELETES_MAX,
            _ => usize::MAX,
        };
        let (mut sql, mut taken) = (self.head.clone(), 0);
        for row in rows.iter().take(rows_max) {
            let end = sql.len();
            if taken > 0 {
                sql.push_str(self.separator);
            }
            self.write(row, &mut sql)?;
            let (bytes, bytes_max) = (sql.len() + self.tail.len(), self.bytes_max);
            if taken > 0 && bytes > bytes_max.min(MYSQL_REQUEST_BYTES) {
                sql.truncate(end);
                break;
            }
            // The server would close the connection, and every retry would fail.
            if bytes > bytes_max {
                return Err(SinkError::LargeRow { bytes, bytes_max });
            }
            taken += 1;
        }
        *rows = &rows[taken..];
        Ok(Request {
            sql: sql + &self.tail,
            statements: if self.head.is_empty() { taken } else { 1 },
        })
    }

    fn write(&self, row: &Row<'_>, out: &mut String) -> Result<(), SinkError> {
        let (table, action) = (&*self.statement.table.quoted, self.statement.action);
        match action {
            Action::Insert | Action::Upsert | Action::Replace => {
                out.push('(');
                for (index, parameter) in self.key.iter().chain(&self.others).enumerate() {
                    out.extend((index > 0).then_some(','));
                    parameter.literals.write(&row.cells[parameter.at], out)?;
                }
                out.push(')');
            }
            Action::Update | Action::Patch | Action::Move => {
                // An update without values still finds and locks its row.
                let set = if self.others.is_empty() {
                    &self.key
                } else {
                    &self.others
                };
                out.extend(["UPDATE ", table, " SET "]);
                pairs(set, row, ", ", out)?;
                out.push_str(" WHERE ");
                pairs(&self.key, row, " AND ", out)?;
            }
            Action::Delete => pairs(&self.key, row, " AND ", out)?,
            Action::Truncate => {}
        }
        if action == Action::Move {
            // An update may read its own table only through a derived table with a limit.
            out.extend([
                " AND NOT EXISTS (SELECT 1 FROM (SELECT 1 FROM ",
                table,
                " WHERE ",
            ]);
            pairs(&self.others, row, " AND ", out)?;
            out.push_str(" LIMIT 1) AS taken)");
        }
        Ok(())
    }
}

/// Example: `a = 1 AND b = 'x'`.
fn pairs(
    parameters: &[Parameter<'_>],
    row: &Row<'_>,
    separator: &str,
    out: &mut String,
) -> Result<(), SinkError> {
    for (index, parameter) in parameters.iter().enumerate() {
        out.extend((index > 0).then_some(separator));
        let cell = &row.cells[parameter.at];
        let is_null_test = separator == " AND " && *cell == DatabaseValue::Null;
        out.extend([&*parameter.name, if is_null_test { " IS " } else { " = " }]);
        parameter.literals.write(cell, out)?;
    }
    Ok(())
}

/// The server runs this clause for a conflict in any unique index. So a new row with the email address of another row would overwrite that one.
///
/// An expression can't raise an error of its own, so the first assignment overflows the largest integer, `~0`, if the keys differ.
fn on_duplicate(key: &[Parameter<'_>], others: &[Parameter<'_>]) -> String {
    let is_same = key.iter().map(|it| format!("{0} <=> VALUES({0})", it.name));
    let is_same = Vec::from_iter(is_same).join(" AND ");
    let guard = key.iter().take(1);
    let guard = guard.map(|it| format!("{0} = IF(~0 + (NOT ({is_same})), {0}, NULL)", it.name));
    let set = others
        .iter()
        .map(|it| format!("{0} = VALUES({0})", it.name));
    let set = Vec::from_iter(guard.chain(set)).join(", ");
    format!(" ON DUPLICATE KEY UPDATE {set}")
}

/// True for the overflow in [`on_duplicate`].
pub(super) fn is_collision(error: &SinkError) -> bool {
    error.mysql_code() == Some(mysql_codes::OUT_OF_RANGE) && error.to_string().contains('~')
}
