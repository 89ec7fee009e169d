//! Finds values that DataFusion converts to an unrelated type: a number to a date, or an array to a text.
//!
//! They are refused, except in the stored jobs of release 0.5.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{DFSchema, NullEquality};
use datafusion::logical_expr::{BinaryExpr, Expr, LogicalPlan, Operator};
use mainstem_rows::shape::element_type;
use mainstem_syntax::error::SqlError;

use super::coercion::chooses;
use super::quoted::text_of;
use super::rewrite::type_of;
use crate::nested::array_elements;

#[derive(Clone, Copy)]
pub(super) enum Mixture {
    NumberAndTime,
    ArrayAndText,
}

impl Mixture {
    pub(super) fn warning(self) -> &'static str {
        match self {
            Self::NumberAndTime => {
                "a number and a date or time are in the same column, so the number counts from 1970; cast both to the same type"
            }
            Self::ArrayAndText => {
                "|| with a text turns the array into a text; to add elements, use array_append or a cast such as '{3}'::bigint[]"
            }
        }
    }

    pub(super) fn refusal(self) -> SqlError {
        match self {
            Self::NumberAndTime => {
                SqlError::new("a number and a date or time can't be in the same column")
                    .hint("cast both to the same type")
            }
            Self::ArrayAndText => SqlError::new("|| can't add a text to an array")
                .hint("use array_append, or a cast such as '{3}'::bigint[]"),
        }
    }
}

pub(super) fn in_node(node: &LogicalPlan) -> Option<Mixture> {
    match node {
        LogicalPlan::Union(union) => (0..union.schema.fields().len()).find_map(|at| {
            let parts = union.inputs.iter();
            in_column(parts.map(|it| it.schema().field(at).data_type().clone()))
        }),
        // `EXCEPT` and `INTERSECT`.
        LogicalPlan::Join(join) if join.null_equality == NullEquality::NullEqualsNull => {
            join.on.iter().find_map(|(left, right)| {
                let left = type_of(left, join.left.schema());
                in_column([left, type_of(right, join.right.schema())])
            })
        }
        _ => None,
    }
}

pub(super) fn in_expression(expr: &Expr, schema: &DFSchema) -> Option<Mixture> {
    match expr {
        Expr::Case(case) => {
            let results = case.when_then_expr.iter().map(|(_, result)| result);
            in_column(results.chain(&case.else_expr).map(|it| type_of(it, schema)))
        }
        Expr::ScalarFunction(call) if chooses(call.name()) => {
            in_column(call.args.iter().map(|it| type_of(it, schema)))
        }
        Expr::BinaryExpr(BinaryExpr {
            left,
            op: Operator::StringConcat,
            right,
        }) if extends(left, right, schema) || extends(right, left, schema) => {
            Some(Mixture::ArrayAndText)
        }
        _ => None,
    }
}

/// True if PostgreSQL would add `text` to `array`.
fn extends(array: &Expr, text: &Expr, schema: &DFSchema) -> bool {
    element_type(&type_of(array, schema)).is_some_and(|element| match text_of(text) {
        Some(constant) => array_elements(constant).is_some(),
        None => element.is_string(),
    })
}

fn in_column(types: impl IntoIterator<Item = DataType>) -> Option<Mixture> {
    let types = Vec::from_iter(types);
    let is_mixed =
        types.iter().any(DataType::is_numeric) && types.iter().any(DataType::is_temporal);
    is_mixed.then_some(Mixture::NumberAndTime)
}
