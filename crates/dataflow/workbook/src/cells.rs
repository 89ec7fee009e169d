//! Converts the value of a cell to text, and collects the cells that need a warning.
//!
//! Excel stores dates, times and durations as numbers of days. Only the number format of a cell tells them apart.

use calamine::{DataRef, ExcelDateTime};

use crate::limits::PADDED_DIGITS_MAX;

/// From 2^53 on, a double can't hold every integer.
const INEXACT_FROM: f64 = 9_007_199_254_740_992.0;
/// The day after 9999-12-31, in the 1900 date system.
const DAYS_END: f64 = 2_958_466.0;
/// The days between the starts of the two date systems.
const DAYS_TO_1904: f64 = 1_462.0;
/// Excel counts 1900-02-29, which never existed.
const FALSE_LEAP_DAY: f64 = 60.0;

/// The row and the column of a cell, counted from 0.
pub(crate) type Position = (u32, u32);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Problem {
    ErrorValue,
    MissingResult,
    Total,
    InexactInteger,
    InvalidDate,
}

/// Each problem, with its first cell and the number of its cells.
#[derive(Default)]
pub(crate) struct Findings(Vec<(Problem, Position, u64)>);

impl Findings {
    pub(crate) fn add(&mut self, problem: Problem, position: Position) {
        match self.0.iter_mut().find(|found| found.0 == problem) {
            Some((_, _, count)) => *count += 1,
            None => self.0.push((problem, position, 1)),
        }
    }

    pub(crate) fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        for &(problem, first, count) in &self.0 {
            let what = match problem {
                Problem::ErrorValue => {
                    "an error such as #N/A or #DIV/0!, which counts as an empty cell"
                }
                Problem::MissingResult => {
                    "a formula without a saved result, which counts as an empty cell: open the workbook in a spreadsheet program, and save it"
                }
                Problem::Total => "the total of a column, so that row is left out",
                Problem::InexactInteger => {
                    "a number beyond 2^53, whose last digits may be rounded: store identifiers as text"
                }
                Problem::InvalidDate => {
                    "a date format, but no date that Excel can show, so the number is sent"
                }
            };
            let first = cell_name(first);
            warnings.push(match count {
                1 => format!("cell {first} has {what}"),
                _ => format!("cell {first} and {} more have {what}", count - 1),
            });
        }
        warnings
    }
}

/// As Excel shows it, such as `AB12`.
pub(crate) fn cell_name((row, column): Position) -> String {
    let (mut name, mut rest) = ((u64::from(row) + 1).to_string(), u64::from(column) + 1);
    while rest > 0 {
        name.insert(0, char::from(b'A' + ((rest - 1) % 26) as u8));
        rest = (rest - 1) / 26;
    }
    name
}

/// What applies to all cells of a workbook.
#[derive(Clone, Copy)]
pub(crate) struct Conventions {
    pub(crate) is_1904: bool,
    pub(crate) decimal_comma: bool,
}

impl Conventions {
    /// `format` is the cell's number format, such as `yyyy-mm-dd`. Empty text stands for null.
    pub(crate) fn text(self, value: &DataRef<'_>, format: &str) -> (String, Option<Problem>) {
        let text = match value {
            DataRef::Empty => String::new(),
            DataRef::Error(_) => return (String::new(), Some(Problem::ErrorValue)),
            DataRef::String(text) | DataRef::DateTimeIso(text) | DataRef::DurationIso(text) => {
                text.clone()
            }
            DataRef::SharedString(text) => (*text).to_owned(),
            DataRef::Bool(value) => value.to_string(),
            DataRef::Int(number) => number.to_string(),
            DataRef::Float(number) => {
                let is_inexact = (INEXACT_FROM..1e21).contains(&number.abs());
                let problem = is_inexact.then_some(Problem::InexactInteger);
                return (self.number(*number, format), problem);
            }
            DataRef::DateTime(time) if time.is_duration() => {
                let seconds = (time.as_f64() * 86_400_000.0).round() / 1_000.0;
                let sign = if seconds < 0.0 { "-" } else { "" };
                format!("{sign}PT{}S", seconds.abs())
            }
            DataRef::DateTime(time) => match self.date_or_time(time, format) {
                Some(text) => text,
                None => return (self.number(time.as_f64(), ""), Some(Problem::InvalidDate)),
            },
        };
        (text, None)
    }

    /// The shortest text with the same value. Only a format such as `00000` has an effect, because it shows the zeros of a postal code.
    fn number(self, number: f64, format: &str) -> String {
        let is_padded = number >= 0.0
            && number.fract() == 0.0
            && format.len() <= PADDED_DIGITS_MAX
            && format.bytes().all(|byte| b"0-\\".contains(&byte));
        let text = match () {
            () if number != 0.0 && !(1e-7..1e21).contains(&number.abs()) => format!("{number:e}"),
            () if is_padded => format!("{number:0digits$}", digits = format.matches('0').count()),
            () => number.to_string(),
        };
        match self.decimal_comma {
            true => text.replace('.', ","),
            false => text,
        }
    }

    /// In ISO 8601, without a zone. A time that the format hides is kept.
    fn date_or_time(self, value: &ExcelDateTime, format: &str) -> Option<String> {
        let (days, codes) = (value.as_f64(), format_codes(format));
        let is_time = (0.0..1.0).contains(&days) && !codes.contains(['y', 'd']);
        let is_date = match self.is_1904 {
            true => (0.0..DAYS_END - DAYS_TO_1904).contains(&days),
            false => (1.0..DAYS_END).contains(&days) && days.floor() != FALSE_LEAP_DAY,
        };
        if !is_time && !is_date {
            return None;
        }
        let (year, month, day, hour, minute, second, milli) = value.to_ymd_hms_milli();
        let date = format!("{year:04}-{month:02}-{day:02}");
        let time = match milli {
            0 => format!("{hour:02}:{minute:02}:{second:02}"),
            _ => format!("{hour:02}:{minute:02}:{second:02}.{milli:03}"),
        };
        Some(match () {
            () if is_time => time,
            () if time == "00:00:00" && !codes.contains('h') => date,
            () => format!("{date}T{time}"),
        })
    }
}

/// A number format in lower case, without its literal text and its brackets, such as `"days"` and `[Red]`.
fn format_codes(format: &str) -> String {
    let (mut codes, mut letters) = (String::new(), format.chars());
    while let Some(letter) = letters.next() {
        match letter {
            '"' => _ = letters.find(|it| *it == '"'),
            '[' => _ = letters.find(|it| *it == ']'),
            '\\' => _ = letters.next(),
            _ => codes.push(letter.to_ascii_lowercase()),
        }
    }
    codes
}
