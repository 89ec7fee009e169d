//! Logical types of Avro, Kafka Connect and Debezium: what a number or a Base64 text stands for.

use base64::prelude::{BASE64_STANDARD, Engine};
use mainstem_rows::limits::DAY;
use mainstem_rows::scalar::calendar::{
    INFINITE_DAY, clamped_day, clamped_time, is_outside_calendar, is_zero_date,
};
use mainstem_rows::scalar::interval::{self, clock_text};
use mainstem_rows::schema::{ColumnType, Domain, TimestampUnit};
use mainstem_schema::ConnectType;
use mainstem_schema::avro::{self, Logical, TimeUnit, format_decimal};
use serde::Deserialize;

use super::value::{self, Scalar, ScalarValue};
use crate::limits::BITS_PADDED_MAX;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LogicalType {
    /// The unscaled value in Base64, with this scale.
    Decimal(i32),
    /// An object with `scale` and such a `value`.
    VariableDecimal,
    /// Days since 1970.
    Date,
    /// Units since midnight.
    Time(TimeUnit),
    /// Units since 1970.
    Timestamp(TimeUnit),
    /// Text with a UTC offset.
    ZonedTimestamp,
    /// A number of units.
    Duration(TimeUnit),
    /// So many bits, as a little-endian number in Base64.
    Bits(u32),
}

#[derive(Deserialize)]
struct VariableDecimal {
    scale: i32,
    value: String,
}

impl LogicalType {
    /// The logical type of a Connect schema's name and its parameters.
    fn of_name(name: &str, parameters: &serde_json::Value) -> Option<Self> {
        Some(match ConnectType::named(name)? {
            ConnectType::Decimal => Self::Decimal(parameters["scale"].as_str()?.parse().ok()?),
            ConnectType::VariableDecimal => Self::VariableDecimal,
            ConnectType::Date => Self::Date,
            ConnectType::Time(unit) => Self::Time(unit),
            ConnectType::Timestamp(unit) => Self::Timestamp(unit),
            ConnectType::ZonedTimestamp => Self::ZonedTimestamp,
            ConnectType::Duration(unit) => Self::Duration(unit),
            ConnectType::Bits => Self::Bits(parameters["length"].as_str()?.parse().ok()?),
            // Their text says all.
            ConnectType::ZonedTime | ConnectType::Uuid | ConnectType::Json => return None,
        })
    }

    /// The logical type of a field in a schema of Connect's JSON converter.
    pub(super) fn of_connect(field: &serde_json::Value) -> Option<Self> {
        Self::of_name(field["name"].as_str()?, &field["parameters"])
    }

    pub(crate) fn of_avro(avro: &avro::AvroType) -> Option<Self> {
        match avro.logical {
            Some(Logical::Date) => Some(Self::Date),
            Some(Logical::Time(unit)) => Some(Self::Time(unit)),
            Some(Logical::Timestamp(unit) | Logical::LocalTimestamp(unit)) => {
                Some(Self::Timestamp(unit))
            }
            Some(Logical::Decimal { .. } | Logical::Uuid) => None,
            None => {
                let parameters = avro.properties.get("connect.parameters");
                let name = avro.properties.get("connect.name")?.as_str()?;
                Self::of_name(name, parameters.unwrap_or(&serde_json::Value::Null))
            }
        }
    }

    /// Like [`value::convert`]. A numeric column gets a time as the number that was sent.
    pub(super) fn convert<'a>(
        self,
        scalar: Scalar<'a>,
        column_type: &ColumnType,
        time_unit: TimestampUnit,
    ) -> Option<ScalarValue<'a>> {
        let scalar = match (self, scalar, column_type.as_read()) {
            // Base64 has groups of four characters.
            (Self::Decimal(scale), Scalar::Text(unscaled), _) if unscaled != "NaN" => {
                decimal(&unscaled, scale)?
            }
            (
                Self::Date | Self::Timestamp(_) | Self::ZonedTimestamp,
                Scalar::Text(text),
                ColumnType::Date | ColumnType::Timestamp,
            ) if is_outside_calendar(&text) => {
                return Some(match column_type.as_read() {
                    _ if !is_zero_date(&text) => ScalarValue::Null,
                    ColumnType::Date => ScalarValue::Date(-INFINITE_DAY),
                    _ => ScalarValue::Timestamp(clamped_time(i64::MIN)),
                });
            }
            (Self::VariableDecimal, Scalar::Nested(object), _) => {
                let VariableDecimal { scale, value } = serde_json::from_str(object).ok()?;
                decimal(&value, scale)?
            }
            (Self::Date, Scalar::Number(days), ColumnType::Date) => {
                return Some(ScalarValue::Date(clamped_day(days.parse().ok()?)));
            }
            // The rows from before a column became a timestamp.
            (Self::Date, Scalar::Number(days), ColumnType::Timestamp) => {
                let days = i64::from(clamped_day(days.parse().ok()?));
                return Some(ScalarValue::Timestamp(days * DAY));
            }
            (Self::Timestamp(unit), Scalar::Number(count), ColumnType::Timestamp) => {
                return Some(ScalarValue::Timestamp(clamped_time(micros(&count, unit)?)));
            }
            (Self::Time(unit), Scalar::Number(count), ColumnType::Text | ColumnType::Time) => {
                Scalar::Text(clock_text(micros(&count, unit)?).into())
            }
            (
                Self::Time(unit) | Self::Duration(unit),
                Scalar::Number(count),
                ColumnType::Interval,
            ) => {
                let length = interval::of_parts(0, 0, micros(&count, unit)?.into());
                return length.map(ScalarValue::Interval);
            }
            (Self::Bits(length), Scalar::Text(number), ColumnType::Domain(Domain::Bits)) => {
                Scalar::Text(bits(&number, length)?.into())
            }
            // The number has another unit than the column would assume.
            (_, Scalar::Number(_), ColumnType::Timestamp) => return None,
            (_, scalar, _) => scalar,
        };
        value::convert(scalar, column_type, time_unit)
    }
}

fn decimal(unscaled: &str, scale: i32) -> Option<Scalar<'static>> {
    let bytes = BASE64_STANDARD.decode(unscaled).ok()?;
    let text = match u8::try_from(scale) {
        Ok(scale) => format_decimal(&bytes, scale.into())?,
        Err(_) => format!("{}e{}", format_decimal(&bytes, 0)?, scale.checked_neg()?),
    };
    Some(Scalar::Number(text.into()))
}

/// Drops nanoseconds, as the conversion of a text does.
fn micros(count: &str, unit: TimeUnit) -> Option<i64> {
    let count: i64 = count.parse().ok()?;
    match unit {
        TimeUnit::Millis => Some(count.saturating_mul(1000)),
        TimeUnit::Micros => Some(count),
        TimeUnit::Nanos => Some(count.div_euclid(1000)),
    }
}

/// A string without a fixed length has lost its first zeros.
fn bits(number: &str, length: u32) -> Option<String> {
    let bytes = BASE64_STANDARD.decode(number).ok()?;
    let digits = String::from_iter(bytes.iter().rev().map(|it| format!("{it:08b}")));
    let digits = digits.trim_start_matches('0');
    let width = if length <= BITS_PADDED_MAX {
        length as usize
    } else {
        0
    };
    Some("0".repeat(width.saturating_sub(digits.len())) + digits)
}
