//! Finds the ranks that a filter keeps. Example: 1 to 3 for `WHERE n <= 3`, if `n` is a `row_number()`.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Column as Name, ScalarValue};
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{BinaryExpr, Expr, LogicalPlan, Operator};
use mainstem_views::stage::{Ranks, Ties};

use crate::plan::group::function;

/// Any rank.
const ALL: (u64, u64) = (1, u64::MAX);

/// `None` unless the plan is a chain of filters and projections that ends with a ranking function, and bounds it.
pub(in crate::plan) fn kept_ranks(plan: &LogicalPlan) -> Option<Ranks> {
    let (ranks, names) = follow(plan)?;
    let are_read = ranks.are_read || !names.is_empty();
    (ranks.last < u64::MAX).then_some(Ranks { are_read, ..ranks })
}

/// `None` unless it is a ranking function.
pub(in crate::plan) fn ties(call: &Expr) -> Option<Ties> {
    match function(call)?.fun.name() {
        "row_number" => Some(Ties::ByValue),
        "rank" => Some(Ties::Sparse),
        "dense_rank" => Some(Ties::Dense),
        _ => None,
    }
}

/// The ranks that pass a plan, and its columns that have them.
fn follow(plan: &LogicalPlan) -> Option<(Ranks, Vec<Name>)> {
    let uses = |expr: &Expr, names: &[Name]| expr.column_refs().iter().any(|it| names.contains(it));
    match plan {
        LogicalPlan::Window(window) if window.window_expr.len() == 1 => {
            let ties = ties(&window.window_expr[0])?;
            let (first, last) = ALL;
            Some((
                Ranks {
                    first,
                    last,
                    ties,
                    are_read: false,
                },
                vec![window.schema.columns().pop()?],
            ))
        }
        LogicalPlan::Projection(projection) => {
            let ((mut ranks, names), mut copies) = (follow(&projection.input)?, Vec::new());
            for (expr, name) in projection.expr.iter().zip(projection.schema.columns()) {
                match is_rank(expr, &names) {
                    true => copies.push(name),
                    false => ranks.are_read |= uses(expr, &names),
                }
            }
            Some((ranks, copies))
        }
        LogicalPlan::Filter(filter) => {
            let (mut ranks, names) = follow(&filter.input)?;
            for condition in split_conjunction(&filter.predicate) {
                let (first, last) = bounds(condition, &names);
                (ranks.first, ranks.last) = (ranks.first.max(first), ranks.last.min(last));
                ranks.are_read |= uses(condition, &names) && compared(condition, &names).is_none();
            }
            Some((ranks, names))
        }
        _ => None,
    }
}

/// No rank outside of them passes the condition.
fn bounds(condition: &Expr, names: &[Name]) -> (u64, u64) {
    match condition {
        Expr::BinaryExpr(BinaryExpr {
            left,
            op: op @ (Operator::And | Operator::Or),
            right,
        }) => {
            let (one, other) = (bounds(left, names), bounds(right, names));
            match op {
                Operator::And => (one.0.max(other.0), one.1.min(other.1)),
                _ => (one.0.min(other.0), one.1.max(other.1)),
            }
        }
        Expr::InList(test) if !test.negated && is_rank(&test.expr, names) => {
            let last = test
                .list
                .iter()
                .try_fold(0, |last, it| Some(number(it)?.max(last)));
            last.map_or(ALL, |last| (1, last))
        }
        _ => compared(condition, names).unwrap_or(ALL),
    }
}

/// Exactly the ranks that pass a comparison. The optimizer has moved the constant to the right.
fn compared(condition: &Expr, names: &[Name]) -> Option<(u64, u64)> {
    let Expr::BinaryExpr(BinaryExpr { left, op, right }) = condition else {
        return None;
    };
    let limit = number(right).filter(|_| is_rank(left, names))?;
    match op {
        Operator::Eq => Some((limit, limit)),
        Operator::LtEq => Some((1, limit)),
        Operator::Lt => Some((1, limit.saturating_sub(1))),
        Operator::GtEq => Some((limit, u64::MAX)),
        Operator::Gt => Some((limit.saturating_add(1), u64::MAX)),
        _ => None,
    }
}

fn is_rank(expr: &Expr, names: &[Name]) -> bool {
    without_sign(expr)
        .try_as_col()
        .is_some_and(|name| names.contains(name))
}

/// Removes the cast to BIGINT that a rank gets when a query selects it.
pub(in crate::plan) fn without_sign(expr: &Expr) -> &Expr {
    match expr {
        Expr::Alias(alias) => without_sign(&alias.expr),
        Expr::Cast(cast) if *cast.field.data_type() == DataType::Int64 => without_sign(&cast.expr),
        _ => expr,
    }
}

fn number(expr: &Expr) -> Option<u64> {
    match expr.as_literal()? {
        ScalarValue::UInt64(number) => *number,
        ScalarValue::Int64(number) => number.map(|it| it.max(0).unsigned_abs()),
        _ => None,
    }
}
