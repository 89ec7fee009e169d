//! The Raft log in memory, as the library reads it. It includes entries whose write is still in flight.
//!
//! Entries stay until the second snapshot after them, so that a follower that lags a little needs no snapshot.

use std::collections::VecDeque;

use raft::eraftpb::{self, Entry, HardState};
use raft::{GetEntriesContext, RaftState, Storage, StorageError};

use crate::snapshot::Snapshot;
use crate::store::Stored;

#[derive(Debug)]
pub(crate) struct Entries {
    initial: HardState,
    snapshot: Option<Snapshot>,
    /// Index and term of the entry before the first.
    before: (u64, u64),
    entries: VecDeque<Entry>,
}

impl Entries {
    pub(crate) fn new(stored: Stored) -> Self {
        let base = stored.snapshot.as_ref().map(|snapshot| &snapshot.base);
        Self {
            initial: HardState {
                term: stored.vote.term,
                vote: stored.vote.candidate,
                commit: stored.commit,
                ..HardState::default()
            },
            before: base.map_or((0, 0), |base| (base.index, base.term)),
            snapshot: stored.snapshot,
            entries: stored.entries.into(),
        }
    }

    pub(crate) fn latest_snapshot(&self) -> Option<&Snapshot> {
        self.snapshot.as_ref()
    }

    /// Replaces the entries from the first new index on.
    pub(crate) fn append(&mut self, entries: &[Entry]) {
        if let Some(first) = entries.first() {
            let kept = self.position(first.index);
            assert!(kept <= self.entries.len(), "entries are consecutive");
            self.entries.truncate(kept);
            self.entries.extend(entries.iter().cloned());
        }
    }

    /// Replaces everything by the leader's snapshot.
    pub(crate) fn install(&mut self, snapshot: Snapshot) {
        self.before = (snapshot.base.index, snapshot.base.term);
        self.entries.clear();
        self.snapshot = Some(snapshot);
    }

    /// Takes a snapshot of this node, unless a newer one was installed meanwhile. Returns the one that it replaces.
    pub(crate) fn compact(&mut self, snapshot: Snapshot) -> Option<Snapshot> {
        let old = (self.snapshot).take_if(|old| old.base.index < snapshot.base.index)?;
        self.entries.drain(..self.position(old.base.index + 1));
        self.before = (old.base.index, old.base.term);
        self.snapshot = Some(snapshot);
        Some(old)
    }

    fn position(&self, index: u64) -> usize {
        let position = index.checked_sub(self.before.0 + 1);
        let position = position.and_then(|position| usize::try_from(position).ok());
        position.expect("the index is after the compacted entries")
    }
}

impl Storage for Entries {
    fn initial_state(&self) -> raft::Result<RaftState> {
        let members = self.snapshot.as_ref().map(|it| it.base.roster.conf_state());
        let members = members.unwrap_or_default();
        Ok(RaftState::new(self.initial.clone(), members))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        _: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        if low <= self.before.0 {
            return Err(StorageError::Compacted.into());
        }
        let range = self.position(low)..self.position(high);
        let mut entries = Vec::from_iter(self.entries.range(range).cloned());
        raft::util::limit_size(&mut entries, max_size.into());
        Ok(entries)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        if index < self.before.0 {
            return Err(StorageError::Compacted.into());
        }
        if index == self.before.0 {
            return Ok(self.before.1);
        }
        let entry = self.entries.get(self.position(index));
        Ok(entry.ok_or(StorageError::Unavailable)?.term)
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.before.0 + 1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.entries.back().map_or(self.before.0, |last| last.index))
    }

    fn snapshot(&self, _: u64, to: u64) -> raft::Result<eraftpb::Snapshot> {
        // The receiver would ignore a snapshot that doesn't name it. A newer one is being written.
        let snapshot = self.snapshot.as_ref();
        let snapshot = snapshot.filter(|it| it.base.roster.member(to).is_some());
        let snapshot = snapshot.ok_or(StorageError::SnapshotTemporarilyUnavailable)?;
        Ok(snapshot.for_raft())
    }
}
