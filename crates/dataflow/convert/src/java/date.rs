//! Date patterns of Java's `SimpleDateFormat`, such as `yyyy-MM-dd'T'HH:mm`, with English names.
//!
//! `Y` is the calendar year, as in Joda-Time, and the Gregorian calendar applies to all years.

use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};

const LETTERS: &str = "yYMdEHhamsSzZX";
const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);
const MONTHS: &[&str] = &[
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];
const WEEKDAYS: &[&str] = &[
    "Monday",
    "Tuesday",
    "Wednesday",
    "Thursday",
    "Friday",
    "Saturday",
    "Sunday",
];
const HALVES: &[&str] = &["AM", "PM"];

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
pub struct DatePattern(Vec<Token>);

#[derive(Clone, Copy, Debug)]
enum Token {
    Text(char),
    /// A letter, and how often it is repeated.
    Field(char, usize),
}

/// The time in UTC. Unlike [`Timestamp`], this reaches 9999-12-31, which databases use for "never".
pub fn civil(millis: i64) -> Option<DateTime> {
    EPOCH.checked_add(SignedDuration::from_millis(millis)).ok()
}

impl DatePattern {
    pub fn new(pattern: &str) -> Result<Self, PatternError> {
        let (mut tokens, mut is_quoted) = (Vec::new(), false);
        let mut rest = pattern.chars().peekable();
        while let Some(next) = rest.next() {
            match next {
                '\'' if rest.next_if_eq(&'\'').is_none() => is_quoted = !is_quoted,
                _ if is_quoted || !next.is_ascii_alphabetic() => tokens.push(Token::Text(next)),
                _ if LETTERS.contains(next) => {
                    let repeats = std::iter::from_fn(|| rest.next_if_eq(&next)).count();
                    tokens.push(Token::Field(next, 1 + repeats));
                }
                _ => return Err(PatternError::Letter(next)),
            }
        }
        match is_quoted {
            true => Err(PatternError::OpenQuote),
            false => Ok(Self(tokens)),
        }
    }

    /// Prints milliseconds since 1970. `None` outside the years 0 to 9999.
    pub fn format(&self, millis: i64, zone: &TimeZone) -> Option<String> {
        let zone =
            zone.to_offset_info(Timestamp::from_millisecond(millis).unwrap_or(Timestamp::MAX));
        let offset = zone.offset().seconds();
        let time =
            civil(millis.checked_add(i64::from(offset) * 1000)?).filter(|time| time.year() >= 0)?;
        let mut out = String::with_capacity(32);
        for token in &self.0 {
            match *token {
                Token::Text(text) => out.push(text),
                Token::Field('z', _) => out.push_str(zone.abbreviation()),
                Token::Field('X', _) if offset == 0 => out.push('Z'),
                Token::Field('X', width) => write_offset(offset, width, &mut out),
                Token::Field('Z', _) => write_offset(offset, 2, &mut out),
                Token::Field(letter, width) => write_field(time, letter, width, &mut out),
            }
        }
        Some(out)
    }

    /// Returns milliseconds since 1970. A time without an offset is in UTC. Text after the pattern is ignored, as in Java.
    pub fn parse(&self, mut text: &str) -> Option<i64> {
        let (mut time, mut offset_minutes) = (EPOCH.with(), 0);
        let (mut hour, mut clock_hour, mut half) = (None, 0, 0);
        for (index, token) in self.0.iter().enumerate() {
            match *token {
                Token::Text(expected) => text = text.strip_prefix(expected)?,
                Token::Field('M', 3..) => time = time.month(1 + take_name(&mut text, MONTHS)?),
                Token::Field('E', _) => _ = take_name(&mut text, WEEKDAYS)?,
                Token::Field('a', _) => half = take_name(&mut text, HALVES)?,
                Token::Field('z' | 'Z' | 'X', _) => offset_minutes = take_offset(&mut text)?,
                Token::Field(letter, width) => {
                    // The width counts only where nothing separates two numbers.
                    let limit = match self.0.get(index + 1) {
                        Some(Token::Field(next, _)) if !"EazZX".contains(*next) => width,
                        _ => usize::MAX,
                    };
                    text = text.trim_start();
                    let digits = take_digits(&mut text, limit);
                    match letter {
                        // Java's century moves with the clock. A transform must be repeatable, so ours is 1950 to 2049.
                        'y' | 'Y' if width <= 2 && digits.len() == 2 => {
                            time = time.year(1950 + (digits.parse::<i16>().ok()? + 50) % 100);
                        }
                        'y' | 'Y' => time = time.year(digits.parse().ok()?),
                        'M' => time = time.month(digits.parse().ok()?),
                        'd' => time = time.day(digits.parse().ok()?),
                        'H' => hour = Some(digits.parse().ok()?),
                        'h' => clock_hour = digits.parse::<i8>().ok()?,
                        'm' => time = time.minute(digits.parse().ok()?),
                        's' => time = time.second(digits.parse().ok()?),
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

fn write_field(time: DateTime, letter: char, width: usize, out: &mut String) {
    let name = |names: &[&'static str], index: i8| {
        let name = names[index as usize];
        if width < 4 { short(name) } else { name }
    };
    let number = match (letter, width) {
        ('M', 3..) => return out.push_str(name(MONTHS, time.month() - 1)),
        ('E', _) => return out.push_str(name(WEEKDAYS, time.weekday().to_monday_zero_offset())),
        ('a', _) => return out.push_str(name(HALVES, time.hour() / 12)),
        ('y' | 'Y', 2) => time.year() % 100,
        ('y' | 'Y', _) => time.year(),
        ('M', _) => time.month().into(),
        ('d', _) => time.day().into(),
        ('H', _) => time.hour().into(),
        ('h', _) => ((time.hour() + 11) % 12 + 1).into(),
        ('m', _) => time.minute().into(),
        ('s', _) => time.second().into(),
        _ => time.millisecond(),
    };
    write_padded(number.into(), width, out);
}

/// Writes `+05`, `+0530` or `+05:30`.
fn write_offset(seconds: i32, width: usize, out: &mut String) {
    out.push(if seconds < 0 { '-' } else { '+' });
    write_padded(seconds.abs() / 3600, 2, out);
    if width > 1 {
        out.extend((width > 2).then_some(':'));
        write_padded(seconds.abs() / 60 % 60, 2, out);
    }
}

fn write_padded(number: i32, width: usize, out: &mut String) {
    let mut buffer = itoa::Buffer::new();
    let digits = buffer.format(number);
    out.extend(std::iter::repeat_n('0', width.saturating_sub(digits.len())));
    out.push_str(digits);
}

fn short(name: &str) -> &str {
    name.get(..3).unwrap_or(name)
}

fn take_digits<'a>(text: &mut &'a str, limit: usize) -> &'a str {
    let (digits, rest) = text.split_at(
        text.bytes()
            .take(limit)
            .take_while(u8::is_ascii_digit)
            .count(),
    );
    *text = rest;
    digits
}

/// Consumes a name or its short form, and returns its index.
fn take_name(text: &mut &str, names: &[&str]) -> Option<i8> {
    let mut forms = names
        .iter()
        .zip(0..)
        .flat_map(|(name, index)| [(*name, index), (short(name), index)]);
    let (form, index) = forms.find(|(form, _)| {
        text.get(..form.len())
            .is_some_and(|start| start.eq_ignore_ascii_case(form))
    })?;
    *text = &text[form.len()..];
    Some(index)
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
