//! How a row image of the binlog stores each type.
//!
//! `mysql_common` has such a reader too. It lacks MariaDB's compressed columns, cuts old `TIME` values to 255 hours, turns the year 0 into 1900,
//! and searches the table map once per value.

use std::borrow::Cow;

use super::time::{Civil, SECOND, clock};
use super::{Cell, big_endian, json, little_endian, numbers};
use crate::mysql::binlog::inflate;
use crate::mysql::ddl::{ColumnDef, Family};

/// Numbers are sizes in bytes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Layout {
    Integer(u8),
    Float,
    Double,
    Decimal {
        precision: u8,
        scale: u8,
    },
    Bit(u8),
    Year,
    Date,
    /// This and the next two have the size of their fraction.
    Time(u8),
    Datetime(u8),
    Timestamp(u8),
    /// This and the next two are from before MySQL 5.6.4.
    OldTime,
    OldDatetime,
    OldTimestamp,
    Enum(u8),
    Set(u8),
    /// This and the next two have the size of their length.
    String(u8),
    Compressed(u8),
    Json(u8),
}

impl Layout {
    /// Reads a table map from its number of columns on.
    pub fn of_table(mut map: &[u8]) -> Option<Vec<Self>> {
        let codes = counted(&mut map)?;
        let mut details = counted(&mut map)?;
        codes
            .iter()
            .map(|&code| Self::new(code, &mut details))
            .collect()
    }

    /// `code` is from the server's `enum_field_types`.
    fn new(code: u8, details: &mut &[u8]) -> Option<Self> {
        let mut byte = || details.split_off_first().copied();
        let fraction = |digits: u8| (digits <= 6).then_some(digits.div_ceil(2));
        let prefix = |[_, high]: [u8; 2]| 1 + u8::from(high > 0);
        Some(match code {
            1 => Self::Integer(1),
            2 => Self::Integer(2),
            9 => Self::Integer(3),
            3 => Self::Integer(4),
            8 => Self::Integer(8),
            4 => byte().and(Some(Self::Float))?,
            5 => byte().and(Some(Self::Double))?,
            246 => Self::Decimal {
                precision: byte()?,
                scale: byte()?,
            },
            16 => Self::Bit(byte()?.min(1).checked_add(byte()?)?),
            13 => Self::Year,
            10 | 14 => Self::Date,
            19 => Self::Time(fraction(byte()?)?),
            18 => Self::Datetime(fraction(byte()?)?),
            17 => Self::Timestamp(fraction(byte()?)?),
            11 => Self::OldTime,
            12 => Self::OldDatetime,
            7 => Self::OldTimestamp,
            15 => Self::String(prefix([byte()?, byte()?])),
            141 => Self::Compressed(prefix([byte()?, byte()?])),
            242 | 252 | 255 => Self::String(byte()?),
            140 => Self::Compressed(byte()?),
            245 => Self::Json(byte()?),
            254 => match (byte()?, byte()?) {
                (247, size) => Self::Enum(size),
                (248, size) => Self::Set(size),
                (254, _) => Self::String(1),
                // A `CHAR` of over 255 bytes keeps the high bits of its length in the code.
                _ => Self::String(2),
            },
            _ => return None,
        })
    }

    /// True if the server stores such a column in this way.
    pub fn fits(self, column: &ColumnDef) -> bool {
        use Family as F;
        let length = column.length.unwrap_or(0);
        match (self, column.family) {
            (Self::Integer(size), F::Integer(declared)) => size == declared,
            (Self::Decimal { precision, scale }, F::Decimal) => {
                (length, column.scale) == (precision.into(), Some(scale.into()))
            }
            (Self::Bit(size), F::Bit) => length.div_ceil(8).max(1) == u32::from(size),
            (Self::Time(size), F::Time)
            | (Self::Datetime(size), F::Datetime)
            | (Self::Timestamp(size), F::Timestamp) => length.div_ceil(2) == u32::from(size),
            // MariaDB 5.3 gave its fractions these codes too.
            (Self::OldTime, F::Time)
            | (Self::OldDatetime, F::Datetime)
            | (Self::OldTimestamp, F::Timestamp) => length == 0,
            (Self::Integer(1), F::Boolean)
            | (Self::Float, F::Float)
            | (Self::Double, F::Double)
            | (Self::Year, F::Year)
            | (Self::Date, F::Date)
            | (Self::Enum(_), F::Enum)
            | (Self::Set(_), F::Set)
            | (Self::Json(_), F::Json)
            | (Self::String(_) | Self::Compressed(_), F::Char | F::Varchar | F::Text)
            | (
                Self::String(_),
                F::Point | F::Geometry | F::Vector | F::Uuid | F::Inet4 | F::Inet6,
            ) => true,
            _ => false,
        }
    }

    /// Takes the bytes of one value.
    pub fn take<'a>(self, image: &mut &'a [u8]) -> Option<&'a [u8]> {
        let size = match self {
            Self::Integer(size) | Self::Bit(size) | Self::Enum(size) | Self::Set(size) => size,
            Self::Year => 1,
            Self::Date | Self::OldTime => 3,
            Self::Float | Self::OldTimestamp => 4,
            Self::Double | Self::OldDatetime => 8,
            Self::Decimal { precision, scale } => {
                numbers::size(precision.checked_sub(scale)?) + numbers::size(scale)
            }
            Self::Time(fraction) => 3 + fraction,
            Self::Timestamp(fraction) => 4 + fraction,
            Self::Datetime(fraction) => 5 + fraction,
            Self::String(prefix) | Self::Compressed(prefix) | Self::Json(prefix) => {
                return prefixed(image, prefix.into());
            }
        };
        image.split_off(..usize::from(size))
    }

    /// Reads what [`Self::take`] returned.
    pub fn read(self, bytes: &[u8]) -> Option<Cell<'_>> {
        let little = || little_endian(bytes).cast_signed();
        // The first bit is 1 unless the number is negative.
        let biased = || {
            big_endian(bytes)
                .wrapping_sub(1 << (8 * bytes.len() - 1))
                .cast_signed()
        };
        let pairs = |digits: i64| [digits / 10_000, digits / 100 % 100, digits % 100];
        Some(match self {
            Self::Integer(_) => Cell::Int(signed(bytes)),
            Self::Enum(_) | Self::Set(_) => Cell::Int(little()),
            Self::Float => Cell::Float(f32::from_le_bytes(bytes.try_into().ok()?).into()),
            Self::Double => Cell::Float(f64::from_le_bytes(bytes.try_into().ok()?)),
            Self::Decimal { precision, scale } => {
                Cell::Decimal(numbers::unpack(bytes, precision, scale)?)
            }
            Self::Year if bytes == [0] => Cell::Int(0),
            Self::Year => Cell::Int(1900 + little()),
            Self::Date => Cell::Civil(Civil {
                date: [little() >> 9, (little() >> 5) & 15, little() & 31],
                micros: 0,
            }),
            Self::Time(fraction) => Cell::Int(unpack_time(biased(), fraction)),
            Self::Datetime(fraction) => Cell::Civil(unpack_datetime(biased(), fraction)),
            Self::Timestamp(fraction) => {
                let (seconds, micros) = split_fraction(big_endian(bytes).cast_signed(), fraction);
                Cell::Civil(Civil::of_timestamp(seconds * SECOND + micros)?)
            }
            Self::OldTime => Cell::Int(clock(pairs(signed(bytes)))),
            Self::OldDatetime => Cell::Civil(Civil {
                date: pairs(little() / 1_000_000),
                micros: clock(pairs(little() % 1_000_000)),
            }),
            Self::OldTimestamp => Cell::Civil(Civil::of_timestamp(little() * SECOND)?),
            Self::Bit(_) | Self::String(_) => Cell::Bytes(bytes.into()),
            Self::Compressed(_) => Cell::Bytes(match bytes {
                [] => Cow::Borrowed(bytes),
                [0, plain @ ..] => Cow::Borrowed(plain),
                _ => Cow::Owned(inflate(bytes)?),
            }),
            Self::Json(_) => Cell::Text(json::to_text(bytes)?),
        })
    }
}

/// A little-endian number of 1 to 8 bytes, in two's complement.
pub fn signed(bytes: &[u8]) -> i64 {
    let unused = 64 - 8 * bytes.len();
    (little_endian(bytes) << unused).cast_signed() >> unused
}

/// Microseconds, from 10 bits of hours, 6 of minutes, 6 of seconds, and the fraction.
pub fn unpack_time(packed: i64, fraction: u8) -> i64 {
    let (whole, micros) = split_fraction(packed.wrapping_abs(), fraction);
    packed.signum() * (clock([(whole >> 12) & 1023, (whole >> 6) & 63, whole & 63]) + micros)
}

/// From 17 bits of `year * 13 + month`, 5 of the day, and a time with 5 bits of hours.
pub fn unpack_datetime(packed: i64, fraction: u8) -> Civil {
    let time_bits = 17 + 8 * fraction;
    let date = packed >> time_bits;
    Civil {
        date: [(date >> 5) / 13, (date >> 5) % 13, date & 31],
        micros: unpack_time(packed - (date << time_bits), fraction),
    }
}

/// Each byte of a fraction adds two digits.
fn split_fraction(packed: i64, size: u8) -> (i64, i64) {
    let whole = packed >> (8 * size);
    (
        whole,
        (packed - (whole << (8 * size))) * 100_i64.pow(u32::from(3 - size)),
    )
}

/// Takes a length in the protocol's variable form, and that many bytes.
fn counted<'a>(data: &mut &'a [u8]) -> Option<&'a [u8]> {
    match *data.split_off_first()? {
        length @ ..=250 => data.split_off(..usize::from(length)),
        252 => prefixed(data, 2),
        _ => None,
    }
}

fn prefixed<'a>(data: &mut &'a [u8], prefix: usize) -> Option<&'a [u8]> {
    let length = little_endian(data.split_off(..prefix)?);
    data.split_off(..usize::try_from(length).ok()?)
}
