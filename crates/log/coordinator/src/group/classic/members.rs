//! The members of a group.
//!
//! Invariant: the totals are those of the members. They save each request a walk over all members. Cloning takes constant time,
//! because every decision works on a clone.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use imbl::OrdMap;
use mainstem_protocol::Str;

use crate::RequestId;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Member {
    pub(crate) id: Str,
    pub(crate) instance: Option<Str>,
    pub(crate) client_id: Str,
    pub(crate) client_host: Str,
    pub(crate) rebalance_timeout_ms: i32,
    pub(crate) session_timeout_ms: i32,
    /// The protocols that it supports, with its subscription in each.
    pub(crate) protocols: Arc<[(Str, Bytes)]>,
    pub(crate) assignment: Bytes,
    /// The parked JoinGroup request, and its version.
    pub(crate) joining: Option<(RequestId, i16)>,
    /// The parked SyncGroup request.
    pub(crate) syncing: Option<RequestId>,
    /// True until its first join has a response.
    pub(crate) is_new: bool,
}

impl Member {
    /// Its subscription in a protocol.
    pub(crate) fn metadata(&self, protocol: &str) -> Bytes {
        let found = self.protocols.iter().find(|(name, _)| *name == *protocol);
        found
            .map(|(_, metadata)| metadata.clone())
            .unwrap_or_default()
    }

    /// Approximate size in the group's record, whichever protocol is chosen.
    fn record_bytes(&self) -> usize {
        let metadata = self.protocols.iter().map(|(_, metadata)| metadata.len());
        let instance = self.instance.as_ref().map_or(0, |instance| instance.len());
        let names = self.id.len() + self.client_id.len() + instance;
        metadata.max().unwrap_or(0) + self.assignment.len() + names + 100
    }

    fn protocol_names(&self) -> BTreeSet<&Str> {
        self.protocols.iter().map(|(name, _)| name).collect()
    }
}

/// Members by id.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Members {
    by_id: OrdMap<Str, Arc<Member>>,
    /// How many have a parked join.
    joining: usize,
    record_bytes: usize,
    /// How many support each protocol.
    supporters: OrdMap<Str, usize>,
}

impl Members {
    pub(crate) fn len(&self) -> usize {
        self.by_id.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// How many have a parked join.
    pub(crate) fn joining(&self) -> usize {
        self.joining
    }

    /// Approximate size of all members in the group's record.
    pub(crate) fn record_bytes(&self) -> usize {
        self.record_bytes
    }

    /// True if every member supports the protocol.
    pub(crate) fn all_support(&self, protocol: &str) -> bool {
        self.supporters.get(protocol).copied().unwrap_or(0) == self.len()
    }

    pub(crate) fn contains(&self, id: &str) -> bool {
        self.by_id.contains_key(id)
    }

    pub(crate) fn get(&self, id: &str) -> Option<&Member> {
        self.by_id.get(id).map(|member| &**member)
    }

    /// All members, sorted by id.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Member> {
        self.by_id.values().map(|member| &**member)
    }

    /// All ids, sorted. The copy allows changes to the members meanwhile.
    pub(crate) fn ids(&self) -> Vec<Str> {
        self.by_id.keys().cloned().collect()
    }

    pub(crate) fn insert(&mut self, member: Member) {
        self.remove(&member.id);
        self.joining += usize::from(member.joining.is_some());
        self.record_bytes += member.record_bytes();
        for name in member.protocol_names() {
            *self.supporters.entry(name.clone()).or_default() += 1;
        }
        self.by_id.insert(member.id.clone(), Arc::new(member));
    }

    pub(crate) fn remove(&mut self, id: &str) -> Option<Arc<Member>> {
        let member = self.by_id.remove(id)?;
        self.joining -= usize::from(member.joining.is_some());
        self.record_bytes -= member.record_bytes();
        for name in member.protocol_names() {
            if let Some(count) = self.supporters.get_mut(name) {
                *count -= 1;
                if *count == 0 {
                    self.supporters.remove(name);
                }
            }
        }
        Some(member)
    }

    /// Changes a member. Its id and its protocols must stay the same: to change them, insert the member again.
    pub(crate) fn update<R>(
        &mut self,
        id: &str,
        change: impl FnOnce(&mut Member) -> R,
    ) -> Option<R> {
        let member = Arc::make_mut(self.by_id.get_mut(id)?);
        let protocols = Arc::as_ptr(&member.protocols);
        self.joining -= usize::from(member.joining.is_some());
        self.record_bytes -= member.record_bytes();
        let result = change(member);
        self.joining += usize::from(member.joining.is_some());
        self.record_bytes += member.record_bytes();
        debug_assert!(std::ptr::eq(protocols, Arc::as_ptr(&member.protocols)));
        debug_assert_eq!(*member.id, *id);
        Some(result)
    }
}

impl FromIterator<Member> for Members {
    fn from_iter<I: IntoIterator<Item = Member>>(members: I) -> Self {
        let mut all = Self::default();
        for member in members {
            all.insert(member);
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: u8, protocols: &[&'static str]) -> Member {
        let protocols = protocols.iter().map(|name| {
            let metadata = Bytes::from(vec![id; usize::from(id)]);
            (Str::from_static(name), metadata)
        });
        Member {
            id: Str::from(id.to_string()),
            instance: None,
            client_id: Str::EMPTY,
            client_host: Str::EMPTY,
            rebalance_timeout_ms: 1,
            session_timeout_ms: 1,
            protocols: protocols.collect(),
            assignment: Bytes::new(),
            joining: id.is_multiple_of(2).then_some((RequestId(1), 9)),
            syncing: None,
            is_new: false,
        }
    }

    #[test]
    fn the_totals_follow_every_change() {
        let mut members = Members::default();
        for id in 0..40 {
            members.insert(member(id, &["range", "sticky", "range"]));
        }
        members.insert(member(7, &["sticky"])); // replaces a member
        assert!(members.all_support("sticky") && !members.all_support("range"));
        for id in 0..20 {
            let id = id.to_string();
            members.update(&id, |member| {
                member.joining = None;
                member.assignment = Bytes::from_static(b"p0");
            });
        }
        members.remove("7");
        members.remove("30");
        assert!(members.all_support("range"));
        assert_eq!(members.joining(), 9);
        let counted_again: Members = members.iter().cloned().collect();
        assert_eq!(members, counted_again);
        for id in members.ids() {
            members.remove(&id);
        }
        assert_eq!(members, Members::default());
    }
}
