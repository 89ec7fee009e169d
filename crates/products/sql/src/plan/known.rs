//! What is known about the columns of a filter or projection: where their values come from, whether they can be null, and whether they are constant.

use datafusion::common::{DFSchema, ScalarValue};
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{BinaryExpr, Expr, LogicalPlan, Operator, Projection};
use mainstem_dialect::window::{Bound, ProcessingTime};
use mainstem_syntax::error::SqlError;

use super::fragment::{Column, Fragment, Share};
use super::missing_key::KeyPart;
use super::top::without_sign;
use super::walk::{index_of, over};
use super::windows::bound_column;

/// Learns from a condition: which columns have only one value, and which have no nulls.
pub(super) fn note_conditions(fragment: &mut Fragment, predicate: &Expr) {
    let schema = fragment.plan.schema().clone();
    for condition in split_conjunction(predicate) {
        if let Expr::IsNotNull(expr) = condition
            && let Some(at) = index_of(&schema, expr)
        {
            fragment.columns[at].is_null_free = true;
        }
        let Expr::BinaryExpr(BinaryExpr { left, op, right }) = condition else {
            continue;
        };
        let (Some(at), Expr::Literal(value, _)) = (index_of(&schema, left), &**right) else {
            continue;
        };
        let column = &mut fragment.columns[at];
        let is_first = column.is_row_number
            && match (op, value) {
                (Operator::LtEq, ScalarValue::UInt64(Some(limit))) => *limit == 1,
                (Operator::Lt, ScalarValue::UInt64(Some(limit))) => *limit == 2,
                _ => false,
            };
        if *op == Operator::Eq || is_first {
            column.constant = Some(value.clone());
        }
    }
    for unique in std::mem::take(&mut fragment.unique) {
        fragment.add_unique(unique);
    }
}

/// Computes the columns of a projection.
pub(super) fn project(
    plan: &LogicalPlan,
    projection: &Projection,
    input: Fragment,
) -> Result<Fragment, SqlError> {
    let schema = input.plan.schema().clone();
    let columns: Vec<Column> = projection
        .expr
        .iter()
        .map(|expr| computed(&schema, &input, expr))
        .collect();
    let copies = projection.expr.iter().map(|expr| index_of(&schema, expr));
    let copies: Vec<Option<usize>> = copies.collect();
    let is_scan = input.is_scan && copies.iter().all(Option::is_some);
    let unique = input.unique.clone();
    let before = input.columns.clone();
    let parts = input.key_parts();
    let mut projected = Fragment {
        columns,
        is_scan,
        unique: Vec::new(),
        ..over(plan, input)?
    };
    // Instead of the column itself, the result can have one with the same value.
    let place = |at: &usize| {
        let same = copies.iter().position(|copy| *copy == Some(*at));
        let origin = before[*at].origin.as_ref().map(|(origin, _)| origin);
        let equal = || {
            let mut columns = projected.columns.iter();
            columns.position(|column| origin.is_some() && column.source() == origin)
        };
        let is_signed =
            |expr| before[*at].is_top_rank && index_of(&schema, without_sign(expr)) == Some(*at);
        same.or_else(equal)
            .or_else(|| projection.expr.iter().position(is_signed))
    };
    let lost = |at: usize| KeyPart::Lost(vec![schema.qualified_field(at).into()]);
    let parts = parts.into_iter().map(|part| match part {
        KeyPart::Kept(at) => place(&at).map_or_else(|| lost(at), KeyPart::Kept),
        KeyPart::Lost(_) => part,
    });
    let missing = parts.collect();
    let unique = unique
        .iter()
        .filter_map(|unique| unique.iter().map(place).collect());
    for unique in unique.collect::<Vec<Vec<usize>>>() {
        projected.add_unique(unique);
    }
    projected.missing = missing;
    Ok(projected)
}

/// What is known about an expression.
pub(super) fn computed(schema: &DFSchema, input: &Fragment, expr: &Expr) -> Column {
    if let Some(at) = index_of(schema, expr) {
        return input.columns[at].clone();
    }
    if let Some(time) = ProcessingTime::of(expr) {
        return super::processing::column(time);
    }
    if let Some((bound, argument)) = Bound::of(expr) {
        return bound_column(bound, &computed(schema, input, argument));
    }
    match expr {
        Expr::Alias(alias) => computed(schema, input, &alias.expr),
        Expr::Literal(value, _) => Column {
            constant: Some(value.clone()),
            ..Column::default()
        },
        _ => match alternatives(expr) {
            Some(parts) => coalesced(schema, input, &parts),
            None => Column::default(),
        },
    }
}

/// The arguments of `coalesce`, which the optimizer writes as `CASE WHEN a IS NOT NULL THEN a ELSE b END`.
fn alternatives(expr: &Expr) -> Option<Vec<&Expr>> {
    match expr {
        Expr::ScalarFunction(call) if call.func.name() == "coalesce" => {
            Some(call.args.iter().collect())
        }
        Expr::Case(case) if case.expr.is_none() => {
            let chosen = case
                .when_then_expr
                .iter()
                .map(|(when, then)| match &**when {
                    Expr::IsNotNull(tested) if tested == then => Some(&**then),
                    _ => None,
                });
            chosen.chain([case.else_expr.as_deref()]).collect()
        }
        _ => None,
    }
}

/// After a FULL JOIN, `coalesce(a.id, b.id)` is the whole key.
fn coalesced(schema: &DFSchema, input: &Fragment, parts: &[&Expr]) -> Column {
    let parts = parts.iter().map(|part| {
        let column = &input.columns[index_of(schema, part)?];
        column.origin.as_ref()
    });
    let Some(parts) = parts.collect::<Option<Vec<_>>>() else {
        return Column::default();
    };
    let has = |share| parts.iter().any(|(_, found)| *found == share);
    let is_whole = has(Share::Whole) || (has(Share::Left) && has(Share::Right));
    let origin = parts.first().map(|(origin, _)| origin);
    let is_same = parts.iter().all(|(found, _)| Some(found) == origin);
    let origin = origin.filter(|_| is_whole && is_same);
    Column {
        origin: origin.map(|origin| (origin.clone(), Share::Whole)),
        ..Column::default()
    }
}
