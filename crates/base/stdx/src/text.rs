//! Text as editors save it: with a byte-order mark, in UTF-16, or with any kind of line end.
//!
//! Invariant: an encoding is read correctly or refused by its name. A setting that is misread would be ignored without a word.

use std::{fmt, io};

pub(crate) const MARK: char = '\u{feff}';

/// Why bytes can't be read as text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EncodingError {
    NotUtf8 { line: usize },
    DamagedUtf16,
    UnmarkedUtf16,
    Utf32,
}

impl fmt::Display for EncodingError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotUtf8 { line } => write!(out, "line {line} isn't UTF-8"),
            Self::DamagedUtf16 => out.write_str("the text is damaged UTF-16"),
            Self::UnmarkedUtf16 => out.write_str("the text is UTF-16 without a byte-order mark"),
            Self::Utf32 => out.write_str("the text is UTF-32"),
        }?;
        out.write_str("; save the file as UTF-8")
    }
}

impl std::error::Error for EncodingError {}

impl From<EncodingError> for io::Error {
    fn from(error: EncodingError) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

/// Reads UTF-8, or UTF-16 with a byte-order mark. The text comes without the mark.
pub fn decode(bytes: &[u8]) -> Result<String, EncodingError> {
    let text = match bytes {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => Err(EncodingError::Utf32),
        [1..=0xff, 0, 0, 0, ..] | [0, 0, 0, 1..=0xff, ..] => Err(EncodingError::Utf32),
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes),
        // With only ASCII characters, this is valid UTF-8, too.
        [1..=0xff, 0, _, 0, ..] | [0, 1..=0xff, 0, _, ..] => Err(EncodingError::UnmarkedUtf16),
        _ => String::from_utf8(bytes.to_vec()).map_err(|error| {
            let valid = bytes.iter().take(error.utf8_error().valid_up_to());
            let line = valid.filter(|byte| **byte == b'\n').count() + 1;
            EncodingError::NotUtf8 { line }
        }),
    }?;
    Ok(match text.starts_with(MARK) {
        true => text.trim_start_matches(MARK).to_owned(),
        false => text,
    })
}

/// Reads to the end, and decodes.
pub fn read(mut input: impl io::Read) -> io::Result<String> {
    let mut bytes = Vec::new();
    input.read_to_end(&mut bytes)?;
    Ok(decode(&bytes)?)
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

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, EncodingError> {
    let (pairs, []) = bytes.as_chunks() else {
        return Err(EncodingError::DamagedUtf16);
    };
    let characters = char::decode_utf16(pairs.iter().copied().map(unit));
    let text: Result<String, _> = characters.collect();
    text.map_err(|_| EncodingError::DamagedUtf16)
}

#[cfg(test)]
mod tests {
    use super::EncodingError::{DamagedUtf16, NotUtf8, UnmarkedUtf16, Utf32};
    use super::{decode, lines};

    #[test]
    fn an_encoding_is_read_or_named() {
        let cases: [(&[u8], _); 13] = [
            (b"", Ok("")),
            (b"a\xc3\xa4", Ok("aä")),
            (b"\xef\xbb\xbfa", Ok("a")),
            (b"\xef\xbb\xbf\xef\xbb\xbfa", Ok("a")),
            (b"\xff\xfea\0\x3d\xd8\x00\xde", Ok("a😀")),
            (b"\xfe\xff\0a\0\xe4", Ok("aä")),
            (b"\xff\xfea\0b", Err(DamagedUtf16)),
            (b"\xff\xfea\0\x3d\xd8", Err(DamagedUtf16)),
            (b"a\0b\0", Err(UnmarkedUtf16)),
            (b"\0a\0b", Err(UnmarkedUtf16)),
            (b"\xff\xfe\0\0a\0\0\0", Err(Utf32)),
            (b"a\0\0\0", Err(Utf32)),
            (b"a\n\xe4", Err(NotUtf8 { line: 2 })),
        ];
        for (bytes, expected) in cases {
            assert_eq!(decode(bytes), expected.map(str::to_owned), "{bytes:?}");
        }
    }

    #[test]
    fn every_line_end_counts_once() {
        let found: Vec<_> = lines("a\nb\r\nc\r\r\n\u{feff}d\r").collect();
        assert_eq!(found, ["a", "b", "c", "", "d"]);
    }
}
