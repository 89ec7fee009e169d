//! The logical types of Kafka Connect, Debezium, Avro and Protobuf.

use arrow_schema::{DataType, Field};
use mainstem_convert::avro::LOGICAL_TYPE;
use mainstem_convert::{decimal, json};
use mainstem_plugin::{BadRecord, Kind, Schema, Value, logical};
use mainstem_schema::ConnectType;
use mainstem_schema::avro::TimeUnit;
use mainstem_sinks::{DatabaseValue, Double};

use super::limits::{BITS_MAX, DIGITS_MAX};
use super::{Typed, encoded};

/// Debezium writes PostgreSQL's `infinity` and `-infinity` as numbers beyond these, whatever the unit is.
const INFINITE_TIMESTAMP: u64 = 9_223_372_036_825_200_000;
const INFINITE_DATE: u32 = 2_146_033_979;

/// What a physical value stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LogicalType {
    Plain,
    Float32,
    Decimal {
        scale: i32,
    },
    /// A struct of scale and bytes: PostgreSQL's `numeric` without a precision.
    VariableDecimal,
    /// Avro's `big-decimal`: bytes that include the scale.
    BigDecimal,
    /// Protobuf's `uint64` and `fixed64`.
    Unsigned,
    Date,
    Time(Unit),
    /// Without a time zone, or in UTC: see [`is_instant`].
    Timestamp(Unit),
    Duration(Unit),
    /// Avro's `duration`, which has months and days.
    Period,
    Bits {
        length: usize,
    },
    ZonedTime,
    ZonedTimestamp,
    Uuid,
    Json,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unit {
    Millis,
    Micros,
    Nanos,
}

impl From<TimeUnit> for Unit {
    fn from(unit: TimeUnit) -> Self {
        match unit {
            TimeUnit::Millis => Self::Millis,
            TimeUnit::Micros => Self::Micros,
            TimeUnit::Nanos => Self::Nanos,
        }
    }
}

impl LogicalType {
    pub(crate) fn of(schema: Option<&Schema>) -> Self {
        let Some(schema) = schema else {
            return Self::Plain;
        };
        match schema.name.as_deref().and_then(ConnectType::named) {
            Some(ConnectType::Decimal) => {
                let scale = schema.parameter("scale").and_then(|text| text.parse().ok());
                scale.map_or(Self::Plain, |scale| Self::Decimal { scale })
            }
            Some(ConnectType::VariableDecimal) => Self::VariableDecimal,
            Some(ConnectType::Date) => Self::Date,
            Some(ConnectType::Time(unit)) => Self::Time(unit.into()),
            Some(ConnectType::Timestamp(unit)) => Self::Timestamp(unit.into()),
            Some(ConnectType::Duration(unit)) => Self::Duration(unit.into()),
            Some(ConnectType::ZonedTime) => Self::ZonedTime,
            Some(ConnectType::ZonedTimestamp) => Self::ZonedTimestamp,
            Some(ConnectType::Uuid) => Self::Uuid,
            Some(ConnectType::Json) => Self::Json,
            Some(ConnectType::Bits) => {
                let length = schema
                    .parameter("length")
                    .and_then(|text| text.parse().ok());
                let length = length.filter(|length| *length <= BITS_MAX);
                length.map_or(Self::Plain, |length| Self::Bits { length })
            }
            _ if matches!(schema.kind, Kind::Float32) => Self::Float32,
            _ if mainstem_convert::number::is_unsigned(schema) => Self::Unsigned,
            _ => match schema.parameter(LOGICAL_TYPE).unwrap_or_default() {
                "time-micros" => Self::Time(Unit::Micros),
                "time-nanos" => Self::Time(Unit::Nanos),
                "local-timestamp-millis" => Self::Timestamp(Unit::Millis),
                "timestamp-micros" | "local-timestamp-micros" => Self::Timestamp(Unit::Micros),
                "timestamp-nanos" | "local-timestamp-nanos" => Self::Timestamp(Unit::Nanos),
                "duration" => Self::Period,
                "big-decimal" => Self::BigDecimal,
                "uuid" => Self::Uuid,
                _ => Self::Plain,
            },
        }
    }

    /// Like [`Self::of`], but a column of numbers or bytes gets the physical value of a type that has [`Self::own_types`].
    pub(super) fn in_column(schema: Option<&Schema>, column: &Field) -> Self {
        use DataType::{Binary, FixedSizeBinary, LargeBinary};
        let meaning = Self::of(schema);
        let is_physical = match schema.map(|schema| &schema.kind) {
            Some(Kind::Bytes) => matches!(
                column.data_type(),
                Binary | LargeBinary | FixedSizeBinary(_)
            ),
            _ => !column.data_type().is_temporal(),
        };
        match is_physical && !meaning.own_types(schema).is_empty() {
            true => Self::Plain,
            false => meaning,
        }
    }

    /// How the names of the SQL types start that take [`Self::cell`]. Other columns take the physical value. Empty if all take the cell.
    ///
    /// Confluent's sinks don't know these logical types, so tables may have columns of their physical types.
    pub(crate) fn own_types(self, schema: Option<&Schema>) -> &'static [&'static str] {
        let has_name = schema.is_some_and(|schema| schema.name.is_some());
        match self {
            Self::Time(_) | Self::Timestamp(_) if !has_name => &["time", "date"],
            Self::Duration(_) => &["interval", "time"],
            Self::Period => &["interval", "text", "character"],
            Self::BigDecimal => &["numeric", "decimal", "double", "real", "text", "character"],
            Self::Uuid if schema.is_some_and(|schema| schema.kind == Kind::Bytes) => {
                &["uuid", "text", "character"]
            }
            // A `bit varying` can't be restored, because the bytes lack its length.
            Self::Bits { .. } => &["bit("],
            _ => &[],
        }
    }

    /// True for Avro's nanoseconds. Columns of times have microseconds, so a new column keeps the number.
    pub(crate) fn is_finer_than_columns(self, schema: Option<&Schema>) -> bool {
        matches!(self, Self::Time(Unit::Nanos) | Self::Timestamp(Unit::Nanos))
            && !self.own_types(schema).is_empty()
    }

    /// Reads a value as one cell. A nested value becomes JSON text.
    pub(crate) fn cell(self, typed: Typed<'_>) -> Result<DatabaseValue<'_>, BadRecord> {
        Ok(match (self, typed.value) {
            (_, Value::Null) => DatabaseValue::Null,
            (Self::Decimal { scale }, Value::Bytes(bytes)) => number(bytes, scale),
            (Self::VariableDecimal, Value::Struct(parts)) => match parts.as_slice() {
                [Value::Int(scale), Value::Bytes(bytes)] => number(bytes, narrow(*scale)?),
                _ => return Err(BadRecord::new("a decimal needs a scale and a value")),
            },
            (Self::BigDecimal, Value::Bytes(bytes)) => {
                let (unscaled, scale) = encoded::big_decimal(bytes).ok_or_else(malformed)?;
                number(unscaled, scale)
            }
            (Self::Unsigned, &Value::Int(wrapped @ ..0)) => DatabaseValue::Decimal {
                unscaled: wrapped.cast_unsigned().into(),
                scale: 0,
            },
            (Self::Duration(_), &Value::Int(end @ (i64::MIN | i64::MAX))) => infinity(end < 0),
            (Self::Duration(unit), Value::Int(length)) => {
                DatabaseValue::Text(encoded::duration(unit.micros(*length)?).into())
            }
            (Self::Period, Value::Bytes(bytes)) => {
                DatabaseValue::Text(encoded::period(bytes).ok_or_else(malformed)?.into())
            }
            (Self::Bits { length }, Value::Bytes(bytes)) => {
                DatabaseValue::Text(encoded::bits(bytes, length).into())
            }
            (Self::Uuid, Value::Bytes(bytes)) => {
                let uuid = uuid::Uuid::from_slice(bytes).map_err(|_| malformed())?;
                DatabaseValue::Text(uuid.to_string().into())
            }
            (Self::Date, Value::Int(days)) => date(narrow(*days)?),
            (Self::Time(unit), Value::Int(time)) => DatabaseValue::Time(unit.micros(*time)?),
            (Self::Timestamp(unit), Value::Int(time)) => match time.unsigned_abs() {
                INFINITE_TIMESTAMP.. if unit != Unit::Nanos => infinity(*time < 0),
                _ => DatabaseValue::Timestamp(unit.micros(*time)?),
            },
            (Self::ZonedTimestamp, Value::String(text)) => zoned(text),
            // Widening 0.1 would give 0.10000000149011612.
            (Self::Float32, Value::Float(value)) => {
                let shortest = (*value as f32).to_string();
                DatabaseValue::Double(Double(shortest.parse().unwrap_or(*value)))
            }
            (_, Value::Boolean(value)) => DatabaseValue::Boolean(*value),
            (_, Value::Int(value)) => DatabaseValue::Int(*value),
            (_, Value::Float(value)) => DatabaseValue::Double(Double(*value)),
            (_, Value::String(text)) => DatabaseValue::Text(text.into()),
            (_, Value::Bytes(bytes)) => DatabaseValue::Bytes(bytes.into()),
            (_, Value::Array(_) | Value::Map(_) | Value::Struct(_)) => match typed.long_number() {
                Some(text) => long_number(text),
                None => DatabaseValue::Text(to_json(typed)?.into()),
            },
        })
    }
}

/// True for a timestamp in UTC, and false for the reading of a clock somewhere.
pub(crate) fn is_instant(schema: &Schema) -> bool {
    let avro = schema.parameter(LOGICAL_TYPE).unwrap_or_default();
    schema.name.as_deref() == Some(logical::TIMESTAMP) || avro.starts_with("timestamp-")
}

fn to_json(typed: Typed<'_>) -> Result<String, BadRecord> {
    let mut text = Vec::new();
    json::write_plain(
        typed.schema,
        typed.value,
        json::DecimalFormat::Numeric,
        &mut text,
    )?;
    String::from_utf8(text).map_err(BadRecord::new)
}

/// One with an exponent or with too many digits stays text.
fn long_number(text: &str) -> DatabaseValue<'_> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    match (
        [whole, fraction].concat().parse(),
        i32::try_from(fraction.len()),
    ) {
        (Ok(unscaled), Ok(scale)) => number(&decimal::from_i128(unscaled), scale),
        _ => text.into(),
    }
}

fn malformed() -> BadRecord {
    BadRecord::new("the bytes aren't a value of their logical type")
}

impl Unit {
    fn micros(self, time: i64) -> Result<i64, BadRecord> {
        match self {
            Self::Millis => time.checked_mul(1000).ok_or_else(|| out_of_range(time)),
            Self::Micros => Ok(time),
            Self::Nanos => Ok(time.div_euclid(1000)),
        }
    }
}

fn number(bytes: &[u8], scale: i32) -> DatabaseValue<'static> {
    const END: u128 = 10_u128.pow(DIGITS_MAX as u32);
    match (decimal::to_i128(bytes), u8::try_from(scale)) {
        (Some(unscaled), Ok(scale @ 0..=DIGITS_MAX)) if unscaled.unsigned_abs() < END => {
            DatabaseValue::Decimal {
                unscaled,
                scale: scale.cast_signed(),
            }
        }
        _ => DatabaseValue::Text(decimal::to_text(bytes, scale).into()),
    }
}

fn date(days: i32) -> DatabaseValue<'static> {
    match days.unsigned_abs() {
        INFINITE_DATE.. => infinity(days < 0),
        _ => DatabaseValue::Date(days),
    }
}

fn zoned(text: &str) -> DatabaseValue<'_> {
    match text.parse::<jiff::Timestamp>() {
        Ok(time) => DatabaseValue::Timestamp(time.as_microsecond()),
        Err(_) if matches!(text, "infinity" | "-infinity") => infinity(text.starts_with('-')),
        Err(_) => distant(text).map_or(text.into(), DatabaseValue::Timestamp),
    }
}

/// Reads a timestamp with a year such as `-0043` or `+20000`, which jiff rejects. The calendar repeats after 400 years.
fn distant(text: &str) -> Option<i64> {
    const CYCLE_MICROS: i64 = 146_097 * 86_400_000_000;
    let (year, rest) = text.split_at(1 + text.get(1..)?.find('-')?);
    let years = i64::from(year.parse::<i32>().ok()?) - 2000;
    let near: jiff::Timestamp = format!("{}{rest}", 2000 + years % 400).parse().ok()?;
    CYCLE_MICROS
        .checked_mul(years / 400)?
        .checked_add(near.as_microsecond())
}

fn infinity(is_negative: bool) -> DatabaseValue<'static> {
    DatabaseValue::Infinity { is_negative }
}

fn narrow(number: i64) -> Result<i32, BadRecord> {
    number.try_into().map_err(|_| out_of_range(number))
}

fn out_of_range(number: i64) -> BadRecord {
    BadRecord::new(format!("{number} is out of range for its type"))
}
