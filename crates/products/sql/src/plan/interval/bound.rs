//! Finds the time bound among the conditions of a join.

use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::DFSchema;
use datafusion::logical_expr::{BinaryExpr, Expr, ExprSchemable, Operator};
use mainstem_dialect::meaning::respelled_length;
use mainstem_syntax::span::{LONGEST, micros};

/// `low <= right - left <= high` for a column of each side, in microseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Bound {
    pub(super) columns: [usize; 2],
    pub(super) low: Option<i64>,
    pub(super) high: Option<i64>,
}

/// A sum of timestamps and intervals. `p.ts <= o.ts + 1` becomes `p.ts - o.ts - 1 <= 0`.
#[derive(Default)]
struct Sum {
    /// The column of each side, and its sign.
    terms: [Option<(usize, i64)>; 2],
    constant: i64,
}

impl Bound {
    /// `None` if the condition says something else.
    pub(super) fn of(condition: &Expr, sides: [&DFSchema; 2]) -> Option<Self> {
        let Expr::BinaryExpr(BinaryExpr { left, op, right }) = condition else {
            return None;
        };
        let mut sum = Sum::default();
        sum.add(left, 1, sides)?;
        sum.add(right, -1, sides)?;
        if sum.constant.checked_abs()? > LONGEST {
            return None;
        }
        let (columns, op, limit) = match sum.terms {
            [Some((left, -1)), Some((right, 1))] => ([left, right], *op, -sum.constant),
            [Some((left, 1)), Some((right, -1))] => ([left, right], op.swap()?, sum.constant),
            _ => return None,
        };
        let (low, high) = match op {
            Operator::Eq => (Some(limit), Some(limit)),
            Operator::GtEq => (Some(limit), None),
            Operator::Gt => (Some(limit + 1), None),
            Operator::LtEq => (None, Some(limit)),
            Operator::Lt => (None, Some(limit - 1)),
            _ => return None,
        };
        Some(Self { columns, low, high })
    }

    /// The tightest limits that `all` have for the same columns. `None` if an end stays open.
    pub(super) fn closed(self, all: &[Self]) -> Option<([usize; 2], i64, i64)> {
        let same = all.iter().filter(|bound| bound.columns == self.columns);
        let low = same.clone().filter_map(|bound| bound.low).max()?;
        Some((
            self.columns,
            low,
            same.filter_map(|bound| bound.high).min()?,
        ))
    }
}

impl Sum {
    fn add(&mut self, expr: &Expr, sign: i64, sides: [&DFSchema; 2]) -> Option<()> {
        match expr {
            Expr::Alias(alias) => self.add(&alias.expr, sign, sides),
            Expr::Cast(cast) if is_exact(cast.field.data_type()) => {
                self.add(&cast.expr, sign, sides)
            }
            Expr::ScalarFunction(_) => self.add(respelled_length(expr)?, sign, sides),
            Expr::Literal(value, _) => {
                self.constant = self
                    .constant
                    .checked_add(micros(value)?.checked_mul(sign)?)?;
                Some(())
            }
            Expr::Column(name) => {
                let side = sides.iter().position(|side| side.has_column(name))?;
                let term = (sides[side].maybe_index_of_column(name)?, sign);
                let is_time = is_exact(&expr.get_type(sides[side]).ok()?);
                (is_time && self.terms[side].replace(term).is_none()).then_some(())
            }
            Expr::BinaryExpr(BinaryExpr { left, op, right }) => {
                self.add(left, sign, sides)?;
                match op {
                    Operator::Plus => self.add(right, sign, sides),
                    Operator::Minus => self.add(right, -sign, sides),
                    _ => None,
                }
            }
            _ => None,
        }
    }
}

/// True for types of time that keep every microsecond.
fn is_exact(data_type: &DataType) -> bool {
    matches!(
        data_type,
        DataType::Timestamp(TimeUnit::Microsecond | TimeUnit::Nanosecond, None)
            | DataType::Interval(_)
    )
}
