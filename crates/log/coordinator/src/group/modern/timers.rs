//! The deadlines of a member. One that misses any of them is removed.

use mainstem_protocol::Str;

use crate::group::{Groups, Soft, TimerKey, Turn};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Deadline {
    /// For the next heartbeat.
    Session,
    /// For giving up the partitions or tasks that the member must revoke.
    Revocation,
    /// For the next JoinGroup of a classic member in a consumer group.
    Join,
    /// For its SyncGroup.
    Sync,
}

impl Deadline {
    pub(crate) fn of(self, group: &Str, member: &Str) -> TimerKey {
        TimerKey::Member {
            group: group.detached(),
            member: member.detached(),
            deadline: self,
        }
    }
}

impl Turn<'_> {
    pub(crate) fn cancel_deadlines(&mut self, group: &Str, member: &Str) {
        use Deadline::{Join, Revocation, Session, Sync};
        for deadline in [Session, Revocation, Join, Sync] {
            self.cancel(deadline.of(group, member));
        }
    }
}

impl Groups {
    pub(crate) fn deadline_missed(
        &self,
        soft: &mut Soft,
        turn: &mut Turn<'_>,
        group: &Str,
        member: &Str,
    ) {
        let all = self.modern();
        if let Some(group) = all.consumer.get(group) {
            self.expel_consumer_member(soft, turn, group, member);
        } else if let Some(group) = all.share.get(group) {
            self.expel_share_member(soft, turn, group, member);
        } else if let Some(group) = all.streams.get(group) {
            self.expel_streams_member(soft, turn, group, member);
        }
    }
}
