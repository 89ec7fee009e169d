//! The limits of the monitor.

use std::time::Duration;

/// The pause between snapshots while somebody watches, while nobody does, and on a huge cluster.
pub(crate) const PAUSE_WATCHED: Duration = Duration::from_secs(1);
pub(crate) const PAUSE_UNWATCHED: Duration = Duration::from_secs(15);
pub(crate) const PAUSE_MAX: Duration = Duration::from_secs(60);
/// How late the next snapshot may be before readers wait for it.
pub(crate) const SNAPSHOT_GRACE: Duration = Duration::from_secs(1);
/// A crash loses this much of the time series.
pub(crate) const SAVE_INTERVAL: Duration = Duration::from_secs(60);
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The time for all requests of one part of a snapshot.
pub(crate) const PART_TIMEOUT: Duration = Duration::from_secs(15);
pub(crate) const REQUESTS_IN_FLIGHT: usize = 8;
pub(crate) const CONFIGS_PER_REQUEST: usize = 100;
/// Timestamps that one snapshot looks up.
pub(crate) const LOOKUPS_MAX: usize = 128;
/// Partitions whose records one snapshot counts, and the offsets of the largest such partition.
pub(crate) const COUNTS_MAX: usize = 32;
pub(crate) const COUNTED_OFFSETS_MAX: u64 = 10_000;
/// The time that rates, trends and disk forecasts cover.
pub(crate) const RATE_WINDOW_MS: i64 = 10_000;
pub(crate) const TREND_WINDOW_MS: i64 = 60_000;
pub(crate) const DISK_WINDOW_MS: i64 = 3_600_000;
/// Lag grows between two commits of every healthy group. Below this, it predicts no loss.
pub(crate) const FORECAST_BEHIND_SECONDS_MIN: f64 = 30.0;

/// Size of a node's summary of metrics.
pub(crate) const SCRAPE_BYTES_MAX: usize = 32 << 20;
/// Time to download that summary.
pub(crate) const SCRAPE_TIMEOUT: Duration = Duration::from_secs(3);
/// The time that a node's rates and percentiles cover, roughly.
pub(crate) const SCRAPE_WINDOW_SECONDS: f64 = 10.0;
/// After a cluster has refused to tell its nodes' health, it is asked again after this time. It may have been upgraded.
pub(crate) const UNSUPPORTED_PAUSE_MS: i64 = 300_000;
/// How long a count of waiting dead letters is used.
pub(crate) const LETTERS_PAUSE_MS: i64 = 3_000;
