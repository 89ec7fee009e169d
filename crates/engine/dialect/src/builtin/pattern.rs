//! Patterns of times, such as Java's `yyyy-MM-dd HH:mm` and PostgreSQL's `YYYY-MM-DD HH24:MI`, and how they print a time.
//!
//! The dialects disagree: `mm` is a minute or a month. So a pattern that mixes them up is refused, where both systems would print nonsense.

mod dialects;
mod read;

use jiff::civil::DateTime;
use mainstem_stdx::time_pattern::{self, PatternItem as Item, TimeField as Field};
use mainstem_syntax::error::SqlError;

use crate::limits::TIME_PATTERN_BYTES_MAX;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Usage {
    PrintJava,
    PrintPostgres,
    /// Both dialects have `to_timestamp`. The pattern is Java's if it makes sense there.
    Read,
}

#[derive(Debug)]
pub(super) struct Pattern {
    items: Vec<Item>,
    is_java: bool,
    starts_as_iso: bool,
    /// The last second and offset that were printed, with their text. The times of a stream lie close together.
    pub(super) last: Option<(i64, i64, String)>,
}

impl Pattern {
    pub(super) fn new(text: &str, usage: Usage) -> Result<Self, SqlError> {
        if text.len() > TIME_PATTERN_BYTES_MAX {
            return Err(SqlError::new(format!(
                "the pattern of a time has more than {TIME_PATTERN_BYTES_MAX} bytes"
            )));
        }
        let starts_as_iso = text.starts_with("yyyy-MM-dd");
        let pattern = |items, is_java| {
            Self {
                items,
                is_java,
                starts_as_iso,
                last: None,
            }
            .checked(usage)
        };
        let java = || pattern(dialects::java(text)?, true);
        let postgres = || pattern(dialects::postgres(text)?, false);
        let (parsed, example) = match usage {
            Usage::PrintJava => (java(), "Java's 'yyyy-MM-dd HH:mm:ss.SSS'"),
            Usage::PrintPostgres => (postgres(), "PostgreSQL's 'YYYY-MM-DD HH24:MI:SS.MS'"),
            Usage::Read => (
                java().or_else(|first| {
                    postgres().map_err(|second| if text.contains("yy") { first } else { second })
                }),
                "Java's 'yyyy-MM-dd HH:mm:ss', PostgreSQL's 'YYYY-MM-DD HH24:MI:SS'",
            ),
        };
        parsed.map_err(|flaw| {
            let hint = format!("write it like {example} or strftime's '%Y-%m-%d %H:%M:%S'");
            SqlError::new(format!(
                "the pattern '{}' {flaw}",
                text.replace(char::is_control, " ")
            ))
            .hint(hint)
        })
    }

    pub(super) fn has_fraction(&self) -> bool {
        self.items.iter().any(|it| matches!(it, Item::Fraction(_)))
    }

    fn has(&self, fields: &[Field]) -> bool {
        self.items.iter().any(|item| matches!(item, Item::Number(field, _) | Item::Name(field, _) if fields.contains(field)))
    }

    fn checked(self, usage: Usage) -> Result<Self, PatternError> {
        use Field::{
            Day, DayOfYear, Hour, HourOfHalf, IsoWeek, IsoWeekday, IsoYear, Minute, Month, Quarter,
            Year, YearOfCentury,
        };
        let is_month_after_hour = |items: &[Item]| {
            matches!(
                items,
                [
                    Item::Number(Hour | HourOfHalf, _),
                    Item::Literal(':'),
                    Item::Number(Month, _)
                ] | [
                    _,
                    Item::Number(Hour | HourOfHalf, _),
                    Item::Number(Month, _)
                ]
            )
        };
        if self
            .items
            .iter()
            .all(|item| matches!(item, Item::Literal(_)))
        {
            Err(PatternError::NoField)
        } else if self.items.windows(3).any(is_month_after_hour) {
            Err(PatternError::MixedUp("month", "minute"))
        } else if self.has(&[Minute])
            && self.has(&[Year, YearOfCentury, Day])
            && !self.has(&[Month, DayOfYear])
            && self.has_minute_in_date()
        {
            Err(PatternError::MixedUp("minute", "month"))
        } else if self.is_java && self.has(&[DayOfYear]) && self.has(&[Month]) && !self.has(&[Day])
        {
            Err(PatternError::MixedUp("day of the year", "day of the month"))
        } else if usage == Usage::Read && self.has(&[IsoYear, IsoWeek, IsoWeekday, Quarter]) {
            Err(PatternError::Unreadable)
        } else {
            Ok(self)
        }
    }

    /// True if a minute doesn't follow an hour.
    fn has_minute_in_date(&self) -> bool {
        let before_hour =
            |item: &&Item| !matches!(item, Item::Number(Field::Hour | Field::HourOfHalf, _));
        self.items
            .iter()
            .take_while(before_hour)
            .any(|item| matches!(item, Item::Number(Field::Minute, _)))
    }

    /// `offset` is how far `time` is ahead of UTC, in microseconds.
    pub(super) fn print(&self, time: DateTime, offset: i64) -> String {
        // No dialect of SQL has the name of a zone.
        time_pattern::print(&self.items, time, offset / 1_000_000, "")
    }
}

#[derive(Debug, thiserror::Error)]
enum PatternError {
    #[error("has no field")]
    NoField,
    #[error("has the field {0}, which isn't supported")]
    Unknown(String),
    #[error("has a quote that isn't closed")]
    OpenQuote,
    #[error("has the {0} where the {1} belongs")]
    MixedUp(&'static str, &'static str),
    #[error("has a week or a quarter, which can only be printed")]
    Unreadable,
}
