//! Converts one field to the value of a column. The conversion is exact or fails, except for what the decoder finds. Nothing is guessed.

use std::borrow::Cow;

use arrow::array::{Array, AsArray};
use arrow::datatypes::{
    DataType, Date32Type, Decimal128Type, Float64Type, Int32Type, Int64Type, IntervalMonthDayNano,
    IntervalMonthDayNanoType, Time64MicrosecondType, TimestampMicrosecondType,
};

use super::number::Number;
use super::{calendar, domain, interval, time};
use crate::limits::DAY;
use crate::schema::{ColumnType, Domain, TimestampUnit};
use crate::spelling::ValueFormat;

/// The years 1 to 9999, which every system can show.
pub const TIMES: std::ops::Range<i64> = -719_162 * DAY..2_932_897 * DAY;

/// A field in the form that its format provides.
#[derive(Clone, Debug, PartialEq)]
pub enum Scalar<'a> {
    Null,
    Boolean(bool),
    /// A number as written.
    Number(Cow<'a, str>),
    Text(Cow<'a, str>),
    /// A JSON object or array as written.
    Nested(&'a str),
}

impl ValueFormat {
    /// The field in the form that a conversion reads.
    pub fn read<'a>(&self, field: Scalar<'a>) -> Scalar<'a> {
        match (&field, self.order) {
            (Scalar::Text(text) | Scalar::Number(text), _)
                if self.nulls.iter().any(|it| it == text.trim()) =>
            {
                Scalar::Null
            }
            (Scalar::Text(text), Some(order)) => order
                .iso(text)
                .map_or(field, |iso| Scalar::Text(iso.into())),
            _ => field,
        }
    }
}

/// The value of a column.
#[derive(Clone, Debug, PartialEq)]
pub enum ScalarValue<'a> {
    Null,
    Boolean(bool),
    Int(i32),
    BigInt(i64),
    Double(f64),
    Decimal(i128),
    Text(Cow<'a, str>),
    /// Microseconds since 1970, UTC.
    Timestamp(i64),
    /// Days since 1970.
    Date(i32),
    /// Microseconds since midnight.
    Time(i64),
    Interval(IntervalMonthDayNano),
    /// The elements of an ARRAY, the fields of a ROW, or the entries of a MAP, which are rows.
    Nested(Box<[Self]>),
}

impl<'a> ScalarValue<'a> {
    /// Reads a column that has the Arrow type of a [`ColumnType`].
    pub fn at(column: &'a dyn Array, row: usize) -> Self {
        match column.data_type() {
            _ if column.is_null(row) => Self::Null,
            DataType::Boolean => Self::Boolean(column.as_boolean().value(row)),
            DataType::Int32 => Self::Int(column.as_primitive::<Int32Type>().value(row)),
            DataType::Int64 => Self::BigInt(column.as_primitive::<Int64Type>().value(row)),
            DataType::Float64 => Self::Double(column.as_primitive::<Float64Type>().value(row)),
            DataType::Decimal128(..) => {
                Self::Decimal(column.as_primitive::<Decimal128Type>().value(row))
            }
            DataType::Utf8 => Self::Text(column.as_string::<i32>().value(row).into()),
            DataType::Timestamp(..) => {
                Self::Timestamp(column.as_primitive::<TimestampMicrosecondType>().value(row))
            }
            DataType::Date32 => Self::Date(column.as_primitive::<Date32Type>().value(row)),
            DataType::Time64(_) => {
                Self::Time(column.as_primitive::<Time64MicrosecondType>().value(row))
            }
            DataType::Interval(_) => {
                Self::Interval(column.as_primitive::<IntervalMonthDayNanoType>().value(row))
            }
            DataType::Struct(_) => Self::Nested(
                column
                    .as_struct()
                    .columns()
                    .iter()
                    .map(|it| Self::at(it, row))
                    .collect(),
            ),
            DataType::List(_) => {
                let lists = column.as_list::<i32>();
                let [start, end] =
                    [row, row + 1].map(|at| lists.value_offsets()[at].unsigned_abs() as usize);
                Self::Nested(
                    (start..end)
                        .map(|at| Self::at(lists.values(), at))
                        .collect(),
                )
            }
            other => unreachable!("no column has the type {other}"),
        }
    }

    /// About its size in a column.
    pub fn bytes(&self) -> usize {
        let content = match self {
            Self::Text(text) => text.len(),
            Self::Nested(parts) => parts.iter().map(Self::bytes).sum(),
            _ => 0,
        };
        size_of::<u32>() + content
    }

    /// The same value, without a copy of its text.
    pub fn borrowed(&self) -> ScalarValue<'_> {
        match self {
            Self::Text(text) => ScalarValue::Text(Cow::Borrowed(text)),
            other => other.clone(),
        }
    }

    pub fn into_owned(self) -> ScalarValue<'static> {
        match self {
            Self::Null => ScalarValue::Null,
            Self::Text(text) => ScalarValue::Text(text.into_owned().into()),
            Self::Boolean(value) => ScalarValue::Boolean(value),
            Self::Int(value) => ScalarValue::Int(value),
            Self::BigInt(value) => ScalarValue::BigInt(value),
            Self::Double(value) => ScalarValue::Double(value),
            Self::Decimal(value) => ScalarValue::Decimal(value),
            Self::Timestamp(value) => ScalarValue::Timestamp(value),
            Self::Date(value) => ScalarValue::Date(value),
            Self::Time(value) => ScalarValue::Time(value),
            Self::Interval(value) => ScalarValue::Interval(value),
            Self::Nested(parts) => {
                ScalarValue::Nested(parts.into_iter().map(Self::into_owned).collect())
            }
        }
    }
}

/// Converts a field. `None` if it doesn't fit the column exactly.
pub fn convert<'a>(
    scalar: Scalar<'a>,
    column_type: &ColumnType,
    time_unit: TimestampUnit,
) -> Option<ScalarValue<'a>> {
    if scalar == Scalar::Null {
        return Some(ScalarValue::Null);
    }
    match *column_type {
        // See `decode/nested.rs`.
        ColumnType::Array(_) | ColumnType::Row(_) | ColumnType::Map(..) => None,
        ColumnType::Text => Some(ScalarValue::Text(match scalar {
            Scalar::Text(text) | Scalar::Number(text) => text,
            Scalar::Nested(text) => Cow::Borrowed(text),
            Scalar::Boolean(true) => Cow::Borrowed("true"),
            Scalar::Boolean(false) => Cow::Borrowed("false"),
            Scalar::Null => return None,
        })),
        ColumnType::Boolean => match scalar {
            Scalar::Boolean(value) => Some(ScalarValue::Boolean(value)),
            Scalar::Text(text) | Scalar::Number(text) => boolean(&text).map(ScalarValue::Boolean),
            _ => None,
        },
        ColumnType::Int => integer(&scalar)
            .and_then(|n| i32::try_from(n).ok())
            .map(ScalarValue::Int),
        ColumnType::BigInt => integer(&scalar)
            .and_then(|n| i64::try_from(n).ok())
            .map(ScalarValue::BigInt),
        ColumnType::Decimal(precision, scale) => {
            let value = number(&scalar)?.at_scale(i32::from(scale))?;
            let limit = 10_u128.checked_pow(u32::from(precision))?;
            (value.unsigned_abs() < limit).then_some(ScalarValue::Decimal(value))
        }
        ColumnType::Double => double(&scalar).map(ScalarValue::Double),
        ColumnType::Timestamp => match (count(&scalar), &scalar) {
            (Some(text), _) => {
                let micros = Number::parse(text)?.at_scale(time_unit.scale())?;
                instant(i64::try_from(micros).ok()?)
            }
            (None, Scalar::Text(text)) => time::timestamp(text)
                .or_else(|| calendar::far_timestamp(text))
                .map(ScalarValue::Timestamp),
            _ => None,
        },
        ColumnType::Date => match &scalar {
            // A number is only a date as 20260131.
            Scalar::Text(text) | Scalar::Number(text) => time::date(text)
                .or_else(|| calendar::far_date(text))
                .map(ScalarValue::Date),
            _ => None,
        },
        ColumnType::Time => interval::time_of_day(text(&scalar)?).map(ScalarValue::Time),
        ColumnType::Interval => interval::interval(text(&scalar)?).map(ScalarValue::Interval),
        ColumnType::Domain(ref domain) => of_domain(scalar, domain, time_unit),
    }
}

fn text<'a>(scalar: &'a Scalar<'_>) -> Option<&'a str> {
    match scalar {
        Scalar::Text(text) => Some(text),
        _ => None,
    }
}

fn of_domain<'a>(
    scalar: Scalar<'a>,
    domain: &Domain,
    time_unit: TimestampUnit,
) -> Option<ScalarValue<'a>> {
    let is_word = text(&scalar).is_some_and(|it| !it.trim_start().starts_with(['{', '[']));
    match (convert(scalar, domain.base(), time_unit)?, domain) {
        (ScalarValue::Double(number), _) => {
            let real = domain::real(number);
            (real.is_finite() == number.is_finite()).then_some(ScalarValue::Double(real))
        }
        // A string holds JSON, as in a change event or in CSV. Any other word is the value itself.
        (ScalarValue::Text(text), Domain::Json | Domain::Jsonb) if is_word => {
            let string = || serde_json::Value::from(&*text).to_string().into();
            let json = domain.canonical(text.clone()).unwrap_or_else(string);
            Some(ScalarValue::Text(json))
        }
        (ScalarValue::Text(text), _) => domain.canonical(text).map(ScalarValue::Text),
        (same, _) => Some(same),
    }
}

/// Converts microseconds since 1970.
pub fn instant(micros: i64) -> Option<ScalarValue<'static>> {
    TIMES
        .contains(&micros)
        .then_some(ScalarValue::Timestamp(micros))
}

/// Converts a number of days since 1970.
pub fn day(days: &str) -> Option<ScalarValue<'static>> {
    let days: i32 = days.parse().ok()?;
    let micros = i64::from(days).checked_mul(DAY)?;
    TIMES.contains(&micros).then_some(ScalarValue::Date(days))
}

fn number(scalar: &Scalar<'_>) -> Option<Number> {
    match scalar {
        Scalar::Number(text) => Number::parse(text),
        Scalar::Text(text) => Number::parse(text.trim()),
        _ => None,
    }
}

fn integer(scalar: &Scalar<'_>) -> Option<i128> {
    // Most integers are written plainly.
    if let Scalar::Number(text) | Scalar::Text(text) = scalar
        && let Ok(value) = text.parse::<i64>()
    {
        return Some(value.into());
    }
    number(scalar)?.at_scale(0)
}

/// Replaces -0.0 by 0.0 and every NaN by the same NaN, so that GROUP BY treats equal values as one group.
fn double(scalar: &Scalar<'_>) -> Option<f64> {
    let (Scalar::Number(text) | Scalar::Text(text)) = scalar else {
        return None;
    };
    let value: f64 = text.trim().parse().ok()?;
    // Too large for a DOUBLE, such as 1e400.
    if value.is_infinite() && text.contains(|it: char| it.is_ascii_digit()) {
        return None;
    }
    Some(if value.is_nan() {
        f64::NAN
    } else {
        value + 0.0
    })
}

/// The spellings of `CAST`, and of PostgreSQL.
fn boolean(text: &str) -> Option<bool> {
    match text.trim().to_ascii_lowercase().as_str() {
        "true" | "tru" | "tr" | "t" | "yes" | "ye" | "y" | "on" | "1" => Some(true),
        "false" | "fals" | "fal" | "fa" | "f" | "no" | "n" | "off" | "of" | "0" => Some(false),
        _ => None,
    }
}

/// The digits of a time that is a number, even in quotes. Text with fewer than nine digits could be a date, such as `20260131`.
pub fn count<'a>(scalar: &'a Scalar<'_>) -> Option<&'a str> {
    match scalar {
        Scalar::Number(text) => Some(text),
        Scalar::Text(text) => {
            let text = text.trim();
            let mut first = text.trim_start_matches('-').get(..9)?.bytes();
            first.all(|byte| byte.is_ascii_digit()).then_some(text)
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::{Scalar, ScalarValue, convert};
    use crate::schema::{ColumnType, TimestampUnit};

    fn check(scalar: Scalar<'_>, column_type: ColumnType, wanted: Option<ScalarValue<'_>>) {
        let found = convert(scalar.clone(), &column_type, TimestampUnit::Milliseconds);
        assert_eq!(found, wanted, "{scalar:?} as {column_type}");
    }

    #[test]
    fn fields_are_converted_exactly_or_rejected() {
        use ColumnType::{BigInt, Boolean, Date, Decimal, Double, Int, Text, Timestamp};
        let number = |text: &'static str| Scalar::Number(text.into());
        let text = |text: &'static str| Scalar::Text(text.into());
        check(
            number("9007199254740993"),
            BigInt,
            Some(ScalarValue::BigInt(9_007_199_254_740_993)),
        );
        check(number("1.0"), BigInt, Some(ScalarValue::BigInt(1)));
        check(text("1"), BigInt, Some(ScalarValue::BigInt(1)));
        check(number("1.5"), BigInt, None);
        check(number("9223372036854775808"), BigInt, None);
        check(number("2147483648"), Int, None);
        check(number("1.005"), Decimal(10, 2), None);
        check(
            number("1.10"),
            Decimal(10, 2),
            Some(ScalarValue::Decimal(110)),
        );
        check(number("100"), Decimal(4, 2), None);
        check(number("-0.0"), Double, Some(ScalarValue::Double(0.0)));
        check(number("1e400"), Double, None);
        check(
            Scalar::Boolean(true),
            Boolean,
            Some(ScalarValue::Boolean(true)),
        );
        check(number("2"), Boolean, None);
        check(text("1e400"), Double, None);
        check(number("1.50"), Text, Some(ScalarValue::Text("1.50".into())));
        check(
            Scalar::Nested("[1, 2]"),
            Text,
            Some(ScalarValue::Text("[1, 2]".into())),
        );
        check(text("2026-13-01"), Date, None);
        check(text("1970-01-02"), Date, Some(ScalarValue::Date(1)));
        check(text("9999-12-31"), Date, Some(ScalarValue::Date(2_932_896)));
        check(text("yesterday"), Timestamp, None);
        let forever = Some(ScalarValue::Timestamp(253_402_300_799_000_000));
        check(text("9999-12-31T23:59:59Z"), Timestamp, forever);
        check(number("9200000000000000"), Timestamp, None);
    }

    #[test]
    fn all_forms_of_a_time_give_the_same_instant() {
        let wanted = Some(ScalarValue::Timestamp(1_767_225_600_000_000));
        for form in [
            Scalar::Number("1767225600000".into()),
            Scalar::Text("2026-01-01T00:00:00Z".into()),
            Scalar::Text("2026-01-01T02:00:00+02:00".into()),
            Scalar::Text("2026-01-01 00:00:00".into()),
            Scalar::Text("2026-01-01".into()),
        ] {
            check(form, ColumnType::Timestamp, wanted.clone());
        }
        let seconds = convert(
            Scalar::Number("1767225600.5".into()),
            &ColumnType::Timestamp,
            TimestampUnit::Seconds,
        );
        assert_eq!(seconds, Some(ScalarValue::Timestamp(1_767_225_600_500_000)));
    }
}
