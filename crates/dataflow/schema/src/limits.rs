//! Bounds on the stack, time and memory that a schema or a payload can use.

/// JSON levels in an Avro schema. A nested record takes three, or four if it is optional.
pub const AVRO_SCHEMA_DEPTH_MAX: usize = 256;

/// The full name of an Avro type. Every nested type and alias stores a copy of the namespace.
pub const AVRO_NAME_BYTES_MAX: usize = 1024;

/// Records, arrays and maps inside each other in an Avro value.
pub const AVRO_VALUE_DEPTH_MAX: usize = 128;

/// Fields and items that an Avro value of this size may contain. Nulls and records take no bytes,
/// so ten bytes could otherwise announce 2^62 of them.
pub const fn avro_values_max(bytes: usize) -> usize {
    bytes.saturating_mul(8).saturating_add(16_384)
}

/// An Avro decimal with a higher precision counts as plain bytes. Printing takes quadratic time.
pub const AVRO_DECIMAL_DIGITS_MAX: u32 = 4096;

/// The result of converting one Avro value from or to JSON. Names and defaults can inflate it.
pub const AVRO_OUTPUT_BYTES_MAX: usize = 64 << 20;

/// JSON levels in a JSON Schema. A nested object takes two.
pub const JSON_SCHEMA_DEPTH_MAX: usize = 128;

/// Steps from one subschema to the next for the same value, through `$ref`, `allOf` and so on.
pub const JSON_SCHEMA_CHAIN_MAX: usize = 64;

/// The levels of a JSON value times the longest chain of its schema. Validation recurses that deep.
pub const JSON_VALIDATION_DEPTH_MAX: usize = 1024;

/// Subschemas that may be applied to find the field at which a JSON value is invalid.
pub const JSON_EXPLANATION_STEPS_MAX: usize = 20_000;

/// Subschemas of a JSON Schema, including those that it references.
pub const JSON_SCHEMA_NODES_MAX: usize = 50_000;

/// A JSON Schema with at most this many subschemas is compiled on the caller's stack.
pub const JSON_INLINE_NODES_MAX: usize = 128;

/// The stack for compiling or dropping a larger JSON Schema, even in an unoptimized build.
pub const fn json_schema_stack_bytes(nodes: usize) -> usize {
    (32 << 20) + nodes * 4096
}

/// Pairs of types inside each other in one compatibility check. A union takes two.
pub const COMPARISON_DEPTH_MAX: usize = 400;

/// Pairs of types that one compatibility check visits.
pub const COMPARISON_STEPS_MAX: usize = 1_000_000;

/// Reasons that one compatibility check reports.
pub const REASONS_MAX: usize = 100;

/// The text of all reasons that one compatibility check builds, including discarded ones.
pub const REASON_BYTES_MAX: usize = 64 << 20;

/// Brackets inside each other in a `.proto` file, and dots in one name. `protoc` nests 31 messages.
pub const PROTOBUF_SOURCE_DEPTH_MAX: usize = 40;

/// A name in a `.proto` file. The resolver stores the full name of a message with each of its fields.
pub const PROTOBUF_NAME_BYTES_MAX: usize = 512;

/// Messages inside each other in a Protobuf payload. Google's libraries have the same limit.
pub const PROTOBUF_DEPTH_MAX: usize = 100;

/// Fields and items in a decoded Protobuf payload. Absent fields count too.
pub const PROTOBUF_VALUES_MAX: usize = 2 << 20;

/// The digits of a Protobuf decimal in JSON.
pub const PROTOBUF_DECIMAL_DIGITS_MAX: u32 = AVRO_DECIMAL_DIGITS_MAX;

/// The JSON for one Protobuf payload. The names of absent fields inflate it.
pub const PROTOBUF_JSON_BYTES_MAX: usize = 64 << 20;

/// The pairs of lines that a diff compares. Above this, it shows the whole changed part as removed and added.
pub const DIFF_CELLS_MAX: usize = 16 << 20;

/// Levels of a value that the scanner skips in standard JSON.
pub const JSON_SCAN_DEPTH_MAX: usize = 100;

/// Names and texts of a payload that is read as cells. As JSON, such a payload stays far below the limits of its format.
pub const CELLS_BYTES_MAX: usize = 4 << 20;
