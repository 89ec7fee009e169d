//! Casts of constants that need no planner. Drivers send each parameter as one, and planning costs more than all the rest of an `INSERT`.
//!
//! Invariant: the column gets what the planner would compute. A cast that may round, cut or fail is left to the planner.

use datafusion::arrow::datatypes::DataType as Column;
use datafusion::sql::sqlparser::ast::{DataType, ExactNumberInfo, TimezoneInfo, Value};
use mainstem_rows::scalar::time;

/// The JSON of a constant, if its cast changes nothing for this column.
pub(super) fn unchanged(constant: &Value, cast: &DataType, column: &Column) -> Option<String> {
    let text = match constant {
        Value::SingleQuotedString(text) => text,
        Value::Boolean(value) if *cast == DataType::Boolean => return Some(value.to_string()),
        Value::Null if is_usual(cast) => return Some("null".to_owned()),
        _ => return None,
    };
    let quoted = || format!("\"{text}\"");
    match (cast, column) {
        (DataType::Text | DataType::Varchar(None), Column::Utf8) => {
            Some(serde_json::Value::from(&**text).to_string())
        }
        (DataType::SmallInt(None), _) => Some(text.parse::<i16>().ok()?.to_string()),
        (DataType::Int(None), _) => Some(text.parse::<i32>().ok()?.to_string()),
        (DataType::BigInt(None), _) => Some(text.parse::<i64>().ok()?.to_string()),
        (DataType::DoublePrecision, Column::Float64) => {
            Some(serde_json::Number::from_f64(text.parse().ok()?)?.to_string())
        }
        (
            &DataType::Decimal(ExactNumberInfo::PrecisionAndScale(precision @ 1..=38, scale)),
            Column::Decimal128(..),
        ) => {
            let unsigned = text.strip_prefix('-').unwrap_or(text);
            let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
            let digits = whole.trim_start_matches('0').len() + fraction.len();
            let is_plain = text.parse::<serde_json::Number>().is_ok()
                && unsigned.bytes().all(|it| it == b'.' || it.is_ascii_digit());
            (is_plain && scale == fraction.len() as i64 && digits as u64 <= precision)
                .then(|| text.clone())
        }
        (DataType::Date, Column::Date32) => {
            time::usual(format!("{text} 00:00:00").as_bytes()).map(|_| quoted())
        }
        (DataType::Timestamp(Some(6), TimezoneInfo::None), Column::Timestamp(..)) => {
            let is_plain = text
                .bytes()
                .all(|it| it.is_ascii_digit() || b"-: .".contains(&it));
            time::usual(text.as_bytes())
                .filter(|_| is_plain)
                .map(|_| quoted())
        }
        (DataType::Timestamp(Some(6), TimezoneInfo::Tz), Column::Timestamp(..)) => {
            let (clock, offset) = text.rsplit_once(['+', '-'])?;
            let is_plain = matches!(offset.as_bytes(), [b'0', _] | [b'0', _, b':', _, _]);
            time::usual(clock.as_bytes())
                .and(time::timestamp(text))
                .filter(|_| is_plain)
                .map(|_| quoted())
        }
        _ => None,
    }
}

/// True if the `outer` cast repeats the `inner` one. A statement has `$1::DATE`, and the parameter becomes `CAST('...' AS DATE)`.
pub(super) fn repeats(outer: &DataType, inner: &DataType) -> bool {
    let has_zone = |it: &TimezoneInfo| matches!(it, TimezoneInfo::Tz | TimezoneInfo::WithTimeZone);
    match (outer, inner) {
        (DataType::Timestamp(None, outer), DataType::Timestamp(Some(6), inner)) => {
            has_zone(outer) == has_zone(inner)
        }
        _ => outer == inner && is_usual(inner),
    }
}

fn is_usual(cast: &DataType) -> bool {
    matches!(
        cast,
        DataType::Boolean
            | DataType::Text
            | DataType::Varchar(None)
            | DataType::SmallInt(None)
            | DataType::Int(None)
            | DataType::BigInt(None)
            | DataType::DoublePrecision
            | DataType::Decimal(ExactNumberInfo::Precision(1..=38))
            | DataType::Date
            | DataType::Timestamp(Some(6), _)
    )
}
