//! Splits CSV into fields, for files, for records that are lines, and for PostgreSQL's `COPY`.
//!
//! The `csv` crate accepts any input: after a missing quote, it returns the rest of the text as one field. This splitter reports the place.

use std::ops::Range;

/// The delimiters that are found without an option. The first wins a tie.
pub const DELIMITERS: [u8; 4] = *b",;\t|";

#[derive(Clone, Copy, Debug)]
pub struct CsvDialect {
    pub delimiter: u8,
    pub quoting: Quoting,
    pub quote: u8,
    /// Inside quotes, it makes a following quote or escape ordinary. RFC 4180 uses the quote itself.
    pub escape: u8,
}

/// Where a quote has a meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quoting {
    Never,
    /// Around a whole field, as in RFC 4180. Spaces may follow it.
    WholeField,
    /// The same, and spaces may also come first, as in `1, "a"`.
    PaddedField,
    /// Around any part of a field, as in PostgreSQL. The text must be a single row, because line ends don't end a field.
    Anywhere,
}

/// A text that may still be arriving.
pub trait CsvText {
    /// The available bytes from this offset on. They are empty only at the end of the text.
    fn bytes_from(&mut self, offset: usize) -> &[u8];
}

impl CsvText for &[u8] {
    #[inline]
    fn bytes_from(&mut self, offset: usize) -> &[u8] {
        &self[offset..]
    }
}

/// The place of a field in its text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CsvField {
    pub value: Range<usize>,
    /// If this is true, `value` has quotes that [`CsvDialect::append`] removes.
    pub is_escaped: bool,
    pub is_quoted: bool,
    /// The offset of the delimiter or line end after the field, or the end of the text.
    pub end: usize,
}

/// `open` is the offset of the opening quote, and `end` is where the splitter stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuoteError {
    Unclosed { open: usize, end: usize },
    TextAfterQuote { open: usize, end: usize },
}

impl CsvDialect {
    /// With the quotes of RFC 4180.
    pub fn new(delimiter: u8, quoting: Quoting) -> Self {
        Self {
            delimiter,
            quoting,
            quote: b'"',
            escape: b'"',
        }
    }

    /// Finds the field that starts at `start`.
    #[inline]
    pub fn field(self, text: &mut impl CsvText, start: usize) -> Result<CsvField, QuoteError> {
        let open = match self.quoting {
            Quoting::Anywhere => return self.field_of_parts(text, start),
            Quoting::Never => None,
            Quoting::WholeField => Some(start),
            Quoting::PaddedField => Some(self.after_spaces(text, start)),
        };
        let is_end = |byte: &u8| *byte == self.delimiter || *byte == b'\n' || *byte == b'\r';
        let Some(open) = open.filter(|at| byte_at(text, *at) == Some(self.quote)) else {
            let end = find(text, start, |bytes| bytes.iter().position(is_end));
            return Ok(CsvField {
                value: start..end,
                is_escaped: false,
                is_quoted: false,
                end,
            });
        };
        let (after, is_escaped) = self.after_quotes(text, open)?;
        let end = self.after_spaces(text, after);
        if !byte_at(text, end).as_ref().is_none_or(is_end) {
            return Err(QuoteError::TextAfterQuote { open, end });
        }
        Ok(CsvField {
            value: match is_escaped {
                true => open..after,
                false => open + 1..after - 1,
            },
            is_escaped,
            is_quoted: true,
            end,
        })
    }

    /// Appends the value of a field of `text`.
    #[inline]
    pub fn append(self, text: &[u8], field: &CsvField, out: &mut Vec<u8>) {
        let (mut rest, mut is_quoted) = (&text[field.value.clone()], false);
        while field.is_escaped
            && let Some(at) = memchr::memchr2(self.quote, self.escape, rest)
        {
            out.extend_from_slice(&rest[..at]);
            let (byte, next) = (rest[at], rest.get(at + 1).copied());
            rest = &rest[at + 1..];
            if is_quoted && self.escapes(byte, next) {
                out.extend(next);
                rest = &rest[1..];
            } else if byte == self.quote {
                is_quoted = !is_quoted;
            } else {
                out.push(byte);
            }
        }
        out.extend_from_slice(rest);
    }

    fn field_of_parts(self, text: &mut impl CsvText, start: usize) -> Result<CsvField, QuoteError> {
        let (mut end, mut is_quoted) = (start, false);
        loop {
            end = find(text, end, |it| {
                memchr::memchr2(self.delimiter, self.quote, it)
            });
            if byte_at(text, end) != Some(self.quote) {
                return Ok(CsvField {
                    value: start..end,
                    is_escaped: is_quoted,
                    is_quoted,
                    end,
                });
            }
            (end, _) = self.after_quotes(text, end)?;
            is_quoted = true;
        }
    }

    /// The offset after the closing quote, and whether an escape comes before it.
    fn after_quotes(
        self,
        text: &mut impl CsvText,
        open: usize,
    ) -> Result<(usize, bool), QuoteError> {
        let (mut at, mut has_escape) = (open + 1, false);
        loop {
            at = find(text, at, |it| memchr::memchr2(self.quote, self.escape, it));
            let byte = byte_at(text, at).ok_or(QuoteError::Unclosed { open, end: at })?;
            at += 1;
            if self.escapes(byte, byte_at(text, at)) {
                (at, has_escape) = (at + 1, true);
            } else if byte == self.quote {
                return Ok((at, has_escape));
            }
        }
    }

    #[inline]
    fn escapes(self, byte: u8, next: Option<u8>) -> bool {
        byte == self.escape && (next == Some(self.quote) || next == Some(self.escape))
    }

    #[inline]
    fn after_spaces(self, text: &mut impl CsvText, start: usize) -> usize {
        let is_other = |byte: &u8| *byte != b' ' || self.delimiter == b' ';
        find(text, start, |bytes| bytes.iter().position(is_other))
    }
}

#[inline]
fn byte_at(text: &mut impl CsvText, offset: usize) -> Option<u8> {
    text.bytes_from(offset).first().copied()
}

/// The offset of the first match from `start` on, or else the end of the text.
#[inline]
fn find(
    text: &mut impl CsvText,
    mut start: usize,
    search: impl Fn(&[u8]) -> Option<usize>,
) -> usize {
    loop {
        let bytes = text.bytes_from(start);
        match search(bytes) {
            Some(found) => return start + found,
            None if bytes.is_empty() => return start,
            None => start += bytes.len(),
        }
    }
}

#[cfg(test)]
mod tests;
