//! The time by which records may be removed.
//!
//! By a clock that is ahead, records, tombstones and producers look older than they are. So a node remembers the last time that was confirmed, and
//! counts on from there with the monotonic clock. The controller confirms a member's clock. A lone node believes its own, once it has stayed steady.

use std::sync::Mutex;

use mainstem_stdx::lock;

use super::clock::{now_ms, uptime_ms};
use crate::limits::{CLOCK_DOUBT_MS, CLOCK_JUMP_MS};

/// Both clocks at one moment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reading {
    pub(crate) wall_ms: i64,
    uptime_ms: i64,
}

impl Reading {
    pub(crate) fn now() -> Self {
        Self {
            wall_ms: now_ms(),
            uptime_ms: uptime_ms(),
        }
    }

    /// How much the wall clock has gained on the monotonic one since `earlier`.
    fn gain_ms(self, earlier: Self) -> i64 {
        (self.wall_ms - earlier.wall_ms) - (self.uptime_ms - earlier.uptime_ms)
    }

    fn continues(self, earlier: Self) -> bool {
        self.gain_ms(earlier).abs() <= CLOCK_JUMP_MS
    }
}

#[derive(Debug)]
pub(crate) struct TrustedClock(Mutex<Trust>);

impl TrustedClock {
    pub(crate) fn new(is_member: bool) -> Self {
        Self(Mutex::new(Trust::new(is_member, Reading::now())))
    }

    /// `None` while no time is known to be safe.
    pub(crate) fn now_ms(&self) -> Option<i64> {
        lock(&self.0).time_ms(Reading::now())
    }

    /// For what expires by age. Without a trusted time, nothing is old.
    pub(crate) fn expiry_ms(&self) -> i64 {
        self.now_ms().unwrap_or(0)
    }

    /// For timers, which can't pause. Without a trusted time, they follow the wall clock.
    pub(crate) fn timer_ms(&self) -> i64 {
        self.now_ms().unwrap_or_else(now_ms)
    }

    /// True if the wall clock showed the trusted time.
    pub(crate) fn confirms(&self, reading: Reading) -> bool {
        lock(&self.0).time_ms(reading) == Some(reading.wall_ms)
    }

    /// Takes the controller's verdict on the reading in a heartbeat.
    pub(crate) fn on_verdict(&self, reading: Reading, is_doubted: bool) {
        if lock(&self.0).on_verdict(reading, is_doubted) {
            tracing::warn!(
                "most nodes don't confirm this node's clock, so it removes no records by that clock; compare the machines' clocks"
            );
        }
    }
}

#[derive(Debug)]
struct Trust {
    is_member: bool,
    confirmed: Option<Reading>,
    /// The first of the readings in a row that weren't confirmed.
    doubted: Option<Reading>,
    has_warned: bool,
}

impl Trust {
    fn new(is_member: bool, now: Reading) -> Self {
        Self {
            is_member,
            confirmed: (!is_member).then_some(now),
            doubted: None,
            has_warned: false,
        }
    }

    fn time_ms(&mut self, now: Reading) -> Option<i64> {
        if !self.is_member {
            self.judge_alone(now);
        }
        let confirmed = self.confirmed?;
        let gain_ms = now.gain_ms(confirmed);
        match now.continues(confirmed) {
            true => Some(now.wall_ms),
            false if gain_ms > 0 => Some(now.wall_ms - gain_ms),
            // Either time may be the right one. The later removes records early, and the earlier gives tombstones early deadlines.
            false => None,
        }
    }

    fn judge_alone(&mut self, now: Reading) {
        let since = self.doubted.filter(|it| now.continues(*it)).unwrap_or(now);
        let has_settled = now.uptime_ms - since.uptime_ms >= CLOCK_DOUBT_MS;
        match has_settled || self.confirmed.is_some_and(|it| now.continues(it)) {
            true => self.confirm(now),
            false => self.doubted = Some(since),
        }
    }

    /// Returns true once for each doubt that lasts. A new controller doubts all clocks for a moment.
    fn on_verdict(&mut self, reading: Reading, is_doubted: bool) -> bool {
        if !is_doubted {
            self.confirm(reading);
            return false;
        }
        // A time from before a jump isn't the one in doubt.
        self.confirmed.take_if(|it| reading.continues(*it));
        let since = *self.doubted.get_or_insert(reading);
        let lasts = reading.uptime_ms - since.uptime_ms >= CLOCK_DOUBT_MS;
        lasts && !std::mem::replace(&mut self.has_warned, true)
    }

    fn confirm(&mut self, reading: Reading) {
        (self.confirmed, self.doubted, self.has_warned) = (Some(reading), None, false);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: i64, wall_second: i64) -> Reading {
        Reading {
            wall_ms: wall_second * 1_000,
            uptime_ms: second * 1_000,
        }
    }

    #[test]
    fn a_lone_node_believes_a_jump_once_the_clock_has_settled() {
        let mut trust = Trust::new(false, at(0, 1_000));
        for (second, wall_second, trusted) in [
            (0, 1_000, Some(1_000)),
            (901, 1_931, Some(1_931)),
            (902, 9_000, Some(1_932)),
            (903, 1_933, Some(1_933)),
            (904, 9_000, Some(1_934)),
            (920, 20_000, Some(1_950)),
            (949, 20_029, Some(1_979)),
            (950, 20_030, Some(20_030)),
            (951, 1_981, None),
            (981, 2_011, Some(2_011)),
        ] {
            let found = trust.time_ms(at(second, wall_second));
            assert_eq!(found, trusted.map(|it| it * 1_000), "after {second} s");
        }
    }

    #[test]
    fn a_member_believes_only_what_the_controller_has_confirmed() {
        let (silent, doubts, confirms) = (None, Some(true), Some(false));
        let (mut trust, mut warned) = (Trust::new(true, at(0, 9_000)), Vec::new());
        for (second, wall_second, verdict, trusted) in [
            // It starts with a wrong clock.
            (0, 9_000, silent, None),
            (1, 9_001, doubts, None),
            (100, 1_100, confirms, Some(1_100)),
            // It's cut off, and then its clock jumps.
            (200, 1_200, silent, Some(1_200)),
            (900, 9_000, silent, Some(1_900)),
            (901, 9_001, doubts, Some(1_901)),
            (931, 9_031, doubts, Some(1_931)),
            (932, 9_032, doubts, Some(1_932)),
            (933, 100, doubts, None),
            // All clocks are set, and then the others are set back.
            (940, 5_000, confirms, Some(5_000)),
            (941, 5_001, doubts, None),
        ] {
            let now = at(second, wall_second);
            if verdict.is_some_and(|it| trust.on_verdict(now, it)) {
                warned.push(second);
            }
            let found = trust.time_ms(now);
            assert_eq!(found, trusted.map(|it| it * 1_000), "after {second} s");
        }
        assert_eq!(warned, [931]);
    }
}
