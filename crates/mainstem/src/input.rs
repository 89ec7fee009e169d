//! Converts standard input to records. The input has lines, JSON values or CSV rows.
//!
//! [`split`] cuts the input into pieces, on a thread that may block. A [`Converter`] converts them to records and never blocks.
//! Invariant: a line or row never uses more memory than its limit.

mod header;
mod json;
mod lines;
mod numbers;
mod open;
mod pieces;
mod rows;
mod survey;
mod table;
mod values;
mod window;

use std::io::{BufReader, Read};

use crate::cli::{InputFormat, ProduceOptions};
use crate::failure::Failure;
use crate::limits::READ_BYTES;

pub(crate) use pieces::{Piece, SplitError};

/// A record, and the line where it starts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct InputRecord {
    pub(crate) line: u64,
    pub(crate) key: Option<Vec<u8>>,
    /// `None` is a tombstone.
    pub(crate) value: Option<Vec<u8>>,
}

/// What the pieces so far have given. The warnings are to be shown before the records are sent.
#[derive(Debug, Default)]
pub(crate) struct Output {
    pub(crate) records: Vec<InputRecord>,
    pub(crate) warnings: Vec<String>,
}

/// Calls `take` with each piece until the input ends or `take` returns false. No piece is longer than `limit` bytes.
pub(crate) fn split(
    options: &ProduceOptions,
    limit: usize,
    input: impl Read,
    mut take: impl FnMut(Piece) -> bool,
) -> Result<(), SplitError> {
    let input: open::Input<'_> = match options.raw {
        true => Box::new(input),
        false => open::text(options.format, Box::new(input), &mut take)?,
    };
    match options.format {
        InputFormat::Lines => {
            let input = BufReader::with_capacity(READ_BYTES, input);
            lines::split(input, limit, options.raw, &mut take)
        }
        InputFormat::Json => {
            let window = window::Window::new(input);
            values::Values { window, limit }.split(&mut take)
        }
        InputFormat::Csv => {
            rows::Rows::new(window::Window::new(input), limit).split(options, &mut take)
        }
    }
}

enum Format {
    Lines(lines::Lines),
    Json(json::Json),
    Csv(Box<table::Table>),
}

/// Converts pieces to records.
pub(crate) struct Converter {
    format: Format,
    fixed_key: Option<Vec<u8>>,
}

impl Converter {
    /// Fails if an option has no effect with this format.
    pub(crate) fn new(options: &ProduceOptions) -> Result<Self, Failure> {
        check(options)?;
        let format = match options.format {
            InputFormat::Lines => Format::Lines(lines::Lines::new(options)),
            InputFormat::Json => Format::Json(json::Json::new(options.key.clone())),
            InputFormat::Csv => Format::Csv(Box::new(table::Table::new(options)?)),
        };
        let fixed_key = options.fixed_key.clone().map(String::into_bytes);
        Ok(Self { format, fixed_key })
    }

    /// Adds the records of the next piece to `out`.
    pub(crate) fn take(&mut self, piece: Piece, out: &mut Output) -> Result<(), Failure> {
        let before = out.records.len();
        match (&mut self.format, piece) {
            (_, Piece::Warning(text)) => out.warnings.push(text),
            (Format::Csv(table), Piece::Row { line, cells }) => table.take(line, cells, out)?,
            (Format::Lines(lines), Piece::Line { line, bytes }) => {
                out.records.push(lines.record(line, bytes)?);
            }
            (
                Format::Json(json),
                Piece::Value {
                    line,
                    text,
                    is_element,
                },
            ) => {
                json.take(line, text, is_element, out)?;
            }
            _ => unreachable!("`split` cuts the input as its format says"),
        }
        self.fix_keys(&mut out.records[before..]);
        Ok(())
    }

    /// True while pieces wait for later ones: rows for the types of their columns, or an array for the end of the input.
    pub(crate) fn is_waiting(&self) -> bool {
        match &self.format {
            Format::Lines(_) => false,
            Format::Json(json) => json.is_waiting(),
            Format::Csv(table) => table.is_waiting(),
        }
    }

    /// Converts the pieces that wait. Call this when the input has ended, or when they have waited long enough.
    pub(crate) fn settle(&mut self, has_ended: bool, out: &mut Output) -> Result<(), Failure> {
        let before = out.records.len();
        match &mut self.format {
            Format::Lines(_) => {}
            Format::Json(json) => json.settle(has_ended, out)?,
            Format::Csv(table) => table.settle(out)?,
        }
        self.fix_keys(&mut out.records[before..]);
        Ok(())
    }

    fn fix_keys(&self, records: &mut [InputRecord]) {
        if self.fixed_key.is_some() {
            for record in records {
                record.key.clone_from(&self.fixed_key);
            }
        }
    }
}

/// Rejects options that have no effect with this format. Otherwise, the records would differ from what the user expects.
fn check(options: &ProduceOptions) -> Result<(), Failure> {
    use InputFormat::{Csv, Json, Lines};
    let for_fields = "for lines use --key-separator TEXT, or --fixed-key TEXT for one key";
    let for_columns = "add --format csv";
    let rules = [
        (
            options.key_separator.is_some(),
            "--key-separator",
            &[Lines][..],
            "name the field that holds the key: --key FIELD",
        ),
        (options.tombstones, "--tombstones", &[Lines], "leave it out"),
        (options.key.is_some(), "--key", &[Json, Csv], for_fields),
        (!options.text.is_empty(), "--text", &[Csv], for_columns),
        (!options.number.is_empty(), "--number", &[Csv], for_columns),
        (!options.null.is_empty(), "--null", &[Csv], for_columns),
        (
            options.delimiter.is_some(),
            "--delimiter",
            &[Csv],
            for_columns,
        ),
        (
            !options.columns.is_empty(),
            "--columns",
            &[Csv],
            for_columns,
        ),
        (
            options.skip_lines.is_some(),
            "--skip-lines",
            &[Csv],
            for_columns,
        ),
        (
            options.decimal_comma,
            "--decimal-comma",
            &[Csv],
            for_columns,
        ),
        (options.raw, "--raw", &[Lines], "leave it out"),
    ];
    for (is_given, name, formats, hint) in rules {
        if is_given && !formats.contains(&options.format) {
            let format = match options.format {
                Lines => "lines",
                Json => "json",
                Csv => "csv",
            };
            let message = format!("{name} has no effect with --format {format}");
            return Err(Failure::usage(message, hint));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
