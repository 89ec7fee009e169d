//! Changes the types of fields. Numbers are narrowed by Java's rules: 300 as an int8 is 44.

use mainstem_plugin::{
    Config, InvalidOption, Kind, OptionDef, OptionType, Part, Plugin, Schema, Transform, Value,
};

use super::edit::{self, Edit};
use super::error::{Result, TransformError};
use super::{Built, REPLACE_NULL, names};
use crate::{decimal, header, java, number};

pub const PLUGIN: Plugin<dyn Transform> = Plugin {
    class: "org.apache.kafka.connect.transforms.Cast",
    summary: "Changes the type of fields, or of the whole key or value.",
    has_parts: true,
    options: &[
        OptionDef::required(
            "spec",
            OptionType::List,
            "Pairs such as `id:int64`, or one type for the key or value. The types are int8, int16, int32, int64, float32, float64, boolean and string.",
        ),
        REPLACE_NULL,
    ],
    new,
};

struct Cast(Schema);

fn new(config: &Config, part: Part) -> Built {
    let (spec, mut edits) = (names(config, "spec")?, Vec::new());
    for item in &spec {
        match item.split_once(':') {
            Some((field, kind)) => edits.push((field.trim().to_owned(), Cast::to(kind)?)),
            None if spec.len() == 1 => return edit::whole(part, Cast::to(item)?),
            None => {
                return Err(InvalidOption::new(
                    "spec",
                    format!("expected FIELD:TYPE, not {item}"),
                ));
            }
        }
    }
    edit::fields(config, part, edits)
}

impl Cast {
    fn to(name: &str) -> Result<Self, InvalidOption> {
        Ok(Self(Schema::new(
            match name.trim().to_lowercase().as_str() {
                "int8" => Kind::Int8,
                "int16" => Kind::Int16,
                "int32" => Kind::Int32,
                "int64" => Kind::Int64,
                "float32" => Kind::Float32,
                "float64" => Kind::Float64,
                "boolean" => Kind::Boolean,
                "string" => Kind::String,
                _ => {
                    let types = "int8, int16, int32, int64, float32, float64, boolean or string";
                    return Err(InvalidOption::new(
                        "spec",
                        format!("expected {types}, not {name}"),
                    ));
                }
            },
        )))
    }

    fn convert(&self, schema: Option<&Schema>, old: &Value) -> Option<Value> {
        if let Some(text) = number::long(schema, old) {
            return match self.0.kind {
                Kind::String => Some(text.into()),
                _ => self.convert(None, &Value::Float(text.parse().ok()?)),
            };
        }
        Some(match (old, &self.0.kind) {
            (Value::Null | Value::Array(_) | Value::Map(_) | Value::Struct(_), _) => return None,
            (_, Kind::String) => Value::String(java::to_literal(schema, old)),
            (Value::String(text), Kind::Boolean) => {
                Value::Boolean(text.eq_ignore_ascii_case("true"))
            }
            (Value::String(text), _) => header::parse(&self.0, text)?,
            (Value::Boolean(truth), _) => self.integer(i64::from(*truth)),
            (&Value::Int(wrapped @ ..0), Kind::Float32 | Kind::Float64) => {
                header::parse(&self.0, &number::widen(schema, wrapped).to_string())?
            }
            (Value::Int(number), _) => self.integer(*number),
            (Value::Float(number), Kind::Float64) => Value::Float(*number),
            (Value::Float(number), Kind::Float32) => Value::Float((*number as f32).into()),
            (Value::Float(number), Kind::Int64) => Value::Int(*number as i64),
            (Value::Float(number), _) => self.integer((*number as i32).into()),
            (Value::Bytes(bytes), kind) => {
                let text = decimal::to_text(bytes, decimal::scale_of(schema?)?);
                match kind {
                    Kind::Float32 | Kind::Float64 => header::parse(&self.0, &text)?,
                    _ => self.integer(text.split('.').next()?.parse::<i128>().ok()? as i64),
                }
            }
        })
    }

    fn integer(&self, number: i64) -> Value {
        match self.0.kind {
            Kind::Boolean => Value::Boolean(number != 0),
            Kind::Int8 => Value::Int((number as i8).into()),
            Kind::Int16 => Value::Int((number as i16).into()),
            Kind::Int32 => Value::Int((number as i32).into()),
            Kind::Float32 => Value::Float((number as f32).into()),
            Kind::Float64 => Value::Float(number as f64),
            _ => Value::Int(number),
        }
    }
}

impl Edit for Cast {
    fn schema(&self, old: &Schema) -> Result<Schema> {
        let mut default = old.default.clone();
        if let Some(default) = &mut default {
            edit::apply(self, Some(old), default)?;
        }
        Ok(Schema {
            is_optional: old.is_optional,
            default,
            ..self.0.clone()
        })
    }

    fn value(&self, schema: Option<&Schema>, old: &Value) -> Result<Value> {
        self.convert(schema, old)
            .ok_or_else(|| TransformError::Cast(self.0.kind.clone()))
    }
}
