//! Reads properties files like `java.util.Properties`: a backslash continues a line, `=`, `:` or whitespace ends a name, and there are escapes.

use std::iter::Peekable;
use std::str::Chars;

/// The names and values in the text of a properties file, such as that of a client. Values keep the spaces at their end.
pub fn read(text: &str) -> impl Iterator<Item = (String, String)> {
    lines(text).map(|(_, line)| name_and_value(&line))
}

/// The logical lines without comments and empty lines, each with the number of its first line.
pub fn lines(text: &str) -> impl Iterator<Item = (usize, String)> {
    let mut lines = text.lines().enumerate();
    std::iter::from_fn(move || {
        loop {
            let (at, line) = lines.next()?;
            let line = line.trim_start();
            if line.is_empty() || line.starts_with(['#', '!']) {
                continue;
            }
            let mut whole = line.to_owned();
            // An even number of backslashes are escaped backslashes.
            while whole.chars().rev().take_while(|&at| at == '\\').count() % 2 == 1 {
                whole.pop();
                match lines.next() {
                    Some((_, next)) => whole.push_str(next.trim_start()),
                    None => break,
                }
            }
            return Some((at + 1, whole));
        }
    })
}

/// Splits a logical line into name and value: `a=b`, `a: b`, `a b`. Both may be empty.
pub fn name_and_value(line: &str) -> (String, String) {
    let mut rest = line.chars().peekable();
    let ends_name = |at: char| at == '=' || at == ':' || at.is_ascii_whitespace();
    let name = unescaped(&mut rest, ends_name);
    let blank = |at: &char| at.is_ascii_whitespace();
    while rest.next_if(blank).is_some() {}
    if rest.next_if(|at| matches!(at, '=' | ':')).is_some() {
        while rest.next_if(blank).is_some() {}
    }
    (name, unescaped(&mut rest, |_| false))
}

/// Reads up to the first character that ends the text, but doesn't consume it. An escaped character doesn't end the text.
fn unescaped(rest: &mut Peekable<Chars<'_>>, ends: impl Fn(char) -> bool) -> String {
    // Two escapes in a row may be the halves of one character.
    let mut units = Vec::new();
    while let Some(next) = rest.next_if(|at| !ends(*at)) {
        let letter = match (next == '\\').then(|| rest.next()) {
            None => next,
            Some(Some('t')) => '\t',
            Some(Some('n')) => '\n',
            Some(Some('r')) => '\r',
            Some(Some('f')) => '\u{c}',
            Some(Some('u')) => {
                units.push(code_unit(rest));
                continue;
            }
            Some(Some(other)) => other,
            Some(None) => break,
        };
        units.extend_from_slice(letter.encode_utf16(&mut [0; 2]));
    }
    String::from_utf16_lossy(&units)
}

/// Reads up to four hexadecimal digits.
fn code_unit(rest: &mut Peekable<Chars<'_>>) -> u16 {
    let digits = std::iter::from_fn(|| rest.next_if(char::is_ascii_hexdigit));
    u16::from_str_radix(&digits.take(4).collect::<String>(), 16).unwrap_or(0)
}
