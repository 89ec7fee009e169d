//! Writes values.

use arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, Decimal128Array, Float64Array, Int64Array,
    IntervalMonthDayNanoArray, ListArray, StringArray, UInt64Array,
};
use arrow::compute::{SortOptions, cast};
use arrow::datatypes::{DataType, Decimal128Type, Float64Type, Int64Type, UInt64Type};
use arrow::error::ArrowError;

use super::{
    ColumnEncoding, END, ESCAPED, FALSE, MINUS_ONE, NULL, PRESENT, TRUE, ZERO, nanoseconds,
};
use crate::shape::elements;

const INTEGER_BYTES_MAX: usize = 1 + size_of::<i128>();

enum Values {
    Null,
    Boolean(BooleanArray),
    Integer(Int64Array),
    Unsigned(UInt64Array),
    Decimal(Decimal128Array),
    Double(Float64Array),
    Text(StringArray),
    Interval(IntervalMonthDayNanoArray),
    List(ListArray, Box<Self>),
    Row(ArrayRef, RowWriter),
}

impl Values {
    fn new(column: &ArrayRef) -> Result<Self, ArrowError> {
        let data_type = column.data_type();
        let kind = ColumnEncoding::of(data_type).ok_or_else(|| {
            ArrowError::NotYetImplemented(format!("a state with values of type {data_type}"))
        })?;
        let column = match data_type {
            DataType::Date32 => &cast(column, &DataType::Int32)?,
            _ => column,
        };
        let column = cast(column, &kind.canonical(data_type))?;
        Ok(match kind {
            ColumnEncoding::Null => Self::Null,
            ColumnEncoding::Nested => match column.as_list_opt::<i32>() {
                Some(lists) => Self::List(lists.clone(), Self::new(lists.values())?.into()),
                None => Self::Row(
                    column.clone(),
                    RowWriter::new(column.as_struct().columns())?,
                ),
            },
            ColumnEncoding::Boolean => Self::Boolean(column.as_boolean().clone()),
            ColumnEncoding::Integer => Self::Integer(column.as_primitive::<Int64Type>().clone()),
            ColumnEncoding::Unsigned => Self::Unsigned(column.as_primitive::<UInt64Type>().clone()),
            ColumnEncoding::Decimal => {
                Self::Decimal(column.as_primitive::<Decimal128Type>().clone())
            }
            ColumnEncoding::Double => Self::Double(column.as_primitive::<Float64Type>().clone()),
            ColumnEncoding::Interval => Self::Interval(column.as_primitive().clone()),
            ColumnEncoding::Text => Self::Text(column.as_string::<i32>().clone()),
        })
    }

    fn write(&self, row: usize, out: &mut Vec<u8>) {
        match self {
            Self::Boolean(values) if values.is_valid(row) => {
                out.push(if values.value(row) { TRUE } else { FALSE });
            }
            Self::Integer(values) if values.is_valid(row) => write_short(values.value(row), out),
            Self::Unsigned(values) if values.is_valid(row) => {
                write_integer(i128::from(values.value(row)), out);
            }
            Self::Decimal(values) if values.is_valid(row) => write_integer(values.value(row), out),
            Self::Double(values) if values.is_valid(row) => write_double(values.value(row), out),
            Self::Text(values) if values.is_valid(row) => {
                write_text(values.value(row).as_bytes(), out);
            }
            Self::Interval(values) if values.is_valid(row) => {
                let it = values.value(row);
                let (months, days) = (it.months.into(), it.days.into());
                let length = nanoseconds(months, days) + i128::from(it.nanoseconds);
                for part in [length, months, days] {
                    write_integer(part, out);
                }
            }
            Self::List(lists, values) if lists.is_valid(row) => {
                let mut parts = Vec::new();
                elements(lists, row).for_each(|at| values.write(at, &mut parts));
                write_text(&parts, out);
            }
            Self::Row(rows, fields) if rows.is_valid(row) => {
                let mut parts = Vec::new();
                fields.write(row, &mut parts);
                write_text(&parts, out);
            }
            _ => out.push(NULL),
        }
    }
}

/// Writes rows of some columns.
pub struct RowWriter {
    columns: Vec<Values>,
}

impl RowWriter {
    pub fn new<'a>(columns: impl IntoIterator<Item = &'a ArrayRef>) -> Result<Self, ArrowError> {
        let columns = columns.into_iter().map(Values::new);
        Ok(Self {
            columns: columns.collect::<Result<_, _>>()?,
        })
    }

    /// Appends bytes that sort like the row in this order. They can't be read back.
    pub fn write_sorted(&self, row: usize, order: &[SortOptions], out: &mut Vec<u8>) {
        for (column, options) in self.columns.iter().zip(order) {
            let start = out.len();
            column.write(row, out);
            // No value starts with 00 or FF, also if it is inverted.
            let is_inverted = if out[start] == NULL {
                options.nulls_first
            } else {
                options.descending
            };
            if is_inverted {
                out[start..].iter_mut().for_each(|byte| *byte = !*byte);
            }
        }
    }

    /// The columns, if all are integers or times without nulls.
    pub fn integers(&self) -> Option<Vec<&[i64]>> {
        let columns = self.columns.iter().map(|column| match column {
            Values::Integer(values) if values.null_count() == 0 => Some(&values.values()[..]),
            _ => None,
        });
        columns.collect()
    }

    /// Appends a row.
    pub fn write(&self, row: usize, out: &mut Vec<u8>) {
        for column in &self.columns {
            match column {
                // Most keys are integers and times. The general case is too large to be inlined.
                Values::Integer(values) if values.is_valid(row) => {
                    write_short(values.value(row), out);
                }
                other => other.write(row, out),
            }
        }
    }
}

/// Gives the bytes of [`write_integer`], with half of its work.
#[inline(always)]
fn write_short(value: i64, out: &mut Vec<u8>) {
    let tag = 8 - ((value ^ (value >> 63)).leading_zeros() / 8) as u8;
    let mut bytes = [if value < 0 {
        MINUS_ONE - tag
    } else {
        ZERO + tag
    }; 9];
    bytes[1..].copy_from_slice(&value.unbounded_shl(64 - 8 * u32::from(tag)).to_be_bytes());
    let end = out.len() + 1 + usize::from(tag);
    out.extend_from_slice(&bytes);
    out.truncate(end);
}

#[inline]
pub fn write_integer(value: i128, out: &mut Vec<u8>) {
    let magnitude = if value < 0 { !value } else { value };
    let length = 16 - (magnitude.leading_zeros() / 8) as usize;
    // At most 16, so it fits.
    let tag = length as u8;
    let first = match value < 0 {
        true => MINUS_ONE - tag,
        false => ZERO + tag,
    };
    // Copying a fixed length needs no call.
    let end = out.len() + 1 + length;
    out.reserve(INTEGER_BYTES_MAX);
    out.push(first);
    out.extend_from_slice(&value.unbounded_shl(128 - 8 * u32::from(tag)).to_be_bytes());
    out.truncate(end);
}

/// Flips bits so that the bytes sort like the numbers. -0.0 becomes 0.0, and every NaN the same one, so that equal values are one group.
pub fn write_double(value: f64, out: &mut Vec<u8>) {
    let value = if value.is_nan() {
        f64::NAN
    } else {
        value + 0.0
    };
    let bits = value.to_bits();
    let sign = 1 << 63;
    let bits = if bits & sign == 0 { bits | sign } else { !bits };
    out.push(PRESENT);
    out.extend_from_slice(&bits.to_be_bytes());
}

pub fn write_null(out: &mut Vec<u8>) {
    out.push(NULL);
}

/// A time between two runs of bytes.
pub fn with_time(before: &[u8], time: i64, after: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(before.len() + INTEGER_BYTES_MAX + after.len());
    bytes.extend_from_slice(before);
    write_integer(time.into(), &mut bytes);
    bytes.extend_from_slice(after);
    bytes
}

pub fn write_text(value: &[u8], out: &mut Vec<u8>) {
    out.push(PRESENT);
    let mut rest = value;
    // Most texts in keys are too short to pay for a call.
    let find = |rest: &[u8]| match rest.len() {
        ..16 => rest.iter().position(|it| *it == 0),
        _ => memchr::memchr(0, rest),
    };
    while let Some(zero) = find(rest) {
        out.extend_from_slice(&rest[..=zero]);
        out.push(ESCAPED);
        rest = &rest[zero + 1..];
    }
    out.extend_from_slice(rest);
    out.extend_from_slice(&[0, END]);
}
