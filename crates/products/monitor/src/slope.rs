//! How fast a value changes, over a sliding window.

use std::collections::VecDeque;

use crate::limits::RATE_WINDOW_MS;

/// A window keeps about this many readings.
const STEPS: i64 = 6;

#[derive(Debug, Default)]
pub(crate) struct Slope<const WINDOW_MS: i64>(VecDeque<(i64, f64)>);

impl<const WINDOW_MS: i64> Slope<WINDOW_MS> {
    /// Returns the change per second, once the readings span a twentieth of the window.
    pub(crate) fn add(&mut self, at_ms: i64, value: f64) -> Option<f64> {
        if self.0.back().is_some_and(|&(last, _)| at_ms < last) {
            self.0.clear(); // the clock went back
        }
        if self
            .0
            .back()
            .is_none_or(|&(last, _)| at_ms - last >= WINDOW_MS / STEPS)
        {
            self.0.push_back((at_ms, value));
        }
        while self
            .0
            .get(1)
            .is_some_and(|&(time, _)| at_ms - time >= WINDOW_MS)
        {
            self.0.pop_front();
        }
        let &(since, then) = self.0.front()?;
        (at_ms - since >= WINDOW_MS / 20).then(|| (value - then) * 1000.0 / (at_ms - since) as f64)
    }

    /// The same for a counter. One that goes back starts a new window.
    pub(crate) fn count(&mut self, at_ms: i64, value: f64) -> Option<f64> {
        if self.0.back().is_some_and(|&(_, last)| value < last) {
            self.0.clear();
        }
        self.add(at_ms, value)
    }
}

/// The rates of a job's or a connector's counters, such as records read, written and bad.
#[derive(Debug)]
pub(crate) struct RecordRates<const N: usize>([Slope<RATE_WINDOW_MS>; N]);

impl<const N: usize> Default for RecordRates<N> {
    fn default() -> Self {
        Self(std::array::from_fn(|_| Slope::default()))
    }
}

impl<const N: usize> RecordRates<N> {
    pub(crate) fn add(&mut self, at_ms: i64, counts: [Option<f64>; N]) -> [Option<f64>; N] {
        std::array::from_fn(|at| self.0[at].count(at_ms, counts[at]?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_forgets_old_readings_resets_and_clock_jumps() {
        let mut slope = Slope::<10_000>::default();
        for (at_ms, value, rate) in [
            (0, 0.0, None),
            (10, 50.0, None),
            (2_000, 200.0, Some(100.0)),
            (17_000, 200.0, Some(0.0)),
            (18_000, 5.0, None),
            (19_000, 15.0, Some(10.0)),
            (3_000, 20.0, None),
        ] {
            assert_eq!(slope.count(at_ms, value), rate, "at {at_ms}");
        }
    }
}
