//! Event times that may come from a wrong clock. They count like any others, but close nothing while they are in doubt.
//!
//! An event from the *future* is after the wall clock. It moves no watermark, unless its partition gets only such events. Then the watermark
//! follows the wall clock from the time of the first one.
//!
//! In a replay, those times have passed, and only the order of the records is left. A *leap* is an event far after all earlier ones of its
//! partition, or the first event. If a later event belongs into the gap, the leap was false, and the partition's watermark returns to where it was.
//! So the job must not rely on a leap until many records have followed it, or none has come for some seconds.
//!
//! Example: after 10:00 and 13:00, the event 10:01 is on time, and the watermark is 10:01. After 10:00 and 13:00 alone, it soon is 13:00.

use super::{Clock, ms};
use crate::limits::{CLOCK_LAG, LEAP_MIN, LEAP_OFFSETS, LEAP_WAIT, LEAPS_MAX, LOOK};

/// The time of an event, in microseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct EventStamp {
    /// The event time minus the delay.
    pub watermark: i64,
    pub delay: i64,
}

impl EventStamp {
    pub(super) fn time(self) -> i64 {
        self.watermark.saturating_add(self.delay)
    }

    /// A shorter jump is no leap. One within the delay makes no event late that is in order.
    fn gap(self) -> i64 {
        self.delay.max(ms(LEAP_MIN) * 1000)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Leap {
    /// The partition's watermark before and after it.
    pub(super) from: i64,
    pub(super) to: i64,
    pub(super) offset: i64,
    /// The wall clock when it was read.
    pub(super) at: i64,
}

/// The events from the future that a partition has got since its last other event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FutureEvents {
    pub(super) lowest: i64,
    pub(super) highest: EventStamp,
}

/// The doubts about one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Doubts {
    /// The oldest first.
    pub(super) leaps: Vec<Leap>,
    pub(super) future: Option<FutureEvents>,
}

impl Doubts {
    pub(super) fn is_empty(&self) -> bool {
        self.leaps.is_empty() && self.future.is_none()
    }

    pub(super) fn add_future(&mut self, event: EventStamp) {
        let known = self.future.get_or_insert(FutureEvents {
            lowest: event.watermark,
            highest: event,
        });
        known.lowest = known.lowest.min(event.watermark);
        known.highest = known.highest.max(event);
    }

    /// Drops the leaps that this event proves false, and returns the watermark before them.
    pub(super) fn refute(&mut self, event: EventStamp) -> Option<i64> {
        let is_far = |leap: &Leap| leap.to.saturating_sub(event.watermark) > event.gap();
        // Most events are near the last leap, or after it.
        self.leaps.last().filter(|last| is_far(last))?;
        let first = self.leaps.iter().position(is_far)?;
        let from = Some(self.leaps[first].from).filter(|from| event.time() >= *from)?;
        self.leaps.truncate(first);
        Some(from)
    }

    /// Notes an event that follows the watermark `from`.
    pub(super) fn add(&mut self, from: i64, event: EventStamp, (offset, at): (i64, i64)) {
        let to = event.watermark;
        if to.saturating_sub(from) > event.gap() {
            self.leaps.push(Leap {
                from,
                to,
                offset,
                at,
            });
        }
        while self.leaps.len() > LEAPS_MAX
            || (self.leaps.first()).is_some_and(|it| offset - it.offset >= LEAP_OFFSETS)
        {
            self.leaps.remove(0);
        }
    }

    /// Ends the doubts that time has settled. Call it for a partition that has no unread record from before `looked_at`.
    ///
    /// Returns the watermark that its events from the future give now.
    pub(super) fn settle(&mut self, looked_at: i64) -> Option<i64> {
        let is_settled = |leap: &&Leap| {
            // Every new view starts with such a leap, and its first results should come soon.
            let wait = match leap.from {
                Clock::START => LOOK,
                _ => LEAP_WAIT,
            };
            looked_at.saturating_sub(leap.at) >= ms(wait)
        };
        let settled = self.leaps.iter().take_while(is_settled).count();
        self.leaps.drain(..settled);
        let FutureEvents { lowest, highest } = self.future?;
        let clock = looked_at.saturating_sub(ms(CLOCK_LAG)).saturating_mul(1000);
        let reached = clock.saturating_sub(highest.delay);
        self.future.take_if(|_| reached >= highest.watermark);
        (reached >= lowest).then_some(reached.min(highest.watermark))
    }
}

#[cfg(test)]
mod tests {
    use mainstem_protocol::Str;

    use super::*;
    use crate::{IdlePartitions, InputPosition, LogTopic, MemoryLog, Timing};

    /// Each second, the job reads one record. The doubt ends once it has passed a log end from a second after the first one.
    #[test]
    fn a_job_that_always_lags_comes_to_trust_its_first_event() {
        let (log, name) = (MemoryLog::default(), Str::from("events"));
        log.create(&name, 1);
        (0..10).for_each(|_| log.write(&name, None, None));
        let mut clock = Clock::at(0);
        clock.set_timing(Timing {
            topics: vec![name.clone()],
            idle_partitions: IdlePartitions::Awaited,
            ..Timing::default()
        });
        for record in log.records(&name) {
            let at = record.offset;
            let topic = LogTopic {
                name: name.clone(),
                id: Str::default(),
                growths: 0,
                partitions: [(0, 0..at + 3)].into(),
            };
            let position = InputPosition {
                topic: name.clone(),
                topic_id: Str::default(),
                partition: 0,
                next: at + 1,
            };
            clock.survey(
                at * 1000,
                (&[(name.clone(), topic)].into(), at * 1000),
                vec![position],
            );
            clock.judge(
                &record.borrowed(),
                EventStamp {
                    watermark: at,
                    delay: 0,
                },
            );
            assert_eq!(clock.advance(), if at < 4 { Clock::START } else { at });
        }
    }
}
