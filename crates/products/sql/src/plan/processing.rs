//! `PROCTIME()` in a view. If windows use it, it takes the place of the watermark, and the view ignores event time.

use datafusion::arrow::datatypes::Schema;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::logical_expr::{Expr, LogicalPlan};
use mainstem_dialect::tree::{PlanTree, Tree};
use mainstem_dialect::window::{self, Pairing, ProcessingTime};
use mainstem_syntax::error::{SqlError, refusal};

use super::fragment::{Column, Fragment};
use super::group::function;
use super::time::EventTime;
use super::walk::{Walker, failed};

/// Gives the calls in a plan a time that the view sets. `None` if there are no calls.
pub(super) fn bind(plan: LogicalPlan) -> Result<(LogicalPlan, Option<ProcessingTime>), SqlError> {
    if !plan
        .any_node(|node| Ok(ProcessingTime::is_called_by(node)))
        .map_err(failed)?
    {
        return Ok((plan, None));
    }
    let time = ProcessingTime::new(0, is_watermark(&plan)?);
    let rebind = |expr: Expr| {
        Ok(match ProcessingTime::of(&expr) {
            Some(_) => Transformed::yes(time.function().call(Vec::new())),
            None => Transformed::no(expr),
        })
    };
    let bound = plan.rewrite_up(|node| match node {
        LogicalPlan::Projection(_) | LogicalPlan::Filter(_) => {
            node.rewrite_expressions(|expr| expr.rewrite_up(rebind))
        }
        _ if ProcessingTime::is_called_by(&node) => Err(refusal(misplaced())),
        _ => Ok(Transformed::no(node)),
    });
    Ok((bound.map_err(failed)?.data, Some(time)))
}

/// A row that changes is computed again to take it back, and would get another time.
pub(super) fn check_input(node: &LogicalPlan, input: &Fragment) -> Result<(), SqlError> {
    let is_stream = input.growth.is_append_only && !input.growth.is_bounded;
    match !is_stream && ProcessingTime::is_called_by(node) {
        true => Err(misplaced()),
        false => Ok(()),
    }
}

fn misplaced() -> SqlError {
    SqlError::new("a view can call PROCTIME() only in SELECT or WHERE, over rows that never change")
        .hint("make it a column of the source first: WITH timed AS (SELECT *, PROCTIME() AS seen FROM orders)")
}

fn is_watermark(plan: &LogicalPlan) -> Result<bool, SqlError> {
    let (mut is_used, mut has_event_time) = (false, false);
    let walked = plan.walk(|node| {
        let is_processing = |time: &Expr| {
            node.inputs()
                .iter()
                .any(|rows| ProcessingTime::is_origin_of(time, rows))
        };
        for time in window::times(node) {
            is_used |= is_processing(&time);
            has_event_time |= !is_processing(&time);
        }
        has_event_time |= Pairing::of(node).is_some();
        if let LogicalPlan::Window(window) = node {
            // Ranks need no watermark.
            let calls = window.window_expr.iter().filter_map(function);
            let frames = calls
                .filter(|call| !matches!(call.fun.name(), "row_number" | "rank" | "dense_rank"));
            is_used |= frames
                .filter_map(|call| call.params.order_by.first())
                .any(|order| is_processing(&order.expr));
        }
        Ok(TreeNodeRecursion::Continue)
    });
    walked.map_err(failed)?;
    if is_used && has_event_time {
        return Err(
            SqlError::new("a view can't wait for both PROCTIME() and event time")
                .hint("split it into two views"),
        );
    }
    Ok(is_used)
}

impl Walker {
    pub(super) fn follow(&mut self, processing: Option<ProcessingTime>) {
        self.processing = processing;
        if self.uses_wall_clock() {
            for source in &mut self.relations {
                source.times.clear();
                let without_ticket = source.schema.fields()[..source.topic_columns.len()].to_vec();
                source.schema = Schema::new(without_ticket).into();
            }
        }
    }

    pub(super) fn uses_wall_clock(&self) -> bool {
        self.processing.as_ref().is_some_and(|it| it.is_watermark)
    }
}

pub(super) fn column(time: &ProcessingTime) -> Column {
    Column {
        time: time.is_watermark.then_some(EventTime {
            trail: 0,
            is_sorted: false,
            is_original: false,
        }),
        is_null_free: true,
        ..Column::default()
    }
}
