//! Confluent's wire format: a zero byte, the schema id as a big-endian int32, then the payload.
//!
//! A serializer can put the id into a header of the record instead, usually as a byte 1 and the schema's GUID. The header wins.

use std::borrow::Cow;

use uuid::Uuid;

pub const HEADER_BYTES: usize = 5;
const MAGIC: u8 = 0;
const GUID_MAGIC: u8 = 1;

/// The headers with the schema ids of a record's key and value.
pub const KEY_ID_HEADER: &str = "__key_schema_id";
pub const VALUE_ID_HEADER: &str = "__value_schema_id";

/// How a record names its schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum SchemaId {
    Number(i32),
    Guid(Uuid),
}

impl SchemaId {
    pub fn number(self) -> Option<i32> {
        match self {
            Self::Number(number) => Some(number),
            Self::Guid(_) => None,
        }
    }

    /// False for a number that no registry gives out. Other binary data often starts like that.
    pub fn is_possible(self) -> bool {
        self.number().is_none_or(|number| number > 0)
    }
}

impl From<i32> for SchemaId {
    fn from(number: i32) -> Self {
        Self::Number(number)
    }
}

impl std::fmt::Display for SchemaId {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Number(number) => number.fmt(out),
            Self::Guid(guid) => guid.fmt(out),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    #[error(
        "{length} bytes are too few for a schema id. Write it with a schema registry serializer"
    )]
    TooShort { length: usize },
    #[error(
        "unknown magic byte {magic:#04x}, so there is no schema id. Write it with a schema registry serializer"
    )]
    UnknownMagic { magic: u8 },
    #[error("the header for the schema id has neither an id nor a GUID")]
    BadHeader,
}

/// The value of the last header with this name.
pub fn header<'a, B: AsRef<[u8]>>(headers: &'a [(B, Option<B>)], name: &str) -> Option<&'a [u8]> {
    let is_it = |(found, _): &&(B, Option<B>)| found.as_ref() == name.as_bytes();
    headers.iter().rfind(is_it)?.1.as_ref().map(B::as_ref)
}

/// Finds the schema id and the payload of a key or value. `header` is the record's [`KEY_ID_HEADER`] or [`VALUE_ID_HEADER`].
pub fn locate<'a>(
    header: Option<&[u8]>,
    bytes: &'a [u8],
) -> Result<(SchemaId, Cow<'a, [u8]>), WireError> {
    let Some(header) = header else {
        return split(bytes).map(|(id, payload)| (id.into(), payload.into()));
    };
    let (id, indexes) = match header.split_first_chunk::<17>() {
        Some((&[GUID_MAGIC, guid @ ..], rest)) => (SchemaId::Guid(Uuid::from_bytes(guid)), rest),
        _ => {
            let (id, rest) = split(header).map_err(|_| WireError::BadHeader)?;
            (id.into(), rest)
        }
    };
    // Protobuf's message indexes follow the id wherever it is, and belong to the payload here.
    Ok(match indexes {
        [] => (id, bytes.into()),
        _ => (id, [indexes, bytes].concat().into()),
    })
}

/// Splits a key or value that starts with its schema id.
pub fn split(bytes: &[u8]) -> Result<(i32, &[u8]), WireError> {
    match bytes.split_first_chunk::<HEADER_BYTES>() {
        Some((&[MAGIC, id @ ..], payload)) => Ok((i32::from_be_bytes(id), payload)),
        Some((&[magic, ..], _)) => Err(WireError::UnknownMagic { magic }),
        None => Err(WireError::TooShort {
            length: bytes.len(),
        }),
    }
}

pub fn write_header(id: i32, out: &mut Vec<u8>) {
    out.push(MAGIC);
    out.extend_from_slice(&id.to_be_bytes());
}
