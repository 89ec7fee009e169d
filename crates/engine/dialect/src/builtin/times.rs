//! Parts of times, arithmetic in units of the calendar, and times as texts and numbers. They are in UTC, unless a call names a zone.

use datafusion::arrow::array::timezone::Tz;
use datafusion::common::{DataFusionError, Result, exec_datafusion_err, exec_err};
use jiff::civil::{Date, DateTime};
use jiff::{SignedDuration, Span};
use mainstem_rows::limits::DAY;
use mainstem_rows::scalar::{ScalarValue, TIMES};
use mainstem_stdx::time_pattern::TimeField as Field;
use mainstem_syntax::error::{SqlError, refusal};

use super::Parameter::{self, Number, Pattern, Text, Time, Whole, Zone};
use super::pattern::Usage::{self, PrintJava, PrintPostgres, Read};
use super::{Arguments, Builtin, Computed, ParseCache, Returns, builtin, text_value};
use crate::zone::Conversion;

pub(super) const SECOND: i64 = 1_000_000;
const MINUTE: i64 = 60 * SECOND;
const HOUR: i64 = 60 * MINUTE;
const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);
/// Flink's weeks start on a Sunday, and this is the first one.
const SUNDAY: i64 = 3 * DAY;
const USUAL_PATTERN: &str = "yyyy-MM-dd HH:mm:ss";

pub(super) const ALL: &[Builtin] = &[
    builtin("year", &[Time], Returns::BigInt, |it, _| {
        part(it, Field::Year)
    }),
    builtin("quarter", &[Time], Returns::BigInt, |it, _| {
        part(it, Field::Quarter)
    }),
    builtin("month", &[Time], Returns::BigInt, |it, _| {
        part(it, Field::Month)
    }),
    builtin("week", &[Time], Returns::BigInt, |it, _| {
        part(it, Field::IsoWeek)
    }),
    builtin("dayofyear", &[Time], Returns::BigInt, |it, _| {
        part(it, Field::DayOfYear)
    }),
    builtin("dayofmonth", &[Time], Returns::BigInt, |it, _| {
        part(it, Field::Day)
    }),
    builtin("dayofweek", &[Time], Returns::BigInt, |it, _| {
        part(it, Field::Weekday)
    }),
    builtin("hour", &[Time], Returns::BigInt, |it, _| {
        Ok(Some(ScalarValue::BigInt(
            it.whole(0).rem_euclid(DAY) / HOUR,
        )))
    }),
    builtin("minute", &[Time], Returns::BigInt, |it, _| {
        Ok(Some(ScalarValue::BigInt(
            it.whole(0).rem_euclid(HOUR) / MINUTE,
        )))
    }),
    builtin("second", &[Time], Returns::BigInt, |it, _| {
        Ok(Some(ScalarValue::BigInt(
            it.whole(0).rem_euclid(MINUTE) / SECOND,
        )))
    }),
    builtin(
        "timestampdiff",
        &[Text, Time, Time],
        Returns::BigInt,
        |it, _| {
            Ok(Some(ScalarValue::BigInt(
                unit(it)?.between(it.whole(1), it.whole(2))?,
            )))
        },
    ),
    builtin(
        "timestampadd",
        &[Text, Whole, Parameter::Date],
        Returns::Date,
        add,
    ),
    builtin(
        "timestampadd",
        &[Text, Whole, Time],
        Returns::Timestamp,
        add,
    ),
    builtin(
        "timestampadd_time",
        &[Text, Whole, Time],
        Returns::Timestamp,
        add,
    ),
    builtin("floor_time", &[Text, Parameter::Date], Returns::Date, floor),
    builtin("floor_time", &[Text, Time], Returns::Timestamp, floor),
    builtin("ceil_time", &[Text, Parameter::Date], Returns::Date, ceil),
    builtin("ceil_time", &[Text, Time], Returns::Timestamp, ceil),
    builtin(
        "java_date_format",
        &[Time, Pattern(PrintJava), Zone],
        Returns::Text,
        |it, memo| print(it.whole(0), it, PrintJava, memo),
    )
    .optional(1),
    builtin(
        "postgresql_to_char",
        &[Time, Pattern(PrintPostgres), Zone],
        Returns::Text,
        |it, memo| print(it.whole(0), it, PrintPostgres, memo),
    )
    .optional(1),
    builtin(
        "java_from_unixtime",
        &[Whole, Pattern(PrintJava), Zone],
        Returns::Text,
        |it, memo| print(it.whole(0).saturating_mul(SECOND), it, PrintJava, memo),
    )
    .optional(1),
    builtin(
        "text_to_timestamp",
        &[Text, Pattern(Read), Zone],
        Returns::Timestamp,
        |it, memo| Ok(read(it, memo)?.map(ScalarValue::Timestamp)),
    )
    .optional(1),
    builtin(
        "text_to_date",
        &[Text, Pattern(Read)],
        Returns::Date,
        |it, memo| Ok(read(it, memo)?.and_then(date)),
    ),
    builtin(
        "unix_timestamp",
        &[Text, Pattern(Read), Zone],
        Returns::BigInt,
        |it, memo| Ok(read(it, memo)?.map(|time| ScalarValue::BigInt(time.div_euclid(SECOND)))),
    )
    .optional(2),
    builtin(
        "to_timestamp_ltz",
        &[Whole, Whole],
        Returns::Timestamp,
        from_count,
    )
    .optional(1),
    builtin(
        "to_timestamp_ltz",
        &[Number, Whole],
        Returns::Timestamp,
        from_count,
    )
    .optional(1),
    builtin(
        "to_timestamp_ltz",
        &[Text, Pattern(Read), Zone],
        Returns::Timestamp,
        |it, memo| Ok(read(it, memo)?.map(ScalarValue::Timestamp)),
    )
    .optional(2),
    builtin("convert_tz", &[Text, Zone, Zone], Returns::Text, convert),
];

#[derive(Clone, Copy)]
pub(super) enum Unit {
    Microseconds(i64),
    Months(i64),
}

impl Unit {
    pub(super) fn new(name: &str) -> Result<Self, SqlError> {
        Ok(match name {
            "YEAR" => Self::Months(12),
            "QUARTER" => Self::Months(3),
            "MONTH" => Self::Months(1),
            "WEEK" => Self::Microseconds(7 * DAY),
            "DAY" => Self::Microseconds(DAY),
            "HOUR" => Self::Microseconds(HOUR),
            "MINUTE" => Self::Microseconds(MINUTE),
            "SECOND" => Self::Microseconds(SECOND),
            "MILLISECOND" => Self::Microseconds(1000),
            "MICROSECOND" => Self::Microseconds(1),
            _ => {
                let hint = "use YEAR, QUARTER, MONTH, WEEK, DAY, HOUR, MINUTE, SECOND, MILLISECOND or MICROSECOND";
                return Err(SqlError::new(format!("{name:.40} isn't a unit of time")).hint(hint));
            }
        })
    }

    /// A day that the month lacks becomes its last one.
    fn add(self, time: i64, count: i64) -> Result<i64> {
        match self {
            Self::Microseconds(length) => {
                checked(checked(time)?.saturating_add(count.saturating_mul(length)))
            }
            Self::Months(months) => {
                let (time, span) = (
                    civil(time)?,
                    Span::new().try_months(count.saturating_mul(months)),
                );
                checked(micros(
                    span.and_then(|span| time.checked_add(span))
                        .map_err(|_| out_of_range())?,
                ))
            }
        }
    }

    fn floor(self, time: i64) -> Result<i64> {
        match self {
            Self::Microseconds(length) => {
                checked(time - (checked(time)? - SUNDAY).rem_euclid(length))
            }
            Self::Months(months) => {
                let first: Date = civil(time)?.date().first_of_month();
                Self::Months(1).add(
                    micros(first.into()),
                    -(i64::from(first.month() - 1) % months),
                )
            }
        }
    }

    /// The whole units from `start` to `end`.
    fn between(self, start: i64, end: i64) -> Result<i64> {
        match self {
            Self::Microseconds(length) => Ok((checked(end)? - checked(start)?) / length),
            Self::Months(_) if end < start => Ok(-self.between(end, start)?),
            Self::Months(months) => {
                let month =
                    |time| civil(time).map(|it| i64::from(it.year()) * 12 + i64::from(it.month()));
                let begun = month(end)? - month(start)?;
                Ok((begun - i64::from(Self::Months(1).add(start, begun)? > end)) / months)
            }
        }
    }
}

pub(crate) fn add_months(time: i64, count: i64) -> Result<i64> {
    Unit::Months(1).add(time, count)
}

fn out_of_range() -> DataFusionError {
    exec_datafusion_err!("a time is out of range: before the year 1 or after 9999")
}

fn checked(time: i64) -> Result<i64> {
    TIMES
        .contains(&time)
        .then_some(time)
        .ok_or_else(out_of_range)
}

fn civil(time: i64) -> Result<DateTime> {
    Ok(EPOCH.saturating_add(SignedDuration::from_micros(checked(time)?)))
}

pub(super) fn micros(time: DateTime) -> i64 {
    let since = time.duration_since(EPOCH);
    since.as_secs() * SECOND + i64::from(since.subsec_micros())
}

fn date(time: i64) -> Option<ScalarValue<'static>> {
    time.div_euclid(DAY).try_into().ok().map(ScalarValue::Date)
}

/// A time with the type of the last argument.
fn like_last(it: Arguments<'_>, time: i64) -> Option<ScalarValue<'static>> {
    match it.0.last() {
        Some(ScalarValue::Date(_)) => date(time),
        _ => Some(ScalarValue::Timestamp(time)),
    }
}

fn unit(it: Arguments<'_>) -> Result<Unit> {
    Unit::new(it.text(0)).map_err(refusal)
}

fn part(it: Arguments<'_>, field: Field) -> Computed<'_> {
    Ok(Some(ScalarValue::BigInt(
        field.of(civil(it.whole(0))?).into(),
    )))
}

fn add<'a>(it: Arguments<'a>, _: &mut ParseCache) -> Computed<'a> {
    Ok(like_last(it, unit(it)?.add(it.whole(2), it.whole(1))?))
}

fn floor<'a>(it: Arguments<'a>, _: &mut ParseCache) -> Computed<'a> {
    Ok(like_last(it, unit(it)?.floor(it.whole(1))?))
}

fn ceil<'a>(it: Arguments<'a>, _: &mut ParseCache) -> Computed<'a> {
    let (unit, time) = (unit(it)?, it.whole(1));
    let floor = unit.floor(time)?;
    Ok(like_last(it, unit.add(floor, i64::from(floor < time))?))
}

/// The second argument is the pattern, and a third one the zone.
fn print(time: i64, it: Arguments<'_>, usage: Usage, memo: &mut ParseCache) -> Computed<'static> {
    let zone = it.optional_text(2).map(zone).transpose().map_err(refusal)?;
    let local = zone.map_or(Ok(time), |zone| Conversion::ToLocal.in_any_year(time, zone))?;
    let pattern = memo.pattern(it.text(1), usage)?;
    let (second, offset) = (local.div_euclid(SECOND), local - time);
    if let Some((last_second, last_offset, text)) = &pattern.last
        && *last_second == second
        && *last_offset == offset
    {
        return Ok(Some(text_value(text.clone())));
    }
    let text = pattern.print(civil(local)?, offset);
    if !pattern.has_fraction() {
        pattern.last = Some((second, offset, text.clone()));
    }
    Ok(Some(text_value(text)))
}

/// Takes a text, and perhaps a pattern and a zone.
fn read(it: Arguments<'_>, memo: &mut ParseCache) -> Result<Option<i64>> {
    let zone = it.optional_text(2).map(zone).transpose().map_err(refusal)?;
    memo.pattern(it.optional_text(1).unwrap_or(USUAL_PATTERN), Read)?
        .read(it.text(0), zone)
}

fn from_count<'a>(it: Arguments<'a>, _: &mut ParseCache) -> Computed<'a> {
    let unit: i32 = match it.optional_whole(1).unwrap_or(3) {
        0 => 1_000_000,
        3 => 1000,
        6 => 1,
        other => return exec_err!("the precision of to_timestamp_ltz is 0, 3 or 6, not {other}"),
    };
    let time = match it.0[0] {
        ScalarValue::Double(count) => {
            datafusion::arrow::compute::num_cast((count * f64::from(unit)).round())
        }
        _ => it.whole(0).checked_mul(unit.into()),
    };
    Ok(time
        .filter(|time| TIMES.contains(time))
        .map(ScalarValue::Timestamp))
}

fn convert<'a>(it: Arguments<'a>, memo: &mut ParseCache) -> Computed<'a> {
    let [from, to] = [1, 2].map(|at| zone(it.text(at)).map_err(refusal));
    let pattern = memo.pattern(USUAL_PATTERN, Read)?;
    let Some(instant) = pattern.read(it.text(0), Some(from?))? else {
        return Ok(None);
    };
    let local = civil(Conversion::ToLocal.convert(instant, to?)?)?;
    Ok(Some(text_value(pattern.print(local, 0))))
}

/// In Java, `GMT+08:00` and `GMT+8` are east of Greenwich.
pub(super) fn zone(name: &str) -> Result<Tz, SqlError> {
    let offset = name
        .strip_prefix("GMT")
        .filter(|rest| rest.starts_with(['+', '-']));
    let parsed = match offset {
        Some(short) if matches!(short.as_bytes(), [_, _] | [_, _, b':', ..]) => {
            format!("{}0{}", &short[..1], &short[1..]).parse()
        }
        _ => offset.unwrap_or(name).parse(),
    };
    let unknown = |_| {
        SqlError::new(format!("there is no time zone '{name:.40}'"))
            .hint("for example: 'Europe/Berlin', 'UTC' or 'GMT+08:00'")
    };
    parsed.map_err(unknown)
}
