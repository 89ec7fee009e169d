//! Confluent's `AvroConverter`.
//!
//! Each direction translates the schema once and builds a [`Plan`] along with it. A record then
//! goes straight between bytes and Connect's values, without lookups by name.

mod from_connect;
mod plan;
#[cfg(test)]
mod tests;
mod to_connect;

use std::sync::Arc;

use mainstem_plugin::OptionType::{Boolean, Choice};
use mainstem_plugin::{BadRecord, Config, Converter, Datum, OptionDef, Plugin, Schema, Value};
use mainstem_schema::{SchemaType, avro};

use crate::registry::{Derived, Format, RegistryConverter, SHARED_OPTIONS, with_shared_options};
use plan::Plan;

pub(crate) const PLUGIN: Plugin<dyn Converter> = Plugin {
    class: "io.confluent.connect.avro.AvroConverter",
    summary: "Avro, with schemas in a schema registry.",
    has_parts: false,
    options: &OPTIONS,
    new: |config, part| RegistryConverter::boxed(Avro::new(config), config, part),
};

#[rustfmt::skip]
const OPTIONS: [OptionDef; SHARED_OPTIONS + 8] = with_shared_options(&[
    OptionDef::new("connect.meta.data", Boolean, "true", "Keeps Connect's names, versions and parameters in properties such as `connect.name`."),
    OptionDef::new("enhanced.avro.schema.support", Boolean, "false", "Writes enums as enums instead of strings, and keeps the namespace in the field names of a union."),
    OptionDef::new("scrub.invalid.names", Boolean, "false", "Replaces the characters that Avro doesn't allow in names."),
    OptionDef::new("ignore.default.for.nullables", Boolean, "true", "Keeps a null instead of writing the field's default."),
    OptionDef::new("allow.optional.map.keys", Boolean, "false", "Writes a map with optional string keys as an Avro map instead of an array of entries."),
    OptionDef::new("discard.type.doc.default", Choice(&["false"]), "false", "Docs and enum defaults always become parameters."),
    OptionDef::new("flatten.singleton.unions", Choice(&["false"]), "false", "A union with one branch is always a struct."),
    OptionDef::new("generalized.sum.type.support", Choice(&["false"]), "false", "Enums and unions always get Avro's own parameters."),
]);

/// Names of types that only one of the two models has.
const UNION: &str = "io.confluent.connect.avro.Union";
const UNNAMED: &str = "io.confluent.connect.avro.ConnectDefault";
const MAP_ENTRY: &str = "io.confluent.connect.avro.MapEntry";

/// Parameters in Connect schemas that record their Avro origin.
const ENUM: &str = "io.confluent.connect.avro.Enum";
const ENUM_DOC: &str = "io.confluent.connect.avro.enum.doc";
const ENUM_DEFAULT: &str = "io.confluent.connect.avro.enum.default";
const RECORD_DOC: &str = "io.confluent.connect.avro.record.doc";
const FIELD_DOC: &str = "io.confluent.connect.avro.field.doc";
const FIELD_DEFAULT: &str = "io.confluent.connect.avro.field.default";
const FIXED_SIZE: &str = "connect.fixed.size";
const PRECISION: &str = "connect.decimal.precision";

/// The parameter for a logical type of Avro that Connect lacks, such as `timestamp-micros`. The value keeps its physical form.
pub const LOGICAL_TYPE: &str = "logicalType";

/// Avro requires a precision, and Connect doesn't.
const DEFAULT_PRECISION: i64 = 64;

/// Encodes values for Avro files, without a registry.
pub struct AvroEncoder(Derived<Plan>);

impl AvroEncoder {
    /// The rows of a file are never null, so the top level is never a union with null.
    pub fn new(schema: &Schema) -> Result<Self, BadRecord> {
        let format = Avro {
            keeps_metadata: true,
            is_enhanced: true,
            scrubs_names: true,
            replaces_null: false,
            allows_optional_keys: false,
            has_strict_decimals: true,
        };
        format
            .derive(&Schema {
                is_optional: false,
                ..schema.clone()
            })
            .map(Self)
    }

    pub fn schema_text(&self) -> &str {
        &self.0.text
    }

    /// After an error, the caller removes what was appended.
    pub fn encode(&self, value: &Value, out: &mut Vec<u8>) -> Result<(), BadRecord> {
        self.0.writer.write(value, out).map_err(BadRecord::new)
    }
}

/// Decodes values as the converter does by default, without a registry.
pub struct AvroDecoder(Arc<Schema>, Plan);

impl AvroDecoder {
    pub fn new(schema: &avro::Schema) -> Result<Self, BadRecord> {
        let defaults =
            Config::of(&OPTIONS, &[("schema.registry.url", "")]).expect("the defaults are valid");
        let (schema, plan) =
            to_connect::translate(&Avro::new(&defaults), schema).map_err(BadRecord::new)?;
        Ok(Self(schema.into(), plan))
    }

    pub fn decode(&self, bytes: &[u8]) -> Result<Datum, BadRecord> {
        Ok(Datum::new(
            self.0.clone(),
            self.1.read_all(bytes).map_err(BadRecord::new)?,
        ))
    }
}

struct Avro {
    keeps_metadata: bool,
    is_enhanced: bool,
    scrubs_names: bool,
    replaces_null: bool,
    allows_optional_keys: bool,
    /// Avro wants a scale between 0 and the precision. Confluent's converter ignores that, but readers of files don't.
    has_strict_decimals: bool,
}

impl Avro {
    fn new(config: &Config) -> Self {
        Self {
            keeps_metadata: config.boolean("connect.meta.data"),
            is_enhanced: config.boolean("enhanced.avro.schema.support"),
            scrubs_names: config.boolean("scrub.invalid.names"),
            replaces_null: !config.boolean("ignore.default.for.nullables"),
            allows_optional_keys: config.boolean("allow.optional.map.keys"),
            has_strict_decimals: false,
        }
    }

    fn derive(&self, schema: &Schema) -> Result<Derived<Plan>, BadRecord> {
        let (json, plan) = from_connect::translate(self, schema).map_err(BadRecord::new)?;
        let parsed = avro::Schema::parse(&json.to_string(), &[])
            .map_err(|cause| BadRecord::new(format!("the schema has no Avro form: {cause}")))?;
        let root = parsed.nullable(parsed.root()).unwrap_or(parsed.root());
        Ok(Derived {
            text: parsed.canonical().to_owned(),
            record_name: parsed[root]
                .kind
                .named()
                .map(|named| named.full_name.clone()),
            writer: plan,
        })
    }
}

// Bytes at the top level have no length: see `avro::Schema::is_raw_bytes`.
impl Format for Avro {
    const TYPE: SchemaType = SchemaType::Avro;
    type Writer = Plan;
    type Reader = (Arc<Schema>, Plan);

    fn writer(&self, schema: &Arc<Schema>) -> Result<Derived<Plan>, BadRecord> {
        self.derive(schema)
    }

    fn write(&self, plan: &Plan, value: &Value, out: &mut Vec<u8>) -> Result<(), BadRecord> {
        match (plan, value) {
            (Plan::Bytes, Value::Bytes(bytes)) => out.extend_from_slice(bytes),
            _ => plan.write(value, out).map_err(BadRecord::new)?,
        }
        Ok(())
    }

    fn reader(&self, schema: Arc<mainstem_schema::Schema>) -> Result<Self::Reader, BadRecord> {
        let mainstem_schema::Schema::Avro(schema) = &*schema else {
            unreachable!("the converter checks the schema type");
        };
        let (schema, plan) = to_connect::translate(self, schema).map_err(BadRecord::new)?;
        Ok((Arc::new(schema), plan))
    }

    fn read(&self, (schema, plan): &mut Self::Reader, payload: &[u8]) -> Result<Datum, BadRecord> {
        let value = match plan {
            Plan::Bytes => Value::Bytes(payload.to_vec()),
            _ => plan.read_all(payload).map_err(BadRecord::new)?,
        };
        Ok(Datum::new(Arc::clone(schema), value))
    }
}
