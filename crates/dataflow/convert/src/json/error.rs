//! Why JSON can't be read or written. Messages name places, never values: those may be private.

use crate::limits::{DEPTH_MAX, EXPANSION_BYTES_MAX};

#[derive(Debug, thiserror::Error)]
pub enum JsonError {
    #[error("expected {expected} at byte {position} of the JSON")]
    Expected {
        expected: &'static str,
        position: usize,
    },
    #[error("the JSON is nested deeper than {DEPTH_MAX} levels")]
    TooDeep,
    #[error("the record expands by more than {EXPANSION_BYTES_MAX} bytes")]
    TooLarge,
    #[error(
        "JsonConverter with schemas.enable requires the fields \"schema\" and \"payload\" and no others; for plain JSON, set the converter's schemas.enable=false"
    )]
    NoEnvelope,
    #[error(
        "the data starts with a schema id; use the converter for Avro, Protobuf or JSON Schema"
    )]
    Framed,
    #[error(
        "the key is plain text; set key.converter=org.apache.kafka.connect.storage.StringConverter"
    )]
    TextKey,
    #[error("the schema lacks a valid \"{0}\"")]
    Incomplete(&'static str),
    #[error("the schema has two fields named {0}")]
    DuplicateField(String),
    #[error("a required value without a default is null or missing")]
    Required,
    #[error("the value doesn't have the type of its schema")]
    Mismatch,
    #[error("field {path}: {cause}")]
    InField {
        path: Box<str>,
        cause: Box<JsonError>,
    },
}

impl JsonError {
    /// Adds the name of the enclosing field to the path.
    #[cold]
    pub fn within(self, name: &str) -> Self {
        match self {
            Self::InField { path, cause } => Self::InField {
                path: format!("{name}.{path}").into(),
                cause,
            },
            cause => Self::InField {
                path: name.into(),
                cause: Box::new(cause),
            },
        }
    }
}
