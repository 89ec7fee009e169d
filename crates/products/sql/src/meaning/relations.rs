//! Set operations. `EXCEPT ALL` and `INTERSECT ALL` count copies, and a DECIMAL that meets a DOUBLE becomes one.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{NullEquality, Result};
use datafusion::functions_window::expr_fn::row_number;
use datafusion::logical_expr::{
    Distinct, Expr, ExprFunctionExt, Join, LogicalPlan, LogicalPlanBuilder, Union, cast, ident,
};
use datafusion::optimizer::analyzer::type_coercion::TypeCoercionRewriter;

use super::intervals::key;
use super::rewrite::type_of;

pub(super) fn correct(node: &LogicalPlan) -> Result<Option<LogicalPlan>> {
    match node {
        LogicalPlan::Union(union) => union_of_doubles(union),
        LogicalPlan::Join(join) => match join_of_doubles(join) {
            Some(join) if counts_copies(&join) => with_copies(&join).map(Some),
            Some(join) => Ok(Some(LogicalPlan::Join(join))),
            None => counts_copies(join).then(|| with_copies(join)).transpose(),
        },
        _ => Ok(None),
    }
}

/// Until it is coerced, a union claims the types of its first part.
pub(super) fn coerced(node: LogicalPlan) -> Result<LogicalPlan> {
    let differs = |union: &Union| {
        let mut parts = union.inputs.iter();
        parts.any(|part| types(part).ne(types(&node)))
    };
    match &node {
        LogicalPlan::Union(union) if differs(union) => {
            TypeCoercionRewriter::coerce_union(union.clone())
        }
        _ => Ok(node),
    }
}

fn types(plan: &LogicalPlan) -> impl Iterator<Item = &DataType> {
    plan.schema().fields().iter().map(|field| field.data_type())
}

fn union_of_doubles(union: &Union) -> Result<Option<LogicalPlan>> {
    let mut has_double = vec![false; union.schema.fields().len()];
    for part in &union.inputs {
        let columns = has_double.iter_mut().zip(types(part));
        columns.for_each(|(has_double, found)| *has_double |= found.is_floating());
    }
    let converts = |found: &DataType, has_double: &bool| *has_double && found.is_decimal();
    let mut corrected = None;
    for (at, part) in union.inputs.iter().enumerate() {
        if !types(part).zip(&has_double).any(|it| converts(it.0, it.1)) {
            continue;
        }
        let columns = part.schema().iter().zip(&has_double);
        let columns = columns.map(|((table, field), has_double)| {
            let column = Expr::from((table, field));
            match converts(field.data_type(), has_double) {
                true => {
                    cast(column, DataType::Float64).alias_qualified(table.cloned(), field.name())
                }
                false => column,
            }
        });
        let converted = LogicalPlanBuilder::from(part.clone()).project(columns)?;
        corrected.get_or_insert_with(|| union.clone()).inputs[at] = Arc::new(converted.build()?);
    }
    Ok(corrected.map(LogicalPlan::Union))
}

fn join_of_doubles(join: &Join) -> Option<Join> {
    let mut corrected = None;
    for (at, (left, right)) in join.on.iter().enumerate() {
        let one = type_of(left, join.left.schema());
        let other = type_of(right, join.right.schema());
        if (one.is_decimal() && other.is_floating()) || (one.is_floating() && other.is_decimal()) {
            let doubles = [left, right].map(|key| cast(key.clone(), DataType::Float64));
            corrected.get_or_insert_with(|| join.clone()).on[at] = doubles.into();
        }
    }
    corrected
}

/// Before the optimizer runs, only set operations are joins in which NULL equals NULL. Without `ALL`, their left side is distinct.
fn counts_copies(join: &Join) -> bool {
    join.null_equality == NullEquality::NullEqualsNull
        && !matches!(*join.left, LogicalPlan::Distinct(Distinct::All(_)))
}

/// Numbers the copies of each row, so that the second copy of one side meets only the second of the other.
fn with_copies(join: &Join) -> Result<LogicalPlan> {
    let numbered = |side: &Arc<LogicalPlan>, name: &str| {
        let columns = side.schema().iter().map(Expr::from);
        let keys = columns.map(|column| key(&column, side.schema()));
        let number = row_number()
            .partition_by(keys.collect())
            .build()?
            .alias(name);
        let numbered = LogicalPlanBuilder::from(side.clone()).window([number])?;
        numbered.build().map(Arc::new)
    };
    let (left, right) = ("copy on the left", "copy on the right");
    let mut on = join.on.clone();
    on.push((ident(left), ident(right)));
    let joined = Join::try_new(
        numbered(&join.left, left)?,
        numbered(&join.right, right)?,
        on,
        None,
        join.join_type,
        join.join_constraint,
        join.null_equality,
        false,
    )?;
    let columns = join.left.schema().iter().map(Expr::from);
    let joined = LogicalPlanBuilder::from(LogicalPlan::Join(joined));
    joined.project(columns)?.build()
}
