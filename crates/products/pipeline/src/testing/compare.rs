//! Pairs expected rows with actual ones, in any order.

use mainstem_sql::TextRow;

use super::{Difference, MissingRow};
use crate::Place;

/// The last digits of a sum of doubles depend on the order of its terms.
const TOLERANCE: f64 = 1e-9;

/// An expected row. It ignores the columns that it doesn't list.
#[derive(Debug)]
pub(super) struct Pattern {
    pub(super) line: usize,
    pub(super) cells: Vec<Cell>,
}

#[derive(Debug)]
pub(super) struct Cell {
    pub(super) column: String,
    pub(super) json: String,
    pub(super) likeness: Likeness,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Likeness {
    Equal,
    /// Within [`TOLERANCE`].
    Near,
    /// The actual text contains the expected one.
    Part,
}

impl Pattern {
    pub(super) fn matches(&self, row: &TextRow) -> bool {
        self.cells
            .iter()
            .all(|cell| cell.matches(value(row, &cell.column)))
    }
}

impl Cell {
    fn matches(&self, found: &str) -> bool {
        let text = |json| serde_json::from_str::<String>(json).ok();
        let number = |json: &str| json.parse::<f64>().ok();
        self.json == found
            || match self.likeness {
                Likeness::Equal => false,
                Likeness::Near => {
                    number(&self.json)
                        .zip(number(found))
                        .is_some_and(|(wanted, found)| {
                            (wanted - found).abs() <= TOLERANCE * wanted.abs().max(1.0)
                        })
                }
                Likeness::Part => text(&self.json)
                    .zip(text(found))
                    .is_some_and(|(part, all)| all.contains(&part)),
            }
    }
}

/// Whether further copies of an expected row count as a difference.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Copies {
    Count,
    Pass,
}

/// `None` if the rows and the patterns pair up.
pub(super) fn compare(
    place: &Place,
    message: String,
    patterns: &[Pattern],
    rows: &[TextRow],
    copies: Copies,
) -> Option<Difference> {
    let fitting = |pattern: &Pattern| {
        (0..rows.len())
            .filter(|at| pattern.matches(&rows[*at]))
            .collect()
    };
    let fits: Vec<Vec<usize>> = patterns.iter().map(fitting).collect();
    let mut owners = vec![None; rows.len()];
    let mut difference = Difference::new(place, message);
    let mut listed: Vec<&String> = Vec::new();
    for (at, pattern) in patterns.iter().enumerate() {
        if !assign(at, &fits, &mut owners, &mut vec![false; rows.len()]) {
            let row = shown(
                pattern
                    .cells
                    .iter()
                    .map(|cell| (&cell.column, cell.json.as_str())),
            );
            difference.missing.push(MissingRow {
                line: pattern.line,
                row,
            });
        }
        for Cell { column, .. } in &pattern.cells {
            if !listed.contains(&column) {
                listed.push(column);
            }
        }
    }
    for (row, owner) in rows.iter().zip(owners) {
        let is_copy = copies == Copies::Pass && patterns.iter().any(|pattern| pattern.matches(row));
        if owner.is_none() && !is_copy {
            let columns = if listed.is_empty() {
                row.keys().collect()
            } else {
                listed.clone()
            };
            difference.unexpected.push(shown(
                columns
                    .into_iter()
                    .map(|column| (column, value(row, column))),
            ));
        }
    }
    difference.unexpected.sort();
    (!difference.missing.is_empty() || !difference.unexpected.is_empty()).then_some(difference)
}

/// Finds a row for a pattern, and moves earlier patterns if it must. `{a: 1}` may have taken the only row that fits `{a: 1, b: 2}`.
fn assign(
    pattern: usize,
    fits: &[Vec<usize>],
    owners: &mut [Option<usize>],
    tried: &mut [bool],
) -> bool {
    let mut rows = fits[pattern].iter().copied();
    let free = rows.clone().find(|row| owners[*row].is_none());
    let found = free.or_else(|| {
        rows.find(|row| {
            !std::mem::replace(&mut tried[*row], true)
                && owners[*row].is_some_and(|owner| assign(owner, fits, owners, tried))
        })
    });
    found.inspect(|row| owners[*row] = Some(pattern)).is_some()
}

fn value<'a>(row: &'a TextRow, column: &str) -> &'a str {
    row.get(column).map_or("null", String::as_str)
}

/// A row as a test file has it.
fn shown<'a>(cells: impl Iterator<Item = (&'a String, &'a str)>) -> String {
    let cells: Vec<_> = cells
        .map(|(column, json)| format!("{column}: {json}"))
        .collect();
    format!("{{{}}}", cells.join(", "))
}
