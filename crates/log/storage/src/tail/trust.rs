//! The bytes of a segment that need no check before they are served, because this process has just written or checked them.

use std::ops::Range;

use crate::limits::TRUSTED_RANGES_MAX;

#[derive(Debug, Default)]
pub(super) struct Trust {
    /// This process has written all bytes from this position on, or will.
    written_from: u64,
    /// They neither overlap nor touch. The one that has grown last comes last.
    checked: Vec<Range<u64>>,
}

impl Trust {
    pub(super) fn covers(&self, bytes: &Range<u64>) -> bool {
        let end = bytes.end.min(self.written_from);
        bytes.start >= end
            || (self.checked.iter()).any(|it| it.start <= bytes.start && end <= it.end)
    }

    pub(super) fn add(&mut self, mut bytes: Range<u64>) {
        self.checked.retain(|other| {
            let is_apart = other.end < bytes.start || bytes.end < other.start;
            if !is_apart {
                bytes = bytes.start.min(other.start)..bytes.end.max(other.end);
            }
            is_apart
        });
        if self.checked.len() == TRUSTED_RANGES_MAX {
            self.checked.remove(0);
        }
        self.checked.push(bytes);
    }

    /// Trusts no byte before the position `end`.
    pub(super) fn clear(&mut self, end: u64) {
        self.written_from = self.written_from.max(end);
        self.checked = Vec::new();
    }
}
