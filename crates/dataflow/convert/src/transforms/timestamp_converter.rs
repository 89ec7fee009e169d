//! Converts between the forms of a time. Every conversion goes through milliseconds in UTC.

use jiff::tz::TimeZone;
use mainstem_plugin::{
    Config, InvalidOption, Kind, OptionDef, OptionType, Part, Plugin, Schema, Transform, Value,
    logical,
};

use super::edit::{self, Edit};
use super::error::Result;
use super::error::TransformError::{Expected, TimeOutOfRange};
use super::{Built, REPLACE_NULL, filled};
use crate::java::{self, DAY_MS, DatePattern};

pub const PLUGIN: Plugin<dyn Transform> = Plugin {
    class: "org.apache.kafka.connect.transforms.TimestampConverter",
    summary: "Converts between text, Unix time, and the types Date, Time and Timestamp.",
    has_parts: true,
    options: &[
        OptionDef::optional(
            "field",
            OptionType::String,
            "The field to convert. Without it, the whole key or value is converted.",
        ),
        OptionDef::required(
            "target.type",
            OptionType::Choice(&["string", "unix", "Date", "Time", "Timestamp"]),
            "The form of the result.",
        ),
        OptionDef::optional(
            "format",
            OptionType::String,
            "The date pattern, such as `yyyy-MM-dd HH:mm:ss`.",
        ),
        OptionDef::new(
            "unix.precision",
            OptionType::Choice(&["seconds", "milliseconds", "microseconds", "nanoseconds"]),
            "milliseconds",
            "The unit of Unix time.",
        ),
        REPLACE_NULL,
    ],
    new,
};

struct Conversion {
    target: Target,
    format: Option<DatePattern>,
    units_per_second: i128,
}

enum Target {
    Text(DatePattern),
    Unix,
    Date,
    Time,
    Timestamp,
}

fn new(config: &Config, part: Part) -> Built {
    let format = filled(config, "format")
        .map(|pattern| DatePattern::new(&pattern))
        .transpose();
    let format = format.map_err(|cause| InvalidOption::new("format", cause.to_string()))?;
    let target = match (config.text("target.type"), &format) {
        ("string", Some(format)) => Target::Text(format.clone()),
        ("string", None) => {
            return Err(InvalidOption::new(
                "format",
                "target.type=string needs a format",
            ));
        }
        ("unix", _) => Target::Unix,
        ("Date", _) => Target::Date,
        ("Time", _) => Target::Time,
        _ => Target::Timestamp,
    };
    let units_per_second = match config.text("unix.precision") {
        "seconds" => 1,
        "milliseconds" => 1_000,
        "microseconds" => 1_000_000,
        _ => 1_000_000_000,
    };
    let conversion = Conversion {
        target,
        format,
        units_per_second,
    };
    match filled(config, "field") {
        Some(field) => edit::fields(config, part, vec![(field, conversion)]),
        None => edit::whole(part, conversion),
    }
}

impl Conversion {
    fn millis(&self, schema: Option<&Schema>, old: &Value) -> Result<i64> {
        if let Some(millis) = schema.and_then(|schema| java::to_millis(schema, old.as_int()?)) {
            return Ok(millis);
        }
        match (old, schema.map(|schema| &schema.kind)) {
            (Value::String(text), _) => self
                .format
                .as_ref()
                .and_then(|format| format.parse(text))
                .ok_or(Expected("a valid time that matches the option format")),
            (Value::Int(units), None | Some(Kind::Int64)) => {
                Ok(saturate(i128::from(*units) * 1000 / self.units_per_second))
            }
            _ => Err(Expected(
                "a string, an int64, a Date, a Time or a Timestamp",
            )),
        }
    }
}

impl Edit for Conversion {
    fn schema(&self, old: &Schema) -> Result<Schema> {
        let schema = match self.target {
            Target::Text(_) => Schema::new(Kind::String),
            Target::Unix => Schema::new(Kind::Int64),
            Target::Date => Schema::logical(Kind::Int32, logical::DATE),
            Target::Time => Schema::logical(Kind::Int32, logical::TIME),
            Target::Timestamp => Schema::logical(Kind::Int64, logical::TIMESTAMP),
        };
        Ok(Schema {
            is_optional: old.is_optional,
            ..schema
        })
    }

    fn value(&self, schema: Option<&Schema>, old: &Value) -> Result<Value> {
        let millis = self.millis(schema, old)?;
        Ok(match &self.target {
            Target::Text(format) => Value::String(
                format
                    .format(millis, &TimeZone::UTC)
                    .ok_or(TimeOutOfRange)?,
            ),
            Target::Unix => Value::Int(saturate(i128::from(millis) * self.units_per_second / 1000)),
            Target::Date => {
                let days = i32::try_from(millis.div_euclid(DAY_MS));
                Value::Int(days.map_err(|_| TimeOutOfRange)?.into())
            }
            Target::Time => Value::Int(millis.rem_euclid(DAY_MS)),
            Target::Timestamp => Value::Int(millis),
        })
    }
}

fn saturate(number: i128) -> i64 {
    number.clamp(i64::MIN.into(), i64::MAX.into()) as i64
}
