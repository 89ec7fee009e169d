//! When records count as processed for those who wait.
//!
//! With 12 partitions and 3 keys, the last windows close only after the empty partitions have become idle. So records are settled once the
//! watermark has reached them, or once every silent partition had the time to become idle.

use super::Clock;
use crate::limits::SETTLE_TIME_MAX;

/// How far a job has read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Read {
    /// The sum of its positions.
    pub(crate) offsets: u64,
    /// The request to catch up that they satisfy.
    pub(crate) request: Option<u64>,
}

#[derive(Clone, Copy, Debug)]
struct Mark {
    read: Read,
    /// The highest watermark of any partition, and the wall clock, at that point.
    highest: i64,
    at: i64,
}

impl Mark {
    fn is_settled(&self, clock: &Clock) -> bool {
        let idle = clock.timing.idle.filter(|idle| *idle <= SETTLE_TIME_MAX);
        let waited = clock.looked_at.saturating_sub(self.at);
        clock.early >= self.highest || idle.is_none_or(|idle| waited >= super::ms(idle))
    }
}

/// The oldest point that isn't settled.
#[derive(Debug, Default)]
pub(crate) struct Settling(Option<Mark>);

impl Settling {
    /// Called after each step. Returns the newest point that is settled now, if any.
    pub(crate) fn settle(&mut self, read: Read, clock: &Clock) -> Option<Read> {
        let (highest, at) = (clock.highest(), clock.now);
        let new = Mark { read, highest, at };
        if new.is_settled(clock) {
            self.0 = None;
            return Some(read);
        }
        let old = self.0.get_or_insert(new);
        old.at = old.at.min(at); // the wall clock can go back
        old.is_settled(clock)
            .then(|| std::mem::replace(old, new).read)
    }
}
