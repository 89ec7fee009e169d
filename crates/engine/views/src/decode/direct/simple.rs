//! The conversions of a cell that lose nothing, and depend on no option of its topic.

use base64::prelude::{BASE64_STANDARD, Engine};
use mainstem_rows::limits::DAY;
use mainstem_rows::scalar::{ScalarValue, time, value};
use mainstem_rows::schema::ColumnType;
use mainstem_schema::FieldCell;
use mainstem_schema::avro::{Logical, TimeUnit};

use crate::decode::{LogicalType, debezium};

/// The powers of ten that the scale of a cell can need.
const TENS: [i64; 19] = {
    let (mut all, mut at) = ([1; 19], 1);
    while at < all.len() {
        all[at] = all[at - 1] * 10;
        at += 1;
    }
    all
};

/// `None` if the cell needs the rules of the plain path. So do all cells of a topic with marks for NULL.
#[inline(always)]
pub(super) fn simple<'a>(
    cell: &FieldCell<'a>,
    meaning: Option<LogicalType>,
    column_type: &ColumnType,
) -> Option<ScalarValue<'a>> {
    let column_type = column_type.as_read();
    match (cell, column_type, meaning) {
        (&FieldCell::Decimal(digits, scale), _, None) => number(digits, scale, column_type),
        (FieldCell::Text(text), ColumnType::Text, None) if !debezium::is_placeholder(text) => {
            Some(ScalarValue::Text(text.clone()))
        }
        (
            FieldCell::Text(text),
            ColumnType::Timestamp,
            None | Some(LogicalType::ZonedTimestamp),
        ) => time::usual(text.as_bytes()).map(ScalarValue::Timestamp),
        (&FieldCell::Boolean(truth), ColumnType::Boolean, _) => Some(ScalarValue::Boolean(truth)),
        (&FieldCell::Double(number), ColumnType::Double, None) => {
            Some(ScalarValue::Double(number + 0.0))
        }
        (&FieldCell::Time(logical, count), ..) => counted(logical, count, column_type),
        (&FieldCell::Decimal(days, 0), _, Some(LogicalType::Date)) => {
            counted(Logical::Date, days, column_type)
        }
        (&FieldCell::Decimal(count, 0), _, Some(LogicalType::Timestamp(unit))) => {
            counted(Logical::Timestamp(unit), count, column_type)
        }
        (FieldCell::Text(text), ColumnType::Decimal(..), Some(LogicalType::Decimal(scale))) => {
            encoded(text, scale, column_type)
        }
        _ => None,
    }
}

#[inline(always)]
fn number(digits: i64, scale: u32, column_type: &ColumnType) -> Option<ScalarValue<'static>> {
    match *column_type {
        ColumnType::BigInt if scale == 0 => Some(ScalarValue::BigInt(digits)),
        ColumnType::Int if scale == 0 => digits.try_into().ok().map(ScalarValue::Int),
        ColumnType::Decimal(precision, wanted) => {
            decimal((digits, scale), precision, wanted).map(|it| ScalarValue::Decimal(it.into()))
        }
        ColumnType::Double => double(digits, scale).map(ScalarValue::Double),
        _ => None,
    }
}

/// Both operands are exact, so the quotient is the nearest DOUBLE.
#[inline(always)]
pub(super) fn double(digits: i64, scale: u32) -> Option<f64> {
    let divisor = *TENS.get(scale as usize)?;
    (digits.unsigned_abs() < 10_u64.pow(f64::DIGITS)).then(|| digits as f64 / divisor as f64)
}

/// Connect's decimal: the unscaled value in Base64.
fn encoded(text: &str, scale: i32, column_type: &ColumnType) -> Option<ScalarValue<'static>> {
    let mut bytes = [0; 9];
    let length = BASE64_STANDARD.decode_slice(text, &mut bytes).ok()?;
    match FieldCell::decimal(&bytes[..length], scale.try_into().ok()?)? {
        FieldCell::Decimal(digits, scale) => number(digits, scale, column_type),
        _ => None,
    }
}

#[inline(always)]
pub(super) fn at_scale((digits, scale): (i64, u32), wanted: i32) -> Option<i64> {
    let missing = usize::try_from(wanted - scale.cast_signed()).ok()?;
    digits.checked_mul(*TENS.get(missing)?)
}

#[inline(always)]
pub(super) fn decimal(number: (i64, u32), precision: u8, scale: i8) -> Option<i64> {
    let value = at_scale(number, scale.into())?;
    let limit = TENS.get(usize::from(precision));
    if limit.is_some_and(|limit| value.unsigned_abs() >= limit.unsigned_abs()) {
        return None;
    }
    Some(value)
}

/// A date or a time of Avro or Protobuf, in a column of the same type.
fn counted(logical: Logical, count: i64, column_type: &ColumnType) -> Option<ScalarValue<'static>> {
    match (logical, column_type) {
        (Logical::Date, ColumnType::Date) => {
            value::instant(count.checked_mul(DAY)?)?;
            count.try_into().ok().map(ScalarValue::Date)
        }
        (Logical::Timestamp(unit) | Logical::LocalTimestamp(unit), ColumnType::Timestamp) => {
            let micros = match unit {
                TimeUnit::Millis => count.checked_mul(1000)?,
                TimeUnit::Micros => count,
                TimeUnit::Nanos => (count % 1000 == 0).then_some(count / 1000)?,
            };
            // Without a text form, the unit of the topic can apply.
            jiff::Timestamp::from_microsecond(micros).ok()?;
            value::instant(micros)
        }
        _ => None,
    }
}
