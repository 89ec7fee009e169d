//! Splits text into JSON values: JSON Lines, indented values, or the elements of an array at the top.
//!
//! The first value decides what arrays are. If it's an array that spans lines or is too long for a record, arrays give their elements.
//! Otherwise they stay whole, because a record of JSON Lines may be an array.
//!
//! Invariant: only one value is in memory, and only white space is removed from its text.

#[cfg(feature = "products")]
use mainstem_schema::scanner::{Expected, Scanner};
use mainstem_stdx::text::{line_ends, utf8};
use serde::de::IgnoredAny;

use super::chunks::{InputChunk, SplitError, Take, not_text};
use super::window::{Window, line_end};
use super::within::{advice, rows_in};
use crate::error::TerminalError;
use crate::limits::SAMPLE_BYTES;

/// Stands before each value of a JSON text sequence (RFC 7464).
const RECORD_SEPARATOR: u8 = 0x1e;

pub(super) struct Values<'a> {
    pub(super) window: Window<'a>,
    pub(super) limit: usize,
}

impl Values<'_> {
    /// A file whose only value has rows inside gets a warning.
    pub(super) fn split(&mut self, is_file: bool, take: Take<'_>) -> Result<(), SplitError> {
        let splits_arrays = self.skip_space()? == Some(b'[') && !self.is_in_one_line()?;
        let (mut last_line, mut inside) = (0, None);
        while let Some(first) = self.skip_space()? {
            if first == b'[' && splits_arrays {
                match self.elements(take)? {
                    true => continue,
                    false => break,
                }
            }
            let line = self.window.line;
            let is_first = last_line == 0;
            let starts_line = std::mem::replace(&mut last_line, line) != line;
            let text = if starts_line && let Some(text) = self.whole_line()? {
                text
            } else {
                let text =
                    self.value()
                        .map_err(|error| match (error, rows_in(self.window.rest())) {
                            (SplitError::TooLong { line }, Some(path)) if is_first => {
                                SplitError::HasRows { line, path }
                            }
                            (error, _) => error,
                        })?;
                self.check_rest_of_line()?;
                text
            };
            inside = (is_first && is_file)
                .then(|| rows_in(text.as_bytes()))
                .flatten();
            if !take(InputChunk::Value {
                line,
                text,
                is_element: false,
            }) {
                break;
            }
        }
        if let Some(path) = inside {
            take(InputChunk::Warning(format!(
                "the file is one record; {}",
                advice(&path)
            )));
        }
        Ok(())
    }

    /// The fast path: the line has exactly one value.
    fn whole_line(&mut self) -> Result<Option<String>, SplitError> {
        let limit = self.limit.min(SAMPLE_BYTES);
        let end = self.window.find(0, limit, line_end)?;
        let text = match end <= limit {
            true => str::from_utf8(self.window.rest()[..end].trim_ascii_end()).ok(),
            false => None,
        };
        let text = text.filter(|text| is_json(text));
        let text = text.map(str::to_owned);
        if text.is_some() {
            self.window.advance(end);
        }
        Ok(text)
    }

    fn is_in_one_line(&mut self) -> Result<bool, SplitError> {
        // The array may be the whole file, so it gets little memory.
        let limit = self.limit.min(SAMPLE_BYTES);
        let end = self.end_of_value(limit, true)?;
        Ok(end <= limit && line_end(&self.window.rest()[..end]).is_none())
    }

    /// Takes the elements of the array that comes next. False if `take` has returned false.
    pub(super) fn elements(&mut self, take: Take<'_>) -> Result<bool, SplitError> {
        let opened = self.window.line;
        self.window.advance(1);
        let mut is_first = true;
        loop {
            match self.skip_space()? {
                Some(b']') => {
                    self.window.advance(1);
                    return Ok(true);
                }
                Some(_) if is_first => is_first = false,
                Some(b',') => self.window.advance(1),
                Some(_) => return Err(self.unexpected("expected `,` or `]`")),
                None => return Err(unclosed(opened).into()),
            }
            match self.skip_space()? {
                Some(b']') => return Err(self.unexpected("trailing comma before `]`")),
                Some(_) => {}
                None => return Err(unclosed(opened).into()),
            }
            let (line, text) = (self.window.line, self.value()?);
            if !take(InputChunk::Value {
                line,
                text,
                is_element: true,
            }) {
                return Ok(false);
            }
        }
    }

    /// Reads and checks the value that comes next.
    pub(super) fn value(&mut self) -> Result<String, SplitError> {
        let end = self.end_of_value(self.limit, false)?;
        let (line, bytes) = (self.window.line, &self.window.rest()[..end]);
        let is_cut = end > self.limit;
        // An unclosed bracket takes all later lines, so look for the mistake first. Half a number is none.
        let is_number = |byte: &&u8| is_cut && b"+-.eE0123456789".contains(byte);
        let checked = &bytes[..end - bytes.iter().rev().take_while(is_number).count()];
        if let Err(error) = serde_json::from_slice::<IgnoredAny>(checked)
            && !(is_cut && error.is_eof())
        {
            // A wrong encoding is the likelier cause. The limit may have cut a character.
            if let Err(cause) = utf8(bytes, self.window.line)
                && !is_cut
            {
                return Err(not_text(cause).into());
            }
            return Err(self.invalid(bytes, &error).into());
        }
        if is_cut {
            return Err(SplitError::TooLong { line });
        }
        let text = utf8(bytes, self.window.line).map_err(not_text)?;
        let text = match line_end(bytes) {
            Some(_) => compact(text),
            None => text.to_owned(),
        };
        self.window.advance_lines(end);
        Ok(text)
    }

    /// The length of the next value, judged by its brackets and quotes alone. It's more than `limit` if the value is.
    fn end_of_value(&mut self, limit: usize, ends_with_line: bool) -> Result<usize, SplitError> {
        let (mut at, mut depth) = (0, 0usize);
        let (mut is_in_string, mut is_escaped) = (false, false);
        while at <= limit
            && let Some(byte) = self.window.peek(at)?
        {
            let is_in_word = at > 0 && depth == 0 && !is_in_string;
            if is_in_word && (byte <= b' ' || b",[]{}\"".contains(&byte)) {
                break;
            }
            at += 1;
            match byte {
                b'\n' | b'\r' if is_in_string || ends_with_line => break,
                _ if is_escaped => is_escaped = false,
                b'\\' => is_escaped = is_in_string,
                b'"' if is_in_string && depth == 0 => break,
                b'"' => is_in_string = !is_in_string,
                _ if is_in_string => {}
                b'[' | b'{' => depth += 1,
                b']' | b'}' if depth <= 1 => break,
                b']' | b'}' => depth -= 1,
                _ => {}
            }
        }
        Ok(at)
    }

    /// Only another value may follow a value. Otherwise, the line `12,Ada` would give a record before its error.
    fn check_rest_of_line(&mut self) -> Result<(), SplitError> {
        while matches!(self.window.peek(0)?, Some(b' ' | b'\t')) {
            self.window.advance(1);
        }
        match self.window.peek(0)? {
            Some(b',') => Err(self.unexpected("a comma outside an array")),
            None | Some(b'\n' | b'\r' | RECORD_SEPARATOR | 0xef | b'0'..=b'9') => Ok(()),
            Some(next) if b"{[\"-tfn".contains(&next) => Ok(()),
            Some(_) => Err(self.unexpected("trailing characters")),
        }
    }

    /// Returns the first byte after the white space.
    pub(super) fn skip_space(&mut self) -> Result<Option<u8>, SplitError> {
        loop {
            match self.window.peek(0)? {
                Some(b' ' | b'\t' | 0x0b | 0x0c | RECORD_SEPARATOR) => self.window.advance(1),
                Some(b'\n' | b'\r') => _ = self.window.skip_line_end()?,
                // A no-break space.
                Some(0xc2) if self.window.peek(1)? == Some(0xa0) => self.window.advance(2),
                Some(0xef) if self.window.skip_mark()? => {}
                next => return Ok(next),
            }
        }
    }

    pub(super) fn unexpected(&self, cause: &str) -> SplitError {
        not_json(
            self.window.line,
            self.window.column + 1,
            cause,
            self.window.line,
        )
        .into()
    }

    /// `bytes` come next in the window. The error's place counts from their start, and only LF ends its lines.
    fn invalid(&self, bytes: &[u8], error: &serde_json::Error) -> TerminalError {
        let lines = bytes.split_inclusive(|byte| *byte == b'\n');
        let before: usize = lines
            .take(error.line().saturating_sub(1))
            .map(<[u8]>::len)
            .sum();
        let before = &bytes[..(before + error.column()).saturating_sub(1).min(bytes.len())];
        let column = match memchr::memrchr2(b'\n', b'\r', before) {
            Some(last) => before.len() - last,
            None => self.window.column + before.len() + 1,
        };
        let text = error.to_string();
        let cause = text.split(" at line ").next().unwrap_or_default();
        let start = self.window.line;
        not_json(start + line_ends(before), column, cause, start)
    }
}

fn is_json(text: &str) -> bool {
    // The scanner is faster, but refuses very deep values.
    #[cfg(feature = "products")]
    if Scanner::<Expected>::whole(text.as_bytes(), Scanner::skip).is_ok() {
        return true;
    }
    serde_json::from_str::<IgnoredAny>(text).is_ok()
}

/// `start` is the line where the value starts.
fn not_json(line: u64, column: usize, cause: &str, start: u64) -> TerminalError {
    let message = match line == start {
        true => format!("line {line} is not JSON: {cause} in column {column}"),
        false => format!(
            "the value that starts in line {start} is not JSON: {cause} in line {line}, column {column}"
        ),
    };
    TerminalError::with_hint(
        message,
        "JSON has no comments, NaN or trailing commas   ·   for other text: --format csv or --format lines",
    )
}

fn unclosed(line: u64) -> TerminalError {
    TerminalError::with_hint(
        format!("the input ends before the array of line {line} is closed"),
        "check whether the file is complete",
    )
}

/// Valid JSON without white space between its tokens, so that `consume` prints it as one line.
pub(super) fn compact(json: &str) -> String {
    let (mut is_in_string, mut is_escaped) = (false, false);
    let is_kept = |letter: &char| {
        is_in_string ^= *letter == '"' && !is_escaped;
        is_escaped = *letter == '\\' && !is_escaped;
        is_in_string || !letter.is_ascii_whitespace()
    };
    json.chars().filter(is_kept).collect()
}
