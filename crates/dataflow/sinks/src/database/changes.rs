//! Turns a batch of changes into the rows that a database takes.

use super::table::Table;
use crate::{Action, Changes, DatabaseValue, RowChange, SinkError};

pub(crate) fn by_row<'a>(
    table: &Table,
    changes: &'a Changes,
) -> Result<Vec<RowChange<'a>>, SinkError> {
    let columns = changes.rows.columns();
    let change = |row| {
        Ok(RowChange {
            table: 0,
            action: match changes.deleted.value(row) {
                true if table.key().is_empty() => return Err(SinkError::NoKey),
                true => Action::Delete,
                false => table.write_action(),
            },
            cells: columns
                .iter()
                .map(|column| DatabaseValue::at(column, row))
                .chain(std::iter::repeat(DatabaseValue::Null))
                .take(table.width())
                .collect(),
        })
    };
    (0..changes.rows.num_rows()).map(change).collect()
}
