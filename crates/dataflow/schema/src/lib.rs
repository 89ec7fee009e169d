//! Avro, JSON Schema and Protobuf, and a client for schema registries.
//!
//! [`Schema`] gives the three formats one interface. Schemas and payloads are untrusted input:
//! every recursion and every expansion has a bound in [`limits`].

pub mod avro;
pub mod client;
pub mod compact;
mod comparison;
mod connect_type;
mod diff;
mod error;
pub mod event;
pub mod json_schema;
mod json_text;
pub mod limits;
pub mod protobuf;
pub mod scanner;
#[cfg(test)]
mod tests;
pub mod wire;

use std::fmt;

use serde::{Deserialize, Serialize};

pub use avro::cell::FieldCell;
pub use connect_type::ConnectType;
pub use diff::diff;
pub use error::{Incompatibility, SchemaError, Violation};

#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "UPPERCASE")]
pub enum SchemaType {
    #[default]
    Avro,
    Json,
    Protobuf,
}

impl SchemaType {
    pub const ALL: [Self; 3] = [Self::Avro, Self::Json, Self::Protobuf];

    /// The value of `schemaType` in the registry's API.
    pub fn name(self) -> &'static str {
        match self {
            Self::Avro => "AVRO",
            Self::Json => "JSON",
            Self::Protobuf => "PROTOBUF",
        }
    }

    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|known| known.name() == name)
    }
}

impl fmt::Display for SchemaType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A registered schema that another schema uses.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Reference {
    /// An Avro type name, the URL in a `$ref`, or the path in a Protobuf `import`.
    pub name: String,
    pub subject: String,
    pub version: i32,
}

/// A parsed schema with its references resolved.
///
/// A payload is the part of a key or value after the [`wire`] header.
#[derive(Debug)]
pub enum Schema {
    Avro(avro::Schema),
    Json(json_schema::Schema),
    Protobuf(protobuf::Schema),
}

/// Evaluates the same expression for whichever format the schema has.
macro_rules! dispatch {
    ($any:expr, $schema:ident => $call:expr) => {
        match $any {
            Schema::Avro($schema) => $call,
            Schema::Json($schema) => $call,
            Schema::Protobuf($schema) => $call,
        }
    };
}

impl Schema {
    /// `imports` holds the name and text of every direct and indirect reference, dependencies first.
    pub fn parse(
        schema_type: SchemaType,
        text: &str,
        imports: &[(String, String)],
    ) -> Result<Self, SchemaError> {
        match schema_type {
            SchemaType::Avro => avro::Schema::parse(text, imports).map(Self::Avro),
            SchemaType::Json => json_schema::Schema::parse(text, imports).map(Self::Json),
            SchemaType::Protobuf => protobuf::Schema::parse(text, imports).map(Self::Protobuf),
        }
    }

    /// Applies the rules that only a schema being registered must meet, such as valid defaults.
    pub fn check_new(&self) -> Result<(), SchemaError> {
        match self {
            Self::Avro(schema) => schema.check_new(),
            Self::Protobuf(schema) => schema.check_new(),
            Self::Json(_) => Ok(()),
        }
    }

    pub fn schema_type(&self) -> SchemaType {
        match self {
            Self::Avro(_) => SchemaType::Avro,
            Self::Json(_) => SchemaType::Json,
            Self::Protobuf(_) => SchemaType::Protobuf,
        }
    }

    /// The text that a registry stores, serves and compares.
    pub fn canonical(&self) -> &str {
        dispatch!(self, schema => schema.canonical())
    }

    /// The text for `normalize=true`. It also sorts the parts whose order has no meaning.
    pub fn normalized(&self) -> String {
        dispatch!(self, schema => schema.normalized())
    }

    /// The reasons why this schema can't read all data of `writer`. Empty if it can.
    pub fn can_read(&self, writer: &Self) -> Vec<Incompatibility> {
        match (self, writer) {
            (Self::Avro(reader), Self::Avro(writer)) => reader.can_read(writer),
            (Self::Json(reader), Self::Json(writer)) => reader.can_read(writer),
            (Self::Protobuf(reader), Self::Protobuf(writer)) => reader.can_read(writer),
            _ => vec![Incompatibility::new(
                "SCHEMA_TYPE_CHANGED",
                "/",
                format!(
                    "The reader is {} and the writer is {}. Use a new subject to change the format",
                    self.schema_type(),
                    writer.schema_type()
                ),
            )],
        }
    }

    pub fn validate(&self, payload: &[u8]) -> Result<(), Violation> {
        dispatch!(self, schema => schema.validate(payload))
    }

    /// Appends the payload as plain JSON: unions unwrapped, decimals as exact numbers, dates and
    /// timestamps as ISO 8601 text.
    pub fn to_json(&self, payload: &[u8], out: &mut Vec<u8>) -> Result<(), Violation> {
        dispatch!(self, schema => schema.to_json(payload, out))
    }

    /// Visits the members of the object that [`Self::to_json`] would print, without printing it. A nested member comes as JSON, unless its path `is_opened`.
    /// Avro also asks for the fields of such a member.
    ///
    /// `None` if `visit` gives up, or if the payload is invalid, very large, JSON, or no record. Then [`Self::to_json`] has the answer.
    pub fn cells<'a>(
        &'a self,
        payload: &'a [u8],
        is_opened: impl Fn(&[&str]) -> bool,
        mut visit: impl FnMut(&str, FieldCell<'a>) -> Option<()>,
    ) -> Option<()> {
        match self {
            Self::Avro(schema) => avro::cells(schema, payload, &is_opened, &mut visit),
            Self::Protobuf(schema) => protobuf::cells(schema, payload, &is_opened, &mut visit),
            Self::Json(_) => None,
        }
    }

    /// Appends the payload for a JSON value. This is the inverse of [`Self::to_json`].
    pub fn encode_json(&self, json: &[u8], out: &mut Vec<u8>) -> Result<(), Violation> {
        dispatch!(self, schema => schema.encode_json(json, out))
    }
}
