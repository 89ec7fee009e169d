//! The state of a job: an ordered map of bytes.
//!
//! The changes of a step stay apart until its transaction begins. So a step can compare the state before it with the state now, and a
//! dropped step changes nothing.
//!
//! The committed entries may be on disk. If a read fails there, it finds nothing, and the runtime drops the step.

pub(crate) mod committed;
pub(crate) mod disk;
pub(crate) mod lines;
pub(crate) mod overlay;
pub(crate) mod packed;
pub(crate) mod small;
pub(crate) mod versions;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use bytes::Bytes;

use crate::runtime::threads::Threads;
use crate::state::committed::Committed;
use crate::state::overlay::overlay;
use crate::state::small::SmallBytes;

/// `None` removes a key.
pub(crate) type Changes = BTreeMap<SmallBytes, Option<SmallBytes>>;

/// An ordered map with the changes of the current step on top.
#[derive(Debug, Default)]
pub struct JobState {
    pub(crate) committed: Committed,
    pub(crate) changes: Changes,
    /// Those that share the work of a large step.
    pub threads: Threads,
    /// True if the turn has more records after this step. No reader relies on the output before the turn ends.
    pub has_more_input: bool,
}

impl JobState {
    /// The value of a key, with the changes of this step.
    pub fn get(&self, key: &[u8]) -> Option<&[u8]> {
        let key = SmallBytes::new(key);
        match self.changes.get(&key) {
            Some(changed) => changed.as_deref(),
            None => self.committed.get(&key),
        }
    }

    /// The value that a key had before this step.
    pub fn get_before(&self, key: &[u8]) -> Option<&[u8]> {
        self.committed.get(&SmallBytes::new(key))
    }

    /// Sets the value of a key.
    pub fn put(&mut self, key: Bytes, value: Bytes) {
        self.set(&key, Some(&value));
    }

    /// Removes a key.
    pub fn remove(&mut self, key: Bytes) {
        self.set(&key, None);
    }

    /// Sets the value of a key, or removes the key.
    pub fn set(&mut self, key: &[u8], value: Option<&[u8]>) {
        self.committed.release();
        self.changes
            .insert(SmallBytes::new(key), value.map(SmallBytes::new));
    }

    /// Like [`Self::set`], but returns the previous value. If that is the same, the log gets no record.
    pub fn replace(&mut self, key: SmallBytes, value: Option<SmallBytes>) -> Option<SmallBytes> {
        self.committed.release();
        match self.changes.entry(key) {
            Entry::Occupied(mut changed) => changed.insert(value),
            Entry::Vacant(unchanged) => {
                let before = self.committed.get(unchanged.key()).map(SmallBytes::new);
                if before != value {
                    unchanged.insert(value);
                }
                before
            }
        }
    }

    /// Like [`Self::set`] for each entry. It is quickest for sorted keys.
    pub fn set_all(&mut self, entries: Vec<(SmallBytes, Option<SmallBytes>)>) {
        self.committed.release();
        // Merging two trees passes over both.
        match entries.len() > self.changes.len() / 4 {
            true => self.changes.append(&mut entries.into_iter().collect()),
            false => self.changes.extend(entries),
        }
    }

    /// False if reads go to the disk. What they find takes memory until the next change.
    pub fn is_in_memory(&self) -> bool {
        self.committed.is_in_memory()
    }

    /// The threads that may read it. From disk, only the job's own does.
    pub fn readers(&self) -> Threads {
        let count = if self.is_in_memory() {
            self.threads.count
        } else {
            1
        };
        Threads {
            count,
            ..self.threads
        }
    }

    /// Removes a key that this step may have added. Then the log gets neither the entry nor a tombstone.
    pub fn discard(&mut self, key: &[u8]) {
        let key = SmallBytes::new(key);
        self.committed.release();
        match self.committed.get(&key) {
            Some(_) => self.changes.insert(key, None),
            None => self.changes.remove(&key),
        };
    }

    /// The entries whose keys start with `prefix`, in order, with the changes of this step.
    pub fn scan<'a>(&'a self, prefix: &[u8]) -> impl Iterator<Item = (&'a [u8], &'a [u8])> {
        self.scan_from(prefix, prefix)
    }

    /// Like [`Self::scan`], from the key `start`, which begins with `prefix`.
    pub fn scan_from<'a>(
        &'a self,
        prefix: &[u8],
        start: &[u8],
    ) -> impl Iterator<Item = (&'a [u8], &'a [u8])> {
        let changed = self.changes.range(SmallBytes::new(start)..);
        let changed = changed.map(|(key, value)| (&key[..], value.as_deref()));
        let changed = changed.take_while(move |(key, _)| key.starts_with(prefix));
        overlay(self.committed.scan(prefix, start), changed)
    }

    /// The entries whose keys started with `prefix` before this step, in order.
    pub fn scan_before<'a>(&'a self, prefix: &[u8]) -> impl Iterator<Item = (&'a [u8], &'a [u8])> {
        self.committed.scan(prefix, prefix)
    }

    /// Like [`Self::scan_before`], from the key `start`, which begins with `prefix`.
    pub fn scan_before_from<'a>(
        &'a self,
        prefix: &[u8],
        start: &[u8],
    ) -> impl Iterator<Item = (&'a [u8], &'a [u8])> {
        self.committed.scan(prefix, start)
    }

    /// The changes of this step to keys that start with `prefix`, in order. `None` removes a key.
    pub fn changed<'a>(
        &'a self,
        prefix: &[u8],
    ) -> impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)> {
        let changes = self.changes.range(SmallBytes::new(prefix)..);
        let changes = changes.map(|(key, value)| (&key[..], value.as_deref()));
        changes.take_while(move |(key, _)| prefix.is_empty() || key.starts_with(prefix))
    }

    /// Ends a step, and keeps its changes.
    pub fn commit(&mut self) {
        let changes = std::mem::take(&mut self.changes);
        let changes = changes.iter().map(|(key, value)| (key, value.as_deref()));
        self.committed
            .set_sorted(&Vec::from_iter(changes), self.threads);
    }

    /// Ends a step, and drops its changes.
    pub fn abort(&mut self) {
        self.changes.clear();
    }

    /// Applies a committed change.
    pub fn load(&mut self, key: &[u8], value: Option<&[u8]>) {
        self.committed.set(&SmallBytes::new(key), value);
    }

    pub(crate) fn count_changes(&self) -> usize {
        self.changes.len()
    }

    /// Makes every entry a change of this step.
    pub(crate) fn change_all(&mut self) {
        let all = self
            .scan(b"")
            .map(|(key, value)| (SmallBytes::new(key), Some(SmallBytes::new(value))));
        self.set_all(all.collect());
    }

    /// About the memory that the changes of this step use.
    pub(crate) fn changed_bytes(&self) -> usize {
        let size = |(key, value): (&SmallBytes, &Option<SmallBytes>)| {
            2 * size_of::<SmallBytes>() + key.len() + value.as_deref().map_or(0, <[u8]>::len)
        };
        self.changes.iter().map(size).sum()
    }

    /// The bytes of memory that the committed entries use.
    pub fn memory(&self) -> usize {
        self.committed.memory()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_sees_its_changes_and_what_was_before() {
        let bytes = Bytes::from_static;
        let mut state = JobState::default();
        state.put(bytes(b"a1"), bytes(b"one"));
        state.put(bytes(b"a2"), bytes(b"two"));
        state.put(bytes(b"b1"), bytes(b"other"));
        state.commit();
        state.put(bytes(b"a1"), bytes(b"new"));
        state.remove(bytes(b"a2"));
        assert!(state.scan(b"a").eq([(&b"a1"[..], &b"new"[..])]));
        assert_eq!(state.scan(b"a2").next(), None);
        assert_eq!(state.scan_before(b"a").count(), 2);
        assert_eq!(state.changed(b"a").count(), 2);
        assert_eq!(state.get(b"a2"), None);
        state.abort();
        assert_eq!(state.get(b"a2"), Some(&b"two"[..]));
    }

    /// All keys of one byte, changed in many ways, beside a plain map.
    #[test]
    fn a_scan_merges_changes() {
        let key = |number: u8| Bytes::copy_from_slice(&[number % 2, number]);
        let mut state = JobState::default();
        let mut plain = BTreeMap::new();
        for round in 0u8..40 {
            for number in (0..60).filter(|number| (number / 2 + round) % 5 == 0) {
                if (number + round) % 3 == 0 {
                    state.remove(key(number));
                    plain.remove(&key(number));
                } else {
                    state.put(key(number), key(round));
                    plain.insert(key(number), key(round));
                }
            }
            for prefix in [&b""[..], &[0], &[1], &[1, 7], &[2]] {
                let wanted = plain.iter().filter(|(key, _)| key.starts_with(prefix));
                let wanted = wanted.map(|(key, value)| (&key[..], &value[..]));
                assert!(state.scan(prefix).eq(wanted), "{round} {prefix:?}");
            }
            if round % 4 == 0 {
                state.commit();
                assert!(state.scan(b"").eq(state.scan_before(b"")));
            }
        }
    }
}
