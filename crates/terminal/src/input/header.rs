//! The names of CSV columns, and whether a row fits them. A header may be missing, repeated, or below a title.

use std::collections::BTreeMap;

use super::chunks::{Cells, spelled};
use super::numbers::{DecimalMark, is_any_number};
use super::survey::shown;
use crate::error::TerminalError;
use crate::limits::TITLE_LINES_MAX;
use crate::words::counted;

const NAME_THEM: &str = "if the file has no header, name its columns: --columns A,B,C";

pub(super) struct Header {
    /// `None` if the names come from `--columns`.
    line: Option<u64>,
    /// Empty for a column without a name.
    pub(super) names: Vec<String>,
    /// The columns up to the last one with a name. Spreadsheets leave empty ones after it.
    named: usize,
    unnamed: Vec<usize>,
}

impl Header {
    pub(super) fn new<'a>(
        line: Option<u64>,
        names: impl Iterator<Item = &'a str>,
    ) -> Result<Self, TerminalError> {
        let names: Vec<String> = names.map(|name| name.trim().to_owned()).collect();
        let header = Self {
            line,
            named: names
                .iter()
                .rposition(|name| !name.is_empty())
                .map_or(0, |last| last + 1),
            unnamed: (0..names.len())
                .filter(|at| names[*at].is_empty())
                .collect(),
            names,
        };
        let mut numbers = BTreeMap::new();
        for (name, second) in header.names.iter().zip(1..) {
            if let Some(first) = numbers.insert(name, second).filter(|_| !name.is_empty()) {
                return Err(TerminalError::with_hint(
                    format!("columns {first} and {second} are both called {name:?}"),
                    format!(
                        "rename one of them: a JSON object has each name only once   ·   {NAME_THEM}"
                    ),
                ));
            }
        }
        Ok(header)
    }

    /// A warning if a name is a number, a date or a time.
    pub(super) fn doubt(&self) -> Option<String> {
        let is_data = |name: &&String| {
            let is_time = |letter: char| letter.is_ascii_digit() || "-/.,: TZ+".contains(letter);
            let starts_with_digit = name.starts_with(|letter: char| letter.is_ascii_digit());
            is_any_number(name, &[DecimalMark::Point])
                || (starts_with_digit && name.chars().all(is_time))
        };
        let (line, name) = (self.line?, shown(self.names.iter().find(is_data)?));
        Some(format!(
            "line {line} is taken as the header, but {name} looks like data; {NAME_THEM}"
        ))
    }

    pub(super) fn is_repeated_in(&self, cells: &Cells) -> bool {
        let mut pairs = self.names.iter().zip(cells.iter());
        cells.count() == self.names.len() && pairs.all(|(name, cell)| name == cell.trim())
    }

    /// Fails if the row has other cells than the header. Returns the number of the column, if one without a name has a value.
    pub(super) fn check(&self, line: u64, cells: &Cells) -> Result<Option<usize>, TerminalError> {
        let (count, expected) = (cells.count(), self.names.len());
        if !(self.named..=expected).contains(&count) {
            return Err(self.other_width(line, cells));
        }
        let has_value = |at: &&usize| cells.get(**at).is_some_and(|cell| !cell.trim().is_empty());
        let Some(column) = self.unnamed.iter().find(has_value).map(|at| at + 1) else {
            return Ok(None);
        };
        // pandas and R write their row numbers without a name. One such column can be the field "".
        let is_title = self.named == 1;
        if self.unnamed.len() == 1 && !is_title {
            return Ok(Some(column));
        }
        let cause = format!("column {column} has no name, but a value in line {line}");
        Err(match self.title(line) {
            Some((title, hint)) => {
                TerminalError::at_line(title, format!(" isn't the header: {cause}"), hint)
            }
            None => TerminalError::with_hint(cause, "give the column a name"),
        })
    }

    fn other_width(&self, line: u64, cells: &Cells) -> TerminalError {
        let found = counted(i64::try_from(cells.count()).unwrap_or(i64::MAX), "cell");
        let (expected, delimiter) = (self.names.len(), spelled(cells.delimiter));
        let names = if self.line.is_some() {
            "the header"
        } else {
            "--columns"
        };
        let message = format!(" has {found}, but {names} has {expected}");
        let hint = match (cells.count() > expected, self.title(line)) {
            (true, Some((title, hint))) if expected == 1 => {
                let message =
                    format!(" isn't the header: it has 1 cell, but line {line} has {found}");
                return TerminalError::at_line(
                    title,
                    message,
                    format!("{hint}   ·   a cell with {delimiter} needs \"quotes\""),
                );
            }
            (true, Some((_, hint))) => {
                format!("a cell with {delimiter} needs \"quotes\"   ·   {hint}")
            }
            (true, None) => format!("a cell with {delimiter} needs \"quotes\""),
            (false, _) => format!(
                "remove a line that isn't a row; a cell with a line break needs \"quotes\"   ·   if the delimiter isn't {delimiter}: --delimiter"
            ),
        };
        TerminalError::at_line(line, message, hint)
    }

    /// The header's line and a hint, if `line` is near enough to be the real header.
    fn title(&self, line: u64) -> Option<(u64, String)> {
        let title = self.line.filter(|title| line - title <= TITLE_LINES_MAX)?;
        Some((
            title,
            format!(
                "if line {line} is the header, add --skip-lines {}",
                line - 1
            ),
        ))
    }
}
