//! Fractions of a second in `extract`, in casts and in comparisons, and the fields of the time between two timestamps.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray};
use datafusion::arrow::datatypes::{DataType, TimeUnit, TimestampMicrosecondType};
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{Expr, cast, lit};

use super::coercion::{Role, TypeCoercion};
use super::doubles::normal;
use super::intervals::microseconds;
use super::kernel::Kernel;
use super::rewrite::{Effect, type_of};

pub(super) const TIMESTAMP: DataType = DataType::Timestamp(TimeUnit::Microsecond, None);
/// The type of a TIME column.
const CLOCK: DataType = DataType::Time64(TimeUnit::Microsecond);
const SECOND: i64 = 1_000_000;
const MINUTE: i64 = 60 * SECOND;
/// PostgreSQL counts time from 2000, and rounds halves away from there.
const YEAR_2000: i64 = 946_684_800 * SECOND;

/// Rounds a time to a multiple of so many microseconds.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Rounded(i64);

#[allow(clippy::unnecessary_wraps, reason = "all rules have the same type")]
pub(super) fn correct(expr: &Expr, schema: &DFSchema) -> Result<Option<Expr>> {
    Ok(match expr {
        Expr::Cast(written) => coarser(&written.expr, written.field.data_type(), schema),
        Expr::ScalarFunction(call) if call.name() == "date_part" => field(call, schema),
        _ => None,
    })
}

pub(super) fn is_timestamp(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Timestamp(..))
}

/// Gives microseconds to a value that meets a time. DataFusion takes the coarser unit of two times, and for a date nanoseconds, which end in 2262.
pub(super) fn finer(
    value: &Expr,
    own: &DataType,
    meeting: &TypeCoercion,
) -> Option<(Expr, Effect)> {
    let micros = || cast(value.clone(), TIMESTAMP);
    let has_other = || meeting.has(|it| it != own && (it.is_temporal() || it.is_string()));
    // The optimizer would move a plain cast to the other side.
    let hidden = |effect| has_other().then(|| (normal(micros(), TIMESTAMP), effect));
    match own {
        DataType::Date32 if meeting.has_times() => Some((micros(), Effect::Allows)),
        DataType::Timestamp(TimeUnit::Second | TimeUnit::Millisecond, _) => {
            hidden(Effect::Corrects)
        }
        DataType::Time64(TimeUnit::Nanosecond) if meeting.types.contains(&CLOCK) => {
            Some((cast(value.clone(), CLOCK), Effect::Allows))
        }
        // There, a constant after 2262 would become NULL.
        DataType::Timestamp(TimeUnit::Nanosecond, _) if meeting.role == Role::Compared => {
            hidden(Effect::Allows)
        }
        _ => None,
    }
}

fn coarser(time: &Expr, result: &DataType, schema: &DFSchema) -> Option<Expr> {
    let (step, zone) = match result {
        DataType::Timestamp(TimeUnit::Second, zone) => (SECOND, zone),
        DataType::Timestamp(TimeUnit::Millisecond, zone) => (1000, zone),
        _ => return None,
    };
    let is_time = is_timestamp(&type_of(time, schema));
    // A cast to a type with a zone would fail for an infinity.
    let micros = DataType::Timestamp(TimeUnit::Microsecond, zone.clone());
    let rounded = || Rounded(step).call(vec![cast(time.clone(), TIMESTAMP)], micros);
    is_time.then(|| cast(rounded(), result.clone()))
}

fn field(call: &ScalarFunction, schema: &DFSchema) -> Option<Expr> {
    let [name, value] = &call.args[..] else {
        return None;
    };
    let name = name.as_literal()?.try_as_str()??.to_lowercase();
    let name = name.trim_matches('\'').trim_end_matches('s');
    let elapsed = || {
        let duration = cast(value.clone(), DataType::Duration(TimeUnit::Microsecond));
        cast(duration, DataType::Int64)
    };
    let whole = |count: Expr| Some(cast(count, DataType::Int32));
    let micros = match (type_of(value, schema), name) {
        (DataType::Duration(_), "epoch") => {
            return Some(cast(elapsed(), DataType::Float64) / lit(1e6));
        }
        (DataType::Duration(_), "hour") => {
            return whole(elapsed() / lit(60 * MINUTE) % lit(24_i64));
        }
        (DataType::Duration(_), "minute") => return whole(elapsed() / lit(MINUTE) % lit(60_i64)),
        (DataType::Duration(_), "microsecond") => return whole(elapsed() % lit(MINUTE)),
        (DataType::Duration(_), _) => elapsed() % lit(MINUTE),
        (DataType::Interval(_), "microsecond") => return Some(microseconds(value.clone())),
        (DataType::Interval(_), _) => microseconds(value.clone()),
        (DataType::Timestamp(..) | DataType::Time64(_), _) => {
            call.func.call(vec![lit("microsecond"), value.clone()])
        }
        _ => return None,
    };
    let unit = match name {
        "second" => ScalarValue::Decimal128(Some(1), 6, 6),
        "millisecond" => ScalarValue::Decimal128(Some(1), 3, 3),
        _ => return None,
    };
    Some(cast(micros, DataType::Decimal128(8, 0)) * lit(unit))
}

impl Kernel for Rounded {
    fn name(&self) -> &'static str {
        "rounded_time"
    }

    fn apply(&self, columns: &[ArrayRef], result: &DataType) -> Result<ArrayRef> {
        let round = |time: i64| {
            let half = self.0 / 2 - i64::from(time < YEAR_2000);
            let later = time.saturating_add(half);
            later.saturating_sub(later.rem_euclid(self.0))
        };
        let times = columns[0].as_primitive::<TimestampMicrosecondType>();
        let rounded = times.unary::<_, TimestampMicrosecondType>(round);
        Ok(Arc::new(rounded.with_data_type(result.clone())))
    }
}
