//! Evicts peers that hold memory while others wait for it. Each must send or accept bytes at a minimum rate.

use std::time::Duration;

use crate::limits::GRACE;

/// The peer held memory that others waited for, and was too slow.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("memory is short, and only {bytes} bytes were sent or accepted in {} s", .after.as_secs())]
pub(super) struct Evicted {
    bytes: usize,
    after: Duration,
}

impl Evicted {
    /// Fails if `bytes` in the time `after` is slower than `rate` bytes per second. Never fails within [`GRACE`].
    pub(super) fn check(rate: u64, bytes: usize, after: Duration) -> Result<(), Self> {
        let due = rate.saturating_mul(after.as_secs());
        if after > GRACE && u64::try_from(bytes).unwrap_or(u64::MAX) < due {
            return Err(Self { bytes, after });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_peers_are_evicted_after_a_grace_period() {
        let is_evicted = |bytes, after| Evicted::check(1_000, bytes, after).is_err();
        assert!(!is_evicted(0, GRACE));
        assert!(is_evicted(0, GRACE + Duration::from_millis(1)));
        assert!(is_evicted(9_999, Duration::from_secs(10)));
        assert!(!is_evicted(10_000, Duration::from_secs(10)));
    }
}
