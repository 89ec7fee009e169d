//! Plans the operators that DataFusion refuses: those beside a quoted constant, and an interval times a number.
//!
//! DataFusion refuses them while it builds the plan, so no later correction would see them. Invariant: any other operator stays as it is.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, IntervalMonthDayNanoArray};
use datafusion::arrow::compute::{self, num_cast, try_binary};
use datafusion::arrow::datatypes::{
    DataType, Float64Type, IntervalMonthDayNano, IntervalMonthDayNanoType, TimeUnit,
};
use datafusion::arrow::error::ArrowError;
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::binary::BinaryTypeCoercer;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{Expr, ExprSchemable, Operator, binary_expr, cast};
use datafusion::sql::sqlparser::ast::BinaryOperator;
use mainstem_rows::scalar::timestamp;
use mainstem_rows::schema::ColumnType;

use super::intervals::{INTERVAL, in_days, is_duration, is_interval};
use super::kernel::Kernel;
use super::quoted::{self, text_of};

/// DataFusion has no hook for these two, so [`super::untyped`] writes them as operators of our own.
pub(super) const DISTINCT: &str = "IS DISTINCT FROM";
pub(super) const NOT_DISTINCT: &str = "IS NOT DISTINCT FROM";

#[derive(Debug)]
pub(crate) struct Operators;

/// An interval times a number, or divided by it.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct Scaled {
    pub(super) divides: bool,
}

impl ExprPlanner for Operators {
    fn plan_binary_op(
        &self,
        raw: RawBinaryExpr,
        schema: &DFSchema,
    ) -> Result<PlannerResult<RawBinaryExpr>> {
        let Some(op) = operator(&raw.op) else {
            return Ok(PlannerResult::Original(raw));
        };
        Ok(match planned(&raw.left, op, &raw.right, schema) {
            Some(expr) => PlannerResult::Planned(expr),
            None if matches!(raw.op, BinaryOperator::Custom(_)) => {
                PlannerResult::Planned(binary_expr(raw.left, op, raw.right))
            }
            None => PlannerResult::Original(raw),
        })
    }
}

fn operator(written: &BinaryOperator) -> Option<Operator> {
    Some(match written {
        BinaryOperator::Eq => Operator::Eq,
        BinaryOperator::NotEq => Operator::NotEq,
        BinaryOperator::Lt => Operator::Lt,
        BinaryOperator::LtEq => Operator::LtEq,
        BinaryOperator::Gt => Operator::Gt,
        BinaryOperator::GtEq => Operator::GtEq,
        BinaryOperator::Plus => Operator::Plus,
        BinaryOperator::Minus => Operator::Minus,
        BinaryOperator::Multiply => Operator::Multiply,
        BinaryOperator::Divide => Operator::Divide,
        BinaryOperator::Modulo => Operator::Modulo,
        BinaryOperator::Custom(name) if name == DISTINCT => Operator::IsDistinctFrom,
        BinaryOperator::Custom(name) if name == NOT_DISTINCT => Operator::IsNotDistinctFrom,
        _ => return None,
    })
}

fn planned(left: &Expr, op: Operator, right: &Expr, schema: &DFSchema) -> Option<Expr> {
    // A column has microseconds, and a cast nanoseconds.
    let is_clock = |side: &Expr| matches!(side, Expr::Cast(it) if matches!(it.field.data_type(), DataType::Time64(_)));
    if is_clock(left) || is_clock(right) {
        let [one, other] = [left, right].map(|it| it.get_type(schema).ok());
        if let (Some(DataType::Time64(one)), Some(DataType::Time64(other))) = (one, other)
            && one != other
        {
            let [left, right] = [left, right].map(|it| cast(it.clone(), ColumnType::Time.arrow()));
            return Some(binary_expr(left, op, right));
        }
    }
    let scales = matches!(op, Operator::Multiply | Operator::Divide);
    if !scales && text_of(left).or(text_of(right)).is_none() {
        return None;
    }
    let types = [left.get_type(schema).ok()?, right.get_type(schema).ok()?];
    let usual = BinaryTypeCoercer::new(&types[0], &op, &types[1]).get_result_type();
    if usual.is_ok() {
        return None;
    }
    let (left, right) = match (text_of(left), text_of(right)) {
        // The product of two quotients has more digits than any type.
        (None, None) if types.iter().all(DataType::is_decimal) => {
            return super::quotients::operation(left, op, right, schema);
        }
        (None, None) => return scaled(left, op, right, schema),
        (Some(_), None) => (typed(left, op, &types[1])?, right.clone()),
        (None, Some(_)) => (left.clone(), typed(right, op, &types[0])?),
        (Some(_), Some(_)) => return None,
    };
    scaled(&left, op, &right, schema).or_else(|| Some(binary_expr(left, op, right)))
}

/// What a quoted constant means beside a value of another type.
fn typed(constant: &Expr, op: Operator, other: &DataType) -> Option<Expr> {
    if !op.is_numerical_operators() {
        return match is_interval(other) || is_duration(other) {
            true => Some(super::intervals::quoted(constant)),
            false => quoted::beside(constant, other),
        };
    }
    let is_time = || text_of(constant).and_then(timestamp).is_some();
    let wanted = match (other, op) {
        (number, _) if number.is_numeric() => return Some(quoted::operand(constant, number)),
        (_, Operator::Multiply | Operator::Divide) => DataType::Float64,
        (DataType::Timestamp(_, zone), Operator::Minus) if is_time() => {
            DataType::Timestamp(TimeUnit::Microsecond, zone.clone())
        }
        (DataType::Date32, Operator::Minus) if quoted::with_clock(constant).is_none() => {
            DataType::Date32
        }
        (DataType::Date32, _) => return None,
        _ => INTERVAL,
    };
    other.is_temporal().then(|| match wanted {
        INTERVAL => super::intervals::quoted(constant),
        _ => cast(constant.clone(), wanted),
    })
}

fn scaled(left: &Expr, op: Operator, right: &Expr, schema: &DFSchema) -> Option<Expr> {
    let type_of = |side: &Expr| side.get_type(schema).ok();
    let is_number = |side: &Expr| type_of(side).is_some_and(|it| it.is_numeric());
    let (length, number) = match op {
        Operator::Multiply | Operator::Divide if is_number(right) => (left, right),
        Operator::Multiply if is_number(left) => (right, left),
        _ => return None,
    };
    let interval = match type_of(length)? {
        found if is_interval(&found) => length.clone(),
        found if is_duration(&found) => in_days(length.clone()),
        _ => return None,
    };
    let divides = op == Operator::Divide;
    let number = cast(number.clone(), DataType::Float64);
    Some(Scaled { divides }.call(vec![interval, number], INTERVAL))
}

impl Scaled {
    /// The fraction of a month becomes days, and that of a day becomes time. `None` if the result is too long.
    pub(super) fn of(
        &self,
        interval: IntervalMonthDayNano,
        number: f64,
    ) -> Option<IntervalMonthDayNano> {
        const DAY_SECONDS: f64 = 86_400.0;
        let scale = |part: f64| match self.divides {
            true => part / number,
            false => part * number,
        };
        let rounded = |part: f64| (part * 1e6).round_ties_even() / 1e6;
        let (months, days) = (scale(interval.months.into()), scale(interval.days.into()));
        let more_days = rounded(months.fract() * 30.0);
        let seconds = rounded((days.fract() + more_days.fract()) * DAY_SECONDS);
        let days = days.trunc() + more_days.trunc() + (seconds / DAY_SECONDS).trunc();
        let micros = scale((interval.nanoseconds / 1000) as f64) + seconds % DAY_SECONDS * 1e6;
        Some(IntervalMonthDayNano::new(
            num_cast(months)?,
            num_cast(days)?,
            num_cast::<f64, i64>(micros.round_ties_even())?.checked_mul(1000)?,
        ))
    }
}

impl Kernel for Scaled {
    fn name(&self) -> &str {
        match self.divides {
            true => "interval_divided",
            false => "interval_times",
        }
    }

    fn apply(&self, columns: &[ArrayRef], result: &DataType) -> Result<ArrayRef> {
        let intervals = compute::cast(&columns[0], result)?;
        let too_long = || ArrowError::ComputeError("an interval is too long".to_owned());
        let scaled: IntervalMonthDayNanoArray = try_binary(
            intervals.as_primitive::<IntervalMonthDayNanoType>(),
            columns[1].as_primitive::<Float64Type>(),
            |interval, number| match self.divides && number == 0.0 {
                true => Err(ArrowError::DivideByZero),
                false => self.of(interval, number).ok_or_else(too_long),
            },
        )?;
        Ok(Arc::new(scaled))
    }
}
