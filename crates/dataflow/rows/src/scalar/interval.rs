//! Intervals and times of day as text. They are written as PostgreSQL writes them.

use arrow::compute::kernels::cast_utils::parse_interval_month_day_nano;
use arrow::datatypes::IntervalMonthDayNano;

use super::number::Number;
use crate::limits::DAY;

/// Reads `1 year 2 mons -3 days 04:05:06`, `90 minutes` and ISO 8601, such as `P1Y2M-3DT4H5M6S`.
pub fn interval(text: &str) -> Option<IntervalMonthDayNano> {
    let text = text.trim();
    match text {
        "infinity" => return Some(IntervalMonthDayNano::MAX),
        "-infinity" => return Some(IntervalMonthDayNano::MIN),
        _ => {}
    }
    if text.starts_with("-P") {
        return interval(&text[1..])?.checked_neg();
    }
    if let Some(rest) = text.strip_prefix('P') {
        let (date, time) = rest.split_once('T').unwrap_or((rest, ""));
        let [years, months, weeks, days] = parts(date, ['Y', 'M', 'W', 'D'])?;
        let [hours, minutes, seconds] = parts(time, ['H', 'M', 'S'])?;
        let whole = |micros: i128| (micros % 1_000_000 == 0).then_some(micros / 1_000_000);
        let micros = (hours * 60 + minutes) * 60 + seconds;
        return of_parts(
            whole(years * 12 + months)?,
            whole(weeks * 7 + days)?,
            micros,
        );
    }
    // Arrow reads no plus sign.
    let text = &text.replace('+', "");
    let (words, last) = text.rsplit_once(' ').unwrap_or(("0 days", text));
    if !last.contains(':') {
        return parse_interval_month_day_nano(text).ok();
    }
    let start = parse_interval_month_day_nano(words).ok()?;
    let micros = i128::from(start.nanoseconds / 1000) + i128::from(clock_micros(last)?);
    of_parts(start.months.into(), start.days.into(), micros)
}

/// The numbers before these letters, in millionths.
fn parts<const N: usize>(mut text: &str, units: [char; N]) -> Option<[i128; N]> {
    let mut all = [0; N];
    for (part, unit) in all.iter_mut().zip(units) {
        if let Some((number, rest)) = text.split_once(unit) {
            *part = i64::try_from(Number::parse(number)?.at_scale(6)?)
                .ok()?
                .into();
            text = rest;
        }
    }
    text.is_empty().then_some(all)
}

/// Arrow holds 292 years of hours. More of them become days, which keeps the length.
pub fn of_parts(months: i128, days: i128, micros: i128) -> Option<IntervalMonthDayNano> {
    let carried = match i64::try_from(micros * 1000) {
        Ok(_) => 0,
        Err(_) => micros / i128::from(DAY),
    };
    Some(IntervalMonthDayNano::new(
        months.try_into().ok()?,
        (days + carried).try_into().ok()?,
        ((micros - carried * i128::from(DAY)) * 1000)
            .try_into()
            .ok()?,
    ))
}

/// Reads `04:05` and `-838:59:59.5`.
fn clock_micros(text: &str) -> Option<i64> {
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    let (hours, rest) = unsigned.split_once(':')?;
    let (minutes, seconds) = rest.split_once(':').unwrap_or((rest, "0"));
    let minutes = minutes.parse::<u8>().ok().filter(|it| *it < 60)?;
    let seconds = Number::parse(seconds)?.at_scale(6);
    let seconds = seconds.filter(|it| (0..60_000_000).contains(it))?;
    let minutes = i128::from(hours.parse::<u32>().ok()?) * 60 + i128::from(minutes);
    let micros = i64::try_from(minutes * 60_000_000 + seconds).ok()?;
    Some(if text.starts_with('-') {
        -micros
    } else {
        micros
    })
}

/// Microseconds since midnight, up to `24:00:00`.
pub fn time_of_day(text: &str) -> Option<i64> {
    clock_micros(text.trim()).filter(|it| (0..=DAY).contains(it))
}

/// Example: `-838:59:59.5`.
pub fn clock_text(micros: i64) -> String {
    let (sign, micros) = (if micros < 0 { "-" } else { "" }, micros.unsigned_abs());
    let (seconds, fraction) = (micros / 1_000_000, micros % 1_000_000);
    let (hour, minute, second) = (seconds / 3600, seconds / 60 % 60, seconds % 60);
    let text = format!("{sign}{hour:02}:{minute:02}:{second:02}.{fraction:06}");
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// A positive part has a sign if it follows a negative one: `-1 days +02:00:00`.
pub fn interval_text(months: i32, days: i32, micros: i64) -> String {
    match (months, days) {
        (i32::MAX, i32::MAX) => return "infinity".to_owned(),
        (i32::MIN, i32::MIN) => return "-infinity".to_owned(),
        _ => {}
    }
    let (mut parts, mut follows_negative) = (Vec::new(), false);
    let plus = |is_needed: bool| if is_needed { "+" } else { "" };
    for (count, unit) in [(months / 12, "year"), (months % 12, "mon"), (days, "day")] {
        if count != 0 {
            let (sign, plural) = (
                plus(follows_negative && count > 0),
                if count == 1 { "" } else { "s" },
            );
            parts.push(format!("{sign}{count} {unit}{plural}"));
            follows_negative = count < 0;
        }
    }
    if micros != 0 || parts.is_empty() {
        let sign = plus(follows_negative && micros > 0);
        parts.push(format!("{sign}{}", clock_text(micros)));
    }
    parts.join(" ")
}

#[cfg(test)]
mod tests {
    use super::{interval, interval_text};

    #[test]
    fn each_spelling_of_an_interval_gives_postgres_text() {
        for (text, wanted) in [
            (
                "P1Y2M-3DT4H5M6.5S",
                Some("1 year 2 mons -3 days +04:05:06.5"),
            ),
            (
                "-1 years -2 mons +3 days -00:00:01",
                Some("-1 years -2 mons +3 days -00:00:01"),
            ),
            ("100:00:00", Some("100:00:00")),
            ("90 minutes", Some("01:30:00")),
            ("P178000000Y", Some("178000000 years")),
            ("infinity", Some("infinity")),
            ("1:99", None),
            ("P1X", None),
        ] {
            let found = interval(text);
            let found = found.map(|it| interval_text(it.months, it.days, it.nanoseconds / 1000));
            assert_eq!(found.as_deref(), wanted, "{text}");
        }
    }
}
