//! Writes cells as MySQL's literals.
//!
//! Invariant: a literal has the type of its column. MySQL compares other types as doubles, so `WHERE name = 0` would find almost every row.
//!
//! Even in strict mode, the server rounds, pads and guesses without an error. Such values are refused here.

use std::borrow::Cow;
use std::fmt::{Display, Write};

use jiff::civil::DateTime;
use jiff::fmt::temporal::Pieces;
use mainstem_rows::scalar::calendar::is_outside_calendar;
use mainstem_stdx::float::parse_exact;

use crate::SinkError;
use crate::database::cell::{DAY_MICROS, DatabaseValue, Double};
use crate::database::dialect::DatabaseDialect;
use crate::database::fit::{Digits, Fit, ROUNDED};
use crate::database::mysql_kind::Kind;

/// The digits of the widest `DECIMAL`.
const DIGITS_MAX: i64 = 65;
/// The years 1 to 9999, in days since 1970.
const DAYS: std::ops::Range<i64> = -719_162..2_932_897;
const NO_NUMBER: &str = "it isn't a finite number";
const NO_DATE: &str = "it isn't a date such as 2026-01-31 or 2026-01-31T12:30:00Z";
const LOST_TIME: &str = "it would lose its time of day";
const OUT_OF_RANGE: &str = "it is out of range";

/// The error says why the column can't keep the value.
type Checked<T = ()> = Result<T, &'static str>;

/// Writes the literals of one column.
pub(in crate::database) struct Literals<'a> {
    data_type: &'a str,
    pub(super) kind: Kind,
    counterpart: String,
    fit: Fit,
}

impl<'a> Literals<'a> {
    pub(in crate::database) fn new(data_type: &'a str) -> Self {
        let kind = Kind::of(data_type);
        let counterpart = kind.counterpart();
        let fit = match kind {
            // Times are checked after they are parsed.
            Kind::Date | Kind::Time { .. } | Kind::Timestamp { .. } => Fit::All,
            _ => Fit::of(DatabaseDialect::Postgres, &counterpart),
        };
        Self {
            data_type,
            kind,
            counterpart,
            fit,
        }
    }

    pub(in crate::database) fn write(
        &self,
        cell: &DatabaseValue<'_>,
        out: &mut String,
    ) -> Result<(), SinkError> {
        let cell = cell.in_column(&self.counterpart);
        self.fit.check(cell, self.data_type)?;
        self.convert(cell, out)
            .map_err(|why| SinkError::changed(cell, self.data_type, why))
    }

    fn convert(&self, cell: &DatabaseValue<'_>, out: &mut String) -> Checked {
        match (self.kind, cell) {
            (_, DatabaseValue::Null) => out.push_str("NULL"),
            (Kind::Exact { .. } | Kind::Bits, DatabaseValue::Boolean(value)) => {
                put(u8::from(*value), out);
            }
            (Kind::Exact { .. }, DatabaseValue::Int(_) | DatabaseValue::Decimal { .. })
            | (Kind::Bits, DatabaseValue::Int(0..)) => put(cell, out),
            (Kind::Exact { .. }, _) => out.push_str(&plain_number(&cell.to_string())?),
            (Kind::Float { is_single, places }, _) => {
                put(format_args!("{:e}", float(cell, is_single, places)?), out);
            }
            (Kind::Year, _) => match cell.to_string().parse::<u16>() {
                Ok(year @ (0 | 1901..=2155)) => put(year, out),
                _ => return Err("it isn't a year from 1901 to 2155"),
            },
            (Kind::Bits, _) => match cell {
                DatabaseValue::Text(bits) => {
                    put(u64::from_str_radix(bits, 2).or(Err(OUT_OF_RANGE))?, out);
                }
                _ => return Err("it is neither a whole number nor a text of bits"),
            },
            (Kind::Date | Kind::Timestamp { .. }, DatabaseValue::Text(text))
                if is_zero_in_date(text) =>
            {
                let (date, clock) = text.split_once(' ').unwrap_or((text, "00:00:00"));
                let micros = time(&clock.into()).ok_or(NO_DATE)?;
                match self.kind {
                    Kind::Timestamp { places } => put(
                        format_args!("'{date} {}'", self::clock(micros, places)?),
                        out,
                    ),
                    _ if micros == 0 => put(format_args!("'{date}'"), out),
                    _ => return Err(LOST_TIME),
                }
            }
            (Kind::Date, _) => match instant(cell)? {
                (days, 0) => put(format_args!("'{}'", DatabaseValue::Date(days)), out),
                _ => return Err(LOST_TIME),
            },
            (Kind::Timestamp { places }, _) => {
                let (days, micros) = instant(cell)?;
                put(
                    format_args!("'{} {}'", DatabaseValue::Date(days), clock(micros, places)?),
                    out,
                );
            }
            (Kind::Time { places }, _) => {
                let micros = time(cell).ok_or("it isn't a time such as 12:30:00")?;
                put(format_args!("'{}'", clock(micros, places)?), out);
            }
            (Kind::Bytes { length }, DatabaseValue::Bytes(bytes)) => hex(bytes, length, out)?,
            (Kind::Bytes { length }, _) => hex(text(cell)?.as_bytes(), length, out)?,
            (Kind::Geometry, _) => geometry(&text(cell)?, out)?,
            _ => {
                let text = text(cell)?;
                self.check_text(&text)?;
                quote(&text, out);
            }
        }
        Ok(())
    }

    /// The server refuses a text that is too long, unless it can cut off white space.
    fn check_text(&self, text: &str) -> Checked {
        const CUT: &str = "it would lose the spaces at its end";
        let is_padded = text.ends_with(char::is_whitespace);
        match self.kind {
            Kind::Char { length } | Kind::Varchar { length }
                if is_padded && text.chars().count() > length =>
            {
                Err(CUT)
            }
            // Other databases pad a CHAR to its length. Those spaces mean nothing.
            Kind::Char { length } if text.ends_with(' ') && text.chars().count() < length => {
                Err(CUT)
            }
            Kind::Text { bytes } if is_padded && text.len() > bytes => Err(CUT),
            Kind::Choice if text.ends_with(' ') => Err(CUT),
            Kind::Choice
                if Digits::of(text).is_some() && !self.data_type.contains(&format!("'{text}'")) =>
            {
                Err("a number would choose a member by its position")
            }
            Kind::Json if !json_numbers(text).all(is_kept_in_json) => {
                Err("a number in it would be rounded; a LONGTEXT column keeps it")
            }
            _ => Ok(()),
        }
    }
}

/// Replaces `$1` to `$9` with texts.
pub(super) fn fill(sql: &str, parameters: &[&str]) -> String {
    if parameters.is_empty() {
        // The name of a user's table may have a dollar sign.
        return sql.to_owned();
    }
    let mut parts = sql.split('$');
    let mut filled = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (number, rest) = part.split_at(1);
        let number: usize = number.parse().expect("a parameter has a number");
        quote(parameters[number - 1], &mut filled);
        filled.push_str(rest);
    }
    filled
}

/// Doubles quotes and backslashes. So the literal ends where it should in every `sql_mode`.
fn quote(text: &str, out: &mut String) {
    out.push('\'');
    for part in text.split_inclusive(['\'', '\\']) {
        out.push_str(part);
        out.extend(
            part.chars()
                .next_back()
                .filter(|last| matches!(last, '\'' | '\\')),
        );
    }
    out.push('\'');
}

fn put(value: impl Display, out: &mut String) {
    write!(out, "{value}").expect("a string accepts any text");
}

fn text<'a>(cell: &'a DatabaseValue<'_>) -> Checked<Cow<'a, str>> {
    Ok(match cell {
        DatabaseValue::Text(text) => Cow::Borrowed(&**text),
        DatabaseValue::Bytes(bytes) => str::from_utf8(bytes).or(Err("it isn't UTF-8"))?.into(),
        other => other.to_string().into(),
    })
}

fn hex(bytes: &[u8], length: Option<usize>, out: &mut String) -> Checked {
    if length.is_some_and(|length| bytes.len() < length) {
        return Err("it would be padded with zeros");
    }
    out.push_str("X'");
    out.push_str(&mainstem_stdx::text::hex(bytes));
    out.push('\'');
    Ok(())
}

/// Example: `1.5e3` becomes `1500`. With an exponent, the literal would be a double.
pub(in crate::database) fn plain_number(text: &str) -> Checked<String> {
    let places = Digits::of(text).ok_or(NO_NUMBER)?.places;
    let mantissa = text.split(['e', 'E']).next().unwrap_or_default();
    let digits: String = mantissa.chars().filter(char::is_ascii_digit).collect();
    let digits = digits.trim_matches('0');
    if digits.is_empty() {
        return Ok("0".to_owned());
    }
    if places > DIGITS_MAX || digits.len() as i64 - places.min(0) > DIGITS_MAX {
        return Err(OUT_OF_RANGE);
    }
    let sign = if mantissa.contains('-') { "-" } else { "" };
    let shift = places.unsigned_abs() as usize;
    if places <= 0 {
        return Ok(format!("{sign}{digits}{}", "0".repeat(shift)));
    }
    let (whole, fraction) = digits.split_at(digits.len().saturating_sub(shift));
    Ok(format!("{sign}{whole:0>1}.{fraction:0>shift$}"))
}

/// The server compares a FLOAT as a double, so `WHERE x = 0.1` finds nothing. This returns the double that the column holds.
fn float(cell: &DatabaseValue<'_>, is_single: bool, places: Option<usize>) -> Checked<f64> {
    let is_finer =
        |places| Digits::of(&cell.to_string()).is_some_and(|it| it.places > places as i64);
    // The 19.99 of a FLOAT(7,2) arrives as 19.989999771118164.
    let is_stored = |places| matches!(cell, DatabaseValue::Double(Double(it)) if as_stored(*it, is_single, places).to_bits() == it.to_bits());
    if places.is_some_and(|places| is_finer(places) && !is_stored(places)) {
        return Err(ROUNDED);
    }
    let number = match cell {
        _ if is_single => cell.to_string().trim().parse::<f32>().map(f64::from),
        DatabaseValue::Double(Double(number)) => Ok(*number),
        _ => cell.to_string().trim().parse(),
    };
    number.ok().filter(|it| it.is_finite()).ok_or(NO_NUMBER)
}

/// What a column with decimal places holds for a number. The server rounds the fraction by itself.
pub(super) fn as_stored(number: f64, is_single: bool, places: usize) -> f64 {
    let (whole, scale) = (number.floor(), 10_f64.powi(places as i32));
    let rounded = whole + ((number - whole) * scale).round_ties_even() / scale;
    if is_single {
        f64::from(rounded as f32)
    } else {
        rounded
    }
}

/// True for a date whose month or day is 0, with or without a time. MySQL holds those.
pub(in crate::database) fn is_zero_in_date(text: &str) -> bool {
    is_outside_calendar(text)
        && text[..10].contains("-00")
        && matches!(text.as_bytes().get(10), None | Some(b' '))
}

/// Days since 1970 and microseconds since midnight, in UTC.
fn instant(cell: &DatabaseValue<'_>) -> Checked<(i32, i64)> {
    let micros = match cell {
        DatabaseValue::Date(days) => i64::from(*days).saturating_mul(DAY_MICROS),
        DatabaseValue::Timestamp(micros) => *micros,
        DatabaseValue::Infinity { .. } => i64::MAX,
        DatabaseValue::Text(text) => parse_instant(text).ok_or(NO_DATE)?,
        _ => return Err(NO_DATE),
    };
    match micros.div_euclid(DAY_MICROS) {
        days if DAYS.contains(&days) => Ok((days as i32, micros.rem_euclid(DAY_MICROS))),
        _ => Err("it isn't in the years 1 to 9999"),
    }
}

fn parse_instant(text: &str) -> Option<i64> {
    const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);
    let pieces = Pieces::parse(text).ok()?;
    let offset = match pieces.to_numeric_offset() {
        Some(offset) => offset.seconds(),
        None if pieces.time_zone_annotation().is_some() => return None,
        None => 0,
    };
    let local = pieces.date().to_datetime(pieces.time().unwrap_or_default());
    let micros = local.duration_since(EPOCH).as_nanos().div_euclid(1000);
    Some(i64::try_from(micros).ok()? - i64::from(offset) * 1_000_000)
}

/// In microseconds. MySQL's TIME is also a duration, such as `-838:59:59`.
fn time(cell: &DatabaseValue<'_>) -> Option<i64> {
    let text = match cell {
        DatabaseValue::Time(micros) => return Some(*micros),
        DatabaseValue::Text(text) => text.trim_end_matches('Z'),
        _ => return None,
    };
    let (sign, text) = text.strip_prefix('-').map_or((1, text), |rest| (-1, rest));
    let (hours, rest) = text
        .split_once(':')
        .filter(|_| !text.contains(['+', '-', '[']))?;
    let rest: jiff::civil::Time = format!("00:{rest}").parse().ok()?;
    let rest = rest
        .duration_since(jiff::civil::Time::midnight())
        .as_micros() as i64;
    Some(sign * (i64::from(hours.parse::<u16>().ok()?) * 3_600_000_000 + rest))
}

fn clock(micros: i64, places: usize) -> Checked<DatabaseValue<'static>> {
    let step = 10_i64.pow(6 - places.min(6) as u32);
    (micros % step == 0)
        .then_some(DatabaseValue::Time(micros))
        .ok_or(ROUNDED)
}

/// Turns Debezium's struct into the server's own format: the SRID, then the WKB.
fn geometry(json: &str, out: &mut String) -> Checked {
    #[derive(serde::Deserialize)]
    struct Geometry {
        wkb: String,
        srid: Option<u32>,
    }
    let read = serde_json::from_str(json);
    let Geometry { wkb, srid } = read.or(Err("it isn't a struct with wkb and srid"))?;
    let wkb = base64::Engine::decode(&base64::prelude::BASE64_STANDARD, wkb);
    let wkb = wkb.or(Err("its wkb isn't Base64"))?;
    hex(
        &[&srid.unwrap_or(0).to_le_bytes()[..], &wkb].concat(),
        None,
        out,
    )
}

fn json_numbers(json: &str) -> impl Iterator<Item = &str> {
    let (mut is_in_string, mut is_escaped) = (false, false);
    let tokens = json.split(move |next: char| {
        is_in_string ^= next == '"' && !is_escaped;
        is_escaped = next == '\\' && !is_escaped;
        is_in_string || !matches!(next, '0'..='9' | '-' | '+' | '.' | 'e' | 'E')
    });
    tokens.filter(|token| token.ends_with(|last: char| last.is_ascii_digit()))
}

/// MySQL stores each number as an integer of 64 bits or as a double.
fn is_kept_in_json(number: &str) -> bool {
    number.parse::<i64>().is_ok()
        || number.parse::<u64>().is_ok()
        || parse_exact::<f64>(number).is_some()
}
