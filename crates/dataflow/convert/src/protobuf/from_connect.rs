//! Writes the `.proto` source for a Connect schema.
//!
//! Fields are numbered by position. Every struct becomes a message inside the message that uses it.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_plugin::{Field, Kind, Schema, logical};
use mainstem_schema::Violation;

use super::{ENUM, LOGICAL_NAME, PRECISION, Protobuf, TAG, TYPE, union_name};

type Result<T = String> = std::result::Result<T, Violation>;

/// A logical type, its message, and the file that defines the message.
const LOGICAL: [(&str, &str, &str); 4] = [
    (
        logical::DECIMAL,
        "confluent.type.Decimal",
        "confluent/type/decimal.proto",
    ),
    (logical::DATE, "google.type.Date", "google/type/date.proto"),
    (
        logical::TIME,
        "google.type.TimeOfDay",
        "google/type/timeofday.proto",
    ),
    (
        logical::TIMESTAMP,
        "google.protobuf.Timestamp",
        "google/protobuf/timestamp.proto",
    ),
];

/// Each wrapper, and the scalar types that it can hold. The first is the type of its field.
const WRAPPERS: [(&str, &[&str]); 9] = [
    ("DoubleValue", &["double"]),
    ("FloatValue", &["float"]),
    ("Int64Value", &["int64", "sint64", "sfixed64"]),
    ("UInt64Value", &["uint64", "fixed64"]),
    ("Int32Value", &["int32", "sint32", "sfixed32"]),
    ("UInt32Value", &["uint32", "fixed32"]),
    ("BoolValue", &["bool"]),
    ("StringValue", &["string"]),
    ("BytesValue", &["bytes"]),
];

struct File<'a> {
    options: &'a Protobuf,
    imports: Vec<&'static str>,
    unnamed: usize,
}

/// A message under construction.
#[derive(Default)]
struct Scope<'s> {
    nested: String,
    types: BTreeMap<String, &'s Kind>,
    /// Numbers that fields bring along from an earlier Protobuf schema.
    tagged: BTreeSet<u32>,
    last_number: u32,
}

pub fn source(options: &Protobuf, schema: &Schema) -> Result {
    let Kind::Struct(fields) = &schema.kind else {
        return scalar(schema).map(wrappers);
    };
    let mut file = File {
        options,
        imports: Vec::new(),
        unnamed: 0,
    };
    let mut text = "syntax = 'proto3';".to_owned();
    if let Some((package, _)) = schema.name.as_ref().and_then(|name| name.rsplit_once('.')) {
        let parts: Result<Vec<_>> = package
            .split('.')
            .map(|part| identifier(options, part))
            .collect();
        text += &format!("package {};", parts?.join("."));
    }
    let (name, body) = (file.type_name(schema)?, file.body(fields)?);
    text.extend(file.imports.iter().map(|path| format!("import '{path}';")));
    Ok(format!("{text} message {name} {{ {body} }}"))
}

/// The schema for a bare scalar. It has all wrappers, so it is compatible with the one that Confluent registers.
fn wrappers(scalar: &str) -> String {
    let mut wrappers = WRAPPERS;
    wrappers.sort_by_key(|(_, scalars)| !scalars.contains(&scalar));
    let messages =
        wrappers.map(|(name, scalars)| format!("message {name} {{ {} value = 1; }}", scalars[0]));
    format!(
        "syntax = 'proto3'; package google.protobuf; {}",
        messages.concat()
    )
}

impl File<'_> {
    fn body(&mut self, fields: &[Field]) -> Result {
        let unions = fields
            .iter()
            .filter(|field| union_name(&field.schema).is_some());
        let members = unions.flat_map(|field| field.schema.fields());
        let mut scope = Scope {
            tagged: members.chain(fields).filter_map(tag).collect(),
            ..Scope::default()
        };
        let mut text = String::new();
        for field in fields {
            let within = |error: Violation| error.in_field(&field.name);
            if let Some(name) = union_name(&field.schema) {
                let members = field.schema.fields().iter();
                let members: Result = members
                    .map(|member| self.field(&mut scope, member, false))
                    .collect();
                text += &format!(
                    "oneof {} {{ {} }}",
                    identifier(self.options, name)?,
                    members.map_err(within)?
                );
            } else {
                text += &self.field(&mut scope, field, true).map_err(within)?;
            }
        }
        Ok(text + &scope.nested)
    }

    fn field<'s>(&mut self, scope: &mut Scope<'s>, field: &'s Field, marks_null: bool) -> Result {
        let is_labeled = marks_null && self.options.labels_nullables && field.schema.is_optional;
        let (label, schema) = match &field.schema.kind {
            Kind::Array(item) if matches!(item.kind, Kind::Array(_) | Kind::Map(..)) => {
                return Err(bare_collection());
            }
            Kind::Array(item) => ("repeated", item),
            Kind::Map(..) => ("repeated", &field.schema),
            _ => (if is_labeled { "optional" } else { "" }, &field.schema),
        };
        let name = identifier(self.options, &field.name)?;
        let kind = if matches!(schema.kind, Kind::Struct(_) | Kind::Map(..))
            || schema.parameter(ENUM).is_some()
        {
            self.declare(scope, schema, &name)?
        } else {
            self.built_in(schema, marks_null)?
        };
        let number = tag(field).unwrap_or_else(|| scope.next_number());
        Ok(format!(
            "{label} {kind} {name} = {number}{};\n",
            meta(schema)
        ))
    }

    fn built_in(&mut self, schema: &Schema, marks_null: bool) -> Result {
        let scalar = scalar(schema)?;
        let is_wrapped = marks_null && self.options.wraps_nullables && schema.is_optional;
        let wrapper = WRAPPERS
            .iter()
            .find(|(_, scalars)| is_wrapped && scalars.contains(&scalar));
        let logical = LOGICAL
            .into_iter()
            .find(|(name, ..)| schema.name.as_deref() == Some(name));
        let (name, path) = match (logical, wrapper) {
            (Some((_, name, path)), _) => (name.to_owned(), path),
            (None, Some((name, _))) => (
                format!("google.protobuf.{name}"),
                "google/protobuf/wrappers.proto",
            ),
            (None, None) => return Ok(scalar.to_owned()),
        };
        if !self.imports.contains(&path) {
            self.imports.push(path);
        }
        Ok(name)
    }

    /// Declares a message or an enum unless the scope has it, and returns its name.
    fn declare<'s>(&mut self, scope: &mut Scope<'s>, schema: &'s Schema, field: &str) -> Result {
        let mut name = self.type_name(schema)?;
        if matches!(schema.kind, Kind::Map(..)) {
            name = name.split('_').map(capitalize).collect::<String>() + "Entry";
        } else if name == field {
            name += "Message";
        }
        while let Some(&declared) = scope.types.get(&name) {
            if *declared == schema.kind {
                return Ok(name);
            }
            name.insert_str(0, "Other");
        }
        scope.types.insert(name.clone(), &schema.kind);
        let (keyword, body) = match &schema.kind {
            Kind::Struct(fields) => ("message", self.body(fields)?),
            Kind::Map(key, value) => (
                "message",
                self.body(&[
                    Field::new("key", key.clone()),
                    Field::new("value", value.clone()),
                ])?,
            ),
            _ => ("enum", self.symbols(schema)?),
        };
        scope.nested += &format!("{keyword} {name} {{ {body} }}\n");
        Ok(name)
    }

    fn symbols(&self, schema: &Schema) -> Result {
        let symbols = schema.parameters.iter().filter_map(|(key, number)| {
            Some((
                key.strip_prefix(ENUM)?.strip_prefix('.')?,
                number.parse::<i32>().ok()?,
            ))
        });
        symbols
            .map(|(name, number)| Ok(format!("{} = {number};", identifier(self.options, name)?)))
            .collect()
    }

    fn type_name(&mut self, schema: &Schema) -> Result {
        match schema
            .name
            .as_ref()
            .and_then(|name| name.rsplit('.').next())
        {
            None | Some("") => {
                self.unnamed += 1;
                Ok(format!("ConnectDefault{}", self.unnamed))
            }
            Some(name) => identifier(self.options, name),
        }
    }
}

impl Scope<'_> {
    fn next_number(&mut self) -> u32 {
        self.last_number += 1;
        while self.tagged.contains(&self.last_number) {
            self.last_number += 1;
        }
        self.last_number
    }
}

fn tag(field: &Field) -> Option<u32> {
    field.schema.parameter(TAG)?.parse().ok()
}

fn scalar(schema: &Schema) -> Result<&str> {
    Ok(match (&schema.kind, schema.parameter(TYPE)) {
        (Kind::Int32, Some(name @ ("sint32" | "sfixed32"))) => name,
        (
            Kind::Int64,
            Some(name @ ("uint32" | "fixed32" | "uint64" | "fixed64" | "sint64" | "sfixed64")),
        ) => name,
        (Kind::Boolean, _) => "bool",
        (Kind::Int8 | Kind::Int16 | Kind::Int32, _) => "int32",
        (Kind::Int64, _) => "int64",
        (Kind::Float32, _) => "float",
        (Kind::Float64, _) => "double",
        (Kind::String, _) => "string",
        (Kind::Bytes, _) => "bytes",
        _ => return Err(bare_collection()),
    })
}

fn bare_collection() -> Violation {
    Violation::new("Protobuf allows an array or a map only as a field. Put it into a struct")
}

/// The field option for the details that a Protobuf type can't express.
fn meta(schema: &Schema) -> String {
    let width = match schema.kind {
        Kind::Int8 => Some("int8"),
        Kind::Int16 => Some("int16"),
        _ => None,
    };
    let name = schema.name.as_deref();
    let logical_name = name.filter(|name| match schema.kind {
        Kind::Struct(_) | Kind::Map(..) => name.starts_with("io.debezium.data."),
        _ => schema.parameter(ENUM).is_none() && LOGICAL.iter().all(|known| known.0 != *name),
    });
    let params = match name {
        Some(logical::DECIMAL) => [
            ("precision", schema.parameter(PRECISION)),
            ("scale", schema.parameter("scale")),
        ],
        _ => [("connect.type", width), (LOGICAL_NAME, logical_name)],
    };
    let entry = |(key, value): (_, Option<&str>)| {
        Some(format!(
            "{{key: '{key}', value: '{}'}}",
            value?.as_bytes().escape_ascii()
        ))
    };
    let entries: Vec<_> = params.into_iter().filter_map(entry).collect();
    if entries.is_empty() {
        return String::new();
    }
    format!(
        " [(confluent.field_meta) = {{params: [{}]}}]",
        entries.join(",")
    )
}

fn capitalize(word: &str) -> String {
    let mut letters = word.chars();
    let first = letters.next().map(|first| first.to_ascii_uppercase());
    first.into_iter().chain(letters).collect()
}

/// Scrubbing gives the same names as Confluent's: `1st price$` becomes `x1st_price_24`.
pub fn identifier(options: &Protobuf, name: &str) -> Result {
    let mut scrubbed = String::new();
    if name
        .bytes()
        .next()
        .is_none_or(|first| first.is_ascii_digit() || first == b'_' && options.scrubs_names)
    {
        scrubbed.push('x');
    }
    for byte in name.bytes() {
        match byte {
            b' ' | b'-' | b'.' | b'*' | b'_' => scrubbed.push('_'),
            _ if byte.is_ascii_alphanumeric() => scrubbed.push(byte.into()),
            _ => scrubbed += &format!("_{byte:02X}"),
        }
    }
    if scrubbed != name && !options.scrubs_names {
        return Err(Violation::new(format!(
            "\"{name}\" isn't a valid name in Protobuf. Set scrub.invalid.names=true"
        )));
    }
    Ok(scrubbed)
}
