//! Finds the rows of totals in a table. As records, they would double every sum.

use calamine::XlsxFormulaMetadata;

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
