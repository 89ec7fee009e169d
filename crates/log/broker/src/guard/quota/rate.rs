//! A rate over a sliding window of samples, measured as Apache Kafka does it. Pure: the caller passes the time.

use std::collections::VecDeque;

/// `quota.window.num` samples of `quota.window.size.seconds` each.
#[derive(Clone, Copy, Debug)]
pub(super) struct Window {
    pub(super) samples: u64,
    pub(super) sample_ms: u64,
}

impl Window {
    pub(super) fn total_ms(self) -> u64 {
        self.samples.saturating_mul(self.sample_ms)
    }

    /// A rate is measured over at least this time, so the first request isn't taken for a burst.
    pub(super) fn shortest_ms(self) -> u64 {
        self.total_ms() - self.sample_ms
    }
}

#[derive(Clone, Copy, Debug)]
struct Sample {
    first_ms: u64,
    last_ms: u64,
    sum: f64,
}

/// The samples with something in the window, oldest first. There is at most one more than [`Window::samples`].
#[derive(Debug, Default)]
pub(super) struct Rate(VecDeque<Sample>);

impl Rate {
    /// Adds an amount. Returns the milliseconds after which the rate is back at `quota` per second.
    ///
    /// Example: 15 kB within 10 s at a quota of 1 kB/s should have taken 15 s, so the client waits for 5 s.
    pub(super) fn record(&mut self, window: Window, quota: f64, amount: f64, now_ms: u64) -> u64 {
        self.expire(window, now_ms);
        match self.0.back_mut() {
            Some(newest) if now_ms.saturating_sub(newest.first_ms) < window.sample_ms => {
                newest.sum += amount;
                newest.last_ms = now_ms;
            }
            _ => self.0.push_back(Sample {
                first_ms: now_ms,
                last_ms: now_ms,
                sum: amount,
            }),
        }
        let due_ms = self.sum() / quota * 1e3;
        // The cast turns a negative time into 0.
        (due_ms - self.measured_ms(window, now_ms) as f64).round() as u64
    }

    /// Like [`Self::record`], but an amount that exceeds the quota doesn't count, because the caller doesn't deliver it.
    pub(super) fn try_record(
        &mut self,
        window: Window,
        quota: f64,
        amount: f64,
        now_ms: u64,
    ) -> u64 {
        let wait_ms = self.record(window, quota, amount, now_ms);
        if let Some(newest) = self.0.back_mut().filter(|_| wait_ms > 0) {
            newest.sum -= amount;
        }
        wait_ms
    }

    /// Whether nothing was used within the window.
    pub(super) fn is_idle(&mut self, window: Window, now_ms: u64) -> bool {
        self.expire(window, now_ms);
        self.sum() <= 0.0
    }

    fn expire(&mut self, window: Window, now_ms: u64) {
        let is_old =
            |oldest: &mut Sample| now_ms.saturating_sub(oldest.last_ms) >= window.total_ms();
        while self.0.pop_front_if(is_old).is_some() {}
    }

    fn sum(&self) -> f64 {
        self.0.iter().map(|sample| sample.sum).sum()
    }

    /// The time since the oldest sample began. Missing samples count as whole, empty ones.
    fn measured_ms(&self, window: Window, now_ms: u64) -> u64 {
        let elapsed_ms = self
            .0
            .front()
            .map_or(0, |oldest| now_ms.saturating_sub(oldest.first_ms));
        let padded_ms = window.shortest_ms() + elapsed_ms % window.sample_ms;
        elapsed_ms.max(padded_ms).max(1)
    }
}
