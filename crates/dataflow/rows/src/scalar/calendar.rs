//! Dates and timestamps of all years, and their infinities. A database has them, but jiff and Arrow end far earlier.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray};
use arrow::datatypes::{DataType, TimeUnit, TimestampMicrosecondType};
use arrow::error::ArrowError;
use jiff::civil::Date;

use super::time;
use crate::limits::DAY;

/// The DATE `infinity`. It is the last day that a TIMESTAMP holds, so a cast keeps it infinite, and it needs no code to compare.
pub const INFINITE_DAY: i32 = (i64::MAX / DAY) as i32;
pub const INFINITE_TIME: i64 = INFINITE_DAY as i64 * DAY;
/// The calendar repeats after 400 years.
const CYCLE_DAYS: i64 = 146_097;

/// PostgreSQL's last date. Debezium writes the infinities as counts of days beyond it.
const LAST_POSTGRES_DAY: i64 = 2_145_042_905;

/// True for a finite day that a DATE can't hold.
pub fn is_too_far(days: i64) -> bool {
    (i64::from(INFINITE_DAY) + 1..=LAST_POSTGRES_DAY).contains(&days.saturating_abs())
}

pub fn clamped_day(days: i64) -> i32 {
    days.clamp((-INFINITE_DAY).into(), INFINITE_DAY.into()) as i32
}

/// True for MySQL's `0000-00-00`, with or without its time. It is before all other dates, as `-infinity` is.
pub fn is_zero_date(text: &str) -> bool {
    matches!(text.trim_end_matches(" 00:00:00"), "0000-00-00")
}

/// True for any date that only MySQL has, such as `2026-00-00` or `2026-02-31`.
pub fn is_outside_calendar(text: &str) -> bool {
    let has_form = |it: &&str| {
        let mut bytes = it.bytes().zip(*b"0000-00-00");
        bytes.all(|(own, form)| own == form || (form == b'0' && own.is_ascii_digit()))
    };
    let date = text.get(..10).filter(has_form);
    date.is_some_and(|it| it.parse::<Date>().is_err())
}

pub fn clamped_time(micros: i64) -> i64 {
    micros.clamp(-INFINITE_TIME, INFINITE_TIME)
}

/// Reads `infinity`, `20260-01-01`, `-0043-03-15` and `0044-03-15 BC`.
pub fn far_date(text: &str) -> Option<i32> {
    let days = far(text, |near| Some(i64::from(time::date(near)?) * DAY))? / i128::from(DAY);
    let days = days.try_into().ok().filter(|it| !is_too_far(*it))?;
    Some(clamped_day(days))
}

/// The same with a time of day.
pub fn far_timestamp(text: &str) -> Option<i64> {
    let limit = i128::from(INFINITE_TIME);
    Some(far(text, time::timestamp)?.clamp(-limit, limit) as i64)
}

/// Moves a year into the cycle that starts with 2000, reads the text there, and moves the microseconds back.
fn far(text: &str, read: impl Fn(&str) -> Option<i64>) -> Option<i128> {
    let text = text.trim();
    let (sign, unsigned) = match text.strip_prefix('-') {
        Some(rest) => (-1, rest),
        None => (1, text.strip_prefix('+').unwrap_or(text)),
    };
    if unsigned.eq_ignore_ascii_case("infinity") {
        return Some((sign * INFINITE_TIME).into());
    }
    let before_christ = unsigned.strip_suffix(" BC");
    let (digits, rest) = before_christ.unwrap_or(unsigned).split_once('-')?;
    let is_far = before_christ.is_some() || sign < 0 || digits.len() > 4;
    if !is_far || !(4..=7).contains(&digits.len()) {
        return None;
    }
    let year = sign * i64::from(digits.parse::<u32>().ok()?);
    let year = before_christ.map_or(year, |_| 1 - year);
    let near = read(&format!("{}-{rest}", 2000 + year.rem_euclid(400)))?;
    let cycles = year.div_euclid(400) - 5;
    Some(i128::from(near) + i128::from(cycles * CYCLE_DAYS) * i128::from(DAY))
}

/// The year, in which 0 is 1 BC, and a text such as `-03-15`.
pub fn civil(days: i64) -> (i64, String) {
    let hours = jiff::SignedDuration::from_hours(24 * (days % CYCLE_DAYS));
    let date = Date::constant(1970, 1, 1).saturating_add(hours);
    (
        i64::from(date.year()) + days / CYCLE_DAYS * 400,
        format!("-{:02}-{:02}", date.month(), date.day()),
    )
}

fn infinity(days: i64) -> Option<String> {
    let sign = if days < 0 { "-" } else { "" };
    (days.unsigned_abs() >= INFINITE_DAY as u64).then(|| format!("{sign}infinity"))
}

/// A day since 1970 as ISO 8601 has it, followed by `time`. Example: `+20260-01-01`.
pub fn iso_date(days: i64, time: &str) -> String {
    infinity(days).unwrap_or_else(|| match civil(days) {
        (year @ 0..=9999, rest) => format!("{year:04}{rest}{time}"),
        (year, rest) => format!("{year:+05}{rest}{time}"),
    })
}

/// The same as PostgreSQL has it. Example: `0044-03-15 BC`.
pub fn postgres_date(days: i64, time: &str) -> String {
    infinity(days).unwrap_or_else(|| match civil(days) {
        (year @ 1.., rest) => format!("{year:04}{rest}{time}"),
        (year, rest) => format!("{:04}{rest}{time} BC", 1 - year),
    })
}

/// Arrow's cast, which by itself gives NULL for an infinity when it adds the zone UTC to a timestamp.
pub fn cast_in_utc(values: &ArrayRef, to: &DataType) -> Result<ArrayRef, ArrowError> {
    match (values.as_primitive_opt::<TimestampMicrosecondType>(), to) {
        (Some(times), DataType::Timestamp(TimeUnit::Microsecond, zone)) => {
            Ok(Arc::new(times.clone().with_timezone_opt(zone.clone())))
        }
        _ => arrow::compute::cast(values, to),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_spellings_of_a_far_date_read_back() {
        for (iso, postgres, days) in [
            ("+20260-01-01", "20260-01-01", 6_680_285),
            ("-0043-03-15", "0044-03-15 BC", -735_160),
            ("infinity", "infinity", INFINITE_DAY),
            ("-infinity", "-infinity", -INFINITE_DAY),
        ] {
            assert_eq!([far_date(iso), far_date(postgres)], [Some(days); 2]);
            assert_eq!(iso_date(days.into(), ""), iso);
            assert_eq!(postgres_date(days.into(), ""), postgres);
        }
        assert_eq!(far_date("20260-02-30"), None);
        assert_eq!(far_date("5874897-12-31"), None);
    }
}
