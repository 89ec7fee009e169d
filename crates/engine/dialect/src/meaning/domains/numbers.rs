//! Arithmetic on the domains that are numbers: REAL, BIGNUMERIC and bit strings.

use std::sync::Arc;

use bigdecimal::{BigDecimal, RoundingMode, Zero};
use datafusion::arrow::array::{ArrayRef, AsArray, StringArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Float64Type};
use datafusion::arrow::error::ArrowError;
use datafusion::common::{Result, exec_datafusion_err, exec_err};
use datafusion::logical_expr::{Expr, Operator};
use mainstem_rows::scalar::domain::real;
use mainstem_rows::scalar::numeric::numeric;

use crate::limits::NUMERIC_DIGITS_MAX;
use crate::meaning::kernel::Kernel;
use crate::meaning::times::TIMESTAMP;

/// The significant digits that a quotient has at least.
const QUOTIENT_DIGITS: i64 = 16;

#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) enum Real {
    /// The exact value of a stored REAL. Example: 0.10000000149 for 0.1.
    Exact,
    /// The nearest REAL, as it is stored.
    Nearest,
}

/// An operator on two texts.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) enum Arithmetic {
    Numeric(Operator),
    Bits(Operator),
}

/// Gives a timestamp another type, and keeps its number.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct Retyped;

impl Real {
    pub(super) fn wrap(self, value: &mut Expr) {
        *value = self.call(vec![std::mem::take(value)], DataType::Float64);
    }
}

impl Kernel for Real {
    fn name(&self) -> &str {
        match self {
            Self::Exact => "exact_real",
            Self::Nearest => "nearest_real",
        }
    }

    fn apply(&self, columns: &[ArrayRef], result: &DataType) -> Result<ArrayRef> {
        let exact = datafusion::arrow::compute::CastOptions {
            safe: false,
            ..Default::default()
        };
        let numbers = datafusion::arrow::compute::cast_with_options(&columns[0], result, &exact)?;
        let convert: fn(f64) -> f64 = match self {
            Self::Exact => |it| (it as f32).into(),
            Self::Nearest => real,
        };
        let numbers = numbers.as_primitive::<Float64Type>();
        Ok(Arc::new(numbers.unary::<_, Float64Type>(convert)))
    }
}

impl Kernel for Retyped {
    fn name(&self) -> &'static str {
        "local_time"
    }

    fn apply(&self, columns: &[ArrayRef], result: &DataType) -> Result<ArrayRef> {
        let micros = cast(&cast(&columns[0], &TIMESTAMP)?, &DataType::Int64)?;
        Ok(cast(&micros, result)?)
    }
}

impl Kernel for Arithmetic {
    fn name(&self) -> &str {
        let (Self::Numeric(op) | Self::Bits(op)) = self;
        super::markers::name_of(*op)
    }

    fn apply(&self, columns: &[ArrayRef], result: &DataType) -> Result<ArrayRef> {
        let (lefts, rights) = (cast(&columns[0], result)?, cast(&columns[1], result)?);
        let pairs = lefts.as_string::<i32>().iter();
        let results = pairs.zip(rights.as_string::<i32>()).map(|(left, right)| {
            let compute = |(left, right)| match self {
                Self::Numeric(op) => of_numbers(left, *op, right),
                Self::Bits(op) => of_bits(left, *op, right),
            };
            left.zip(right).map(compute).transpose()
        });
        Ok(Arc::new(results.collect::<Result<StringArray>>()?))
    }
}

fn of_bits(left: &str, op: Operator, right: &str) -> Result<String> {
    if left.len() != right.len() {
        return exec_err!("{op} needs bit strings of the same length");
    }
    let bits = left
        .bytes()
        .zip(right.bytes())
        .map(|(one, other)| match op {
            Operator::BitwiseAnd => one & other,
            Operator::BitwiseOr => one | other,
            _ => b'0' | (one ^ other),
        });
    Ok(bits.map(char::from).collect())
}

pub(super) fn of_numbers(left: &str, op: Operator, right: &str) -> Result<String> {
    let parse = |text: &str| {
        let invalid = || exec_datafusion_err!("'{text:.60}' isn't a number");
        let plain = numeric(text).ok_or_else(invalid)?;
        match plain.len() > NUMERIC_DIGITS_MAX {
            true => exec_err!("{op} takes numbers of at most {NUMERIC_DIGITS_MAX} digits"),
            false => Ok(plain),
        }
    };
    let (left, right) = (parse(left)?, parse(right)?);
    let (Ok(one), Ok(other)) = (left.parse::<BigDecimal>(), right.parse::<BigDecimal>()) else {
        return of_special(&left, op, &right);
    };
    let scales = [&one, &other].map(BigDecimal::fractional_digit_count);
    let finer = scales[0].max(scales[1]);
    let (result, scale) = match op {
        Operator::Plus => (one + other, finer),
        Operator::Minus => (one - other, finer),
        Operator::Multiply => (one * other, scales[0] + scales[1]),
        _ if other.is_zero() => return Err(ArrowError::DivideByZero.into()),
        Operator::Modulo => (one % other, finer),
        _ => {
            let scale = quotient_scale(&one, &other).max(finer).max(0);
            // One more digit decides the rounding. The library's own division stops after 100 digits.
            let dividend = one.with_scale(scale + 1 + scales[1]);
            let digits = dividend.into_bigint_and_scale().0 / other.into_bigint_and_scale().0;
            (BigDecimal::new(digits, scale + 1), scale)
        }
    };
    let rounded = result.with_scale_round(scale, RoundingMode::HalfUp);
    Ok(rounded.to_plain_string())
}

/// With NaN or an infinity on one side, only the sign of the other matters.
fn of_special(left: &str, op: Operator, right: &str) -> Result<String> {
    let [one, other] = [left, right].map(|text| match text.parse::<BigDecimal>() {
        Ok(finite) => f64::from(finite.cmp(&BigDecimal::zero()) as i8),
        Err(_) => text.parse().unwrap_or(f64::NAN),
    });
    let result = match op {
        Operator::Plus => one + other,
        Operator::Minus => one - other,
        Operator::Multiply => one * other,
        _ if other == 0.0 && !one.is_nan() => return Err(ArrowError::DivideByZero.into()),
        Operator::Modulo if one.is_finite() && !other.is_nan() => return Ok(left.to_owned()),
        Operator::Modulo => f64::NAN,
        _ => one / other + 0.0,
    };
    Ok(result.to_string().replace("inf", "Infinity"))
}

/// PostgreSQL estimates the size of a quotient from the first groups of four digits.
fn quotient_scale(dividend: &BigDecimal, divisor: &BigDecimal) -> i64 {
    let first_group = |number: &BigDecimal| {
        let weight = number.order_of_magnitude().div_euclid(4);
        let group = number.abs() * BigDecimal::new(1.into(), 4 * weight);
        (weight, group.with_scale_round(0, RoundingMode::Down))
    };
    let (one, other) = (first_group(dividend), first_group(divisor));
    QUOTIENT_DIGITS - 4 * (one.0 - other.0 - i64::from(one.1 <= other.1))
}
