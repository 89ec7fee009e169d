//! How far a window function looks back. On a stream, it must not look ahead, nor back without a bound.

use datafusion::common::ScalarValue;
use datafusion::logical_expr::expr::{NullTreatment, WindowFunction};
use datafusion::logical_expr::{Expr, WindowFrame, WindowFrameBound, WindowFrameUnits};
use mainstem_syntax::error::SqlError;
use mainstem_syntax::limits::SPAN_DAYS_MAX;
use mainstem_syntax::span;
use mainstem_views::stage::Reach;

use crate::limits::FRAME_ROWS_MAX;

const BOUNDED: &str = "use a frame such as ROWS BETWEEN 9 PRECEDING AND CURRENT ROW";

/// The reach of all functions together.
pub(super) fn reach(calls: &[&WindowFunction]) -> Result<Reach, SqlError> {
    calls.iter().try_fold(Reach::default(), |all, call| {
        let Reach { rows, time } = of_call(call)?;
        Ok(Reach {
            rows: all.rows.max(rows),
            time: all.time.max(time),
        })
    })
}

fn of_call(call: &WindowFunction) -> Result<Reach, SqlError> {
    let name = call.fun.name();
    match name {
        "lead" => Err(looks_ahead(name).hint("use lag() in the later row")),
        "row_number" | "rank" | "dense_rank" | "percent_rank" | "cume_dist" | "ntile" => {
            Err(unbounded(name)
                .hint("keep the first ranks in a query around it (WHERE n <= 10), add window_start to PARTITION BY, or declare a TABLE with a PRIMARY KEY"))
        }
        "lag" if call.params.null_treatment == Some(NullTreatment::IgnoreNulls) => {
            Err(unbounded(name).hint("replace IGNORE NULLS by WHERE ... IS NOT NULL"))
        }
        "lag" => match call.params.args.get(1) {
            None => rows(1),
            Some(Expr::Literal(ScalarValue::Int64(Some(offset @ 0..)), _)) => {
                rows(offset.unsigned_abs())
            }
            Some(_) => Err(
                SqlError::new("the offset of lag() must be a constant of at least 0")
                    .hint("example: lag(n, 2)"),
            ),
        },
        _ => of_frame(name, &call.params.window_frame),
    }
}

fn of_frame(name: &str, frame: &WindowFrame) -> Result<Reach, SqlError> {
    if frame.start_bound.is_unbounded() {
        return Err(unbounded(name).hint(format!("{BOUNDED}, or GROUP BY for a total")));
    }
    if matches!(frame.end_bound, WindowFrameBound::Following(_)) {
        return Err(looks_ahead(name).hint(BOUNDED));
    }
    let WindowFrameBound::Preceding(start) = &frame.start_bound else {
        return Ok(Reach::default());
    };
    match (frame.units, start) {
        (WindowFrameUnits::Rows, ScalarValue::UInt64(Some(count))) => rows(*count),
        (WindowFrameUnits::Range, start) => {
            if let WindowFrameBound::Preceding(end) = &frame.end_bound {
                microseconds(end)?;
            }
            Ok(Reach {
                rows: 0,
                time: microseconds(start)?,
            })
        }
        _ => Err(
            SqlError::new("a frame of GROUPS isn't supported on a stream")
                .hint("use ROWS or RANGE"),
        ),
    }
}

fn rows(count: u64) -> Result<Reach, SqlError> {
    match usize::try_from(count) {
        Ok(rows @ ..=FRAME_ROWS_MAX) => Ok(Reach { rows, time: 0 }),
        _ => {
            let message =
                format!("a function can look back at most {FRAME_ROWS_MAX} rows of a stream");
            Err(SqlError::new(message).hint("aggregate the rows with TUMBLE first"))
        }
    }
}

fn microseconds(bound: &ScalarValue) -> Result<i64, SqlError> {
    let length = span::micros(bound).filter(|length| (0..=span::LONGEST).contains(length));
    length.ok_or_else(|| {
        let message = format!("RANGE needs a fixed length from 0 to {SPAN_DAYS_MAX} days");
        SqlError::new(message).hint("use days or a shorter unit: INTERVAL '30' DAY PRECEDING")
    })
}

fn looks_ahead(name: &str) -> SqlError {
    SqlError::new(format!("this {name}() needs rows that haven't come yet"))
}

fn unbounded(name: &str) -> SqlError {
    SqlError::new(format!(
        "this {name}() would store all rows of a stream forever"
    ))
}
