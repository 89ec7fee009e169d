//! Confluent's `JsonSchemaConverter`: plain JSON after a schema id.
//!
//! Keywords such as `connect.type` record what JSON Schema can't express, so a Connect schema survives unchanged.

mod from_connect;
#[cfg(test)]
mod tests;
mod to_connect;
mod values;

use std::sync::Arc;

use mainstem_plugin::OptionType::{Boolean, Choice};
use mainstem_plugin::{
    BadRecord, Config, Converter, Datum, Field, Kind, OptionDef, Plugin, Schema, Value,
};
use mainstem_schema::SchemaType;

use crate::json::scanner::Scanner;
use crate::json::write::{DecimalFormat, Writer};
use crate::registry::{Derived, Format, RegistryConverter, SHARED_OPTIONS, with_shared_options};

pub const PLUGIN: Plugin<dyn Converter> = Plugin {
    class: "io.confluent.connect.json.JsonSchemaConverter",
    summary: "JSON, with JSON Schemas in a schema registry.",
    has_parts: false,
    options: &OPTIONS,
    new: |config, part| RegistryConverter::boxed(JsonSchema::new(config), config, part),
};

const OPTIONS: [OptionDef; SHARED_OPTIONS + 7] = with_shared_options(&[
    OptionDef::new(
        "decimal.format",
        Choice(&["BASE64", "NUMERIC"]),
        "BASE64",
        "How to write decimals. The converter reads both forms.",
    ),
    OptionDef::new(
        "object.additional.properties",
        Boolean,
        "true",
        "Whether a new schema allows other properties. Set it to false if fields will be added: the registry accepts that only for closed objects.",
    ),
    OptionDef::new(
        "use.optional.for.nonrequired",
        Boolean,
        "false",
        "Reads every property outside `required` as optional. If false, a property with `connect.index` is optional only if it allows null.",
    ),
    OptionDef::new(
        "ignore.default.for.nullables",
        Boolean,
        "true",
        "Keeps a null instead of using the field's default.",
    ),
    OptionDef::new(
        "json.fail.invalid.schema",
        Boolean,
        "false",
        "Checks each record against every keyword of its schema. Types are always checked.",
    ),
    OptionDef::new(
        "generalized.sum.type.support",
        Choice(&["false"]),
        "false",
        "Enums and unions always get this converter's own names.",
    ),
    OptionDef::new(
        "preserve.additional.properties",
        Choice(&["false"]),
        "false",
        "Properties that the schema doesn't list are always dropped.",
    ),
]);

/// The name of a struct that stands for a union. At most one of its fields isn't null.
const ONE_OF: &str = "io.confluent.connect.json.OneOf";
/// The prefix of the parameters that list an enum's symbols.
const ENUM: &str = "io.confluent.connect.json.Enum";
/// The name of a string that holds JSON text. It stands for a value whose type the schema leaves open.
const ANY: &str = "mainstem.json.Any";

/// The Connect types that JSON Schema can't tell apart, with their `connect.type` and `type`.
const SCALARS: [(Kind, &str, &str); 7] = [
    (Kind::Int8, "int8", "integer"),
    (Kind::Int16, "int16", "integer"),
    (Kind::Int32, "int32", "integer"),
    (Kind::Int64, "int64", "integer"),
    (Kind::Float32, "float32", "number"),
    (Kind::Float64, "float64", "number"),
    (Kind::Bytes, "bytes", "string"),
];

struct JsonSchema {
    scalars: Writer,
    leaves_objects_open: bool,
    follows_required: bool,
    validates: bool,
}

struct Schemas {
    connect: Arc<Schema>,
    validator: Option<Arc<mainstem_schema::Schema>>,
}

impl JsonSchema {
    fn new(config: &Config) -> Self {
        let decimals = match config.text("decimal.format") {
            "NUMERIC" => DecimalFormat::Numeric,
            _ => DecimalFormat::Base64,
        };
        Self {
            scalars: Writer {
                decimals,
                replaces_null: !config.boolean("ignore.default.for.nullables"),
                writes_unfit: false,
            },
            leaves_objects_open: config.boolean("object.additional.properties"),
            follows_required: config.boolean("use.optional.for.nonrequired"),
            validates: config.boolean("json.fail.invalid.schema"),
        }
    }
}

impl Format for JsonSchema {
    const TYPE: SchemaType = SchemaType::Json;
    type Writer = Schemas;
    type Reader = Schemas;

    fn writer(&self, schema: &Arc<Schema>) -> Result<Derived<Schemas>, BadRecord> {
        let text = from_connect::document(self, schema)?.to_string();
        let validator = self
            .validates
            .then(|| mainstem_schema::Schema::parse(Self::TYPE, &text, &[]));
        let writer = Schemas {
            // A copy, because the cache evicts an entry only after its key is dropped.
            connect: Arc::new(Schema::clone(schema)),
            validator: validator.transpose().map_err(BadRecord::new)?.map(Arc::new),
        };
        Ok(Derived {
            text,
            record_name: schema.name.clone(),
            writer,
        })
    }

    fn write(&self, schemas: &Schemas, value: &Value, out: &mut Vec<u8>) -> Result<(), BadRecord> {
        let start = out.len();
        self.write_value(&schemas.connect, value, out)
            .map_err(BadRecord::new)?;
        schemas.validate(&out[start..])
    }

    fn reader(&self, schema: Arc<mainstem_schema::Schema>) -> Result<Schemas, BadRecord> {
        let mainstem_schema::Schema::Json(json) = &*schema else {
            unreachable!("the converter checks the schema type");
        };
        Ok(Schemas {
            connect: Arc::new(to_connect::schema(self, json).map_err(BadRecord::new)?),
            validator: self.validates.then_some(schema),
        })
    }

    fn read(&self, schemas: &mut Schemas, payload: &[u8]) -> Result<Datum, BadRecord> {
        schemas.validate(payload)?;
        let value = Scanner::whole(payload, |json| self.read_value(&schemas.connect, json));
        Ok(Datum::new(
            schemas.connect.clone(),
            value.map_err(BadRecord::new)?,
        ))
    }
}

impl Schemas {
    fn validate(&self, payload: &[u8]) -> Result<(), BadRecord> {
        self.validator
            .iter()
            .try_for_each(|schema| schema.validate(payload))
            .map_err(BadRecord::new)
    }
}

fn is_named(schema: &Schema, name: &str) -> bool {
    schema.name.as_deref() == Some(name)
}

/// A map with such keys is an object. Any other map is an array of `{"key":…,"value":…}`.
fn is_property_name(key: &Schema) -> bool {
    matches!(key.kind, Kind::String) && !key.is_optional
}

fn entry_fields(key: &Arc<Schema>, value: &Arc<Schema>) -> [Field; 2] {
    [
        Field::new("key", key.clone()),
        Field::new("value", value.clone()),
    ]
}

fn symbols(schema: &Schema) -> impl Iterator<Item = &str> {
    schema
        .parameters
        .iter()
        .filter_map(|(key, _)| key.strip_prefix(ENUM)?.strip_prefix('.'))
}
