//! Date patterns of Java's `SimpleDateFormat`, such as `yyyy-MM-dd'T'HH:mm`, with English names.
//!
//! `Y` is the calendar year, as in Joda-Time, and the Gregorian calendar applies to all years.

use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use mainstem_stdx::time_pattern::{
    self, JavaPatternError, OffsetStyle, PatternItem, TimeField, take_digits, take_word,
};

const LETTERS: &str = "yYMdEHhamsSzZX";
const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);

/// Why a date pattern is refused.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum PatternError {
    #[error(
        "the pattern letter {0} isn't supported; use one of {LETTERS}, or put text in single quotes"
    )]
    Letter(char),
    #[error("the pattern lacks a closing quote")]
    OpenQuote,
}

/// A valid date pattern.
#[derive(Clone, Debug)]
pub struct DatePattern(Vec<PatternItem>);

/// The time in UTC. Unlike [`Timestamp`], this reaches 9999-12-31, which databases use for "never".
pub fn civil(millis: i64) -> Option<DateTime> {
    EPOCH.checked_add(SignedDuration::from_millis(millis)).ok()
}

impl DatePattern {
    pub fn new(pattern: &str) -> Result<Self, PatternError> {
        match time_pattern::parse_java(pattern, "", field) {
            Ok(items) => Ok(Self(items)),
            Err(JavaPatternError::UnknownField { letter, .. }) => Err(PatternError::Letter(letter)),
            Err(JavaPatternError::OpenQuote) => Err(PatternError::OpenQuote),
        }
    }

    /// Prints milliseconds since 1970. `None` outside the years 0 to 9999.
    pub fn format(&self, millis: i64, zone: &TimeZone) -> Option<String> {
        let zone =
            zone.to_offset_info(Timestamp::from_millisecond(millis).unwrap_or(Timestamp::MAX));
        let offset = i64::from(zone.offset().seconds());
        let time = civil(millis.checked_add(offset * 1000)?).filter(|time| time.year() >= 0)?;
        Some(time_pattern::print(
            &self.0,
            time,
            offset,
            zone.abbreviation(),
        ))
    }

    /// Returns milliseconds since 1970. A time without an offset is in UTC. Text after the pattern is ignored, as in Java.
    pub fn parse(&self, mut text: &str) -> Option<i64> {
        let (mut time, mut offset_minutes) = (EPOCH.with(), 0);
        let (mut hour, mut clock_hour, mut half) = (None, 0, 0);
        for (index, item) in self.0.iter().enumerate() {
            match *item {
                PatternItem::Literal(expected) => text = text.strip_prefix(expected)?,
                PatternItem::Name(field, _) => {
                    match (field, take_name(&mut text, field.names())?) {
                        (TimeField::Month, index) => time = time.month(1 + index),
                        (TimeField::HalfOfDay, index) => half = index,
                        _ => {}
                    }
                }
                PatternItem::Offset(_) | PatternItem::OffsetOrZ(_) | PatternItem::ZoneName => {
                    offset_minutes = take_offset(&mut text)?;
                }
                PatternItem::Fraction(_) => unreachable!("no letter stands for a fraction"),
                PatternItem::Number(field, width) => {
                    // The width counts only where nothing separates two numbers.
                    let limit = match self.0.get(index + 1) {
                        Some(PatternItem::Number(..) | PatternItem::Name(TimeField::Month, _)) => {
                            width
                        }
                        _ => usize::MAX,
                    };
                    text = text.trim_start();
                    let digits = take_digits(&mut text, limit);
                    match field {
                        // Java's century moves with the clock. A transform must be repeatable, so ours is 1950 to 2049.
                        TimeField::Year | TimeField::YearOfCentury
                            if width <= 2 && digits.len() == 2 =>
                        {
                            time = time.year(1950 + (digits.parse::<i16>().ok()? + 50) % 100);
                        }
                        TimeField::Year | TimeField::YearOfCentury => {
                            time = time.year(digits.parse().ok()?);
                        }
                        TimeField::Month => time = time.month(digits.parse().ok()?),
                        TimeField::Day => time = time.day(digits.parse().ok()?),
                        TimeField::Hour => hour = Some(digits.parse().ok()?),
                        TimeField::HourOfHalf => clock_hour = digits.parse::<i8>().ok()?,
                        TimeField::Minute => time = time.minute(digits.parse().ok()?),
                        TimeField::Second => time = time.second(digits.parse().ok()?),
                        _ => {
                            time =
                                time.millisecond(digits.get(..3).unwrap_or(digits).parse().ok()?);
                        }
                    }
                }
            }
        }
        let clock_hour = if clock_hour == 12 { 0 } else { clock_hour };
        let time = time
            .hour(hour.or(clock_hour.checked_add(half * 12))?)
            .build()
            .ok()?;
        Some(i64::try_from(time.duration_since(EPOCH).as_millis()).ok()? - offset_minutes * 60_000)
    }
}

fn field(letter: char, count: usize) -> Option<PatternItem> {
    let number = |field| PatternItem::Number(field, count);
    let name = |field| PatternItem::java_name(field, count);
    Some(match (letter, count) {
        ('y' | 'Y', 2) => number(TimeField::YearOfCentury),
        ('y' | 'Y', _) => number(TimeField::Year),
        ('M', ..=2) => number(TimeField::Month),
        ('M', _) => name(TimeField::Month),
        ('d', _) => number(TimeField::Day),
        ('E', _) => name(TimeField::Weekday),
        ('a', _) => name(TimeField::HalfOfDay),
        ('H', _) => number(TimeField::Hour),
        ('h', _) => number(TimeField::HourOfHalf),
        ('m', _) => number(TimeField::Minute),
        ('s', _) => number(TimeField::Second),
        ('S', _) => number(TimeField::Millisecond),
        ('z', _) => PatternItem::ZoneName,
        ('Z', _) => PatternItem::Offset(OffsetStyle::Basic),
        ('X', 1) => PatternItem::OffsetOrZ(OffsetStyle::Hours),
        ('X', 2) => PatternItem::OffsetOrZ(OffsetStyle::Basic),
        ('X', _) => PatternItem::OffsetOrZ(OffsetStyle::Extended),
        _ => return None,
    })
}

/// Consumes a name or its first three letters, and returns its index.
fn take_name(text: &mut &str, names: &[&str]) -> Option<i8> {
    let found = names.iter().zip(0..).find(|(name, _)| {
        take_word(text, name) || name.get(..3).is_some_and(|short| take_word(text, short))
    });
    found.map(|(_, index)| index)
}

/// Consumes an offset such as `Z`, `-08` or `GMT+05:30`, and returns its minutes.
fn take_offset(text: &mut &str) -> Option<i64> {
    let utc = take_name(text, &["Z", "UTC", "GMT"]);
    let Some(sign) = take_name(text, &["+", "-"]) else {
        return utc.map(|_| 0);
    };
    let hours: i64 = take_digits(text, 2).parse().ok()?;
    *text = text.strip_prefix(':').unwrap_or(text);
    let minutes = hours * 60 + take_digits(text, 2).parse().unwrap_or(0);
    Some(if sign == 0 { minutes } else { -minutes })
}
