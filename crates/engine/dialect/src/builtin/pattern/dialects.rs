//! How Java and PostgreSQL spell the fields of a pattern.

use mainstem_stdx::time_pattern::{JavaPatternError, OffsetStyle, parse_java};

use super::{Field, Item, PatternError};

/// The longest name of a month or day. PostgreSQL pads the others.
const NAME_WIDTH: usize = 9;

/// The first one that fits counts.
const POSTGRES_WORDS: &str = "YYYY YY IYYY IW ID Q MONTH MON MM DAY DY DDD DD D HH24 HH12 HH MI SSSS SS MS US AM PM TZH:TZM TZH OF";

/// The letters of `DateTimeFormatter`, as in Flink.
pub(super) fn java(pattern: &str) -> Result<Vec<Item>, PatternError> {
    parse_java(pattern, "[]{}#\"", java_field).map_err(|error| match error {
        JavaPatternError::UnknownField { letter: 'Y', .. } => {
            PatternError::MixedUp("year of the week", "year")
        }
        JavaPatternError::UnknownField { letter, count } => {
            PatternError::Unknown(letter.to_string().repeat(count))
        }
        JavaPatternError::OpenQuote => PatternError::OpenQuote,
    })
}

fn java_field(letter: char, count: usize) -> Option<Item> {
    let number = |field| Item::Number(field, count);
    let name = |field| Item::java_name(field, count);
    Some(match (letter, count) {
        ('y' | 'u', 2) => number(Field::YearOfCentury),
        ('y' | 'u', ..=4) => number(Field::Year),
        ('Q', ..=2) => number(Field::Quarter),
        ('M', ..=2) => number(Field::Month),
        ('M', ..=4) => name(Field::Month),
        ('d', ..=2) => number(Field::Day),
        ('D', ..=3) => number(Field::DayOfYear),
        ('E', ..=4) => name(Field::Weekday),
        ('a', 1) => name(Field::HalfOfDay),
        ('H', ..=2) => number(Field::Hour),
        ('h', ..=2) => number(Field::HourOfHalf),
        ('m', ..=2) => number(Field::Minute),
        ('s', ..=2) => number(Field::Second),
        ('S', ..=9) => Item::Fraction(count),
        ('X', ..=3) => Item::OffsetOrZ(OffsetStyle::Extended),
        ('Z', ..=3) => Item::Offset(OffsetStyle::Basic),
        _ => return None,
    })
}

/// A field is a word in any case, and `FM` before it removes its padding. Other letters stand in double quotes.
pub(super) fn postgres(mut rest: &str) -> Result<Vec<Item>, PatternError> {
    let starts = |text: &str, word: &str| {
        text.get(..word.len())
            .is_some_and(|it| it.eq_ignore_ascii_case(word))
    };
    let mut items = Vec::new();
    while let Some(first) = rest.chars().next() {
        rest = if first == '"' {
            let (inside, after) = rest[1..].split_once('"').ok_or(PatternError::OpenQuote)?;
            items.extend(inside.chars().map(Item::Literal));
            after
        } else if first.is_ascii_alphabetic() {
            let is_padded = !starts(rest, "FM");
            let field = if is_padded { rest } else { &rest[2..] };
            let word = POSTGRES_WORDS.split(' ').find(|word| starts(field, word));
            let (written, after) = field.split_at(word.map_or(0, str::len));
            let unknown = || {
                PatternError::Unknown(rest.chars().take_while(char::is_ascii_alphabetic).collect())
            };
            items.push(postgres_field(written, is_padded).ok_or_else(unknown)?);
            after
        } else {
            items.push(Item::Literal(first));
            &rest[first.len_utf8()..]
        };
    }
    Ok(items)
}

fn postgres_field(written: &str, is_padded: bool) -> Option<Item> {
    let upper = written.to_ascii_uppercase();
    let padded = |width| if is_padded { width } else { 1 };
    let number = |field, width| Item::Number(field, padded(width));
    let name = |field, width: usize| {
        Item::name(field, |name| {
            match format!("{name:0$.width$}", padded(width)) {
                name if written == upper => name.to_ascii_uppercase(),
                name if written.starts_with(char::is_lowercase) => name.to_ascii_lowercase(),
                name => name,
            }
        })
    };
    Some(match upper.as_str() {
        "YYYY" => number(Field::Year, 4),
        "YY" => number(Field::YearOfCentury, 2),
        "IYYY" => number(Field::IsoYear, 4),
        "IW" => number(Field::IsoWeek, 2),
        "ID" => number(Field::IsoWeekday, 1),
        "Q" => number(Field::Quarter, 1),
        "MONTH" => name(Field::Month, NAME_WIDTH),
        "MON" => name(Field::Month, 3),
        "MM" => number(Field::Month, 2),
        "DAY" => name(Field::Weekday, NAME_WIDTH),
        "DY" => name(Field::Weekday, 3),
        "DDD" => number(Field::DayOfYear, 3),
        "DD" => number(Field::Day, 2),
        "D" => number(Field::Weekday, 1),
        "HH24" => number(Field::Hour, 2),
        "HH12" | "HH" => number(Field::HourOfHalf, 2),
        "MI" => number(Field::Minute, 2),
        "SS" => number(Field::Second, 2),
        "MS" => Item::Fraction(3),
        "US" => Item::Fraction(6),
        "AM" | "PM" => name(Field::HalfOfDay, 2),
        "TZH:TZM" => Item::Offset(OffsetStyle::Extended),
        "TZH" | "OF" => Item::Offset(OffsetStyle::Shortest),
        _ => return None,
    })
}
