//! DeleteGroups (key 42), and the removal of offsets of deleted topics.

use std::collections::BTreeSet;

use mainstem_protocol::{ErrorCode, Str, Uuid};

use super::{GroupRecord, GroupReply, GroupType, Groups, Soft, Turn};
use crate::RequestId;

impl Groups {
    pub(super) fn delete(&self, soft: &mut Soft, turn: &mut Turn<'_>, id: RequestId, group: &Str) {
        let code = match self.membership(soft, group) {
            None => ErrorCode::GroupIdNotFound,
            Some(membership) if !membership.is_empty() => ErrorCode::NonEmptyGroup,
            Some(membership) if membership.group_type() == GroupType::Share => {
                return turn.respond(soft, id, GroupReply::Share, |soft, turn| {
                    self.delete_share_group(soft, turn, group)
                });
            }
            Some(_) => {
                self.forget(soft, turn, &group.detached());
                ErrorCode::None
            }
        };
        turn.reply(id, GroupReply::Deleted(code));
    }

    /// Writes tombstones for a group and all its offsets.
    pub(super) fn forget(&self, soft: &mut Soft, turn: &mut Turn<'_>, group: &Str) {
        for (topic, partition) in self.partitions_of(group) {
            let (topic, partition) = (topic.clone(), *partition);
            turn.record(GroupRecord::Offset {
                group: group.clone(),
                topic,
                partition,
                value: None,
            });
        }
        self.remove_group(soft, turn, group);
    }

    /// Removes the offsets of deleted topics, so that a new topic with the same name starts without them.
    pub(super) fn topics_removed(
        &self,
        turn: &mut Turn<'_>,
        ids: &BTreeSet<Uuid>,
        names: &BTreeSet<Str>,
    ) {
        let of_removed = self.all_offsets().filter(|(_, (topic, _), value)| {
            if value.topic_id.is_zero() {
                names.contains(topic)
            } else {
                ids.contains(&value.topic_id)
            }
        });
        // A partition may have several offsets, but it needs only one tombstone.
        let partitions = of_removed.map(|(group, partition, _)| (group, partition));
        for (group, (topic, partition)) in partitions.collect::<BTreeSet<_>>() {
            let (group, topic, partition) = (group.clone(), topic.clone(), *partition);
            turn.record(GroupRecord::Offset {
                group,
                topic,
                partition,
                value: None,
            });
        }
    }
}
