//! Dates, times and intervals, as a session in UTC prints them. Years range from 4713 BC to 5874897, which is more than `jiff` holds.

use mainstem_convert::json::compact::{INFINITE_DAYS, INFINITE_MICROS, INFINITE_MILLIS};
use mainstem_plugin::{Config, Kind, Schema, Value, logical};

use super::{Mapping, debezium};
use crate::cdc::forms::{POSTGRES_TYPE, epoch_days};

const SECOND: i64 = 1_000_000;
const MINUTE: i64 = 60 * SECOND;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;
/// A twelfth of 365.25 days.
const MONTH: i64 = 1461 * DAY / 48;

pub fn date(config: &Config) -> Mapping {
    let schema = match config.text("time.precision.mode") {
        "connect" => Schema::logical(Kind::Int32, logical::DATE),
        _ => debezium(Kind::Int32, "time.Date"),
    };
    number(schema, "1970-01-01", |text| {
        infinite(text, INFINITE_DAYS).or_else(|| Moment::split(text)?.days())
    })
}

pub fn time(config: &Config, precision: i32) -> Mapping {
    let (schema, unit) = match (config.text("time.precision.mode"), precision) {
        ("connect", _) => (Schema::logical(Kind::Int32, logical::TIME), 1000),
        ("adaptive", 0..=3) => (debezium(Kind::Int32, "time.Time"), 1000),
        _ => (debezium(Kind::Int64, "time.MicroTime"), 1),
    };
    number(schema, "00:00:00", move |text| {
        Some(clock_micros(text)? / unit)
    })
}

pub fn timestamp(config: &Config, precision: i32) -> Mapping {
    let (schema, unit) = match (config.text("time.precision.mode"), precision) {
        ("connect", _) => (Schema::logical(Kind::Int64, logical::TIMESTAMP), 1000),
        (_, 0..=3) => (debezium(Kind::Int64, "time.Timestamp"), 1000),
        _ => (debezium(Kind::Int64, "time.MicroTimestamp"), 1),
    };
    let ends = if unit == 1 {
        INFINITE_MICROS
    } else {
        INFINITE_MILLIS
    };
    let mapping = number(schema, "1970-01-01 00:00:00", move |text| {
        infinite(text, ends).or_else(|| {
            let moment = Moment::split(text)?;
            // PostgreSQL's last 30 years don't fit into microseconds since 1970. They become infinity.
            Some(
                moment
                    .days()?
                    .saturating_mul(DAY / unit)
                    .saturating_add(clock_micros(moment.clock)? / unit),
            )
        })
    });
    mapping.with_loss(move |text| {
        // Only a year of six digits has no dash among its first six characters.
        let is_late = unit == 1 && !text.get(..6)?.contains('-') && Moment::split(text)?.year >= 294_247;
        is_late.then_some("a timestamp after the year 294246 may have become infinity. Use a column of type timestamptz or text")
    })
}

/// ISO 8601 in UTC, with as many fraction digits as the column has.
pub fn zoned_timestamp(precision: i32) -> Mapping {
    const EPOCH: &str = "1970-01-01 00:00:00+00";
    let zeros = usize::try_from(precision)
        .ok()
        .and_then(|digits| "000000".get(..digits))
        .unwrap_or("000000");
    let parse = move |text: &str| {
        if text.ends_with("infinity") {
            return Some(text.into());
        }
        let Moment {
            year,
            month_and_day,
            clock,
        } = Moment::split(text)?;
        let clock = clock.strip_suffix("+00")?;
        let (clock, fraction) = clock.split_once('.').unwrap_or((clock, ""));
        let point = if zeros.is_empty() && fraction.is_empty() {
            ""
        } else {
            "."
        };
        let padding = zeros.get(fraction.len()..).unwrap_or_default();
        let year = match year {
            1..=9999 => text.get(..4)?,
            0 => "0000",
            _ => &format!("{year:+05}"),
        };
        Some(Value::String(
            [
                year,
                "-",
                month_and_day,
                "T",
                clock,
                point,
                fraction,
                padding,
                "Z",
            ]
            .concat(),
        ))
    };
    let mapping = Mapping::of(debezium(Kind::String, "time.ZonedTimestamp"), EPOCH, parse);
    Mapping {
        zero: "1970-01-01T00:00:00Z".into(),
        ..mapping.with_defaults(EPOCH)
    }
}

pub fn zoned_time() -> Mapping {
    Mapping::of(
        debezium(Kind::String, "time.ZonedTime"),
        "00:00:00+00",
        |text| {
            let (clock, zone) = text.split_once(['+', '-'])?;
            let sign = if text.contains('-') { -1 } else { 1 };
            let utc = match (clock_micros(clock)?, clock_micros(zone)?) {
                (DAY, 0) => DAY,
                (local, offset) => (local - sign * offset).rem_euclid(DAY),
            };
            let (hour, minute, second) = (utc / HOUR, utc % HOUR / MINUTE, utc % MINUTE / SECOND);
            let clock = format!("{hour:02}:{minute:02}:{second:02}.{:06}", utc % SECOND);
            Some(Value::String(format!(
                "{}Z",
                clock.trim_end_matches('0').trim_end_matches('.')
            )))
        },
    )
}

pub fn interval(config: &Config) -> Mapping {
    if config.text("interval.handling.mode") == "string" || super::is_exact(config) {
        let parse = |text: &str| {
            if text.ends_with("infinity") {
                return Some(text.into());
            }
            let [years, months, days, hours, minutes, seconds] = interval_parts(text)?;
            Some(Value::String(format!(
                "P{years}Y{months}M{days}DT{hours}H{minutes}M{seconds}S"
            )))
        };
        let schema = match debezium(Kind::String, "time.Interval") {
            schema if super::is_exact(config) => schema.with_parameter(POSTGRES_TYPE, "INTERVAL"),
            schema => schema,
        };
        return Mapping::of(schema, "PT0S", parse).with_defaults("PT0S");
    }
    let schema = debezium(Kind::Int64, "time.MicroDuration");
    let mapping = number(schema, "PT0S", |text| {
        infinite(text, INFINITE_MICROS).or_else(|| interval_micros(text))
    });
    mapping.with_loss(|text| {
        let [years, months, ..] = interval_parts(text)?;
        if [years, months] != ["0", "0"] {
            return Some(
                "each month of an interval became 30.4375 days. Set interval.handling.mode=string",
            );
        }
        let is_cut = INFINITE_MICROS.contains(&interval_micros(text)?);
        is_cut.then_some("a very long interval became infinite. Set interval.handling.mode=string")
    })
}

fn number(
    schema: Schema,
    zero: &'static str,
    parse: impl Fn(&str) -> Option<i64> + 'static,
) -> Mapping {
    Mapping::of(schema, zero, move |text| parse(text).map(Value::Int)).with_defaults(zero)
}

fn infinite(text: &str, [past, future]: [i64; 2]) -> Option<i64> {
    match text {
        "-infinity" => Some(past),
        "infinity" => Some(future),
        _ => None,
    }
}

/// The parts of a text such as `0044-03-15 12:00:00 BC`.
struct Moment<'a> {
    /// 1 BC is year 0.
    year: i64,
    month_and_day: &'a str,
    clock: &'a str,
}

impl<'a> Moment<'a> {
    fn split(text: &'a str) -> Option<Self> {
        let before_christ = text.strip_suffix(" BC");
        let (year, rest) = before_christ.unwrap_or(text).split_once('-')?;
        let year = i64::from(year.parse::<u32>().ok()?);
        let (month_and_day, clock) = rest.split_at_checked(5)?;
        Some(Self {
            year: before_christ.map_or(year, |_| 1 - year),
            month_and_day,
            clock: clock.trim_ascii_start(),
        })
    }

    /// Days since 1970.
    fn days(&self) -> Option<i64> {
        let (month, day) = self.month_and_day.split_once('-')?;
        Some(epoch_days(
            self.year,
            month.parse().ok()?,
            day.parse().ok()?,
        ))
    }
}

/// Reads `12`, `12:34` or `12:34:56.789`.
fn clock_micros(text: &str) -> Option<i64> {
    let part = |range| {
        text.get(range)
            .map_or(Some(0), |digits: &str| digits.parse::<i64>().ok())
    };
    Some(
        part(0..2)? * HOUR
            + part(3..5)? * MINUTE
            + text.get(6..).map_or(Some(0), seconds_micros)?,
    )
}

/// Reads `56` or `-1.5`.
fn seconds_micros(text: &str) -> Option<i64> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, "0"));
    let missing_digits = 6u32.checked_sub(fraction.len().try_into().ok()?)?;
    let fraction = fraction.parse::<i64>().ok()? * 10i64.pow(missing_digits);
    let whole = i64::from(whole.parse::<i32>().ok()?) * SECOND;
    Some(if text.starts_with('-') {
        whole - fraction
    } else {
        whole + fraction
    })
}

/// The six numbers of a text such as `P1Y-2DT3.5S`.
fn interval_parts(text: &str) -> Option<[&str; 6]> {
    fn take(mut text: &str, units: [char; 3]) -> [&str; 3] {
        units.map(|unit| {
            let (number, rest) = text.split_once(unit).unwrap_or(("0", text));
            text = rest;
            number
        })
    }
    let text = text.strip_prefix('P')?;
    let (date, clock) = text.split_once('T').unwrap_or((text, ""));
    [take(date, ['Y', 'M', 'D']), take(clock, ['H', 'M', 'S'])]
        .as_flattened()
        .try_into()
        .ok()
}

/// Saturates, as Debezium does.
fn interval_micros(text: &str) -> Option<i64> {
    let [whole @ .., seconds] = interval_parts(text)?;
    let mut parts = whole.iter().zip([12 * MONTH, MONTH, DAY, HOUR, MINUTE]);
    parts.try_fold(seconds_micros(seconds)?, |sum, (part, unit)| {
        Some(sum.saturating_add(part.parse::<i64>().ok()?.saturating_mul(unit)))
    })
}
