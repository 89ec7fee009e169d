//! Timers by key and by due time.
//!
//! Invariant: both maps hold the same timers. No operation walks all of them.

use std::collections::{BTreeMap, BTreeSet};

/// Milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Timestamp(pub i64);

pub(crate) struct Timers<K> {
    by_key: BTreeMap<K, Timestamp>,
    by_time: BTreeSet<(Timestamp, K)>,
}

impl<K> Default for Timers<K> {
    fn default() -> Self {
        Self {
            by_key: BTreeMap::new(),
            by_time: BTreeSet::new(),
        }
    }
}

impl<K: Ord + Clone> Timers<K> {
    /// Sets a timer. Replaces the previous one with the same key.
    pub(crate) fn arm(&mut self, key: K, at: Timestamp) {
        self.cancel(&key);
        self.by_time.insert((at, key.clone()));
        self.by_key.insert(key, at);
        debug_assert_eq!(self.by_key.len(), self.by_time.len());
    }

    /// Removes a timer, if it is set.
    pub(crate) fn cancel(&mut self, key: &K) {
        if let Some((key, at)) = self.by_key.remove_entry(key) {
            let was_there = self.by_time.remove(&(at, key));
            assert!(was_there, "both maps hold the same timers");
        }
    }

    /// The timers that are due, in key order. They stay set until [`Self::take`].
    pub(crate) fn due(&self, now: Timestamp) -> Vec<K> {
        let due = self.by_time.iter().take_while(|(at, _)| *at <= now);
        let mut due: Vec<K> = due.map(|(_, key)| key.clone()).collect();
        due.sort();
        due
    }

    /// Removes a timer if it is due. False if it isn't, or isn't set.
    pub(crate) fn take(&mut self, key: &K, now: Timestamp) -> bool {
        let is_due = self.by_key.get(key).is_some_and(|at| *at <= now);
        if is_due {
            self.cancel(key);
        }
        is_due
    }

    /// Due time of the next timer.
    pub(crate) fn next_due(&self) -> Option<Timestamp> {
        self.by_time.first().map(|(at, _)| *at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timer_fires_once_at_its_latest_due_time() {
        let mut timers = Timers::default();
        for (key, at) in [("b", 5), ("a", 7), ("c", 9), ("b", 8), ("d", 1)] {
            timers.arm(key, Timestamp(at));
        }
        timers.cancel(&"d");
        timers.cancel(&"nobody");
        assert_eq!(timers.next_due(), Some(Timestamp(7)));
        assert!(timers.due(Timestamp(6)).is_empty());
        assert!(!timers.take(&"a", Timestamp(6)));
        assert_eq!(timers.due(Timestamp(8)), ["a", "b"]);
        assert!(timers.take(&"a", Timestamp(8)) && timers.take(&"b", Timestamp(8)));
        assert!(!timers.take(&"a", Timestamp(8)));
        assert_eq!(timers.next_due(), Some(Timestamp(9)));
    }
}
