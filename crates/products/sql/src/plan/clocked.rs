//! `WHERE at > now() - INTERVAL '1' HOUR` in a view: see [`Clocked`].
//!
//! Such a condition becomes the call of a marker before it is planned, because the optimizer would replace `now()` by a constant.

use std::ops::ControlFlow;
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::exec_err;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::logical_expr::utils::{conjunction, split_conjunction};
use datafusion::logical_expr::{
    Expr, ExprSchemable, Filter, LogicalPlan, Signature, SimpleScalarUDF, Volatility, cast,
};
use datafusion::prelude::SessionContext;
use datafusion::sql::sqlparser::ast::{self, BinaryOperator as Operator};
use mainstem_dialect::tree::{PlanTree, Tree};
use mainstem_rows::schema::ColumnType;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::span;
use mainstem_syntax::statement::{arguments_of, call};
use mainstem_syntax::walk;
use mainstem_views::stage::{Clocked, Stage};

use super::fragment::{Fragment, Growth};
use super::prepared::Prepared;
use super::walk::{Spec, Walker, failed};

pub(super) const HINT: &str = "a view can compare a time with it in WHERE, between ANDs: at > now() - INTERVAL '1' HOUR; otherwise call it when you read the view";

/// Its arguments are a time, a comparison, and a sign before each interval that moves `now()`.
const MARKER: &str = "compares_with_now";

/// Returns the query with markers.
pub(super) fn mark(context: &SessionContext, query: &ast::Query) -> ast::Query {
    struct Marker;
    impl ast::VisitorMut for Marker {
        type Break = ();

        fn pre_visit_select(&mut self, select: &mut ast::Select) -> ControlFlow<()> {
            let conditions = select.selection.iter_mut().chain(&mut select.having);
            conditions.for_each(mark_condition);
            ControlFlow::Continue(())
        }
    }
    let signature = Signature::variadic_any(Volatility::Volatile);
    let never = Arc::new(|_: &[_]| exec_err!("{}", misplaced().message));
    let marker = SimpleScalarUDF::new_with_signature(MARKER, signature, DataType::Boolean, never);
    context.register_udf(marker.into());
    let mut query = query.clone();
    let _ = walk::visit_mut(&mut query, &mut Marker);
    query
}

fn mark_condition(condition: &mut ast::Expr) {
    let compare = |left: &ast::Expr, op, right: &ast::Expr| ast::Expr::BinaryOp {
        left: left.clone().into(),
        op,
        right: right.clone().into(),
    };
    match condition {
        ast::Expr::Nested(inner) => mark_condition(inner),
        ast::Expr::BinaryOp {
            left,
            op: Operator::And,
            right,
        } => {
            mark_condition(left);
            mark_condition(right);
        }
        ast::Expr::Between {
            expr,
            negated: false,
            low,
            high,
        } if moved_now(low).or(moved_now(high)).is_some() => {
            let (after, before) = (
                compare(expr, Operator::GtEq, low),
                compare(expr, Operator::LtEq, high),
            );
            *condition = compare(&after, Operator::And, &before);
            mark_condition(condition);
        }
        ast::Expr::BinaryOp {
            left,
            op: op @ (Operator::Gt | Operator::GtEq | Operator::Lt | Operator::LtEq),
            right,
        } => {
            let op = op.to_string();
            let (time, op, moves) = match (moved_now(left), moved_now(right)) {
                (None, Some(moves)) => (left, op, moves),
                (Some(moves), None) if op.contains('<') => (right, op.replace('<', ">"), moves),
                (Some(moves), None) => (right, op.replace('>', "<"), moves),
                _ => return,
            };
            *condition = call(MARKER, [vec![(**time).clone(), text(op)], moves].concat());
        }
        _ => {}
    }
}

fn text(text: String) -> ast::Expr {
    ast::Expr::value(ast::Value::SingleQuotedString(text))
}

/// The signs and intervals after `now()`. `None` for other expressions.
fn moved_now(expr: &ast::Expr) -> Option<Vec<ast::Expr>> {
    match expr {
        ast::Expr::Nested(inner) => moved_now(inner),
        ast::Expr::BinaryOp {
            left,
            op: op @ (Operator::Plus | Operator::Minus),
            right,
        } => Some(
            [
                moved_now(left)?,
                vec![text(op.to_string()), (**right).clone()],
            ]
            .concat(),
        ),
        ast::Expr::Function(call) if arguments_of(call).is_empty() => {
            let name = call.name.to_string().to_lowercase();
            matches!(&*name, "now" | "current_timestamp").then(Vec::new)
        }
        _ => None,
    }
}

fn arguments(expr: &Expr) -> Option<&[Expr]> {
    match expr {
        Expr::ScalarFunction(call) if call.name() == MARKER => Some(&call.args),
        Expr::Alias(alias) => arguments(&alias.expr),
        _ => None,
    }
}

pub(super) fn is_in(expr: &Expr) -> bool {
    let found = expr.any_node(|it| Ok(arguments(it).is_some()));
    found.unwrap_or(false)
}

/// True if rows leave this filter as time passes.
pub(super) fn bounds(filter: &Filter) -> bool {
    let markers = split_conjunction(&filter.predicate).into_iter();
    let mut comparisons =
        markers.filter_map(|it| arguments(it)?.get(1)?.as_literal()?.try_as_str()?);
    comparisons.any(|it| it.starts_with('>'))
}

/// Replaces the error of windows over this input if it compares with `now()`, because its rows then leave, or come late.
pub(super) fn blame(input: &LogicalPlan, error: SqlError) -> SqlError {
    let mut below = std::iter::successors(Some(input), |it| it.inputs().first().copied());
    if !below.any(|it| matches!(it, LogicalPlan::Filter(filter) if is_in(&filter.predicate))) {
        return error;
    }
    SqlError::new("windows can't take rows that were compared with now()").hint(
        "leave out that condition, and compare window_start with now() when you read the view",
    )
}

fn misplaced() -> SqlError {
    SqlError::new("a view can't compare with now() in this way").hint(HINT)
}

/// The optimizer moves a condition on both sides of a join into the join.
pub(super) fn check_places(plan: &LogicalPlan) -> Result<(), SqlError> {
    let walked = plan.walk_with_subqueries(|node| {
        let is_misplaced =
            !matches!(node, LogicalPlan::Filter(_)) && node.expressions().iter().any(is_in);
        Ok(match is_misplaced {
            true => TreeNodeRecursion::Stop,
            false => TreeNodeRecursion::Continue,
        })
    });
    match walked.map_err(failed)? {
        TreeNodeRecursion::Stop => Err(misplaced().hint("compare a time of one table with it")),
        _ => Ok(()),
    }
}

/// The time, [`Clocked::offset`] and [`Clocked::keeps_later`].
fn comparison(marker: &Expr) -> Result<(&Expr, i64, bool), SqlError> {
    let word = |expr: &Expr| Some(expr.as_literal()?.try_as_str()??.to_owned());
    let Some([time, op, moves @ ..]) = arguments(marker) else {
        return Err(misplaced());
    };
    let op = word(op).ok_or_else(misplaced)?;
    let mut offset = i64::from(op == ">" || op == "<=");
    for [sign, interval] in moves.as_chunks().0 {
        let length =
            span::micros(interval.as_literal().ok_or_else(misplaced)?).ok_or_else(|| {
                SqlError::new("a view can move now() only by a constant time")
                    .hint("months and years differ in length, so write INTERVAL '30' DAY")
            })?;
        offset = match word(sign).as_deref() {
            Some("-") => offset.saturating_sub(length),
            _ => offset.saturating_add(length),
        };
    }
    Ok((time, offset, op.starts_with('>')))
}

impl Walker {
    /// A filter with markers.
    pub(super) fn clocked(&mut self, filter: &Filter) -> Result<Fragment, SqlError> {
        let conditions = split_conjunction(&filter.predicate).into_iter();
        let (markers, others): (Vec<_>, Vec<_>) = conditions.partition(|it| is_in(it));
        let below = conjunction(others.into_iter().cloned());
        let below =
            below.map(|it| Filter::try_new(it, filter.input.clone()).map(LogicalPlan::Filter));
        let below = below.transpose().map_err(failed)?;
        let mut rows = self
            .walk(below.as_ref().unwrap_or(&filter.input))?
            .without_ticket()?;
        for marker in markers {
            rows = self.compare_with_now(rows, marker)?;
        }
        Ok(rows)
    }

    fn compare_with_now(&mut self, input: Fragment, marker: &Expr) -> Result<Fragment, SqlError> {
        let (time, offset, keeps_later) = comparison(marker)?;
        let (names, before) = (input.plan.schema().clone(), input.clone());
        let (found, wanted) = (
            time.get_type(&names).map_err(failed)?,
            ColumnType::Timestamp.arrow(),
        );
        if !matches!(found, DataType::Timestamp(..) | DataType::Date32) {
            let error = SqlError::new("only a TIMESTAMP or a DATE can be compared with now()");
            return Err(error.hint("convert it first, for example with to_timestamp"));
        }
        let time = if found == wanted {
            time.clone()
        } else {
            cast(time.clone(), wanted)
        };
        let needed = [time].into_iter().chain(names.iter().map(Expr::from));
        let (relation, columns) = self.columns(input, &[], &Vec::from_iter(needed))?;
        let stored = self.relations[relation].schema.project(&columns);
        let stored = Arc::new(stored.map_err(|error| failed(error.into()))?);
        let types = Vec::from_iter(stored.fields().iter().map(|it| it.data_type().to_string()));
        let (side, sign) = (
            if keeps_later { "after" } else { "before" },
            if offset < 0 { '-' } else { '+' },
        );
        let stage = Prepared {
            reads: vec![relation],
            layouts: vec![format!("{side} now {offset}: {}", types.join(", "))],
            title: format!(
                "Rows {side} now() {sign} {}",
                span::show((offset.saturating_abs() + 1) / 1000 * 1000)
            ),
            key: Vec::new(),
            state: "the rows whose time hasn't passed",
            guarantee: "equals the batch query as of its last step, which is about a second ago",
            build: Box::new(move |store, schema| {
                let (columns, stored) = (columns.clone(), stored.clone());
                Stage::Clocked(Clocked {
                    relation,
                    columns,
                    stored,
                    offset,
                    keeps_later,
                    store,
                    schema,
                })
            }),
        };
        let growth = match keeps_later {
            true => Growth {
                is_bounded: true,
                is_append_only: false,
            },
            false => before.growth,
        };
        // The key of a stream can come again.
        let identity = before
            .identity()
            .filter(|_| before.growth.is_bounded)
            .cloned();
        let stage = self.add(Spec::Prepared(stage.into()), &names, identity, growth)?;
        let mut result = self.read_again(stage, &names)?;
        for (column, known) in result.columns.iter_mut().zip(before.columns) {
            (column.is_null_free, column.constant) = (known.is_null_free, known.constant);
        }
        Ok(result)
    }
}
