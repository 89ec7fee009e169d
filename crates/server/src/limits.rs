//! The limits of this crate.

/// Series in each family that the monitor adds to `/metrics`.
pub(crate) const MONITOR_SERIES_MAX: usize = 10_000;
/// How soon the connector of a topic's table returns after somebody has changed or deleted it.
pub(crate) const TABLES_CHECK: std::time::Duration = std::time::Duration::from_secs(10);
/// A look for tables reads the properties of all topics, so a burst of changes shares one.
pub(crate) const TABLES_PAUSE: std::time::Duration = std::time::Duration::from_millis(250);
