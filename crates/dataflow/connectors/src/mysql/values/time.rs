//! Dates and times. A column can hold `0000-00-00`, `2024-02-31` and `-838:59:59`, which Debezium's types can't always express.

use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::Offset;
use mainstem_plugin::{Config, Kind, Schema, Value, logical};

use super::{Cell, Loss, Mapping};
use crate::cdc::forms::{POSTGRES_TYPE, debezium, epoch_days};

pub const SECOND: i64 = 1_000_000;
const DAY: i64 = 86_400 * SECOND;
const MODE: &str = "time.precision.mode";

#[derive(Clone, Copy, Debug, Default)]
pub struct Civil {
    /// The year, the month and the day. The calendar may lack it.
    pub date: [i64; 3],
    /// Since midnight.
    pub micros: i64,
}

pub fn year() -> Mapping {
    Mapping::of(debezium(Kind::Int32, "time.Year"), |cell, _| {
        cell.int().map(Value::Int)
    })
}

pub fn date(config: &Config) -> Mapping {
    let days = |civil: Civil| Some(Value::Int(civil.unix_micros().div_euclid(DAY)));
    match config.text(MODE) {
        "connect" => dated(config, Schema::logical(Kind::Int32, logical::DATE), days),
        "isostring" => dated(config, debezium(Kind::String, "time.IsoDate"), |civil| {
            Some(Value::String(civil.date_text() + "Z"))
        }),
        _ => dated(config, debezium(Kind::Int32, "time.Date"), days),
    }
}

pub fn datetime(config: &Config, digits: u32) -> Mapping {
    let millis = |civil: Civil| Some(Value::Int(civil.unix_micros().div_euclid(1000)));
    let named = |name| debezium(Kind::Int64, name);
    match (config.text(MODE), digits) {
        ("connect", _) => dated(
            config,
            Schema::logical(Kind::Int64, logical::TIMESTAMP),
            millis,
        ),
        ("isostring", _) => dated(
            config,
            debezium(Kind::String, "time.IsoTimestamp"),
            |civil| Some(civil.iso(0)),
        ),
        ("nanoseconds", _) => dated(config, named("time.NanoTimestamp"), |civil| {
            civil.unix_micros().checked_mul(1000).map(Value::Int)
        }),
        ("microseconds", _) | (_, 4..) => dated(config, named("time.MicroTimestamp"), |civil| {
            Some(Value::Int(civil.unix_micros()))
        }),
        _ => dated(config, named("time.Timestamp"), millis),
    }
}

pub fn timestamp(config: &Config, digits: u32) -> Mapping {
    dated(
        config,
        debezium(Kind::String, "time.ZonedTimestamp"),
        move |civil| Some(civil.iso(digits)),
    )
}

pub fn time(config: &Config) -> Mapping {
    let (schema, form): (_, fn(i64) -> Option<Value>) = match config.text(MODE) {
        "connect" => (Schema::logical(Kind::Int32, logical::TIME), |micros| {
            (0..=DAY)
                .contains(&micros)
                .then_some(Value::Int(micros / 1000))
        }),
        "isostring" => (debezium(Kind::String, "time.IsoTime"), |micros| {
            (0..DAY)
                .contains(&micros)
                .then(|| Value::String(with_clock(String::new(), micros, 0) + "Z"))
        }),
        "nanoseconds" => (debezium(Kind::Int64, "time.NanoTime"), |micros| {
            micros.checked_mul(1000).map(Value::Int)
        }),
        _ => (debezium(Kind::Int64, "time.MicroTime"), |micros| {
            Some(Value::Int(micros))
        }),
    };
    let schema = match config.text("types.mode") {
        "exact" if schema.kind == Kind::Int64 => schema.with_parameter(POSTGRES_TYPE, "INTERVAL"),
        _ => schema,
    };
    Mapping::of(schema, move |cell, loss| {
        let value = form(match cell {
            Cell::Int(micros) => micros,
            _ => parse_clock(cell.text()?)?,
        });
        *loss = value.is_none().then_some(Loss::Range);
        Some(value.unwrap_or_default())
    })
}

/// `form` gets a date of the calendar, and returns `None` if the field can't hold it. Any other date becomes its text.
fn dated(
    config: &Config,
    schema: Schema,
    form: impl Fn(Civil) -> Option<Value> + 'static,
) -> Mapping {
    let is_adjusted = config.boolean("enable.time.adjuster");
    let has_clock = !schema.name.as_ref().is_some_and(|it| it.ends_with("Date"));
    Mapping::of(schema, move |cell, loss| {
        let mut civil = match cell {
            Cell::Civil(civil) => civil,
            _ => Civil::parse(cell.text()?)?,
        };
        if civil.in_calendar().is_none() {
            *loss = Some(Loss::NoDate);
            return Some(Value::String(match has_clock {
                true => with_clock(civil.date_text() + " ", civil.micros, 0),
                false => civil.date_text(),
            }));
        }
        if let (true, [year @ 0..100, ..]) = (is_adjusted, &mut civil.date) {
            *year += if *year < 70 { 2000 } else { 1900 };
            *loss = Some(Loss::Century);
        }
        Some(form(civil).unwrap_or_else(|| {
            *loss = Some(Loss::Range);
            Value::Null
        }))
    })
}

impl Civil {
    pub const EPOCH: Self = Self {
        date: [1970, 1, 1],
        micros: 0,
    };

    /// A `TIMESTAMP` of 0 is `0000-00-00`.
    pub fn of_timestamp(unix_micros: i64) -> Option<Self> {
        if unix_micros == 0 {
            return Some(Self::default());
        }
        let utc = Offset::UTC.to_datetime(Timestamp::from_microsecond(unix_micros).ok()?);
        Some(Self {
            date: [utc.year().into(), utc.month().into(), utc.day().into()],
            micros: unix_micros % DAY,
        })
    }

    /// Reads `2024-02-29`, with or without a time.
    fn parse(text: &str) -> Option<Self> {
        if text == "0" {
            return Some(Self::default());
        }
        let (date, time) = text.split_once([' ', 'T']).unwrap_or((text, "0:0"));
        Some(Self {
            date: fields(date, b'-')?,
            micros: parse_clock(time)?,
        })
    }

    fn in_calendar(self) -> Option<Date> {
        let [year, month, day] = self.date;
        Date::new(
            year.try_into().ok()?,
            month.try_into().ok()?,
            day.try_into().ok()?,
        )
        .ok()
    }

    fn unix_micros(self) -> i64 {
        let [year, month, day] = self.date;
        epoch_days(year, month, day) * DAY + self.micros
    }

    pub fn date_text(self) -> String {
        let mut text = String::with_capacity("2024-02-29T12:34:56.789012Z".len());
        for (number, (before, digits)) in self.date.into_iter().zip([("", 4), ("-", 2), ("-", 2)]) {
            push_number(&mut text, before, number, digits);
        }
        text
    }

    fn iso(self, digits: u32) -> Value {
        Value::String(with_clock(self.date_text() + "T", self.micros, digits) + "Z")
    }
}

/// In microseconds.
pub fn clock([hours, minutes, seconds]: [i64; 3]) -> i64 {
    ((hours * 60 + minutes) * 60 + seconds) * SECOND
}

/// Appends a time such as `12:34:56.70`. Its fraction has at least `digits` digits.
pub fn with_clock(mut text: String, micros: i64, digits: u32) -> String {
    let (seconds, mut fraction) = (micros.abs() / SECOND, micros.abs() % SECOND);
    push_number(
        &mut text,
        if micros < 0 { "-" } else { "" },
        seconds / 3600,
        2,
    );
    push_number(&mut text, ":", seconds / 60 % 60, 2);
    push_number(&mut text, ":", seconds % 60, 2);
    let mut shown = 6;
    while shown > digits as usize && fraction % 10 == 0 {
        (shown, fraction) = (shown - 1, fraction / 10);
    }
    if shown > 0 {
        push_number(&mut text, ".", fraction, shown);
    }
    text
}

fn push_number(text: &mut String, before: &str, number: i64, digits: usize) {
    let mut buffer = itoa::Buffer::new();
    let number = buffer.format(number);
    text.extend([
        before,
        &"000000"[..digits.saturating_sub(number.len())],
        number,
    ]);
}

/// Reads `12:34` or `-838:59:59.5`.
fn parse_clock(text: &str) -> Option<i64> {
    let (sign, text) = text.strip_prefix('-').map_or((1, text), |text| (-1, text));
    let (whole, fraction) = text.split_once('.').unwrap_or((text, "0"));
    let missing_digits = 6_usize.checked_sub(fraction.len())? as u32;
    Some(
        sign * (clock(fields(whole, b':')?)
            + fraction.parse::<i64>().ok()? * 10_i64.pow(missing_digits)),
    )
}

/// Reads two or three numbers of up to four digits.
fn fields(text: &str, separator: u8) -> Option<[i64; 3]> {
    let (mut numbers, mut at) = ([0; 3], 0);
    for byte in text.bytes() {
        match (byte, numbers.get_mut(at)?) {
            (b'0'..=b'9', number @ ..1000) => *number = *number * 10 + i64::from(byte - b'0'),
            _ if byte == separator => at += 1,
            _ => return None,
        }
    }
    (at > 0).then_some(numbers)
}
