//! The limits of the JDBC sink.

/// Shapes of records that stay cached after a commit.
pub(super) const SHAPES_MAX: usize = 1000;
