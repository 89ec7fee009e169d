//! Prints rows: a table on a terminal, tab-separated text into a pipe, or JSON with every digit.

use std::io::{self, Write};

use mainstem_sql::Cells;
use mainstem_sql::arrow::array::RecordBatch;
use mainstem_sql::arrow::datatypes::Schema;
use mainstem_sql::arrow::error::ArrowError;
use mainstem_terminal::printer::tab_separated;
use mainstem_terminal::streams::{printable, stdout, stdout_is_terminal};
use serde_json::Value;

use super::file::File;
use crate::cli::Global;
use crate::failure::Failure;
use crate::output::{aligned, heading};

/// Rows per table on a terminal. A longer result continues in another table.
const TABLE_ROWS_MAX: usize = 1000;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    Table,
    Tabs,
    Json,
}

/// Prints the batches of one query.
pub(super) struct Printer {
    form: Form,
    names: Vec<String>,
    /// Rows that aren't printed yet.
    rows: Vec<Vec<String>>,
    /// True for columns with numbers, which are aligned to the right.
    numbers: Vec<bool>,
    is_listing: bool,
    /// True if the console has announced `EMIT CHANGES`, whose rows must not wait for later ones.
    pub(super) is_endless: bool,
    /// With `--format`, this takes the batches.
    file: Option<File>,
}

impl Printer {
    pub(super) fn new(global: &Global, schema: &Schema) -> Self {
        let fields = schema.fields().iter();
        let numbers = fields.clone().map(|field| field.data_type().is_numeric());
        let names = fields.map(|field| field.name().clone());
        Self {
            file: global.file_format.map(|format| File::new(format, schema)),
            ..Self::of(global, names.collect(), numbers.collect())
        }
    }

    pub(super) fn of(global: &Global, names: Vec<String>, numbers: Vec<bool>) -> Self {
        let form = match (global.json, stdout_is_terminal()) {
            (true, _) => Form::Json,
            (false, true) => Form::Table,
            (false, false) => Form::Tabs,
        };
        Self {
            form,
            names,
            rows: Vec::new(),
            numbers,
            is_listing: false,
            is_endless: false,
            file: None,
        }
    }

    /// The result of `SHOW` has the headings of a command's table. Those of a query stay as its author wrote them.
    pub(super) fn use_headings(&mut self) {
        self.is_listing = true;
        if self.form == Form::Table {
            self.names = self.names.iter().map(|name| heading(name)).collect();
        }
    }

    pub(super) fn batch(&mut self, batch: &RecordBatch) -> Result<(), Failure> {
        if let Some(file) = &mut self.file {
            return file.batch(batch);
        }
        let cells = Cells::new(batch).map_err(|error| Failure::no(error.to_string()))?;
        let failed = |error: ArrowError| Failure::no(error.to_string());
        let mut out = stdout();
        for row in 0..batch.num_rows() {
            match self.form {
                Form::Json => writeln!(out, "{}", cells.json(row).map_err(failed)?)?,
                _ => self.row(&mut out, cells.row(row).map_err(failed)?)?,
            }
        }
        Ok(())
    }

    /// Prints a row from the console, whose cells are text or null.
    pub(super) fn texts(&mut self, row: &[Value]) -> io::Result<()> {
        let mut out = stdout();
        if self.form != Form::Json {
            let text = |cell: &Value| cell.as_str().unwrap_or_default().to_owned();
            let cells = row.iter().take(self.names.len()).map(text);
            return self.row(&mut out, cells.collect());
        }
        let columns = self.names.iter().zip(&self.numbers);
        let fields = columns.zip(row).map(|((name, is_number), cell)| {
            // Written as it came, a number keeps every digit.
            let digits = cell
                .as_str()
                .filter(|text| *is_number && text.parse::<serde_json::Number>().is_ok());
            let value = digits.map_or_else(|| cell.to_string(), str::to_owned);
            format!("{}:{value}", Value::from(name.as_str()))
        });
        writeln!(out, "{{{}}}", fields.collect::<Vec<_>>().join(","))
    }

    fn row(&mut self, out: &mut impl Write, cells: Vec<String>) -> io::Result<()> {
        if self.form == Form::Tabs {
            return out.write_all(tab_separated(cells).as_bytes());
        }
        self.rows.push(cells);
        if self.rows.len() >= TABLE_ROWS_MAX {
            writeln!(out, "{}", self.table())?;
        }
        Ok(())
    }

    pub(super) fn finish(mut self) -> Result<(), Failure> {
        if let Some(file) = self.file.take() {
            return file.finish();
        }
        self.flush()
    }

    /// Ends the current table, so that its rows don't wait for later ones.
    pub(super) fn flush(&mut self) -> Result<(), Failure> {
        if self.form == Form::Table && !self.rows.is_empty() {
            let table = self.table();
            writeln!(stdout(), "{table}")?;
        }
        Ok(())
    }

    fn table(&mut self) -> String {
        let cells = |row: &[String]| row.iter().map(|cell| printable(cell)).collect::<Vec<_>>();
        let mut rows = std::mem::take(&mut self.rows);
        // A listing with a single cell keeps its lines, like the statement of `SHOW CREATE`.
        let keeps_lines = self.is_listing && self.names.len() == 1 && rows.len() == 1;
        if !keeps_lines {
            for row in &mut rows {
                *row = cells(row.as_slice());
            }
        }
        // A listing leaves out its empty columns, as it does without the console.
        let is_shown = |at: usize| {
            !self.is_listing
                || rows
                    .iter()
                    .any(|row| row.get(at).is_some_and(|it| !it.is_empty()))
        };
        let shown = Vec::from_iter((0..self.names.len()).map(is_shown));
        let rows = Vec::from_iter(rows.into_iter().map(|row| only(row, &shown)));
        let names = only(cells(self.names.as_slice()), &shown);
        aligned(&names, &rows, &only(self.numbers.clone(), &shown))
    }
}

fn only<T>(cells: Vec<T>, shown: &[bool]) -> Vec<T> {
    let all = cells.into_iter().zip(shown);
    all.filter_map(|(cell, is_shown)| is_shown.then_some(cell))
        .collect()
}
