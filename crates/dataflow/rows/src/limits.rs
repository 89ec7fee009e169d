//! The limits of this crate.

/// A day in microseconds.
pub const DAY: i64 = 86_400_000_000;
/// Memory that an operator may need for one row.
pub const ROW_BYTES_MAX: usize = 256 * 1024 * 1024;
/// Levels of ARRAY, ROW and MAP inside each other, the types in all levels of one column, and the bytes of a field's name.
pub const NESTING_MAX: usize = 16;
pub const TYPE_PARTS_MAX: usize = 1000;
pub const FIELD_NAME_BYTES_MAX: usize = 128;
/// Columns that are guessed for a topic, and the bytes of each name.
pub const GUESSED_COLUMNS_MAX: usize = 200;
pub const GUESSED_NAME_BYTES_MAX: usize = 128;
/// A survey keeps one more field, which shows that some get no column.
pub const SURVEYED_FIELDS_MAX: usize = GUESSED_COLUMNS_MAX + 1;
/// Objects with more different fields are guessed to be TEXT, because their names are probably data.
pub const GUESSED_FIELDS_MAX: usize = 64;
/// The texts that may stand for NULL in one column.
pub const NULL_MARKS_MAX: usize = 8;
/// A survey as the property of a topic. Kafka's metadata holds no longer value.
pub const SURVEY_BYTES_MAX: usize = 32_000;
/// Levels of arrays and objects in a JSONB value that is parsed.
pub const JSON_DEPTH_MAX: usize = 200;
/// The exponent, and the length, of a number that is written with one. A few bytes must not become millions of zeros.
pub const NUMERIC_EXPONENT_MAX: u64 = 1000;
