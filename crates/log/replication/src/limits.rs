//! The limits of this crate.

/// A follower that hasn't caught up for so long leaves the ISR. It is the default of `replica.lag.time.max.ms`.
pub const LAG_MS_MAX: i64 = 30_000;
