//! Limits of plans and applies.

use std::time::Duration;

/// The holder of the lease renews it this often.
pub(super) const LEASE_RENEWAL: Duration = Duration::from_millis(500);
/// Another apply takes over a lease that wasn't renewed for this long.
pub(super) const LEASE_EXPIRY: Duration = Duration::from_secs(5);
/// How long an apply waits for others.
pub(super) const LEASE_WAIT: Duration = Duration::from_secs(120);
/// How long to try to return the lease. It expires anyway.
pub(super) const LEASE_RETURN: Duration = Duration::from_secs(2);
/// How long to wait for jobs to start, and for brokers to notice a deleted topic.
pub(super) const SETTLE: Duration = Duration::from_secs(10);
/// The pause between two checks while waiting.
pub(super) const GLANCE: Duration = Duration::from_millis(25);
/// The size of a pipeline's record, as a topic property.
pub(super) const RECORD_BYTES: &str = "16777216";
/// Removed inserts, sinks and connectors that a pipeline remembers.
pub(super) const REMOVED_WRITERS: usize = 1_000;
/// Groups whose offsets a plan reads.
pub(super) const GROUPS: usize = 1_000;
/// Records per topic in a sample of keys.
pub(super) const SAMPLE_RECORDS: i64 = 2_000;
/// A smaller sample proves nothing.
pub(super) const SAMPLE_RECORDS_MIN: u64 = 200;
/// How long to read one topic for a sample or a count.
pub(super) const READ_TIME: Duration = Duration::from_secs(3);
/// Offsets that a count of violations covers.
pub(super) const COUNT_OFFSETS: i64 = 10_000;
/// Offsets to search for the newest record of a topic.
pub(super) const FRESHNESS_OFFSETS: i64 = 100;
