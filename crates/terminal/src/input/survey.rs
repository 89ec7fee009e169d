//! Decides the type of a CSV column from its first cells, and says why a column that looks like numbers is text.

use std::collections::BTreeSet;

use mainstem_stdx::cell::{is_digits, is_marker};

use super::chunks::spelled;
use super::numbers::{DecimalMark, Notation, is_any_number};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Number(Notation),
    Text,
    /// Text, because the column has had no value so far.
    Unseen,
}

/// What keeps a column from being numbers.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum NonNumericValue<'a> {
    Markers(BTreeSet<&'a str>),
    Cell { line: u64, cell: &'a str },
}

/// `cells` are the trimmed cells that aren't null, with their lines. If they are numbers with each of `marks`, the column's mark stays open.
pub(super) fn survey<'a>(
    cells: &[(u64, &'a str)],
    marks: &[DecimalMark],
) -> (Kind, Option<NonNumericValue<'a>>) {
    let (markers, values): (Vec<&str>, Vec<&str>) =
        cells.iter().map(|it| it.1).partition(|it| is_marker(it));
    if values.is_empty() {
        return (Kind::Unseen, None);
    }
    let mut readings = marks.iter().filter_map(|it| Notation::of(&values, *it));
    if let Some(mut notation) = readings.next() {
        // SQL reads plain numbers among markers by itself.
        if !markers.is_empty() && !notation.is_formatted {
            let markers = NonNumericValue::Markers(markers.into_iter().collect());
            return (Kind::Text, Some(markers));
        }
        notation.mark = notation.mark.filter(|_| readings.next().is_none());
        return (Kind::Number(notation), None);
    }
    let is_other = |it: &&(u64, &str)| !is_marker(it.1) && !is_any_number(it.1, marks);
    let others = Vec::from_iter(cells.iter().filter(is_other));
    // Digits with a leading zero, or too many of them, are identifiers.
    if others.len() * 2 > values.len() || others.iter().any(|it| is_digits(it.1)) {
        return (Kind::Text, None);
    }
    // Without another cell, the numbers have several notations. The first cell that ends the last of them is named.
    let counts = Vec::from_iter(1..=values.len());
    let fitting = counts.partition_point(|count| {
        let mut readings = marks.iter().map(|it| Notation::of(&values[..*count], *it));
        readings.any(|it| it.is_some())
    });
    let mut numbers = cells.iter().filter(|it| !is_marker(it.1));
    let blocker = others.first().copied().or_else(|| numbers.nth(fitting));
    let blocker = blocker.map(|&(line, cell)| NonNumericValue::Cell { line, cell });
    (Kind::Text, blocker)
}

/// True for numbers such as the versions `1.2` and `1.10`, which only their spelling tells apart from others.
pub(super) fn are_codes(cells: &[(u64, &str)]) -> bool {
    let fractions = cells.iter().filter_map(|it| Some(it.1.split_once('.')?.1));
    let lengths = BTreeSet::from_iter(fractions.clone().map(str::len));
    lengths.len() > 1
        && fractions
            .into_iter()
            .any(|it| it.len() > 1 && it.ends_with('0'))
}

impl NonNumericValue<'_> {
    /// The warning for the columns with this blocker.
    pub(super) fn warning(&self, names: &[&str]) -> String {
        let quoted = |texts: Vec<&str>| {
            Vec::from_iter(texts.iter().map(|text| format!("{text:?}"))).join(", ")
        };
        let list = quoted(names.to_vec());
        let (subject, result) = match names {
            [_] => (format!("column {list} holds"), "so it is text"),
            _ => (format!("columns {list} hold"), "so they are text"),
        };
        let text = Vec::from_iter(names.iter().map(|name| option("--text", name))).join(" ");
        match self {
            Self::Markers(markers) => {
                let options = markers.iter().map(|marker| option("--null", marker));
                let (found, options) = (
                    quoted(Vec::from_iter(markers.iter().copied())),
                    Vec::from_iter(options).join(" "),
                );
                format!("{subject} numbers except {found}, {result}: add {options}")
            }
            Self::Cell { line, cell } => {
                format!(
                    "{subject} numbers, but line {line} has {}, {result}: correct such cells, or add {text}",
                    shown(cell)
                )
            }
        }
    }
}

/// A warning if the rows of a table with one column all seem to have another delimiter.
pub(super) fn missed_delimiter(name: &str, rows: &[&str]) -> Option<String> {
    let count = |text: &str, delimiter| text.bytes().filter(|byte| *byte == delimiter).count();
    let delimiter = b";\t|^~:\x01\x1f ".iter().copied().find(|&delimiter| {
        let first = rows.first().map_or(0, |row| count(row, delimiter));
        let is_likely = match delimiter {
            // The header would have had these, so the first line is a title.
            b';' | b'\t' | b'|' => rows.len() > 1,
            b' ' => first > 1 && count(name, delimiter) == first,
            _ => count(name, delimiter) == first,
        };
        first > 0 && is_likely && rows.iter().all(|row| count(row, delimiter) == first)
    })?;
    let delimiter = spelled(delimiter);
    Some(format!(
        "the only column is {}, but every row has {delimiter}: add --delimiter {delimiter}, and --skip-lines N if the header comes later",
        shown(name)
    ))
}

/// An option as a shell takes it.
pub(super) fn option(name: &str, value: &str) -> String {
    let is_plain = |letter: char| letter.is_alphanumeric() || "_/.".contains(letter);
    match value {
        _ if value.starts_with('-') => format!("{name}='{value}'"),
        _ if !value.is_empty() && value.chars().all(is_plain) => format!("{name} {value}"),
        _ => format!("{name} '{}'", value.replace('\'', "'\\''")),
    }
}

/// The start of a cell, in quotes.
pub(super) fn shown(cell: &str) -> String {
    format!("{:?}", String::from_iter(cell.chars().take(40)))
}
