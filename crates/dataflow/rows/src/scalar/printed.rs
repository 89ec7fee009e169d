//! Numbers, times and arrays as PostgreSQL prints them. People hash these texts into keys.

use std::fmt::{Display, LowerExp};

use super::calendar::postgres_date;
use super::interval::clock_text;
use crate::limits::DAY;

/// The shortest text that gives the same number. It has an exponent if it would have more than `digits` before the point.
pub fn float(number: impl Display + LowerExp, digits: i32) -> String {
    let text = format!("{number:e}");
    let Some((mantissa, exponent)) = text.split_once('e') else {
        return text.replace("inf", "Infinity");
    };
    match exponent.parse::<i32>() {
        Ok(exponent) if !(-4..digits).contains(&exponent) => format!("{mantissa}e{exponent:+03}"),
        _ => number.to_string(),
    }
}

/// A time without a zone.
pub fn local(micros: i64) -> String {
    with_zone(micros, "")
}

/// An instant on the clocks that are `offset` ahead of UTC.
pub fn instant(micros: i64, offset: i64) -> String {
    let sign = if offset < 0 { '-' } else { '+' };
    let zone = format!("{sign}{}", clock_text(offset.abs()).trim_end_matches(":00"));
    with_zone(micros.saturating_add(offset), &zone)
}

fn with_zone(micros: i64, zone: &str) -> String {
    let time = format!(" {}{zone}", clock_text(micros.rem_euclid(DAY)));
    postgres_date(micros.div_euclid(DAY), &time)
}

/// An element of an array, in quotes if it needs them.
pub fn element(text: String) -> String {
    let is_special = |it: char| "{},\"\\ \t\n\r\x0b\x0c".contains(it);
    match text.is_empty() || text.eq_ignore_ascii_case("null") || text.contains(is_special) {
        true => format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"")),
        false => text,
    }
}
