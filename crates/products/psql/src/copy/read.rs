//! Turns the data of `COPY FROM` into JSON objects. Pure. The data may be cut at any byte, and each byte is scanned once.

use bytes::{Buf, BytesMut};
use datafusion::arrow::datatypes::DataType;
use mainstem_stdx::csv::{CsvDialect, Quoting};
use pgwire::api::Type;

use super::{ESCAPES, Format, Layout, SIGNATURE};
use crate::error::{PsqlError, Result, check_limit};
use crate::limits::ROW_BYTES_MAX;
use crate::request::Fields;
use crate::values::read::{Value, elements, read};
use crate::values::{element_of, type_of};
use crate::zone::Zone;

#[derive(Clone)]
pub(crate) struct Reader {
    layout: Layout,
    columns: Vec<(String, Type)>,
    zone: Zone,
    /// The start of the next row.
    buffer: BytesMut,
    /// How much of it has no line end, and whether that part ends inside quotes.
    scanned: (usize, bool),
    /// True until the header has been skipped.
    has_header: bool,
    /// True after the mark of the end.
    has_ended: bool,
    rows: usize,
}

impl Reader {
    pub(crate) fn new(layout: Layout, columns: Vec<(String, DataType)>, zone: Zone) -> Self {
        Self {
            has_header: layout.has_header || layout.format == Format::Binary,
            columns: columns
                .into_iter()
                .map(|(name, it)| (name, type_of(&it)))
                .collect(),
            layout,
            zone,
            buffer: BytesMut::new(),
            scanned: (0, false),
            has_ended: false,
            rows: 0,
        }
    }

    pub(crate) fn push(&mut self, data: &[u8]) {
        match self.layout.decode {
            _ if self.has_ended => {}
            Some(decode) => self.buffer.extend_from_slice(decode(data).as_bytes()),
            None => self.buffer.extend_from_slice(data),
        }
    }

    /// The next row. `None` if more data must come, or if there is none after the last.
    pub(crate) fn next(&mut self, is_last: bool) -> Result<Option<String>> {
        let values = match self.layout.format {
            _ if self.has_ended => return Ok(None),
            Format::Binary => self.binary()?,
            Format::Text | Format::Csv => self.line(is_last)?,
        };
        let Some(values) = values else {
            check_limit("bytes in a row", self.buffer.len(), ROW_BYTES_MAX)?;
            return match is_last && !self.has_ended && !self.buffer.is_empty() {
                true => Err(self.wrong("ends too early")),
                false => Ok(None),
            };
        };
        let members = self
            .columns
            .iter()
            .zip(values)
            .map(|((name, sent), value)| {
                format!(
                    "{}:{}",
                    serde_json::Value::from(&**name),
                    self.json(sent, value)
                )
            });
        let object = format!("{{{}}}", Vec::from_iter(members).join(","));
        self.rows += 1;
        Ok(Some(object))
    }

    /// How many rows it has returned.
    pub(crate) fn rows(&self) -> usize {
        self.rows
    }

    fn wrong(&self, cause: &'static str) -> PsqlError {
        PsqlError::CopyData {
            row: self.rows + 1,
            cause,
        }
    }

    /// A value that isn't of its type stays a string, which its column then refuses.
    fn json(&self, sent: &Type, value: Value) -> String {
        match (value, element_of(sent)) {
            (Value::Null, _) => "null".to_owned(),
            (Value::List(all), element) => {
                let all = all
                    .into_iter()
                    .map(|it| self.json(element.as_ref().unwrap_or(sent), it));
                format!("[{}]", Vec::from_iter(all).join(","))
            }
            (Value::Text(text), Some(_)) if let Some(all) = elements(&text) => {
                self.json(sent, Value::List(all))
            }
            (Value::Text(text), element) => {
                let is_nested = element.is_some() || *sent == Type::JSON;
                match *sent {
                    _ if is_nested
                        && serde_json::from_str::<serde::de::IgnoredAny>(&text).is_ok() =>
                    {
                        text
                    }
                    Type::TIMESTAMPTZ => {
                        serde_json::Value::from(self.zone.placed(text)).to_string()
                    }
                    _ => serde_json::Value::from(text).to_string(),
                }
            }
        }
    }

    fn binary(&mut self) -> Result<Option<Vec<Value>>> {
        if self.has_header && self.buffer.len() >= SIGNATURE.len() {
            if !self.buffer.starts_with(SIGNATURE) {
                return Err(self.wrong("doesn't follow the header of the binary format"));
            }
            self.buffer.advance(SIGNATURE.len());
            self.has_header = false;
        }
        let mut fields = Fields(&self.buffer);
        let (false, Ok(count)) = (self.has_header, fields.short()) else {
            return Ok(None);
        };
        if count == -1 {
            self.has_ended = true;
            return Ok(None);
        }
        if usize::try_from(count) != Ok(self.columns.len()) {
            return Err(self.wrong("has another number of columns"));
        }
        let Ok(cells) = self
            .columns
            .iter()
            .map(|_| fields.value())
            .collect::<Result<Vec<_>>>()
        else {
            return Ok(None);
        };
        let values = self
            .columns
            .iter()
            .zip(cells)
            .map(|((_, sent), cell)| read(sent, cell, true));
        let values = values.collect::<Option<_>>();
        let values =
            values.ok_or_else(|| self.wrong("has a value of another type than its column"))?;
        self.buffer.advance(self.buffer.len() - fields.0.len());
        Ok(Some(values))
    }

    fn line(&mut self, is_last: bool) -> Result<Option<Vec<Value>>> {
        let Some(end) = self.line_end(is_last) else {
            return Ok(None);
        };
        let line = self.buffer.split_to(end);
        let line = line
            .strip_suffix(b"\n")
            .map_or(&*line, |it| it.strip_suffix(b"\r").unwrap_or(it));
        self.has_ended = line == b"\\.";
        if self.has_ended {
            return Ok(None);
        }
        if std::mem::take(&mut self.has_header) {
            return self.line(is_last);
        }
        let (mut rest, mut values) = (Some(line), Vec::new());
        for (column, _) in &self.columns {
            let start = rest.ok_or_else(|| self.wrong("has too few columns"))?;
            let (cell, length) = match self.layout.format {
                Format::Csv => {
                    (self.layout.csv_cell(start)).ok_or_else(|| self.wrong("ends too early"))?
                }
                _ => self.layout.text_cell(start),
            };
            let (null, is_forced) = (self.layout.null.as_bytes(), |it| {
                self.layout.is_forced(it, column)
            });
            let is_null = (start[..length] == *null && !is_forced("force_not_null"))
                || (cell == null && is_forced("force_null"));
            let text =
                String::from_utf8(cell).map_err(|_| PsqlError::CopyEncoding(self.rows + 1))?;
            values.push(if is_null {
                Value::Null
            } else {
                Value::Text(text)
            });
            rest = start.get(length + 1..);
        }
        match rest {
            Some(_) => Err(self.wrong("has too many columns")),
            None => Ok(Some(values)),
        }
    }

    /// The length of the next line, with its end.
    fn line_end(&mut self, is_last: bool) -> Option<usize> {
        let Layout {
            quote,
            escape,
            format,
            ..
        } = self.layout;
        let (mut at, mut is_quoted) = self.scanned;
        let mut end = None;
        while end.is_none()
            && let Some(&byte) = self.buffer.get(at)
        {
            let escapes = match format {
                Format::Csv => is_quoted && byte == escape && escape != quote,
                _ => byte == b'\\',
            };
            if escapes && at + 1 == self.buffer.len() && !is_last {
                break;
            }
            at += 1 + usize::from(escapes);
            is_quoted ^= format == Format::Csv && byte == quote;
            end = (byte == b'\n' && !is_quoted).then_some(at);
        }
        let whole = (is_last && !is_quoted && !self.buffer.is_empty()).then_some(self.buffer.len());
        let end = end.or(whole);
        self.scanned = if end.is_some() {
            (0, false)
        } else {
            (at, is_quoted)
        };
        end
    }
}

impl Layout {
    /// The first cell of a line, and its length as it is written.
    fn csv_cell(&self, mut line: &[u8]) -> Option<(Vec<u8>, usize)> {
        let dialect = CsvDialect {
            delimiter: self.delimiter,
            quoting: Quoting::Anywhere,
            quote: self.quote,
            escape: self.escape,
        };
        let (field, mut cell) = (dialect.field(&mut line, 0).ok()?, Vec::new());
        dialect.append(line, &field, &mut cell);
        Some((cell, field.end))
    }

    fn text_cell(&self, line: &[u8]) -> (Vec<u8>, usize) {
        let (mut cell, mut rest) = (Vec::new(), line);
        loop {
            let (byte, length) = match *rest {
                [b'\\', b'0'..=b'7', ..] => number(rest, 1, 8),
                [b'\\', b'x', digit, ..] if digit.is_ascii_hexdigit() => number(rest, 2, 16),
                [b'\\', letter, ..] => (
                    ESCAPES
                        .iter()
                        .find(|it| it.1 == letter)
                        .map_or(letter, |it| it.0),
                    2,
                ),
                [byte, ..] if byte != self.delimiter => (byte, 1),
                _ => return (cell, line.len() - rest.len()),
            };
            cell.push(byte);
            rest = &rest[length..];
        }
    }
}

/// The byte of `\101` or `\x41`, and the length of the escape. Its digits begin at `start`.
fn number(escape: &[u8], start: usize, radix: u32) -> (u8, usize) {
    let digits = escape.iter().take(4).skip(start);
    let digits = digits.map_while(|it| char::from(*it).to_digit(radix));
    let (value, length) = digits.fold((0, start), |(value, length), digit| {
        (value * radix + digit, length + 1)
    });
    (value.to_le_bytes()[0], length)
}
