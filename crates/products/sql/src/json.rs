//! `->` and `->>`, as in PostgreSQL: fields of JSON objects and elements of JSON arrays in a TEXT column.
//!
//! `->` returns JSON text, and `->>` the value as text. What isn't there is NULL, also in text that isn't JSON.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::array::{Array, AsArray, StringArray};
use datafusion::arrow::datatypes::{DataType, Int64Type};
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, TypeSignature,
    Volatility,
};
use datafusion::prelude::SessionContext;
use datafusion::sql::sqlparser::ast::BinaryOperator;
use serde_json::value::RawValue;

/// Makes the operators known to a context.
pub(crate) fn install(context: &mut SessionContext) -> Result<()> {
    context.register_expr_planner(Arc::new(Operators {
        json: Arc::new(ScalarUDF::new_from_impl(Part::new("json_part", false))),
        text: Arc::new(ScalarUDF::new_from_impl(Part::new("json_text", true))),
    }))
}

#[derive(Debug)]
struct Operators {
    json: Arc<ScalarUDF>,
    text: Arc<ScalarUDF>,
}

impl ExprPlanner for Operators {
    fn plan_binary_op(
        &self,
        expr: RawBinaryExpr,
        _: &DFSchema,
    ) -> Result<PlannerResult<RawBinaryExpr>> {
        let function = match expr.op {
            BinaryOperator::Arrow => &self.json,
            BinaryOperator::LongArrow => &self.text,
            _ => return Ok(PlannerResult::Original(expr)),
        };
        let call = function.call(vec![expr.left, expr.right]);
        Ok(PlannerResult::Planned(call))
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Part {
    name: &'static str,
    as_text: bool,
    signature: Signature,
}

impl Part {
    fn new(name: &'static str, as_text: bool) -> Self {
        let places = [DataType::Utf8, DataType::Int64];
        let types = places.map(|place| TypeSignature::Exact(vec![DataType::Utf8, place]));
        Self {
            name,
            as_text,
            signature: Signature::one_of(types.into(), Volatility::Immutable),
        }
    }

    fn of(&self, part: Option<&RawValue>) -> Option<String> {
        let json = part?.get();
        match json {
            "null" if self.as_text => None,
            _ if self.as_text && json.starts_with('"') => serde_json::from_str(json).ok(),
            _ => Some(json.to_owned()),
        }
    }
}

fn field<'a>(json: &'a str, name: &str) -> Option<&'a RawValue> {
    let fields: HashMap<String, &RawValue> = serde_json::from_str(json).ok()?;
    fields.get(name).copied()
}

/// Negative places count from the end.
fn element(json: &str, place: i64) -> Option<&RawValue> {
    let elements: Vec<&RawValue> = serde_json::from_str(json).ok()?;
    let distance = usize::try_from(place.unsigned_abs()).ok()?;
    let at = match place < 0 {
        true => elements.len().checked_sub(distance)?,
        false => distance,
    };
    elements.get(at).copied()
}

impl ScalarUDFImpl for Part {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Utf8)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let are_scalars = args
            .args
            .iter()
            .all(|value| matches!(value, ColumnarValue::Scalar(_)));
        let [json, places] = &ColumnarValue::values_to_arrays(&args.args)?[..] else {
            return datafusion::common::exec_err!("{} needs two arguments", self.name);
        };
        let json = json.as_string::<i32>();
        let names = places.as_string_opt::<i32>();
        let numbers = places.as_primitive_opt::<Int64Type>();
        let part = |row: usize| {
            if json.is_null(row) || places.is_null(row) {
                return None;
            }
            self.of(match (names, numbers) {
                (Some(names), _) => field(json.value(row), names.value(row)),
                (None, Some(numbers)) => element(json.value(row), numbers.value(row)),
                (None, None) => None,
            })
        };
        let parts: StringArray = (0..json.len()).map(part).collect();
        match are_scalars {
            true => Ok(ColumnarValue::Scalar(ScalarValue::try_from_array(
                &parts, 0,
            )?)),
            false => Ok(ColumnarValue::Array(Arc::new(parts))),
        }
    }
}
