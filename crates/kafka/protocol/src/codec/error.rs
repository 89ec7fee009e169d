//! Errors from decoding and encoding messages.

/// Why bytes could not be decoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The bytes end inside a field.
    #[error(
        "unexpected end of data at byte {position}: {needed} more bytes needed, {remaining} left"
    )]
    Truncated {
        position: usize,
        needed: usize,
        remaining: usize,
    },
    /// An impossible length or count.
    #[error("invalid length {length} at byte {position}")]
    Length {
        position: usize,
        /// The value read.
        length: i64,
    },
    /// A null that the version doesn't allow.
    #[error("unexpected null at byte {position}")]
    Null { position: usize },
    /// A variable-length integer that is too long for its type.
    #[error("invalid variable-length integer at byte {position}")]
    Varint { position: usize },
    /// More elements or tagged fields than the limit allows.
    #[error("{count} elements at byte {position} exceed the limit of {limit}")]
    Count {
        position: usize,
        count: usize,
        limit: usize,
    },
    /// A collection that needs more memory than the budget allows.
    #[error("{count} elements of {element_bytes} bytes at byte {position} exceed the memory limit")]
    Budget {
        position: usize,
        count: usize,
        /// Memory for one element.
        element_bytes: usize,
    },
    #[error("{message} has no version {version}")]
    Version {
        /// Name in the schema.
        message: &'static str,
        version: i16,
    },
    #[error("unknown {space} record type {kind}")]
    RecordType {
        /// The group of records that the type belongs to.
        space: &'static str,
        kind: i64,
    },
}

/// Why a message could not be encoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EncodeError {
    #[error("{message} has no version {version}")]
    Version {
        /// Name in the schema.
        message: &'static str,
        version: i16,
    },
    /// A field is set that this version doesn't have, and dropping it would change the meaning.
    #[error("{message} doesn't support {field} in version {version}")]
    Field {
        /// Name in the schema.
        message: &'static str,
        /// Name in the schema.
        field: &'static str,
        version: i16,
    },
    #[error("{field} of {message} can't be null in version {version}")]
    Null {
        /// Name in the schema.
        message: &'static str,
        /// Name in the schema.
        field: &'static str,
        version: i16,
    },
    /// A string of more than 32,767 bytes, or bytes or an array of more than 2 GiB.
    #[error("length {length} exceeds what the protocol can encode")]
    Length { length: usize },
}
