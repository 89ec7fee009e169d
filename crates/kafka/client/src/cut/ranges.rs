//! A set of offsets of one partition. Its text is the ranges, each after a plus sign: `+5-9+12-13`.

use std::fmt;
use std::ops::Range;

/// A set of offsets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OffsetRanges(
    /// Sorted. None is empty, and no two touch.
    Vec<Range<i64>>,
);

impl OffsetRanges {
    /// The empty set.
    pub const NONE: &Self = &Self(Vec::new());

    /// True without offsets.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Its ranges, in order.
    pub fn iter(&self) -> impl Iterator<Item = Range<i64>> {
        self.0.iter().cloned()
    }

    /// From its first offset to the one after its last.
    pub fn span(&self) -> Option<Range<i64>> {
        Some(self.0.first()?.start..self.0.last()?.end)
    }

    /// True if it has this offset.
    pub fn contains(&self, offset: i64) -> bool {
        let at = self.0.partition_point(|it| it.end <= offset);
        self.0.get(at).is_some_and(|it| it.start <= offset)
    }

    /// Its offsets in a range.
    #[must_use]
    pub fn within(&self, bounds: Range<i64>) -> Self {
        let later = &self.0[self.0.partition_point(|it| it.end <= bounds.start)..];
        let overlapping = later.iter().take_while(|it| it.start < bounds.end);
        let clipped = overlapping.map(|it| it.start.max(bounds.start)..it.end.min(bounds.end));
        clipped.collect()
    }

    /// The offsets of both.
    #[must_use]
    pub fn union(&self, other: &Self) -> Self {
        self.iter().chain(other.iter()).collect()
    }

    /// Its offsets that `other` lacks.
    #[must_use]
    pub fn without(&self, other: &Self) -> Self {
        let mut left = Vec::new();
        for Range { mut start, end } in self.iter() {
            for hole in other.within(start..end).iter() {
                left.push(start..hole.start);
                start = hole.end;
            }
            left.push(start..end);
        }
        left.into_iter().collect()
    }

    /// Splits a text into what precedes the ranges, and the ranges. Example: `3+5-9` gives `3` and the offsets 5 to 8.
    pub fn split(text: &str) -> Option<(&str, Self)> {
        let mut parts = text.split('+');
        let first = parts.next()?;
        let ranges = parts.map(|it| {
            let (start, end) = it.split_once('-')?;
            Some(start.parse().ok()?..end.parse().ok()?)
        });
        Some((first, ranges.collect::<Option<_>>()?))
    }
}

impl FromIterator<Range<i64>> for OffsetRanges {
    fn from_iter<T: IntoIterator<Item = Range<i64>>>(ranges: T) -> Self {
        let mut all = Vec::from_iter(ranges.into_iter().filter(|it| !it.is_empty()));
        all.sort_by_key(|it| it.start);
        all.dedup_by(|next, last| {
            let touches = next.start <= last.end;
            if touches {
                last.end = last.end.max(next.end);
            }
            touches
        });
        Self(all)
    }
}

impl fmt::Display for OffsetRanges {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        (self.0.iter()).try_for_each(|it| write!(out, "+{}-{}", it.start, it.end))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(bits: u8) -> OffsetRanges {
        let offsets = (0..8).rev().filter(|at| bits >> at & 1 == 1);
        offsets.map(|at| at..at + 1).collect()
    }

    #[test]
    fn each_operation_equals_that_on_bits() {
        assert_eq!(of(0b0110_1110).to_string(), "+1-4+5-7");
        for bits in 0..64 {
            let own = of(bits);
            assert_eq!(
                OffsetRanges::split(&format!("7{own}")),
                Some(("7", of(bits)))
            );
            assert!((0..8).all(|at| own.contains(at) == (bits >> at & 1 == 1)));
            assert_eq!(own.within(2..5), of(bits & 0b1_1100));
            for other in 0..64 {
                assert_eq!(own.union(&of(other)), of(bits | other));
                assert_eq!(own.without(&of(other)), of(bits & !other));
            }
        }
    }
}
