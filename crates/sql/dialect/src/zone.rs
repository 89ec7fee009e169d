//! Converts between an instant and the time on a zone's clocks.

use datafusion::arrow::array::timezone::Tz;
use datafusion::arrow::datatypes::TimestampMicrosecondType;
use datafusion::arrow::temporal_conversions::as_datetime_with_timezone;
use datafusion::common::{Result, exec_datafusion_err, exec_err};
use mainstem_rows::limits::DAY;

/// The built-in rules of daylight saving time end here.
const YEAR_2100: i64 = 47_482 * DAY;

/// About the years 200 BC to 10000.
const TIMES: std::ops::Range<i64> = -800_000 * DAY..3_000_000 * DAY;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Conversion {
    ToLocal,
    ToInstant,
}

impl Conversion {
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
