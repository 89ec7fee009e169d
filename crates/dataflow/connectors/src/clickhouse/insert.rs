//! The body of an insert. No I/O.
//!
//! Invariant: a commit is one insert for each table, with the rows in the order of their records. A `ReplacingMergeTree` without a version keeps
//! the last row of a key, and a table remembers only so many inserts. The exception is [`Table::all_or_none_columns`].

use std::collections::BTreeSet;

use super::client::quote;
use super::encode;
use super::table::{Cells, Table};

/// Precedes a cell in the formats with defaults.
const HAS_VALUE: u8 = 0;
/// Replaces a cell.
const USES_DEFAULT: u8 = 1;

/// The rows of one table in a commit.
#[derive(Default)]
pub(super) struct Rows {
    /// The columns of consecutive rows, and the number of those rows.
    runs: Vec<(Vec<usize>, usize)>,
    /// The length of each cell in `bytes`.
    lengths: Vec<usize>,
    bytes: Vec<u8>,
}

impl Rows {
    pub(super) fn push(&mut self, cells: Cells) {
        self.lengths
            .extend(cells.iter().map(|(_, cell)| cell.len()));
        self.bytes.extend(cells.bytes);
        match self.runs.last_mut() {
            Some((columns, count)) if *columns == cells.columns => *count += 1,
            _ => self.runs.push((cells.columns, 1)),
        }
    }

    /// Tells the inserts of one commit apart. It must survive a change of the table, so it has no types, and no column that every insert has.
    ///
    /// Release 0.4 sends an insert for each set of columns. Mixed rows must not get the label of one of those, or the table would drop them all.
    pub(super) fn label(&self, table: &Table) -> String {
        let columns = self.shared_columns().map(|at| &table.columns[at]);
        let names = columns
            .filter(|it| !it.is_always_sent())
            .map(|it| quote(&it.name));
        let mixed = if self.runs.len() > 1 { " mixed" } else { "" };
        format!("{} {}{mixed}", quote(&table.name), String::from_iter(names))
    }

    /// The columns that every row has.
    fn shared_columns(&self) -> impl Iterator<Item = usize> {
        let first = self.runs.iter().take(1).flat_map(|(it, _)| it).copied();
        first.filter(|at| self.runs.iter().all(|(it, _)| it.binary_search(at).is_ok()))
    }

    /// The statement with its data. With the types in it, the server refuses the rows if a column has changed meanwhile.
    pub(super) fn into_body(self, table: &Table, has_typed_defaults: bool) -> Vec<u8> {
        let mut all = self
            .runs
            .iter()
            .flat_map(|(it, _)| it.iter().copied())
            .collect::<BTreeSet<_>>();
        // The default of a single cell can use only the columns that the insert lists.
        let optional = &all - &self.shared_columns().collect();
        all.extend(optional.into_iter().flat_map(|at| table.inputs_of(at)));
        let columns = Vec::from_iter(all.iter().map(|at| &table.columns[*at]));
        let is_mixed = self.runs.len() > 1;
        let format = match (is_mixed, has_typed_defaults) {
            (false, _) => "RowBinaryWithNamesAndTypes",
            (true, true) => "RowBinaryWithNamesAndTypesAndDefaults",
            (true, false) => "RowBinaryWithDefaults",
        };
        let names = Vec::from_iter(columns.iter().map(|it| quote(&it.name))).join(", ");
        let mut body = format!(
            "INSERT INTO {} ({names}) FORMAT {format}\n",
            quote(&table.name)
        )
        .into_bytes();
        if !is_mixed || has_typed_defaults {
            encode::length(columns.len(), &mut body);
            let types = columns.iter().map(|it| &it.type_name);
            for text in columns.iter().map(|it| &it.name).chain(types) {
                encode::length(text.len(), &mut body);
                body.extend(text.bytes());
            }
        }
        if !is_mixed {
            body.extend(self.bytes);
            return body;
        }
        let (mut lengths, mut rest) = (self.lengths.into_iter(), &self.bytes[..]);
        for own in self
            .runs
            .iter()
            .flat_map(|(own, count)| std::iter::repeat_n(own, *count))
        {
            for at in &all {
                if own.binary_search(at).is_err() {
                    body.push(USES_DEFAULT);
                    continue;
                }
                let cell;
                (cell, rest) = rest.split_at(lengths.next().expect("each cell has a length"));
                body.push(HAS_VALUE);
                body.extend(cell);
            }
        }
        body
    }
}
