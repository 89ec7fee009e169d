//! Converts a cell to the type of a column. `None` means that it doesn't fit.
//!
//! JSON without a schema has no dates or decimals. So text is parsed, and numbers count days or milliseconds, as in Kafka Connect.

use std::borrow::Cow;

use arrow_array::types::{Date32Type, Time64MicrosecondType};
use arrow_cast::parse::Parser;
use mainstem_sinks::{Cell, Double};

pub(super) fn boolean(cell: Cell<'_>) -> Option<bool> {
    match cell {
        Cell::Boolean(value) => Some(value),
        Cell::Text(text) => text.parse().ok(),
        _ => None,
    }
}

pub(super) fn integer<T: TryFrom<i128>>(cell: Cell<'_>) -> Option<T> {
    let number = match cell {
        Cell::Int(number) => number.into(),
        other => decimal(other, 19, 0)?,
    };
    number.try_into().ok()
}

pub(super) fn double(cell: Cell<'_>) -> Option<f64> {
    match cell {
        Cell::Double(Double(value)) => Some(value),
        Cell::Int(value) => Some(value as f64),
        other => text(other)?.parse().ok(),
    }
}

/// The unscaled number. It is never rounded.
pub(super) fn decimal(cell: Cell<'_>, precision: u8, wanted_scale: i8) -> Option<i128> {
    let (unscaled, scale) = match cell {
        Cell::Decimal { unscaled, scale } => (unscaled, scale.into()),
        Cell::Int(number) => (number.into(), 0),
        other => parse_decimal(&text(other)?)?,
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

pub(super) fn text(cell: Cell<'_>) -> Option<Cow<'_, str>> {
    match cell {
        Cell::Text(text) => Some(text),
        other => Some(other.to_string().into()),
    }
}

pub(super) fn bytes(cell: Cell<'_>) -> Option<Cow<'_, [u8]>> {
    use base64::prelude::{BASE64_STANDARD, Engine};
    match cell {
        Cell::Bytes(bytes) => Some(bytes),
        Cell::Text(text) => BASE64_STANDARD.decode(&*text).ok().map(Cow::Owned),
        _ => None,
    }
}

/// Bytes of one length, or a UUID.
pub(super) fn fixed(cell: Cell<'_>, length: i32) -> Option<Cow<'_, [u8]>> {
    let uuid = match &cell {
        Cell::Text(text) if length == 16 => uuid::Uuid::try_parse(text).ok(),
        _ => None,
    };
    let found = uuid
        .map(|uuid| Vec::from(uuid).into())
        .or_else(|| bytes(cell));
    found.filter(|bytes| bytes.len().try_into() == Ok(length))
}

/// Infinity is the largest number, as in DuckDB.
pub(super) fn date(cell: Cell<'_>) -> Option<i32> {
    match cell {
        Cell::Date(days) => Some(days),
        Cell::Infinity { is_negative } => Some(if is_negative { -i32::MAX } else { i32::MAX }),
        Cell::Int(days) => days.try_into().ok(),
        Cell::Text(text) => Date32Type::parse(&text),
        _ => None,
    }
}

/// Parquet and Iceberg have no 24:00.
pub(super) fn time(cell: Cell<'_>) -> Option<i64> {
    let micros = match cell {
        Cell::Time(micros) => micros,
        Cell::Int(millis) => millis.checked_mul(1000)?,
        Cell::Text(text) => Time64MicrosecondType::parse(&text)?,
        _ => return None,
    };
    (0..86_400_000_000).contains(&micros).then_some(micros)
}

pub(super) fn timestamp(cell: Cell<'_>) -> Option<i64> {
    match cell {
        // As milliseconds, this is after the year 9999. So it has a finer unit, and nothing shows which.
        Cell::Int(253_402_300_800_000..) => None,
        Cell::Timestamp(micros) => Some(micros),
        Cell::Infinity { is_negative } => Some(if is_negative { -i64::MAX } else { i64::MAX }),
        Cell::Int(millis) => millis.checked_mul(1000),
        Cell::Text(text) => {
            let utc: arrow_array::timezone::Tz = "+00:00".parse().ok()?;
            let time = arrow_cast::parse::string_to_datetime(&utc, &text).ok()?;
            Some(time.timestamp_micros())
        }
        _ => None,
    }
}
