//! Tables for a terminal.
//!
//! Cells never wrap: names and numbers stay whole, so that they can be read and copied.

use mainstem_terminal::streams::printable;
use serde_json::Value;

use super::{Column, plain, thousands};

/// Spaces between two columns.
const GAP: usize = 2;

/// Draws a table for a terminal of this width. Columns without a heading or without any content are left out.
pub(super) fn drawn(columns: &[Column], rows: &[Vec<Value>], width: usize) -> String {
    // A single cell keeps its lines, like the statement of `SHOW CREATE`.
    let keeps_lines = columns.len() == 1 && rows.len() == 1;
    let cell = |value: &Value| text(value, keeps_lines);
    let mut shown: Vec<(&Column, Vec<String>)> = Vec::new();
    for (at, column) in columns.iter().enumerate() {
        let cells: Vec<String> = rows
            .iter()
            .map(|row| row.get(at).map_or_else(String::new, cell))
            .collect();
        if !column.0.is_empty() && cells.iter().any(|cell| !cell.is_empty()) {
            shown.push((column, cells));
        }
    }
    let widths = widths(&shown, width);
    let headings: Vec<String> = shown.iter().map(|(column, _)| heading(column.0)).collect();
    let numbers = shown.iter().map(|(column, _)| column.2);
    let mut lines = vec![line(
        headings.iter().map(String::as_str).zip(numbers),
        &widths,
    )];
    for at in 0..rows.len() {
        let cells = shown
            .iter()
            .map(|(column, cells)| (cells[at].as_str(), column.2));
        lines.push(line(cells, &widths));
    }
    lines.join("\n")
}

/// The heading of a listing, be it of a command or of SQL's `SHOW`: `dead_letters` is `DEAD LETTERS`.
pub(crate) fn heading(name: &str) -> String {
    name.to_ascii_uppercase().replace('_', " ")
}

/// Draws all columns, each as wide as its longest cell.
#[cfg(feature = "products")]
pub(crate) fn aligned(names: &[String], rows: &[Vec<String>], numbers: &[bool]) -> String {
    let lines = || std::iter::once(names).chain(rows.iter().map(Vec::as_slice));
    let width = |at: usize| {
        let cells = lines().filter_map(|line| line.get(at));
        cells.map(|cell| cell.chars().count()).max().unwrap_or(0)
    };
    let widths: Vec<usize> = (0..names.len()).map(width).collect();
    let lines = lines().map(|cells| {
        let cells = cells.iter().map(String::as_str);
        line(cells.zip(numbers.iter().copied()), &widths)
    });
    lines.collect::<Vec<_>>().join("\n")
}

fn text(value: &Value, keeps_lines: bool) -> String {
    match value.as_i64() {
        Some(number) => thousands(number),
        None if keeps_lines => plain(value),
        None => printable(&plain(value).replace('\t', " ")),
    }
}

/// The width of each column: that of its longest cell. If the table is too wide for the terminal, the longest tenth of the names may extend
/// beyond their column. Example: one listener with a long address doesn't widen the column for 300 other properties.
fn widths(shown: &[(&Column, Vec<String>)], width: usize) -> Vec<usize> {
    let fitted = |share_percent: usize| -> Vec<usize> {
        let widths = shown.iter().map(|(column, cells)| {
            let mut lengths: Vec<usize> = cells.iter().map(|cell| cell.chars().count()).collect();
            lengths.sort_unstable();
            let share = if column.2 { 100 } else { share_percent };
            let last = (lengths.len() * share).div_ceil(100).saturating_sub(1);
            let longest = lengths.get(last).copied().unwrap_or(0);
            longest.max(column.0.chars().count())
        });
        widths.collect()
    };
    let all = fitted(100);
    let needed = all.iter().sum::<usize>() + GAP * all.len().saturating_sub(1);
    if needed <= width { all } else { fitted(90) }
}

/// Draws one line. Numbers are aligned to the right. After a cell that is too wide, the next ones return to their columns as soon as possible.
fn line<'a>(cells: impl Iterator<Item = (&'a str, bool)>, widths: &[usize]) -> String {
    let mut line = String::new();
    let (mut length, mut start) = (0, 0);
    for ((cell, is_number), width) in cells.zip(widths) {
        let size = cell.chars().count();
        let wanted = match is_number {
            true => (start + width).saturating_sub(size),
            false => start,
        };
        let earliest = if start == 0 { 0 } else { length + GAP };
        let at = wanted.max(earliest);
        if size > 0 {
            line.push_str(&" ".repeat(at - length));
            line.push_str(cell);
            length = at + size;
        }
        start += width + GAP;
    }
    line
}

#[cfg(test)]
mod tests {
    //! Checks the widths of columns.

    use serde_json::json;

    use super::*;

    const COLUMNS: [Column; 4] = [
        Column("PROPERTY", "property", false),
        Column("SIZE", "bytes", true),
        Column("RACK", "rack", false),
        Column("", "change", false),
    ];

    #[test]
    fn numbers_are_aligned_and_empty_columns_left_out() {
        let rows = [
            vec![json!("orders"), json!(104_221), json!(null), json!("now")],
            vec![json!("a"), json!(7), json!(""), json!("now")],
        ];
        assert_eq!(
            drawn(&COLUMNS, &rows, 80),
            "PROPERTY     SIZE\norders    104,221\na               7"
        );
    }

    #[test]
    fn headings_have_one_style() {
        let columns = [Column("dead_letters", "dead_letters", true)];
        let table = drawn(&columns, &[vec![json!(2)]], 80);
        assert_eq!(table, "DEAD LETTERS\n           2");
    }

    #[test]
    fn escape_sequences_do_not_reach_the_terminal() {
        let rows = [vec![json!("\x1b[2J\nb")]];
        assert_eq!(drawn(&COLUMNS, &rows, 80), "PROPERTY\n\\u001b[2J\\nb");
    }

    #[test]
    fn one_long_name_does_not_widen_its_column_if_space_is_short() {
        let long = "x".repeat(60);
        let mut rows = vec![vec![json!("short"), json!(1), json!("r"), json!("")]; 19];
        rows.push(vec![json!(long), json!(2), json!("r"), json!("")]);
        let narrow = drawn(&COLUMNS, &rows, 40);
        let lines: Vec<&str> = narrow.lines().collect();
        assert_eq!(lines[1], "short        1  r");
        assert_eq!(lines[20], format!("{long}  2  r"));
        let wide = drawn(&COLUMNS, &rows, 80);
        assert!(
            wide.lines()
                .all(|line| line.ends_with("  r") || line.ends_with("RACK"))
        );
        assert_eq!(wide.lines().nth(1).unwrap().len(), 60 + 2 + 4 + 2 + 1);
    }
}
