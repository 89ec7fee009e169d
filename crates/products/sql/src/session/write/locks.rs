//! Locks on topics, for the sessions of one process.
//!
//! Invariant: no wait is longer than [`LOCK_WAIT_MAX`]. The caller then goes on without the lock, so one slow session can't stop the others.
//! The detection of conflicts doesn't depend on these locks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, Weak};

use mainstem_stdx::lock;
use tokio::sync::{OwnedRwLockReadGuard, OwnedRwLockWriteGuard, RwLock};
use tokio::time::{Instant, timeout_at};

use crate::limits::LOCK_WAIT_MAX;

/// Commits take turns. So a loser notices its conflict before it sends a record, and leaves no aborted ones in the topic.
pub(super) static COMMIT_TURNS: TopicLocks = TopicLocks::new();
/// The markers of a commit reach its partitions one by one. A query doesn't choose its ends meanwhile.
pub(in crate::session) static MARKERS: TopicLocks = TopicLocks::new();

pub(in crate::session) struct TopicLocks(Mutex<BTreeMap<String, Weak<RwLock<()>>>>);

impl TopicLocks {
    const fn new() -> Self {
        Self(Mutex::new(BTreeMap::new()))
    }

    pub(super) async fn exclusive(&self, topics: BTreeSet<&str>) -> Vec<OwnedRwLockWriteGuard<()>> {
        let (deadline, mut held) = (Instant::now() + LOCK_WAIT_MAX, Vec::new());
        for topic in topics {
            held.extend(timeout_at(deadline, self.of(topic).write_owned()).await);
        }
        held
    }

    pub(in crate::session) async fn shared(
        &self,
        topics: BTreeSet<&str>,
    ) -> Vec<OwnedRwLockReadGuard<()>> {
        let (deadline, mut held) = (Instant::now() + LOCK_WAIT_MAX, Vec::new());
        for topic in topics {
            held.extend(timeout_at(deadline, self.of(topic).read_owned()).await);
        }
        held
    }

    fn of(&self, topic: &str) -> Arc<RwLock<()>> {
        let mut all = lock(&self.0);
        all.get(topic).and_then(Weak::upgrade).unwrap_or_else(|| {
            all.retain(|_, it| it.strong_count() > 0);
            let new = Arc::default();
            all.insert(topic.to_owned(), Arc::downgrade(&new));
            new
        })
    }
}
