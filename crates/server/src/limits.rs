//! The limits of this crate.

/// Series in each family that the monitor adds to `/metrics`.
pub(crate) const MONITOR_SERIES_MAX: usize = 10_000;
