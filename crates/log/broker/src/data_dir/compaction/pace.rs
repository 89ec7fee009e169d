//! Limits how many bytes the threads read and write per second, and ends their waits when the node stops.

use std::sync::{Condvar, Mutex, PoisonError};
use std::time::{Duration, Instant};

use mainstem_stdx::lock;

/// The longest wait. It's practically forever, but can still be added to an `Instant`.
const FAR_AWAY: Duration = Duration::from_secs(3_600 * 24 * 365);

#[derive(Debug, Default)]
pub(crate) struct Pace {
    state: Mutex<State>,
    stopped: Condvar,
}

#[derive(Debug, Default)]
struct State {
    /// When the bytes so far are paid for, at the allowed rate.
    paid_at: Option<Instant>,
    is_stopping: bool,
}

impl State {
    /// Records `bytes` and returns how long to wait.
    fn spend(&mut self, bytes: u64, per_second: f64, now: Instant) -> Duration {
        let cost = Duration::try_from_secs_f64(bytes as f64 / per_second);
        let cost = cost.unwrap_or(FAR_AWAY).min(FAR_AWAY);
        let began = self.paid_at.map_or(now, |paid_at| paid_at.max(now));
        let paid_at = began + cost;
        self.paid_at = Some(paid_at);
        paid_at.duration_since(now)
    }
}

impl Pace {
    /// Waits until the threads may read or write more. Returns false if the node stops.
    pub(super) fn spend(&self, bytes: u64, per_second: f64) -> bool {
        let wait = {
            let mut state = lock(&self.state);
            state.spend(bytes, per_second, Instant::now())
        };
        self.wait(wait)
    }

    /// Returns false if the node stops.
    pub(super) fn wait(&self, duration: Duration) -> bool {
        let state = lock(&self.state);
        let goes_on = |state: &mut State| !state.is_stopping;
        let waited = self
            .stopped
            .wait_timeout_while(state, duration.min(FAR_AWAY), goes_on);
        let (state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        !state.is_stopping
    }

    pub(crate) fn stop(&self) {
        let mut state = lock(&self.state);
        state.is_stopping = true;
        self.stopped.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_threads_together_keep_the_rate() {
        let (mut state, start) = (State::default(), Instant::now());
        let mut check = |at_ms: u64, bytes, wait_ms: u64| {
            let now = start + Duration::from_millis(at_ms);
            let wait = state.spend(bytes, 1_000.0, now);
            assert_eq!(wait, Duration::from_millis(wait_ms), "at {at_ms}");
        };
        check(0, 500, 500);
        check(100, 500, 900); // another thread
        check(1_000, 0, 0);
        // An idle time isn't made up for.
        check(9_000, 200, 200);
        assert_eq!(
            State::default().spend(1 << 40, f64::MAX, start),
            Duration::ZERO
        );
        assert_eq!(State::default().spend(1, 0.0, start), FAR_AWAY);
    }

    #[test]
    fn a_stop_ends_all_waits() {
        let pace = Pace::default();
        std::thread::scope(|scope| {
            let waits = scope.spawn(|| pace.wait(FAR_AWAY));
            pace.stop();
            assert!(!waits.join().unwrap());
        });
        assert!(!pace.spend(1, f64::MAX));
    }
}
