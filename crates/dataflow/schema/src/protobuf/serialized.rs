//! Turns a binary `FileDescriptorProto` into source. Confluent's Python, Go and JavaScript clients register this form.

use prost_reflect::prost_types::uninterpreted_option::NamePart;
use prost_reflect::prost_types::{FileDescriptorProto, UninterpretedOption};
use prost_reflect::{DescriptorPool, DynamicMessage, Kind, ReflectMessage, Value};

use super::text;
use crate::SchemaError;

/// `pool` supplies the definitions of custom options. Options without a definition are dropped.
pub(super) fn to_source(bytes: &[u8], pool: &DescriptorPool) -> Result<String, SchemaError> {
    let malformed = |_| SchemaError::Syntax {
        reason: "the text is neither .proto source nor a FileDescriptorProto in base64".to_owned(),
    };
    let standard = FileDescriptorProto::default().descriptor();
    let extended = pool
        .get_file_by_name(standard.parent_file().name())
        .and_then(|_| pool.get_message_by_name(standard.full_name()));
    let mut file =
        DynamicMessage::decode(extended.unwrap_or(standard), bytes).map_err(malformed)?;
    restore_syntax(&mut file);
    Ok(text::canonical(&file.transcode_to().map_err(malformed)?))
}

/// Undoes what the compiler did to a declaration and everything in it.
fn restore_syntax(declaration: &mut DynamicMessage) {
    let text_of = |field| Some(declaration.get_field_by_name(field)?.as_str()?.to_owned());
    if text_of("json_name") == text_of("name").as_deref().map(default_json_name) {
        declaration.clear_field_by_name("json_name");
    }
    for (field, value) in declaration.fields_mut() {
        match value {
            Value::Message(options) if field.name() == "options" => restore_options(options),
            Value::List(items) => items
                .iter_mut()
                .filter_map(Value::as_message_mut)
                .for_each(restore_syntax),
            _ => {}
        }
    }
}

fn default_json_name(name: &str) -> String {
    let mut words = name.split('_');
    let mut result = words.next().unwrap_or_default().to_owned();
    for mut letters in words.map(str::chars) {
        result.extend(letters.next().map(|first| first.to_ascii_uppercase()));
        result.extend(letters);
    }
    result
}

/// Replaces the options by the statements that would set them.
fn restore_options(options: &mut DynamicMessage) {
    let mut statements = Vec::new();
    for (name, kind, value) in members(options) {
        for item in value.as_list().unwrap_or(std::slice::from_ref(value)) {
            let mut statement = UninterpretedOption {
                name: vec![name.clone()],
                ..UninterpretedOption::default()
            };
            match item {
                Value::Message(message) => statement.aggregate_value = Some(aggregate(message)),
                // The printer copies an identifier, so it can carry any literal.
                _ => statement.identifier_value = Some(literal(&kind, item)),
            }
            statements.push(Value::Message(statement.transcode_to_dynamic()));
        }
    }
    let standard = DescriptorPool::global().get_message_by_name(options.descriptor().full_name());
    *options = DynamicMessage::new(standard.expect("descriptor.proto is built in"));
    options.set_field_by_name("uninterpreted_option", Value::List(statements));
}

/// The fields and extensions that are set.
fn members(message: &DynamicMessage) -> impl Iterator<Item = (NamePart, Kind, &Value)> {
    let name = |name: &str, is_extension| NamePart {
        name_part: name.to_owned(),
        is_extension,
    };
    let fields = message
        .fields()
        .map(move |(field, value)| (name(field.name(), false), field.kind(), value));
    fields.chain(
        message
            .extensions()
            .map(move |(field, value)| (name(field.full_name(), true), field.kind(), value)),
    )
}

fn aggregate(message: &DynamicMessage) -> String {
    let members = members(message).map(|(name, kind, value)| match name.is_extension {
        true => format!("[{}]: {} ", name.name_part, literal(&kind, value)),
        false => format!("{}: {} ", name.name_part, literal(&kind, value)),
    });
    members.collect()
}

/// A value in Protobuf's text format. Maps are sorted, so equal descriptors give equal text.
fn literal(kind: &Kind, value: &Value) -> String {
    match (value, kind) {
        (Value::String(string), _) => text::quote(string.as_bytes()),
        (Value::Bytes(bytes), _) => text::quote(bytes),
        (Value::EnumNumber(number), Kind::Enum(symbols)) => symbols
            .get_value(*number)
            .map_or_else(|| number.to_string(), |symbol| symbol.name().to_owned()),
        (Value::Message(message), _) => format!("{{{}}}", aggregate(message)),
        (Value::List(items), _) => {
            let items: Vec<_> = items.iter().map(|item| literal(kind, item)).collect();
            format!("[{}]", items.join(","))
        }
        (Value::Map(entries), Kind::Message(entry)) => {
            let kind = entry.map_entry_value_field().kind();
            let entries = entries.iter().map(|(key, value)| {
                format!(
                    "{{key: {} value: {}}}",
                    literal(&kind, &key.clone().into()),
                    literal(&kind, value)
                )
            });
            let mut entries: Vec<_> = entries.collect();
            entries.sort();
            format!("[{}]", entries.join(","))
        }
        _ => value.to_string(),
    }
}
