//! Limits the functions that turn a short text into a huge one. The size of their results depends on values, so no [`super::Cost`] knows it.

use std::cell::Cell;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Int64Type};
use datafusion::common::{Result, exec_err};
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
};
use datafusion::prelude::SessionContext;

use super::work;
use crate::limits::{
    COMPARISONS_MAX, FOLDED_COMPARISONS_MAX, FOLDED_GROWTH_BYTES_MAX, TEXT_GROWTH_BYTES_MAX,
};

/// The longest text for a field of a time's format: `%+`.
const FIELD_BYTES: usize = 40;

thread_local! {
    /// Bytes that calls may still add. An operator evaluates a batch on the thread that gave it the batch, without a pause.
    static ALLOWANCE: Cell<usize> = const { Cell::new(TEXT_GROWTH_BYTES_MAX) };
}

/// Starts the next batch.
pub(super) fn refill() {
    ALLOWANCE.set(TEXT_GROWTH_BYTES_MAX);
    work::ALLOWANCE.set(COMPARISONS_MAX);
}

/// Runs the optimizer. It leaves a call in the plan if the call fails.
pub(super) fn folding<T>(optimize: impl FnOnce() -> T) -> T {
    ALLOWANCE.set(FOLDED_GROWTH_BYTES_MAX);
    work::ALLOWANCE.set(FOLDED_COMPARISONS_MAX);
    let optimized = optimize();
    refill();
    optimized
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Growth {
    Repeat,
    Pad,
    Replace,
    Separate,
    Format,
}

pub(super) fn install(context: &SessionContext) {
    for (name, growth) in [
        ("repeat", Growth::Repeat),
        ("lpad", Growth::Pad),
        ("rpad", Growth::Pad),
        ("replace", Growth::Replace),
        ("concat_ws", Growth::Separate),
        ("to_char", Growth::Format),
    ] {
        if let Ok(usual) = context.udf(name) {
            context.register_udf(ScalarUDF::new_from_impl(Limited { usual, growth }));
        }
    }
}

impl Growth {
    /// The arguments that decide the size. They count from 0 in [`Self::of`].
    fn deciding(self, all: &[ColumnarValue]) -> &[ColumnarValue] {
        match self {
            Self::Repeat | Self::Pad | Self::Replace => Some(all),
            Self::Separate => all.get(..1),
            Self::Format => all.get(1..),
        }
        .unwrap_or_default()
    }

    /// About how many bytes a call adds to the text of one row.
    fn of(self, arguments: &[Argument], arity: usize, row: usize) -> usize {
        let text = |at: usize| arguments.get(at).map_or("", |it| it.text(row));
        let count = || arguments.get(1).map_or(0, |it| it.count(row));
        match self {
            Self::Repeat => text(0).len().saturating_mul(count().saturating_sub(1)),
            // A character of the padding can have four bytes.
            Self::Pad => {
                let width = if text(2).is_ascii() { 1 } else { 4 };
                count().saturating_sub(text(0).len()).saturating_mul(width)
            }
            Self::Replace => match text(2).len().saturating_sub(text(1).len()) {
                0 => 0,
                more => text(0).matches(text(1)).count().saturating_mul(more),
            },
            Self::Separate => text(0).len().saturating_mul(arity.saturating_sub(3)),
            Self::Format => text(0).matches('%').count() * FIELD_BYTES,
        }
    }
}

/// A column of texts or numbers. A constant has one row, so that it isn't copied.
pub(super) struct Argument(ArrayRef);

impl Argument {
    pub(super) fn new(value: &ColumnarValue) -> Result<Self> {
        let array = value.to_array(match value {
            ColumnarValue::Array(array) => array.len(),
            ColumnarValue::Scalar(_) => 1,
        })?;
        let wanted = match array.data_type().is_integer() {
            true => DataType::Int64,
            false => DataType::Utf8,
        };
        Ok(Self(cast(&array, &wanted)?))
    }

    /// `None` for NULL.
    fn place(&self, row: usize) -> Option<usize> {
        let place = row.min(self.0.len().checked_sub(1)?);
        self.0.is_valid(place).then_some(place)
    }

    pub(super) fn text(&self, row: usize) -> &str {
        let texts = self.0.as_string_opt::<i32>().zip(self.place(row));
        texts.map_or("", |(texts, place)| texts.value(place))
    }

    fn count(&self, row: usize) -> usize {
        let counts = self.0.as_primitive_opt::<Int64Type>().zip(self.place(row));
        counts.map_or(0, |(counts, place)| {
            counts.value(place).try_into().unwrap_or(0)
        })
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Limited {
    usual: Arc<ScalarUDF>,
    growth: Growth,
}

impl ScalarUDFImpl for Limited {
    fn name(&self) -> &str {
        self.usual.name()
    }

    fn aliases(&self) -> &[String] {
        self.usual.aliases()
    }

    fn signature(&self) -> &Signature {
        self.usual.signature()
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        self.usual.return_type(types)
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let (deciding, arity) = (self.growth.deciding(&call.args).iter(), call.args.len());
        let arguments: Vec<_> = deciding.map(Argument::new).collect::<Result<_>>()?;
        let rows = (0..call.number_rows.max(1)).map(|row| self.growth.of(&arguments, arity, row));
        let Some(left) = ALLOWANCE
            .get()
            .checked_sub(rows.fold(0, usize::saturating_add))
        else {
            return exec_err!(
                "{} would add more than {} MiB of text to one batch of rows; make its result shorter",
                self.name(),
                TEXT_GROWTH_BYTES_MAX >> 20
            );
        };
        ALLOWANCE.set(left);
        self.usual.invoke_with_args(call)
    }
}
