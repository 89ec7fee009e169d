//! Intervals compare by their length, in which a month has 30 days and a day 24 hours. Arrow compares the months, then the days, then the rest.
//!
//! The difference of two times is a duration, which has only one field. Durations need no correction until they meet an interval.

use std::cmp::Ordering;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, IntervalMonthDayNanoArray};
use datafusion::arrow::compute::{self, try_unary};
use datafusion::arrow::datatypes::{
    DataType, Decimal128Type, Float64Type, Int32Type, Int64Type, IntervalMonthDayNano,
    IntervalMonthDayNanoType, IntervalUnit, Time64NanosecondType, TimeUnit,
};
use datafusion::arrow::error::ArrowError;
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::functions_aggregate::first_last::{first_value, first_value_udaf};
use datafusion::logical_expr::expr::{AggregateFunction, ScalarFunction, WindowFunction};
use datafusion::logical_expr::{
    Aggregate, BinaryExpr, Distinct, DistinctOn, Expr, LogicalPlan, LogicalPlanBuilder, Operator,
    SortExpr, Subquery, WindowFrameUnits, binary_expr, cast, ident, lit,
};
use mainstem_syntax::error::SqlError;

use super::coercion::{Role, TypeCoercion};
use super::kernel::Kernel;
use super::quoted::text_of;
use super::refusal;
use super::rewrite::{Effect, type_of};
use super::times::TIMESTAMP;

pub(super) const INTERVAL: DataType = DataType::Interval(IntervalUnit::MonthDayNano);
const TIME: DataType = DataType::Time64(TimeUnit::Nanosecond);
const RANK: DataType = DataType::Decimal128(38, 0);
const DAY_NANOS: i64 = mainstem_rows::limits::DAY * 1000;
const MONTH_DAYS: i64 = 30;

#[derive(Debug, PartialEq, Eq, Hash)]
enum Length {
    /// Whole days and a rest with the same sign. Such intervals compare correctly field by field.
    InDays,
    /// In nanoseconds, because window functions can't sort intervals.
    Rank,
    /// The seconds of the last minute, in microseconds.
    Microseconds,
    /// `greatest` or `least`.
    Best(Ordering),
    NullIf,
    /// In seconds. Here, a year has 365.25 days.
    Epoch,
    /// The time on a clock, which starts again at midnight.
    TimeOfDay,
}

/// The interval or duration that an expression only respells.
pub fn respelled_length(expr: &Expr) -> Option<&Expr> {
    match Length::of(expr)? {
        (Length::InDays, [inner]) => Some(inner),
        _ => None,
    }
}

pub(super) fn is_interval(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Interval(_))
}

pub(super) fn is_duration(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Duration(_))
}

pub(super) fn in_days(value: Expr) -> Expr {
    Length::InDays.call(vec![value], INTERVAL)
}

/// Casts a value to the type that stores it. The difference of two times gets whole days, as in PostgreSQL.
pub fn stored_as(value: Expr, own: &DataType, stored: DataType) -> Expr {
    match is_duration(own) {
        true => in_days(value),
        false => cast(value, stored),
    }
}

/// DataFusion's `extract` drops the fraction of a second.
pub(super) fn microseconds(interval: Expr) -> Expr {
    Length::Microseconds.call(vec![interval], DataType::Int32)
}

/// What to compare in place of a value.
pub(super) fn key(value: &Expr, schema: &DFSchema) -> Expr {
    match is_interval(&type_of(value, schema)) {
        true => in_days(value.clone()),
        false => value.clone(),
    }
}

fn keys(values: &[Expr], schema: &DFSchema) -> Vec<Expr> {
    values.iter().map(|value| key(value, schema)).collect()
}

fn order(sorts: &[SortExpr], schema: &DFSchema) -> Vec<SortExpr> {
    let by_key = |sort: &SortExpr| match is_interval(&type_of(&sort.expr, schema)) {
        true => sort.with_expr(Length::Rank.call(vec![sort.expr.clone()], RANK)),
        false => sort.clone(),
    };
    sorts.iter().map(by_key).collect()
}

pub(super) fn constant(value: &Expr) -> Option<IntervalMonthDayNano> {
    let value = match value {
        Expr::Cast(written) => &written.expr,
        _ => value,
    };
    match value.as_literal()?.cast_to(&INTERVAL).ok()? {
        ScalarValue::IntervalMonthDayNano(interval) => interval,
        _ => None,
    }
}

fn refused(what: &str) -> datafusion::common::DataFusionError {
    let error = SqlError::new(format!("{what} can't compare intervals"));
    refusal(error.hint("use their seconds: extract(epoch FROM ...)"))
}

pub(super) fn operand(
    value: &Expr,
    own: &DataType,
    meeting: &TypeCoercion,
) -> Option<(Expr, Effect)> {
    let is_compared = meeting.role == Role::Compared;
    let has_interval = meeting.has(is_interval);
    if is_duration(own) {
        let is_needed = has_interval || (is_compared && meeting.has(DataType::is_string));
        return is_needed.then(|| (in_days(value.clone()), Effect::unless(is_compared)));
    }
    if is_interval(own) && is_compared {
        let is_same = constant(value).is_some_and(|it| it.months == 0 && it.days == 0);
        return Some((in_days(value.clone()), Effect::unless(is_same)));
    }
    let is_quoted = is_compared && text_of(value).is_some();
    let is_needed = is_quoted && (has_interval || meeting.has(is_duration));
    is_needed.then(|| (in_days(quoted(value)), Effect::Allows))
}

/// A text as an interval. Arrow reads neither a clock, such as `01:30:00`, nor ISO 8601.
pub(super) fn quoted(text: &Expr) -> Expr {
    let own = text_of(text).filter(|_| constant(text).is_none());
    match own.and_then(mainstem_rows::scalar::interval::interval) {
        None => cast(text.clone(), INTERVAL),
        length => lit(ScalarValue::IntervalMonthDayNano(length)),
    }
}

pub(super) fn correct(expr: &Expr, schema: &DFSchema) -> Result<Option<Expr>> {
    let compares = |value: &Expr, subquery: &Subquery| {
        let mut columns = subquery.subquery.schema().fields().iter();
        is_interval(&type_of(value, schema)) || columns.any(|it| is_interval(it.data_type()))
    };
    let corrected = match expr {
        Expr::BinaryExpr(binary) => sum(binary, schema),
        Expr::Cast(written)
            if *written.field.data_type() == INTERVAL
                && text_of(&written.expr).is_some()
                && constant(expr).is_none() =>
        {
            Some(quoted(&written.expr))
        }
        Expr::Cast(written) if is_interval(written.field.data_type()) => {
            is_duration(&type_of(&written.expr, schema)).then(|| in_days((*written.expr).clone()))
        }
        Expr::ScalarFunction(call) => function(call, schema),
        Expr::AggregateFunction(call) => Some(aggregate(call.clone(), schema)),
        Expr::WindowFunction(call) => Some(window((**call).clone(), schema)?),
        Expr::InSubquery(test) if compares(&test.expr, &test.subquery) => {
            return Err(refused("IN with a subquery"));
        }
        Expr::SetComparison(test) if compares(&test.expr, &test.subquery) => {
            return Err(refused("ANY or ALL with a subquery"));
        }
        _ => None,
    };
    Ok(corrected.filter(|corrected| corrected != expr))
}

/// A date or a time of day, plus or minus an interval.
fn sum(BinaryExpr { left, op, right }: &BinaryExpr, schema: &DFSchema) -> Option<Expr> {
    if !matches!(op, Operator::Plus | Operator::Minus) {
        return None;
    }
    let types = [type_of(left, schema), type_of(right, schema)];
    let is_length = |found: &DataType| is_interval(found) || is_duration(found);
    let (start, start_type, length) = match &types {
        [start, length] if is_length(length) => (left, start, right),
        [length, start] if is_length(length) && *op == Operator::Plus => (right, start, left),
        _ => return None,
    };
    let (start, length) = ((**start).clone(), (**length).clone());
    match start_type {
        DataType::Date32 if !has_whole_days(&length) || types.iter().any(is_duration) => {
            Some(binary_expr(cast(start, TIMESTAMP), *op, length))
        }
        DataType::Time32(_) | DataType::Time64(_) if types.iter().any(is_interval) => {
            Some(Length::TimeOfDay.call(vec![binary_expr(start, *op, length)], TIME))
        }
        _ => None,
    }
}

/// True if an interval is added to a value, or taken from it.
pub(super) fn is_shifted(value: &Expr, schema: &DFSchema) -> bool {
    let Expr::BinaryExpr(BinaryExpr { left, right, .. }) = value else {
        return false;
    };
    [left, right]
        .iter()
        .any(|side| is_interval(&type_of(side, schema)))
}

/// True if the expression shows that its interval has no hours.
pub(super) fn has_whole_days(interval: &Expr) -> bool {
    match interval {
        Expr::Negative(inner) => has_whole_days(inner),
        Expr::BinaryExpr(sum) => has_whole_days(&sum.left) && has_whole_days(&sum.right),
        Expr::Case(case) => {
            let results = case.when_then_expr.iter().map(|(_, result)| result);
            results.chain(&case.else_expr).all(|it| has_whole_days(it))
        }
        _ => constant(interval).is_some_and(|it| it.nanoseconds % DAY_NANOS == 0),
    }
}

fn function(call: &ScalarFunction, schema: &DFSchema) -> Option<Expr> {
    let is_epoch = |name: &str| name.trim_matches('\'').eq_ignore_ascii_case("epoch");
    let (kernel, arguments, result) = match (call.name(), &call.args[..]) {
        ("greatest", all) => (Length::Best(Ordering::Greater), all, INTERVAL),
        ("least", all) => (Length::Best(Ordering::Less), all, INTERVAL),
        ("nullif", both @ [_, _]) => (Length::NullIf, both, INTERVAL),
        ("date_part", [name, rest @ ..]) if text_of(name).is_some_and(is_epoch) => {
            (Length::Epoch, rest, DataType::Float64)
        }
        _ => return None,
    };
    let has_interval = arguments.iter().any(|it| is_interval(&type_of(it, schema)));
    let arguments = arguments.iter().map(|it| cast(it.clone(), INTERVAL));
    has_interval.then(|| kernel.call(arguments.collect(), result))
}

fn aggregate(mut call: AggregateFunction, schema: &DFSchema) -> Expr {
    let params = &mut call.params;
    params.order_by = order(&params.order_by, schema);
    match (call.func.name(), &params.args[..]) {
        (name @ ("min" | "max"), [value]) if is_interval(&type_of(value, schema)) => {
            params.order_by = vec![key(value, schema).sort(name == "min", false)];
            params.distinct = false;
            call.func = first_value_udaf();
        }
        ("count", _) if params.distinct => params.args = keys(&params.args, schema),
        _ => {}
    }
    Expr::AggregateFunction(call)
}

fn window(mut call: WindowFunction, schema: &DFSchema) -> Result<Expr> {
    let (name, params) = (call.fun.name(), &mut call.params);
    let compares = params.distinct || matches!(name, "min" | "max");
    if compares && keys(&params.args, schema) != params.args {
        return Err(refused(&format!("{name} with OVER")));
    }
    params.partition_by = keys(&params.partition_by, schema);
    // The usual frame is a range, and DataFusion has none for durations.
    let has_range = params.window_frame.units == WindowFrameUnits::Range;
    for sort in params.order_by.iter_mut().filter(|_| has_range) {
        if is_duration(&type_of(&sort.expr, schema)) {
            sort.expr = in_days(sort.expr.clone());
        }
    }
    params.order_by = order(&params.order_by, schema);
    Ok(Expr::from(call))
}

/// Corrects a node that sorts, groups or matches its rows.
pub(super) fn correct_node(node: &LogicalPlan) -> Result<Option<LogicalPlan>> {
    let mut corrected = node.clone();
    match &mut corrected {
        LogicalPlan::Sort(sort) => sort.expr = order(&sort.expr, sort.input.schema()),
        LogicalPlan::Join(join) => {
            for (left, right) in &mut join.on {
                let one = type_of(left, join.left.schema());
                if is_interval(&one) || is_interval(&type_of(right, join.right.schema())) {
                    (*left, *right) = (in_days(left.clone()), in_days(right.clone()));
                }
            }
        }
        LogicalPlan::Distinct(Distinct::On(distinct)) => {
            let schema = distinct.input.schema();
            distinct.on_expr = keys(&distinct.on_expr, schema);
            let sorts = distinct.sort_expr.as_ref();
            if sorts.is_some_and(|sorts| order(sorts, schema) != *sorts) {
                return Err(refused("DISTINCT ON with ORDER BY"));
            }
        }
        LogicalPlan::Distinct(Distinct::All(input)) => {
            let columns: Vec<Expr> = input.schema().iter().map(Expr::from).collect();
            let on = keys(&columns, input.schema());
            if on != columns {
                let distinct = DistinctOn::try_new(on, columns, None, input.clone())?;
                return Ok(Some(LogicalPlan::Distinct(Distinct::On(distinct))));
            }
        }
        LogicalPlan::Aggregate(aggregate) => return groups(aggregate),
        _ => return Ok(None),
    }
    Ok((corrected.expressions() != node.expressions()).then_some(corrected))
}

/// Groups by the length, and returns the first interval of each group.
fn groups(aggregate: &Aggregate) -> Result<Option<LogicalPlan>> {
    let (mut groups, mut calls) = (aggregate.group_expr.clone(), aggregate.aggr_expr.clone());
    let mut columns: Vec<Expr> = aggregate.schema.iter().map(Expr::from).collect();
    let grouped = aggregate.schema.iter().take(columns.len() - calls.len());
    for (at, (table, field)) in grouped.enumerate() {
        if !is_interval(field.data_type()) {
            continue;
        }
        if matches!(groups[0], Expr::GroupingSet(_)) {
            return Err(refused("ROLLUP, CUBE or GROUPING SETS"));
        }
        let (interval, name) = (groups[at].clone().unalias(), format!("interval {at}"));
        groups[at] = in_days(interval.clone()).alias(format!("length {at}"));
        // Equal intervals such as `1 day` and `24 hours` have several spellings.
        let order = cast(interval.clone(), DataType::Utf8).sort(true, false);
        calls.push(first_value(interval, vec![order]).alias(&name));
        columns[at] = ident(name).alias_qualified(table.cloned(), field.name());
    }
    if calls.len() == aggregate.aggr_expr.len() {
        return Ok(None);
    }
    let grouped = Aggregate::try_new(aggregate.input.clone(), groups, calls)?;
    let grouped = LogicalPlanBuilder::from(LogicalPlan::Aggregate(grouped));
    grouped.project(columns)?.build().map(Some)
}

fn nanoseconds(interval: IntervalMonthDayNano) -> i128 {
    let days = i64::from(interval.months) * MONTH_DAYS + i64::from(interval.days);
    i128::from(days) * i128::from(DAY_NANOS) + i128::from(interval.nanoseconds)
}

fn of_days(
    days: impl TryInto<i32>,
    rest: impl TryInto<i64>,
) -> Result<IntervalMonthDayNano, ArrowError> {
    let too_long = || ArrowError::ComputeError("an interval is too long".to_owned());
    let parts = days.try_into().ok().zip(rest.try_into().ok());
    let (days, rest) = parts.ok_or_else(too_long)?;
    Ok(IntervalMonthDayNano::new(0, days, rest))
}

/// The differences of times, with whole days as PostgreSQL has them.
pub fn durations_in_days(
    column: &ArrayRef,
    unit: TimeUnit,
) -> Result<IntervalMonthDayNanoArray, ArrowError> {
    let step = match unit {
        TimeUnit::Second => 1_000_000_000,
        TimeUnit::Millisecond => 1_000_000,
        TimeUnit::Microsecond => 1000,
        TimeUnit::Nanosecond => 1,
    };
    let (counts, day) = (compute::cast(column, &DataType::Int64)?, DAY_NANOS / step);
    let split = |count: i64| of_days(count / day, count % day * step);
    try_unary(counts.as_primitive::<Int64Type>(), split)
}

impl Kernel for Length {
    fn name(&self) -> &str {
        match self {
            Self::InDays => "in_days",
            Self::Best(Ordering::Less) => "shortest",
            Self::Best(_) => "longest",
            Self::Rank => "length_of",
            Self::Microseconds => "microseconds",
            Self::NullIf => "null_if_as_long",
            Self::Epoch => "epoch",
            Self::TimeOfDay => "time_of_day",
        }
    }

    fn apply(&self, columns: &[ArrayRef], _: &DataType) -> Result<ArrayRef> {
        if let (Self::InDays, DataType::Duration(unit)) = (self, columns[0].data_type()) {
            return Ok(Arc::new(durations_in_days(&columns[0], *unit)?));
        }
        let intervals = |column: &ArrayRef| -> Result<IntervalMonthDayNanoArray> {
            Ok(compute::cast(column, &INTERVAL)?.as_primitive().clone())
        };
        let (mut first, day) = (intervals(&columns[0])?, i128::from(DAY_NANOS));
        Ok(match self {
            Self::InDays => Arc::new(first.try_unary::<_, IntervalMonthDayNanoType, _>(|it| {
                of_days(nanoseconds(it) / day, nanoseconds(it) % day)
            })?),
            Self::Rank => Arc::new(
                first
                    .unary::<_, Decimal128Type>(nanoseconds)
                    .with_data_type(RANK),
            ),
            Self::Microseconds => Arc::new(first.unary::<_, Int32Type>(|it| {
                i32::try_from(it.nanoseconds / 1000 % 60_000_000).unwrap_or_default()
            })),
            Self::Epoch => Arc::new(first.unary::<_, Float64Type>(|it| {
                let extra = i128::from(it.months / 12) * day * 21 / 4;
                ((nanoseconds(it) + extra) / 1000) as f64 / 1e6
            })),
            Self::TimeOfDay => Arc::new(
                first.unary::<_, Time64NanosecondType>(|it| it.nanoseconds.rem_euclid(DAY_NANOS)),
            ),
            Self::Best(_) | Self::NullIf => {
                for column in &columns[1..] {
                    let next = intervals(column)?;
                    let pairs = first.iter().zip(&next);
                    first = pairs.map(|(one, next)| self.choose(one, next)).collect();
                }
                Arc::new(first)
            }
        })
    }
}

impl Length {
    fn choose(
        &self,
        one: Option<IntervalMonthDayNano>,
        next: Option<IntervalMonthDayNano>,
    ) -> Option<IntervalMonthDayNano> {
        let both = one.zip(next);
        let order = both.map(|(one, next)| nanoseconds(next).cmp(&nanoseconds(one)));
        match self {
            Self::Best(better) if order == Some(*better) => next,
            Self::Best(_) => one.or(next),
            _ => one.filter(|_| order != Some(Ordering::Equal)),
        }
    }
}
