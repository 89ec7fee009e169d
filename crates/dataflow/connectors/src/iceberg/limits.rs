//! The limits of the Iceberg sink.

use std::time::Duration;

/// Buffered rows that start a commit before its time. Small records take far more memory than their bytes in the log.
pub(super) const ROWS_MAX: usize = 200_000;
/// The same for a task's first commit, if it can convert later rows as they arrive.
pub(super) const FIRST_ROWS_MAX: usize = 10_000;
/// Rows that are converted together as they arrive.
pub(super) const EARLY_ROWS: usize = 1024;
/// Tables whose names a task stores.
pub(super) const TABLES_MAX: usize = 10_000;
/// The name of a table with its namespace. It becomes a path.
pub(super) const NAME_BYTES_MAX: usize = 255;
/// Columns that one commit may add, at all levels. JSON objects that use ids as keys would need ever more.
pub(super) const COLUMNS_MAX: usize = 10_000;
/// Converted cells that wait in memory. Nulls count, so small records in a wide table have many.
pub(super) const CELLS_MAX: usize = 8_000_000;
/// One request to a REST catalog, or one download.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// The tables of a remote catalog that a task claims at a time.
pub(super) const CLAIMS_AT_ONCE: usize = 8;
