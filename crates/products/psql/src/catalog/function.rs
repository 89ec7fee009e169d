//! Runs a function of the catalog. Tools pass ids as numbers or as text, so each function takes and returns JSON values, row by row.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use datafusion::arrow::array::{RecordBatch, new_empty_array};
use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::arrow::json::ReaderBuilder;
use datafusion::common::{Result, exec_datafusion_err, exec_err};
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, TypeSignature,
    Volatility,
};
use mainstem_sql::Cells;
use pgwire::api::Type;
use serde_json::Value;

use super::Facts;
use super::builtin::arrow_type;
use crate::limits::FUNCTION_BYTES_MAX;

/// It gets an array of arguments. `None` is NULL.
pub(super) type Body = fn(&Facts, &Value) -> Option<Value>;

/// Names, separated by spaces, with the type of their result and what computes it.
pub(super) type Definition = (&'static str, Type, Body);

struct Function {
    name: String,
    returns: DataType,
    body: Body,
    signature: Signature,
    facts: Arc<Facts>,
}

pub(super) fn new(name: &str, returns: &Type, body: Body, facts: &Arc<Facts>) -> ScalarUDF {
    let any = vec![TypeSignature::Nullary, TypeSignature::VariadicAny];
    ScalarUDF::new_from_impl(Function {
        name: name.to_owned(),
        returns: arrow_type(returns),
        body,
        signature: Signature::one_of(any, Volatility::Stable),
        facts: facts.clone(),
    })
}

pub(super) fn number(value: &Value) -> Option<i32> {
    let whole = value.as_i64().or_else(|| value.as_str()?.parse().ok());
    whole?.try_into().ok()
}

impl ScalarUDFImpl for Function {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(self.returns.clone())
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let (mut columns, mut results, mut bytes) = (Vec::new(), Vec::new(), 0);
        for argument in &call.args {
            columns.push(cells(argument, call.number_rows, &mut bytes)?);
        }
        for row in 0..call.number_rows {
            let arguments = columns.iter().filter_map(|it| it.get(row).or(it.first()));
            let result = (self.body)(&self.facts, &arguments.cloned().collect());
            let result = result.unwrap_or_default();
            count(&mut bytes, result.to_string().len())?;
            results.push(result);
        }
        let field = Field::new("", self.returns.clone(), true);
        let mut decoder = ReaderBuilder::new_with_field(field).build_decoder()?;
        decoder.serialize(&results)?;
        let column = decoder.flush()?.map(|batch| batch.column(0).clone());
        let column = column.unwrap_or_else(|| new_empty_array(&self.returns));
        Ok(column.into())
    }
}

/// A constant has only one cell, but counts for each row.
fn cells(column: &ColumnarValue, rows: usize, bytes: &mut usize) -> Result<Vec<Value>> {
    let (values, uses) = match column {
        ColumnarValue::Array(values) => (values.clone(), 1),
        ColumnarValue::Scalar(value) => (value.to_array()?, rows),
    };
    let batch = RecordBatch::try_from_iter_with_nullable([("cell", values, true)])?;
    count(bytes, mainstem_sql::batch_bytes(&batch) * uses)?;
    let cells = Cells::new(&batch)?;
    let cell = |row| {
        let object = serde_json::from_str::<Value>(&cells.json(row)?);
        Ok(object.map_err(|error| exec_datafusion_err!("{error}"))?["cell"].take())
    };
    (0..batch.num_rows()).map(cell).collect()
}

fn count(bytes: &mut usize, more: usize) -> Result<()> {
    *bytes += more;
    match *bytes <= FUNCTION_BYTES_MAX {
        true => Ok(()),
        false => exec_err!(
            "a function of the catalog takes and returns at most {FUNCTION_BYTES_MAX} bytes at once"
        ),
    }
}

impl fmt::Debug for Function {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.name)
    }
}

impl PartialEq for Function {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for Function {}

impl Hash for Function {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name.hash(state);
    }
}
