//! Finds the converters that can't keep a NULL, so that the status can warn of them.

use mainstem_plugin::{Config, Kind, Schema};

/// The warning for the first NULL in a field, if the converter turns it into a value.
pub fn warning(config: &Config, table: &str, field: &str, schema: &Schema) -> Option<String> {
    protobuf_null(config, schema)
        .map(|form| format!("in {table}.{field}, Protobuf turned NULL into {form}"))
}

/// `None` unless the converter writes Protobuf, and can't mark a null of this type.
fn protobuf_null(config: &Config, schema: &Schema) -> Option<&'static str> {
    let options = config.with_prefix("value.converter");
    options.get("").filter(|class| class.contains("Protobuf"))?;
    let is_on = |name: &str| {
        options
            .get(name)
            .is_some_and(|value| value.eq_ignore_ascii_case("true"))
    };
    let is_message = schema
        .name
        .as_ref()
        .is_some_and(|name| name.starts_with("org.apache.kafka."));
    match schema.kind {
        Kind::Array(_) | Kind::Map(..) => Some("an empty value. Use Avro or JSON"),
        Kind::Struct(_) => None,
        _ if is_message || is_on(".optional.for.nullables") || is_on(".wrapper.for.nullables") => {
            None
        }
        _ => Some("0, false or an empty value. Set value.converter.optional.for.nullables=true"),
    }
}
