//! What a field loses although its column accepts it. Ordinary values take only a look at their length or their first characters.

use mainstem_rows::scalar::calendar::{INFINITE_DAY, INFINITE_TIME, is_too_far};
use mainstem_rows::schema::{ColumnType, TimestampUnit};
use mainstem_schema::avro::TimeUnit;

use super::logical_type::LogicalType;
use super::number::Number;
use super::time;
use super::value::{Scalar, ScalarValue};

/// A DOUBLE keeps every number with so many digits.
const DOUBLE_DIGITS: usize = 15;
/// The shortest time with seven digits after the point.
const FINE_TIME: &str = "20260131T120000.1234567";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Loss {
    /// A DOUBLE has fewer digits than the number.
    Digits,
    /// The zeros at the start of a code, such as "01067".
    Zeros,
    Nanoseconds,
    /// A number in a TEXT column compares as text.
    Order,
    /// An object has fields that its ROW lacks.
    Fields,
    /// A DATE drops the time of day.
    Hours,
    /// A date is after the year 294246, or outside the calendar.
    Calendar,
    /// An ARRAY has one dimension, which starts at 1.
    Shape,
}

impl Loss {
    pub(super) const ALL: [Self; 8] = [
        Self::Digits,
        Self::Zeros,
        Self::Nanoseconds,
        Self::Order,
        Self::Fields,
        Self::Hours,
        Self::Calendar,
        Self::Shape,
    ];

    /// True if somebody who declares the column wants that.
    pub(super) fn is_intended(self) -> bool {
        matches!(self, Self::Order | Self::Fields | Self::Hours)
    }

    /// Compares a field with the value that it became.
    pub(super) fn of(
        field: &Scalar<'_>,
        meaning: Option<LogicalType>,
        value: &ScalarValue<'_>,
    ) -> Option<Self> {
        if let (
            Some(meaning @ (LogicalType::Decimal(_) | LogicalType::VariableDecimal)),
            ScalarValue::Double(_),
        ) = (meaning, value)
        {
            let unit = TimestampUnit::Milliseconds;
            return match meaning.convert(field.clone(), &ColumnType::Text, unit)? {
                ScalarValue::Text(text) => Self::of(&Scalar::Number(text), None, value),
                _ => None,
            };
        }
        let (Scalar::Number(text) | Scalar::Text(text)) = field else {
            return None;
        };
        match (value, meaning) {
            (ScalarValue::Null, Some(_)) => Some(Self::Calendar),
            (ScalarValue::Date(INFINITE_DAY), Some(_)) => {
                text.parse().is_ok_and(is_too_far).then_some(Self::Calendar)
            }
            (ScalarValue::Timestamp(INFINITE_TIME), Some(_)) => {
                let is_infinite =
                    text == "infinity" || text.parse::<i64>().is_ok_and(|it| it > INFINITE_TIME);
                (!is_infinite).then_some(Self::Calendar)
            }
            (
                ScalarValue::Int(_)
                | ScalarValue::BigInt(_)
                | ScalarValue::Decimal(_)
                | ScalarValue::Double(_),
                None,
            ) if matches!(text.as_bytes(), [b'0', b'0'..=b'9', ..]) => Some(Self::Zeros),
            (ScalarValue::Date(_), None) => time::is_more_than_date(text).then_some(Self::Hours),
            (ScalarValue::Double(double), _) => is_rounded(text, *double).then_some(Self::Digits),
            (ScalarValue::Timestamp(_), Some(LogicalType::Timestamp(TimeUnit::Nanos)))
            | (ScalarValue::Text(_), Some(LogicalType::Time(TimeUnit::Nanos)))
                if matches!(field, Scalar::Number(_)) =>
            {
                (!text.ends_with("000") && text != "0").then_some(Self::Nanoseconds)
            }
            (ScalarValue::Timestamp(_), _) => has_nanoseconds(text).then_some(Self::Nanoseconds),
            _ => None,
        }
    }

    pub(super) fn warning(self, columns: &str, topic: &str) -> String {
        let (what, remedy) = match self {
            Self::Digits => ("digits that a DOUBLE can't hold", "DECIMAL or TEXT"),
            Self::Hours => ("their time of day", "TIMESTAMP"),
            Self::Calendar => (
                "their date, which is after the year 294246 or outside the calendar",
                "TEXT",
            ),
            Self::Shape => ("their dimensions or bounds", "TEXT"),
            Self::Zeros => ("the zeros at their start", "TEXT"),
            Self::Nanoseconds => ("digits finer than a microsecond", "TEXT or BIGINT"),
            Self::Order | Self::Fields => {
                let what = match self {
                    Self::Order => "numbers, which compare as TEXT",
                    _ => "fields that are left out",
                };
                return format!(
                    "{columns} of topic {topic} has {what}, because the type was guessed from earlier records; correct it with SHOW CREATE and CREATE OR REPLACE"
                );
            }
        };
        format!("values in {columns} of topic {topic} lose {what}; to keep them, declare {remedy}")
    }
}

fn is_rounded(text: &str, double: f64) -> bool {
    if (text.len() <= DOUBLE_DIGITS && double.is_normal()) || !double.is_finite() {
        return false;
    }
    let text = text.trim();
    !Number::parse(text).is_some_and(|number| number.is_rounding_of(double))
        && mainstem_stdx::float::parse_exact::<f64>(text).is_none()
}

fn has_nanoseconds(time: &str) -> bool {
    if time.len() < FINE_TIME.len() {
        return false;
    }
    let fraction = time.bytes().rposition(|byte| matches!(byte, b'.' | b','));
    let fraction = fraction.map_or(&[][..], |at| &time.as_bytes()[at + 1..]);
    let digits = fraction.iter().take_while(|byte| byte.is_ascii_digit());
    digits.skip(6).any(|digit| *digit != b'0')
}
