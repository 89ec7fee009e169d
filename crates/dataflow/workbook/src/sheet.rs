//! Chooses the sheet, and streams its cells as rows.

use std::collections::BTreeSet;

use calamine::{DataRef, Reader, SheetType, SheetVisible, XlsxCellReader};

use crate::ReadOptions;
use crate::archive::{Book, Features, Input};
use crate::cells::{Conventions, Findings, Position, Problem, cell_name};
use crate::error::WorkbookError;
use crate::limits::SHEETS_SHOWN;
use crate::merges::Merges;
use crate::row::{Cell, Row};
use crate::totals::{ColumnSums, is_total};

pub(crate) struct Rows<'a> {
    reader: XlsxCellReader<'a, Input>,
    options: ReadOptions<'a>,
    conventions: Conventions,
    last: Option<Position>,
    /// The row that the next cell may continue, and its bytes.
    open: Option<(Row, usize)>,
    has_ended: bool,
    has_empty_cells: bool,
    /// The indexes of the rows with totals.
    totals: BTreeSet<u32>,
    sums: ColumnSums,
    merges: Merges,
    findings: Findings,
}

impl<'a> Rows<'a> {
    pub(crate) fn new(
        book: &'a mut Book,
        name: &str,
        options: ReadOptions<'a>,
        features: &Features,
    ) -> Result<Self, WorkbookError> {
        let mut findings = Findings::default();
        let totals = match features.has_sums {
            true => check_formulas(book, name, options, &mut findings)?,
            false => BTreeSet::new(),
        };
        let merged = match features.has_merges {
            true => book.merge_cells_by_sheet_name(name)?,
            false => Vec::new(),
        };
        let conventions = Conventions {
            is_1904: book.has_1904_epoch(),
            decimal_comma: options.decimal_comma,
        };
        Ok(Self {
            reader: book.worksheet_cells_reader(name)?,
            options,
            conventions,
            last: None,
            open: None,
            has_ended: false,
            has_empty_cells: false,
            totals,
            sums: ColumnSums::default(),
            merges: Merges::new(merged),
            findings,
        })
    }

    pub(crate) fn declared_rows(&self) -> u64 {
        u64::from(self.reader.dimensions().end.0) + 1
    }

    pub(crate) fn next_row(&mut self) -> Result<Option<Row>, WorkbookError> {
        while let Some(mut row) = self.next_stored_row()? {
            self.merges.apply(&mut row);
            let bytes: usize = row.cells.iter().map(|it| it.text.len()).sum();
            if bytes > self.options.row_bytes_max {
                return Err(WorkbookError::RowTooLong { row: row.number() });
            } else if !row.cells.is_empty() && !self.totals.contains(&row.index) {
                match self.sums.add(&row) {
                    Some(column) => self.findings.add(Problem::Total, (row.index, column)),
                    None => return Ok(Some(row)),
                }
            }
        }
        Ok(None)
    }

    fn next_stored_row(&mut self) -> Result<Option<Row>, WorkbookError> {
        while let Some((index, cell)) = self.next_value()? {
            let finished = self.open.take_if(|(row, _)| row.index != index);
            let cells = Vec::new();
            let (row, bytes) = self.open.get_or_insert((Row { index, cells }, 0));
            // Many cells can refer to one long shared string.
            *bytes += cell.text.len();
            if *bytes > self.options.row_bytes_max {
                return Err(WorkbookError::RowTooLong { row: row.number() });
            }
            row.cells.push(cell);
            if let Some((row, _)) = finished {
                return Ok(Some(row));
            }
        }
        Ok(self.open.take().map(|(row, _)| row))
    }

    /// The next cell with a value, and the index of its row.
    fn next_value(&mut self) -> Result<Option<(u32, Cell)>, WorkbookError> {
        while !self.has_ended
            && let Some((cell, style)) = self.reader.next_cell_with_style_id()?
        {
            let position = cell.get_position();
            if self.last.replace(position) >= Some(position) {
                let cell = cell_name(position);
                return Err(WorkbookError::OutOfOrder { cell });
            }
            if is_skipped(position, self.options) {
                continue;
            }
            let style = self.reader.styles().get(style);
            let format = style.and_then(|style| style.number_format.as_ref());
            let format = format.map_or("", |format| &format.format_code);
            let (text, problem) = self.conventions.text(cell.get_value(), format);
            if let Some(problem) = problem {
                self.findings.add(problem, position);
            }
            self.has_empty_cells |= matches!(cell.get_value(), DataRef::Empty);
            if !text.trim().is_empty() {
                let (row, column) = position;
                let is_string = matches!(
                    cell.get_value(),
                    DataRef::String(_) | DataRef::SharedString(_)
                );
                return Ok(Some((
                    row,
                    Cell {
                        column,
                        text,
                        is_string,
                        is_number: matches!(cell.get_value(), DataRef::Float(_) | DataRef::Int(_)),
                    },
                )));
            }
        }
        self.has_ended = true;
        Ok(None)
    }

    /// Also returns whether [`check_formulas`] may find something. A formula without a result is stored as a cell without a value.
    pub(crate) fn finish(self) -> (Findings, bool) {
        (self.findings, self.has_empty_cells)
    }
}

fn is_skipped((row, _): Position, options: ReadOptions<'_>) -> bool {
    u64::from(row) < options.skipped_rows.unwrap_or(0)
}

/// Returns the rows with totals, and finds missing results. Libraries such as openpyxl write formulas, but don't calculate them.
pub(crate) fn check_formulas(
    book: &mut Book,
    name: &str,
    options: ReadOptions<'_>,
    findings: &mut Findings,
) -> Result<BTreeSet<u32>, WorkbookError> {
    let (mut reader, mut totals) = (book.worksheet_cells_reader(name)?, BTreeSet::new());
    while let Some(cell) = reader.next_cell_with_formula_metadata()? {
        let Some(formula) = cell.formula.filter(|_| !is_skipped(cell.pos, options)) else {
            continue;
        };
        if is_total(&formula, &cell_name(cell.pos)) {
            findings.add(Problem::Total, cell.pos);
            totals.insert(cell.pos.0);
        } else if matches!(cell.value, DataRef::Empty) {
            findings.add(Problem::MissingResult, cell.pos);
        }
    }
    Ok(totals)
}

/// Returns the sheet to read, unless all are empty, and a warning about hidden sheets.
pub(crate) fn choose(
    book: &mut Book,
    wanted: Option<&str>,
) -> Result<(Option<String>, Option<String>), WorkbookError> {
    let mut sheets = Vec::new();
    for sheet in book.sheets_metadata() {
        if sheet.typ == SheetType::WorkSheet {
            sheets.push((sheet.name.clone(), sheet.visible == SheetVisible::Visible));
        }
    }
    if sheets.is_empty() {
        return Err(WorkbookError::NoSheets);
    }
    let (mut visible, mut hidden) = (Vec::new(), Vec::new());
    for (name, is_visible) in sheets {
        // Excel ignores the case of sheet names.
        if wanted.is_some_and(|wanted| wanted.to_lowercase() == name.to_lowercase()) {
            return Ok((Some(name), None));
        }
        if wanted.is_some() || has_data(book, &name)? {
            let names = if is_visible {
                &mut visible
            } else {
                &mut hidden
            };
            names.push(name);
        }
    }
    let sheets = list(&visible, &hidden);
    match (wanted, visible.len(), hidden.len()) {
        (Some(name), ..) => {
            let name = name.to_owned();
            Err(WorkbookError::UnknownSheet { name, sheets })
        }
        (None, 0 | 1, 0) => Ok((visible.pop(), None)),
        (None, 0, _) => Err(WorkbookError::OnlyHiddenSheets { sheets }),
        (None, 1, _) => {
            let warning = format!(
                "only sheet {} is read, but there is also data in {}; --sheet NAME chooses a sheet, and ends this warning",
                list(&visible, &[]),
                list(&[], &hidden)
            );
            Ok((visible.pop(), Some(warning)))
        }
        (None, ..) => Err(WorkbookError::SeveralSheets { sheets }),
    }
}

fn has_data(book: &mut Book, name: &str) -> Result<bool, WorkbookError> {
    let mut reader = book.worksheet_cells_reader(name)?;
    while let Some(cell) = reader.next_cell_with_formula_metadata()? {
        if cell.formula.is_some() || !matches!(cell.value, DataRef::Empty) {
            return Ok(true);
        }
    }
    Ok(false)
}

fn list(visible: &[String], hidden: &[String]) -> String {
    let mut list = String::new();
    for (at, name) in visible.iter().chain(hidden).enumerate() {
        if at == SHEETS_SHOWN {
            return format!("{list} and {} more", visible.len() + hidden.len() - at);
        }
        let comma = if at > 0 { ", " } else { "" };
        let note = if at < visible.len() { "" } else { " (hidden)" };
        list = format!("{list}{comma}{name:?}{note}");
    }
    list
}
