//! Reads values straight into Arrow's builders.

use std::borrow::Cow;
use std::sync::Arc;

use arrow::array::{
    ArrayRef, BooleanBuilder, Decimal128Builder, Float64Builder, Int64Builder,
    IntervalMonthDayNanoBuilder, NullArray, StringBuilder, UInt64Builder,
};
use arrow::compute::cast;
use arrow::datatypes::{DataType, IntervalMonthDayNano};
use arrow::error::ArrowError;

use super::{
    ColumnEncoding, Corrupt, END, ESCAPED, FALSE, MINUS_ONE, NULL, PRESENT, TRUE, ZERO, nanoseconds,
};
use crate::shape::NestedBuilder;

enum Builder {
    Null(usize),
    Boolean(BooleanBuilder),
    Integer(Int64Builder),
    Unsigned(UInt64Builder),
    Decimal(Decimal128Builder),
    Double(Float64Builder),
    Text(StringBuilder),
    Interval(IntervalMonthDayNanoBuilder),
    Nested(Box<NestedBuilder<ColumnReader>>),
}

/// Reads the values of one column.
pub struct ColumnReader {
    data_type: DataType,
    builder: Builder,
}

impl ColumnReader {
    pub fn new(data_type: &DataType) -> Result<Self, ArrowError> {
        let unknown =
            || ArrowError::NotYetImplemented(format!("a state with values of type {data_type}"));
        let builder = match ColumnEncoding::of(data_type).ok_or_else(unknown)? {
            ColumnEncoding::Null => Builder::Null(0),
            ColumnEncoding::Nested => {
                let parts = match data_type {
                    DataType::Struct(fields) => &fields[..],
                    DataType::List(element) => std::slice::from_ref(element),
                    _ => return Err(unknown()),
                };
                let parts = parts.iter().map(|part| Self::new(part.data_type()));
                Builder::Nested(NestedBuilder::new(
                    data_type.clone(),
                    parts.collect::<Result<_, _>>()?,
                ))
            }
            ColumnEncoding::Boolean => Builder::Boolean(BooleanBuilder::new()),
            ColumnEncoding::Integer => Builder::Integer(Int64Builder::new()),
            ColumnEncoding::Unsigned => Builder::Unsigned(UInt64Builder::new()),
            ColumnEncoding::Decimal => {
                Builder::Decimal(Decimal128Builder::new().with_data_type(data_type.clone()))
            }
            ColumnEncoding::Double => Builder::Double(Float64Builder::new()),
            ColumnEncoding::Interval => Builder::Interval(IntervalMonthDayNanoBuilder::new()),
            ColumnEncoding::Text => Builder::Text(StringBuilder::new()),
        };
        Ok(Self {
            data_type: data_type.clone(),
            builder,
        })
    }

    /// Reads the value at the start of `bytes`, and returns the rest.
    pub fn read<'a>(&mut self, bytes: &'a [u8]) -> Result<&'a [u8], Corrupt> {
        let (tag, rest) = bytes.split_first().ok_or(Corrupt)?;
        if *tag == NULL {
            self.push_null();
            return Ok(rest);
        }
        match &mut self.builder {
            Builder::Null(_) => Err(Corrupt),
            Builder::Boolean(builder) => {
                builder.append_value(match *tag {
                    FALSE => false,
                    TRUE => true,
                    _ => return Err(Corrupt),
                });
                Ok(rest)
            }
            Builder::Integer(builder) => {
                let (value, rest) = integer(*tag, rest)?;
                builder.append_value(value.try_into().map_err(|_| Corrupt)?);
                Ok(rest)
            }
            Builder::Unsigned(builder) => {
                let (value, rest) = integer(*tag, rest)?;
                builder.append_value(value.try_into().map_err(|_| Corrupt)?);
                Ok(rest)
            }
            Builder::Decimal(builder) => {
                let (value, rest) = integer(*tag, rest)?;
                builder.append_value(value);
                Ok(rest)
            }
            Builder::Interval(builder) => {
                let (value, rest) = interval(bytes)?;
                builder.append_value(value);
                Ok(rest)
            }
            Builder::Double(_) | Builder::Text(_) | Builder::Nested(_) if *tag != PRESENT => {
                Err(Corrupt)
            }
            Builder::Nested(builder) => {
                let (parts, rest) = text(rest)?;
                let (mut parts, mut count) = (&parts[..], 0);
                while !parts.is_empty() {
                    parts = builder.part(count).ok_or(Corrupt)?.read(parts)?;
                    count += 1;
                }
                builder.close(count);
                Ok(rest)
            }
            Builder::Double(builder) => {
                let (bytes, rest) = rest.split_first_chunk().ok_or(Corrupt)?;
                let bits = u64::from_be_bytes(*bytes);
                let sign = 1 << 63;
                let bits = if bits & sign == 0 { !bits } else { bits ^ sign };
                builder.append_value(f64::from_bits(bits));
                Ok(rest)
            }
            Builder::Text(builder) => {
                let (text, rest) = text(rest)?;
                builder.append_value(std::str::from_utf8(&text).map_err(|_| Corrupt)?);
                Ok(rest)
            }
        }
    }

    fn push_null(&mut self) {
        match &mut self.builder {
            Builder::Null(count) => *count += 1,
            Builder::Nested(builder) => builder.push_null(Self::push_null),
            Builder::Boolean(builder) => builder.append_null(),
            Builder::Integer(builder) => builder.append_null(),
            Builder::Unsigned(builder) => builder.append_null(),
            Builder::Decimal(builder) => builder.append_null(),
            Builder::Double(builder) => builder.append_null(),
            Builder::Text(builder) => builder.append_null(),
            Builder::Interval(builder) => builder.append_null(),
        }
    }

    /// The values since the last call.
    pub fn finish(&mut self) -> Result<ArrayRef, ArrowError> {
        let column: ArrayRef = match &mut self.builder {
            Builder::Null(count) => Arc::new(NullArray::new(std::mem::take(count))),
            Builder::Boolean(builder) => Arc::new(builder.finish()),
            Builder::Integer(builder) => Arc::new(builder.finish()),
            Builder::Unsigned(builder) => Arc::new(builder.finish()),
            Builder::Decimal(builder) => Arc::new(builder.finish()),
            Builder::Double(builder) => Arc::new(builder.finish()),
            Builder::Text(builder) => Arc::new(builder.finish()),
            Builder::Interval(builder) => Arc::new(builder.finish()),
            Builder::Nested(builder) => builder.finish(Self::finish)?,
        };
        match &self.data_type {
            DataType::Date32 => cast(&cast(&column, &DataType::Int32)?, &DataType::Date32),
            data_type => cast(&column, data_type),
        }
    }
}

impl ColumnEncoding {
    /// Returns what follows the value at the start of `bytes`.
    pub fn skip(self, bytes: &[u8]) -> Result<&[u8], Corrupt> {
        let (tag, rest) = bytes.split_first().ok_or(Corrupt)?;
        if *tag == NULL {
            return Ok(rest);
        }
        match self {
            Self::Null => Err(Corrupt),
            Self::Boolean => Ok(rest),
            Self::Integer | Self::Unsigned | Self::Decimal => {
                rest.get(length(*tag)?..).ok_or(Corrupt)
            }
            Self::Interval => Ok(interval(bytes)?.1),
            Self::Double => rest.get(8..).ok_or(Corrupt),
            Self::Text | Self::Nested => Ok(text(rest)?.1),
        }
    }
}

/// The number of bytes after the tag of an integer.
fn length(tag: u8) -> Result<usize, Corrupt> {
    let length = match tag >= ZERO {
        true => tag - ZERO,
        false => MINUS_ONE - tag,
    };
    (length <= 16).then_some(length.into()).ok_or(Corrupt)
}

/// Reads an integer, and returns the rest.
pub fn read_integer(bytes: &[u8]) -> Result<(i128, &[u8]), Corrupt> {
    let (tag, rest) = bytes.split_first().ok_or(Corrupt)?;
    integer(*tag, rest)
}

fn integer(tag: u8, bytes: &[u8]) -> Result<(i128, &[u8]), Corrupt> {
    let (digits, rest) = bytes.split_at_checked(length(tag)?).ok_or(Corrupt)?;
    // Most integers are positive, fit into a word, and have other bytes after them.
    if let (ZERO.., ..=8, Some(word)) = (tag, digits.len(), bytes.first_chunk()) {
        let value = u64::from_be_bytes(*word).unbounded_shr(64 - 8 * u32::from(tag - ZERO));
        return Ok((value.into(), rest));
    }
    let sign = -i128::from(tag < ZERO);
    Ok((
        digits
            .iter()
            .fold(sign, |value, digit| (value << 8) | i128::from(*digit)),
        rest,
    ))
}

fn interval(bytes: &[u8]) -> Result<(IntervalMonthDayNano, &[u8]), Corrupt> {
    let (length, rest) = read_integer(bytes)?;
    let (months, rest) = read_integer(rest)?;
    let (days, rest) = read_integer(rest)?;
    let value = || {
        let (months, days) = (i32::try_from(months).ok()?, i32::try_from(days).ok()?);
        let time = length.checked_sub(nanoseconds(months.into(), days.into()))?;
        Some(IntervalMonthDayNano::new(
            months,
            days,
            time.try_into().ok()?,
        ))
    };
    Ok((value().ok_or(Corrupt)?, rest))
}

fn text(bytes: &[u8]) -> Result<(Cow<'_, [u8]>, &[u8]), Corrupt> {
    let mut escaped = Vec::new();
    let mut rest = bytes;
    loop {
        let zero = memchr::memchr(0, rest).ok_or(Corrupt)?;
        let (part, after) = rest.split_at(zero);
        match after {
            [_, END, after @ ..] if escaped.is_empty() => return Ok((part.into(), after)),
            [_, END, after @ ..] => {
                escaped.extend_from_slice(part);
                return Ok((escaped.into(), after));
            }
            [_, ESCAPED, after @ ..] => {
                escaped.extend_from_slice(part);
                escaped.push(0);
                rest = after;
            }
            _ => return Err(Corrupt),
        }
    }
}

/// Reads a timestamp that isn't null, and returns the rest.
pub fn read_time(bytes: &[u8]) -> Result<(i64, &[u8]), Corrupt> {
    let (time, rest) = read_integer(bytes)?;
    Ok((time.try_into().map_err(|_| Corrupt)?, rest))
}
