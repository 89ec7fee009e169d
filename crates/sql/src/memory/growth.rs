//! Limits the functions that turn a short text into a huge one. They allocate outside the memory pool, and a failed allocation ends the node.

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

use crate::limits::TEXT_GROWTH_BYTES_MAX;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Growth {
    Repeat,
    Pad,
    Replace,
}

pub(crate) fn install(context: &SessionContext) {
    for (name, growth) in [
        ("repeat", Growth::Repeat),
        ("lpad", Growth::Pad),
        ("rpad", Growth::Pad),
        ("replace", Growth::Replace),
    ] {
        if let Ok(usual) = context.udf(name) {
            context.register_udf(ScalarUDF::new_from_impl(Limited { usual, growth }));
        }
    }
}

impl Growth {
    /// About how many bytes a call adds to the text of one row.
    fn of(self, arguments: &[Argument], row: usize) -> usize {
        let text = |at: usize| arguments.get(at).map_or("", |it| it.text(row));
        let count = || arguments.get(1).map_or(0, |it| it.count(row));
        match self {
            Self::Repeat => text(0).len().saturating_mul(count().saturating_sub(1)),
            Self::Pad => count().saturating_sub(text(0).len()),
            Self::Replace => match text(2).len().saturating_sub(text(1).len()) {
                0 => 0,
                more => text(0).matches(text(1)).count().saturating_mul(more),
            },
        }
    }
}

/// A column of texts or numbers. A constant has one row, so that it isn't copied.
struct Argument(ArrayRef);

impl Argument {
    fn new(value: &ColumnarValue) -> Result<Self> {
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

    fn text(&self, row: usize) -> &str {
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

    fn signature(&self) -> &Signature {
        self.usual.signature()
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        self.usual.return_type(types)
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let arguments: Vec<_> = call.args.iter().map(Argument::new).collect::<Result<_>>()?;
        let rows = (0..call.number_rows.max(1)).map(|row| self.growth.of(&arguments, row));
        if rows.fold(0, usize::saturating_add) > TEXT_GROWTH_BYTES_MAX {
            return exec_err!(
                "{} would add more than {} MiB of text to one batch of rows; make its result shorter",
                self.name(),
                TEXT_GROWTH_BYTES_MAX >> 20
            );
        }
        self.usual.invoke_with_args(call)
    }
}

#[cfg(test)]
mod tests {
    use crate::query::planner;

    #[tokio::test]
    async fn a_huge_text_fails_before_it_is_allocated() {
        for (call, is_allowed) in [
            ("repeat(t, 3)", true),
            ("repeat(t, -1)", true),
            ("lpad(t, 5, '0')", true),
            ("replace(t, 'a', 'bb')", true),
            ("repeat('ab', 40000000)", false),
            ("repeat(t, n)", false),
            ("lpad(t, n)", false),
            ("rpad(t, 40000000, 'x')", false),
            ("replace(repeat(t, 9000), 'a', repeat('b', 9000))", false),
        ] {
            let rows = "(VALUES ('ab', 40000000), ('ab', 40000000), (NULL, NULL)) AS rows (t, n)";
            let query = planner().sql(&format!("SELECT {call} FROM {rows}")).await;
            match query.unwrap().collect().await {
                Ok(_) => assert!(is_allowed, "{call}"),
                Err(error) => {
                    let is_limit = error.to_string().contains("more than 64 MiB");
                    assert!(is_limit && !is_allowed, "{call}: {error}");
                }
            }
        }
    }
}
