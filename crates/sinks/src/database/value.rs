//! One cell of a row.

use std::borrow::Cow;
use std::cmp::Ordering;

use arrow_array::Array;
use arrow_array::cast::AsArray;
use arrow_array::types::{
    Date32Type, Decimal128Type, DecimalType, Float32Type, Float64Type, Int8Type, Int16Type,
    Int32Type, Int64Type, Time64MicrosecondType, TimestampMicrosecondType,
};
use arrow_schema::{DataType, TimeUnit};
use jiff::SignedDuration;
use jiff::civil::{Date, DateTime, Time};

use crate::SinkError;

const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);

/// The values of a column have a total order, so that rows can be sorted by their key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Value<'a> {
    Null,
    Boolean(bool),
    Int(i64),
    Double(Double),
    Decimal {
        unscaled: i128,
        scale: i8,
    },
    Text(&'a str),
    Bytes(&'a [u8]),
    /// Days since 1970.
    Date(i32),
    /// Microseconds since midnight.
    Time(i64),
    /// Microseconds since 1970, in UTC.
    Timestamp(i64),
}

/// A floating-point number, with a total order.
#[derive(Clone, Copy, Debug)]
pub(super) struct Double(pub(super) f64);

impl Ord for Double {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.total_cmp(&other.0)
    }
}

impl PartialOrd for Double {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Double {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Double {}

/// True if [`Value::at`] can read columns of this type.
pub(super) fn is_supported(data_type: &DataType) -> bool {
    use DataType::{
        Binary, Boolean, Date32, Decimal128, Float32, Float64, Int8, Int16, Int32, Int64, Time64,
        Timestamp, Utf8,
    };
    match data_type {
        Boolean | Int8 | Int16 | Int32 | Int64 | Float32 | Float64 | Utf8 | Binary | Date32 => true,
        Decimal128(_, scale) => *scale >= 0,
        Time64(unit) | Timestamp(unit, _) => *unit == TimeUnit::Microsecond,
        _ => false,
    }
}

impl<'a> Value<'a> {
    /// Reads a cell. The column must have a supported type.
    pub(super) fn at(column: &'a dyn Array, row: usize) -> Self {
        if column.is_null(row) {
            return Self::Null;
        }
        match column.data_type() {
            DataType::Boolean => Self::Boolean(column.as_boolean().value(row)),
            DataType::Int8 => Self::Int(column.as_primitive::<Int8Type>().value(row).into()),
            DataType::Int16 => Self::Int(column.as_primitive::<Int16Type>().value(row).into()),
            DataType::Int32 => Self::Int(column.as_primitive::<Int32Type>().value(row).into()),
            DataType::Int64 => Self::Int(column.as_primitive::<Int64Type>().value(row)),
            DataType::Float32 => {
                let value = column.as_primitive::<Float32Type>().value(row);
                Self::Double(Double(value.into()))
            }
            DataType::Float64 => {
                Self::Double(Double(column.as_primitive::<Float64Type>().value(row)))
            }
            DataType::Decimal128(_, scale) => Self::Decimal {
                unscaled: column.as_primitive::<Decimal128Type>().value(row),
                scale: *scale,
            },
            DataType::Utf8 => Self::Text(column.as_string::<i32>().value(row)),
            DataType::Binary => Self::Bytes(column.as_binary::<i32>().value(row)),
            DataType::Date32 => Self::Date(column.as_primitive::<Date32Type>().value(row)),
            DataType::Time64(_) => {
                Self::Time(column.as_primitive::<Time64MicrosecondType>().value(row))
            }
            DataType::Timestamp(..) => {
                Self::Timestamp(column.as_primitive::<TimestampMicrosecondType>().value(row))
            }
            other => unreachable!("a sink with a column of type {other} can't be opened"),
        }
    }

    /// The value as text, without loss. `None` for null.
    ///
    /// Example: `2026-01-31T12:00:00.250Z`. Years before 1 end with ` BC`, as in PostgreSQL.
    pub(super) fn text(self) -> Result<Option<Cow<'a, str>>, SinkError> {
        let text = match self {
            Self::Null => return Ok(None),
            Self::Text(text) => return Ok(Some(text.into())),
            Self::Boolean(value) => value.to_string(),
            Self::Int(value) => value.to_string(),
            // The shortest text that gives the same number again.
            Self::Double(Double(value)) => format!("{value:?}"),
            Self::Decimal { unscaled, scale } => {
                Decimal128Type::format_decimal(unscaled, 38, scale)
            }
            Self::Bytes(bytes) => {
                let digits = bytes.iter().map(|byte| format!("{byte:02x}"));
                "\\x".to_owned() + &digits.collect::<String>()
            }
            Self::Date(days) => {
                let since = SignedDuration::from_hours(24 * i64::from(days));
                let (date, era) = date(datetime(since, self)?.date());
                date + era
            }
            Self::Time(micros) => time(datetime(SignedDuration::from_micros(micros), self)?.time()),
            Self::Timestamp(micros) => {
                let at = datetime(SignedDuration::from_micros(micros), self)?;
                let (date, era) = date(at.date());
                format!("{date}T{}Z{era}", time(at.time()))
            }
        };
        Ok(Some(text.into()))
    }
}

fn datetime(since: SignedDuration, value: Value<'_>) -> Result<DateTime, SinkError> {
    EPOCH.checked_add(since).map_err(|_| SinkError::Value {
        value: format!("{value:?}"),
        why: "its year has more than four digits",
    })
}

/// The year of the calendar without a year 0, and its era.
fn date(date: Date) -> (String, &'static str) {
    let (year, era) = match date.year() {
        year @ 1.. => (year, ""),
        year => (1 - year, " BC"),
    };
    (
        format!("{year:04}-{:02}-{:02}", date.month(), date.day()),
        era,
    )
}

/// With no digits after the second, or 3, or 6.
fn time(time: Time) -> String {
    let micros = time.subsec_nanosecond() / 1000;
    let seconds = format!(
        "{:02}:{:02}:{:02}",
        time.hour(),
        time.minute(),
        time.second()
    );
    match micros {
        0 => seconds,
        _ if micros % 1000 == 0 => format!("{seconds}.{:03}", micros / 1000),
        _ => format!("{seconds}.{micros:06}"),
    }
}
