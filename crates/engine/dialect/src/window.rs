//! Plans what a query says about time. Windows only add columns to a table, so they are the same in views and in queries over history.

mod as_of;
mod bound;
mod clauses;
mod grouped;
mod marker;
mod pairing;
mod processing;
mod sessions;
pub mod versions;

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::logical_expr::planner::{
    PlannedRelation, RelationPlanner, RelationPlannerContext, RelationPlanning,
};
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan, LogicalPlanBuilder, ident};
use datafusion::prelude::SessionContext;
use datafusion::sql::sqlparser::ast::TableFactor;
use datafusion::sql::sqlparser::tokenizer::Span;

use crate::limits::{CUMULATE_STEPS_MAX, HOPS_MAX};
pub use as_of::is_looked_up;
pub use bound::{Bound, WindowBoundPart};
pub(crate) use clauses::lower;
pub use clauses::{Declared, mark};
use mainstem_rows::schema::ColumnType;
use mainstem_syntax::error::{SqlError, refusal};
use mainstem_syntax::limits::SPAN_DAYS_MAX;
use mainstem_syntax::span;
use mainstem_syntax::statement::{WindowCall, place};
use marker::Marker;
pub use pairing::Pairing;
pub use processing::ProcessingTime;
pub use sessions::SessionEdge;

/// The time that identifies a row's window: its start, the start of its last step, or the last event of a session. The end follows from it.
pub const START: &str = "$start";
/// The start of a window whose length varies.
pub const FIRST: &str = "$first";
/// The columns that windows add. They replace those of earlier windows.
const COLUMNS: [&str; 3] = ["window_start", "window_end", "window_time"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Shape {
    /// Windows `[start, start + size)`, whose starts are the multiples of the slide since 1970.
    Fixed,
    /// They start at the multiples of the size, and one ends after each slide.
    Cumulating,
    /// The slide and the size are the gap.
    Session,
}

/// Its lengths are in microseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Windows {
    pub shape: Shape,
    pub slide: i64,
    pub size: i64,
    /// Moves all bounds.
    offset: i64,
    /// The place in the query. Two calls can put a row into different windows of the same size.
    call: Span,
}

impl Windows {
    fn new(
        function: &str,
        [slide, size]: [&Expr; 2],
        offset: Option<&Expr>,
        call: Span,
    ) -> Result<Self, SqlError> {
        let (slide, size, function) = (length(slide)?, length(size)?, function.to_uppercase());
        let (shape, step, limit) = match function.as_str() {
            "CUMULATE" if slide != size => (Shape::Cumulating, "step", CUMULATE_STEPS_MAX),
            "SESSION" => (Shape::Session, "gap", 1),
            _ => (Shape::Fixed, "slide", HOPS_MAX),
        };
        if size % slide != 0 {
            return Err(SqlError::new(format!("the size of {function} must be a multiple of its {step}"))
                .hint(format!("the {step} comes first: {function}(orders, ts, INTERVAL '1' MINUTE, INTERVAL '5' MINUTE)")));
        }
        let Some(offset) = offset.map_or(Some(0), |it| span::micros(it.as_literal()?)) else {
            return Err(
                SqlError::new("the offset of a window must be an INTERVAL without months")
                    .hint("for example: INTERVAL '-8' HOUR"),
            );
        };
        let windows = Self {
            shape,
            slide,
            size,
            offset: offset.rem_euclid(size),
            call,
        };
        let hops = windows.hops();
        if hops > limit {
            let message = format!(
                "{function} would copy each row into {hops} windows, and the limit is {limit}"
            );
            return Err(
                SqlError::new(message).hint(format!("use a longer {step} or a smaller size"))
            );
        }
        Ok(windows)
    }

    /// Windows of one length with the same offset.
    pub fn tumbling(self, size: i64) -> Self {
        Self {
            shape: Shape::Fixed,
            slide: size,
            size,
            ..self
        }
    }

    /// True if only the place in the query differs.
    pub fn is_like(self, other: Self) -> bool {
        self == Self {
            call: self.call,
            ..other
        }
    }

    /// The last multiple of `length` at or before a time, counted from the offset.
    pub fn floor(self, time: i64, length: i64) -> i64 {
        time.saturating_sub(time.saturating_sub(self.offset).rem_euclid(length))
    }

    /// From [`START`] to the end.
    fn reach(self) -> i64 {
        match self.shape {
            Shape::Fixed | Shape::Session => self.size,
            Shape::Cumulating => self.slide,
        }
    }

    /// The most windows that a row is in.
    pub fn hops(self) -> usize {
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

/// The times by which one node of a plan puts rows into windows.
pub fn times(node: &LogicalPlan) -> Vec<Expr> {
    match node {
        LogicalPlan::Window(window) => window
            .window_expr
            .iter()
            .filter_map(|it| Some(SessionEdge::of(it)?.1.clone()))
            .collect(),
        _ => Bound::starts(node)
            .into_iter()
            .map(|(_, time)| time)
            .collect(),
    }
}

/// Gives expressions the names of a schema's columns. Further ones are left out.
pub fn renamed(exprs: impl IntoIterator<Item = Expr>, names: &DFSchema) -> Vec<Expr> {
    let named = exprs.into_iter().zip(names.columns()).map(|(expr, name)| {
        match expr.try_as_col() == Some(&name) {
            true => expr,
            false => expr.alias_qualified(name.relation, name.name),
        }
    });
    named.collect()
}

pub(crate) fn install(context: &SessionContext) -> Result<()> {
    start_processing_time(context);
    let as_of = Marker::function(as_of::MARKER.to_owned(), DataType::Boolean);
    for function in grouped::functions().chain([as_of]) {
        context.register_udf(function);
    }
    context.register_relation_planner(Arc::new(Planner))
}

/// Lets `PROCTIME()` begin when the context was created.
pub(crate) fn start_processing_time(context: &SessionContext) {
    let now = ProcessingTime::new(context.session_start_time().timestamp_micros(), false);
    context.register_udf(now.function());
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

fn with_windows(
    table: LogicalPlan,
    call: WindowCall,
    context: &mut dyn RelationPlannerContext,
) -> Result<LogicalPlanBuilder> {
    let mut constant = |expr| context.sql_to_expr(expr, &DFSchema::empty());
    let (slide, size) = (constant(call.slide)?, constant(call.size)?);
    let offset = call.offset.map(constant).transpose()?;
    let windows = Windows::new(
        &call.name.value,
        [&slide, &size],
        offset.as_ref(),
        call.name.span,
    );
    let windows = windows.map_err(|error| refusal(error.at(place(call.name.span))))?;
    let schema = table.schema().clone();
    let time = context.sql_to_expr(call.time, &schema)?;
    let keys = call
        .keys
        .into_iter()
        .map(|key| context.sql_to_expr(key, &schema));
    let keys: Vec<Expr> = keys.collect::<Result<_>>()?;
    let kept = schema
        .iter()
        .filter(|(_, field)| !COLUMNS.contains(&field.name().as_str()));
    let names = &COLUMNS[..2 + usize::from(call.has_window_time)];
    assign(
        table,
        windows,
        (time, &keys),
        kept.map(Expr::from).collect(),
        names,
    )
}

/// Copies each row into its windows. A row without a time is in none. The result has the columns `kept`, then the bounds under these `names`.
fn assign(
    table: LogicalPlan,
    windows: Windows,
    (time, keys): (Expr, &[Expr]),
    kept: Vec<Expr>,
    names: &[&str],
) -> Result<LogicalPlanBuilder> {
    const TIME: &str = "$time";
    let schema = table.schema().clone();
    if !matches!(time.get_type(&schema)?, DataType::Timestamp(..)) {
        let error = SqlError::new(format!("windows need a TIMESTAMP, and {time} isn't one"));
        return Err(refusal(
            error
                .hint("declare the column as TIMESTAMP")
                .at(place(windows.call)),
        ));
    }
    let mut time = time.cast_to(&ColumnType::Timestamp.arrow(), &schema)?;
    let mut rows = LogicalPlanBuilder::from(table);
    if time.is_volatile() {
        rows = rows.project(schema.iter().map(Expr::from).chain([time.alias(TIME)]))?;
        time = ident(TIME);
    }
    rows = rows.filter(time.clone().is_not_null())?;
    let start = |windows, name: &str| {
        Bound::call(windows, WindowBoundPart::Start, time.clone()).alias(name)
    };
    let edge = |name: &str| SessionEdge::call(windows, name == START, &time, keys).alias(name);
    let own = kept.iter().cloned();
    rows = match windows.shape {
        Shape::Fixed => rows.project(own.chain([start(windows, START)]))?,
        Shape::Cumulating => rows.project(own.chain([
            start(windows, START),
            start(windows.tumbling(windows.size), FIRST),
        ]))?,
        Shape::Session => rows.window([START, FIRST].map(edge))?,
    };
    if windows.hops() > 1 {
        rows = rows.unnest_column(datafusion::common::Column::new_unqualified(START))?;
    }
    let first = if windows.shape == Shape::Fixed {
        START
    } else {
        FIRST
    };
    let [end, last] = [WindowBoundPart::End, WindowBoundPart::Time]
        .map(|part| Bound::call(windows, part, ident(START)));
    let added = [ident(first), end, last]
        .into_iter()
        .zip(names)
        .map(|(bound, name)| bound.alias(*name));
    rows.project(kept.into_iter().chain(added))
}
