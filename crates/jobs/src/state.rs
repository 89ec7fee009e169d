//! The state of a job: an ordered map of bytes.
//!
//! Changes stay apart until the transaction that holds them is committed. So a step can compare the state before it with the state now, and a
//! failed transaction changes nothing.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;

/// An ordered map with the changes of the current step on top.
#[derive(Debug, Default)]
pub struct State {
    committed: BTreeMap<Bytes, Bytes>,
    /// `None` removes a key.
    changes: BTreeMap<Bytes, Option<Bytes>>,
}

impl State {
    /// The value of a key, with the changes of this step.
    pub fn get(&self, key: &[u8]) -> Option<Bytes> {
        match self.changes.get(key) {
            Some(changed) => changed.clone(),
            None => self.get_before(key),
        }
    }

    /// The value that a key had before this step.
    pub fn get_before(&self, key: &[u8]) -> Option<Bytes> {
        self.committed.get(key).cloned()
    }

    /// The first entry whose key starts with `prefix`, with the changes of this step.
    pub fn first(&self, prefix: &[u8]) -> Option<(Bytes, Bytes)> {
        self.entries(prefix).next()
    }

    /// Sets the value of a key.
    pub fn put(&mut self, key: Bytes, value: Bytes) {
        self.changes.insert(key, Some(value));
    }

    /// Removes a key.
    pub fn remove(&mut self, key: Bytes) {
        self.changes.insert(key, None);
    }

    /// The entries whose keys start with `prefix`, in order, with the changes of this step.
    pub fn scan(&self, prefix: &[u8]) -> Vec<(Bytes, Bytes)> {
        self.entries(prefix).collect()
    }

    /// The entries whose keys started with `prefix` before this step, in order.
    pub fn scan_before(&self, prefix: &[u8]) -> Vec<(Bytes, Bytes)> {
        let found = starting_with(&self.committed, prefix);
        found
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect()
    }

    /// The changes of this step to keys that start with `prefix`, in order. `None` removes a key.
    pub fn changed<'a>(
        &'a self,
        prefix: &'a [u8],
    ) -> impl Iterator<Item = (&'a Bytes, &'a Option<Bytes>)> {
        starting_with(&self.changes, prefix)
    }

    /// The same entries, one after the other.
    pub fn entries<'a>(&'a self, prefix: &'a [u8]) -> impl Iterator<Item = (Bytes, Bytes)> {
        let mut committed = starting_with(&self.committed, prefix).peekable();
        let mut changed = self.changed(prefix).peekable();
        let next = move || {
            let Some((key, _)) = changed.peek() else {
                return committed.next().map(|(key, value)| (key, Some(value)));
            };
            let unchanged = committed.next_if(|(old, _)| old < key);
            if let Some((key, value)) = unchanged {
                return Some((key, Some(value)));
            }
            let _ = committed.next_if(|(old, _)| old == key); // it was replaced
            changed.next().map(|(key, value)| (key, value.as_ref()))
        };
        let entries = std::iter::from_fn(next);
        entries.filter_map(|(key, value)| Some((key.clone(), value?.clone())))
    }

    /// Ends a step whose transaction is committed.
    pub fn commit(&mut self) {
        for (key, changed) in std::mem::take(&mut self.changes) {
            self.load(&key, changed.as_deref());
        }
    }

    /// Applies a committed change. It stores copies, so that a small entry doesn't keep a whole response or batch in memory.
    pub(crate) fn load(&mut self, key: &[u8], value: Option<&[u8]>) {
        let Some(value) = value.map(Bytes::copy_from_slice) else {
            self.committed.remove(key);
            return;
        };
        match self.committed.get_mut(key) {
            Some(old) => *old = value,
            None => {
                self.committed.insert(Bytes::copy_from_slice(key), value);
            }
        }
    }

    /// Ends a step whose transaction is aborted.
    pub fn abort(&mut self) {
        self.changes.clear();
    }
}

fn starting_with<'a, V>(
    entries: &'a BTreeMap<Bytes, V>,
    prefix: &'a [u8],
) -> impl Iterator<Item = (&'a Bytes, &'a V)> {
    let from = entries.range::<[u8], _>((Bound::Included(prefix), Bound::Unbounded));
    from.take_while(move |(key, _)| key.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_sees_its_changes_and_what_was_before() {
        let bytes = Bytes::from_static;
        let mut state = State::default();
        state.put(bytes(b"a1"), bytes(b"one"));
        state.put(bytes(b"a2"), bytes(b"two"));
        state.put(bytes(b"b1"), bytes(b"other"));
        state.commit();
        state.put(bytes(b"a1"), bytes(b"new"));
        state.remove(bytes(b"a2"));
        assert_eq!(state.scan(b"a"), [(bytes(b"a1"), bytes(b"new"))]);
        assert_eq!(state.first(b"a"), Some((bytes(b"a1"), bytes(b"new"))));
        assert_eq!(state.first(b"a2"), None);
        assert_eq!(state.scan_before(b"a").len(), 2);
        assert_eq!(state.changed(b"a").count(), 2);
        assert_eq!(state.get(b"a2"), None);
        state.abort();
        assert_eq!(state.get(b"a2"), Some(bytes(b"two")));
    }

    /// All keys of one byte, changed in many ways, beside a plain map.
    #[test]
    fn a_scan_merges_changes() {
        let key = |number: u8| Bytes::copy_from_slice(&[number % 2, number]);
        let mut state = State::default();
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
                let wanted = wanted.map(|(key, value)| (key.clone(), value.clone()));
                let wanted: Vec<_> = wanted.collect();
                assert_eq!(state.first(prefix), wanted.first().cloned());
                assert_eq!(state.scan(prefix), wanted);
            }
            if round % 4 == 0 {
                state.commit();
                assert_eq!(state.scan(b""), state.scan_before(b""));
            }
        }
    }
}
