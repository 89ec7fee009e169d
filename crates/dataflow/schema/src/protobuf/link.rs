//! Parses a file and its imports, and resolves their names.
//!
//! Invariant: the resolver sees only files that the parser produced and this module checked. It
//! trusts its input, so a descriptor from a client is printed and parsed again.

use base64::prelude::{BASE64_STANDARD, Engine};
use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::prost_types::{DescriptorProto, FieldDescriptorProto, FileDescriptorProto};
use prost_reflect::{DescriptorPool, FileDescriptor};

use super::{builtin, serialized, text};
use crate::SchemaError;
use crate::limits::{PROTOBUF_NAME_BYTES_MAX, PROTOBUF_SOURCE_DEPTH_MAX};

/// Confluent's name for the file of the schema itself.
const ROOT: &str = "default";
/// The number of `syntax` in `FileDescriptorProto`.
const SYNTAX_FIELD: i32 = 12;

pub(super) struct File {
    /// The syntax tree: type names and options as the author wrote them.
    pub written: FileDescriptorProto,
    pub resolved: FileDescriptor,
}

pub(super) fn link(text: &str, imports: &[(String, String)]) -> Result<File, SchemaError> {
    let mut pool = DescriptorPool::new();
    for (name, text) in imports {
        if name == ROOT {
            return Err(SchemaError::invalid("this name is reserved").in_import(name));
        }
        if !ensure_present(&mut pool, name)? {
            add(&mut pool, name, text).map_err(|error| error.in_import(name))?;
        }
    }
    add(&mut pool, ROOT, text)
}

fn add(pool: &mut DescriptorPool, name: &str, text: &str) -> Result<File, SchemaError> {
    // Every statement has a semicolon or a brace, so source is never valid base64.
    let Ok(bytes) = BASE64_STANDARD.decode(text.trim()) else {
        return add_source(pool, name, text);
    };
    // The file may define the options that it uses. The first pass finds their definitions.
    let mut definitions = pool.clone();
    add_source(
        &mut definitions,
        name,
        &serialized::to_source(&bytes, pool)?,
    )?;
    add_source(pool, name, &serialized::to_source(&bytes, &definitions)?)
}

fn add_source(pool: &mut DescriptorPool, name: &str, source: &str) -> Result<File, SchemaError> {
    let written = parse(name, source)?;
    let mut file = written.clone();
    // Confluent's converter writes `(confluent.field_meta)` without importing its definition.
    let uses_meta = source.contains("(confluent.") || source.contains("(.confluent.");
    if uses_meta && !file.dependency.iter().any(|path| path == builtin::META) {
        file.dependency.push(builtin::META.to_owned());
    }
    let resolved = resolve(pool, file)?;
    Ok(File { written, resolved })
}

fn resolve(
    pool: &mut DescriptorPool,
    file: FileDescriptorProto,
) -> Result<FileDescriptor, SchemaError> {
    for (index, name) in file.dependency.iter().enumerate() {
        if !ensure_present(pool, name)? {
            return Err(SchemaError::Unresolved { name: name.clone() });
        }
        if file.dependency[..index].contains(name) {
            return Err(SchemaError::invalid(format!(
                "\"{name}\" is imported twice"
            )));
        }
    }
    let name = file.name().to_owned();
    pool.add_file_descriptor_proto(file)
        .map_err(|error| SchemaError::invalid(error.to_string()))?;
    pool.get_file_by_name(&name)
        .ok_or(SchemaError::Unresolved { name })
}

/// Adds a built-in file on its first use. Returns false if the file is neither built in nor in the pool.
fn ensure_present(pool: &mut DescriptorPool, name: &str) -> Result<bool, SchemaError> {
    if pool.get_file_by_name(name).is_some() {
        return Ok(true);
    }
    let file = match (
        DescriptorPool::global().get_file_by_name(name),
        builtin::source(name),
    ) {
        (Some(file), _) => file.file_descriptor_proto().clone(),
        (None, Some(source)) => parse(name, &source)?,
        (None, None) => return Ok(false),
    };
    resolve(pool, file).map(|_| true)
}

fn parse(name: &str, source: &str) -> Result<FileDescriptorProto, SchemaError> {
    check_depth(source)?;
    let parsed = protox::file::File::from_source(name, source).map_err(|error| {
        // Only `Debug` prints the line and column.
        let reason = format!("{error:?}").replacen(&format!("{name}:"), "line ", 1);
        SchemaError::Syntax { reason }
    })?;
    let mut file = FileDescriptorProto::from(parsed);
    let locations = file.source_code_info.take().unwrap_or_default().location;
    if locations.iter().all(|location| location.path.is_empty()) {
        return Err(SchemaError::invalid("the schema is empty"));
    }
    if locations
        .iter()
        .any(|location| location.path == [SYNTAX_FIELD])
    {
        file.syntax.get_or_insert_with(|| "proto2".to_owned());
    }
    file.extension.iter().try_for_each(refuse_group)?;
    let package = check_length(file.package())?.to_owned();
    for message in &mut file.message_type {
        prepare(&package, message)?;
    }
    Ok(file)
}

/// The libraries recurse once per bracket in an option's value, and once per dot in its name.
fn check_depth(source: &str) -> Result<(), SchemaError> {
    let (mut brackets, mut dots) = (0_usize, 0);
    for token in text::tokens(source) {
        match token {
            "{" | "<" => brackets += 1,
            "}" | ">" => brackets = brackets.saturating_sub(1),
            ";" | "=" | "," | ":" => dots = 0,
            _ if token.starts_with(['"', '\'']) => {}
            _ => dots += check_length(token)?.matches('.').count(),
        }
        if brackets.max(dots) > PROTOBUF_SOURCE_DEPTH_MAX {
            return Err(SchemaError::TooDeep {
                limit: PROTOBUF_SOURCE_DEPTH_MAX,
            });
        }
    }
    Ok(())
}

fn check_length(name: &str) -> Result<&str, SchemaError> {
    if name.len() > PROTOBUF_NAME_BYTES_MAX {
        return Err(SchemaError::invalid(format!(
            "the name {name:.40}… has more than {PROTOBUF_NAME_BYTES_MAX} bytes. Shorten it"
        )));
    }
    Ok(name)
}

fn prepare(scope: &str, message: &mut DescriptorProto) -> Result<(), SchemaError> {
    let name = format!("{scope}.{}", message.name());
    let name = check_length(name.trim_start_matches('.'))?;
    if name.starts_with("google.protobuf.") && name.ends_with("Options") {
        return Err(SchemaError::invalid(format!(
            "{name} is built in. Import google/protobuf/descriptor.proto without a reference"
        )));
    }
    if text::declares_map_entry(message) && !is_valid_map_entry(message) {
        return Err(SchemaError::invalid(format!(
            "the map entry {name} must have exactly the fields key = 1 and value = 2, and a key must be an integer, a bool or a string"
        )));
    }
    message
        .field
        .iter()
        .chain(&message.extension)
        .try_for_each(refuse_group)?;
    // Message indexes count declared messages, so the entry types of `map<K, V>` go last.
    message.nested_type.sort_by_key(text::is_implicit_map_entry);
    message
        .nested_type
        .iter_mut()
        .try_for_each(|nested| prepare(name, nested))
}

fn is_valid_map_entry(message: &DescriptorProto) -> bool {
    let [key, value] = message.field.as_slice() else {
        return false;
    };
    (key.number(), key.label()) == (1, Label::Optional)
        && (value.number(), value.label()) == (2, Label::Optional)
        && key.type_name.is_none()
        && !matches!(key.r#type(), Type::Double | Type::Float | Type::Bytes)
}

fn refuse_group(field: &FieldDescriptorProto) -> Result<(), SchemaError> {
    if field.r#type() == Type::Group {
        return Err(SchemaError::invalid(format!(
            "groups aren't supported. Make {} a nested message",
            field.name()
        )));
    }
    Ok(())
}
