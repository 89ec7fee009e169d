//! Reads the rows of a CSV file, finds their delimiter, and words their mistakes.

use std::io;

use mainstem_stdx::csv::{CsvDialect, CsvField, CsvText, DELIMITERS, QuoteError, Quoting};
use mainstem_stdx::text::{self, EncodingError};

use super::chunks::{Cells, InputChunk, SplitError, Take, not_text, spelled};
use super::window::{Window, line_end};
use crate::error::TerminalError;
use crate::options::ProduceOptions;
use crate::words::thousands;

#[derive(Clone, Copy)]
struct Dialect {
    delimiter: u8,
    /// Spaces around cells are layout, as in `id, name`.
    is_padded: bool,
}

/// A row that is still in the window.
struct Row {
    cells: Cells,
    /// The offset of its line end.
    end: usize,
    has_quotes: bool,
    /// Cells after the first that start with a space.
    padded_cells: usize,
}

/// The text in a window, up to the byte at `limit`. A failed read ends it, too.
struct Bounded<'w, 'a> {
    window: &'w mut Window<'a>,
    limit: usize,
    failure: Option<io::Error>,
}

impl CsvText for Bounded<'_, '_> {
    #[inline]
    fn bytes_from(&mut self, offset: usize) -> &[u8] {
        if offset <= self.limit
            && let Err(error) = self.window.peek(offset)
        {
            self.failure.get_or_insert(error);
        }
        let rest = self.window.rest();
        let bytes = rest.get(offset..rest.len().min(self.limit + 1));
        bytes.unwrap_or_default()
    }
}

pub(super) struct Rows<'a> {
    window: Window<'a>,
    limit: usize,
    /// The bytes and cells of the last row. The next one probably needs as much memory.
    last_size: (usize, usize),
    has_quotes: bool,
    is_tsv: bool,
}

impl<'a> Rows<'a> {
    pub(super) fn new(window: Window<'a>, limit: usize, is_tsv: bool) -> Self {
        Self {
            window,
            limit,
            last_size: (0, 0),
            has_quotes: true,
            is_tsv,
        }
    }

    pub(super) fn split(
        &mut self,
        options: &ProduceOptions,
        take: Take<'_>,
    ) -> Result<(), SplitError> {
        self.has_quotes = !options.no_quotes;
        for _ in 0..options.skip_lines.unwrap_or(0) {
            let end = self.end_of_line()?;
            self.window.advance(end);
            if !self.window.skip_line_end()? {
                break;
            }
        }
        let dialect = self.dialect(options, take)?;
        while self.skip_empty_lines()? {
            let (line, row) = (self.window.line, self.row(0, dialect)?);
            match row.has_quotes {
                true => self.window.advance_lines(row.end),
                false => self.window.advance(row.end),
            }
            self.last_size = (row.end, row.cells.count());
            if !take(InputChunk::Row {
                line,
                cells: row.cells,
            }) {
                break;
            }
        }
        Ok(())
    }

    /// False at the end of the input.
    fn skip_empty_lines(&mut self) -> Result<bool, SplitError> {
        while self.window.skip_line_end()? || self.window.skip_mark()? {}
        Ok(self.window.peek(0)?.is_some())
    }

    fn end_of_line(&mut self) -> Result<usize, SplitError> {
        let end = self.window.find(0, self.limit, line_end)?;
        match end > self.limit {
            true => Err(SplitError::TooLong {
                line: self.window.line,
            }),
            false => Ok(end),
        }
    }

    /// Judges by the first row. Drops the blank lines before it, and Excel's line `sep=;`.
    fn dialect(&mut self, options: &ProduceOptions, take: Take<'_>) -> Result<Dialect, SplitError> {
        let mut delimiter = options.delimiter;
        while self.skip_empty_lines()? {
            let end = self.end_of_line()?;
            let line = &self.window.rest()[..end];
            // Later rows may hold NUL, but UTF-16 without a mark must not pass for UTF-8.
            text::utf8(line, self.window.line).map_err(not_text)?;
            match named_delimiter(line) {
                Some(named) => delimiter = delimiter.or(Some(named)),
                None if line.trim_ascii().is_empty() => {}
                None if options.delimiter.is_some() => break,
                None => {
                    refuse_other_text(line.trim_ascii())?;
                    break;
                }
            }
            self.window.advance(end);
        }
        let delimiter = match delimiter {
            Some(delimiter) => delimiter,
            None => self.find_delimiter(options.columns.len(), take)?,
        };
        let is_padded = self.row(0, padded(delimiter)).is_ok_and(|first| {
            let filled = first.cells.iter().skip(1).filter(|cell| !cell.is_empty());
            first.padded_cells >= filled.count().max(1)
        });
        Ok(Dialect {
            delimiter,
            is_padded,
        })
    }

    /// If the first row has several of the usual delimiters, the second row decides. `named` counts the names of `--columns`.
    fn find_delimiter(&mut self, named: usize, take: Take<'_>) -> Result<u8, SplitError> {
        let mut found = Vec::new();
        for delimiter in DELIMITERS {
            if let Ok(first) = self.row(0, padded(delimiter))
                && first.cells.count() > 1
            {
                found.push((delimiter, first));
            }
        }
        if self.is_tsv
            && (found.is_empty() || found.iter().any(|(delimiter, _)| *delimiter == b'\t'))
        {
            return Ok(b'\t');
        }
        let mut fitting = Vec::new();
        for (delimiter, first) in found.iter().filter(|_| found.len() > 1) {
            let is_text = |bytes: &[u8]| bytes.iter().position(|byte| !b"\r\n".contains(byte));
            let from = self
                .window
                .find(first.end, first.end + self.limit, is_text)?;
            let count = match named {
                0 => self
                    .row(from, padded(*delimiter))
                    .map_or(0, |second| second.cells.count()),
                _ => named,
            };
            fitting.extend((count == first.cells.count()).then_some(*delimiter));
        }
        if let [chosen, other, ..] = fitting[..] {
            let (chosen, other) = (spelled(chosen), spelled(other));
            take(InputChunk::Warning(format!(
                "both {chosen} and {other} fit as the delimiter, and {chosen} is used: choose one with --delimiter"
            )));
        }
        let most = found
            .iter()
            .rev()
            .max_by_key(|(_, first)| first.cells.count());
        let chosen = fitting.first().or(most.map(|(delimiter, _)| delimiter));
        Ok(chosen.copied().unwrap_or(DELIMITERS[0]))
    }

    /// Reads the row at the offset `from`, and leaves it in the window.
    fn row(&mut self, from: usize, dialect: Dialect) -> Result<Row, SplitError> {
        let Dialect {
            delimiter,
            is_padded,
        } = dialect;
        let quoting = match (self.has_quotes, is_padded) {
            (false, _) => Quoting::Never,
            (true, false) => Quoting::WholeField,
            (true, true) => Quoting::PaddedField,
        };
        let csv = CsvDialect::new(delimiter, quoting);
        let mut text = Vec::with_capacity(self.last_size.0.min(1_024) + 16);
        let mut ends = Vec::with_capacity(self.last_size.1.min(1_024));
        let (mut at, mut has_quotes, mut padded_cells) = (from, false, 0);
        loop {
            let field = self.field(csv, at, from + self.limit)?;
            let rest = self.window.rest();
            if is_padded && !field.is_quoted {
                let cell = &rest[field.value];
                let spaces = cell.iter().take_while(|byte| **byte == b' ').count();
                text.extend_from_slice(cell[spaces..].trim_ascii_end());
            } else {
                csv.append(rest, &field, &mut text);
            }
            padded_cells += usize::from(at > from && rest.get(at) == Some(&b' ') && is_padded);
            has_quotes |= field.is_quoted;
            at = field.end;
            ends.push(text.len());
            if rest.get(at) != Some(&delimiter) {
                break;
            }
            text.push(delimiter);
            at += 1;
        }
        let line = self.window.line;
        let text =
            String::from_utf8(text).map_err(|_| not_text(EncodingError::NotUtf8 { line }))?;
        let cells = Cells {
            text,
            ends,
            delimiter,
            strings: Vec::new(),
        };
        Ok(Row {
            cells,
            end: at,
            has_quotes,
            padded_cells,
        })
    }

    /// The field at `start`, which must end by `limit`. The window then has the byte after it.
    #[inline]
    fn field(
        &mut self,
        csv: CsvDialect,
        start: usize,
        limit: usize,
    ) -> Result<CsvField, SplitError> {
        let mut text = Bounded {
            window: &mut self.window,
            limit,
            failure: None,
        };
        let found = csv.field(&mut text, start);
        if let Some(failure) = text.failure {
            return Err(failure.into());
        }
        let (open, end) = match found {
            Ok(field) if field.end <= limit => return Ok(field),
            Ok(_) => {
                let line = self.window.line;
                return Err(SplitError::TooLong { line });
            }
            Err(QuoteError::Unclosed { open, end }) => {
                return Err(self.unclosed(open, end, end > limit));
            }
            Err(QuoteError::TextAfterQuote { open, end }) => (open, end),
        };
        let (first, last) = (self.window.line_at(open), self.window.line_at(end));
        let message = match first == last {
            // Most programs that write tabs don't quote.
            true if csv.delimiter == b'\t' => {
                return self.field(CsvDialect::new(b'\t', Quoting::Never), start, limit);
            }
            true => format!("line {first} has text after the closing quote of a cell"),
            false => format!(
                "line {first} opens a quote that isn't closed: the next quote, in line {last}, doesn't end a cell"
            ),
        };
        Err(TerminalError::with_hint(message, QUOTING).into())
    }

    fn unclosed(&self, open: usize, end: usize, is_cut: bool) -> SplitError {
        let line = self.window.line_at(open);
        let message = format!("line {line} opens a quote that isn't closed");
        let failure = match is_cut {
            true if line == self.window.line_at(end) => return SplitError::TooLong { line },
            true => {
                let limit = thousands(i64::try_from(self.limit).unwrap_or(i64::MAX));
                let message = format!("{message} within {limit} bytes, the limit of a record");
                TerminalError::with_hint(message, QUOTING)
            }
            false => TerminalError::with_hint(message, QUOTING),
        };
        failure.into()
    }
}

const QUOTING: &str = "close the quote at the end of its cell; inside quotes, write a quote twice: \"5\"\" disk\"   ·   if no cell is quoted: --no-quotes";

fn padded(delimiter: u8) -> Dialect {
    Dialect {
        delimiter,
        is_padded: delimiter != b' ',
    }
}

/// Reads `sep=;`, which may be quoted, or filled up with empty cells.
fn named_delimiter(line: &[u8]) -> Option<u8> {
    let unquoted = line
        .strip_prefix(b"\"")
        .and_then(|line| line.strip_suffix(b"\""));
    let (start, rest) = unquoted.unwrap_or(line).split_at_checked(4)?;
    let delimiter = *rest.first()?;
    let is_alone = rest.iter().all(|byte| [delimiter, b' '].contains(byte));
    let is_usable = delimiter.is_ascii() && !delimiter.is_ascii_alphanumeric() && delimiter != b'"';
    (start.eq_ignore_ascii_case(b"sep=") && is_alone && is_usable).then_some(delimiter)
}

/// Almost any text is valid CSV, so other formats would give rows of nonsense.
fn refuse_other_text(line: &[u8]) -> Result<(), TerminalError> {
    let starts = |start: &&str| {
        let found = line.get(..start.len());
        found.is_some_and(|found| found.eq_ignore_ascii_case(start.as_bytes()))
    };
    if line == b"[" || line == b"{" || ["{\"", "{ \"", "[{"].iter().any(starts) {
        return Err(TerminalError::with_hint(
            "the input is JSON, not CSV",
            "use --format json",
        ));
    }
    if ["<?xml", "<!doctype", "<html", "<table"].iter().any(starts) {
        return Err(TerminalError::with_hint(
            "the input is XML or HTML, not CSV",
            "export it as CSV",
        ));
    }
    Ok(())
}
