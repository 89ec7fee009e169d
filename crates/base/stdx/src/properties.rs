//! Reads properties files like `java.util.Properties`: a backslash continues a line, `=`, `:` or whitespace ends a name, and there are escapes.
//!
//! Unlike Java, it skips byte-order marks, and reads UTF-8 and UTF-16.

use std::iter::Peekable;
use std::str::Chars;

use crate::text::{self, EncodingError, MARK};

/// What becomes of a backslash that starts no escape, as in `\d`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stray {
    Dropped,
    Kept,
}

/// The text of a file. Java writes Latin-1, so that is the encoding of a file that has no other.
pub fn decode(bytes: &[u8]) -> Result<String, EncodingError> {
    match text::decode(bytes) {
        Err(EncodingError::NotUtf8 { .. }) => {
            let latin1: String = bytes.iter().copied().map(char::from).collect();
            Ok(latin1.replace("\u{ef}\u{bb}\u{bf}", MARK.encode_utf8(&mut [0; 3])))
        }
        decoded => decoded,
    }
}

/// The names and values in the text of a properties file, such as that of a client. Values keep the spaces at their end.
pub fn read(text: &str) -> impl Iterator<Item = (String, String)> {
    lines(text).map(|(_, line)| name_and_value(&line))
}

/// The logical lines without comments and empty lines, each with the number of its first line.
pub fn lines(text: &str) -> impl Iterator<Item = (usize, String)> {
    let mut lines = text::lines(text).map(str::trim_start).enumerate();
    std::iter::from_fn(move || {
        let is_empty = |line: &str| ["", "\\"].contains(&line) || line.starts_with(['#', '!']);
        let (at, mut line) = lines.find(|(_, line)| !is_empty(line))?;
        let mut whole = String::new();
        // An even number of backslashes are escaped backslashes.
        while line.chars().rev().take_while(|&at| at == '\\').count() % 2 == 1 {
            whole.push_str(&line[..line.len() - 1]);
            line = lines.next().map_or("", |(_, next)| next);
        }
        Some((at + 1, whole + line))
    })
}

/// Splits a logical line into name and value: `a=b`, `a: b`, `a b`. Both may be empty.
pub fn name_and_value(line: &str) -> (String, String) {
    split(line, Stray::Dropped)
}

/// Like [`name_and_value`], for values that may be regular expressions: `\d` stays `\d`, where Java reads `d`.
pub fn name_and_pattern(line: &str) -> (String, String) {
    split(line, Stray::Kept)
}

fn split(line: &str, stray: Stray) -> (String, String) {
    let mut rest = line.chars().peekable();
    let ends_name = |at: char| at == '=' || at == ':' || at.is_ascii_whitespace();
    let name = unescaped(&mut rest, ends_name, stray);
    let blank = |at: &char| at.is_ascii_whitespace();
    while rest.next_if(blank).is_some() {}
    if rest.next_if(|at| matches!(at, '=' | ':')).is_some() {
        while rest.next_if(blank).is_some() {}
    }
    (name, unescaped(&mut rest, |_| false, stray))
}

/// Reads up to the first character that ends the text, but doesn't consume it. An escaped character doesn't end the text.
fn unescaped(rest: &mut Peekable<Chars<'_>>, ends: impl Fn(char) -> bool, stray: Stray) -> String {
    // Two escapes in a row may be the halves of one character.
    let mut units = Vec::new();
    while let Some(next) = rest.next_if(|at| !ends(*at)) {
        let letter = match (next == '\\').then(|| rest.next()) {
            None => next,
            Some(Some('t')) => '\t',
            Some(Some('n')) => '\n',
            Some(Some('r')) => '\r',
            Some(Some('f')) => '\u{c}',
            Some(Some('u')) if stray == Stray::Dropped || starts_with_code_unit(rest) => {
                units.push(code_unit(rest));
                continue;
            }
            Some(Some(other)) => {
                if stray == Stray::Kept && !"\\=:#! ".contains(other) {
                    units.push(u16::from(b'\\'));
                }
                other
            }
            Some(None) => break,
        };
        units.extend_from_slice(letter.encode_utf16(&mut [0; 2]));
    }
    String::from_utf16_lossy(&units)
}

fn starts_with_code_unit(rest: &Peekable<Chars<'_>>) -> bool {
    rest.clone().take(4).filter(char::is_ascii_hexdigit).count() == 4
}

/// Reads up to four hexadecimal digits.
fn code_unit(rest: &mut Peekable<Chars<'_>>) -> u16 {
    let digits = std::iter::from_fn(|| rest.next_if(char::is_ascii_hexdigit));
    u16::from_str_radix(&digits.take(4).collect::<String>(), 16).unwrap_or(0)
}

#[cfg(test)]
mod tests;
