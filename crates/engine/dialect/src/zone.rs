//! Converts between an instant and the time on a zone's clocks, and reads the names of a session's zone.

use datafusion::arrow::array::timezone::Tz;
use datafusion::arrow::datatypes::TimestampMicrosecondType;
use datafusion::arrow::temporal_conversions::{
    as_datetime_with_timezone, timestamp_us_to_datetime,
};
use datafusion::common::{Result, exec_datafusion_err, exec_err};
use jiff::SignedDuration;
use jiff::civil::Date;
use mainstem_rows::limits::DAY;
use mainstem_rows::scalar::calendar::INFINITE_TIME;
use mainstem_rows::scalar::printed;
use mainstem_rows::scalar::timestamp;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::planner_error::explain;

/// The built-in rules of daylight saving time end here.
const YEAR_2100: i64 = 47_482 * DAY;

/// About the years 200 BC to 10000.
const TIMES: std::ops::Range<i64> = -800_000 * DAY..3_000_000 * DAY;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Conversion {
    ToLocal,
    ToInstant,
}

/// The zone of a session. `None` is UTC.
pub fn session_zone(name: Option<&str>) -> Result<Option<Tz>, SqlError> {
    let is_utc = |name: &&str| matches!(name.trim_start_matches("Etc/"), "UTC" | "GMT");
    let zone = name.filter(|it| !is_utc(it)).map(parse).transpose()?;
    Ok(zone.map(|(zone, _)| zone))
}

/// The usual spelling of a session's zone. Example: `Asia/Tokyo` for `asia/tokyo`.
pub fn zone_name(zone: &str) -> Result<String, SqlError> {
    Ok(parse(zone)?.1.unwrap_or_else(|| zone.to_owned()))
}

/// How far the clocks of a session's zone are ahead of UTC at an instant. Both are in microseconds.
pub fn zone_offset(zone: &str, micros: i64) -> Result<i64, SqlError> {
    let local = Conversion::ToLocal.in_any_year(micros, parse(zone)?.0);
    Ok(local.map_err(|error| explain(&error, &[]))? - micros)
}

/// A text that is a time on the zone's clocks, as the same time in UTC. `None` for any other text.
pub fn in_utc(text: &str, zone: Tz) -> Result<Option<String>, SqlError> {
    let local = timestamp(text).filter(|_| !has_offset(text));
    let utc = local.map(|it| clock(Conversion::ToInstant.in_any_year(it, zone)?));
    utc.transpose().map_err(|error| explain(&error, &[]))
}

/// True if the text of a time has an offset or a zone.
pub(crate) fn has_offset(text: &str) -> bool {
    let time = text.trim().get("2026-01-31".len()..).unwrap_or_default();
    let time = time.trim_start_matches(['T', 't']);
    time.contains(|it: char| !it.is_ascii_digit() && !":., ".contains(it))
}

/// An instant as PostgreSQL prints it: `2026-01-31 12:00:00.5-07`.
pub(crate) fn print(instant: i64, zone: Tz) -> Result<String> {
    let offset = match instant.unsigned_abs() >= INFINITE_TIME.unsigned_abs() {
        true => 0,
        false => Conversion::ToLocal.in_any_year(instant, zone)? - instant,
    };
    Ok(printed::instant(instant, offset))
}

fn clock(time: i64) -> Result<String> {
    let text = timestamp_us_to_datetime(time)
        .ok_or_else(|| exec_datafusion_err!("a time is out of range"))?;
    let text = text.to_string();
    Ok(match text.contains('.') {
        true => text.trim_end_matches('0').to_owned(),
        false => text,
    })
}

/// Also returns the usual spelling, if the name has another.
fn parse(name: &str) -> Result<(Tz, Option<String>), SqlError> {
    let refused = |message: String| {
        SqlError::new(message).hint("name a place, such as 'Europe/Berlin', or 'UTC'")
    };
    if name.starts_with(['+', '-']) {
        return Err(refused(format!(
            "time zone '{name:.40}' has different meanings"
        )));
    }
    if let Some(zone) = name.parse().ok().or_else(|| posix(name)) {
        return Ok((zone, None));
    }
    let capitalized = name.split_inclusive(['/', '_', '-']).map(|word| {
        let (first, rest) = word.split_at_checked(1).unwrap_or(("", word));
        first.to_ascii_uppercase() + &rest.to_ascii_lowercase()
    });
    let mut spellings = [capitalized.collect(), name.to_ascii_uppercase()].into_iter();
    let found = spellings.find_map(|it: String| Some((it.parse().ok()?, Some(it))));
    found.ok_or_else(|| refused(format!("there is no time zone '{name:.40}'")))
}

/// A fixed offset as POSIX writes it, which counts to the west: `GMT-02:00` and `<+02>-02` are two hours ahead of UTC.
fn posix(name: &str) -> Option<Tz> {
    let west = match name.strip_prefix('<') {
        Some(rest) => rest.split_once('>')?.1,
        None => name.strip_prefix("GMT").or(name.strip_prefix("UTC"))?,
    };
    let (sign, digits) = match west.strip_prefix('-') {
        Some(digits) => ('+', digits),
        None => ('-', west.strip_prefix('+').unwrap_or(west)),
    };
    let (hours, minutes) = digits.split_once(':').unwrap_or((digits, "0"));
    let (hours, minutes) = (hours.parse::<u8>().ok()?, minutes.parse::<u8>().ok()?);
    (minutes < 60).then(|| format!("{sign}{hours:02}:{minutes:02}").parse().ok())?
}

/// How far a time is after the same time in a year whose rules are known, and that has the same calendar.
fn after_known_year(time: i64) -> Option<i64> {
    let since = SignedDuration::from_micros(time);
    let first = Date::constant(1970, 1, 1)
        .saturating_add(since)
        .first_of_year();
    let is_same =
        |it: &Date| (it.weekday(), it.in_leap_year()) == (first.weekday(), first.in_leap_year());
    let known = (2060..2090)
        .map(|year| Date::constant(year, 1, 1))
        .find(is_same)?;
    first.duration_since(known).as_micros().try_into().ok()
}

impl Conversion {
    /// Takes the last known rules for later years, because `9999-12-31` often means "forever".
    pub(crate) fn in_any_year(self, time: i64, zone: Tz) -> Result<i64> {
        let late = (time >= YEAR_2100 - 2 * DAY).then(|| after_known_year(time));
        let distance = late.flatten().unwrap_or(0);
        Ok(self
            .convert(time - distance, zone)?
            .saturating_add(distance))
    }

    pub(crate) fn convert(self, time: i64, zone: Tz) -> Result<i64> {
        if self == Self::ToLocal {
            return Ok(time + offset(zone, time)?);
        }
        // A time that the clocks show twice gets the offset after their change. One that they skip gets the offset before.
        let after = offset(zone, time.saturating_add(DAY))?;
        match offset(zone, time - after)? == after {
            true => Ok(time - after),
            false => Ok(time - offset(zone, time - DAY)?),
        }
    }
}

/// How far the zone's clocks are ahead of UTC at an instant, in microseconds.
fn offset(zone: Tz, instant: i64) -> Result<i64> {
    let at = |instant: i64| {
        let time = as_datetime_with_timezone::<TimestampMicrosecondType>(instant, zone);
        let time = time.filter(|_| TIMES.contains(&instant));
        let time = time.ok_or_else(|| exec_datafusion_err!("a time is out of range"))?;
        Result::<i64>::Ok(time.naive_local().and_utc().timestamp_micros() - instant)
    };
    if instant >= YEAR_2100 && at(YEAR_2100 - DAY)? != at(YEAR_2100 - 183 * DAY)? {
        return exec_err!("daylight saving time in {zone} is known only until 2099");
    }
    at(instant)
}
