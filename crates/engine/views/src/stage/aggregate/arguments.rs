//! The columns of a batch in the forms that the totals take.

use std::cell::{RefCell, RefMut};

use datafusion::arrow::array::{Array, ArrayRef, AsArray, Int64Array, RecordBatch, StringArray};
use datafusion::arrow::compute::{SortOptions, cast};
use datafusion::arrow::datatypes::{DataType, Decimal128Type, Float64Type, Int64Type};
use datafusion::arrow::error::ArrowError;
use mainstem_rows::codec::RowWriter;

use super::{Aggregate, AggregateCall, TotalFunction};

/// The arguments of a call, row by row.
pub(super) enum Argument {
    Any,
    Exact(Vec<Option<i128>>),
    Real(Vec<Option<f64>>),
    Long(StringArray),
    /// The column decides only which rows count.
    Present(ArrayRef),
    Ordered(RowWriter, ArrayRef),
    Sorted(Sorted),
}

impl Argument {
    pub(super) fn counts_every_row(&self) -> bool {
        match self {
            Self::Present(column) => column.null_count() == 0,
            other => matches!(other, Self::Any),
        }
    }
}

/// Values with the columns that sort them.
pub(super) struct Sorted {
    values: RowWriter,
    order: RowWriter,
    options: Vec<SortOptions>,
    is_last: bool,
}

impl Sorted {
    /// Picks a row if it sorts before the picked one.
    pub(super) fn offer(
        &self,
        row: usize,
        picked: &mut Option<(Vec<u8>, Vec<u8>)>,
        order: &mut Vec<u8>,
    ) {
        self.order.write_sorted(row, &self.options, order);
        let is_better =
            |(best, _): &(Vec<u8>, _)| *order < *best || (self.is_last && order == best);
        if picked.as_ref().is_none_or(is_better) {
            let (best, value) = picked.get_or_insert_default();
            best.clone_from(order);
            value.clear();
            self.values.write(row, value);
        }
    }
}

pub(super) struct Rows {
    pub(super) keys: RowWriter,
    pub(super) arguments: Vec<(Argument, Option<Int64Array>)>,
    scratch: RefCell<Vec<u8>>,
}

impl Rows {
    /// Empty room for one value. Most are compared once and dropped.
    pub(super) fn scratch(&self) -> RefMut<'_, Vec<u8>> {
        let mut scratch = self.scratch.borrow_mut();
        scratch.clear();
        scratch
    }
}

impl Aggregate {
    pub(super) fn read(&self, rows: &RecordBatch) -> Result<Rows, ArrowError> {
        let argument = |call: &AggregateCall| {
            let filter = call
                .filter
                .map(|at| cast(rows.column(at), &DataType::Int64))
                .transpose()?;
            let filter = filter.map(|factors| factors.as_primitive().clone());
            let Some(at) = call.argument else {
                return Ok((Argument::Any, filter));
            };
            let column = rows.column(at);
            let argument = match (call.function, column.data_type()) {
                (TotalFunction::Count, _) => Argument::Present(column.clone()),
                (TotalFunction::Long { .. }, _) => {
                    Argument::Long(cast(column, &DataType::Utf8)?.as_string().clone())
                }
                (TotalFunction::Min | TotalFunction::Max | TotalFunction::Sketch, _) => {
                    Argument::Ordered(RowWriter::new([column])?, column.clone())
                }
                (TotalFunction::Pick { is_last }, _) => Argument::Sorted(Sorted {
                    values: RowWriter::new([column])?,
                    order: RowWriter::new(call.order.iter().map(|(at, _)| rows.column(*at)))?,
                    options: call.order.iter().map(|(_, options)| *options).collect(),
                    is_last,
                }),
                (TotalFunction::Variance { .. } | TotalFunction::Percentile(_), _)
                | (_, DataType::Float64) => {
                    let column = cast(column, &DataType::Float64)?;
                    Argument::Real(column.as_primitive::<Float64Type>().iter().collect())
                }
                (_, DataType::Decimal128(..)) => {
                    Argument::Exact(column.as_primitive::<Decimal128Type>().iter().collect())
                }
                _ => {
                    let column = cast(column, &DataType::Int64)?;
                    let values = column.as_primitive::<Int64Type>().iter();
                    Argument::Exact(values.map(|value| value.map(i128::from)).collect())
                }
            };
            Ok((argument, filter))
        };
        Ok(Rows {
            scratch: RefCell::default(),
            keys: RowWriter::new(self.groups.iter().map(|at| rows.column(*at)))?,
            arguments: self
                .calls
                .iter()
                .map(argument)
                .collect::<Result<_, ArrowError>>()?,
        })
    }
}
