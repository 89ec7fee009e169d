//! Confluent's `ProtobufConverter`.
//!
//! Each direction first translates the schema. A [`Plan`] then pairs the fields of the two schemas,
//! so a record needs no lookup by name.

mod from_connect;
mod plan;
#[cfg(test)]
mod tests;
mod to_connect;

use std::collections::btree_map::{BTreeMap, Entry};
use std::sync::Arc;

use mainstem_plugin::OptionType::{Boolean, Choice};
use mainstem_plugin::{BadRecord, Config, Converter, Datum, OptionDef, Plugin, Schema, Value};
use mainstem_schema::protobuf::model::MessageId;
use mainstem_schema::{SchemaType, protobuf};

use crate::limits::MESSAGE_TYPES_MAX;
use crate::registry::{Derived, Format, RegistryConverter, SHARED_OPTIONS, with_shared_options};
use plan::Plan;

pub const PLUGIN: Plugin<dyn Converter> = Plugin {
    class: "io.confluent.connect.protobuf.ProtobufConverter",
    summary: "Protobuf, with schemas in a schema registry.",
    has_parts: false,
    options: &OPTIONS,
    new: |config, part| RegistryConverter::boxed(Protobuf::new(config), config, part),
};

const OPTIONS: [OptionDef; SHARED_OPTIONS + 13] = with_shared_options(&[
    OptionDef::new(
        "optional.for.nullables",
        Boolean,
        "false",
        "Gives optional fields the label `optional`. Without this or `wrapper.for.nullables`, a null scalar is read back as 0, false or empty.",
    ),
    OptionDef::new(
        "wrapper.for.nullables",
        Boolean,
        "false",
        "Maps optional scalars to wrappers such as `google.protobuf.StringValue`, and back.",
    ),
    OptionDef::new(
        "wrapper.for.raw.primitives",
        Boolean,
        "true",
        "Reads a key or value that is a wrapper as a scalar.",
    ),
    OptionDef::new(
        "enhanced.protobuf.schema.support",
        Boolean,
        "false",
        "Keeps the package in the names of structs and enums.",
    ),
    OptionDef::new(
        "scrub.invalid.names",
        Boolean,
        "false",
        "Replaces the characters that Protobuf doesn't allow in names.",
    ),
    OptionDef::new(
        "int.for.enums",
        Boolean,
        "false",
        "Reads an enum as its number instead of its name.",
    ),
    OptionDef::new(
        "generate.index.for.unions",
        Boolean,
        "true",
        "Appends the index of a oneof to the name of its field, as in `payment_0`.",
    ),
    OptionDef::new(
        "flatten.unions",
        Boolean,
        "false",
        "Reads the members of a oneof as fields of the message.",
    ),
    OptionDef::new(
        "ignore.default.for.nullables",
        Boolean,
        "true",
        "Keeps a null instead of writing the field's default.",
    ),
    OptionDef::optional(
        "time.precision",
        Choice(&["milliseconds", "microseconds", "nanoseconds"]),
        "The unit in which `Timestamp` and `TimeOfDay` are read. Finer digits are dropped. Without this option the unit is milliseconds, and a finer time is a bad record. Confluent doesn't have this option.",
    ),
    OptionDef::new(
        "optional.for.proto2",
        Choice(&["true"]),
        "true",
        "An absent optional field of proto2 is always null.",
    ),
    OptionDef::new(
        "generate.struct.for.nulls",
        Choice(&["false"]),
        "false",
        "An absent message is always null.",
    ),
    OptionDef::new(
        "generalized.sum.type.support",
        Choice(&["false"]),
        "false",
        "Enums and oneofs always get Protobuf's own parameters.",
    ),
]);

/// Parameters and names in Connect schemas that record their Protobuf origin.
const TAG: &str = "io.confluent.connect.protobuf.Tag";
const TYPE: &str = crate::number::PROTOBUF_TYPE;
const ENUM: &str = "io.confluent.connect.protobuf.Enum";
const UNION_PREFIX: &str = "io.confluent.connect.protobuf.Union.";
const PRECISION: &str = "connect.decimal.precision";

/// A key in `confluent.field_meta` for a logical type such as `io.debezium.time.MicroTimestamp`.
/// Confluent's converter drops these names and ignores this key.
const LOGICAL_NAME: &str = "connect.name";

struct Protobuf {
    labels_nullables: bool,
    wraps_nullables: bool,
    unwraps_root: bool,
    keeps_packages: bool,
    scrubs_names: bool,
    numbers_enums: bool,
    numbers_unions: bool,
    flattens_unions: bool,
    replaces_null: bool,
    precision: Precision,
}

/// The unit of the times that are read.
#[derive(Clone, Copy, PartialEq)]
enum Precision {
    /// Refuses finer times.
    WholeMillis,
    Millis,
    Micros,
    Nanos,
}

impl Protobuf {
    fn new(config: &Config) -> Self {
        Self {
            labels_nullables: config.boolean("optional.for.nullables"),
            wraps_nullables: config.boolean("wrapper.for.nullables"),
            unwraps_root: config.boolean("wrapper.for.raw.primitives"),
            keeps_packages: config.boolean("enhanced.protobuf.schema.support"),
            scrubs_names: config.boolean("scrub.invalid.names"),
            numbers_enums: config.boolean("int.for.enums"),
            numbers_unions: config.boolean("generate.index.for.unions"),
            flattens_unions: config.boolean("flatten.unions"),
            replaces_null: !config.boolean("ignore.default.for.nullables"),
            precision: match config.text("time.precision") {
                "milliseconds" => Precision::Millis,
                "microseconds" => Precision::Micros,
                "nanoseconds" => Precision::Nanos,
                _ => Precision::WholeMillis,
            },
        }
    }
}

impl Format for Protobuf {
    const TYPE: SchemaType = SchemaType::Protobuf;
    type Writer = (protobuf::Schema, Plan);
    type Reader = (
        Arc<mainstem_schema::Schema>,
        BTreeMap<MessageId, (Arc<Schema>, Plan)>,
    );

    fn writer(&self, schema: &Arc<Schema>) -> Result<Derived<Self::Writer>, BadRecord> {
        let source = from_connect::source(self, schema).map_err(BadRecord::new)?;
        let file = protobuf::Schema::parse(&source, &[])
            .map_err(|cause| BadRecord::new(format!("the schema has no Protobuf form: {cause}")))?;
        let message = file.first_message().map_err(BadRecord::new)?;
        let plan = Plan::new(self, &file, message, schema).map_err(BadRecord::new)?;
        Ok(Derived {
            text: file.canonical().to_owned(),
            record_name: Some(file[message].full_name.clone()),
            writer: (file, plan),
        })
    }

    fn write(
        &self,
        (file, plan): &Self::Writer,
        value: &Value,
        out: &mut Vec<u8>,
    ) -> Result<(), BadRecord> {
        plan.write(file, value)
            .and_then(|message| file.encode(&message, out))
            .map_err(BadRecord::new)
    }

    fn reader(&self, schema: Arc<mainstem_schema::Schema>) -> Result<Self::Reader, BadRecord> {
        Ok((schema, BTreeMap::new()))
    }

    fn read(&self, (schema, plans): &mut Self::Reader, payload: &[u8]) -> Result<Datum, BadRecord> {
        let mainstem_schema::Schema::Protobuf(file) = &**schema else {
            unreachable!("the converter checks the schema type");
        };
        let (message, value) = file.decode(payload).map_err(BadRecord::new)?;
        if plans.len() > MESSAGE_TYPES_MAX {
            plans.clear();
        }
        let (schema, plan) = match plans.entry(message) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let schema = to_connect::schema(self, file, message).map_err(BadRecord::new)?;
                let plan = Plan::new(self, file, message, &schema).map_err(BadRecord::new)?;
                entry.insert((Arc::new(schema), plan))
            }
        };
        Ok(Datum::new(
            schema.clone(),
            plan.read(file, &value).map_err(BadRecord::new)?,
        ))
    }
}

/// The name of the oneof that a struct stands for.
fn union_name(schema: &Schema) -> Option<&str> {
    schema
        .name
        .as_deref()?
        .strip_prefix(UNION_PREFIX)?
        .rsplit('.')
        .next()
}
