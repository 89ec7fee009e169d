//! Builders of the columns of a batch.

use std::sync::Arc;

use arrow::array::{
    ArrayBuilder, ArrayRef, BooleanBuilder, Date32Builder, Decimal128Builder, Float64Builder,
    Int32Builder, Int64Builder, IntervalMonthDayNanoBuilder, StringBuilder,
    Time64MicrosecondBuilder, TimestampMicrosecondBuilder, new_null_array,
};
use arrow::datatypes::DataType;
use arrow::error::ArrowError;

use super::value::ScalarValue;
use crate::schema::ColumnType;
use crate::shape::{KEY, NestedBuilder, VALUE};

#[derive(Debug)]
pub enum ColumnBuilder {
    Boolean(BooleanBuilder),
    Int(Int32Builder),
    BigInt(Int64Builder),
    Double(Float64Builder),
    Decimal(Decimal128Builder, u8, i8),
    Text(StringBuilder),
    Timestamp(TimestampMicrosecondBuilder),
    Date(Date32Builder),
    Time(Time64MicrosecondBuilder),
    Interval(IntervalMonthDayNanoBuilder),
    Nested(Box<NestedBuilder<Self>>),
    /// Counts the values of a column that nobody reads, and gives nulls.
    Unread(DataType, usize),
}

impl ColumnBuilder {
    pub fn new(column_type: &ColumnType) -> Self {
        let nested = |parts| Self::Nested(NestedBuilder::new(column_type.arrow(), parts));
        match column_type {
            ColumnType::Boolean => Self::Boolean(BooleanBuilder::new()),
            ColumnType::Int => Self::Int(Int32Builder::new()),
            ColumnType::BigInt => Self::BigInt(Int64Builder::new()),
            ColumnType::Double => Self::Double(Float64Builder::new()),
            ColumnType::Decimal(precision, scale) => {
                Self::Decimal(Decimal128Builder::new(), *precision, *scale)
            }
            ColumnType::Text => Self::Text(StringBuilder::new()),
            ColumnType::Timestamp => Self::Timestamp(TimestampMicrosecondBuilder::new()),
            ColumnType::Date => Self::Date(Date32Builder::new()),
            ColumnType::Time => Self::Time(Time64MicrosecondBuilder::new()),
            ColumnType::Interval => Self::Interval(IntervalMonthDayNanoBuilder::new()),
            ColumnType::Domain(domain) => Self::new(domain.base()),
            ColumnType::Array(element) => nested(vec![Self::new(element)]),
            ColumnType::Row(fields) => nested(fields.iter().map(|(_, it)| Self::new(it)).collect()),
            ColumnType::Map(key, value) => {
                let entry = [(KEY, key), (VALUE, value)]
                    .map(|(name, it)| (name.to_owned(), (**it).clone()));
                nested(vec![Self::new(&ColumnType::Row(entry.into()))])
            }
        }
    }

    #[inline(always)]
    pub fn push(&mut self, value: &ScalarValue<'_>) {
        match (self, value) {
            (Self::Boolean(builder), ScalarValue::Boolean(value)) => builder.append_value(*value),
            (Self::Int(builder), ScalarValue::Int(value)) => builder.append_value(*value),
            (Self::BigInt(builder), ScalarValue::BigInt(value)) => builder.append_value(*value),
            (Self::Double(builder), ScalarValue::Double(value)) => builder.append_value(*value),
            (Self::Decimal(builder, ..), ScalarValue::Decimal(value)) => {
                builder.append_value(*value);
            }
            (Self::Text(builder), ScalarValue::Text(value)) => builder.append_value(value),
            (Self::Timestamp(builder), ScalarValue::Timestamp(value)) => {
                builder.append_value(*value);
            }
            (Self::Date(builder), ScalarValue::Date(value)) => builder.append_value(*value),
            (Self::Time(builder), ScalarValue::Time(value)) => builder.append_value(*value),
            (Self::Interval(builder), ScalarValue::Interval(value)) => builder.append_value(*value),
            (Self::Nested(builder), ScalarValue::Nested(parts)) => Self::push_parts(builder, parts),
            (Self::Unread(_, rows), _) => *rows += 1,
            (builder, value) => {
                debug_assert_eq!(
                    *value,
                    ScalarValue::Null,
                    "a value has the type of its column"
                );
                builder.push_null();
            }
        }
    }

    #[inline(never)]
    fn push_parts(builder: &mut NestedBuilder<Self>, parts: &[ScalarValue<'_>]) {
        for (at, value) in parts.iter().enumerate() {
            builder
                .part(at)
                .expect("a value has the type of its column")
                .push(value);
        }
        builder.close(parts.len());
    }

    /// Makes room for so many values at once, unless it has some already.
    pub fn reserve(&mut self, rows: usize) {
        match self {
            Self::Int(it) if it.is_empty() => *it = Int32Builder::with_capacity(rows),
            Self::BigInt(it) if it.is_empty() => *it = Int64Builder::with_capacity(rows),
            Self::Double(it) if it.is_empty() => *it = Float64Builder::with_capacity(rows),
            Self::Decimal(it, ..) if it.is_empty() => *it = Decimal128Builder::with_capacity(rows),
            Self::Text(it) if it.is_empty() => *it = StringBuilder::with_capacity(rows, 8 * rows),
            Self::Timestamp(it) if it.is_empty() => {
                *it = TimestampMicrosecondBuilder::with_capacity(rows);
            }
            _ => {}
        }
    }

    pub fn push_null(&mut self) {
        match self {
            Self::Unread(_, rows) => *rows += 1,
            Self::Nested(builder) => builder.push_null(Self::push_null),
            Self::Boolean(builder) => builder.append_null(),
            Self::Int(builder) => builder.append_null(),
            Self::BigInt(builder) => builder.append_null(),
            Self::Double(builder) => builder.append_null(),
            Self::Decimal(builder, ..) => builder.append_null(),
            Self::Text(builder) => builder.append_null(),
            Self::Timestamp(builder) => builder.append_null(),
            Self::Date(builder) => builder.append_null(),
            Self::Time(builder) => builder.append_null(),
            Self::Interval(builder) => builder.append_null(),
        }
    }

    pub fn finish(&mut self) -> Result<ArrayRef, ArrowError> {
        Ok(match self {
            Self::Boolean(builder) => Arc::new(builder.finish()),
            Self::Int(builder) => Arc::new(builder.finish()),
            Self::BigInt(builder) => Arc::new(builder.finish()),
            Self::Double(builder) => Arc::new(builder.finish()),
            Self::Decimal(builder, precision, scale) => Arc::new(
                builder
                    .finish()
                    .with_precision_and_scale(*precision, *scale)?,
            ),
            Self::Text(builder) => Arc::new(builder.finish()),
            Self::Timestamp(builder) => Arc::new(builder.finish()),
            Self::Date(builder) => Arc::new(builder.finish()),
            Self::Time(builder) => Arc::new(builder.finish()),
            Self::Interval(builder) => Arc::new(builder.finish()),
            Self::Unread(data_type, rows) => new_null_array(data_type, std::mem::take(rows)),
            Self::Nested(builder) => builder.finish(Self::finish)?,
        })
    }
}
