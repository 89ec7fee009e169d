//! Writes and reads [compact change events](mainstem_schema::compact). Their decimals and times are readable without a schema.

use mainstem_plugin::{Field, Kind, Schema, Value};
use mainstem_rows::limits::DAY;
use mainstem_rows::scalar::calendar::{INFINITE_TIME, far_timestamp, iso_date};
use mainstem_rows::scalar::interval::{clock_text, interval};
use mainstem_rows::scalar::timestamp;
use mainstem_schema::ConnectType;
use mainstem_schema::avro::TimeUnit;
use mainstem_schema::compact::{SOURCE, START, abbreviated};
use mainstem_stdx::text::hex;
use md5::{Digest, Md5};

use super::error::JsonError;
use super::read::{Reader, list};
use super::scanner::Scanner;
use super::schema;
use super::write::{DecimalFormat, Writer, join, write_string};
use crate::{decimal, unfit};

type Result<T = ()> = std::result::Result<T, JsonError>;

/// Debezium's numbers for `-infinity` and `infinity`.
pub const INFINITE_DAYS: [i64; 2] = [-2_147_472_691, 2_146_033_979];
pub const INFINITE_MILLIS: [i64; 2] = [-9_223_372_036_832_400_000, 9_223_372_036_825_200_000];
pub const INFINITE_MICROS: [i64; 2] = [i64::MIN, i64::MAX];

const WRITER: Writer = Writer {
    decimals: DecimalFormat::Base64,
    replaces_null: false,
    writes_unfit: true,
};

pub(super) fn is_event(schema: &Schema) -> bool {
    schema
        .name
        .as_ref()
        .is_some_and(|it| it.ends_with(".Envelope"))
        && row_of(schema).is_some()
}

fn row_of(event: &Schema) -> Option<&[Field]> {
    let after = event.fields().iter().find(|it| it.name == "after")?;
    Some(after.schema.fields())
}

/// Without what a migration can change while the values keep their meaning.
fn bare(schema: &Schema) -> Schema {
    let mut parameters = schema.parameters.clone();
    parameters.retain(|it| it.0 != "allowed");
    Schema {
        name: schema.name.clone(),
        parameters,
        ..Schema::new(schema.kind.clone())
    }
}

/// The schema for the envelope of a key. It decides the partition, so a key that is read and written again keeps it.
pub(super) fn key_schema(key: &Schema) -> Result<Vec<u8>> {
    let field = |it: &Field| {
        let is_optional = it.schema.is_optional;
        Field::new(
            &it.name,
            Schema {
                is_optional,
                ..bare(&it.schema)
            },
        )
    };
    let fields = key.fields().iter().map(field).collect();
    let text = schema::print(&Schema::new(Kind::Struct(fields)), WRITER)?;
    Ok(String::from_utf8_lossy(&text)
        .replace(r#","optional":false"#, "")
        .into_bytes())
}

/// The [start](mainstem_schema::compact::start) of the events with this schema.
pub(super) fn start(event: &Schema) -> Result<Vec<u8>> {
    let (mut names, mut types) = (Md5::new(), String::new());
    for field in row_of(event).unwrap_or_default() {
        names.update([field.name.as_bytes(), &[0]].concat());
        let own = schema::print(&bare(&field.schema).optional(), WRITER)?;
        let own = serde_json::from_slice(&own).map_err(|_| JsonError::TooLarge)?;
        types = format!("{types},{}", abbreviated(own));
    }
    Ok(format!("{START}\"{}\"{types}]", hex(&names.finalize()[..4])).into_bytes())
}

/// Appends what follows the start.
pub(super) fn write(event: &Schema, value: &Value, out: &mut Vec<u8>) -> Result {
    for (part, value) in members(event, value)? {
        let is_row = matches!(&*part.name, "before" | "after");
        if !is_row && !matches!(&*part.name, "source" | "op" | "ts_ms") {
            continue;
        }
        out.push(b',');
        write_string(&part.name, out);
        out.push(b':');
        if !matches!(value, Value::Struct(_)) {
            WRITER.value(Some(&part.schema), value, out)?;
            continue;
        }
        let is_kept = |(field, value): &(&Field, &Value)| {
            let is_usual = value.is_null() || value.as_str() == Some("false");
            is_row || (!is_usual && SOURCE.iter().any(|it| it.0 == field.name))
        };
        join(
            b"{}",
            members(&part.schema, value)?.filter(is_kept),
            out,
            |(field, value), out| {
                write_string(&field.name, out);
                out.push(b':');
                write_value(&field.schema, value, out).map_err(|cause| cause.within(&field.name))
            },
        )?;
    }
    out.push(b'}');
    Ok(())
}

fn members<'a>(
    schema: &'a Schema,
    value: &'a Value,
) -> Result<impl Iterator<Item = (&'a Field, &'a Value)>> {
    match value {
        Value::Struct(values) if values.len() == schema.fields().len() => {
            Ok(schema.fields().iter().zip(values))
        }
        _ => Err(JsonError::Mismatch),
    }
}

fn meaning(schema: &Schema) -> Option<ConnectType> {
    ConnectType::named(schema.name.as_deref()?)
}

/// The microseconds of one unit of a time, and its infinities.
fn scale(meaning: ConnectType) -> Option<(i64, [i64; 2])> {
    use ConnectType::{Date, Time, Timestamp};
    match meaning {
        Date => Some((DAY, INFINITE_DAYS)),
        Time(TimeUnit::Millis) | Timestamp(TimeUnit::Millis) => Some((1000, INFINITE_MILLIS)),
        Time(TimeUnit::Micros) | Timestamp(TimeUnit::Micros) => Some((1, INFINITE_MICROS)),
        _ => None,
    }
}

/// `None` for a time beyond the calendar, which stays a number.
fn time_text(meaning: ConnectType, count: i64) -> Option<String> {
    let (unit, ends) = scale(meaning)?;
    if ends.contains(&count) {
        return Some(if count < 0 { "-infinity" } else { "infinity" }.to_owned());
    }
    let micros = count
        .checked_mul(unit)
        .filter(|it| it.unsigned_abs() < (INFINITE_TIME - DAY).unsigned_abs())?;
    let (day, clock) = (micros.div_euclid(DAY), micros.rem_euclid(DAY));
    Some(match meaning {
        ConnectType::Date => iso_date(day, ""),
        ConnectType::Time(_) => clock_text(micros),
        _ => iso_date(day, &format!("T{}", clock_text(clock))),
    })
}

fn time_count(meaning: ConnectType, text: &str) -> Option<i64> {
    let (unit, [least, most]) = scale(meaning)?;
    let instant = |text: &str| far_timestamp(text).or_else(|| timestamp(text));
    let micros = match (text, meaning) {
        ("-infinity", _) => return Some(least),
        ("infinity", _) => return Some(most),
        (_, ConnectType::Date) => instant(&format!("{text}T00:00:00"))?,
        (_, ConnectType::Time(_)) => interval(text)?.nanoseconds / 1000,
        _ => instant(text)?,
    };
    // Only the words above stand for an infinity.
    (micros % unit == 0 && micros.abs() < INFINITE_TIME).then_some(micros / unit)
}

fn write_value(schema: &Schema, value: &Value, out: &mut Vec<u8>) -> Result {
    let number = match (meaning(schema), value, &schema.kind) {
        (_, Value::Array(all), Kind::Array(items)) => {
            return join(b"[]", all, out, |item, out| write_value(items, item, out));
        }
        (Some(meaning), Value::Int(count), _) if let Some(text) = time_text(meaning, *count) => {
            write_string(&text, out);
            return Ok(());
        }
        (Some(ConnectType::Decimal), Value::Bytes(bytes), _) => {
            decimal::scale_of(schema).map(|it| (bytes, it))
        }
        (Some(ConnectType::VariableDecimal), Value::Struct(parts), _) => match &parts[..] {
            [Value::Int(scale), Value::Bytes(bytes)] => {
                i32::try_from(*scale).ok().map(|it| (bytes, it))
            }
            _ => None,
        },
        _ => None,
    };
    match number {
        Some((bytes, scale)) => out.extend(decimal::to_text(bytes, scale).bytes()),
        None => WRITER.value(Some(schema), value, out)?,
    }
    Ok(())
}

/// Reads an event, or any part of it.
pub(super) fn read(reader: Reader, schema: &Schema, json: &mut Scanner) -> Result<Value> {
    match (meaning(schema), json.peek(), &schema.kind) {
        (Some(meaning), Some(b'"'), Kind::Int32 | Kind::Int64) => {
            let text = json.string()?;
            let count = time_count(meaning, &text).map(Value::Int);
            let unfit = || unfit::is_allowed(schema).then(|| Value::String(text.into()));
            count.or_else(unfit).ok_or_else(|| json.expected("a time"))
        }
        (_, Some(b'"'), _) if unfit::is_allowed(schema) => Ok(Value::String(json.string()?.into())),
        (Some(ConnectType::VariableDecimal), Some(b'-' | b'0'..=b'9'), _) => {
            json.number("a decimal", |text| {
                let scale = i32::try_from(text.split_once('.').map_or(0, |it| it.1.len())).ok()?;
                let bytes = decimal::parse(text, scale)?;
                Some(Value::Struct(vec![
                    Value::Int(scale.into()),
                    Value::Bytes(bytes),
                ]))
            })
        }
        (_, Some(b'['), Kind::Array(items)) => {
            list(json, |json| read(reader, items, json)).map(Value::Array)
        }
        (_, Some(b'{'), Kind::Struct(fields)) => {
            reader.fields(fields, json, |schema, json| read(reader, schema, json))
        }
        _ => reader.value(schema, json),
    }
}
