//! Output: tables on a terminal, tab-separated lines in a pipe, JSON on request.

mod table;

#[cfg(feature = "products")]
pub(crate) use table::{aligned, heading};

use std::io::{self, Write};

use mainstem_terminal::streams::{note, stdout, stdout_is_terminal};
use serde_json::Value;

use crate::cli::Global;
pub(crate) use mainstem_terminal::streams::warn;
pub(crate) use mainstem_terminal::words::{counted, thousands};

/// Smaller widths are ignored: a pseudo terminal reports 0 until its size is set.
const WIDTH_MIN: usize = 40;
const WIDTH_DEFAULT: usize = 80;

/// A column: its heading on a terminal, its key in JSON, and whether it has numbers. Without a heading, it's hidden on a terminal.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Column(
    pub(crate) &'static str,
    pub(crate) &'static str,
    pub(crate) bool,
);

/// A size: `3.4 MiB` on a terminal, otherwise the number of bytes.
pub(crate) fn bytes(global: &Global, count: i64) -> Value {
    if global.json || !stdout_is_terminal() {
        return Value::from(count);
    }
    let count = u64::try_from(count).unwrap_or(0);
    Value::from(indicatif::HumanBytes(count).to_string())
}

fn plain(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Null => String::new(),
        Value::Array(items) => items.iter().map(plain).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}

/// Prints rows as a table, as tab-separated lines, or as JSON.
pub(crate) fn rows(global: &Global, columns: &[Column], rows: &[Vec<Value>]) -> io::Result<()> {
    let mut out = stdout();
    if global.json {
        for row in rows {
            let object: serde_json::Map<String, Value> = columns
                .iter()
                .zip(row)
                .map(|(column, value)| (column.1.to_owned(), value.clone()))
                .collect();
            writeln!(out, "{}", Value::Object(object))?;
        }
        return Ok(());
    }
    if !stdout_is_terminal() {
        for row in rows {
            writeln!(
                out,
                "{}",
                row.iter().map(plain).collect::<Vec<_>>().join("\t")
            )?;
        }
        return Ok(());
    }
    if rows.is_empty() {
        return Ok(()); // the command has printed a message instead
    }
    writeln!(out, "{}", table::drawn(columns, rows, width()))
}

/// The width of the terminal.
pub(crate) fn width() -> usize {
    let size = rustix::termios::tcgetwinsize(stdout().verbatim());
    size.ok()
        .map(|size| usize::from(size.ws_col))
        .filter(|width| *width >= WIDTH_MIN)
        .unwrap_or(WIDTH_DEFAULT)
}

/// Breaks text into lines of at most this width. Longer words aren't broken.
pub(crate) fn wrapped(text: &str, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.chars().count() + 1 + word.chars().count() <= width => {
                line.push(' ');
                line.push_str(word);
            }
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

/// Writes data. If the reader has closed the pipe, the command ends without a message.
pub(crate) fn print(text: &str) -> Result<(), crate::failure::Failure> {
    let mut out = stdout();
    let written = out.write_all(text.as_bytes()).and_then(|()| out.flush());
    written.map_err(crate::failure::Failure::system)
}

/// Prints a line of the demo. It continues without a reader, because its exit code is the result.
#[cfg(feature = "products")]
pub(crate) fn narrate(text: &str) {
    let written = writeln!(stdout(), "{text}");
    if let Err(error) = written
        && error.kind() != io::ErrorKind::BrokenPipe
    {
        warn(&format!("the output can't be written: {error}"));
    }
}

/// Prints a message that isn't data, unless `--quiet` is given.
pub(crate) fn say(global: &Global, text: &str) {
    if !global.quiet {
        note(&crate::paste::for_user(global, text));
    }
}

#[cfg(test)]
mod tests {
    //! Checks the format of numbers and text.

    use super::*;

    #[test]
    fn text_breaks_between_words() {
        assert_eq!(wrapped("one two  three", 7), ["one two", "three"]);
        assert_eq!(wrapped("unbreakable a", 5), ["unbreakable", "a"]);
    }
}
