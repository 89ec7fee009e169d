//! The times, sizes and versions of replication.

use std::time::Duration;

use mainstem_replication::limits::REVIEW_MS;

pub(super) const FETCH_VERSION: i16 = 17;
pub(super) const LIST_OFFSETS_VERSION: i16 = 8;
pub(super) const ALTER_PARTITION_VERSION: i16 = 3;

/// How long a leader may hold a Fetch while it waits for records.
pub(super) const FETCH_WAIT: Duration = Duration::from_millis(500);
/// Replaces [`FETCH_WAIT`] while consumers read from this follower, and it has records above the high watermark.
/// The follower learns a new high watermark only from a response.
pub(super) const READERS_WAIT: Duration = Duration::from_millis(5);
/// How long a leader may be silent. Then the fetcher connects again.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Bytes of one partition in a response. Each response costs a sync, so this bounds the partition's throughput.
pub(super) const PARTITION_BYTES: i32 = 8 << 20;
/// The first backoff after a failure. A leader's metadata rarely lags by more than that. The backoff doubles up to [`RETRY_MAX`].
pub(super) const RETRY_MIN: Duration = Duration::from_millis(5);
pub(super) const RETRY_MAX: Duration = Duration::from_secs(1);
/// How often leaders look for followers that lag.
pub(super) const ISR_REVIEW: Duration = Duration::from_millis(REVIEW_MS.unsigned_abs());
/// The pause before an AlterPartition request is sent again.
pub(super) const ALTER_RETRY: Duration = Duration::from_millis(50);
/// Partitions in one AlterPartition request.
pub(super) const PROPOSALS_MAX: usize = 5_000;
/// A fetcher *lends* its busy partitions to a second fetcher, so that many idle ones don't slow them down; see [`super::loans`].
/// With fewer partitions than this it lends none, because its fetches are fast anyway.
pub(super) const LOAN_MEMBERS_MIN: usize = 100;
/// A fetcher lends at most its number of partitions divided by this.
pub(super) const LOAN_SHARE: usize = 8;
/// A partition is busy if this many responses within [`LOAN_WINDOW`] have records for it.
pub(super) const LOAN_RESPONSES: u32 = 4;
pub(super) const LOAN_WINDOW: Duration = Duration::from_secs(1);
/// A lent partition returns to its first fetcher once its offsets haven't changed for this long.
pub(super) const LOAN_IDLE_MAX: Duration = Duration::from_secs(5);
/// How often the repair task looks for logs that are suspected of corruption. The pause between two checks of one log doubles up to [`REPAIR_RETRY_MAX`].
pub(super) const SUSPECT_POLL: Duration = Duration::from_millis(500);
pub(super) const REPAIR_RETRY_MAX: Duration = Duration::from_secs(60);
/// How often the node removes the folders of corrupt logs that it no longer needs.
pub(super) const CLEANUP_INTERVAL: Duration = Duration::from_secs(5);
/// Once in this many rounds of [`CLEANUP_INTERVAL`], it also removes old `*.cut` files, which hold the records that a truncation has removed.
pub(super) const CLEANUPS_PER_EXPIRY: u64 = 120;
/// How often a fetcher checks whether a repair or a checkpoint has ended.
pub(super) const REPAIR_POLL: Duration = Duration::from_millis(20);
