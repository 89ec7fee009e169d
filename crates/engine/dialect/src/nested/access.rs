//! Plans the expressions that build nested values or take them apart.

use datafusion::arrow::compute::can_cast_types;
use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::{Column, DFSchema, Result, TableReference, plan_err};
use datafusion::logical_expr::planner::{
    ExprPlanner, PlannerResult, RawBinaryExpr, RawFieldAccessExpr,
};
use datafusion::logical_expr::{Cast, Expr, ExprSchemable, GetFieldAccess, Operator, TryCast};
use datafusion::sql::sqlparser::ast::BinaryOperator;
use mainstem_rows::shape::map_parts;

use super::kernels::Comparison;
use super::lists::{self, is_literal, parsed};
use super::operation::{Access, Operation, field, place};

/// Plans fields, subscripts, `ARRAY[...]`, and the operators that [`super::syntax`] writes.
#[derive(Debug)]
pub(crate) struct Accessor;

impl ExprPlanner for Accessor {
    fn plan_compound_identifier(
        &self,
        column: &Field,
        table: Option<&TableReference>,
        names: &[String],
    ) -> Result<PlannerResult<Vec<Expr>>> {
        let column = Expr::Column(Column::from((table, column)));
        Ok(PlannerResult::Planned(
            names
                .iter()
                .fold(column, |of, name| field(of, name, Access::Dot)),
        ))
    }

    fn plan_field_access(
        &self,
        access: RawFieldAccessExpr,
        _: &DFSchema,
    ) -> Result<PlannerResult<RawFieldAccessExpr>> {
        Ok(PlannerResult::Planned(match access.field_access {
            GetFieldAccess::NamedStructField { name } => {
                field(access.expr, &name.to_string(), Access::Brackets)
            }
            GetFieldAccess::ListIndex { key } => Operation::Element.call([access.expr, *key]),
            GetFieldAccess::ListRange { .. } => {
                return plan_err!(
                    "a slice of an ARRAY isn't supported; use UNNEST(...) WITH ORDINALITY"
                );
            }
        }))
    }

    fn plan_array_literal(&self, all: Vec<Expr>, _: &DFSchema) -> Result<PlannerResult<Vec<Expr>>> {
        Ok(PlannerResult::Planned(Operation::Array.call(all)))
    }

    fn plan_binary_op(
        &self,
        RawBinaryExpr {
            op,
            mut left,
            right,
        }: RawBinaryExpr,
        schema: &DFSchema,
    ) -> Result<PlannerResult<RawBinaryExpr>> {
        let is_nested = |it: &Expr| it.get_type(schema).is_ok_and(|it| it.is_nested());
        let json = |it: Expr| {
            if is_nested(&it) {
                Operation::ToJson.call([it])
            } else {
                it
            }
        };
        let planned = |expr| Ok(PlannerResult::Planned(expr));
        match &op {
            BinaryOperator::Arrow | BinaryOperator::LongArrow => left = json(left),
            BinaryOperator::HashArrow | BinaryOperator::HashLongArrow => {
                let as_text = op == BinaryOperator::HashLongArrow;
                return planned(Operation::JsonPath { as_text }.call([json(left), right]));
            }
            BinaryOperator::Custom(name) if name == super::syntax::AS_ARRAY => {
                return planned(if is_nested(&left) { left } else { parsed(left) });
            }
            BinaryOperator::Custom(name) if name == "unnest" => {
                return match left.get_type(schema)? {
                    map if map_parts(&map).is_some() => {
                        plan_err!(
                            "a MAP gives two columns; write CROSS JOIN UNNEST(...) AS e (k, v)"
                        )
                    }
                    _ => planned(as_list(left, schema)?),
                };
            }
            BinaryOperator::Custom(name) if super::syntax::gives_rows(name) => {
                let as_text = name.ends_with("_text");
                return planned(Operation::JsonElements { as_text }.call([json(left)]));
            }
            BinaryOperator::Custom(name) => {
                let all = as_list(right, schema)?;
                return planned(Operation::Quantified(comparison(name)?).call([left, all]));
            }
            _ => {
                if let Some(call) = lists::operator(&left, &op, &right, schema) {
                    return planned(call);
                }
            }
        }
        Ok(PlannerResult::Original(RawBinaryExpr { op, left, right }))
    }
}

/// Casts a nested value to its JSON, if Arrow can't write it as TEXT.
pub(crate) fn correct_cast(expr: &Expr, schema: &DFSchema) -> Result<Option<Expr>> {
    let (Expr::Cast(Cast { expr: value, .. }) | Expr::TryCast(TryCast { expr: value, .. })) = expr
    else {
        return Ok(None);
    };
    let (Ok(from), Ok(to)) = (value.get_type(schema), expr.get_type(schema)) else {
        return Ok(None);
    };
    let needs_json = from.is_nested() && to.is_string() && !can_cast_types(&from, &to);
    Ok(needs_json.then(|| Operation::ToJson.call([(**value).clone()])))
}

/// For `row.field`, the row and the place of the field.
pub fn field_of_row<'a>(expr: &'a Expr, schema: &DFSchema) -> Option<(&'a Expr, usize)> {
    let Expr::ScalarFunction(call) = expr else {
        return None;
    };
    let row = call.args.first()?;
    match (Operation::of(&call.func)?, row.get_type(schema).ok()?) {
        (Operation::Field(name, _), DataType::Struct(fields)) => {
            Some((row, place(&fields, name).ok()?))
        }
        _ => None,
    }
}

/// Reads a text as a JSON array, or a constant such as `'{1,2}'`.
pub(super) fn as_list(value: Expr, schema: &DFSchema) -> Result<Expr> {
    let found = value.get_type(schema)?;
    Ok(match found.is_string() || found.is_null() {
        true if is_literal(&value) => parsed(value),
        true => Operation::JsonElements { as_text: true }.call([value]),
        false => value,
    })
}

/// Parses an operator such as `<= ALL`.
fn comparison(name: &str) -> Result<Comparison> {
    let operator = match name.split(' ').next() {
        Some("=") => Operator::Eq,
        Some("<>") => Operator::NotEq,
        Some("<") => Operator::Lt,
        Some("<=") => Operator::LtEq,
        Some(">") => Operator::Gt,
        Some(">=") => Operator::GtEq,
        _ => return plan_err!("{name} isn't supported"),
    };
    Ok(Comparison {
        operator,
        is_all: name.ends_with("ALL"),
    })
}
