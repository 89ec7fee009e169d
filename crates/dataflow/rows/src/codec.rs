//! Rows as bytes, for the state of queries.
//!
//! The bytes sort like the values, column by column. Nulls come last. The state topic keeps these bytes for years, so the format of a version
//! never changes.
//!
//! | value | bytes |
//! |---|---|
//! | null | `FF` |
//! | BOOLEAN | `01` for false, `02` for true |
//! | integer ≥ 0 | `80` + length, then the digits in base 256 |
//! | integer < 0 | `7F` - length, then the last bytes of its two's complement |
//! | DOUBLE | `01`, then 8 bytes |
//! | TEXT | `01`, then the text with `00` as `00 FF`, then `00 01` |
//! | INTERVAL | three integers: its length in nanoseconds, its months and its days |
//! | ARRAY, ROW, MAP | the bytes of all its parts, written like a TEXT |
//!
//! Dates, times, timestamps and decimals are integers. Their unit and scale belong to the column.

mod read;
mod write;

use arrow::datatypes::{DataType, IntervalUnit, TimeUnit};

pub use read::{ColumnReader, read_integer, read_time};
pub use write::{RowWriter, with_time, write_double, write_integer, write_null, write_text};

/// The first byte of every key in the state.
pub const VERSION: u8 = 1;

pub const NULL: u8 = 0xFF;
/// A DOUBLE or TEXT follows.
const PRESENT: u8 = 1;
const FALSE: u8 = 1;
const TRUE: u8 = 2;
/// The integer 0. The number of bytes that follow is added for positive integers.
const ZERO: u8 = 0x80;
/// The integer -1. The number of bytes that follow is subtracted.
const MINUS_ONE: u8 = 0x7F;
/// Follows a zero byte that is part of a text.
const ESCAPED: u8 = 0xFF;
/// Follows the zero byte that ends a text.
const END: u8 = 1;

/// How the values of a column are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ColumnEncoding {
    Null,
    Boolean,
    Integer,
    Unsigned,
    Decimal,
    Double,
    Text,
    Interval,
    Nested,
}

impl ColumnEncoding {
    /// `None` if the state can't store the type.
    pub fn of(data_type: &DataType) -> Option<Self> {
        Some(match data_type {
            DataType::Null => Self::Null,
            DataType::Boolean => Self::Boolean,
            DataType::Int8
            | DataType::Int16
            | DataType::Int32
            | DataType::Int64
            | DataType::Date32
            | DataType::Timestamp(_, None)
            | DataType::Time64(TimeUnit::Microsecond)
            | DataType::Duration(_) => Self::Integer,
            DataType::Interval(IntervalUnit::MonthDayNano) => Self::Interval,
            DataType::UInt8 | DataType::UInt16 | DataType::UInt32 | DataType::UInt64 => {
                Self::Unsigned
            }
            DataType::Decimal128(..) => Self::Decimal,
            DataType::Float32 | DataType::Float64 => Self::Double,
            // `substr` and `left` return views.
            DataType::Utf8 | DataType::Utf8View | DataType::LargeUtf8 => Self::Text,
            DataType::List(element) => Self::of(element.data_type()).map(|_| Self::Nested)?,
            DataType::Struct(fields)
                if fields.iter().all(|it| Self::of(it.data_type()).is_some()) =>
            {
                Self::Nested
            }
            _ => return None,
        })
    }

    /// The type that values have while they are written and read.
    fn canonical(self, data_type: &DataType) -> DataType {
        match self {
            Self::Null => DataType::Null,
            Self::Boolean => DataType::Boolean,
            Self::Integer => DataType::Int64,
            Self::Unsigned => DataType::UInt64,
            Self::Decimal | Self::Interval | Self::Nested => data_type.clone(),
            Self::Double => DataType::Float64,
            Self::Text => DataType::Utf8,
        }
    }
}

/// The nanoseconds in these months and days, if each month has 30.
fn nanoseconds(months: i128, days: i128) -> i128 {
    (months * 30 + days) * i128::from(crate::limits::DAY) * 1000
}

/// The state has bytes that no version of this codec writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the state of the query is corrupt")]
pub struct Corrupt;

#[cfg(test)]
mod tests;
