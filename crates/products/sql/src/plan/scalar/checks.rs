//! Functions that fail if a subquery has no single value. Their rows become dead letters.

use datafusion::arrow::array::{ArrayRef, AsArray};
use datafusion::arrow::datatypes::{DataType, Int64Type};
use datafusion::common::{Result, exec_err};
use mainstem_dialect::meaning::Kernel;

/// Takes a subquery's value and the number of its rows, and returns the value.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct OnlyValue;

impl Kernel for OnlyValue {
    fn name(&self) -> &'static str {
        "only_value"
    }

    fn apply(&self, columns: &[ArrayRef], _: &DataType) -> Result<ArrayRef> {
        let mut counts = columns[1].as_primitive::<Int64Type>().iter();
        match counts.any(|rows| rows > Some(1)) {
            true => exec_err!("a subquery that is used as a value has more than one row"),
            false => Ok(columns[0].clone()),
        }
    }
}

/// Returns its argument, which is NULL only if a subquery has lost its row.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct Computed;

impl Kernel for Computed {
    fn name(&self) -> &'static str {
        "is_computed"
    }

    fn apply(&self, columns: &[ArrayRef], _: &DataType) -> Result<ArrayRef> {
        match columns[0].null_count() {
            0 => Ok(columns[0].clone()),
            _ => exec_err!(
                "the value of a subquery can't be computed; an earlier dead letter has the cause"
            ),
        }
    }
}
