//! Expiry of committed offsets (KIP-211).
//!
//! | group | an offset expires |
//! |---|---|
//! | stable; consumer or streams | `retention` after the commit, if no member reads its topic |
//! | classic, rebalancing | never: the members' topics aren't settled |
//! | classic, empty | `retention` after the group became empty, or after the commit if that was later |
//! | only commits | `retention` after the commit |
//!
//! A commit may set another expiry time (versions 2 to 4). An empty group without offsets is removed at the next check, however
//! short a time it has been empty. A transaction that is still open keeps the offsets of its partitions, and their groups.
//!
//! Two details differ from Apache Kafka. Kafka ignores the time of a commit to an empty group, so it removes an offset that was
//! just committed if the group has been empty for long. It also removes an empty group while a member that has an id is about to
//! join.

use crate::group::{CommittedOffset, GroupRecord, Groups, Soft, Turn};

impl Groups {
    pub(crate) fn expire_offsets(&self, soft: &mut Soft, turn: &mut Turn<'_>) {
        let before = soft.clone();
        for (group, membership) in self.memberships(&before) {
            let subscribed = membership
                .subscribed_topics()
                .filter(|_| !membership.keeps_offsets());
            let had_members = membership.is_empty() && !membership.protocol_type().is_empty();
            let empty_since = self
                .group(group)
                .filter(|_| had_members)
                .map(|value| value.current_state_timestamp);
            let mut left = 0;
            for (key, value) in self.offsets_of(group).into_iter().flatten() {
                let (topic, partition) = key;
                let is_used = self.pending().contains(group, key)
                    || subscribed
                        .as_ref()
                        .is_none_or(|topics| topics.contains(topic));
                if is_used || turn.now_ms < self.expires_at(value, empty_since) {
                    left += 1;
                    continue;
                }
                let (group, topic, partition) = (group.clone(), topic.clone(), *partition);
                turn.record(GroupRecord::Offset {
                    group,
                    topic,
                    partition,
                    value: None,
                });
            }
            let in_transaction = self.pending().partitions(group).next().is_some();
            if membership.is_idle() && !in_transaction && left == 0 {
                self.remove_group(soft, turn, group);
            }
        }
    }

    fn expires_at(&self, value: &CommittedOffset, empty_since: Option<i64>) -> i64 {
        let from = empty_since.unwrap_or(i64::MIN).max(value.commit_timestamp);
        value
            .expire_timestamp
            .unwrap_or(from.saturating_add(self.settings().retention_ms))
    }
}
