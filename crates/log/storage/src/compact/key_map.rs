//! The last offset of each key, in bounded memory: 24 bytes a key, however long the keys are.
//!
//! The map holds hashes, not keys. If two keys had the same hash, compaction would delete the last record of one of them. So the hash
//! has 128 bits and a random secret: nobody can find two such keys, whatever they write to the log.

use std::hash::{BuildHasher, RandomState};

/// Two halves of a hash, and the offset plus 1. All zero: free.
type Slot = [u64; 3];

/// Bytes of a key in the map.
const SLOT_BYTES: usize = size_of::<Slot>();

const _: () = assert!(SLOT_BYTES == 24);

#[derive(Debug)]
pub(super) struct KeyMap {
    slots: Vec<Slot>,
    count: usize,
    count_max: usize,
    /// SipHash has 64 bits, so each half has a secret of its own.
    secrets: [RandomState; 2],
    /// Tests shorten the hash, to prove that they would detect collisions.
    #[cfg(test)]
    pub(super) hash_bits: [u64; 2],
}

/// The map has no room for another key.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Full;

#[allow(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the conversion saturates"
)]
fn scaled(count: usize, factor: f64) -> usize {
    (count as f64 * factor) as usize
}

impl KeyMap {
    /// A map for up to `keys` keys, or for as many as fit in `bytes_max`. At most a share of `load_factor` is filled, because
    /// searches get slow in a full map.
    pub(super) fn new(keys: usize, bytes_max: usize, load_factor: f64) -> Self {
        let load_factor = load_factor.clamp(0.01, 1.0);
        let wanted = scaled(keys, 1.0 / load_factor);
        // One slot stays free, so that every search ends.
        let slots = wanted.saturating_add(1).min(bytes_max / SLOT_BYTES).max(2);
        Self {
            slots: vec![[0; 3]; slots],
            count: 0,
            count_max: scaled(slots, load_factor).clamp(1, slots - 1),
            secrets: [RandomState::new(), RandomState::new()],
            #[cfg(test)]
            hash_bits: [u64::MAX; 2],
        }
    }

    /// Records that `key` has a record at `offset`, which must be higher than all offsets so far. As in Apache Kafka, a full map
    /// doesn't take known keys either.
    pub(super) fn insert(&mut self, key: &[u8], offset: i64) -> Result<(), Full> {
        if self.count >= self.count_max {
            return Err(Full);
        }
        let [first, second] = self.hash(key);
        let at = self.position_of([first, second]);
        if let Some(slot) = self.slots.get_mut(at) {
            self.count += usize::from(slot[2] == 0);
            *slot = [first, second, offset.cast_unsigned() + 1];
        }
        Ok(())
    }

    /// The last offset of a key.
    pub(super) fn get(&self, key: &[u8]) -> Option<i64> {
        let slot = self.slots.get(self.position_of(self.hash(key)))?;
        slot[2].checked_sub(1).map(u64::cast_signed)
    }

    /// How full the map is, from 0 to 1.
    pub(super) fn utilization(&self) -> f64 {
        self.count as f64 / self.slots.len() as f64
    }

    fn hash(&self, key: &[u8]) -> [u64; 2] {
        let halves = self.secrets.each_ref().map(|secret| secret.hash_one(key));
        #[cfg(test)]
        let halves = [0, 1].map(|half| halves[half] & self.hash_bits[half]);
        halves
    }

    /// The slot of a hash, or the free one where it belongs.
    fn position_of(&self, hash: [u64; 2]) -> usize {
        let count = self.slots.len();
        let start = (u128::from(hash[0]) * count as u128) >> 64;
        let start = usize::try_from(start).unwrap_or(0);
        let is_here = |at: &usize| {
            let slot = self.slots.get(*at);
            slot.is_none_or(|slot| slot[2] == 0 || [slot[0], slot[1]] == hash)
        };
        let found = (start..count).chain(0..start).find(is_here);
        found.unwrap_or(start)
    }
}
