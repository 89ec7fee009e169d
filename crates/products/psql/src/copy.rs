//! Parses `COPY`, and writes its rows. [`read`] has the other direction.

pub(crate) mod read;

use std::borrow::Cow;

use bytes::{BufMut, BytesMut};
use encoding_rs::WINDOWS_1252;
use mainstem_sql::{Name, quoted};

use crate::error::{PsqlError, Result};
use crate::settings::boolean;
use crate::words::{ParseQuery, Words};

/// What binary data starts with: a signature, flags, and the length of an extension.
pub(crate) const SIGNATURE: &[u8; 19] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";
/// The characters that have a letter after a backslash.
const ESCAPES: [(u8, u8); 6] = [
    (8, b'b'),
    (12, b'f'),
    (b'\n', b'n'),
    (b'\r', b'r'),
    (b'\t', b't'),
    (11, b'v'),
];

type Decode = fn(&[u8]) -> Cow<'_, str>;

#[derive(Clone)]
pub(crate) enum Copy<Q> {
    To(Q, Layout),
    From(Name, Vec<Name>, Layout),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    Text,
    Csv,
    Binary,
}

#[derive(Clone)]
pub(crate) struct Layout {
    pub(crate) format: Format,
    pub(crate) has_header: bool,
    /// `None` for UTF-8. The others have one byte for each character.
    decode: Option<Decode>,
    delimiter: u8,
    null: String,
    quote: u8,
    escape: u8,
    /// The columns of `FORCE_QUOTE`, `FORCE_NULL` and `FORCE_NOT_NULL`, each after the name of its option. `*` is for all.
    forced: Vec<(String, String)>,
}

impl<Q> Copy<Q> {
    /// Continues after `COPY`.
    pub(crate) fn parse(mut words: Words<'_>, parse: ParseQuery<Q>) -> Result<Self> {
        let other_end = PsqlError::Unsupported("COPY with a file or a program (use psql's \\copy)");
        if words.take("(") {
            let query = parse(&mut words)?;
            words.expect(")").and_then(|()| words.expect("TO"))?;
            return match words.take("stdout") {
                true => Self::to(query, words),
                false => Err(other_end),
            };
        }
        let (table, mut columns) = (words.table()?, Vec::new());
        if words.take("(") {
            columns = words.names()?;
            words.expect(")")?;
        }
        if words.take("from") && words.take("stdin") {
            let columns = columns.into_iter().map(|text| Name { text, place: None });
            return Ok(Self::From(table, columns.collect(), Layout::parse(words)?));
        }
        if !(words.take("to") && words.take("stdout")) {
            return Err(other_end);
        }
        let list = columns
            .iter()
            .map(|it| quoted(it))
            .reduce(|all, next| all + ", " + &next);
        let query = format!(
            "SELECT {} FROM {}",
            list.as_deref().unwrap_or("*"),
            quoted(&table.text)
        );
        Self::to(parse(&mut Words::new(&query))?, words)
    }

    fn to(query: Q, options: Words<'_>) -> Result<Self> {
        let layout = Layout::parse(options)?;
        match layout.decode {
            Some(_) => Err(PsqlError::Unsupported(
                "COPY TO in another encoding than UTF8",
            )),
            None => Ok(Self::To(query, layout)),
        }
    }
}

/// The options as names and values, from the list in brackets or from the older words.
fn options(mut words: Words<'_>) -> Result<Vec<(String, String)>> {
    let mut options = Vec::new();
    words.take("with");
    let is_list = words.take("(");
    while !words.is_empty() && !words.is(")") {
        let mut name = words.name()?;
        while !is_list && matches!(name.as_str(), "force" | "force_not") {
            name = format!("{name}_{}", words.name()?);
        }
        words.take("as");
        let values = match name.as_str() {
            "binary" | "csv" if !is_list => vec![std::mem::replace(&mut name, "format".to_owned())],
            "header" | "freeze" if !is_list || words.is(",") || words.is(")") => {
                vec!["on".to_owned()]
            }
            _ if name.starts_with("force") && !words.is("*") => {
                let has_brackets = words.take("(");
                let names = words.names()?;
                has_brackets.then(|| words.expect(")")).transpose()?;
                names
            }
            _ => vec![words.value().ok_or_else(|| words.unexpected("a value"))?],
        };
        options.extend(values.into_iter().map(|value| (name.clone(), value)));
        words.take(",");
    }
    is_list.then(|| words.expect(")")).transpose()?;
    words.end().map(|()| options)
}

impl Layout {
    fn parse(words: Words<'_>) -> Result<Self> {
        let (mut format, mut has_header, mut forced) = (Format::Text, false, Vec::new());
        let (mut delimiter, mut null, mut quote, mut escape) = (None, None, None, None);
        let mut decode: Option<Decode> = None;
        for (name, value) in options(words)? {
            let refused = || PsqlError::Setting {
                name: name.clone(),
                value: value.clone(),
            };
            let byte = || match *value.as_bytes() {
                [b'\n' | b'\r'] => Err(refused()),
                [byte] => Ok(Some(byte)),
                _ => Err(PsqlError::Unsupported(
                    "a delimiter, quote or escape of several bytes",
                )),
            };
            match (name.as_str(), value.to_lowercase().as_str()) {
                ("format", "text") => format = Format::Text,
                ("format", "csv") => format = Format::Csv,
                ("format", "binary") => format = Format::Binary,
                ("header", _) => has_header = boolean(&value).ok_or_else(refused)?,
                ("delimiter", _) => delimiter = byte()?,
                ("quote", _) => quote = byte()?,
                ("escape", _) => escape = byte()?,
                ("null", _) => null = Some(value),
                ("force_quote" | "force_null" | "force_not_null", _) => forced.push((name, value)),
                ("freeze", _) | ("encoding", "utf8" | "utf-8" | "utf_8") => {}
                ("encoding", "latin1" | "iso-8859-1" | "iso_8859_1") => {
                    decode = Some(encoding_rs::mem::decode_latin1);
                }
                ("encoding", "win1252" | "windows-1252") => {
                    decode = Some(|it| WINDOWS_1252.decode_without_bom_handling(it).0);
                }
                ("format" | "encoding", _) => return Err(refused()),
                _ => return Err(PsqlError::CopyOption(name)),
            }
        }
        let (usual, marker) = if format == Format::Csv {
            (b',', "")
        } else {
            (b'\t', "\\N")
        };
        let (delimiter, quote) = (delimiter.unwrap_or(usual), quote.unwrap_or(b'"'));
        let is_taken = match format {
            Format::Csv => delimiter == quote,
            _ => matches!(delimiter, b'\\' | b'.' | b'a'..=b'z' | b'0'..=b'9'),
        };
        if is_taken {
            return Err(PsqlError::Setting {
                name: "delimiter".to_owned(),
                value: char::from(delimiter).into(),
            });
        }
        let null = null.unwrap_or_else(|| marker.to_owned());
        Ok(Self {
            format,
            has_header,
            decode: decode.filter(|_| format != Format::Binary),
            delimiter,
            null,
            quote,
            escape: escape.unwrap_or(quote),
            forced,
        })
    }

    fn is_forced(&self, option: &str, column: &str) -> bool {
        let mut forced = self.forced.iter();
        forced.any(|(name, chosen)| name == option && (chosen == "*" || chosen == column))
    }

    /// Appends a line of text or CSV. Each cell comes with the name of its column, unless it is part of the header.
    pub(crate) fn write_line<'a>(
        &self,
        cells: impl ExactSizeIterator<Item = (Option<&'a str>, Option<&'a [u8]>)>,
        out: &mut BytesMut,
    ) {
        let is_alone = cells.len() == 1;
        for (at, (column, cell)) in cells.enumerate() {
            out.extend((at > 0).then_some(self.delimiter));
            match (cell, self.format) {
                (None, _) => out.put_slice(self.null.as_bytes()),
                (Some(cell), Format::Csv) => {
                    let is_special =
                        |it: &u8| [self.delimiter, self.quote, b'\n', b'\r'].contains(it);
                    let needs_quotes = cell == self.null.as_bytes()
                        || cell.iter().any(is_special)
                        || (is_alone && cell == b"\\.")
                        || column.is_some_and(|it| self.is_forced("force_quote", it));
                    self.write_csv(cell, needs_quotes, out);
                }
                (Some(cell), _) => cell.iter().for_each(|byte| self.write_escaped(*byte, out)),
            }
        }
        out.put_u8(b'\n');
    }

    fn write_csv(&self, cell: &[u8], needs_quotes: bool, out: &mut BytesMut) {
        if !needs_quotes {
            return out.put_slice(cell);
        }
        out.put_u8(self.quote);
        for byte in cell {
            out.extend(
                [self.quote, self.escape]
                    .contains(byte)
                    .then_some(self.escape),
            );
            out.put_u8(*byte);
        }
        out.put_u8(self.quote);
    }

    fn write_escaped(&self, byte: u8, out: &mut BytesMut) {
        match ESCAPES.iter().find(|it| it.0 == byte) {
            Some((_, letter)) => out.put_slice(&[b'\\', *letter]),
            None if byte == b'\\' || byte == self.delimiter => out.put_slice(&[b'\\', byte]),
            None => out.put_u8(byte),
        }
    }
}
