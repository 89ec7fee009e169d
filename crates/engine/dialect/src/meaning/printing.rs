//! Values that become text get PostgreSQL's spelling. Example: the DOUBLE 1 is `1`, and an array is `{1,2}`.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, StringArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{
    DataType, Date32Type, Float32Type, Float64Type, IntervalMonthDayNanoType,
    TimestampMicrosecondType,
};
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::{BinaryExpr, Cast, Expr, Operator, TryCast};
use mainstem_rows::scalar::calendar::{cast_in_utc, postgres_date};
use mainstem_rows::scalar::interval::{clock_text, interval_text};
use mainstem_rows::scalar::numeric::numeric;
use mainstem_rows::scalar::printed::{element, float, instant, local};
use mainstem_rows::schema::ColumnType;
use mainstem_rows::shape::element_type;

use super::intervals::{INTERVAL, in_days, is_duration};
use super::kernel::Kernel;
use super::rewrite::type_of;
use super::times::TIMESTAMP;
use super::zoned::LOCAL_MARK;
use crate::memory;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Printed {
    /// A timestamp is an instant in UTC, unless its type has [`LOCAL_MARK`].
    Value,
    /// A timestamp is a local time.
    Clock,
    /// A DOUBLE with the 15 digits that a cast to `numeric` keeps.
    Digits,
}

fn is_respelled(own: &DataType) -> bool {
    match element_type(own) {
        Some(element) => !element.is_nested() || is_respelled(element),
        None => own.is_floating() || own.is_temporal(),
    }
}

/// The values that an expression turns into text.
fn printed_parts<'a>(expr: &'a mut Expr, schema: &DFSchema) -> Vec<&'a mut Expr> {
    let gives_text = type_of(expr, schema).is_string();
    match expr {
        _ if !gives_text => Vec::new(),
        Expr::Cast(Cast { expr, .. }) | Expr::TryCast(TryCast { expr, .. }) => vec![expr],
        Expr::BinaryExpr(BinaryExpr { left, right, .. }) => vec![left, right],
        Expr::ScalarFunction(call) => call.args.iter_mut().collect(),
        _ => Vec::new(),
    }
}

fn may_print(expr: &Expr) -> bool {
    match expr {
        Expr::Cast(Cast { field, .. }) | Expr::TryCast(TryCast { field, .. }) => {
            field.data_type().is_string()
        }
        Expr::BinaryExpr(it) => it.op == Operator::StringConcat,
        Expr::ScalarFunction(call) => {
            matches!(
                call.name(),
                "concat" | "concat_ws" | "format" | "quote_literal" | "quote_nullable"
            )
        }
        _ => false,
    }
}

/// Also returns whether it prints a timestamp.
pub(super) fn correct(expr: &mut Expr, schema: &DFSchema) -> (bool, bool) {
    let (mut is_changed, mut has_time) = (false, false);
    if !may_print(expr) {
        return (is_changed, has_time);
    }
    for part in printed_parts(expr, schema) {
        let own = type_of(part, schema);
        if is_respelled(&own) {
            has_time |= matches!(element_type(&own).unwrap_or(&own), DataType::Timestamp(..));
            let value = match std::mem::take(part) {
                length if is_duration(&own) => in_days(length),
                value => value,
            };
            (*part, is_changed) = (Printed::Value.call(vec![value], DataType::Utf8), true);
        }
    }
    (is_changed, has_time)
}

impl Printed {
    fn texts(self, values: &ArrayRef) -> Result<StringArray> {
        macro_rules! each {
            ($values:expr, $of:ty, $print:expr) => {
                $values
                    .as_primitive::<$of>()
                    .iter()
                    .map(|it| it.map($print))
                    .collect()
            };
        }
        Ok(match values.data_type() {
            DataType::Float32 | DataType::Float64 if self == Self::Digits => {
                let digits = if *values.data_type() == DataType::Float32 {
                    5
                } else {
                    14
                };
                let plain = |it: f64| numeric(&format!("{it:.digits$e}")).unwrap_or_default();
                each!(cast(values, &DataType::Float64)?, Float64Type, plain)
            }
            DataType::Float32 => each!(values, Float32Type, |it| float(it, 6)),
            DataType::Float64 => each!(values, Float64Type, |it| float(it, 15)),
            DataType::Date32 => each!(values, Date32Type, |it| postgres_date(it.into(), "")),
            DataType::Timestamp(_, zone) => {
                let is_local = self == Self::Clock || zone.as_deref() == Some(LOCAL_MARK);
                let print = |it| if is_local { local(it) } else { instant(it, 0) };
                each!(
                    cast_in_utc(values, &TIMESTAMP)?,
                    TimestampMicrosecondType,
                    print
                )
            }
            DataType::Time64(_) => {
                let micros = cast(&cast(values, &ColumnType::Time.arrow())?, &DataType::Int64)?;
                each!(micros, datafusion::arrow::datatypes::Int64Type, clock_text)
            }
            DataType::Interval(_) | DataType::Duration(_) => {
                each!(cast(values, &INTERVAL)?, IntervalMonthDayNanoType, |it| {
                    interval_text(it.months, it.days, it.nanoseconds / 1000)
                })
            }
            DataType::Boolean => {
                let letters = values.as_boolean().iter();
                letters
                    .map(|it| it.map(|it| if it { "t" } else { "f" }))
                    .collect()
            }
            DataType::List(_) => {
                let lists = values.as_list::<i32>().iter();
                let texts = lists.map(|it| it.map(|it| self.array(&it)).transpose());
                texts.collect::<Result<_>>()?
            }
            _ => cast(values, &DataType::Utf8)?.as_string().clone(),
        })
    }

    fn array(self, elements: &ArrayRef) -> Result<String> {
        let texts = self.texts(elements)?;
        let texts = texts.iter().map(|it| match it {
            None => "NULL".to_owned(),
            Some(inner) if elements.data_type().is_nested() => inner.to_owned(),
            Some(text) => element(text.to_owned()),
        });
        let text = format!("{{{}}}", Vec::from_iter(texts).join(","));
        memory::grow("the text of an array", text.len())?;
        Ok(text)
    }
}

impl Kernel for Printed {
    fn name(&self) -> &str {
        match self {
            Self::Value => "printed",
            Self::Clock => "printed_clock",
            Self::Digits => "printed_digits",
        }
    }

    fn apply(&self, columns: &[ArrayRef], _: &DataType) -> Result<ArrayRef> {
        Ok(Arc::new(self.texts(&columns[0])?))
    }
}
