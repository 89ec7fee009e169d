//! Waiters for positions, released in the order of their positions.
//!
//! Invariant: after `reached(position)`, no waiter is left at or below `position`.

use std::collections::BTreeMap;

/// Waiters by position. Example: with waiters at 10, 20 and 30, `reached(25)` releases those at 10 and 20, in that order.
#[derive(Debug, Clone)]
pub struct OffsetWaiters<T> {
    waiting: BTreeMap<i64, Vec<T>>,
    count: usize,
}

impl<T> Default for OffsetWaiters<T> {
    fn default() -> Self {
        Self {
            waiting: BTreeMap::new(),
            count: 0,
        }
    }
}

impl<T> OffsetWaiters<T> {
    /// Adds a waiter for `position`. If the position was reached already, the next [`Self::reached`] releases the waiter.
    pub fn wait(&mut self, position: i64, waiter: T) {
        self.waiting.entry(position).or_default().push(waiter);
        self.count += 1;
    }

    /// Releases the waiters for `position` and all lower positions.
    pub fn reached(&mut self, position: i64) -> Vec<T> {
        if self
            .waiting
            .first_key_value()
            .is_none_or(|(first, _)| *first > position)
        {
            return Vec::new();
        }
        let later = self.waiting.split_off(&position.saturating_add(1));
        let released: Vec<T> = std::mem::replace(&mut self.waiting, later)
            .into_values()
            .flatten()
            .collect();
        self.count -= released.len();
        released
    }

    /// Releases all waiters, because their positions will never be reached.
    pub fn abandon(&mut self) -> Vec<T> {
        self.count = 0;
        std::mem::take(&mut self.waiting)
            .into_values()
            .flatten()
            .collect()
    }

    /// Drops the waiters that `still_waits` rejects.
    pub fn retain(&mut self, mut still_waits: impl FnMut(&T) -> bool) {
        self.waiting.retain(|_, waiters| {
            waiters.retain(&mut still_waits);
            !waiters.is_empty()
        });
        self.count = self.waiting.values().map(Vec::len).sum();
    }

    pub fn len(&self) -> usize {
        self.count
    }

    pub fn is_empty(&self) -> bool {
        self.count == 0
    }
}

#[cfg(test)]
mod tests;
