//! The limits of columns.

/// Fields of a row. PostgreSQL has the same limit.
pub(super) const FIELDS_MAX: usize = 1600;
/// Levels of nested columns. Deeper values become JSON text.
pub(super) const DEPTH_MAX: usize = 16;
/// Digits of a decimal column in Arrow, Parquet and Iceberg. Longer numbers become text.
pub(super) const DIGITS_MAX: u8 = 38;
/// The longest bit string that is padded with zeros.
pub(super) const BITS_MAX: usize = 1 << 16;
/// A warning names this many fields for each doubt.
pub(super) const DOUBTED_FIELDS_MAX: usize = 10;
