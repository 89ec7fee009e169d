//! Which leaders this node's fetchers haven't heard from, and which of them it can't even connect to.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use mainstem_stdx::lock;

use super::limits::LEADER_SILENCE_MS;

#[derive(Debug, Default)]
pub(crate) struct Reach {
    /// For each leader with a fetcher, the end of its last round.
    fetched_ms: Mutex<BTreeMap<i32, i64>>,
    unreached: Mutex<Vec<i32>>,
}

impl Reach {
    pub(crate) fn note_round(&self, leader: i32, now_ms: i64) {
        lock(&self.fetched_ms).insert(leader, now_ms);
    }

    /// Its fetcher has ended.
    pub(crate) fn forget(&self, leader: i32) {
        lock(&self.fetched_ms).remove(&leader);
    }

    /// The nodes to try. An unreached one stays among them after it has lost its partitions, or it would get them back.
    pub(crate) fn doubted(&self, now_ms: i64) -> BTreeSet<i32> {
        let fetched = lock(&self.fetched_ms);
        let silent = fetched
            .iter()
            .filter(|(_, at_ms)| now_ms - **at_ms >= LEADER_SILENCE_MS);
        silent.map(|(id, _)| *id).chain(self.unreached()).collect()
    }

    pub(crate) fn unreached(&self) -> Vec<i32> {
        lock(&self.unreached).clone()
    }

    pub(crate) fn set_unreached(&self, ids: Vec<i32>) {
        *lock(&self.unreached) = ids;
    }
}
