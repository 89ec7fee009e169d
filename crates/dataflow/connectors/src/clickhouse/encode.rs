//! Writes values in the format `RowBinary`. No I/O.
//!
//! Invariant: a value is written exactly, or refused. ClickHouse's parsers would store 300 as 44 in a `UInt8`, without an error.

use std::net::{IpAddr, Ipv4Addr};
use std::ops::RangeInclusive;

use mainstem_plugin::{BadRecord, Kind as Physical, Value};
use mainstem_sinks::DatabaseValue;

use super::kind::Kind;
use crate::columns::{LogicalType, TimeWarning, Typed, Unit, scalars};

const DAY_SECONDS: i128 = 86_400;
/// The days from 1900 to 2299, and from the year 1 to 9999.
const DAYS: RangeInclusive<i128> = -25_567..=120_529;
const MORE_DAYS: RangeInclusive<i128> = -719_162..=2_932_896;

pub(super) struct Encoder {
    /// True if the server's `Date32` and `DateTime64` have all years of four digits.
    pub(super) has_all_years: bool,
    /// Set when a NULL has become an empty array, map or tuple.
    pub(super) has_emptied: bool,
}

impl Encoder {
    pub(super) fn write(
        &mut self,
        kind: &Kind,
        typed: Typed<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), BadRecord> {
        let is_null = typed.value.is_null();
        match (kind, typed.value) {
            (Kind::Nullable(of), _) => {
                out.push(is_null.into());
                return if is_null {
                    Ok(())
                } else {
                    self.write(of, typed, out)
                };
            }
            (Kind::Array(of), Value::Array(_) | Value::Null) => {
                length(typed.items().count(), out);
                typed
                    .items()
                    .try_for_each(|item| self.write(of, item, out))?;
            }
            (Kind::Map(..), Value::Null) => length(0, out),
            (Kind::Map(key, of), Value::Map(entries)) if typed.has_fields() => {
                let schemas = match typed.schema.map(|it| &it.kind) {
                    Some(Physical::Map(key, value)) => [Some(&**key), Some(&**value)],
                    _ => [None; 2],
                };
                length(entries.len(), out);
                for (name, value) in entries {
                    let typed = |schema, value| Typed { schema, value };
                    self.write(key, typed(schemas[0], name), out)?;
                    self.write(of, typed(schemas[1], value), out)?;
                }
            }
            (Kind::Tuple(elements), Value::Array(items)) if items.len() == elements.len() => {
                let mut pairs = elements.iter().zip(typed.items());
                pairs.try_for_each(|((_, of), item)| self.write(of, item, out))?;
            }
            (Kind::Tuple(elements), _) if is_null || typed.has_fields() => {
                let is_known = |name: &str| elements.iter().any(|it| it.0 == name);
                if let Some((name, _)) = typed
                    .fields()
                    .find(|(name, it)| !it.value.is_null() && !is_known(name))
                {
                    return Err(BadRecord::new(format!("its tuple has no element {name:?}")));
                }
                for (name, of) in elements {
                    self.write(of, typed.field(name).unwrap_or(Typed::NULL), out)?;
                }
            }
            (_, Value::Null) => {
                return Err(BadRecord::new(
                    "it isn't Nullable and has no DEFAULT, so NULL would become 0 or an empty text",
                ));
            }
            _ => {
                let cell = meaning(kind, typed).cell(typed)?;
                let refusal = || {
                    BadRecord::new(format!(
                        "it can't hold {:.60} unchanged; convert the value, or widen the column",
                        format!("{:?}", cell.to_string())
                    ))
                };
                self.scalar(kind, typed, cell.clone(), out)
                    .ok_or_else(refusal)?;
            }
        }
        self.has_emptied |= is_null;
        Ok(())
    }

    fn scalar(
        &self,
        kind: &Kind,
        typed: Typed<'_>,
        cell: DatabaseValue<'_>,
        out: &mut Vec<u8>,
    ) -> Option<()> {
        let days = if self.has_all_years { MORE_DAYS } else { DAYS };
        let (number, bytes) = match kind {
            Kind::Bool => (scalars::boolean(cell)?.into(), 1),
            &Kind::Int { bytes, is_signed } => (integer(cell, bytes, is_signed)?, bytes),
            Kind::Float32 => (scalars::float(cell)?.to_bits().into(), 4),
            Kind::Float64 => (scalars::double(cell)?.to_bits().into(), 8),
            &Kind::Decimal { digits, scale } => {
                let bytes = [(9, 4), (18, 8), (38, 16)]
                    .into_iter()
                    .find(|(most, _)| digits <= *most);
                (
                    scalars::decimal(cell, digits.min(38), scale)?,
                    bytes.map_or(32, |it| it.1),
                )
            }
            Kind::Date => (within(day(cell)?, 0..=65_535)?, 2),
            Kind::Date32 => (within(day(cell)?, days)?, 4),
            Kind::DateTime => (within(ticks(typed, cell, 0)?, 0..=u32::MAX.into())?, 4),
            &Kind::DateTime64(digits) => {
                let ticks = ticks(typed, cell, digits)?;
                within(ticks.div_euclid(DAY_SECONDS * 10_i128.pow(digits)), days)?;
                (i64::try_from(ticks).ok()?.into(), 8)
            }
            Kind::Enum { bytes, values } => {
                let is_meant = |(name, number): &&(String, i16)| {
                    cell == DatabaseValue::from(&**name)
                        || cell == DatabaseValue::Int((*number).into())
                };
                (values.iter().find(is_meant)?.1.into(), *bytes)
            }
            Kind::Ipv4 => (
                scalars::text(cell)?
                    .parse::<Ipv4Addr>()
                    .ok()?
                    .to_bits()
                    .into(),
                4,
            ),
            Kind::Uuid => {
                let uuid = uuid::Uuid::try_parse(&scalars::text(cell)?).ok()?;
                (uuid.as_u128().rotate_left(64).cast_signed(), 16)
            }
            _ => return text(kind, cell, out),
        };
        let sign = if number < 0 { u8::MAX } else { 0 };
        out.extend(
            number
                .to_le_bytes()
                .into_iter()
                .chain(std::iter::repeat(sign))
                .take(bytes),
        );
        Some(())
    }
}

/// A column of numbers gets the physical value of one of Avro's times.
fn meaning(kind: &Kind, typed: Typed<'_>) -> LogicalType {
    let meaning = LogicalType::of(typed.schema);
    match matches!(kind, Kind::Int { .. }) && !meaning.own_types(typed.schema).is_empty() {
        true => LogicalType::Plain,
        false => meaning,
    }
}

fn text(kind: &Kind, cell: DatabaseValue<'_>, out: &mut Vec<u8>) -> Option<()> {
    let spelled;
    let bytes: &[u8] = match &cell {
        DatabaseValue::Bytes(bytes) => bytes,
        DatabaseValue::Text(text) => text.as_bytes(),
        other => {
            spelled = other.to_string();
            spelled.as_bytes()
        }
    };
    match kind {
        Kind::String => length(bytes.len(), out),
        // A shorter text would get zeros at its end.
        Kind::FixedString(length) if bytes.len() == *length => {}
        Kind::Ipv6 => {
            out.extend(match str::from_utf8(bytes).ok()?.parse().ok()? {
                IpAddr::V4(short) => short.to_ipv6_mapped().octets(),
                IpAddr::V6(long) => long.octets(),
            });
            return Some(());
        }
        _ => return None,
    }
    out.extend_from_slice(bytes);
    Some(())
}

fn within(number: i128, range: RangeInclusive<i128>) -> Option<i128> {
    range.contains(&number).then_some(number)
}

fn integer(cell: DatabaseValue<'_>, bytes: usize, is_signed: bool) -> Option<i128> {
    let number = match cell {
        DatabaseValue::Boolean(value) => value.into(),
        DatabaseValue::Int(number) => number.into(),
        // Nobody writes an integer as `12E3`, but codes look like that.
        DatabaseValue::Text(text) if text.contains(['e', 'E']) => return None,
        other => scalars::decimal(other, 38, 0)?,
    };
    let high = number >> (bytes * 8 - usize::from(is_signed)).min(127);
    (high == 0 || (is_signed && high == -1)).then_some(number)
}

fn day(cell: DatabaseValue<'_>) -> Option<i128> {
    scalars::date(cell).map(i128::from)
}

/// The time since 1970, in units with this many digits after the second.
fn ticks(typed: Typed<'_>, cell: DatabaseValue<'_>, digits: u32) -> Option<i128> {
    let nanos = match (LogicalType::of(typed.schema), typed.value, cell) {
        (LogicalType::Timestamp(Unit::Nanos), Value::Int(nanos), _) => (*nanos).into(),
        (meaning, value @ Value::String(text), _)
            if TimeWarning::of_digits(meaning, value).is_some() =>
        {
            scalars::parse_nanos(text)?.into()
        }
        // A bare number counts milliseconds. This one most likely means seconds.
        (.., DatabaseValue::Int(millis)) if TimeWarning::of_millis(millis).is_some() => {
            return None;
        }
        (.., DatabaseValue::Date(days)) => i128::from(days) * DAY_SECONDS * 1_000_000_000,
        (.., cell) => i128::from(scalars::timestamp(cell)?) * 1000,
    };
    let unit = 10_i128.pow(9 - digits);
    (nanos % unit == 0).then_some(nanos / unit)
}

/// A length in LEB128.
pub(super) fn length(mut length: usize, out: &mut Vec<u8>) {
    while length >= 0x80 {
        out.push(length as u8 | 0x80);
        length >>= 7;
    }
    out.push(length as u8);
}

/// The content of an encoded `String`.
pub(super) fn without_length(bytes: &[u8]) -> &[u8] {
    let last = bytes.iter().position(|byte| *byte < 0x80);
    &bytes[last.map_or(0, |last| last + 1)..]
}

/// Reads an integer of at most 8 bytes.
fn number(bytes: &[u8], is_signed: bool) -> i128 {
    let is_negative = is_signed && bytes.last().is_some_and(|last| *last >= 0x80);
    let shift = |high: i128, byte: &u8| high << 8 | i128::from(*byte);
    bytes.iter().rfold(-i128::from(is_negative), shift)
}

/// The time of a cell since 1970. `None` for another type.
pub(super) fn nanoseconds(kind: &Kind, bytes: &[u8]) -> Option<i128> {
    let (unit, is_signed) = match kind {
        Kind::Date | Kind::Date32 => (DAY_SECONDS * 1_000_000_000, *kind == Kind::Date32),
        Kind::DateTime => (1_000_000_000, false),
        Kind::DateTime64(digits) => (10_i128.pow(9 - digits), true),
        _ => return None,
    };
    (bytes.len() <= 8).then(|| number(bytes, is_signed) * unit)
}

/// A cell as people can read it, for the keys of `reconcile`. `None` for NULL.
pub(super) fn show(kind: &Kind, bytes: &[u8]) -> Option<String> {
    let time = nanoseconds(kind, bytes).and_then(|it| {
        let (seconds, rest) = (it / 1_000_000_000, it % 1_000_000_000);
        jiff::Timestamp::new(seconds.try_into().ok()?, rest.try_into().ok()?).ok()
    });
    Some(match (kind, bytes, time) {
        (Kind::Nullable(_), [1], _) => return None,
        (Kind::Nullable(of), [_, rest @ ..], _) => return show(of, rest),
        (
            &Kind::Int {
                bytes: ..=8,
                is_signed,
            },
            ..,
        ) => number(bytes, is_signed).to_string(),
        (Kind::String, ..) => {
            str::from_utf8(without_length(bytes)).map_or_else(|_| hex(bytes), str::to_owned)
        }
        (Kind::Date | Kind::Date32, _, Some(time)) => time.strftime("%Y-%m-%d").to_string(),
        (.., Some(time)) => time.to_string(),
        (Kind::Uuid, ..) => match bytes.try_into().map(u128::from_le_bytes) {
            Ok(bits) => uuid::Uuid::from_u128(bits.rotate_right(64)).to_string(),
            Err(_) => hex(bytes),
        },
        _ => hex(bytes),
    })
}

fn hex(bytes: &[u8]) -> String {
    DatabaseValue::Bytes(bytes.into()).to_string()
}
