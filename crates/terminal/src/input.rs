//! Converts a file or standard input to records. The input has lines, JSON values, or rows of CSV, Excel, Parquet or Avro.
//!
//! [`split`] cuts the input into pieces, on a thread that may block. A [`ChunkConverter`] converts them to records and never blocks.
//! Invariant: a line or row never uses more memory than its limit.

#[cfg(feature = "products")]
mod avro;
mod chunks;
#[cfg(feature = "products")]
mod columnar;
mod header;
mod json;
mod lines;
mod numbers;
mod open;
mod recognise;
mod rows;
mod survey;
mod table;
mod values;
mod window;
mod within;
#[cfg(feature = "products")]
mod workbook;

use std::fs::File;
use std::io::{BufReader, Read};
use std::path::Path;

use mainstem_stdx::text::UTF_8;

use crate::error::TerminalError;
use crate::limits::{LOSSLESS_LINE_BYTES_MAX, READ_BYTES, RECOGNISED_LINES};
use crate::lossless::{self, Original, Saved};
use crate::options::{InputFormat, ProduceOptions};
use chunks::Take;
use lines::LineContent;
use open::{Input, Opened};

pub(crate) use chunks::{InputChunk, SplitError};
pub(crate) use within::advice as rows_advice;

/// A record, and the line where it starts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct InputRecord {
    pub(crate) line: u64,
    pub(crate) key: Option<Vec<u8>>,
    /// `None` is a tombstone.
    pub(crate) value: Option<Vec<u8>>,
    /// Only the lossless format has this.
    pub(crate) original: Option<Box<Original>>,
}

/// What the pieces so far have given. The warnings are to be shown before the records are sent.
#[derive(Debug, Default)]
pub(crate) struct Output {
    pub(crate) records: Vec<InputRecord>,
    pub(crate) warnings: Vec<String>,
    #[cfg(feature = "products")]
    pub(crate) types: Vec<(String, mainstem_rows::guess::InferredType)>,
    /// An object with a null for each column. It keeps their order if `types` names only some.
    #[cfg(feature = "products")]
    pub(crate) outline: Option<String>,
}

/// Where an input comes from.
#[derive(Clone, Copy)]
pub(crate) struct Origin<'a> {
    pub(crate) path: Option<&'a Path>,
    /// The same bytes, if they can be read in any order.
    pub(crate) file: Option<&'a File>,
    /// A reader of `file` reports how many rows it has read, and how many there are.
    #[cfg_attr(
        not(feature = "products"),
        expect(dead_code, reason = "only Parquet and workbooks need it")
    )]
    pub(crate) on_progress: &'a dyn Fn(u64, u64),
    /// The columns that the names of its folders give each row, with their values as JSON. `None` unless a folder was named.
    #[cfg(feature = "products")]
    pub(crate) folders: Option<&'a [(String, String)]>,
}

/// Calls `take` with each piece until the input ends or `take` returns false. No piece of text is longer than `limit` bytes.
pub(crate) fn split(
    options: &ProduceOptions,
    limit: usize,
    input: impl Read,
    mut origin: Origin<'_>,
    mut take: impl FnMut(InputChunk) -> bool,
) -> Result<(), SplitError> {
    let mut input: Input<'_> = Box::new(input);
    let mut known = recognise::by_options(options).or_else(|| recognise::by_name(origin.path?));
    if !options.raw {
        let opened = Opened::new(input)?;
        origin.file = origin.file.filter(|_| !opened.was_packed);
        input = match recognise::by_signature(&opened.start) {
            Some(found) => {
                if let Some(given) = options.format.filter(|given| *given != found) {
                    let message = format!("the input is {}, not {}", found.name(), given.name());
                    return Err(TerminalError::with_hint(message, "leave out --format").into());
                }
                known = Some(found);
                opened.whole()
            }
            None => {
                let text = open::text(known, opened, options.encoding.unwrap_or(UTF_8))?;
                if let Some(
                    named @ (InputFormat::Parquet | InputFormat::Avro | InputFormat::Xlsx),
                ) = known
                {
                    let message =
                        format!("the input doesn't start like a file of {}", named.name());
                    return Err(TerminalError::with_hint(
                        message,
                        "check that it is complete, or name its format with --format",
                    )
                    .into());
                }
                text
            }
        };
    }
    if options.format.is_none() && !options.raw {
        let text = Opened::peek(input, 1)?;
        if lossless::is_in(&text.start) {
            known = Some(InputFormat::Lossless);
        }
        input = text.whole();
    }
    let (format, input) = match known {
        Some(format) => (format, input),
        None => {
            let text = Opened::peek(input, RECOGNISED_LINES)?;
            (recognise::by_text(options, &text.start), text.whole())
        }
    };
    let is_guess = known.is_none();
    if !take(InputChunk::Format { format, is_guess }) {
        return Ok(());
    }
    if is_guess && format == InputFormat::Lines {
        // Lines may hold any bytes, but only if the user has chosen them.
        let input = BufReader::with_capacity(READ_BYTES, input);
        return lines::split(input, limit, LineContent::Text, &mut take);
    }
    split_as(format, (options, limit), input, origin, &mut take)
}

fn split_as(
    format: InputFormat,
    (options, limit): (&ProduceOptions, usize),
    input: Input<'_>,
    origin: Origin<'_>,
    take: Take<'_>,
) -> Result<(), SplitError> {
    match format {
        InputFormat::Lines => {
            let input = BufReader::with_capacity(READ_BYTES, input);
            let content = match options.raw {
                true => LineContent::Raw,
                false => LineContent::Bytes,
            };
            lines::split(input, limit, content, take)
        }
        InputFormat::Lossless => {
            let input = BufReader::with_capacity(READ_BYTES, input);
            lines::split(input, LOSSLESS_LINE_BYTES_MAX, LineContent::Raw, take)
        }
        InputFormat::Json => {
            let window = window::Window::new(input);
            let mut values = values::Values { window, limit };
            match &options.rows {
                Some(path) => values.split_within(path, take),
                None => values.split(origin.path.is_some(), take),
            }
        }
        InputFormat::Csv | InputFormat::Tsv => {
            let is_tsv = format == InputFormat::Tsv;
            rows::Rows::new(window::Window::new(input), limit, is_tsv).split(options, take)
        }
        InputFormat::Parquet | InputFormat::Avro | InputFormat::Xlsx => {
            split_binary(format, (options, limit), input, origin, take)
        }
    }
}

#[cfg(feature = "products")]
fn split_binary(
    format: InputFormat,
    (options, limit): (&ProduceOptions, usize),
    input: Input<'_>,
    origin: Origin<'_>,
    take: Take<'_>,
) -> Result<(), SplitError> {
    let bytes_max = options.copied_bytes_max();
    match format {
        InputFormat::Parquet => {
            let file = open::seekable(input, origin.file, bytes_max, "Parquet file")?;
            Ok(columnar::read(file, origin, take)?)
        }
        InputFormat::Xlsx => {
            let file = open::seekable(input, origin.file, bytes_max, "workbook")?;
            workbook::split(file, (options, limit), origin, take)
        }
        _ => avro::split(input, take),
    }
}

#[cfg(not(feature = "products"))]
fn split_binary(
    format: InputFormat,
    _: (&ProduceOptions, usize),
    _: Input<'_>,
    _: Origin<'_>,
    _: Take<'_>,
) -> Result<(), SplitError> {
    let message = format!("this build can't read {}", format.name());
    Err(TerminalError::with_hint(message, "use a build with the feature \"products\"").into())
}

enum Format {
    Lines(lines::Lines),
    Json(json::Json),
    Csv(Box<table::Table>),
    Lossless,
}

/// Converts pieces to records.
pub struct ChunkConverter<'a> {
    options: &'a ProduceOptions,
    pub input: InputFormat,
    format: Format,
    fixed_key: Option<Vec<u8>>,
}

impl<'a> ChunkConverter<'a> {
    /// Fails if an option has no effect with the format, as far as the options tell it.
    pub fn new(options: &'a ProduceOptions) -> Result<Self, TerminalError> {
        options.refuse_removed()?;
        let mut converter = Self {
            options,
            input: InputFormat::Lines,
            format: Format::Lines(lines::Lines::new(options)),
            fixed_key: options.fixed_key.clone().map(String::into_bytes),
        };
        // Standard input may turn out to be in the lossless format.
        let known = recognise::by_options(options);
        if let Some(input) = known.filter(|_| options.format.is_some() || !options.keep_partitions)
        {
            converter.set_format(input)?;
        }
        Ok(converter)
    }

    fn set_format(&mut self, input: InputFormat) -> Result<(), TerminalError> {
        let options = self.options;
        check(options, input)?;
        self.input = input;
        self.format = match input {
            InputFormat::Lines => Format::Lines(lines::Lines::new(options)),
            InputFormat::Lossless => Format::Lossless,
            InputFormat::Json | InputFormat::Parquet | InputFormat::Avro => {
                Format::Json(json::Json::new(options.key.clone()))
            }
            InputFormat::Csv | InputFormat::Tsv | InputFormat::Xlsx => {
                Format::Csv(Box::new(table::Table::new(options)?))
            }
        };
        Ok(())
    }

    /// Adds the records of the next piece to `out`.
    pub(crate) fn take(
        &mut self,
        piece: InputChunk,
        out: &mut Output,
    ) -> Result<(), TerminalError> {
        let before = out.records.len();
        match (&mut self.format, piece) {
            (_, InputChunk::Format { format, .. }) => self.set_format(format)?,
            (_, InputChunk::Warning(text)) => out.warnings.push(text),
            #[cfg(feature = "products")]
            (_, InputChunk::Types(types)) => out.types = types,
            (Format::Csv(table), InputChunk::Row { line, cells }) => {
                table.take(line, cells, out)?;
            }
            (Format::Lines(lines), InputChunk::Line { line, bytes }) => {
                out.records.push(lines.record(line, bytes)?);
            }
            (Format::Lossless, InputChunk::Line { line, bytes }) => {
                let saved = lossless::parse(line, &bytes)?;
                out.records.extend(saved.map(
                    |Saved {
                         key,
                         value,
                         original,
                     }| InputRecord {
                        line,
                        key,
                        value,
                        original: Some(Box::new(original)),
                    },
                ));
            }
            (
                Format::Json(json),
                InputChunk::Value {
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
            Format::Lines(_) | Format::Lossless => false,
            Format::Json(json) => json.is_waiting(),
            Format::Csv(table) => table.is_waiting(),
        }
    }

    /// Converts the pieces that wait. Call this when the input has ended, or when they have waited long enough.
    pub(crate) fn settle(
        &mut self,
        has_ended: bool,
        out: &mut Output,
    ) -> Result<(), TerminalError> {
        let before = out.records.len();
        match &mut self.format {
            Format::Lines(_) | Format::Lossless => {}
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
fn check(options: &ProduceOptions, format: InputFormat) -> Result<(), TerminalError> {
    use InputFormat::{Csv, Json, Lines, Lossless, Tsv, Xlsx};
    let for_fields = "for lines use --key-separator TEXT, or --fixed-key TEXT for one key";
    let unsaved = (
        format != Lossless,
        "saved records are sent as they are: leave it out",
    );
    let for_columns = match format {
        Lines => "add --format csv",
        _ => "it is for csv and tsv: leave it out",
    };
    let lines = (format == Lines, "leave it out");
    let cells = (format.has_cells(), for_columns);
    let delimited = (matches!(format, Csv | Tsv), for_columns);
    let json = (format == Json, "it is for json");
    let sheets = (format == Xlsx, "it is for xlsx");
    let rules = [
        (options.key.is_some(), "--key", unsaved),
        (options.key_separator.is_some(), "--key-separator", unsaved),
        (options.has_key_schema(), "--key-schema", unsaved),
        (options.has_value_schema(), "--schema", unsaved),
        (
            options.keep_partitions,
            "--keep-partitions",
            (
                format == Lossless,
                "it is for the output of consume --lossless",
            ),
        ),
        (
            options.key_separator.is_some(),
            "--key-separator",
            (
                format == Lines,
                "name the field that holds the key: --key FIELD",
            ),
        ),
        (options.tombstones, "--tombstones", lines),
        (
            options.key.is_some(),
            "--key",
            (format != Lines, for_fields),
        ),
        (!options.text.is_empty(), "--text", cells),
        (!options.number.is_empty(), "--number", cells),
        (!options.null.is_empty(), "--null", cells),
        (options.delimiter.is_some(), "--delimiter", delimited),
        (!options.columns.is_empty(), "--columns", cells),
        (options.skip_lines.is_some(), "--skip-lines", cells),
        (options.no_quotes, "--no-quotes", delimited),
        (options.decimal_comma, "--decimal-comma", cells),
        (options.raw, "--raw", lines),
        (options.rows.is_some(), "--rows", json),
        (options.sheet.is_some(), "--sheet", sheets),
    ];
    for (is_given, name, (has_effect, hint)) in rules {
        if is_given && !has_effect {
            let message = format!("{name} has no effect with --format {}", format.name());
            return Err(TerminalError::usage(message, hint));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
