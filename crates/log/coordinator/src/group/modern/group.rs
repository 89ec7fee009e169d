//! The hard state of one modern group.
//!
//! Invariant: the state depends only on the last record of each key, and not on their order. So it loads the same after any compaction. While a
//! shard loads, a member may have a target but no metadata, and a partition may have two owners.

use std::borrow::Borrow;
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::Arc;

use imbl::OrdMap;
use mainstem_protocol::{ErrorCode, Str};

use super::Codec;
use crate::group::membership::Membership;
use crate::group::{CommitRequest, GroupType, Turn};

/// A type of group. A value of it is the state that only this type has: indexes, and the values of its `Other` records. Cloning must be cheap.
pub(crate) trait Kind: Codec + Clone + Debug + Default + PartialEq {
    /// Updates this state. `before` is the group without the change; its `kind` is empty meanwhile.
    fn apply(&mut self, before: &Group<Self>, change: &Change<Self>);

    /// The tombstones of the `Other` records that exist.
    fn tombstones(&self) -> Vec<Self::Other>;

    /// The state, as Kafka names it.
    fn state(group: &Group<Self>) -> &'static str;

    fn subscribed_topics(group: &Group<Self>) -> BTreeSet<Str>;

    /// Checks the member of a commit.
    fn may_commit(group: &Group<Self>, request: &CommitRequest) -> Result<(), ErrorCode>;

    /// Checks the member of an OffsetFetch.
    fn may_fetch_offsets(group: &Group<Self>, member: &str, epoch: i32) -> Result<(), ErrorCode>;

    /// Starts the timers of the members, after the shard was loaded.
    fn loaded(group: &Group<Self>, turn: &mut Turn<'_>);
}

/// The group epoch for which the target assignment was computed, and when.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TargetEpoch {
    pub(crate) epoch: i32,
    pub(crate) at_ms: i64,
}

/// A record of a group. `None` is a tombstone, and `Str` is a member id.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Change<K: Codec> {
    Header(Option<K::Header>),
    Member(Str, Option<Arc<K::Member>>),
    TargetEpoch(Option<TargetEpoch>),
    Target(Str, Option<Arc<K::Target>>),
    Current(Str, Option<Arc<K::Current>>),
    Other(K::Other),
}

/// Cloning takes constant time.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Group<K: Codec> {
    pub(crate) id: Str,
    pub(crate) header: Option<K::Header>,
    pub(crate) members: OrdMap<Str, Arc<K::Member>>,
    pub(crate) target_epoch: Option<TargetEpoch>,
    pub(crate) targets: OrdMap<Str, Arc<K::Target>>,
    pub(crate) currents: OrdMap<Str, Arc<K::Current>>,
    pub(crate) kind: K,
}

/// The group epoch and the assignment epoch of a new group.
const FIRST_EPOCH: i32 = 1;

impl<K: Kind> Group<K> {
    pub(crate) fn new(id: &Str) -> Self {
        Self {
            id: id.detached(),
            header: None,
            members: OrdMap::new(),
            target_epoch: None,
            targets: OrdMap::new(),
            currents: OrdMap::new(),
            kind: K::default(),
        }
    }

    pub(crate) fn epoch(&self) -> i32 {
        self.header.as_ref().map_or(FIRST_EPOCH, K::group_epoch)
    }

    pub(crate) fn assignment_epoch(&self) -> i32 {
        self.target_epoch.map_or(FIRST_EPOCH, |target| target.epoch)
    }

    /// True if the target assignment is stale, and the last one is old enough. A clock that went back delays nothing.
    pub(crate) fn needs_target(&self, now_ms: i64, interval_ms: i32) -> bool {
        let is_recent = self.target_epoch.is_some_and(|target| {
            target.at_ms != 0
                && (0..i64::from(interval_ms)).contains(&now_ms.saturating_sub(target.at_ms))
        });
        self.epoch() > self.assignment_epoch() && !is_recent
    }

    pub(super) fn apply(&mut self, change: &Change<K>) {
        let mut kind = std::mem::take(&mut self.kind);
        kind.apply(self, change);
        self.kind = kind;
        match change {
            Change::Header(header) => self.header.clone_from(header),
            Change::Member(id, member) => set(&mut self.members, id, member),
            Change::TargetEpoch(epoch) => self.target_epoch = *epoch,
            Change::Target(id, target) => set(&mut self.targets, id, target),
            Change::Current(id, current) => set(&mut self.currents, id, current),
            Change::Other(_) => {}
        }
    }

    /// True if every record has its tombstone.
    pub(super) fn is_gone(&self) -> bool {
        let has_members =
            !(self.members.is_empty() && self.targets.is_empty() && self.currents.is_empty());
        self.header.is_none()
            && self.target_epoch.is_none()
            && !has_members
            && self.kind.tombstones().is_empty()
    }

    /// Share groups have no committed offsets.
    fn check_has_offsets() -> Result<(), ErrorCode> {
        match K::TYPE {
            GroupType::Share => Err(ErrorCode::GroupIdNotFound),
            _ => Ok(()),
        }
    }
}

fn set<V: Clone>(map: &mut OrdMap<Str, V>, id: &Str, value: &Option<V>) {
    match value {
        Some(value) => map.insert(id.clone(), value.clone()),
        None => map.remove(id),
    };
}

impl<K: Kind> Membership for Group<K> {
    fn group_type(&self) -> GroupType {
        K::TYPE
    }

    fn protocol_type(&self) -> Str {
        Str::from_static(K::TYPE.name())
    }

    fn state(&self) -> &'static str {
        K::state(self)
    }

    fn member_count(&self) -> usize {
        self.members.len()
    }

    fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    fn is_idle(&self) -> bool {
        self.is_empty() && Self::check_has_offsets().is_ok()
    }

    fn subscribed_topics(&self) -> Option<BTreeSet<Str>> {
        Some(K::subscribed_topics(self))
    }

    fn may_commit(&self, _: &mut Turn<'_>, request: &CommitRequest) -> Result<(), ErrorCode> {
        Self::check_has_offsets()?;
        // Old versions of TxnOffsetCommit name no member.
        let is_anonymous =
            request.producer.is_some() && request.member.is_empty() && request.instance.is_none();
        if request.generation < 0 && (self.is_empty() || is_anonymous) {
            return Ok(());
        }
        K::may_commit(self, request)
    }

    fn may_fetch_offsets(&self, member: Option<(&str, i32)>) -> Result<(), ErrorCode> {
        member.map_or(Ok(()), |(id, epoch)| K::may_fetch_offsets(self, id, epoch))
    }

    fn may_delete_offsets(&self) -> Result<(), ErrorCode> {
        Self::check_has_offsets()
    }
}

/// How many members have each value, such as a topic or a partition. Unlike a map to one owner, it doesn't depend on the order of records.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Counts<T: Ord + Clone>(OrdMap<T, usize>);

impl<T: Ord + Clone> Default for Counts<T> {
    fn default() -> Self {
        Self(OrdMap::new())
    }
}

impl<T: Ord + Clone> Counts<T> {
    /// Replaces the values of one member.
    pub(crate) fn replace(
        &mut self,
        old: impl IntoIterator<Item = T>,
        new: impl IntoIterator<Item = T>,
    ) {
        for value in new {
            *self.0.entry(value).or_default() += 1;
        }
        for value in old {
            let count = self.0.get_mut(&value).expect("old values were counted");
            *count -= 1;
            if *count == 0 {
                self.0.remove(&value);
            }
        }
    }

    pub(crate) fn of<Q: Ord + ?Sized>(&self, value: &Q) -> usize
    where
        T: Borrow<Q>,
    {
        self.0.get(value).copied().unwrap_or(0)
    }

    /// The values that occur, in order.
    pub(crate) fn values(&self) -> impl Iterator<Item = &T> {
        self.0.keys()
    }
}
