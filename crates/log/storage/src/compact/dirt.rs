//! How much of a log could be compacted, and whether it is worth it. The rules are those of `LogCleanerManager` in Apache Kafka.
//!
//! Example of a log that is compacted up to offset 50. It has five segments, the last one active:
//!
//! | segment | 0–39 | 40–79 | 80–119 | 120–159 | 160– |
//! |---|---|---|---|---|---|
//! | | clean | clean up to 50 | dirty | dirty, but has an open transaction | active |
//!
//! The dirty part is 50 to 119: compaction ends where the segment with the first open transaction starts.
//!
//! Unlike Kafka, we keep `max.compaction.lag.ms` without further writes: the active segment closes by the clock, and expired tombstones get a pass.

use super::Compaction;
use crate::LogConfig;
use crate::limits::COMPACTION_WRITE_LAG_MS;
use crate::log::{Log, LogError};
use crate::segment::Segment;

/// The dirty part of a log: records that no pass has compacted yet.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Dirt {
    /// First offset of the dirty part.
    pub start: i64,
    /// Offset after the dirty part. A segment starts there.
    pub end: i64,
    /// Size of the segments before the dirty part.
    pub clean_bytes: u64,
    /// Size of the segments with the dirty part.
    pub dirty_bytes: u64,
    /// How much longer than `max.compaction.lag.ms` the oldest dirty record has waited; 0 if it hasn't.
    pub overdue_ms: i64,
    /// True if the topic has a `max.compaction.lag.ms`, and the clean part may have tombstones that can go.
    pub has_expired_tombstones: bool,
}

impl Dirt {
    /// The dirty share of the log, from 0 to 1.
    pub fn ratio(&self) -> f64 {
        match self.clean_bytes + self.dirty_bytes {
            0 => 0.0,
            total => self.dirty_bytes as f64 / total as f64,
        }
    }

    /// Whether the log should be compacted now.
    pub fn is_due(&self, config: &LogConfig) -> bool {
        let is_overdue = self.overdue_ms > 0 && self.dirty_bytes > 0;
        config.compact
            && (is_overdue || self.has_expired_tombstones || self.ratio() > config.min_dirty_ratio)
    }
}

impl Log {
    /// Takes the lowest [`Self::compacted_to`] of the other replicas, or 0 if one is unknown. No pass may be running.
    pub fn on_others_compacted(&mut self, below: i64, now_ms: i64) {
        self.expiry.advance(below, self.compacted_to, now_ms);
    }

    /// Everything below this offset was compacted.
    pub fn compacted_to(&self) -> i64 {
        self.compacted_to
    }

    /// Records the result of a pass, see [`super::CompactionStep::Done`].
    pub fn on_compacted(&mut self, upto: i64) {
        self.compacted_to = upto;
    }

    /// Records when the tombstones expire that a finished pass has kept.
    pub fn note_tombstones(&mut self, finished: &Compaction) {
        self.tombstones_expire_ms = finished.pass.tombstones_expire_ms;
    }

    /// Closes the active segment if its first write is older than `max.compaction.lag.ms`. Returns true if it did. Then the log needs a flush.
    ///
    /// Timestamps don't count here. With old ones, every batch would close a segment and cause a pass over the whole log.
    pub fn close_overdue_segment(&mut self, now_ms: i64) -> Result<bool, LogError> {
        let due_ms = now_ms.saturating_sub(self.config.max_compaction_lag_ms);
        let first_ms = self.segments.active().first_write_ms();
        if !self.config.compact || first_ms.is_none_or(|first_ms| first_ms >= due_ms) {
            return Ok(false);
        }
        self.check_online()?;
        self.store_aborted()
            .and_then(|aborted| {
                self.segments
                    .roll(&self.producers.snapshot(), aborted, now_ms)
            })
            .map_err(|error| self.handle_io_error(&error))?;
        Ok(true)
    }

    /// Measures the dirty part.
    pub fn dirt(&self, high_watermark: i64, now_ms: i64) -> Dirt {
        let start = self.compacted_to.max(self.log_start);
        let end = self.compactable_end(start, high_watermark, now_ms);
        let size_of = |(segment, _): (&Segment, i64)| segment.size();
        let clean = self.segments.iter();
        let clean = clean.take_while(|(segment, _)| segment.base_offset() < start);
        let dirty = self.segments.iter_from(start);
        let dirty = dirty.take_while(|(segment, _)| segment.base_offset() < end);
        Dirt {
            start,
            end,
            clean_bytes: clean.map(size_of).sum(),
            dirty_bytes: dirty.map(size_of).sum(),
            overdue_ms: self.compaction_overdue_ms(start, now_ms),
            has_expired_tombstones: self.config.max_compaction_lag_ms < i64::MAX
                && self.tombstones_expire_ms <= now_ms
                && self.log_start < start
                && start <= end,
        }
    }

    /// The base offset of the first segment that can't be compacted yet: the active one, or one with records that are too young, not
    /// durable or in an open transaction.
    fn compactable_end(&self, start: i64, high_watermark: i64, now_ms: i64) -> i64 {
        let lag_ms = self.config.min_compaction_lag_ms;
        let is_young = |segment: &Segment| {
            let written_ms = now_ms.abs_diff(segment.modified_ms());
            segment.newest_ms() > now_ms.saturating_sub(lag_ms)
                || written_ms < lag_ms.min(COMPACTION_WRITE_LAG_MS).unsigned_abs()
        };
        let active = self.segments.active().base_offset();
        let mut closed = self.closed_from(start);
        let young = closed.find(|segment| lag_ms > 0 && is_young(segment));
        let young = young.map_or(active, Segment::base_offset);
        // Without the flushed end, a power cut could take the last record of a key after an earlier one was removed.
        let end = self.last_stable(high_watermark).min(self.flushed_end);
        let end = end.min(active).min(young);
        let mut holder = self.segments.iter_from(end);
        holder
            .next()
            .map_or(end, |(segment, _)| segment.base_offset())
    }

    fn compaction_overdue_ms(&self, start: i64, now_ms: i64) -> i64 {
        let closed = self.closed_from(start);
        let oldest = closed.filter_map(Segment::oldest_ms).min();
        let due = now_ms.saturating_sub(self.config.max_compaction_lag_ms.max(0));
        oldest.map_or(0, |oldest| due.saturating_sub(oldest).max(0))
    }

    /// The closed segments from the one that holds `offset` on.
    fn closed_from(&self, offset: i64) -> impl Iterator<Item = &Segment> {
        let active = self.segments.active().base_offset();
        let segments = self.segments.iter_from(offset).map(|(segment, _)| segment);
        segments.take_while(move |segment| segment.base_offset() < active)
    }
}
