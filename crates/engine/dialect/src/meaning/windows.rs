//! The types of window functions and of their frames.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::binary::comparison_coercion;
use datafusion::logical_expr::{Expr, WindowFrameBound, WindowFrameUnits, cast};

use super::coercion::{Role, TypeCoercion};
use super::formula::{PRECISION, scale_of};
use super::rewrite::{Effect, type_of};

/// A rank has no sign in DataFusion. So it can't become negative, and it turns into a DECIMAL beside a BIGINT.
pub(super) fn signed(
    value: &Expr,
    own: &DataType,
    meeting: &TypeCoercion,
) -> Option<(Expr, Effect)> {
    let is_rank = *own == DataType::UInt64 && meeting.role != Role::Compared;
    is_rank.then(|| (cast(value.clone(), DataType::Int64), Effect::Corrects))
}

/// DataFusion rounds the default of `lag` and `lead` to the type of the value.
#[allow(clippy::unnecessary_wraps, reason = "all rules have the same type")]
pub(super) fn correct(expr: &Expr, schema: &DFSchema) -> Result<Option<Expr>> {
    let Expr::WindowFunction(call) = expr else {
        return Ok(None);
    };
    let ("lag" | "lead", [value, _, default]) = (call.fun.name(), &call.params.args[..]) else {
        return Ok(None);
    };
    let (own, other) = (type_of(value, schema), type_of(default, schema));
    let is_finer = scale_of(&own).is_some() && scale_of(&other) > scale_of(&own);
    Ok(comparison_coercion(&own, &other)
        .filter(|_| is_finer)
        .map(|both| {
            let mut call = call.clone();
            call.params.args[0] = cast(value.clone(), both);
            Expr::WindowFunction(call)
        }))
}

/// DataFusion rounds the distance in `RANGE 0.15 PRECEDING` to the digits of the sorted value. So that value gets more.
pub(super) fn correct_range(expr: &Expr, schema: &DFSchema) -> Option<Expr> {
    let Expr::WindowFunction(call) = expr else {
        return None;
    };
    let (frame, [sort]) = (&call.params.window_frame, &call.params.order_by[..]) else {
        return None;
    };
    let digits = |bound: &WindowFrameBound| match bound {
        WindowFrameBound::Preceding(it) | WindowFrameBound::Following(it) => {
            i8::try_from(it.try_as_str()??.split_once('.')?.1.len()).ok()
        }
        WindowFrameBound::CurrentRow => None,
    };
    let needed = digits(&frame.start_bound).max(digits(&frame.end_bound))?;
    let is_finer =
        matches!(type_of(&sort.expr, schema), DataType::Decimal128(_, own) if own < needed);
    (frame.units == WindowFrameUnits::Range && is_finer).then(|| {
        let mut call = call.clone();
        call.params.order_by[0].expr =
            cast(sort.expr.clone(), DataType::Decimal128(PRECISION, needed));
        Expr::WindowFunction(call)
    })
}
