//! The limits of the monitor.

use std::time::Duration;

/// Size of a node's summary of metrics.
pub(crate) const SCRAPE_BYTES_MAX: usize = 32 << 20;
/// Time to download that summary.
pub(crate) const SCRAPE_TIMEOUT: Duration = Duration::from_secs(3);
/// The time that a node's rates and percentiles cover, roughly.
pub(crate) const SCRAPE_WINDOW_SECONDS: f64 = 10.0;

/// The time that a job's rates cover. Workers report at intervals, so a shorter one would flicker.
pub(crate) const JOB_RATE_WINDOW_MS: i64 = 10_000;
/// The readings of a job's counters that are kept for its rates.
pub(crate) const JOB_READINGS_MAX: usize = 64;
