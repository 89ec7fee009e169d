//! Finds the rows of totals in a table. As records, they would double every sum.

use std::collections::BTreeMap;

use calamine::XlsxFormulaMetadata;

use crate::row::{Cell, Row};

const LABELS: [&str; 4] = ["total", "totals", "grand total", "sum"];

/// Finds a totals row without formulas, such as a pasted one. For each column, it has the sum and the count of the numbers so far.
#[derive(Default)]
pub(crate) struct ColumnSums(BTreeMap<u32, (f64, u64)>);

impl ColumnSums {
    /// Adds a row. If it has a label and then only the sums of their columns, returns the column of the first instead.
    pub(crate) fn add(&mut self, row: &Row) -> Option<u32> {
        let number = |cell: &Cell| {
            cell.is_number
                .then(|| cell.text.replace(',', ".").parse::<f64>().ok())?
        };
        let is_sum = |cell: &Cell| {
            let both = number(cell).zip(self.0.get(&cell.column));
            both.is_some_and(|(own, (sum, count))| {
                *count > 1 && (own - sum).abs() <= own.abs() * 1e-9
            })
        };
        if let [label, first, rest @ ..] = &row.cells[..]
            && LABELS
                .iter()
                .any(|it| it.eq_ignore_ascii_case(label.text.trim_end_matches([':', ' '])))
            && is_sum(first)
            && rest.iter().all(is_sum)
        {
            return Some(first.column);
        }
        for (column, own) in row
            .cells
            .iter()
            .filter_map(|it| Some((it.column, number(it)?)))
        {
            let (sum, count) = self.0.entry(column).or_default();
            (*sum, *count) = (*sum + own, *count + 1);
        }
        None
    }
}

/// True for the formulas that Excel writes into a totals row: `SUBTOTAL` of a table's column, or a sum of the cell's own column.
pub(crate) fn is_total(formula: &XlsxFormulaMetadata, cell: &str) -> bool {
    let (XlsxFormulaMetadata::Normal { formula } | XlsxFormulaMetadata::Shared { formula, .. }) =
        formula
    else {
        return false;
    };
    let subtotal = formula
        .strip_prefix("SUBTOTAL(")
        .and_then(|it| it.split_once(','));
    let range = subtotal.map(|it| it.1).or(formula.strip_prefix("SUM("));
    let Some(range) = range.and_then(|it| it.strip_suffix(')')) else {
        return false;
    };
    let column = |cell: &str| cell.replace(|it: char| it.is_ascii_digit() || it == '$', "");
    match range.split_once(':') {
        Some((from, to)) => column(from) == column(cell) && column(to) == column(cell),
        None => subtotal.is_some() && range.ends_with(']') && !range.contains(['@', '#']),
    }
}
