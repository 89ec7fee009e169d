//! Confluent's wire format: a zero byte, the schema id as a big-endian int32, then the payload.

pub const HEADER_BYTES: usize = 5;
const MAGIC: u8 = 0;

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
}

/// Splits a key or value into its schema id and its payload.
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
