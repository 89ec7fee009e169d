//! `->` and `->>`, as in PostgreSQL: fields of JSON objects and elements of JSON arrays in a TEXT column.
//!
//! `->` returns JSON text, and `->>` the value as text. What isn't there is NULL, also in text that isn't JSON.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, ListArray, ListBuilder, StringArray, StringBuilder,
};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Int64Type};
use datafusion::common::{DFSchema, Result, ScalarValue, exec_err};
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, TypeSignature,
    Volatility,
};
use datafusion::prelude::SessionContext;
use datafusion::sql::sqlparser::ast::BinaryOperator;
use mainstem_rows::limits::NESTING_MAX;
use serde_json::value::RawValue;

use crate::limits::EXAMPLE_CHARS_MAX;

/// Makes the operators known to a context.
pub(crate) fn install(context: &mut SessionContext) -> Result<()> {
    context.register_expr_planner(Arc::new(Operators {
        json: Arc::new(ScalarUDF::new_from_impl(Part::new("json_part", false))),
        text: Arc::new(ScalarUDF::new_from_impl(Part::new("json_text", true))),
    }))
}

/// `json -> place`
pub(crate) fn part(json: Expr, place: Expr) -> Expr {
    ScalarUDF::new_from_impl(Part::new("json_part", false)).call(vec![json, place])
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
}

pub(crate) fn shown(as_text: bool, part: Option<&RawValue>) -> Option<String> {
    let json = part?.get();
    match json {
        "null" if as_text => None,
        _ if as_text && json.starts_with('"') => serde_json::from_str(json).ok(),
        _ => Some(json.to_owned()),
    }
}

/// `a.b` and `a[1]`, as for a ROW and an ARRAY: a name also matches in another case, and places count from 1.
pub(crate) fn subscripts(texts: &StringArray, keys: &ArrayRef) -> Result<ArrayRef> {
    let (is_place, keys) = (keys.data_type().is_integer(), cast(keys, &DataType::Utf8)?);
    let parts = texts
        .iter()
        .zip(keys.as_string::<i32>())
        .map(|(json, key)| {
            let (json, key) = (json?, key?);
            if is_place && json.trim_start().starts_with('[') {
                let place = key.parse::<i64>().ok().filter(|place| *place != 0)?;
                return shown(true, element(json, place - i64::from(place > 0)));
            }
            let fields: BTreeMap<String, &RawValue> = serde_json::from_str(json).ok()?;
            let like = || {
                Some(
                    fields
                        .iter()
                        .find(|(name, _)| name.eq_ignore_ascii_case(key))?
                        .1,
                )
            };
            shown(true, fields.get(key).or_else(like).copied())
        });
    Ok(Arc::new(parts.collect::<StringArray>()))
}

/// `#>` and `#>>`, with paths such as `{items,0,sku}`.
pub(crate) fn paths(texts: &StringArray, paths: &ArrayRef, as_text: bool) -> Result<ArrayRef> {
    let paths = cast(paths, &DataType::Utf8)?;
    let parts = texts.iter().zip(paths.as_string::<i32>()).map(|(json, path)| {
   let (Some(json), Some(path)) = (json, path) else { return Ok(None); };
   let steps = path.trim().strip_prefix('{').and_then(|it| it.strip_suffix('}'));
   let is_plain = |it: &&str| !it.contains(['"', '\\']) && it.split(',').count() <= NESTING_MAX;
   let Some(steps) = steps.filter(is_plain) else {
     return exec_err!("write a path as '{{items,0,sku}}', with at most {NESTING_MAX} steps and no quotes");
   };
   let mut part = serde_json::from_str::<&RawValue>(json).ok();
   for step in steps.split_terminator(',').map(str::trim) {
     part = part.and_then(|it| field(it.get(), step).or_else(|| element(it.get(), step.parse().ok()?)));
   }
   Ok(shown(as_text, part))
 });
    Ok(Arc::new(parts.collect::<Result<StringArray>>()?))
}

/// The elements of JSON arrays.
pub(crate) fn lists(texts: &StringArray, as_text: bool) -> Result<ListArray> {
    let mut lists = ListBuilder::new(StringBuilder::new());
    for json in texts {
        append_list(&mut lists, json, as_text)?;
    }
    Ok(lists.finish())
}

/// Fails for any text but an array or `null`, because its row would vanish unnoticed.
pub(crate) fn append_list(
    lists: &mut ListBuilder<StringBuilder>,
    json: Option<&str>,
    as_text: bool,
) -> Result<()> {
    let json = json.unwrap_or("null");
    let Ok(all) = serde_json::from_str::<Option<Vec<&RawValue>>>(json) else {
        let start: String = json.chars().take(EXAMPLE_CHARS_MAX).collect();
        return exec_err!("this text isn't a JSON array: {start:?}");
    };
    lists.append_option(all.map(|all| all.into_iter().map(|it| shown(as_text, Some(it)))));
    Ok(())
}

pub(crate) fn field<'a>(json: &'a str, name: &str) -> Option<&'a RawValue> {
    let fields: BTreeMap<String, &RawValue> = serde_json::from_str(json).ok()?;
    fields.get(name).copied()
}

/// Negative places count from the end.
pub(crate) fn element(json: &str, place: i64) -> Option<&RawValue> {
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
            return exec_err!("{} needs two arguments", self.name);
        };
        let json = json.as_string::<i32>();
        let names = places.as_string_opt::<i32>();
        let numbers = places.as_primitive_opt::<Int64Type>();
        let part = |row: usize| {
            if json.is_null(row) || places.is_null(row) {
                return None;
            }
            shown(
                self.as_text,
                match (names, numbers) {
                    (Some(names), _) => field(json.value(row), names.value(row)),
                    (None, Some(numbers)) => element(json.value(row), numbers.value(row)),
                    (None, None) => None,
                },
            )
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
