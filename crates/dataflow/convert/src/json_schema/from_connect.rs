//! Writes the JSON Schema for a Connect schema.

use mainstem_plugin::{BadRecord, Field, Kind, Schema, logical};
use serde_json::{Map, Value as Json, json};

use super::{
    ANY, ENUM, JsonSchema, ONE_OF, SCALARS, entry_fields, is_named, is_property_name, symbols,
};
use crate::json::DecimalFormat;

type Result<T = Json> = std::result::Result<T, BadRecord>;

pub fn document(options: &JsonSchema, schema: &Schema) -> Result {
    let mut branches = Vec::from_iter(schema.is_optional.then(|| json!({"type": "null"})));
    if is_named(schema, ONE_OF) {
        for (index, field) in schema.fields().iter().enumerate() {
            let branch = Schema {
                is_optional: false,
                ..Schema::clone(&field.schema)
            };
            branches.push(indexed(options, &branch, index)?);
        }
    } else if is_named(schema, ANY) {
        return Ok(json!({}));
    } else if schema.is_optional {
        branches.push(annotated(options, schema)?);
    } else {
        return annotated(options, schema);
    }
    Ok(json!({"oneOf": branches}))
}

fn indexed(options: &JsonSchema, schema: &Schema, index: usize) -> Result {
    let mut json = document(options, schema)?;
    json["connect.index"] = index.into();
    Ok(json)
}

fn annotated(options: &JsonSchema, schema: &Schema) -> Result {
    let mut json = bare(options, schema)?;
    let parameters = schema
        .parameters
        .iter()
        .filter(|(key, _)| !key.starts_with(ENUM));
    let parameters: Map<_, _> = parameters
        .map(|(key, value)| (key.clone(), json!(value)))
        .collect();
    let annotations = [
        ("title", json!(schema.name)),
        ("description", json!(schema.doc)),
        ("connect.version", json!(schema.version)),
        (
            "connect.parameters",
            json!((!parameters.is_empty()).then_some(parameters)),
        ),
    ];
    for (keyword, value) in annotations
        .into_iter()
        .filter(|(_, value)| !value.is_null())
    {
        json[keyword] = value;
    }
    if let Some(default) = &schema.default {
        let mut text = Vec::new();
        options
            .write_value(schema, default, &mut text)
            .map_err(BadRecord::new)?;
        json["default"] = serde_json::from_slice(&text).map_err(BadRecord::new)?;
    }
    Ok(json)
}

fn bare(options: &JsonSchema, schema: &Schema) -> Result {
    Ok(match &schema.kind {
        Kind::Boolean => json!({"type": "boolean"}),
        Kind::String if schema.parameter(ENUM).is_some() => {
            json!({"enum": Vec::from_iter(symbols(schema))})
        }
        Kind::Bytes
            if options.scalars.decimals == DecimalFormat::Numeric
                && is_named(schema, logical::DECIMAL) =>
        {
            json!({"type": "number", "connect.type": "bytes"})
        }
        Kind::Array(item) => json!({"type": "array", "items": document(options, item)?}),
        Kind::Map(key, value) if is_property_name(key) => {
            let values = document(options, value)?;
            json!({"type": "object", "connect.type": "map", "additionalProperties": values})
        }
        Kind::Map(key, value) => {
            let entry = object(options, &entry_fields(key, value))?;
            json!({"type": "array", "connect.type": "map", "items": entry})
        }
        Kind::Struct(fields) => {
            let mut json = object(options, fields)?;
            if !options.leaves_objects_open {
                json["additionalProperties"] = false.into();
            }
            json
        }
        scalar => match SCALARS.iter().find(|(kind, ..)| kind == scalar) {
            Some((_, exact, general)) => json!({"type": general, "connect.type": exact}),
            None => json!({"type": "string"}),
        },
    })
}

fn object(options: &JsonSchema, fields: &[Field]) -> Result {
    let mut json = json!({"type": "object", "properties": {}});
    for (index, field) in fields.iter().enumerate() {
        json["properties"][&field.name] = indexed(options, &field.schema, index)?;
    }
    Ok(json)
}
