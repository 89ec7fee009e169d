//! The token bucket for created and deleted partitions (KIP-599). Pure: the caller passes the time.
//!
//! The bucket holds the quota of a whole window. It may go below zero, so a topic with more partitions than that can still be created.

use super::rate::Window;

/// A new bucket is full.
#[derive(Debug, Default)]
pub(super) struct TokenBucket {
    /// The tokens that are missing from a full bucket.
    taken: f64,
    updated_ms: u64,
}

impl TokenBucket {
    /// Refills the bucket with `quota` tokens per second. Returns the milliseconds until it's no longer below zero.
    pub(super) fn wait_ms(&mut self, window: Window, quota: f64, now_ms: u64) -> u64 {
        let elapsed_ms = now_ms.saturating_sub(self.updated_ms);
        self.taken = (self.taken - quota * (elapsed_ms as f64 / 1e3)).max(0.0);
        self.updated_ms = self.updated_ms.max(now_ms);
        // The cast turns a negative time into 0.
        (self.taken / quota * 1e3 - window.total_ms() as f64).round() as u64
    }

    /// Takes tokens, even if there are too few. Returns the same as [`Self::wait_ms`].
    pub(super) fn take(&mut self, window: Window, quota: f64, tokens: f64, now_ms: u64) -> u64 {
        self.wait_ms(window, quota, now_ms);
        self.taken += tokens;
        self.wait_ms(window, quota, now_ms)
    }
}
