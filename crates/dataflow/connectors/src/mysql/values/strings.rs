//! Text, labels, bytes, and the types that the server stores as bytes.

use std::net::{Ipv4Addr, Ipv6Addr};

use mainstem_plugin::{Config, Kind, Schema, Value};
use uuid::Uuid;

use super::charset::Charset;
use super::{Cell, Mapping};
use crate::cdc::forms::{binary_mode, debezium, geometry_schema, point_schema};
use crate::mysql::ddl::{ColumnDef, Family};

pub fn text(column: &ColumnDef) -> Mapping {
    let charset = column.charset.as_deref().and_then(Charset::named);
    printed(Schema::new(Kind::String), move |cell| {
        charset?.decode(cell.bytes()?)
    })
}

pub fn json() -> Mapping {
    printed(debezium(Kind::String, "data.Json"), |_| None)
}

/// Labels count from 1. The server stores 0 for an invalid one, and prints it as empty.
pub fn enumeration(column: &ColumnDef) -> Mapping {
    let labels = [&[String::new()], column.labels.as_slice()].concat();
    printed(labelled(column, "data.Enum"), move |cell| {
        labels.get(usize::try_from(cell.int()?).ok()?).cloned()
    })
}

pub fn set(column: &ColumnDef) -> Mapping {
    let labels = column.labels.clone();
    printed(labelled(column, "data.EnumSet"), move |cell| {
        let (mut bits, mut text) = (cell.int()?.cast_unsigned(), String::new());
        while bits != 0 {
            text.extend([
                if text.is_empty() { "" } else { "," },
                labels.get(bits.trailing_zeros() as usize)?.as_str(),
            ]);
            bits &= bits - 1;
        }
        Some(text)
    })
}

pub fn bytes(config: &Config, column: &ColumnDef) -> Mapping {
    let (kind, encode) = binary_mode(config);
    let size = column
        .length
        .filter(|_| column.family == Family::Char)
        .map_or(0, |size| size.min(u8::MAX.into()));
    Mapping::of(Schema::new(kind), move |cell, _| {
        padded(cell, size as usize).map(encode)
    })
}

pub fn uuid() -> Mapping {
    printed(debezium(Kind::String, "data.Uuid"), |cell| {
        Some(Uuid::from_bytes(array(cell)?).to_string())
    })
}

pub fn inet4() -> Mapping {
    printed(Schema::new(Kind::String), |cell| {
        Some(Ipv4Addr::from(array::<4>(cell)?).to_string())
    })
}

/// MariaDB doesn't always print the form of RFC 5952, and a key must be the same in the snapshot and in the stream.
pub fn inet6() -> Mapping {
    Mapping::of(Schema::new(Kind::String), |cell, _| {
        let address: Ipv6Addr = match cell {
            Cell::Text(text) => text.parse().ok()?,
            _ => array::<16>(cell)?.into(),
        };
        Some(Value::String(address.to_string()))
    })
}

/// The server stores an SRID, and then little-endian well-known binary.
pub fn geometry(is_point: bool) -> Mapping {
    let schema = if is_point {
        point_schema()
    } else {
        geometry_schema().optional()
    };
    Mapping::of(schema, move |cell, _| {
        let bytes = cell.bytes()?;
        // Old rows are empty after `ADD COLUMN ... NOT NULL`.
        let Some((srid, wkb)) = bytes.split_first_chunk() else {
            return bytes.is_empty().then_some(Value::Null);
        };
        let srid = match i32::from_le_bytes(*srid) {
            0 => Value::Null,
            srid => Value::Int(srid.into()),
        };
        let coordinate = |at: usize| {
            Some(Value::Float(f64::from_le_bytes(
                *wkb.get(at..)?.first_chunk()?,
            )))
        };
        Some(Value::Struct(match is_point {
            true => vec![
                coordinate(5)?,
                coordinate(13)?,
                Value::Bytes(wkb.to_vec()),
                srid,
            ],
            false => vec![Value::Bytes(wkb.to_vec()), srid, Value::Null],
        }))
    })
}

pub fn vector() -> Mapping {
    let schema = debezium(
        Kind::Array(Schema::new(Kind::Float32).into()),
        "data.FloatVector",
    );
    Mapping::of(schema, |cell, _| {
        let item = |item: &[u8]| {
            Some(Value::Float(
                f32::from_le_bytes(item.try_into().ok()?).into(),
            ))
        };
        cell.bytes()?
            .chunks(4)
            .map(item)
            .collect::<Option<_>>()
            .map(Value::Array)
    })
}

/// A type whose value is the server's text. `print` makes it from the stored form.
fn printed(schema: Schema, print: impl Fn(Cell) -> Option<String> + 'static) -> Mapping {
    Mapping::of(schema, move |cell, _| match cell {
        Cell::Text(text) => Some(Value::String(text)),
        _ => print(cell).map(Value::String),
    })
}

fn labelled(column: &ColumnDef, name: &str) -> Schema {
    let labels = column
        .labels
        .iter()
        .map(|label| label.replace('\\', r"\\").replace(',', r"\,"));
    debezium(Kind::String, name).with_parameter("allowed", Vec::from_iter(labels).join(","))
}

/// The binlog drops the trailing zeros of a value with a fixed size.
fn padded(cell: Cell, size: usize) -> Option<Vec<u8>> {
    let mut bytes = cell.bytes()?.into_owned();
    bytes.resize(size.max(bytes.len()), 0);
    Some(bytes)
}

fn array<const N: usize>(cell: Cell) -> Option<[u8; N]> {
    padded(cell, N)?.try_into().ok()
}
