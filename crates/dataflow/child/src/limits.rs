//! The limits of this crate.

use std::time::Duration;

/// The pause before a restart. It doubles while processes end sooner than [`STEADY_TIME`].
pub(crate) const RESTART: (Duration, Duration) =
    (Duration::from_millis(50), Duration::from_secs(2));
pub(crate) const STEADY_TIME: Duration = Duration::from_secs(5);
/// A process that takes longer to stop is killed.
pub(crate) const STOP_TIME_MAX: Duration = Duration::from_secs(10);
/// A process that lives this long clears its jobs of suspicion.
pub(crate) const PROBATION: Duration = Duration::from_mins(10);
/// Jobs with this many strikes take turns.
pub(crate) const STRIKES_FOR_TURNS: u32 = 2;
/// A job with this many strikes doesn't start.
pub(crate) const STRIKES_MAX: u32 = 4;
/// The decisions about rights that a child caches.
pub(crate) const DECISIONS_MAX: usize = 50_000;
pub(crate) const FRAME_BYTES_MAX: u32 = 1 << 30;
