//! Decides the type of a CSV column from its first cells, and says why a column that looks like numbers is text.

use std::collections::BTreeSet;

use mainstem_stdx::cell::{is_digits, is_long_integer, is_marker};

use super::chunks::spelled;
use super::numbers::number;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Number,
    Text,
    /// Text, because the column has had no value so far.
    Unseen,
}

/// What keeps a column from being numbers.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum NonNumericValue<'a> {
    Markers(BTreeSet<&'a str>),
    DecimalComma(&'a str),
    /// All its text is numbers as a spreadsheet shows them.
    Formatted(&'a str),
    Cell {
        line: u64,
        cell: &'a str,
    },
}

/// `cells` are the trimmed cells that aren't null, with their lines.
pub(super) fn survey<'a>(
    cells: impl Iterator<Item = (u64, &'a str)>,
    has_decimal_comma: bool,
) -> (Kind, Option<NonNumericValue<'a>>) {
    let (mut numbers, mut markers, mut others) = (0, BTreeSet::new(), Vec::new());
    for (line, cell) in cells {
        match number(cell, has_decimal_comma) {
            Some(number) if !is_long_integer(&number) => numbers += 1,
            None if is_marker(cell) => _ = markers.insert(cell),
            _ => others.push((line, cell)),
        }
    }
    let Some(&(line, cell)) = others.first() else {
        return match numbers {
            0 => (Kind::Unseen, None),
            _ if markers.is_empty() => (Kind::Number, None),
            _ => (Kind::Text, Some(NonNumericValue::Markers(markers))),
        };
    };
    let has_comma = |cell: &str| cell.contains(',') && number(cell, true).is_some();
    // 1,234 may as well have a thousands separator.
    let is_clear = |cell: &str| cell.rsplit(',').next().is_some_and(|rest| rest.len() != 3);
    let clear = others.iter().find(|(_, cell)| is_clear(cell));
    let blocker = match clear {
        Some((_, cell)) if !has_decimal_comma && others.iter().all(|(_, cell)| has_comma(cell)) => {
            Some(NonNumericValue::DecimalComma(cell))
        }
        // Digits with a leading zero, or too many of them, are identifiers.
        _ if others.iter().any(|(_, cell)| is_digits(cell)) => None,
        _ if others
            .iter()
            .all(|(_, cell)| is_formatted(cell) && !may_have_decimal_comma(cell)) =>
        {
            Some(NonNumericValue::Formatted(cell))
        }
        _ if numbers >= others.len() || others.iter().all(|(_, cell)| is_formatted(cell)) => {
            Some(NonNumericValue::Cell { line, cell })
        }
        _ => None,
    };
    (Kind::Text, blocker)
}

/// True for a number as a spreadsheet shows it: `1,234.5`, `$12`, `7 %`, or the negative `($5.00)`.
fn is_formatted(cell: &str) -> bool {
    let inner = cell.strip_prefix('(').and_then(|it| it.strip_suffix(')'));
    let bare = inner
        .unwrap_or(cell)
        .replace([',', '$', '€', '£', '¥', '%'], "");
    bare.len() < cell.len() && number(bare.trim(), false).is_some()
}

/// True for `1,234` and `€1,50`. Dropping that comma could multiply the number.
fn may_have_decimal_comma(cell: &str) -> bool {
    cell.rsplit_once(',')
        .is_some_and(|(_, rest)| !rest.contains('.'))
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
            Self::DecimalComma(cell) => {
                format!(
                    "{subject} numbers with a decimal comma, such as {}, {result}: add --decimal-comma",
                    shown(cell)
                )
            }
            Self::Formatted(cell) => format!(
                "{subject} formatted numbers, such as {}, {result}: save them without a format, or add {text} and convert them in SQL: \
                 CAST(translate({:?}, '()$€£¥%, ', '-') AS DECIMAL(18,2))",
                shown(cell),
                names
                    .first()
                    .map(|it| it.to_ascii_lowercase())
                    .unwrap_or_default()
            ),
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
