//! Exact numbers that must be rounded: quotients, casts, `round` and `trunc`.
//!
//! DataFusion cuts a quotient after a few digits, so `1 / 3.0 * 1000000` would be 333300. Here, a quotient and the arithmetic around it become
//! one formula, which keeps [`DIGITS`] digits and rounds once, to the type of its result.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, Decimal128Array, Float64Array};
use datafusion::arrow::compute::{CastOptions, cast, cast_with_options};
use datafusion::arrow::datatypes::{DataType, Decimal128Type, i256};
use datafusion::arrow::error::ArrowError;
use datafusion::common::{DFSchema, DataFusionError, Result, ScalarValue, exec_datafusion_err};
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{BinaryExpr, Expr, Operator, binary_expr, lit};
use mainstem_syntax::error::SqlError;

use super::coercion::{Role, TypeCoercion};
use super::digits::{UNITS_MIN, note_loss};
use super::kernel::Kernel;
use super::refusal;
use super::rewrite::{Effect, type_of};

/// The digits after the point inside a formula. With 256 bits, that leaves 36 before it for a product.
pub(super) const DIGITS: i8 = 20;
pub(super) const PRECISION: u8 = 38;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Formula {
    /// In postfix order. `None` takes the next argument.
    steps: Vec<Option<Operator>>,
    end: End,
}

/// What becomes of the value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum End {
    /// It is rounded to its type, unless the expression around it extends the formula.
    Open,
    /// The same, but a value that doesn't fit is NULL if the cast is a `TRY_CAST`.
    Cast { is_try: bool },
    /// It is rounded to so many digits after the point.
    Digits(i8, Rounding),
    /// -1, 0 or 1.
    Sign,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Rounding {
    /// Halves go away from zero.
    Nearest,
    ToZero,
    Floor,
    Ceiling,
}

/// A formula and its arguments.
struct Draft(Vec<Option<Operator>>, Vec<Expr>);

impl Draft {
    fn of(expr: &Expr) -> Self {
        match Formula::of(expr) {
            Some((formula, arguments)) if formula.end == End::Open => {
                Self(formula.steps.clone(), arguments.to_vec())
            }
            _ => Self(vec![None], vec![expr.clone()]),
        }
    }

    fn with(mut self, operator: Operator, right: &Expr) -> Self {
        let right = Self::of(right);
        self.0.extend(right.0.into_iter().chain([Some(operator)]));
        self.1.extend(right.1);
        self
    }

    fn end(self, end: End, result: DataType) -> Expr {
        Formula { steps: self.0, end }.call(self.1, result)
    }
}

/// An operation that the arithmetic around it may extend.
pub(super) fn open(left: &Expr, op: Operator, right: &Expr, result: DataType) -> Expr {
    Draft::of(left).with(op, right).end(End::Open, result)
}

pub(super) fn is_open(expr: &Expr) -> bool {
    Formula::of(expr).is_some_and(|(formula, _)| formula.end == End::Open)
}

/// The digits after the point. `None` for a type that a formula can't take.
pub(super) fn scale_of(data_type: &DataType) -> Option<i8> {
    match data_type {
        DataType::Decimal128(_, scale) => Some(*scale),
        _ => data_type.is_integer().then_some(0),
    }
}

/// Converts an exact number to DOUBLE. A quotient isn't rounded before.
pub(super) fn to_double(expr: &Expr) -> Expr {
    match is_open(expr) {
        true => Draft::of(expr).end(End::Cast { is_try: false }, DataType::Float64),
        false => datafusion::logical_expr::cast(expr.clone(), DataType::Float64),
    }
}

pub(super) fn correct(expr: &Expr, schema: &DFSchema) -> Result<Option<Expr>> {
    let result = || type_of(expr, schema);
    Ok(match expr {
        Expr::BinaryExpr(binary) => operation(binary, result, schema),
        Expr::Negative(inner) if is_open(inner) => {
            let negative = Draft::of(&lit(0_i64)).with(Operator::Minus, inner);
            Some(negative.end(End::Open, result()))
        }
        Expr::Cast(cast) => conversion(&cast.expr, result(), false, schema),
        Expr::TryCast(cast) => conversion(&cast.expr, result(), true, schema),
        Expr::ScalarFunction(call) => match (call.name(), &call.args[..]) {
            ("sign", [value]) if matches!(type_of(value, schema), DataType::Decimal128(..)) => {
                Some(Draft::of(value).end(End::Sign, DataType::Decimal128(1, 0)))
            }
            _ => return rounded(call, result, schema),
        },
        _ => None,
    })
}

fn operation(
    BinaryExpr { left, op, right }: &BinaryExpr,
    result: impl Fn() -> DataType,
    schema: &DFSchema,
) -> Option<Expr> {
    use Operator::{Divide, Eq, Gt, GtEq, Lt, LtEq, Minus, Multiply, NotEq, Plus};
    if !(*op == Divide || is_open(left) || is_open(right)) {
        return None;
    }
    scale_of(&type_of(left, schema)).and(scale_of(&type_of(right, schema)))?;
    match op {
        Plus | Minus | Multiply | Divide => {
            let result = Some(result()).filter(DataType::is_decimal)?;
            Some(open(left, *op, right, result))
        }
        // A join needs both sides of its "=".
        Eq if left.any_column_refs() && right.any_column_refs() => None,
        Eq | NotEq | Lt | LtEq | Gt | GtEq => {
            let difference = Draft::of(left).with(Minus, right);
            let sign = difference.end(End::Sign, DataType::Int64);
            Some(binary_expr(sign, *op, lit(0_i64)))
        }
        _ => None,
    }
}

/// DataFusion cuts the digits for a whole number. For a DECIMAL it rounds, but its optimizer drops the cast from a comparison.
fn conversion(value: &Expr, result: DataType, is_try: bool, schema: &DFSchema) -> Option<Expr> {
    let from = scale_of(&type_of(value, schema))?;
    let is_needed = match scale_of(&result) {
        Some(to) => to < from || is_open(value),
        None => result == DataType::Float64 && is_open(value),
    };
    is_needed.then(|| Draft::of(value).end(End::Cast { is_try }, result))
}

/// DataFusion computes `trunc`, and `round` of a whole number, as a floating-point number.
fn rounded(
    call: &ScalarFunction,
    result: impl Fn() -> DataType,
    schema: &DFSchema,
) -> Result<Option<Expr>> {
    let rounding = match call.name() {
        "round" => Rounding::Nearest,
        "trunc" => Rounding::ToZero,
        "floor" => Rounding::Floor,
        "ceil" => Rounding::Ceiling,
        _ => return Ok(None),
    };
    let ([value] | [value, _]) = &call.args[..] else {
        return Ok(None);
    };
    let (data_type, result) = (type_of(value, schema), result());
    // With one argument, a whole number is a DOUBLE in PostgreSQL too.
    let is_inexact = result.is_floating() && (data_type.is_decimal() || call.args.len() == 2);
    let Some(scale) = scale_of(&data_type).filter(|_| is_inexact || is_open(value)) else {
        return Ok(None);
    };
    let digits = match call.args.get(1) {
        None => 0,
        Some(Expr::Literal(ScalarValue::Int64(Some(digits)), _)) => *digits,
        Some(_) if !is_inexact => return Ok(None),
        Some(digits) if rounding == Rounding::Nearest => {
            let exact = DataType::Decimal128(PRECISION, 0);
            let exact = datafusion::logical_expr::cast(value.clone(), exact);
            return Ok(Some(call.func.call(vec![exact, digits.clone()])));
        }
        Some(_) => {
            let error = SqlError::new("trunc of an exact number needs a constant number of digits");
            return Err(refusal(error.hint("choose among constants with CASE")));
        }
    };
    let known = if is_open(value) {
        scale.max(DIGITS)
    } else {
        scale
    };
    let digits = i8::try_from(digits.clamp(-i64::from(PRECISION), known.into())).unwrap_or(known);
    let result = match result {
        DataType::Decimal128(_, kept) if digits <= kept => result,
        _ => DataType::Decimal128(PRECISION, digits.max(0)),
    };
    let end = End::Digits(digits, rounding);
    Ok(Some(Draft::of(value).end(end, result)))
}

/// DataFusion's `round` takes its type from its digits only while they are a literal. Coercion puts a cast around them, and the optimizer removes it.
///
/// So the expression around it would be coerced for the wrong scale: `coalesce(round(x, 1), 0.005)` would give 0.0. A cast keeps the type fixed.
#[allow(clippy::unnecessary_wraps, reason = "all rules have the same type")]
pub(super) fn fix_type(expr: &Expr, schema: &DFSchema) -> Result<Option<Expr>> {
    let result = is_round_with_digits(expr).then(|| type_of(expr, schema));
    let result = result.filter(DataType::is_decimal);
    Ok(result.map(|result| datafusion::logical_expr::cast(expr.clone(), result)))
}

/// Changes nothing. It only reports the choices that [`fix_type`] corrects.
pub(super) fn chosen(
    value: &Expr,
    own: &DataType,
    meeting: &TypeCoercion,
) -> Option<(Expr, Effect)> {
    let is_round = matches!(value, Expr::Cast(cast) if is_round_with_digits(&cast.expr));
    let has_finer = || meeting.has(|other| scale_of(other) > scale_of(own));
    (is_round && meeting.role == Role::Chosen && has_finer())
        .then(|| (value.clone(), Effect::Corrects))
}

fn is_round_with_digits(expr: &Expr) -> bool {
    matches!(expr, Expr::ScalarFunction(call) if call.name() == "round" && call.args.len() == 2)
}

pub(super) fn out_of_range() -> DataFusionError {
    exec_datafusion_err!("a number has too many digits for its type")
}

fn power_of_ten(digits: i16) -> Result<i256> {
    let digits = u32::try_from(digits).ok();
    let power = digits.and_then(|digits| i256::from_i128(10).checked_pow(digits));
    power.ok_or_else(out_of_range)
}

fn times(one: i256, other: i256) -> Result<i256> {
    one.checked_mul(other).ok_or_else(out_of_range)
}

fn divide(dividend: i256, divisor: i256, rounding: Rounding) -> Result<i256> {
    let quotient = dividend.checked_div(divisor);
    let quotient = quotient.ok_or(ArrowError::DivideByZero)?;
    let rest = (dividend - quotient * divisor).wrapping_abs();
    let is_negative = dividend.is_negative() != divisor.is_negative();
    let goes_away = match rounding {
        _ if rest == i256::ZERO => false,
        Rounding::Nearest => rest >= divisor.wrapping_abs() - rest,
        Rounding::ToZero => false,
        Rounding::Floor => is_negative,
        Rounding::Ceiling => !is_negative,
    };
    Ok(match (goes_away, is_negative) {
        (false, _) => quotient,
        (true, false) => quotient + i256::ONE,
        (true, true) => quotient - i256::ONE,
    })
}

/// A quotient inside a formula. Even its digits can be too few.
pub(super) fn quotient(dividend: i256, divisor: i256) -> Result<i256> {
    let quotient = divide(dividend, divisor, Rounding::Nearest)?;
    if quotient.wrapping_abs() < i256::from_i128(UNITS_MIN) && times(quotient, divisor)? != dividend
    {
        note_loss();
    }
    Ok(quotient)
}

impl Formula {
    /// The value of each row, with `scale` digits after the point.
    fn values(&self, columns: &[ArrayRef], scale: i8) -> Result<Vec<Option<i256>>> {
        let one = power_of_ten(scale.into())?;
        let mut stack: Vec<Vec<Option<i256>>> = Vec::new();
        let mut columns = columns.iter();
        for step in &self.steps {
            let Some(operator) = step else {
                let column = columns.next().expect("each step has its argument");
                stack.push(widened(column, scale)?);
                continue;
            };
            let operands = stack.pop().zip(stack.last_mut());
            let (rights, lefts) = operands.expect("an operator follows its operands");
            for (value, right) in lefts.iter_mut().zip(rights) {
                let compute = |(left, right): (i256, i256)| match operator {
                    Operator::Plus => left.checked_add(right).ok_or_else(out_of_range),
                    Operator::Minus => left.checked_sub(right).ok_or_else(out_of_range),
                    Operator::Multiply => divide(times(left, right)?, one, Rounding::Nearest),
                    _ => quotient(times(left, one)?, right),
                };
                *value = value.zip(right).map(compute).transpose()?;
            }
        }
        Ok(stack.pop().unwrap_or_default())
    }
}

fn widened(column: &ArrayRef, scale: i8) -> Result<Vec<Option<i256>>> {
    let own = scale_of(column.data_type()).unwrap_or(0);
    let factor = power_of_ten(i16::from(scale) - i16::from(own))?;
    let column = cast(column, &DataType::Decimal128(PRECISION, own))?;
    let values = column.as_primitive::<Decimal128Type>().iter();
    let widen = |value| times(i256::from_i128(value), factor);
    values.map(|value| value.map(widen).transpose()).collect()
}

impl Kernel for Formula {
    fn name(&self) -> &'static str {
        "rounded"
    }

    fn apply(&self, columns: &[ArrayRef], result: &DataType) -> Result<ArrayRef> {
        let kept = scale_of(result).unwrap_or(0);
        let least = if columns.len() > 1 { DIGITS } else { 0 };
        let scales = columns.iter().filter_map(|it| scale_of(it.data_type()));
        let scale = scales.fold(kept.max(least), i8::max);
        let values = self.values(columns, scale)?.into_iter();
        if result.is_floating() {
            // Only the parser of text finds the nearest DOUBLE.
            let nearest = |value: i256| format!("{value}e-{scale}").parse::<f64>().ok();
            let values = values.map(|value| value.and_then(nearest));
            return Ok(Arc::new(values.collect::<Float64Array>()));
        }
        let (digits, rounding) = match self.end {
            End::Digits(digits, rounding) => (digits, rounding),
            _ => (kept, Rounding::Nearest),
        };
        let precision = match result {
            DataType::Decimal128(precision, _) => *precision,
            _ => PRECISION,
        };
        let dropped = power_of_ten(i16::from(scale) - i16::from(digits))?;
        let zeros = power_of_ten(i16::from(kept) - i16::from(digits))?;
        let limit = power_of_ten(precision.into())?;
        let safe = self.end == End::Cast { is_try: true };
        let small = times(dropped, i256::from_i128(UNITS_MIN))?;
        let finish = |value: i256| {
            // Other ends have the digits that the user chose.
            if self.end == End::Open
                && value.wrapping_abs() < small
                && value % dropped != i256::ZERO
            {
                note_loss();
            }
            let value = match self.end {
                End::Sign => value.signum(),
                _ => times(divide(value, dropped, rounding)?, zeros)?,
            };
            match value.wrapping_abs() < limit {
                true => Ok(value.to_i128()),
                false if safe => Ok(None),
                false => Err(out_of_range()),
            }
        };
        let values = values.map(|value| value.map_or(Ok(None), finish));
        let values = values.collect::<Result<Decimal128Array>>()?;
        let values = values.with_precision_and_scale(precision, kept)?;
        let options = CastOptions {
            safe,
            ..CastOptions::default()
        };
        Ok(cast_with_options(&values, result, &options)?)
    }
}
