//! Computes a query in the time zone of its session, as PostgreSQL does for `timestamptz`. In UTC, this runs only for a query that prints a time.
//!
//! A column is an instant. A local time, such as `TIMESTAMP '...'`, gets a type of its own while the query is planned: see [`LOCAL_MARK`].
//! This pass converts between the two wherever PostgreSQL does, and leaves only instants in the result. It runs before the other corrections,
//! because their casts drop the mark.

mod calls;

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use datafusion::arrow::array::timezone::Tz;
use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{DFSchema, Result};
use datafusion::execution::{FunctionRegistry, SessionState};
use datafusion::logical_expr::{
    BinaryExpr, Cast, Expr, LogicalPlan, LogicalPlanBuilder, Operator, TryCast, Union, binary_expr,
    cast, try_cast,
};
use datafusion::sql::sqlparser::ast::{self, ArrayElemTypeDef, TimezoneInfo};
use mainstem_rows::schema::Domain;
use mainstem_rows::shape::element_type;
use mainstem_syntax::walk;

use super::ResultTypes;
use super::coercion::{is_result, role_of};
use super::intervals::{self, is_duration, is_interval};
use super::kernel::Kernel;
use super::printing::Printed;
use super::rewrite::{rewrite_all, type_of};
use super::series::Series;
use super::shifts::{Shift, Step};
use super::times::TIMESTAMP;
use crate::tree::{PlanTree, Tree};
use crate::zone::Conversion;

/// The zone in the type of a local time. It changes no value, and DataFusion passes it through functions, aggregates and subqueries.
pub(super) const LOCAL_MARK: &str = "+0000";

pub(super) const UTC: &str = "UTC";

/// What a value or the elements of an array are. Where values meet, the last of these wins.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Other,
    Text,
    Date,
    Local,
    Instant,
}

pub(super) struct Zoned {
    zone: String,
    warnings: BTreeSet<String>,
}

/// Returns the planner that marks the local times of the query.
pub(super) fn prepare(
    state: &SessionState,
    query: &mut ast::Query,
    zone: Tz,
) -> Result<Box<SessionState>> {
    let _ = walk::expressions_mut(query, |expr| {
        match expr {
            ast::Expr::Cast { data_type, .. } => swap(data_type),
            ast::Expr::TypedString(constant) => swap(&mut constant.data_type),
            _ => {}
        }
        ControlFlow::<()>::Continue(())
    });
    let mut state = Box::new(state.clone());
    state.config_mut().options_mut().execution.time_zone = Some(LOCAL_MARK.to_owned());
    state.register_udf(Conversion::ToLocal.function(2, local_type()).into())?;
    state.register_relation_planner(Arc::new(Series(Some(zone))))?;
    Ok(state)
}

/// DataFusion puts its setting into the types `WITH TIME ZONE`, but the mark belongs into the others.
fn swap(written: &mut ast::DataType) {
    match written {
        ast::DataType::Timestamp(_, zone) => {
            *zone = match zone {
                TimezoneInfo::None | TimezoneInfo::WithoutTimeZone => TimezoneInfo::Tz,
                TimezoneInfo::Tz | TimezoneInfo::WithTimeZone => TimezoneInfo::None,
            };
        }
        ast::DataType::Array(
            ArrayElemTypeDef::SquareBracket(element, _) | ArrayElemTypeDef::AngleBracket(element),
        ) => swap(element),
        _ => {}
    }
}

/// Also returns a warning for each function that ignores the zone. With `types`, the local times of the result stay local, and get that type.
pub(super) fn correct(
    plan: LogicalPlan,
    zone: Tz,
    types: Option<&mut ResultTypes>,
) -> Result<(LogicalPlan, Vec<String>)> {
    let mut zoned = Zoned::new(zone);
    let mut plan =
        plan.rewrite_up_with_subqueries(|node| zoned.node(node).map(Transformed::yes))?;
    if let Some(types) = types {
        for (field, own) in plan.data.schema().fields().iter().zip(&mut *types) {
            if Kind::of_type(field.data_type()) == Kind::Local && !field.data_type().is_nested() {
                *own = Some(Domain::LocalTimestamp.into());
            }
        }
        plan.data = super::domains::with_local_times_as(plan.data, types, &TIMESTAMP)?;
    }
    // In UTC, no function can ignore the zone.
    zoned.warnings.retain(|_| zoned.zone != UTC);
    let wanted = kinds(&plan.data).map(|it| if it == Kind::Local { Kind::Instant } else { it });
    let plan = zoned.with_kinds(&plan.data, &Vec::from_iter(wanted))?;
    Ok((plan, zoned.warnings.into_iter().collect()))
}

pub(super) fn local_type() -> DataType {
    DataType::Timestamp(TimeUnit::Microsecond, Some(LOCAL_MARK.into()))
}

fn kinds(plan: &LogicalPlan) -> impl Iterator<Item = Kind> {
    let fields = plan.schema().fields().iter();
    fields.map(|it| Kind::of_type(it.data_type()))
}

/// `leaf`, inside as many arrays as `own` has.
fn shaped(own: &DataType, leaf: DataType) -> DataType {
    match element_type(own) {
        Some(element) => DataType::new_list(shaped(element, leaf), true),
        None => leaf,
    }
}

impl Kind {
    pub(super) fn of(value: &Expr, schema: &DFSchema) -> Self {
        Self::of_type(&type_of(value, schema))
    }

    fn of_type(data_type: &DataType) -> Self {
        match data_type {
            DataType::Timestamp(_, None) => Self::Instant,
            DataType::Timestamp(_, Some(mark)) if &**mark == LOCAL_MARK => Self::Local,
            DataType::Date32 => Self::Date,
            DataType::List(element) => Self::of_type(element.data_type()),
            text if text.is_string() => Self::Text,
            _ => Self::Other,
        }
    }
}

impl Zoned {
    pub(super) fn new(zone: Tz) -> Self {
        Self {
            zone: zone.to_string(),
            warnings: BTreeSet::new(),
        }
    }

    fn node(&mut self, node: LogicalPlan) -> Result<LogicalPlan> {
        let mut node = rewrite_all(node, &mut |expr, schema| self.expression(expr, schema))?;
        match &mut node {
            LogicalPlan::Union(union) => {
                let mut wanted = vec![Kind::Other; union.schema.fields().len()];
                for part in &union.inputs {
                    (wanted.iter_mut().zip(kinds(part)))
                        .for_each(|(all, own)| *all = own.max(*all));
                }
                let parts = union.inputs.iter();
                let parts = parts.map(|it| self.with_kinds(it, &wanted).map(Arc::new));
                *union = Union::try_new_with_loose_types(parts.collect::<Result<_>>()?)?;
            }
            LogicalPlan::Join(join) => {
                let (one, other) = (join.left.schema(), join.right.schema());
                for (left, right) in &mut join.on {
                    let wanted = Kind::of(left, one).max(Kind::of(right, other));
                    *left = self.as_kind(left, wanted, one);
                    *right = self.as_kind(right, wanted, other);
                }
            }
            _ => {}
        }
        node.recompute_schema()
    }

    fn with_kinds(&self, plan: &LogicalPlan, wanted: &[Kind]) -> Result<LogicalPlan> {
        let (schema, mut is_changed) = (plan.schema(), false);
        let columns = schema.iter().zip(wanted).map(|((table, field), wanted)| {
            let column = Expr::from((table, field));
            let converted = self.converted(&column, field.data_type(), *wanted, false);
            is_changed |= converted.is_some();
            converted.map_or(column, |it| {
                it.alias_qualified(table.cloned(), field.name())
            })
        });
        let columns = Vec::from_iter(columns);
        match is_changed {
            true => LogicalPlanBuilder::from(plan.clone())
                .project(columns)?
                .build(),
            false => Ok(plan.clone()),
        }
    }

    /// Converts an expression with all its parts.
    pub(super) fn tree(&mut self, expr: Expr, schema: &DFSchema) -> Result<Expr> {
        Ok(expr.rewrite_up(|it| self.expression(it, schema))?.data)
    }

    fn expression(&mut self, expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
        // Both parts of a recursive query must keep the same type.
        let nanoseconds = DataType::Timestamp(TimeUnit::Nanosecond, None);
        let is_fine = type_of(&expr, schema) == nanoseconds;
        let converted = self.replaced(expr, schema)?;
        Ok(
            converted.update_data(|it| match is_fine && type_of(&it, schema) == TIMESTAMP {
                true => cast(it, nanoseconds),
                false => it,
            }),
        )
    }

    fn replaced(&mut self, expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
        let converted = match &expr {
            Expr::Cast(Cast { expr: value, field }) => {
                let to = field.data_type();
                (self.before_cast(value, to, false, schema)).map(|it| cast(it, to.clone()))
            }
            Expr::TryCast(TryCast { expr: value, field }) => {
                let to = field.data_type();
                (self.before_cast(value, to, true, schema)).map(|it| try_cast(it, to.clone()))
            }
            Expr::BinaryExpr(binary) => self.binary(binary, schema),
            Expr::ScalarFunction(call) => self.call(call, schema),
            Expr::InSubquery(test) => {
                let value = self.beside(&test.expr, &test.subquery.subquery, schema);
                let mut test = test.clone();
                *test.expr = value;
                Some(Expr::InSubquery(test))
            }
            Expr::SetComparison(test) => {
                let value = self.beside(&test.expr, &test.subquery.subquery, schema);
                let mut test = test.clone();
                *test.expr = value;
                Some(Expr::SetComparison(test))
            }
            _ => None,
        };
        converted.map_or_else(|| self.meet(expr, schema), |it| Ok(Transformed::yes(it)))
    }

    /// The value to compare with the column of a subquery.
    fn beside(&self, value: &Expr, subquery: &LogicalPlan, schema: &DFSchema) -> Expr {
        let wanted = match kinds(subquery).next().unwrap_or(Kind::Other) {
            Kind::Date if Kind::of(value, schema) == Kind::Instant => Kind::Local,
            other => other,
        };
        self.as_kind(value, wanted, schema)
    }

    /// Gives one kind to the values that an expression compares, or chooses from.
    fn meet(&self, expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
        let first = match &expr {
            _ if role_of(&expr).is_some() => 0,
            Expr::ScalarFunction(call) => match call.name() {
                "date_bin" | "timestampdiff" => 1,
                name if matches!(name, "ARRAY" | "ANY" | "ALL") || name.starts_with("array_") => 0,
                _ => return Ok(Transformed::no(expr)),
            },
            _ => return Ok(Transformed::no(expr)),
        };
        let (mut children, mut wanted) = (Vec::new(), [Kind::Other; 2]);
        expr.walk_children(|child| {
            let side = usize::from(is_result(&expr, children.len()));
            let own = type_of(child, schema);
            wanted[side] = wanted[side].max(Kind::of_type(&own));
            children.push((own, side));
            Ok(TreeNodeRecursion::Continue)
        })?;
        let mut children = children.into_iter().enumerate();
        expr.rewrite_children(|child| {
            let own = children.next().filter(|(at, _)| *at >= first);
            let converted =
                own.and_then(|(_, (own, side))| self.converted(&child, &own, wanted[side], false));
            Ok(converted.map_or(Transformed::no(child), Transformed::yes))
        })
    }

    /// What to cast in place of a value.
    fn before_cast(
        &self,
        value: &Expr,
        to: &DataType,
        is_try: bool,
        schema: &DFSchema,
    ) -> Option<Expr> {
        let own = type_of(value, schema);
        match (Kind::of_type(&own), to) {
            (Kind::Instant | Kind::Local, _) if to.is_string() && !own.is_nested() => {
                Some(self.printable(value, schema))
            }
            (Kind::Instant, _) if Kind::of_type(to) == Kind::Date => {
                self.converted(value, &own, Kind::Local, is_try)
            }
            (Kind::Instant, DataType::Time64(_)) => Some(self.clock(value, schema)),
            // A number counts from 1970 in UTC.
            (_, DataType::Timestamp(unit, Some(_))) if own.is_numeric() => {
                let instant = cast(value.clone(), DataType::Timestamp(*unit, None));
                Some(self.clock(&instant, schema))
            }
            _ => self.converted(value, &own, Kind::of_type(to), is_try),
        }
    }

    fn binary(&self, binary: &BinaryExpr, schema: &DFSchema) -> Option<Expr> {
        let (left, op, right) = (&*binary.left, binary.op, &*binary.right);
        if op == Operator::StringConcat {
            let [left, right] = [left, right].map(|it| self.printable(it, schema));
            return Some(binary_expr(left, op, right));
        }
        let is_length = |it: &Expr| {
            let found = type_of(it, schema);
            is_interval(&found) || is_duration(&found) || matches!(found, DataType::Time64(_))
        };
        let (start, length) = match op {
            Operator::Plus | Operator::Minus if is_length(right) => (left, right),
            Operator::Plus if is_length(left) => (right, left),
            _ => return None,
        };
        let is_elapsed =
            intervals::constant(length).is_some_and(|it| it.months == 0 && it.days == 0);
        match (type_of(start, schema), type_of(length, schema)) {
            (DataType::Timestamp(_, None), DataType::Interval(_))
                if !is_elapsed && self.zone != UTC =>
            {
                let step = Step::Add(if op == Operator::Plus { 1 } else { -1 });
                Some(
                    self.shift(step)
                        .call(vec![start.clone(), length.clone()], TIMESTAMP),
                )
            }
            (DataType::Date32, DataType::Time64(_)) => {
                Some(cast(Expr::BinaryExpr(binary.clone()), local_type()))
            }
            (DataType::Date32, found)
                if is_duration(&found) || !intervals::has_whole_days(length) =>
            {
                Some(binary_expr(
                    cast(start.clone(), local_type()),
                    op,
                    length.clone(),
                ))
            }
            _ => None,
        }
    }

    fn shift(&self, step: Step) -> Shift {
        let zone = self.zone.clone();
        Shift { zone, step }
    }

    /// `None` if the value needs no conversion.
    fn converted(&self, value: &Expr, own: &DataType, wanted: Kind, is_try: bool) -> Option<Expr> {
        let (to, leaf) = match (Kind::of_type(own), wanted) {
            (Kind::Text | Kind::Date | Kind::Local, Kind::Instant) => {
                (Conversion::ToInstant, TIMESTAMP)
            }
            (Kind::Text | Kind::Instant, Kind::Local) => (Conversion::ToLocal, local_type()),
            (Kind::Date, Kind::Local) => {
                return Some(cast(value.clone(), shaped(own, local_type())));
            }
            _ => return None,
        };
        let shift = self.shift(Step::Convert { to, is_try });
        Some(shift.call(vec![value.clone()], shaped(own, leaf)))
    }

    pub(super) fn as_kind(&self, value: &Expr, wanted: Kind, schema: &DFSchema) -> Expr {
        let converted = self.converted(value, &type_of(value, schema), wanted, false);
        converted.unwrap_or_else(|| value.clone())
    }

    pub(super) fn instant(&self, value: &Expr, schema: &DFSchema) -> Expr {
        self.as_kind(value, Kind::Instant, schema)
    }

    /// A time on the zone's clocks, without the mark. Any other value stays.
    fn clock(&self, value: &Expr, schema: &DFSchema) -> Expr {
        match type_of(value, schema) {
            DataType::Timestamp(_, None) => self.unmarked(value.clone(), Conversion::ToLocal),
            time @ DataType::Timestamp(..) if Kind::of_type(&time) == Kind::Local => {
                cast(value.clone(), TIMESTAMP)
            }
            _ => value.clone(),
        }
    }

    /// Converts a time, whatever its type says.
    fn unmarked(&self, time: Expr, to: Conversion) -> Expr {
        let shift = self.shift(Step::Convert { to, is_try: false });
        shift.call(vec![time], TIMESTAMP)
    }

    /// What becomes a text in place of a value. An instant has its offset there, so that it can be read back.
    fn printable(&self, value: &Expr, schema: &DFSchema) -> Expr {
        match type_of(value, schema) {
            DataType::Timestamp(_, None) => {
                (self.shift(Step::Print)).call(vec![value.clone()], DataType::Utf8)
            }
            DataType::Timestamp(..) => Printed::Clock.call(vec![value.clone()], DataType::Utf8),
            _ => value.clone(),
        }
    }
}
