//! One cell of a row.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::fmt;

use arrow_array::Array;
use arrow_array::cast::AsArray;
use arrow_array::types::{
    Date32Type, Decimal128Type, DecimalType, Float32Type, Float64Type, Int8Type, Int16Type,
    Int32Type, Int64Type, Time64MicrosecondType, TimestampMicrosecondType,
};
use arrow_schema::{DataType, TimeUnit};
use mainstem_rows::scalar::calendar::{INFINITE_DAY, INFINITE_TIME, civil};

pub(super) const DAY_MICROS: i64 = 86_400_000_000;

/// The values of a column have a total order, so that rows can be sorted by their key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DatabaseValue<'a> {
    Null,
    /// The source didn't send the value, because the row keeps it. It is never written.
    Unchanged,
    Boolean(bool),
    Int(i64),
    Double(Double),
    Decimal {
        unscaled: i128,
        scale: i8,
    },
    Text(Cow<'a, str>),
    Bytes(Cow<'a, [u8]>),
    /// Days since 1970.
    Date(i32),
    /// Microseconds since midnight.
    Time(i64),
    /// Microseconds since 1970, in UTC.
    Timestamp(i64),
    /// A date or timestamp after or before all others.
    Infinity {
        is_negative: bool,
    },
    Either(Box<Either>),
}

/// A value whose form depends on its column. Example: an hour is `1:00:00` in an `interval`, and 3600000000 in a `bigint`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Either {
    pub plain: DatabaseValue<'static>,
    /// For columns whose type starts with one of `types`.
    pub own: DatabaseValue<'static>,
    pub types: &'static [&'static str],
}

/// A floating-point number, with a total order.
#[derive(Clone, Copy, Debug)]
pub struct Double(pub f64);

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

/// True if [`DatabaseValue::at`] can read columns of this type.
pub(crate) fn is_supported(data_type: &DataType) -> bool {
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

impl<'a> DatabaseValue<'a> {
    /// A DATE of SQL, whose ends are its infinities.
    pub fn date(days: i32) -> Self {
        match days.unsigned_abs() == INFINITE_DAY.unsigned_abs() {
            true => Self::Infinity {
                is_negative: days < 0,
            },
            false => Self::Date(days),
        }
    }

    /// The same for a TIMESTAMP.
    pub fn timestamp(micros: i64) -> Self {
        match micros.unsigned_abs() == INFINITE_TIME.unsigned_abs() {
            true => Self::Infinity {
                is_negative: micros < 0,
            },
            false => Self::Timestamp(micros),
        }
    }

    /// Reads a cell. The column must have a supported type.
    pub(crate) fn at(column: &'a dyn Array, row: usize) -> Self {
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
            DataType::Utf8 => Self::Text(column.as_string::<i32>().value(row).into()),
            DataType::Binary => Self::Bytes(column.as_binary::<i32>().value(row).into()),
            DataType::Date32 => Self::date(column.as_primitive::<Date32Type>().value(row)),
            DataType::Time64(_) => {
                Self::Time(column.as_primitive::<Time64MicrosecondType>().value(row))
            }
            DataType::Timestamp(..) => {
                Self::timestamp(column.as_primitive::<TimestampMicrosecondType>().value(row))
            }
            other => unreachable!("a sink with a column of type {other} can't be opened"),
        }
    }

    /// The form for a column of this type.
    pub(super) fn in_column(&self, data_type: &str) -> &Self {
        let Self::Either(either) = self else {
            return self;
        };
        let starts_with = |name: &&str| {
            let start = data_type.get(..name.len());
            start.is_some_and(|start| start.eq_ignore_ascii_case(name))
        };
        match either.types.iter().any(starts_with) {
            true => &either.own,
            false => &either.plain,
        }
    }

    /// `None` for a null.
    pub(super) fn text(&self) -> Option<String> {
        (!matches!(self, Self::Null | Self::Unchanged)).then(|| self.to_string())
    }

    pub fn into_owned(self) -> DatabaseValue<'static> {
        match self {
            Self::Null => DatabaseValue::Null,
            Self::Unchanged => DatabaseValue::Unchanged,
            Self::Boolean(value) => DatabaseValue::Boolean(value),
            Self::Int(value) => DatabaseValue::Int(value),
            Self::Double(value) => DatabaseValue::Double(value),
            Self::Decimal { unscaled, scale } => DatabaseValue::Decimal { unscaled, scale },
            Self::Text(text) => DatabaseValue::Text(text.into_owned().into()),
            Self::Bytes(bytes) => DatabaseValue::Bytes(bytes.into_owned().into()),
            Self::Date(days) => DatabaseValue::Date(days),
            Self::Time(micros) => DatabaseValue::Time(micros),
            Self::Timestamp(micros) => DatabaseValue::Timestamp(micros),
            Self::Infinity { is_negative } => DatabaseValue::Infinity { is_negative },
            Self::Either(either) => DatabaseValue::Either(either),
        }
    }
}

impl<'a> From<&'a str> for DatabaseValue<'a> {
    fn from(text: &'a str) -> Self {
        Self::Text(text.into())
    }
}

/// The value as PostgreSQL reads it, without loss. Null is empty.
///
/// Example: `2026-01-31T12:00:00.250Z`. Years before 1 end with ` BC`.
impl fmt::Display for DatabaseValue<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null | Self::Unchanged => Ok(()),
            Self::Text(text) => out.write_str(text),
            Self::Boolean(value) => value.fmt(out),
            Self::Int(value) => value.fmt(out),
            // The shortest text that gives the same number again.
            Self::Double(Double(value)) => write!(out, "{value:?}"),
            Self::Decimal { unscaled, scale } => {
                out.write_str(&Decimal128Type::format_decimal(*unscaled, 38, *scale))
            }
            Self::Bytes(bytes) => {
                out.write_str("\\x")?;
                bytes.iter().try_for_each(|byte| write!(out, "{byte:02x}"))
            }
            Self::Date(days) => {
                let era = write_date(i64::from(*days), out)?;
                out.write_str(era)
            }
            Self::Time(micros) => write_time(*micros, out),
            Self::Timestamp(micros) => {
                let era = write_date(micros.div_euclid(DAY_MICROS), out)?;
                out.write_str("T")?;
                write_time(micros.rem_euclid(DAY_MICROS), out)?;
                write!(out, "Z{era}")
            }
            Self::Infinity { is_negative: true } => out.write_str("-infinity"),
            Self::Infinity { is_negative: false } => out.write_str("infinity"),
            Self::Either(either) => either.plain.fmt(out),
        }
    }
}

/// Writes a date of the calendar without a year 0, and returns its era.
fn write_date(days: i64, out: &mut fmt::Formatter<'_>) -> Result<&'static str, fmt::Error> {
    let (year, rest) = civil(days);
    let (year, era) = if year >= 1 {
        (year, "")
    } else {
        (1 - year, " BC")
    };
    write!(out, "{year:04}{rest}")?;
    Ok(era)
}

/// With no digits after the second, or 3, or 6. A time from MySQL may be negative.
fn write_time(micros: i64, out: &mut fmt::Formatter<'_>) -> fmt::Result {
    out.write_str(if micros < 0 { "-" } else { "" })?;
    let micros = micros.unsigned_abs();
    let seconds = micros / 1_000_000;
    let (hours, minutes) = (seconds / 3600, seconds / 60 % 60);
    write!(out, "{hours:02}:{minutes:02}:{:02}", seconds % 60)?;
    match micros % 1_000_000 {
        0 => Ok(()),
        micros if micros % 1000 == 0 => write!(out, ".{:03}", micros / 1000),
        micros => write!(out, ".{micros:06}"),
    }
}
