//! Standard output and standard error. All text leaves through here: clippy refuses the print macros and the streams of `std`.
//!
//! Invariants: a terminal gets control characters as escapes, because any client can put them into a record or a name. A pipe or a file gets
//! the bytes. A write never panics, and a write to standard error never fails.

#![allow(clippy::disallowed_methods, reason = "this module wraps the streams")]

use std::io::{self, BufWriter, IsTerminal, Write};
use std::sync::LazyLock;

pub fn stdout_is_terminal() -> bool {
    static IS_TERMINAL: LazyLock<bool> = LazyLock::new(|| io::stdout().is_terminal());
    *IS_TERMINAL
}

pub fn stderr_is_terminal() -> bool {
    static IS_TERMINAL: LazyLock<bool> = LazyLock::new(|| io::stderr().is_terminal());
    *IS_TERMINAL
}

pub fn stdout() -> Escaping<io::Stdout> {
    Escaping::new(io::stdout(), stdout_is_terminal())
}

/// Other threads wait with their lines until the result is dropped.
pub fn stderr() -> Escaping<Stderr> {
    Escaping::new(Stderr::lock(), stderr_is_terminal())
}

/// Writes a line to standard error.
pub fn note(text: &str) {
    let _ = writeln!(stderr(), "{text}"); // it never fails
}

/// Standard error, without escapes. It ignores errors: there is no place to report them, and a node must outlive the reader of its log.
pub struct Stderr(io::StderrLock<'static>);

impl Stderr {
    pub fn lock() -> Self {
        Self(io::stderr().lock())
    }
}

impl Write for Stderr {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let _ = self.0.write_all(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(()) // it has no buffer
    }
}

/// A writer that can escape control characters, except tabs and the ends of lines. It writes bytes that aren't UTF-8 as `\xff`.
pub struct Escaping<W> {
    out: W,
    pub is_on: bool,
}

impl<W: Write> Escaping<W> {
    pub fn new(out: W, is_on: bool) -> Self {
        Self { out, is_on }
    }

    pub fn buffered(self) -> Escaping<BufWriter<W>> {
        Escaping::new(BufWriter::new(self.out), self.is_on)
    }

    /// The way around the escapes, for our own colours and the user's own layout.
    pub fn verbatim(&mut self) -> &mut W {
        &mut self.out
    }
}

impl<W: Write> Write for Escaping<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self.is_on {
            true => self.out.write_all(escaped(bytes).as_bytes())?,
            false => self.out.write_all(bytes)?,
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

fn escaped(bytes: &[u8]) -> String {
    let mut shown = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        let mut characters = chunk.valid().chars().peekable();
        while let Some(character) = characters.next() {
            match character {
                '\n' | '\t' => shown.push(character),
                '\r' if characters.peek() == Some(&'\n') => shown.push(character),
                other => push_printable(&mut shown, other),
            }
        }
        shown.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    shown
}

/// Makes text safe for one line or one cell: tabs and line breaks are escaped, too.
pub fn printable(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for character in text.chars() {
        push_printable(&mut shown, character);
    }
    shown
}

/// The escapes are those of JSON, so JSON on a terminal stays valid and keeps its meaning.
fn push_printable(shown: &mut String, character: char) {
    match character {
        '\n' => shown.push_str("\\n"),
        '\r' => shown.push_str("\\r"),
        '\t' => shown.push_str("\\t"),
        // C0, DEL and C1. Then Unicode's `Bidi_Control`, and its separators of lines and paragraphs.
        '\0'..='\u{1f}'
        | '\u{7f}'..='\u{9f}'
        | '\u{61c}'
        | '\u{200e}'
        | '\u{200f}'
        | '\u{2028}'..='\u{202e}'
        | '\u{2066}'..='\u{2069}' => {
            let escape = format!("\\u{:04x}", u32::from(character));
            shown.push_str(&escape);
        }
        other => shown.push(other),
    }
}

/// A shell creates the file of `> secret` for all users to read.
pub fn make_stdout_private() {
    use rustix::fs::{FileType, Mode, fchmod, fstat};
    if fstat(io::stdout()).is_ok_and(|it| FileType::from_raw_mode(it.st_mode).is_file()) {
        let _ = fchmod(io::stdout(), Mode::RUSR | Mode::WUSR);
    }
}

/// Warns the user. `--quiet` doesn't hide warnings.
pub fn warn(text: &str) {
    note(&format!("warning: {text}"));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_control_characters_and_broken_bytes_are_escaped() {
        let kept = "größe\t\\ 👩\u{200d}💻 שלום\r\n\n";
        assert_eq!(escaped(kept.as_bytes()), kept);
        assert_eq!(escaped(b"a\rb\x9b\xc2\x9b\xc2"), r"a\rb\x9b\u009b\xc2");
        assert_eq!(printable("a\tb\r\n\x7f"), r"a\tb\r\n\u007f");
    }

    #[test]
    fn escaped_json_keeps_its_meaning() {
        let text: String = ('\0'..='\u{2100}').collect();
        let shown = escaped(serde_json::to_string(&text).unwrap().as_bytes());
        assert!(!shown.contains(char::is_control));
        assert_eq!(serde_json::from_str::<String>(&shown).unwrap(), text);
    }
}
