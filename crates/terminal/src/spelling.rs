//! Parses options for bytes, offsets and the layout of records, such as `\t`, `-5` and `%k: %s\n`.
//!
//! The syntax is that of kcat, so that its users can keep their habits.

use std::io::{self, Write};

use mainstem_client::Record;
use mainstem_stdx::text::Encoding;

use crate::streams::Escaping;

/// Bytes that are given as text with escapes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Separator(pub Vec<u8>);

/// Parses the text between two parts of a record, such as `:`, `\t` or `\x1f`.
pub fn separator(text: &str) -> Result<Separator, String> {
    match unescaped(text)? {
        bytes if bytes.is_empty() => Err("it is empty; write for example : or \\t".to_owned()),
        bytes => Ok(Separator(bytes)),
    }
}

/// Parses the character between the cells of a CSV row, such as `;` or `\t`.
pub fn delimiter(text: &str) -> Result<u8, String> {
    match unescaped(text)?[..] {
        [byte] if byte.is_ascii() && !b"\"\r\n".contains(&byte) => Ok(byte),
        _ => Err(
            "write one ASCII character that is no quote or line end, such as ';' or '\\t'"
                .to_owned(),
        ),
    }
}

/// The standard's "replacement" labels, such as `iso-2022-kr`, decode nothing.
pub(crate) fn encoding(label: &str) -> Result<&'static Encoding, &'static str> {
    Encoding::for_label_no_replacement(label.as_bytes()).ok_or(
        "write a label of the WHATWG Encoding Standard, such as windows-1252, iso-8859-2, shift_jis, gbk or utf-16le",
    )
}

/// Replaces `\t`, `\n`, `\r`, `\0`, `\\` and `\xNN` by the bytes that they stand for.
fn unescaped(text: &str) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('\\') {
        bytes.extend_from_slice(before.as_bytes());
        let mut characters = after.chars();
        let escape = characters.next();
        rest = characters.as_str();
        bytes.push(match escape {
            Some('t') => b'\t',
            Some('n') => b'\n',
            Some('r') => b'\r',
            Some('0') => 0,
            Some('\\') => b'\\',
            Some('x') => {
                let digits = rest.get(..2).unwrap_or_default();
                let is_hex = digits.len() == 2 && digits.bytes().all(|at| at.is_ascii_hexdigit());
                let byte = u8::from_str_radix(digits, 16).ok().filter(|_| is_hex);
                rest = rest.get(2..).unwrap_or_default();
                byte.ok_or("\\x needs two hexadecimal digits, for example \\x1f")?
            }
            other => {
                let other = other.map(String::from).unwrap_or_default();
                return Err(format!(
                    "\\{other} is not an escape; write \\t, \\n, \\r, \\0, \\xNN, or \\\\ for a backslash"
                ));
            }
        });
    }
    bytes.extend_from_slice(rest.as_bytes());
    Ok(bytes)
}

/// Where to start reading a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StartPosition {
    /// At the first record that still exists.
    Beginning,
    /// After the last record.
    End,
    /// At this offset.
    At(i64),
    /// At this distance before the end.
    Last(i64),
}

/// Reads `beginning`, `end`, `42` or `-5`.
pub fn place(text: &str) -> Result<StartPosition, String> {
    let number = text.parse::<i64>().ok();
    match (text, number) {
        ("beginning" | "earliest", _) => Ok(StartPosition::Beginning),
        ("end" | "latest", _) => Ok(StartPosition::End),
        (_, Some(offset)) if text.starts_with('-') => {
            Ok(StartPosition::Last(offset.saturating_neg()))
        }
        (_, Some(offset)) => Ok(StartPosition::At(offset)),
        _ => {
            Err("write an offset, -5 for the last 5 of each partition, beginning or end".to_owned())
        }
    }
}

/// Reads `name=value`, or `name` for a header without a value.
pub fn header(text: &str) -> Result<(String, Option<String>), String> {
    let (name, value) = match text.split_once('=') {
        Some((name, value)) => (name, Some(value.to_owned())),
        None => (text, None),
    };
    if name.is_empty() {
        return Err("it has no name; write NAME=VALUE".to_owned());
    }
    Ok((name.to_owned(), value))
}

/// A part of a layout.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Field {
    Topic,
    Partition,
    Offset,
    Timestamp,
    Headers,
    Key,
    KeyLength,
    Value,
    ValueLength,
    /// As four bytes, big-endian.
    ValueLengthBinary,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Part {
    Text(Vec<u8>),
    Field(Field),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordLayout(Vec<Part>);

/// Reads `%t %p %o %k %s\n`.
pub fn layout(text: &str) -> Result<RecordLayout, String> {
    let mut parts = Vec::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('%') {
        let mut characters = after.chars();
        let field = match characters.next() {
            Some('t') => Field::Topic,
            Some('p') => Field::Partition,
            Some('o') => Field::Offset,
            Some('T') => Field::Timestamp,
            Some('h') => Field::Headers,
            Some('k') => Field::Key,
            Some('K') => Field::KeyLength,
            Some('s') => Field::Value,
            Some('S') => Field::ValueLength,
            Some('R') => Field::ValueLengthBinary,
            Some('%') => {
                parts.push(Part::Text(unescaped(before)?));
                parts.push(Part::Text(b"%".to_vec()));
                rest = characters.as_str();
                continue;
            }
            other => {
                let other = other.map(String::from).unwrap_or_default();
                return Err(format!(
                    "%{other} is not a field; write %t, %p, %o, %T, %h, %k, %K, %s, %S, or %% for a percent sign"
                ));
            }
        };
        parts.push(Part::Text(unescaped(before)?));
        parts.push(Part::Field(field));
        rest = characters.as_str();
    }
    if !parts.iter().any(|part| matches!(part, Part::Field(_))) {
        return Err(
            "it names no field; write for example '%k %s\\n' (for JSON: --json)".to_owned(),
        );
    }
    parts.push(Part::Text(unescaped(rest)?));
    parts.retain(|part| *part != Part::Text(Vec::new()));
    Ok(RecordLayout(parts))
}

/// Reads `--duration`: a time in whole seconds.
pub fn seconds(text: &str) -> Result<u64, String> {
    let time = mainstem_client::when::duration(text)?;
    match time.as_secs() {
        seconds if seconds > 0 && time.subsec_nanos() == 0 => Ok(seconds),
        _ => Err("it needs whole seconds, at least one; write for example 30s or 10m".to_owned()),
    }
}

impl RecordLayout {
    /// A line for each record: its value, after its key if there is a separator.
    pub fn lines(key_separator: Option<&Separator>) -> Self {
        let mut parts = Vec::new();
        if let Some(Separator(separator)) = key_separator {
            parts.push(Part::Field(Field::Key));
            parts.push(Part::Text(separator.clone()));
        }
        parts.push(Part::Field(Field::Value));
        parts.push(Part::Text(b"\n".to_vec()));
        Self(parts)
    }

    /// Prints a record. A null key or value is printed as `null`.
    pub fn write(
        &self,
        out: &mut Escaping<impl Write>,
        record: &Record,
        null: &[u8],
    ) -> io::Result<()> {
        let (key, value) = (record.key.as_deref(), record.value.as_deref());
        // Java's and kcat's length of null.
        let length = |bytes: Option<&[u8]>| {
            bytes.map_or(-1, |bytes| i64::try_from(bytes.len()).unwrap_or(i64::MAX))
        };
        for part in &self.0 {
            let field = match part {
                Part::Text(text) => {
                    out.verbatim().write_all(text)?;
                    continue;
                }
                Part::Field(field) => field,
            };
            match field {
                Field::Topic => out.write_all(record.topic.as_str().as_bytes())?,
                Field::Partition => write!(out, "{}", record.partition)?,
                Field::Offset => write!(out, "{}", record.offset)?,
                Field::Timestamp => write!(out, "{}", record.timestamp)?,
                Field::Headers => write_headers(out, record)?,
                Field::Key => out.write_all(key.unwrap_or(null))?,
                Field::KeyLength => write!(out, "{}", length(key))?,
                Field::Value => out.write_all(value.unwrap_or(null))?,
                Field::ValueLength => write!(out, "{}", length(value))?,
                Field::ValueLengthBinary => {
                    let length = i32::try_from(length(value)).unwrap_or(i32::MAX);
                    out.write_all(&length.to_be_bytes())?;
                }
            }
        }
        Ok(())
    }
}

/// `a=1,b=NULL`, as kcat prints headers.
fn write_headers(out: &mut impl Write, record: &Record) -> io::Result<()> {
    for (at, (name, value)) in record.headers.iter().enumerate() {
        if at > 0 {
            out.write_all(b",")?;
        }
        out.write_all(name)?;
        out.write_all(b"=")?;
        out.write_all(value.as_deref().unwrap_or(b"NULL"))?;
    }
    Ok(())
}

/// How many nodes a command starts. An even number would survive no more deaths than the odd one below it.
pub fn node_count(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(count @ (1 | 3 | 5)) => Ok(count),
        _ => Err("expected 1, 3 or 5".to_owned()),
    }
}

#[cfg(test)]
mod tests;
