//! Share sessions: the partitions that a member fetches from this node, and the order of its requests.
//!
//! Invariant: a session ends with the connection that opened it, and its records are released then.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use mainstem_coordinator::share::in_flight::ShareSessionId;
use mainstem_protocol::{ErrorCode, Str};
use mainstem_stdx::lock;

use super::Queue;
use crate::limits::{SHARE_PARTITIONS_MAX, SHARE_SESSION_PARTITIONS_MAX};
use crate::replica::partition::PartitionId;

/// The session epoch of a request that opens a session.
pub(crate) const OPEN: i32 = 0;
/// The session epoch of a request that closes its session.
pub(crate) const CLOSE: i32 = -1;

/// The default is for a request without a connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ConnectionId(u64);

/// Ends the sessions of a connection when it is dropped.
#[derive(Debug)]
pub(crate) struct SessionScope {
    pub(crate) id: ConnectionId,
    sessions: Arc<Sessions>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Member {
    pub(crate) group: Str,
    pub(crate) id: Str,
}

#[derive(Debug, Default)]
pub(crate) struct Sessions {
    table: Mutex<Table>,
    last_id: AtomicU64,
}

#[derive(Debug, Default)]
struct Table {
    entries: HashMap<Member, Entry>,
    /// The sum over all sessions.
    slots: usize,
}

#[derive(Debug)]
struct Entry {
    connection: ConnectionId,
    next_epoch: i32,
    session: Arc<Session>,
}

#[derive(Debug)]
pub(crate) struct Session {
    pub(crate) member: Member,
    pub(crate) owner: ShareSessionId,
    turns: AtomicUsize,
    /// Empty once the session has ended.
    slots: Mutex<BTreeMap<PartitionId, Slot>>,
}

#[derive(Debug, Default)]
struct Slot {
    /// False after the member has removed the partition. It may still acknowledge its records.
    is_fetched: bool,
    queue: Option<Arc<Queue>>,
}

impl Sessions {
    pub(crate) fn scope(self: &Arc<Self>) -> SessionScope {
        SessionScope {
            id: ConnectionId(self.next_id()),
            sessions: self.clone(),
        }
    }

    /// Opens a session without partitions. A member that opens its session again keeps its records.
    pub(crate) fn open(
        &self,
        member: &Member,
        connection: ConnectionId,
        sessions_max: usize,
    ) -> Result<Arc<Session>, ErrorCode> {
        let mut table = lock(&self.table);
        let session = match table.entries.get(member) {
            Some(entry) => entry.session.clone(),
            None if table.entries.len() >= sessions_max => {
                return Err(ErrorCode::ShareSessionLimitReached);
            }
            None => Arc::new(Session {
                member: Member {
                    group: member.group.detached(),
                    id: member.id.detached(),
                },
                owner: ShareSessionId(self.next_id()),
                turns: AtomicUsize::new(0),
                slots: Mutex::default(),
            }),
        };
        for slot in lock(&session.slots).values_mut() {
            slot.is_fetched = false;
        }
        let entry = Entry {
            connection,
            next_epoch: 1,
            session: session.clone(),
        };
        table.entries.insert(session.member.clone(), entry);
        Ok(session)
    }

    /// Checks the epoch of a request in an open session.
    pub(crate) fn resume(&self, member: &Member, epoch: i32) -> Result<Arc<Session>, ErrorCode> {
        if epoch == OPEN {
            return Err(ErrorCode::InvalidShareSessionEpoch);
        }
        let mut table = lock(&self.table);
        let entry = table.entries.get_mut(member);
        let entry = entry.ok_or(ErrorCode::ShareSessionNotFound)?;
        if epoch == entry.next_epoch {
            entry.next_epoch = epoch.checked_add(1).unwrap_or(1);
        } else if epoch != CLOSE {
            return Err(ErrorCode::InvalidShareSessionEpoch);
        }
        Ok(entry.session.clone())
    }

    /// Adds and removes partitions. Ends a session that grows beyond a limit.
    pub(crate) fn update(
        &self,
        session: &Session,
        added: impl Iterator<Item = PartitionId>,
        removed: impl Iterator<Item = PartitionId>,
    ) -> Result<(), ErrorCode> {
        let mut table = lock(&self.table);
        if !table.has(session) {
            return Err(ErrorCode::ShareSessionNotFound);
        }
        let mut slots = lock(&session.slots);
        table.slots -= slots.len();
        for id in added {
            let slot = slots.entry(id).or_default();
            if !std::mem::replace(&mut slot.is_fetched, true) {
                slot.queue.take_if(|queue| !queue.enter(session.owner));
            }
        }
        for id in removed {
            if let Some(slot) = slots.get_mut(&id) {
                slot.is_fetched = false;
            }
        }
        slots.retain(|_, slot| slot.is_fetched || slot.open_queue().is_some());
        table.slots += slots.len();
        if slots.len() > SHARE_SESSION_PARTITIONS_MAX || table.slots > SHARE_PARTITIONS_MAX {
            drop(slots);
            table.end(session);
            return Err(ErrorCode::ShareSessionLimitReached);
        }
        Ok(())
    }

    pub(crate) fn close(&self, session: &Session) {
        lock(&self.table).end(session);
    }

    fn next_id(&self) -> u64 {
        self.last_id.fetch_add(1, Ordering::Relaxed) + 1
    }
}

impl Table {
    fn has(&self, session: &Session) -> bool {
        let entry = self.entries.get(&session.member);
        entry.is_some_and(|entry| entry.session.owner == session.owner)
    }

    fn end(&mut self, session: &Session) {
        if self.has(session) {
            self.entries.remove(&session.member);
        }
        let slots = std::mem::take(&mut *lock(&session.slots));
        self.slots -= slots.len();
        for queue in slots.into_values().filter_map(|slot| slot.queue) {
            queue.exit(session.owner);
        }
    }
}

impl Drop for SessionScope {
    fn drop(&mut self) {
        let mut table = lock(&self.sessions.table);
        let own = table.entries.values().filter(|it| it.connection == self.id);
        let own: Vec<_> = own.map(|entry| entry.session.clone()).collect();
        for session in own {
            table.end(&session);
        }
    }
}

impl Session {
    /// The partitions to fetch. Each call begins with another one, so that a busy partition can't starve the others.
    pub(crate) fn next_turn(&self) -> Vec<PartitionId> {
        let slots = lock(&self.slots);
        let fetched = slots.iter().filter(|(_, slot)| slot.is_fetched);
        let mut ids: Vec<_> = fetched.map(|(id, _)| *id).collect();
        let first = self.turns.fetch_add(1, Ordering::Relaxed) % ids.len().max(1);
        ids.rotate_left(first);
        ids
    }

    /// The queue in which the session may hold records.
    pub(crate) fn queue(&self, id: PartitionId) -> Option<Arc<Queue>> {
        lock(&self.slots).get(&id)?.queue.clone()
    }

    /// The queue to fetch from. Calls `enter` if the session has no open one. `None` if the session no longer fetches the partition.
    pub(crate) fn queue_or(
        &self,
        id: PartitionId,
        enter: impl FnOnce() -> Arc<Queue>,
    ) -> Option<Arc<Queue>> {
        let mut slots = lock(&self.slots);
        let slot = slots.get_mut(&id).filter(|slot| slot.is_fetched)?;
        if slot.open_queue().is_none() {
            slot.queue = Some(enter());
        }
        slot.queue.clone()
    }
}

impl Slot {
    fn open_queue(&self) -> Option<&Arc<Queue>> {
        self.queue.as_ref().filter(|it| it.closed().is_none())
    }
}
