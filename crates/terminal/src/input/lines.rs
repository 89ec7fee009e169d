//! Splits the input at LF and CR LF, and converts the lines to records. A line may have a key before a separator, and an empty value may be a tombstone.

use std::io::{BufRead, Read};

use mainstem_stdx::text;

use super::InputRecord;
use super::chunks::{InputChunk, SplitError, Take, not_text};
use crate::error::TerminalError;
use crate::options::ProduceOptions;
use crate::spelling::Separator;

pub(super) struct Lines {
    key_separator: Option<Separator>,
    tombstones: bool,
}

impl Lines {
    pub(super) fn new(options: &ProduceOptions) -> Self {
        Self {
            key_separator: options.key_separator.clone(),
            tombstones: options.tombstones,
        }
    }

    pub(super) fn record(&self, line: u64, bytes: Vec<u8>) -> Result<InputRecord, TerminalError> {
        let (key, value) = match &self.key_separator {
            None => (None, bytes),
            Some(Separator(separator)) => {
                let Some(at) = find(&bytes, separator) else {
                    let separator = separator.escape_ascii();
                    return Err(TerminalError::with_hint(
                        format!("line {line} has no \"{separator}\" between key and value"),
                        "leave --key-separator out for lines without keys",
                    ));
                };
                let value = bytes[at + separator.len()..].to_vec();
                let mut key = bytes;
                key.truncate(at);
                (Some(key), value)
            }
        };
        let is_null = |bytes: &Vec<u8>| self.tombstones && bytes.is_empty();
        Ok(InputRecord {
            line,
            key: key.filter(|key| !is_null(key)),
            value: Some(value).filter(|value| !is_null(value)),
            original: None,
        })
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LineContent {
    Text,
    Bytes,
    /// Bytes that cause no warning.
    Raw,
}

/// Stops at a line that is too long, without reading the rest of it. A CR alone is part of its line, which may hold any bytes.
pub(super) fn split(
    mut input: impl BufRead,
    limit: usize,
    content: LineContent,
    take: Take<'_>,
) -> Result<(), SplitError> {
    let with_newline = u64::try_from(limit).unwrap_or(u64::MAX).saturating_add(2);
    for line in 1u64.. {
        let mut bytes = Vec::new();
        let mut bounded = input.by_ref().take(with_newline);
        if bounded.read_until(b'\n', &mut bytes)? == 0 {
            break;
        }
        if bytes.pop_if(|last| *last == b'\n').is_some() {
            bytes.pop_if(|last| *last == b'\r');
        } else if line == 1 && content != LineContent::Raw && bytes.contains(&b'\r') {
            take(InputChunk::Warning(
                "the input has CR but no LF, so it is one record: convert it with tr '\\r' '\\n', or add --raw".to_owned(),
            ));
        }
        if bytes.len() > limit {
            return Err(SplitError::TooLong { line });
        }
        if content == LineContent::Text {
            let checked = text::utf8(&bytes, line);
            checked.map_err(|error| {
                not_text(error).or_else("to send the bytes as they are, add --raw")
            })?;
        }
        if !take(InputChunk::Line { line, bytes }) {
            break;
        }
    }
    Ok(())
}

fn find(line: &[u8], wanted: &[u8]) -> Option<usize> {
    line.windows(wanted.len())
        .position(|window| window == wanted)
}
