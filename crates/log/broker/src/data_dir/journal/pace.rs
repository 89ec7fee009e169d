//! Pauses the journal while it slows producers down. It does no I/O and reads no clock.
//!
//! The journal saves a sync for each log in a group, but every byte reaches the disk twice. Which of the two matters more depends on the disk, so
//! a journal under strain pauses on trial. The pause goes on only while clearly more bytes arrive than before.

use std::time::{Duration, Instant};

use crate::limits::{
    JOURNAL_GAIN_MIN, JOURNAL_PAUSE, JOURNAL_PAUSE_WINDOW, JOURNAL_SHARE_BYTES_MIN, JOURNAL_TICK,
    JOURNAL_TRIAL_WINDOWS, JOURNAL_WINDOW,
};

/// What the writer has seen in some time.
#[derive(Clone, Copy, Default)]
pub(super) struct Work {
    /// Appended bytes, whether or not the journal took them.
    pub(super) bytes: u64,
    /// The time for which groups were written and synced.
    pub(super) busy: Duration,
    /// A share is what one log has in one group.
    pub(super) shares: u64,
    /// The size of the journal's files.
    pub(super) size: u64,
}

pub(super) struct Pace {
    mode: Mode,
    tick_began: Instant,
    tick: Work,
    /// The bytes and the length of the ticks in which producers waited for the disk.
    window: (u64, Duration),
    size: u64,
}

#[derive(Clone, Copy)]
enum Mode {
    Running {
        windows_to_trial: u32,
    },
    Paused {
        until: Instant,
        rate_min: f64,
        has_gained: bool,
    },
}

impl Pace {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            mode: Mode::Running {
                windows_to_trial: 0,
            },
            tick_began: now,
            tick: Work::default(),
            window: Default::default(),
            size: 0,
        }
    }

    pub(super) fn is_paused(&self) -> bool {
        matches!(self.mode, Mode::Paused { .. })
    }

    /// Call it after each group, and during a pause every [`JOURNAL_TICK`]. `is_syncing` is true if appended bytes wait for the disk.
    pub(super) fn note(&mut self, work: Work, is_syncing: bool, now: Instant) {
        self.tick.bytes += work.bytes;
        self.tick.busy += work.busy;
        self.tick.shares += work.shares;
        let length = now - self.tick_began;
        if length < JOURNAL_TICK {
            return;
        }
        self.tick_began = now;
        let tick = std::mem::take(&mut self.tick);
        let is_strained = match self.mode {
            Mode::Paused { until, .. } if now >= until => return *self = Self::new(now),
            Mode::Paused { .. } => is_syncing,
            Mode::Running { .. } => {
                tick.busy > length / 2 && tick.bytes >= JOURNAL_SHARE_BYTES_MIN * tick.shares
            }
        };
        // Filling new files with zeros slows the disk down. Against that, any pause would seem to gain.
        if std::mem::replace(&mut self.size, work.size) != work.size && !self.is_paused() {
            self.window = Default::default();
        } else if is_strained {
            self.window = (self.window.0 + tick.bytes, self.window.1 + length);
        }
        if self.window.1 >= self.mode.window() {
            let (bytes, length) = std::mem::take(&mut self.window);
            self.mode = self.mode.after(bytes as f64 / length.as_secs_f64(), now);
        }
    }
}

impl Mode {
    fn window(self) -> Duration {
        match self {
            Self::Running { .. } => JOURNAL_WINDOW,
            Self::Paused { .. } => JOURNAL_PAUSE_WINDOW,
        }
    }

    /// The mode after a window with so many bytes per second.
    fn after(self, rate: f64, now: Instant) -> Self {
        let running = |windows_to_trial| Self::Running { windows_to_trial };
        match self {
            Self::Running {
                windows_to_trial: 0,
            } => Self::Paused {
                until: now + JOURNAL_PAUSE,
                rate_min: rate * JOURNAL_GAIN_MIN,
                has_gained: false,
            },
            Self::Running { windows_to_trial } => running(windows_to_trial - 1),
            Self::Paused {
                until, rate_min, ..
            } if rate >= rate_min => Self::Paused {
                until,
                rate_min,
                has_gained: true,
            },
            // The load has changed.
            Self::Paused {
                has_gained: true, ..
            } => running(0),
            Self::Paused { .. } => running(JOURNAL_TRIAL_WINDOWS),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_journal_pauses_only_while_that_is_clearly_faster() {
        // MB/s with the journal and without, KiB per share, how busy the writer is, and the share of the time in pauses. At first, it grows.
        for (case, rates, kib, busy_percent, paused_percent) in [
            ("bandwidth is the limit", [62, 125], 48, 100, 97),
            ("syncs are the limit", [300, 150], 48, 100, 4),
            ("the producers are the limit", [50, 50], 48, 80, 4),
            ("the disk has time to spare", [20, 40], 48, 30, 0),
            ("the batches are small", [20, 40], 1, 100, 0),
        ] {
            let mut now = Instant::now();
            let (mut pace, mut paused) = (Pace::new(now), 0);
            for tick in 0..10_000 {
                now += JOURNAL_TICK;
                let bytes = rates[usize::from(pace.is_paused())] * 100_000;
                let bytes = match tick < 100 && !pace.is_paused() {
                    true => bytes / 4,
                    false => bytes,
                };
                let (busy, shares) = (JOURNAL_TICK * busy_percent / 100, bytes / (kib << 10));
                pace.note(
                    Work {
                        bytes,
                        busy,
                        shares,
                        size: tick.min(100),
                    },
                    true,
                    now,
                );
                paused += u32::from(pace.is_paused());
            }
            assert_eq!(paused / 100, paused_percent, "{case}");
        }
    }
}
