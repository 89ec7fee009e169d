//! The JSON form of a schema, such as `{"type":"int32","optional":false}`.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use mainstem_plugin::{Field, Kind, Schema};

use super::error::JsonError::{self, Incomplete};
use super::read::{Reader, list};
use super::scanner::Scanner;
use super::write::{Writer, join, write_string};
use crate::limits::EXPANSION_BYTES_MAX;

type Result<T> = std::result::Result<T, JsonError>;

/// The attributes that make up a [`Kind`]. They may come in any order.
#[derive(Default)]
struct KindParts<'a> {
    name: Cow<'a, str>,
    items: Option<Arc<Schema>>,
    keys: Option<Arc<Schema>>,
    values: Option<Arc<Schema>>,
    fields: Option<Vec<Field>>,
}

pub fn read(json: &mut Scanner) -> Result<Arc<Schema>> {
    read_with_field_name(json).map(|(schema, _)| schema)
}

fn read_with_field_name(json: &mut Scanner) -> Result<(Arc<Schema>, Option<String>)> {
    let (mut schema, mut kind) = (Schema::new(Kind::Bytes), KindParts::default());
    let (mut field, mut default) = (None, None);
    json.object(|json, attribute| {
        // An attribute of another type is ignored, as in Apache's converter.
        match (&*attribute, json.peek().unwrap_or_default()) {
            _ if json.accept(b"null") => {}
            ("type", b'"') => kind.name = json.string()?,
            ("items", _) => kind.items = Some(read(json)?),
            ("keys", _) => kind.keys = Some(read(json)?),
            ("values", _) => kind.values = Some(read(json)?),
            ("fields", _) => kind.fields = Some(read_fields(json)?),
            ("field", b'"') => field = Some(json.string()?.into_owned()),
            ("optional", b't' | b'f') => schema.is_optional = json.boolean()?,
            ("name", b'"') => schema.name = Some(json.string()?.into_owned()),
            ("doc", b'"') => schema.doc = Some(json.string()?.into_owned()),
            ("version", b'-' | b'0'..=b'9') => {
                schema.version = json.number("a version", |text| Some(text.parse().ok()))?;
            }
            ("parameters", b'{') => json.object(|json, name| {
                schema.parameters.push((name.into(), json.string()?.into()));
                Ok(())
            })?,
            ("default", _) => default = Some(json.skip()?),
            _ => _ = json.skip()?,
        }
        Ok(())
    })?;
    schema.kind = kind.finish()?;
    if let Some(text) = default {
        let reader = Reader {
            replaces_null: true,
        };
        let default = json.revisit(text, |json| reader.value(&schema, json));
        schema.default = Some(default.map_err(|_| Incomplete("default"))?);
    }
    Ok((Arc::new(schema), field))
}

fn read_fields(json: &mut Scanner) -> Result<Vec<Field>> {
    let fields = list(json, |json| {
        let (schema, name) = read_with_field_name(json)?;
        Ok(Field::new(name.ok_or(Incomplete("field"))?, schema))
    })?;
    let mut names = BTreeSet::new();
    match fields.iter().find(|field| !names.insert(&field.name)) {
        Some(field) => Err(JsonError::DuplicateField(field.name.clone())),
        None => Ok(fields),
    }
}

impl KindParts<'_> {
    fn finish(self) -> Result<Kind> {
        Ok(match &*self.name {
            "boolean" => Kind::Boolean,
            "int8" => Kind::Int8,
            "int16" => Kind::Int16,
            "int32" => Kind::Int32,
            "int64" => Kind::Int64,
            "float" => Kind::Float32,
            "double" => Kind::Float64,
            "string" => Kind::String,
            "bytes" => Kind::Bytes,
            "array" => Kind::Array(self.items.ok_or(Incomplete("items"))?),
            "map" => Kind::Map(
                self.keys.ok_or(Incomplete("keys"))?,
                self.values.ok_or(Incomplete("values"))?,
            ),
            "struct" => Kind::Struct(self.fields.ok_or(Incomplete("fields"))?),
            _ => return Err(Incomplete("type")),
        })
    }
}

pub fn print(schema: &Schema, writer: Writer) -> Result<Vec<u8>> {
    let mut out = Vec::new();
    write(schema, None, writer, &mut out)?;
    Ok(out)
}

fn write(schema: &Schema, field: Option<&str>, writer: Writer, out: &mut Vec<u8>) -> Result<()> {
    // A shared type is printed at each use, so the text can grow exponentially.
    if out.len() > EXPANSION_BYTES_MAX {
        return Err(JsonError::TooLarge);
    }
    out.extend_from_slice(b"{\"type\":");
    write_string(type_name(&schema.kind), out);
    match &schema.kind {
        Kind::Array(items) => write(items, None, writer, attribute("items", out))?,
        Kind::Map(keys, values) => {
            write(keys, None, writer, attribute("keys", out))?;
            write(values, None, writer, attribute("values", out))?;
        }
        Kind::Struct(fields) => join(b"[]", fields, attribute("fields", out), |field, out| {
            write(&field.schema, Some(&field.name), writer, out)
                .map_err(|cause| cause.within(&field.name))
        })?,
        _ => {}
    }
    attribute("optional", out).extend(schema.is_optional.to_string().bytes());
    if let Some(name) = &schema.name {
        write_string(name, attribute("name", out));
    }
    if let Some(version) = schema.version {
        attribute("version", out).extend(version.to_string().bytes());
    }
    if let Some(doc) = &schema.doc {
        write_string(doc, attribute("doc", out));
    }
    if !schema.parameters.is_empty() {
        join(
            b"{}",
            &schema.parameters,
            attribute("parameters", out),
            |(name, value), out| {
                write_string(name, out);
                out.push(b':');
                write_string(value, out);
                Ok(())
            },
        )?;
    }
    if let Some(default) = schema.default.as_ref().filter(|default| !default.is_null()) {
        writer.value(Some(schema), default, attribute("default", out))?;
    }
    if let Some(field) = field {
        write_string(field, attribute("field", out));
    }
    out.push(b'}');
    Ok(())
}

/// Starts a further attribute. The caller appends its value.
fn attribute<'a>(name: &str, out: &'a mut Vec<u8>) -> &'a mut Vec<u8> {
    out.push(b',');
    write_string(name, out);
    out.push(b':');
    out
}

fn type_name(kind: &Kind) -> &'static str {
    match kind {
        Kind::Boolean => "boolean",
        Kind::Int8 => "int8",
        Kind::Int16 => "int16",
        Kind::Int32 => "int32",
        Kind::Int64 => "int64",
        Kind::Float32 => "float",
        Kind::Float64 => "double",
        Kind::String => "string",
        Kind::Bytes => "bytes",
        Kind::Array(_) => "array",
        Kind::Map(..) => "map",
        Kind::Struct(_) => "struct",
    }
}
