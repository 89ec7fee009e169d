//! Texts that stand for a number, a time, a truth value or an array. DataFusion rounds such a number to the digits of the other side, and reads few spellings of a time.
//! For a DATE, it takes the day in UTC instead of the one that is written.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, Date32Array, TimestampMicrosecondArray};
use datafusion::arrow::compute::kernels::zip::zip;
use datafusion::arrow::compute::{self, CastOptions, cast_with_options, filter, is_null};
use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::logical_expr::{Cast, Expr, TryCast, cast, lit};
use mainstem_rows::scalar::calendar::{far_date, far_timestamp};
use mainstem_rows::scalar::{Number, day_of_time, timestamp};
use mainstem_rows::shape::element_type;

use super::coercion::{Role, TypeCoercion};
use super::kernel::Kernel;
use super::rewrite::{Effect, type_of};
use super::times::is_timestamp;

const PRECISION: u8 = 38;
/// The digits after the point of a column of text that is compared with a DECIMAL.
const TEXT_SCALE: i8 = 18;

/// PostgreSQL reads these as fixed offsets. DataFusion takes them for places with summer time.
const OFFSETS: [(&str, &str); 4] = [
    (" WET", " +00:00"),
    (" CET", " +01:00"),
    (" MET", " +01:00"),
    (" EET", " +02:00"),
];

/// Converts text to a time or a date. It adds the spellings of a column to those of DataFusion.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct Parsed {
    pub(super) is_try: bool,
}

pub(super) fn text_of(expr: &Expr) -> Option<&str> {
    expr.as_literal()?.try_as_str()?
}

/// The unscaled value, the precision and the scale of a quoted number.
fn decimal(expr: &Expr) -> Option<(i128, u8, i8)> {
    let number = Number::parse(text_of(expr)?.trim())?;
    let scale = u8::try_from(number.scale().max(0)).ok()?;
    let value = number.at_scale(scale.into())?;
    let digits = value.unsigned_abs().checked_ilog10().unwrap_or(0) + 1;
    let precision = u8::try_from(digits).ok()?.max(scale);
    (precision <= PRECISION).then_some((value, precision, scale.cast_signed()))
}

pub(super) fn is_number(expr: &Expr) -> bool {
    decimal(expr).is_some()
}

/// The type that holds a quoted number.
pub(super) fn type_of_number(expr: &Expr) -> Option<DataType> {
    Some(match decimal(expr)? {
        (_, ..=18, 0) => DataType::Int64,
        (_, precision, scale) => DataType::Decimal128(precision, scale),
    })
}

pub(super) fn number(
    value: &Expr,
    own: &DataType,
    meeting: &TypeCoercion,
) -> Option<(Expr, Effect)> {
    // With other texts, the result is a text.
    if !own.is_string() || (meeting.role == Role::Chosen && meeting.has_words) {
        return None;
    }
    let numbers = meeting.types.iter().filter(|found| found.is_numeric());
    let widest = numbers.max_by_key(|found| (found.is_floating(), found.is_decimal()))?;
    match (decimal(value), widest) {
        (Some((exact, precision, scale)), &DataType::Decimal128(_, kept)) => {
            let is_same = scale <= kept && meeting.role == Role::Compared;
            let exact = ScalarValue::Decimal128(Some(exact), precision, scale);
            Some((lit(exact), Effect::unless(is_same)))
        }
        (None, &DataType::Decimal128(precision, scale)) if meeting.role == Role::Compared => {
            let room = PRECISION.saturating_sub(precision).cast_signed();
            let finer = scale.saturating_add(room).min(TEXT_SCALE).max(scale);
            let finer = DataType::Decimal128(PRECISION, finer);
            Some((cast(value.clone(), finer), Effect::Corrects))
        }
        // Arrow reads no spaces around a whole number.
        (Some((_, _, 0)), _) if widest.is_integer() && text_of(value)?.contains(' ') => {
            let is_compared = meeting.role == Role::Compared && !meeting.has_words;
            is_compared.then(|| (operand(value, widest), Effect::Allows))
        }
        // A CASE would return all of its numbers as text.
        (Some(_), _) if meeting.role == Role::Chosen => {
            let number = value.as_literal()?.cast_to(widest).ok()?;
            Some((lit(number), Effect::Corrects))
        }
        _ => None,
    }
}

/// A quoted number in arithmetic. It keeps its digits.
pub(super) fn operand(constant: &Expr, other: &DataType) -> Expr {
    match decimal(constant).filter(|_| !other.is_floating()) {
        Some((whole, ..=18, 0)) if other.is_integer() => {
            lit(ScalarValue::Int64(whole.try_into().ok()))
        }
        Some((exact, precision, scale)) => {
            lit(ScalarValue::Decimal128(Some(exact), precision, scale))
        }
        None => cast(constant.clone(), other.clone()),
    }
}

/// A text beside a truth value or an array.
pub(super) fn beside(text: &Expr, other: &DataType) -> Option<Expr> {
    if *other == DataType::Boolean {
        let truth = text.as_literal().and_then(|it| it.cast_to(other).ok());
        return Some(truth.map_or_else(|| cast(text.clone(), other.clone()), lit));
    }
    is_plain_array(other).then(|| cast(crate::nested::parsed(text.clone()), other.clone()))
}

pub(super) fn is_plain_array(data_type: &DataType) -> bool {
    element_type(data_type).is_some_and(|it| !it.is_nested())
}

pub(super) fn other(
    value: &Expr,
    own: &DataType,
    meeting: &TypeCoercion,
) -> Option<(Expr, Effect)> {
    // Arrow would make a column of text the only element of an array.
    let is_chosen = own.is_string() && meeting.role == Role::Chosen && meeting.has(is_plain_array);
    let is_untyped = !meeting.gives_text && (is_chosen || text_of(value).is_some());
    let mut others = meeting.types.iter().filter(|_| is_untyped);
    Some((others.find_map(|it| beside(value, it))?, Effect::Allows))
}

/// DataFusion would count nanoseconds, which end in 2262.
pub(super) fn time(value: &Expr, _: &DataType, meeting: &TypeCoercion) -> Option<(Expr, Effect)> {
    let text = text_of(value).filter(|_| meeting.has(is_timestamp))?;
    Some((instant(text)?, Effect::Allows))
}

/// Beside a DATE, a text with a time of day means its day, unless the dates count as times.
pub(super) fn day(value: &Expr, _: &DataType, meeting: &TypeCoercion) -> Option<(Expr, Effect)> {
    let is_date = meeting.types.contains(&DataType::Date32) && !meeting.has(is_timestamp);
    if let Some(day) = far_day(value).filter(|_| is_date) {
        return Some((day, Effect::Allows));
    }
    let text = with_clock(value).filter(|_| is_date)?;
    let converted = match meeting.has_times() {
        true => instant(text)?,
        false => lit(ScalarValue::Date32(Some(day_of_time(text)?))),
    };
    Some((converted, Effect::Corrects))
}

/// A constant such as `'infinity'`.
fn far_day(text: &Expr) -> Option<Expr> {
    Some(lit(ScalarValue::Date32(Some(far_date(text_of(text)?)?))))
}

/// A constant text with a time of day.
pub(super) fn with_clock(expr: &Expr) -> Option<&str> {
    text_of(expr).filter(|text| text.contains(':'))
}

fn instant(text: &str) -> Option<Expr> {
    let near = with_offset(text).or_else(|| timestamp(text));
    let micros = Some(near.or_else(|| far_timestamp(text))?);
    Some(lit(ScalarValue::TimestampMicrosecond(micros, None)))
}

/// The time of a text that ends with one of [`OFFSETS`].
fn with_offset(text: &str) -> Option<i64> {
    OFFSETS.iter().find_map(|(name, offset)| {
        timestamp(&format!("{}{offset}", text.trim_end().strip_suffix(name)?))
    })
}

/// A cast from text to a time or a date.
#[allow(clippy::unnecessary_wraps, reason = "all rules have the same type")]
pub(super) fn correct(expr: &Expr, schema: &DFSchema) -> Result<Option<Expr>> {
    let (Expr::Cast(Cast { expr: text, field }) | Expr::TryCast(TryCast { expr: text, field })) =
        expr
    else {
        return Ok(None);
    };
    let (result, is_try) = (field.data_type(), matches!(expr, Expr::TryCast(_)));
    if !matches!(result, DataType::Timestamp(_, None) | DataType::Date32)
        || !type_of(text, schema).is_string()
    {
        return Ok(None);
    }
    Ok(match text.as_literal() {
        None => Some(Parsed { is_try }.call(vec![(**text).clone()], result.clone())),
        Some(_) if *result == DataType::Date32 => {
            let day = with_clock(text).and_then(day_of_time);
            day.map(|day| lit(ScalarValue::Date32(Some(day))))
                .or_else(|| far_day(text))
        }
        Some(constant)
            if constant.cast_to(result).is_ok()
                && text_of(text).and_then(with_offset).is_none() =>
        {
            None
        }
        Some(_) => text_of(text).and_then(instant).map(|time| match result {
            DataType::Timestamp(TimeUnit::Nanosecond, _) => time,
            _ => cast(time, result.clone()),
        }),
    })
}

impl Kernel for Parsed {
    fn name(&self) -> &'static str {
        "parsed_time"
    }

    fn apply(&self, columns: &[ArrayRef], result: &DataType) -> Result<ArrayRef> {
        let usual = compute::cast(&columns[0], result)?;
        let texts = compute::cast(&columns[0], &DataType::Utf8)?;
        let rows = texts.as_string::<i32>().iter();
        // Where there is one of these, it wins.
        let own: ArrayRef = if *result == DataType::Date32 {
            let days = rows.map(|text| day_of_time(text.filter(|text| text.contains(':'))?));
            Arc::new(days.collect::<Date32Array>())
        } else {
            let times = rows.enumerate().map(|(row, text)| {
                with_offset(text?).or_else(|| timestamp(text.filter(|_| usual.is_null(row))?))
            });
            compute::cast(&times.collect::<TimestampMicrosecondArray>(), result)?
        };
        let times = zip(&is_null(&own)?, &usual, &own)?;
        if !self.is_try {
            let options = CastOptions {
                safe: false,
                ..CastOptions::default()
            };
            // Fails with the first text that is no time.
            cast_with_options(&filter(&texts, &is_null(&times)?)?, result, &options)?;
        }
        Ok(times)
    }
}
