//! Reads a sheet of an Excel workbook (`.xlsx`) as rows of text, like those of a CSV file.
//!
//! Invariants: memory holds the shared strings, the styles and a few rows, whatever range a sheet declares. No value is left out without an
//! error or a warning, unless an option asks for that. calamine's reader is generic and large, so only this crate uses it, with one type.

mod archive;
mod cells;
mod error;
mod layout;
mod limits;
mod merges;
mod row;
mod sheet;
mod totals;

use std::fs::File;

pub use error::WorkbookError;
use layout::Layout;
use limits::SAMPLE_ROWS;
use sheet::Rows;

#[derive(Clone, Copy)]
pub struct ReadOptions<'a> {
    /// Without it, exactly one visible sheet may have data.
    pub sheet: Option<&'a str>,
    /// The rows above the header. Without it, titles are detected.
    pub skipped_rows: Option<u64>,
    /// The number of columns of a sheet without a header, or else 0.
    pub named_columns: usize,
    /// Write numbers as `12,5`, because the caller reads all cells that way.
    pub decimal_comma: bool,
    pub row_bytes_max: usize,
}

pub enum SheetEvent {
    /// The header comes first. All rows have the same number of cells.
    Row {
        /// As Excel shows it.
        number: u64,
        /// The number of the last row, as the sheet declares it. It may be wrong.
        declared_rows: u64,
        /// All cells, with a comma between them and without quotes.
        text: String,
        /// Where each cell ends in `text`.
        ends: Vec<usize>,
        /// The indexes of the cells that the workbook stores as text, in ascending order.
        strings: Vec<usize>,
    },
    Warning(String),
}

/// Calls `take` with each event until the sheet ends or `take` returns false.
pub fn read(
    file: File,
    options: ReadOptions<'_>,
    take: &mut dyn FnMut(SheetEvent) -> bool,
) -> Result<(), WorkbookError> {
    let (mut book, features) = archive::open(file)?;
    let (name, warning) = sheet::choose(&mut book, options.sheet)?;
    if let Some(warning) = warning {
        take(SheetEvent::Warning(warning));
    }
    let Some(name) = name else {
        return Ok(());
    };
    let mut rows = Rows::new(&mut book, &name, options, &features)?;
    let mut sample = Vec::new();
    while sample.len() < SAMPLE_ROWS
        && let Some(row) = rows.next_row()?
    {
        sample.push(row);
    }
    if let Some(warning) = layout::remove_titles(&mut sample, options) {
        take(SheetEvent::Warning(warning));
    }
    let (layout, mut sample) = (Layout::new(&sample, options), sample.into_iter());
    while let Some(row) = match sample.next() {
        None => rows.next_row()?,
        sampled => sampled,
    } {
        if !take(layout.arrange(row, rows.declared_rows())?) {
            return Ok(());
        }
    }
    let (mut findings, needs_formulas) = rows.finish();
    // calamine returns either the style of a cell or its formula, so this takes a second pass.
    if needs_formulas && !features.has_sums {
        sheet::check_formulas(&mut book, &name, options, &mut findings)?;
    }
    for warning in findings.warnings() {
        take(SheetEvent::Warning(warning));
    }
    Ok(())
}
