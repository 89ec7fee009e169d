//! Turns the bytes of users' files into text. They are UTF-8, unless a byte-order mark or the user names another encoding.
//!
//! Invariant: nothing is guessed, and no character is replaced. A setting that is misread would be ignored without a word.

mod binary;
mod transcoder;

use std::fmt;
use std::io::{self, Read};

pub use binary::Binary;
pub use encoding_rs::{Encoding, UTF_8};
pub use transcoder::Transcoder;

/// The byte-order mark.
pub const MARK: char = '\u{feff}';
/// The first bytes of a file that decide on its format.
pub const START_BYTES: usize = 4_096;

/// Why bytes can't be read as text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EncodingError {
    NotUtf8 {
        line: u64,
    },
    /// See [`Transcoder`].
    Invalid {
        line: u64,
        encoding: &'static Encoding,
    },
    /// Text has none. ASCII that was saved as UTF-16 or UTF-32 is valid UTF-8, so only this rule rejects it.
    NulCharacter {
        line: u64,
    },
    Binary(Binary),
}

impl EncodingError {
    /// The cause of a failed read of a [`Transcoder`], unless its input has failed.
    pub fn of(error: &io::Error) -> Option<Self> {
        error.get_ref()?.downcast_ref().copied()
    }

    /// What is wrong, without a remedy.
    pub fn cause(&self) -> String {
        match self {
            Self::NotUtf8 { line } => format!("line {line} isn't UTF-8"),
            Self::Invalid { line, encoding } => format!("line {line} isn't {}", encoding.name()),
            Self::NulCharacter { line } => {
                format!("line {line} has a NUL character, as misread UTF-16 and UTF-32 do")
            }
            Self::Binary(format) => format!("the file is {format}"),
        }
    }
}

impl fmt::Display for EncodingError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ending = match self {
            Self::Binary(Binary::Table(_) | Binary::Document(_)) => ", not text",
            Self::Binary(_) => "; unpack it first",
            _ => "; save the file as UTF-8",
        };
        write!(out, "{}{ending}", self.cause())
    }
}

impl std::error::Error for EncodingError {}

impl From<EncodingError> for io::Error {
    fn from(error: EncodingError) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

/// The encoding of a file that starts with these bytes, and the bytes after its byte-order mark. Without a mark, it is `named`.
pub fn encoding<'a>(
    start: &'a [u8],
    named: &'static Encoding,
) -> Result<(&'static Encoding, &'a [u8]), EncodingError> {
    if let Some(format) = Binary::of(&start[..start.len().min(START_BYTES)]) {
        return Err(EncodingError::Binary(format));
    }
    let (encoding, mark_bytes) = Encoding::for_bom(start).unwrap_or((named, 0));
    Ok((encoding, &start[mark_bytes..]))
}

/// Reads UTF-8, or UTF-16 with a byte-order mark. The text comes without the mark.
pub fn decode(bytes: &[u8]) -> Result<String, EncodingError> {
    let (encoding, rest) = encoding(bytes, UTF_8)?;
    let text = match encoding == UTF_8 {
        true => utf8(rest, 1)?.to_owned(),
        false => io::read_to_string(Transcoder::new(rest, encoding))
            .map_err(|error| EncodingError::of(&error).expect("a slice can be read"))?,
    };
    Ok(text.trim_start_matches(MARK).to_owned())
}

/// Checks that bytes are text in UTF-8. They start in the line `first_line` of their file.
pub fn utf8(bytes: &[u8], first_line: u64) -> Result<&str, EncodingError> {
    let line_at = |offset| first_line + line_ends(&bytes[..offset]);
    if let Some(offset) = memchr::memchr(0, bytes) {
        let line = line_at(offset);
        return Err(EncodingError::NulCharacter { line });
    }
    str::from_utf8(bytes).map_err(|error| EncodingError::NotUtf8 {
        line: line_at(error.valid_up_to()),
    })
}

/// Counts LF, CR and CR LF.
pub fn line_ends(bytes: &[u8]) -> u64 {
    let ends = memchr::memchr2_iter(b'\n', b'\r', bytes);
    ends.filter(|at| !bytes[*at..].starts_with(b"\r\n")).count() as u64
}

/// Reads to the end, and decodes.
pub fn read(mut input: impl Read) -> io::Result<String> {
    let mut bytes = Vec::new();
    input.read_to_end(&mut bytes)?;
    Ok(decode(&bytes)?)
}

/// Two lower-case hexadecimal digits for each byte.
pub fn hex(bytes: &[u8]) -> String {
    let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    digits
        .map(|digit| char::from(b"0123456789abcdef"[usize::from(digit)]))
        .collect()
}

/// The longest start of a text that has at most `bytes_max` bytes.
pub fn truncated(text: &str, bytes_max: usize) -> &str {
    &text[..text.floor_char_boundary(bytes_max)]
}

/// Like [`str::lines`], but CR alone ends a line, too. Files that were joined with `cat` have marks at the start of later lines.
pub fn lines(text: &str) -> impl Iterator<Item = &str> {
    let mut rest = text;
    std::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        let (line, end) = rest.split_at(rest.find(['\r', '\n']).unwrap_or(rest.len()));
        rest = end.strip_prefix("\r\n").or(end.get(1..)).unwrap_or("");
        Some(line.trim_start_matches(MARK))
    })
}

#[cfg(test)]
mod tests;
