//! The limits of this crate.

/// A day in microseconds.
pub const DAY: i64 = 86_400_000_000;
/// Memory that an operator may need for one row.
pub const ROW_BYTES_MAX: usize = 256 * 1024 * 1024;
/// Levels of ARRAY, ROW and MAP inside each other, the types in all levels of one column, and the bytes of a field's name.
pub const NESTING_MAX: usize = 16;
pub const TYPE_PARTS_MAX: usize = 1000;
pub const FIELD_NAME_BYTES_MAX: usize = 128;
