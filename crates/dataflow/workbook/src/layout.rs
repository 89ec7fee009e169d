//! Finds the table in a sheet: its header, and its columns.
//!
//! The header is the first row with several values. Rows with one value above it are titles. So are labels with a value, such as `Date:` and
//! `2026-01-31`, if an empty row and a wider row follow them. Example: the header here is row 4, and the columns are B, C and D.
//!
//! ```text
//!    A       B           C     D
//! 1  Sales
//! 2  Date:   2026-01-31
//! 3
//! 4          id          item  price
//! ```

use crate::cells::cell_name;
use crate::error::WorkbookError;
use crate::row::{Cell, Row};
use crate::{ReadOptions, SheetEvent};

/// Removes the rows above the header, unless an option says where the table starts. Returns a warning if it has removed any, or if the
/// first row may be a title.
pub(crate) fn remove_titles(sample: &mut Vec<Row>, options: ReadOptions<'_>) -> Option<String> {
    if options.skipped_rows.is_some() || options.named_columns > 0 {
        return None;
    }
    let mut header = sample.iter().position(|row| row.cells.len() > 1)?;
    if let Some(wide) = sample.iter().position(|row| row.cells.len() > 2)
        && wide > header
        && sample[wide].index > sample[wide - 1].index + 1
    {
        header = wide;
    }
    // pandas writes its index without a name. So the header of a table with one more column has a single value.
    if let [.., above, first] = &sample[..=header]
        && let ([name], [_, value]) = (&above.cells[..], &first.cells[..])
        && (above.index + 1, name.column) == (first.index, value.column)
    {
        header -= 1;
    }
    // In a list with one column, a note beside an entry is no header.
    let table = &sample[header..];
    let wide_rows = table.iter().filter(|row| row.cells.len() > 1).count();
    if 2 * wide_rows <= table.len() {
        return None;
    }
    let title = String::from_iter(sample[0].cells[0].text.chars().take(40));
    sample.drain(..header);
    let (row, skipped) = (sample[0].number(), sample[0].index);
    let mut doubts = String::new();
    if header > 0 {
        doubts = format!(", and the rows above it are left out, such as {title:?}");
    }
    if let [first, next, ..] = &sample[..]
        && next.index > first.index + 1
    {
        doubts += ", but an empty row follows it";
    }
    (!doubts.is_empty()).then(|| format!(
        "row {row} is taken as the header{doubts}; --skip-lines {skipped} ends this warning, and another count chooses another header"
    ))
}

pub(crate) struct Layout {
    /// The sheet's columns that belong to the table, from left to right.
    columns: Vec<u32>,
    /// The number of the header's row. `None` if the caller names the columns.
    header: Option<u64>,
}

impl Layout {
    /// `sample` starts with the first row of the table.
    pub(crate) fn new(sample: &[Row], options: ReadOptions<'_>) -> Self {
        let mut used = Vec::new();
        for &Cell { column, .. } in sample.iter().flat_map(|row| &row.cells) {
            if let Err(at) = used.binary_search(&column) {
                used.insert(at, column);
            }
        }
        let Some(header) = sample.first().filter(|_| options.named_columns == 0) else {
            // The table starts in column A if its values fit there, and otherwise at its first value.
            let count = u32::try_from(options.named_columns).unwrap_or(u32::MAX);
            let first = match used[..] {
                [first, .., last] | [first @ last] if last >= count => first,
                _ => 0,
            };
            return Self {
                columns: (first..first.saturating_add(count)).collect(),
                header: None,
            };
        };
        // As in CSV, one column may lack a name. pandas writes its index that way.
        if used.len() > header.cells.len() + 1 {
            used = header.cells.iter().map(|cell| cell.column).collect();
        }
        Self {
            columns: used,
            header: Some(header.number()),
        }
    }

    /// Gives the row a cell for each column of the table. Fails if it has a value in another column.
    pub(crate) fn arrange(
        &self,
        row: Row,
        declared_rows: u64,
    ) -> Result<SheetEvent, WorkbookError> {
        let (mut text, mut ends) = (String::new(), Vec::with_capacity(self.columns.len()));
        let (mut rest, mut strings) = (&row.cells[..], Vec::new());
        for column in &self.columns {
            if !ends.is_empty() {
                text.push(',');
            }
            if let [cell, later @ ..] = rest
                && cell.column == *column
            {
                text.push_str(&cell.text);
                strings.extend(cell.is_string.then_some(ends.len()));
                rest = later;
            }
            ends.push(text.len());
        }
        if let [Cell { column, .. }, ..] = rest {
            let cell = cell_name((row.index, *column));
            return Err(match self.header {
                Some(header) => WorkbookError::UnnamedColumn { cell, header },
                None => WorkbookError::UnlistedColumn { cell },
            });
        }
        Ok(SheetEvent::Row {
            number: row.number(),
            declared_rows,
            text,
            ends,
            strings,
        })
    }
}
