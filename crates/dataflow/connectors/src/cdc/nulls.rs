//! Finds the converters that can't keep a NULL, so that the status can warn of them.

use mainstem_plugin::{Config, Kind, Schema};

/// The warning for the first NULL in a field, if the converter turns it into a value.
pub fn warning(config: &Config, table: &str, field: &str, schema: &Schema) -> Option<String> {
    let lost = protobuf_null(config, schema)
        .map(|form| format!("in {table}.{field}, Protobuf turned NULL into {form}"));
    let replaced = (schema.default.is_some() && !has_rule_for_nulls(config)).then(|| {
        format!(
            "the converter turns NULL in {table}.{field} into the column's default. To keep NULL, set \
             value.converter.replace.null.with.default=false here and on the sinks; \
             with a registry, value.converter.ignore.default.for.nullables=true"
        )
    });
    lost.into_iter()
        .chain(replaced)
        .reduce(|first, second| format!("{first}\n{second}"))
}

/// Converters replace a null by the default of its field, unless one of these options says otherwise.
fn has_rule_for_nulls(config: &Config) -> bool {
    let options = config.with_prefix("value.converter.");
    ["replace.null.with.default", "ignore.default.for.nullables"]
        .iter()
        .any(|name| options.contains_key(*name))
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
