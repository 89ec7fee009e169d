//! Gives quotients, averages and casts to `NUMERIC` their digits. Example: `12 / 1000000.0` is 0.000012, and not 0.0000.
//!
//! PostgreSQL chooses the digits for each value. A column of Arrow has one scale, so they all get 20 digits after the point, and up to 18 before it.

use std::ops::ControlFlow;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::logical_expr::binary::BinaryTypeCoercer;
use datafusion::logical_expr::{BinaryExpr, Cast, Expr, Operator, TryCast, cast, try_cast};
use datafusion::sql::sqlparser::ast::{self, ExactNumberInfo};
use mainstem_rows::scalar::numeric::numeric;
use mainstem_syntax::walk;

use super::formula::{self, DIGITS, PRECISION, is_open, scale_of};
use super::kernel::Kernel;
use super::printing::Printed;
use super::quoted::text_of;
use super::rewrite::type_of;

/// In a plan, this precision with [`DIGITS`] stands for a `NUMERIC` without digits.
const UNCONSTRAINED: u8 = PRECISION - 1;

/// The type of a quotient of values with this many digits after the point. `usual` is DataFusion's, which knows the digits before it.
pub(super) fn fine(scale: i8, usual: Option<DataType>) -> DataType {
    let scale = scale.max(DIGITS);
    let precision = match usual {
        Some(DataType::Decimal128(all @ ..PRECISION, own)) => {
            all.saturating_sub_signed(own).saturating_add_signed(scale)
        }
        _ => PRECISION,
    };
    // That precision would make its cast look unconstrained.
    DataType::Decimal128(
        if precision >= UNCONSTRAINED {
            PRECISION
        } else {
            precision
        },
        scale,
    )
}

pub(super) fn mark_casts(query: &mut ast::Query) {
    use ast::DataType::{Dec, Decimal, Numeric};
    let _ = walk::expressions_mut(query, |expr| {
        if let ast::Expr::Cast { data_type, .. }
        | ast::Expr::TypedString(ast::TypedString { data_type, .. }) = expr
            && let Numeric(digits) | Decimal(digits) | Dec(digits) = data_type
            && *digits == ExactNumberInfo::None
        {
            *digits = ExactNumberInfo::PrecisionAndScale(UNCONSTRAINED.into(), DIGITS.into());
        }
        ControlFlow::<()>::Continue(())
    });
}

pub(super) fn correct(expr: &Expr, schema: &DFSchema) -> Option<Expr> {
    let is_marked = |to: &DataType| *to == DataType::Decimal128(UNCONSTRAINED, DIGITS);
    match expr {
        Expr::BinaryExpr(BinaryExpr { left, op, right }) => operation(left, *op, right, schema),
        Expr::Cast(Cast { expr, field }) if is_marked(field.data_type()) => {
            Some(unconstrained(expr, cast, schema))
        }
        Expr::TryCast(TryCast { expr, field }) if is_marked(field.data_type()) => {
            Some(unconstrained(expr, try_cast, schema))
        }
        _ => None,
    }
}

/// A product with a quotient is rounded too, or its digits would leave no room before the point.
pub(super) fn operation(
    left: &Expr,
    op: Operator,
    right: &Expr,
    schema: &DFSchema,
) -> Option<Expr> {
    use Operator::{Divide, Minus, Multiply, Plus};
    let extends = is_open(left) || is_open(right);
    if !(matches!(op, Divide | Multiply) || (matches!(op, Plus | Minus) && extends)) {
        return None;
    }
    let types = [left, right].map(|it| type_of(it, schema));
    let (one, other) = (scale_of(&types[0])?, scale_of(&types[1])?);
    let is_rounded = match op {
        Multiply => extends || (one.max(other) >= DIGITS && one.min(other) > 0),
        _ => types.iter().any(DataType::is_decimal),
    };
    let usual = || {
        BinaryTypeCoercer::new(&types[0], &op, &types[1])
            .get_result_type()
            .ok()
    };
    is_rounded.then(|| formula::open(left, op, right, fine(one.max(other), usual())))
}

/// An exact number keeps its own digits.
fn unconstrained(value: &Expr, convert: fn(Expr, DataType) -> Expr, schema: &DFSchema) -> Expr {
    match type_of(value, schema) {
        DataType::Decimal128(..) => value.clone(),
        whole if whole.is_integer() => convert(value.clone(), DataType::Decimal128(20, 0)),
        float if float.is_floating() => convert(
            Printed::Digits.call(vec![value.clone()], DataType::Utf8),
            fine(0, None),
        ),
        _ => {
            let digits = text_of(value).and_then(numeric);
            let scale = digits.map(|it| it.split_once('.').map_or(0, |it| it.1.len()));
            let scale = scale
                .and_then(|it| u8::try_from(it).ok())
                .filter(|it| *it <= PRECISION);
            let to = scale.map(|it| DataType::Decimal128(PRECISION, it.cast_signed()));
            convert(value.clone(), to.unwrap_or(fine(0, None)))
        }
    }
}
