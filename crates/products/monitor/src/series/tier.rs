//! One series at one resolution. Times are seconds since 1970, and slot `n` starts at `n * step`.

use std::collections::VecDeque;
use std::ops::Range;

/// The seconds in a slot, and the number of slots that a tier keeps.
#[derive(Clone, Copy, Debug)]
pub(super) struct Resolution {
    pub step: i64,
    pub slots: usize,
}

impl Resolution {
    pub fn retention(self) -> i64 {
        self.step * self.slots as i64
    }
}

/// The samples of one slot.
#[derive(Clone, Copy, Debug)]
pub(super) struct Point {
    pub mean: f32,
    pub min: f32,
    pub max: f32,
}

impl Point {
    const GAP: Self = Self::of(f32::NAN);

    const fn of(value: f32) -> Self {
        Self {
            mean: value,
            min: value,
            max: value,
        }
    }

    /// `share` is the weight of `other` in the mean, between 0 and 1.
    fn merge(self, other: Self, share: f64) -> Self {
        if self.mean.is_nan() {
            return other;
        }
        Self {
            mean: (f64::from(self.mean) * (1.0 - share) + f64::from(other.mean) * share) as f32,
            min: self.min.min(other.min),
            max: self.max.max(other.max),
        }
    }
}

/// Consecutive slots, the oldest first.
#[derive(Debug, Default)]
pub(super) struct Tier {
    pub first_slot: i64,
    pub points: VecDeque<Point>,
    /// The seconds that the last point covers so far. Means are weighted by time, because the cadence varies.
    pub covered: u32,
}

impl Tier {
    /// Records that the series had `value` during `seconds`.
    pub fn add(&mut self, resolution: Resolution, seconds: Range<i64>, value: f32) {
        let step = resolution.step;
        for slot in seconds.start / step..=(seconds.end - 1) / step {
            self.end_at(slot, resolution.slots);
            let overlap = seconds.end.min((slot + 1) * step) - seconds.start.max(slot * step);
            self.covered = self.covered.saturating_add(overlap as u32);
            if let Some(last) = self.points.back_mut() {
                *last = last.merge(Point::of(value), overlap as f64 / f64::from(self.covered));
            }
        }
    }

    /// Merges the points in `slots`. `None` is a gap.
    pub fn summary(&self, slots: Range<i64>) -> Option<Point> {
        let points = self
            .points
            .range(self.index(slots.start)..self.index(slots.end));
        let known = points.filter(|point| !point.mean.is_nan()).zip(1..);
        let merged = known.fold(Point::GAP, |merged, (point, count)| {
            merged.merge(*point, 1.0 / f64::from(count))
        });
        merged.mean.is_finite().then_some(merged)
    }

    /// The first slot with a value, from `slot` on.
    pub fn first_known(&self, slot: i64) -> Option<i64> {
        let mut points = (self.first_slot..).zip(&self.points).skip(self.index(slot));
        points
            .find(|(_, point)| !point.mean.is_nan())
            .map(|(slot, _)| slot)
    }

    /// Drops the points from `slot` on.
    pub fn truncate(&mut self, slot: i64) {
        self.points.truncate(self.index(slot));
    }

    pub fn next_slot(&self) -> i64 {
        self.first_slot + self.points.len() as i64
    }

    fn index(&self, slot: i64) -> usize {
        (slot - self.first_slot).clamp(0, self.points.len() as i64) as usize
    }

    /// Makes `slot` the last one.
    fn end_at(&mut self, slot: i64, slots_max: usize) {
        self.truncate(slot + 1);
        let expired = self.index(slot + 1 - slots_max as i64);
        self.points.drain(..expired);
        self.first_slot += expired as i64;
        if self.points.is_empty() {
            self.first_slot = slot;
        }
        if slot >= self.next_slot() {
            let length = (slot + 1 - self.first_slot) as usize;
            // Plain doubling would allocate 512 points for 290.
            self.points
                .reserve_exact(length.next_power_of_two().min(slots_max) - self.points.len());
            self.points.resize(length, Point::GAP);
            self.covered = 0;
        }
    }
}
