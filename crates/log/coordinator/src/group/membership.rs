//! What offsets and administration need from a group of any type. A name belongs to one type at a time.

use std::collections::BTreeSet;

use mainstem_protocol::{ErrorCode, Str};

use super::{CommitRequest, GroupOverview, GroupRecord, GroupType, Groups, Soft, Turn};

pub(crate) trait Membership {
    fn group_type(&self) -> GroupType;

    fn protocol_type(&self) -> Str;

    /// The state, as Kafka names it.
    fn state(&self) -> &'static str;

    fn member_count(&self) -> usize;

    fn is_empty(&self) -> bool;

    /// True if the group may be removed once it has no offsets.
    fn is_idle(&self) -> bool;

    /// The topics that the members read. `None` if this is unknown, so that every topic may be in use.
    fn subscribed_topics(&self) -> Option<BTreeSet<Str>>;

    /// True while no offset may expire.
    fn keeps_offsets(&self) -> bool {
        false
    }

    fn may_commit(&self, turn: &mut Turn<'_>, request: &CommitRequest) -> Result<(), ErrorCode>;

    /// `member` is the id and the member epoch in the request, if it has them.
    fn may_fetch_offsets(&self, member: Option<(&str, i32)>) -> Result<(), ErrorCode>;

    fn may_delete_offsets(&self) -> Result<(), ErrorCode>;
}

impl Groups {
    pub(super) fn membership<'a>(
        &'a self,
        soft: &'a Soft,
        group: &str,
    ) -> Option<&'a dyn Membership> {
        match soft.get(group) {
            Some(round) => Some(round),
            None => self.modern().membership(group),
        }
    }

    /// The groups of all types.
    pub(super) fn memberships<'a>(
        &'a self,
        soft: &'a Soft,
    ) -> impl Iterator<Item = (&'a Str, &'a dyn Membership)> {
        let classic = soft.iter().map(|(name, round)| (name, round as _));
        classic.chain(self.modern().memberships())
    }

    /// ListGroups (key 16).
    pub(super) fn list(&self, soft: &Soft) -> Vec<GroupOverview> {
        let groups = self.memberships(soft).map(|(name, group)| GroupOverview {
            group: name.clone(),
            group_type: group.group_type(),
            protocol_type: group.protocol_type(),
            state: group.state(),
            members: group.member_count(),
        });
        groups.collect()
    }

    pub(super) fn list_readers(&self, soft: &Soft, topic: &Str) -> Vec<GroupOverview> {
        let mut groups = self.list(soft);
        groups.retain(|it| {
            let mut offsets = self.offsets_of(&it.group).into_iter().flatten();
            offsets.any(|((read, _), committed)| read == topic && committed.offset > 0)
        });
        groups
    }

    /// Writes the tombstones of a group, but not those of its offsets.
    pub(super) fn remove_group(&self, soft: &mut Soft, turn: &mut Turn<'_>, group: &Str) {
        if self.group(group).is_some() {
            turn.record(GroupRecord::Group {
                group: group.clone(),
                value: None,
            });
        }
        self.modern().remove(turn, group);
        soft.remove(group);
    }
}
