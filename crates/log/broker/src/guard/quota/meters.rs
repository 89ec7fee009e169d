//! A bounded table of what each group of clients has used.
//!
//! Invariant: it holds at most [`QUOTA_METERS_MAX`] meters, and no names. When it's full, it drops meters that weren't used for the longest time. So a
//! client that invents ids neither grows memory nor takes anything away from others.

use std::collections::HashMap;
use std::sync::Mutex;

use mainstem_stdx::lock;

use crate::limits::QUOTA_METERS_MAX;

/// Each shard has its own lock, so cores rarely wait for each other.
const SHARDS: usize = 16;
const GENERATION_MAX: usize = QUOTA_METERS_MAX / SHARDS / 2;

#[derive(Debug, Default)]
pub(super) struct Meters<M>([Mutex<Shard<M>>; SHARDS]);

/// A meter moves to `recent` when it's used. When `recent` is full, it replaces `older`.
#[derive(Debug, Default)]
struct Shard<M> {
    recent: HashMap<u64, M>,
    older: HashMap<u64, M>,
}

impl<M: Default> Meters<M> {
    /// Calls `update` with the meter that has this id, or with a new one.
    pub(super) fn with<R>(&self, id: u64, update: impl FnOnce(&mut M) -> R) -> R {
        let shard = &self.0[id as usize % SHARDS];
        let mut shard = lock(shard);
        if let Some(meter) = shard.recent.get_mut(&id) {
            return update(meter);
        }
        let meter = shard.older.remove(&id).unwrap_or_default();
        if shard.recent.len() >= GENERATION_MAX {
            shard.older = std::mem::take(&mut shard.recent);
        }
        update(shard.recent.entry(id).or_insert(meter))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invented_ids_neither_grow_the_table_nor_evict_a_busy_client() {
        let meters = Meters::<u64>::default();
        let invented = 3 * QUOTA_METERS_MAX as u64;
        for id in 1..=invented {
            meters.with(id, |_| ());
            meters.with(0, |used| *used += 1);
        }
        assert_eq!(meters.with(0, |used| *used), invented);
        let shards = meters.0.iter().map(|shard| shard.lock().unwrap());
        let held: usize = shards
            .map(|shard| shard.recent.len() + shard.older.len())
            .sum();
        assert!(held <= QUOTA_METERS_MAX, "{held}");
    }
}
