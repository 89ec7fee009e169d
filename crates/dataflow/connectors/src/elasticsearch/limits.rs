//! Limits of the search sink.

use std::time::Duration;

/// A longer id would fail the whole bulk request.
pub const ID_BYTES_MAX: usize = 512;
pub const INDEX_BYTES_MAX: usize = 255;
/// A router that adds the date makes new indexes forever. The list of prepared ones is cleared at this size.
pub const INDEXES_MAX: usize = 1000;
/// The default of `index.mapping.depth.limit`.
pub const MAPPING_DEPTH_MAX: usize = 20;
pub const BACKOFF_MAX: Duration = Duration::from_secs(10);
/// How much of a reason from the cluster an error shows.
pub const REASON_CHARS_MAX: usize = 500;
/// Documents that a task remembers because their last record met a higher version. It only counts the others.
pub const STALE_DOCUMENTS_MAX: usize = 10_000;
