//! The event time of one partition, and how much of it was read ahead of the job's watermark.

use std::collections::VecDeque;

use super::Clock;
use super::doubts::Doubts;
use crate::limits::STRETCH_BYTES;
use crate::log::TopicPartition;

/// Consecutive records, and the partition's watermark after them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Stretch {
    watermark: i64,
    bytes: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Partition {
    pub(super) place: TopicPartition,
    /// It judges the next event. It includes the leaps that are in doubt.
    pub(super) watermark: i64,
    pub(super) doubts: Doubts,
    /// The wall clock at its last event.
    pub(super) active_at: i64,
    pub(super) is_at_end: bool,
    /// While it has doubts: a log end, and when that was looked at. A busy job is never at the newest end, but it passes this one.
    pub(super) old_end: Option<(i64, i64)>,
    pub(super) is_idle: bool,
    /// Records that the job's watermark hasn't reached. Their rows may still be in the state.
    ahead: VecDeque<Stretch>,
}

impl Partition {
    pub(super) fn new(place: TopicPartition, now: i64) -> Self {
        Self {
            place,
            watermark: Clock::START,
            doubts: Doubts::default(),
            active_at: now,
            is_at_end: false,
            old_end: None,
            is_idle: false,
            ahead: VecDeque::new(),
        }
    }

    /// Adds an event. Returns the watermark before it.
    pub(super) fn observe(&mut self, watermark: i64, bytes: usize, now: i64) -> i64 {
        let before = self.watermark;
        let watermark = before.max(watermark);
        (self.watermark, self.active_at) = (watermark, now);
        match self.ahead.back_mut() {
            Some(last) if last.bytes < STRETCH_BYTES => {
                last.watermark = watermark;
                last.bytes += bytes;
            }
            _ if bytes == 0 => {}
            _ => self.ahead.push_back(Stretch { watermark, bytes }),
        }
        before
    }

    /// The watermark that can't fall.
    pub(super) fn trusted(&self) -> i64 {
        let leap = self.doubts.leaps.first();
        leap.map_or(self.watermark, |leap| leap.from)
    }

    /// See [`Doubts::settle`].
    pub(super) fn settle(&mut self, looked_at: i64) {
        let reached = self.doubts.settle(looked_at);
        self.watermark = self.watermark.max(reached.unwrap_or(Clock::START));
    }

    /// Returns to the watermark before a false leap.
    pub(super) fn go_back(&mut self, watermark: i64) {
        self.watermark = watermark;
        let later = self.ahead.iter_mut().rev();
        for stretch in later.take_while(|it| it.watermark > watermark) {
            stretch.watermark = watermark;
        }
    }

    /// Stops counting the records that the job's watermark has reached.
    pub(super) fn release(&mut self, watermark: i64) {
        self.ahead.retain(|stretch| stretch.watermark > watermark);
    }

    pub(super) fn bytes_ahead(&self) -> usize {
        self.ahead.iter().map(|stretch| stretch.bytes).sum()
    }
}
