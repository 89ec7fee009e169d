//! PostgreSQL's built-in geometric types. Shapes become well-known binary (WKB). In Debezium, all but `point` are always optional.

use mainstem_plugin::{Field, Kind, Value};

use super::Mapping;
use crate::cdc::envelope::required;
use crate::cdc::forms::{geometry_schema, point_schema, shape_schema};

const POINT: u32 = 1;
const LINE_STRING: u32 = 2;
const POLYGON: u32 = 3;

pub fn mapping(name: &str) -> Option<Mapping> {
    Some(match name {
        "point" => Mapping::of(point_schema(), "0,0", |text| {
            Some(point(numbers(text)?.try_into().ok()?))
        }),
        "circle" => {
            let fields = vec![Field::new("center", point_schema()), float("radius")];
            Mapping::of(shape_schema("Circle", fields).optional(), "0,0,0", |text| {
                let [x, y, radius] = numbers(text)?.try_into().ok()?;
                Some(Value::Struct(vec![point([x, y]), Value::Float(radius)]))
            })
        }
        "line" => Mapping::of(
            shape_schema("Line", ["a", "b", "c"].map(float).into()).optional(),
            "0,1,0",
            |text| {
                let factors: [f64; 3] = numbers(text)?.try_into().ok()?;
                Some(Value::Struct(factors.map(Value::Float).into()))
            },
        ),
        "box" => shape("box", "0,0,1,1", |corners| {
            let [x1, y1, x2, y2] = corners.try_into().ok()?;
            polygon(vec![x1, y1, x1, y2, x2, y2, x2, y1, x1, y1])
        }),
        "lseg" => shape("lseg", "0,0,1,0", line_string),
        "path" => shape("path", "0,0,1,0", line_string),
        "polygon" => shape("polygon", "0,0,1,0,0,1", polygon),
        _ => return None,
    })
}

fn shape(name: &'static str, zero: &str, encode: fn(Vec<f64>) -> Option<Value>) -> Mapping {
    Mapping::of(geometry_schema().optional(), zero, move |text| {
        let mut extensions = vec![("type".into(), name.into())];
        match (name, text.chars().next()?) {
            ("path", '(') => extensions.push(("closed".into(), "true".into())),
            ("path", '[') => extensions.push(("closed".into(), "false".into())),
            _ => {}
        }
        Some(Value::Struct(vec![
            encode(numbers(text)?)?,
            Value::Null,
            Value::Map(extensions),
        ]))
    })
}

fn float(name: &str) -> Field {
    required(name, Kind::Float64)
}

fn point([x, y]: [f64; 2]) -> Value {
    Value::Struct(vec![
        Value::Float(x),
        Value::Float(y),
        wkb(&[POINT], &[x, y]),
        Value::Null,
    ])
}

fn line_string(coordinates: Vec<f64>) -> Option<Value> {
    Some(wkb(
        &[LINE_STRING, (coordinates.len() / 2).try_into().ok()?],
        &coordinates,
    ))
}

/// One ring, which ends at its first point.
fn polygon(mut coordinates: Vec<f64>) -> Option<Value> {
    let first: [f64; 2] = *coordinates.first_chunk()?;
    if !coordinates.ends_with(&first) {
        coordinates.extend(first);
    }
    Some(wkb(
        &[POLYGON, 1, (coordinates.len() / 2).try_into().ok()?],
        &coordinates,
    ))
}

fn wkb(header: &[u32], coordinates: &[f64]) -> Value {
    const LITTLE_ENDIAN: u8 = 1;
    let mut bytes = vec![LITTLE_ENDIAN];
    bytes.extend(header.iter().flat_map(|word| word.to_le_bytes()));
    bytes.extend(coordinates.iter().flat_map(|number| number.to_le_bytes()));
    Value::Bytes(bytes)
}

fn numbers(text: &str) -> Option<Vec<f64>> {
    text.split(',')
        .map(|part| part.trim_matches(|c| "()[]{}<>".contains(c)).parse().ok())
        .collect()
}
