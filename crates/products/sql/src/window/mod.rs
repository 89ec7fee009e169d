//! Plans `TUMBLE` and `HOP`. They only add columns to a table, so they are the same in views and in queries over history.

mod bound;

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::error::DataFusionError;
use datafusion::logical_expr::planner::{
    PlannedRelation, RelationPlanner, RelationPlannerContext, RelationPlanning,
};
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan, LogicalPlanBuilder, ident};
use datafusion::prelude::SessionContext;
use datafusion::sql::sqlparser::ast::TableFactor;
use datafusion::sql::sqlparser::tokenizer::Span;

use crate::error::SqlError;
use crate::limits::{HOPS_MAX, SPAN_DAYS_MAX};
use crate::schema::ColumnType;
use crate::span;
use crate::statement::{WindowCall, place};
pub(crate) use bound::{Bound, Part};

/// The start of a row's window, before it gets its name.
pub(crate) const START: &str = "$start";
/// The columns that windows add. They replace those of earlier windows.
const COLUMNS: [&str; 3] = ["window_start", "window_end", "window_time"];

/// Windows `[start, start + size)`, whose starts are the multiples of `slide` since 1970. In microseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Windows {
    pub(crate) slide: i64,
    pub(crate) size: i64,
    /// The place in the query. Two calls can put a row into different windows of the same size.
    call: Span,
}

impl Windows {
    fn new(slide: &Expr, size: &Expr, call: Span) -> Result<Self, SqlError> {
        let (slide, size) = (length(slide)?, length(size)?);
        if size % slide != 0 {
            return Err(SqlError::new("the size of HOP must be a multiple of its slide")
                .hint("the slide comes first: HOP(orders, ts, INTERVAL '1' MINUTE, INTERVAL '5' MINUTE)"));
        }
        let windows = Self { slide, size, call };
        match windows.hops() {
            ..=HOPS_MAX => Ok(windows),
            hops => {
                let message = format!(
                    "HOP would copy each row into {hops} windows, and the limit is {HOPS_MAX}"
                );
                Err(SqlError::new(message).hint("use a longer slide or a smaller size"))
            }
        }
    }

    /// The number of windows that a row is in.
    pub(crate) fn hops(self) -> usize {
        usize::try_from(self.size / self.slide).unwrap_or(usize::MAX)
    }
}

/// A size or slide in microseconds.
fn length(interval: &Expr) -> Result<i64, SqlError> {
    let refuse =
        |message: &str| Err(SqlError::new(message).hint("for example: INTERVAL '1' MINUTE"));
    let Expr::Literal(value @ ScalarValue::IntervalMonthDayNano(Some(interval)), _) = interval
    else {
        return refuse("the length of a window must be an INTERVAL");
    };
    if interval.months != 0 {
        return Err(
            SqlError::new("windows have one length, but months and years don't")
                .hint("use days, or GROUP BY date_trunc('month', ts)"),
        );
    }
    match span::micros(value) {
        None | Some(..=0) => {
            refuse("the length of a window must be above zero, in whole microseconds")
        }
        Some(micros @ 1..=span::LONGEST) => Ok(micros),
        Some(_) => refuse(&format!(
            "a window can't be longer than {SPAN_DAYS_MAX} days"
        )),
    }
}

pub(crate) fn install(context: &SessionContext) -> Result<()> {
    context.register_relation_planner(Arc::new(Planner))
}

#[derive(Debug)]
struct Planner;

impl RelationPlanner for Planner {
    fn plan_relation(
        &self,
        mut relation: TableFactor,
        context: &mut dyn RelationPlannerContext,
    ) -> Result<RelationPlanning> {
        if let TableFactor::Table {
            name,
            alias,
            with_hints,
            ..
        } = &mut relation
            && let Some(call) = WindowCall::from_hints(with_hints)
        {
            with_hints.clear();
            let (name, alias) = (
                context.object_name_to_table_reference(name.clone())?,
                alias.take(),
            );
            let table = context.plan(relation)?;
            let plan = with_windows(table, call, context)?.alias(name)?.build()?;
            return Ok(RelationPlanning::Planned(Box::new(PlannedRelation::new(
                plan, alias,
            ))));
        }
        Ok(RelationPlanning::Original(Box::new(relation)))
    }
}

/// Copies each row into its windows. A row without a time is in none.
fn with_windows(
    table: LogicalPlan,
    call: WindowCall,
    context: &mut dyn RelationPlannerContext,
) -> Result<LogicalPlanBuilder> {
    let refused =
        |error: SqlError| DataFusionError::External(Box::new(error.at(place(call.name.span))));
    let slide = context.sql_to_expr(call.slide, &DFSchema::empty())?;
    let size = context.sql_to_expr(call.size, &DFSchema::empty())?;
    let windows = Windows::new(&slide, &size, call.name.span).map_err(refused)?;
    let schema = table.schema().clone();
    let time = context.sql_to_expr(call.time, &schema)?;
    if !matches!(time.get_type(&schema)?, DataType::Timestamp(..)) {
        let error = SqlError::new(format!("windows need a TIMESTAMP, and {time} isn't one"));
        return Err(refused(error.hint("declare the column as TIMESTAMP")));
    }
    let time = time.cast_to(&ColumnType::Timestamp.arrow(), &schema)?;
    let kept = schema
        .iter()
        .filter(|(_, field)| !COLUMNS.contains(&field.name().as_str()));
    let kept: Vec<Expr> = kept.map(Expr::from).collect();
    let start = Bound::call(windows, Part::Start, time.clone()).alias(START);
    let mut rows = LogicalPlanBuilder::from(table)
        .filter(time.is_not_null())?
        .project(kept.iter().cloned().chain([start]))?;
    if windows.hops() > 1 {
        rows = rows.unnest_column(datafusion::common::Column::new_unqualified(START))?;
    }
    let mut added = vec![ident(START), Bound::call(windows, Part::End, ident(START))];
    if call.has_window_time {
        added.push(Bound::call(windows, Part::Time, ident(START)));
    }
    let added = added
        .into_iter()
        .zip(COLUMNS)
        .map(|(bound, name)| bound.alias(name));
    rows.project(kept.into_iter().chain(added))
}

#[cfg(test)]
pub(crate) mod tests;
