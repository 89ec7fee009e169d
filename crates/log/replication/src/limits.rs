//! The limits of this crate.

/// A follower that hasn't caught up for so long leaves the ISR. It is the default of `replica.lag.time.max.ms`.
pub const LAG_MS_MAX: i64 = 30_000;
/// A follower that alone holds back a commit for so long leaves the ISR too, or after a tenth of a longer [`LAG_MS_MAX`].
pub const HOLD_BACK_MS_MIN: i64 = 3_000;
/// It may then return after so long. That doubles each time, at most so often.
pub const BAR_MS: i64 = 2_000;
pub const BAR_DOUBLINGS_MAX: u32 = 7;
/// How often leaders look for followers that lag.
pub const REVIEW_MS: i64 = 500;

/// A disk hangs if a write or a sync takes longer.
pub const DISK_HANG_MS: i64 = 5_000;
/// A disk is slow if each probe takes this long, for so long in a row.
pub const SLOW_SYNC_MS: i64 = 500;
pub const SLOW_SPELL_MS: i64 = 3_000;
/// A look at the disk that comes so much later shows that the process was paused.
pub const PAUSE_MS_MIN: i64 = 1_000;
/// Between two quick probes.
pub const PROBE_PAUSE_MS: i64 = 500;
/// A disk's ailment ends once it hasn't shown for so long. That doubles with each relapse, at most so often.
pub const CALM_MS: i64 = 2_000;
pub const CALM_DOUBLINGS_MAX: u32 = 7;

/// The bytes that a follower asks for in one Fetch: at least, at first, and at most.
pub const FETCH_BYTES_MIN: usize = 64 << 10;
pub const FETCH_BYTES_FIRST: usize = 1 << 20;
pub const FETCH_BYTES_MAX: usize = 16 << 20;
/// A response should take about this long to arrive. The partitions that are in sync wait for it too.
pub const FETCH_TRANSFER_MS: u64 = 1_000;
