//! Dates, times and intervals as PostgreSQL writes them.

use datafusion::arrow::temporal_conversions::date32_to_datetime;

const DAY: i64 = 86_400_000_000;
/// Binary values count from the year 2000.
pub(super) const EPOCH_DAYS: i32 = 10_957;
pub(super) const EPOCH_MICROS: i64 = EPOCH_DAYS as i64 * DAY;

/// A day since 1970, followed by `time` and the era.
pub(super) fn date(days: i32, time: &str) -> Option<String> {
    let iso = date32_to_datetime(days)?.date().to_string();
    let (year, rest) = iso.split_at(iso.len() - "-01-01".len());
    Some(match year.parse::<i32>().ok()? {
        year @ 1.. => format!("{year:04}{rest}{time}"),
        year => format!("{:04}{rest}{time} BC", 1 - year),
    })
}

/// An instant on the clocks that are `offset` ahead of UTC.
pub(super) fn timestamp(instant: i64, offset: i64) -> Option<String> {
    let (micros, sign) = (
        instant.checked_add(offset)?,
        if offset < 0 { '-' } else { '+' },
    );
    let time = format!(
        " {}{sign}{}",
        clock(micros.rem_euclid(DAY)),
        clock(offset.abs()).trim_end_matches(":00")
    );
    date(micros.div_euclid(DAY).try_into().ok()?, &time)
}

pub(super) fn clock(micros: i64) -> String {
    let sign = if micros < 0 { "-" } else { "" };
    let (seconds, fraction) = (
        micros.unsigned_abs() / 1_000_000,
        micros.unsigned_abs() % 1_000_000,
    );
    let text = format!(
        "{sign}{:02}:{:02}:{:02}.{fraction:06}",
        seconds / 3600,
        seconds / 60 % 60,
        seconds % 60
    );
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// A positive part has a sign if it follows a negative one: `-1 days +02:00:00`.
pub(super) fn interval(months: i32, days: i32, micros: i64) -> String {
    let (mut parts, mut follows_negative) = (Vec::new(), false);
    let plus = |is_needed: bool| if is_needed { "+" } else { "" };
    for (count, unit) in [(months / 12, "year"), (months % 12, "mon"), (days, "day")] {
        if count != 0 {
            let plural = if count == 1 { "" } else { "s" };
            parts.push(format!(
                "{}{count} {unit}{plural}",
                plus(follows_negative && count > 0)
            ));
            follows_negative = count < 0;
        }
    }
    if micros != 0 || parts.is_empty() {
        parts.push(format!(
            "{}{}",
            plus(follows_negative && micros > 0),
            clock(micros)
        ));
    }
    parts.join(" ")
}

/// Respells an interval for the planner, which reads no clock: `-1:02:03` becomes `-1 hours -02 minutes -03 seconds`.
pub(crate) fn with_units(interval: &str) -> String {
    let words = interval.split_whitespace().map(|word| {
        let sign = if word.starts_with('-') { "-" } else { "" };
        match word.trim_start_matches('+').split(':').collect::<Vec<_>>()[..] {
            [hours, minutes, seconds] => {
                format!("{hours} hours {sign}{minutes} minutes {sign}{seconds} seconds")
            }
            _ => word.to_owned(),
        }
    });
    words.collect::<Vec<_>>().join(" ")
}
