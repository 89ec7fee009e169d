//! Patterns of times, such as `yyyy-MM-dd'T'HH:mm`: parses Java's syntax, and prints a time by a pattern.
//!
//! Kafka Connect has the patterns of `SimpleDateFormat`, and Flink SQL those of `DateTimeFormatter`. The two share their syntax, but
//! some letters differ: `S` counts milliseconds in one, and is a digit of the fraction in the other. So the caller names the letters.

use jiff::civil::DateTime;

const MONTHS: [&str; 12] = [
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
const WEEKDAYS: [&str; 7] = [
    "Sunday",
    "Monday",
    "Tuesday",
    "Wednesday",
    "Thursday",
    "Friday",
    "Saturday",
];

#[derive(Clone, Debug, PartialEq)]
pub enum PatternItem {
    Literal(char),
    /// With zeros up to this width.
    Number(TimeField, usize),
    /// The texts for the values from 1 on.
    Name(TimeField, Vec<String>),
    /// So many digits of the second's fraction, up to 9.
    Fraction(usize),
    /// The offset from UTC.
    Offset(OffsetStyle),
    /// The same, but `Z` for UTC.
    OffsetOrZ(OffsetStyle),
    /// Such as `CET`.
    ZoneName,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetStyle {
    /// `+05`, also for 5:30.
    Hours,
    /// `+0530`
    Basic,
    /// `+05:30`
    Extended,
    /// `+05`, `+05:30` or `+05:30:15`
    Shortest,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeField {
    Year,
    YearOfCentury,
    IsoYear,
    IsoWeek,
    IsoWeekday,
    Quarter,
    Month,
    Day,
    DayOfYear,
    /// Sunday is 1.
    Weekday,
    /// The morning is 1.
    HalfOfDay,
    Hour,
    HourOfHalf,
    Minute,
    Second,
    Millisecond,
}

impl TimeField {
    pub fn of(self, time: DateTime) -> i16 {
        i16::from(match self {
            Self::Year => return time.year(),
            Self::YearOfCentury => return time.year() % 100,
            Self::IsoYear => return time.iso_week_date().year(),
            Self::DayOfYear => return time.day_of_year(),
            Self::Millisecond => return time.millisecond(),
            Self::IsoWeek => time.iso_week_date().week(),
            Self::IsoWeekday => time.weekday().to_monday_one_offset(),
            Self::Quarter => (time.month() + 2) / 3,
            Self::Month => time.month(),
            Self::Day => time.day(),
            Self::Weekday => time.weekday().to_sunday_one_offset(),
            Self::HalfOfDay => time.hour() / 12 + 1,
            Self::Hour => time.hour(),
            Self::HourOfHalf => (time.hour() + 11) % 12 + 1,
            Self::Minute => time.minute(),
            Self::Second => time.second(),
        })
    }

    /// The English names of the values from 1 on. Most fields have none.
    pub fn names(self) -> &'static [&'static str] {
        match self {
            Self::Month => &MONTHS,
            Self::Weekday => &WEEKDAYS,
            Self::HalfOfDay => &["AM", "PM"],
            _ => &[],
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JavaPatternError {
    UnknownField { letter: char, count: usize },
    OpenQuote,
}

impl PatternItem {
    /// A field as a name. `spell` gets each full name.
    pub fn name(field: TimeField, spell: impl Fn(&str) -> String) -> Self {
        Self::Name(field, field.names().iter().map(|it| spell(it)).collect())
    }

    /// Java abbreviates a name unless its letter is written four times.
    pub fn java_name(field: TimeField, count: usize) -> Self {
        Self::name(field, |name| match count {
            ..4 => format!("{name:.3}"),
            _ => name.to_owned(),
        })
    }
}

/// A field is a run of one letter, or of one `reserved` character. Other letters stand in single quotes. `field` gets the length of a run.
pub fn parse_java(
    pattern: &str,
    reserved: &str,
    field: impl Fn(char, usize) -> Option<PatternItem>,
) -> Result<Vec<PatternItem>, JavaPatternError> {
    let (mut items, mut is_quoted) = (Vec::new(), false);
    let mut rest = pattern.chars().peekable();
    while let Some(letter) = rest.next() {
        if letter == '\'' && rest.next_if_eq(&'\'').is_none() {
            is_quoted = !is_quoted;
        } else if is_quoted || !(letter.is_ascii_alphabetic() || reserved.contains(letter)) {
            items.push(PatternItem::Literal(letter));
        } else {
            let count = 1 + std::iter::from_fn(|| rest.next_if_eq(&letter)).count();
            let unknown = JavaPatternError::UnknownField { letter, count };
            items.push(field(letter, count).ok_or(unknown)?);
        }
    }
    match is_quoted {
        true => Err(JavaPatternError::OpenQuote),
        false => Ok(items),
    }
}

/// `time` is a local time in the zone with this offset and name.
pub fn print(
    items: &[PatternItem],
    time: DateTime,
    offset_seconds: i64,
    zone_name: &str,
) -> String {
    let mut text = String::with_capacity(4 * items.len());
    let mut digits = itoa::Buffer::new();
    for item in items {
        match item {
            PatternItem::Literal(character) => text.push(*character),
            PatternItem::Number(field, width) => {
                let digits = digits.format(field.of(time));
                (digits.len()..*width).for_each(|_| text.push('0'));
                text.push_str(digits);
            }
            PatternItem::Name(field, names) => {
                text.push_str(&names[usize::from(field.of(time).unsigned_abs()) - 1]);
            }
            PatternItem::Fraction(width) => {
                // The leading 1 keeps the zeros.
                let digits = digits.format(1_000_000_000 + time.subsec_nanosecond());
                text.push_str(&digits[1..=*width]);
            }
            PatternItem::OffsetOrZ(_) if offset_seconds == 0 => text.push('Z'),
            PatternItem::Offset(style) | PatternItem::OffsetOrZ(style) => {
                style.write(offset_seconds, &mut text);
            }
            PatternItem::ZoneName => text.push_str(zone_name),
        }
    }
    text
}

impl OffsetStyle {
    pub fn write(self, offset_seconds: i64, out: &mut String) {
        let total = offset_seconds.unsigned_abs();
        let parts = [total / 3600, total / 60 % 60, total % 60];
        let count = match (self, parts) {
            (Self::Hours, _) | (Self::Shortest, [_, 0, 0]) => 1,
            (Self::Basic | Self::Extended, _) | (Self::Shortest, [_, _, 0]) => 2,
            (Self::Shortest, _) => 3,
        };
        out.push(if offset_seconds < 0 { '-' } else { '+' });
        for (index, part) in parts.into_iter().take(count).enumerate() {
            out.extend((index > 0 && self != Self::Basic).then_some(':'));
            out.extend((part < 10).then_some('0'));
            out.push_str(itoa::Buffer::new().format(part));
        }
    }
}

/// Consumes up to `count_max` digits.
pub fn take_digits<'a>(text: &mut &'a str, count_max: usize) -> &'a str {
    let count = text.bytes().take(count_max).take_while(u8::is_ascii_digit);
    let (digits, rest) = text.split_at(count.count());
    *text = rest;
    digits
}

/// Consumes a word in any letter case. Returns false if the text starts with something else.
pub fn take_word(text: &mut &str, word: &str) -> bool {
    let parts = text.split_at_checked(word.len());
    let found = parts.filter(|(start, _)| start.eq_ignore_ascii_case(word));
    found.map(|(_, rest)| *text = rest).is_some()
}
