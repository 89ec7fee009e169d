//! Exponential backoff with jitter, so that many clients don't retry at the same moment.

use std::time::Duration;

/// Delays that double with each failure, up to a maximum.
#[derive(Debug, Clone)]
pub struct Backoff {
    first: Duration,
    longest: Duration,
    failures: u32,
}

impl Backoff {
    /// Delays of `first`, twice that, and so on, up to `longest`. Jitter comes on top.
    pub fn new(first: Duration, longest: Duration) -> Self {
        Self {
            first,
            longest,
            failures: 0,
        }
    }

    /// The delay after one more failure. `chance` is any random number: it changes the delay by up to 20%.
    pub fn next(&mut self, chance: u64) -> Duration {
        let doubled = self
            .first
            .saturating_mul(1u32.checked_shl(self.failures.min(20)).unwrap_or(u32::MAX));
        self.failures = self.failures.saturating_add(1);
        let wait = doubled.min(self.longest);
        let percent = 80 + u32::try_from(chance % 41).unwrap_or(0);
        wait.saturating_mul(percent) / 100
    }

    /// Starts again with the first delay. Call it after a success.
    pub fn reset(&mut self) {
        self.failures = 0;
    }
}

#[cfg(test)]
mod tests;
