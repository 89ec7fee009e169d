//! Reads a time by a pattern. A day that doesn't exist is never moved to another one.

use datafusion::arrow::array::timezone::Tz;
use datafusion::common::{Result, exec_err};
use jiff::civil::{Date, Time};
use mainstem_rows::scalar::{TIMES, timestamp};
use mainstem_stdx::time_pattern::{take_digits, take_word};

use super::{Field, Item, Pattern};
use crate::builtin::times::{SECOND, micros};
use crate::zone::Conversion;

#[derive(Default)]
struct Reading<'a> {
    rest: &'a str,
    fields: [Option<i32>; Field::Millisecond as usize + 1],
    micros: i32,
    /// In minutes.
    offset: Option<i32>,
}

impl Pattern {
    /// A text without an offset is a time in `zone`, or else in UTC. One that doesn't fit is NULL in Flink, and an error in PostgreSQL.
    pub(in crate::builtin) fn read(&self, text: &str, zone: Option<Tz>) -> Result<Option<i64>> {
        // Flink also accepts more or fewer fields after such a date.
        let iso = || {
            let has_offset = text.trim().get("2026-01-31T".len()..).is_some_and(|time| {
                time.contains(|it: char| !it.is_ascii_digit() && !":.".contains(it))
            });
            Some((
                timestamp(text).filter(|_| self.is_java && self.starts_as_iso)?,
                has_offset,
            ))
        };
        match (
            self.time(text)
                .or_else(iso)
                .filter(|(time, _)| TIMES.contains(time)),
            zone,
        ) {
            (Some((local, false)), Some(zone)) => {
                Conversion::ToInstant.convert(local, zone).map(Some)
            }
            (None, _) if !self.is_java => {
                exec_err!("'{text:.60}' isn't a time that fits its pattern")
            }
            (found, _) => Ok(found.map(|(time, _)| time)),
        }
    }

    /// Also returns whether the text has an offset.
    fn time(&self, text: &str) -> Option<(i64, bool)> {
        let mut reading = Reading {
            rest: text.trim(),
            ..Reading::default()
        };
        let mut follows_number = false;
        for item in &self.items {
            reading.item(item, follows_number)?;
            follows_number = matches!(item, Item::Number(..));
        }
        let local = reading
            .local(self.is_java)
            .filter(|_| reading.rest.is_empty())?;
        Some((
            local - i64::from(reading.offset.unwrap_or(0)) * 60 * SECOND,
            reading.offset.is_some(),
        ))
    }
}

impl<'a> Reading<'a> {
    fn item(&mut self, item: &Item, follows_number: bool) -> Option<()> {
        match item {
            Item::Literal(' ') => self.rest = self.rest.strip_prefix(' ')?.trim_start(),
            Item::Literal(character) => self.rest = self.rest.strip_prefix(*character)?,
            Item::Number(field, width) => {
                let most = match field {
                    Field::Year => 4,
                    Field::DayOfYear => 3,
                    _ => 2,
                };
                // Otherwise 2024111 would be a date, and 24 a year.
                let least = if follows_number || *field == Field::Year {
                    *width
                } else {
                    1
                };
                self.fields[*field as usize] = Some(self.digits(least, most)?.parse().ok()?);
            }
            Item::Name(field, names) => {
                let mut names = names.iter().zip(1..);
                let (_, value) =
                    names.find(|(name, _)| take_word(&mut self.rest, name.trim_end()))?;
                self.fields[*field as usize] = Some(value);
            }
            Item::Fraction(width) => {
                let digits = self
                    .digits(1, *width)?
                    .bytes()
                    .chain(std::iter::repeat(b'0'));
                self.micros = digits
                    .take(6)
                    .fold(0, |sum, digit| sum * 10 + i32::from(digit - b'0'));
            }
            Item::Offset(_) | Item::OffsetOrZ(_) => self.offset = Some(self.offset()?),
            Item::ZoneName => return None,
        }
        Some(())
    }

    fn digits(&mut self, least: usize, most: usize) -> Option<&'a str> {
        let mut rest = self.rest;
        let digits = Some(take_digits(&mut rest, most)).filter(|it| it.len() >= least)?;
        self.rest = rest;
        Some(digits)
    }

    /// `Z`, `+05`, `+0530` or `+05:30`
    fn offset(&mut self) -> Option<i32> {
        let (sign, rest) = self.rest.split_at_checked(1)?;
        self.rest = rest;
        let sign = match sign {
            "Z" => return Some(0),
            "+" => 1,
            "-" => -1,
            _ => return None,
        };
        let hours: i32 = self.digits(2, 2)?.parse().ok()?;
        self.rest = self.rest.strip_prefix(':').unwrap_or(self.rest);
        let minutes: i32 = self.digits(2, 2).unwrap_or("0").parse().ok()?;
        (hours <= 18 && minutes < 60).then_some(sign * (hours * 60 + minutes))
    }

    fn local(&self, is_java: bool) -> Option<i64> {
        let get = |field: Field| self.fields[field as usize];
        let small = |field, default| i8::try_from(get(field).unwrap_or(default)).ok();
        let short_year = get(Field::YearOfCentury)
            .map(|year| year + if is_java || year < 70 { 2000 } else { 1900 });
        let year = get(Field::Year)
            .or(short_year)
            .unwrap_or(1970)
            .try_into()
            .ok()?;
        let mut date = Date::new(year, small(Field::Month, 1)?, small(Field::Day, 1)?).ok()?;
        if let Some(day) = get(Field::DayOfYear) {
            date = date.with().day_of_year(day.try_into().ok()?).build().ok()?;
        }
        let of_half = get(Field::HourOfHalf)
            .or(Some(12))
            .filter(|hour| (1..=12).contains(hour))?;
        let hour = small(
            Field::Hour,
            of_half % 12 + 12 * (get(Field::HalfOfDay).unwrap_or(1) - 1),
        )?;
        let time = Time::new(
            hour,
            small(Field::Minute, 0)?,
            small(Field::Second, 0)?,
            self.micros * 1000,
        )
        .ok()?;
        Some(micros(date.to_datetime(time)))
    }
}
