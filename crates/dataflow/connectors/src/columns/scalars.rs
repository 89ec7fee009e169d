//! Converts a cell to the type of a column. `None` means that it doesn't fit.
//!
//! JSON without a schema has no dates or decimals. So text is parsed, and numbers count days or milliseconds, as in Kafka Connect.
//!
//! Invariant: no number is rounded, and no code such as `01067` becomes a number.

use std::borrow::Cow;
use std::str::FromStr;

use arrow_array::timezone::Tz;
use arrow_array::types::Date32Type;
use arrow_cast::parse::{Parser, string_to_datetime, string_to_time_nanoseconds};
use mainstem_rows::scalar::calendar::is_zero_date;
use mainstem_sinks::{DatabaseValue, Double};
use mainstem_stdx::float::parse_exact;

const DAY_MICROS: i64 = 86_400_000_000;

pub(crate) fn boolean(cell: DatabaseValue<'_>) -> Option<bool> {
    match cell {
        DatabaseValue::Boolean(value) => Some(value),
        // A snapshot of MySQL has numbers for a `BOOLEAN`, even if the stream had booleans.
        DatabaseValue::Int(number @ (0 | 1)) => Some(number == 1),
        DatabaseValue::Text(text) => text.parse().ok(),
        _ => None,
    }
}

pub(crate) fn integer<T: TryFrom<i128>>(cell: DatabaseValue<'_>) -> Option<T> {
    let number = match cell {
        DatabaseValue::Int(number) => number.into(),
        // Nobody writes an integer as `12E3`, but codes look like that.
        DatabaseValue::Text(text) if text.contains(['e', 'E']) => return None,
        other => decimal(other, 19, 0)?,
    };
    number.try_into().ok()
}

pub(crate) fn double(cell: DatabaseValue<'_>) -> Option<f64> {
    match cell {
        DatabaseValue::Double(Double(value)) => Some(value),
        DatabaseValue::Int(value) if value as f64 as i128 == i128::from(value) => {
            Some(value as f64)
        }
        DatabaseValue::Int(_) => None,
        other => parse_exact(&number_text(other)?),
    }
}

pub(crate) fn float(cell: DatabaseValue<'_>) -> Option<f32> {
    match cell {
        DatabaseValue::Double(Double(value)) if f64::from(value as f32) == value => {
            Some(value as f32)
        }
        DatabaseValue::Int(value) => {
            (value as f32 as i128 == i128::from(value)).then_some(value as f32)
        }
        other => parse_exact(&number_text(other)?),
    }
}

/// `None` for a postcode such as `01067` or a phone number such as `+4930`. As numbers, they would lose their start.
fn number_text(cell: DatabaseValue<'_>) -> Option<Cow<'_, str>> {
    let text = text(cell)?;
    let unsigned = text.strip_prefix('-').unwrap_or(&text).as_bytes();
    let is_code = matches!(unsigned, [b'+', b'0'..=b'9', ..] | [b'0', b'0'..=b'9', ..]);
    (!is_code).then_some(text)
}

/// True if the text is how a boolean or a number prints. `1.10` isn't.
pub(crate) fn prints_alike(text: &str) -> bool {
    fn is_printed<T: FromStr + ToString>(text: &str) -> bool {
        text.parse().is_ok_and(|value: T| value.to_string() == text)
    }
    is_printed::<bool>(text) || is_printed::<i64>(text) || is_printed::<f64>(text)
}

/// The unscaled number. It is never rounded.
pub(crate) fn decimal(cell: DatabaseValue<'_>, precision: u8, wanted_scale: i8) -> Option<i128> {
    let (unscaled, scale) = match cell {
        DatabaseValue::Decimal { unscaled, scale } => (unscaled, scale.into()),
        DatabaseValue::Int(number) => (number.into(), 0),
        other => parse_decimal(&number_text(other)?)?,
    };
    let shift = i32::from(wanted_scale).checked_sub(scale)?;
    let factor = 10_i128.checked_pow(shift.unsigned_abs())?;
    let scaled = match shift {
        0.. => unscaled.checked_mul(factor)?,
        _ => (unscaled % factor == 0).then_some(unscaled / factor)?,
    };
    (scaled.unsigned_abs() < 10_u128.checked_pow(precision.into())?).then_some(scaled)
}

/// Example: `1.25e1` is 125 with the scale 1.
fn parse_decimal(text: &str) -> Option<(i128, i32)> {
    let (digits, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let scale = i32::try_from(fraction.len()).ok()?;
    let unscaled = [whole, fraction].concat().parse().ok()?;
    Some((unscaled, scale.checked_sub(exponent.parse().ok()?)?))
}

pub(crate) fn text(cell: DatabaseValue<'_>) -> Option<Cow<'_, str>> {
    match cell {
        DatabaseValue::Text(text) => Some(text),
        other => Some(other.to_string().into()),
    }
}

pub(crate) fn bytes(cell: DatabaseValue<'_>) -> Option<Cow<'_, [u8]>> {
    use base64::prelude::{BASE64_STANDARD, Engine};
    match cell {
        DatabaseValue::Bytes(bytes) => Some(bytes),
        DatabaseValue::Text(text) => BASE64_STANDARD.decode(&*text).ok().map(Cow::Owned),
        _ => None,
    }
}

/// Bytes of one length, or a UUID.
pub(crate) fn fixed(cell: DatabaseValue<'_>, length: i32) -> Option<Cow<'_, [u8]>> {
    let uuid = match &cell {
        DatabaseValue::Text(text) if length == 16 => uuid::Uuid::try_parse(text).ok(),
        _ => None,
    };
    let found = uuid
        .map(|uuid| Vec::from(uuid).into())
        .or_else(|| bytes(cell));
    found.filter(|bytes| bytes.len().try_into() == Ok(length))
}

/// Infinity is the largest number, as in DuckDB. MySQL's zero date is `-infinity`, as in SQL.
pub(crate) fn date(cell: DatabaseValue<'_>) -> Option<i32> {
    match cell {
        DatabaseValue::Date(days) => Some(days),
        DatabaseValue::Infinity { is_negative } => {
            Some(if is_negative { -i32::MAX } else { i32::MAX })
        }
        DatabaseValue::Int(days) => days.try_into().ok(),
        DatabaseValue::Text(text) if is_zero_date(&text) => Some(-i32::MAX),
        // The parser of dates would drop a time of day.
        DatabaseValue::Text(text) if text.contains(':') => {
            let micros = timestamp(DatabaseValue::Text(text))?;
            (micros % DAY_MICROS == 0).then_some((micros / DAY_MICROS).try_into().ok()?)
        }
        DatabaseValue::Text(text) => Date32Type::parse(&text),
        _ => None,
    }
}

/// Parquet and Iceberg have no 24:00.
pub(crate) fn time(cell: DatabaseValue<'_>) -> Option<i64> {
    let micros = match cell {
        DatabaseValue::Time(micros) => micros,
        DatabaseValue::Int(millis) => millis.checked_mul(1000)?,
        DatabaseValue::Text(text) => string_to_time_nanoseconds(&text).ok()? / 1000,
        _ => return None,
    };
    (0..DAY_MICROS).contains(&micros).then_some(micros)
}

pub(crate) fn timestamp(cell: DatabaseValue<'_>) -> Option<i64> {
    match cell {
        // As milliseconds, this is after the year 9999. So it has a finer unit, and nothing shows which.
        DatabaseValue::Int(253_402_300_800_000..) => None,
        DatabaseValue::Timestamp(micros) => Some(micros),
        DatabaseValue::Infinity { is_negative } => {
            Some(if is_negative { -i64::MAX } else { i64::MAX })
        }
        DatabaseValue::Int(millis) => millis.checked_mul(1000),
        DatabaseValue::Text(text) if is_zero_date(&text) => Some(-i64::MAX),
        DatabaseValue::Text(text) => {
            Some(string_to_datetime(&utc()?, &text).ok()?.timestamp_micros())
        }
        _ => None,
    }
}

/// Nanoseconds since 1970. They reach from 1677 to 2262.
pub(crate) fn parse_nanos(text: &str) -> Option<i64> {
    string_to_datetime(&utc()?, text)
        .ok()?
        .timestamp_nanos_opt()
}

fn utc() -> Option<Tz> {
    "+00:00".parse().ok()
}
