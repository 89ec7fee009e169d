//! Expiry of committed offsets (KIP-211).
//!
//! | group | an offset expires |
//! |---|---|
//! | stable | `retention` after the commit, if no member reads its topic |
//! | rebalancing | never: the members' topics aren't settled |
//! | empty | `retention` after the group became empty, or after the commit if that was later |
//! | only commits | `retention` after the commit |
//!
//! A commit may set another expiry time (versions 2 to 4). An empty group without offsets is removed at the next check, however
//! short a time it has been empty. A transaction that is still open keeps the offsets of its partitions, and their groups.
//!
//! Two details differ from Apache Kafka. Kafka ignores the time of a commit to an empty group, so it removes an offset that was
//! just committed if the group has been empty for long. It also removes an empty group while a member that has an id is about to
//! join.

use super::offsets::subscribed_topics;
use super::soft::{Phase, Round, Soft};
use super::{CommittedOffset, GroupRecord, Groups, Turn};

impl Groups {
    pub(super) fn expire_offsets(&self, soft: &mut Soft, turn: &mut Turn<'_>) {
        let names: Vec<_> = soft.iter().map(|(group, _)| group.clone()).collect();
        for group in names {
            let Some(round) = soft.get(&group) else {
                continue;
            };
            let subscribed = match round.phase {
                Phase::Empty | Phase::Stable => subscribed_topics(round),
                Phase::PreparingRebalance | Phase::CompletingRebalance => None,
            };
            let empty_since = self
                .group(&group)
                .map(|value| value.current_state_timestamp);
            let mut left = 0;
            for (key, value) in self.offsets_of(&group).into_iter().flatten() {
                let (topic, partition) = key;
                let is_used = self.pending().contains(&group, key)
                    || subscribed
                        .as_ref()
                        .is_none_or(|topics| topics.contains(topic));
                if is_used || turn.now_ms < self.expires_at(round, value, empty_since) {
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
            let in_transaction = self.pending().partitions(&group).next().is_some();
            let idle = round.phase == Phase::Empty && round.pending.is_empty() && !in_transaction;
            if idle && left == 0 {
                if self.group(&group).is_some() {
                    turn.record(GroupRecord::Group {
                        group: group.clone(),
                        value: None,
                    });
                }
                soft.remove(&group);
            }
        }
    }

    fn expires_at(&self, round: &Round, value: &CommittedOffset, empty_since: Option<i64>) -> i64 {
        let from = match (value.expire_timestamp, round.phase, &round.protocol_type) {
            (Some(said), ..) => return said,
            (None, Phase::Empty, Some(_)) => empty_since
                .unwrap_or(value.commit_timestamp)
                .max(value.commit_timestamp),
            _ => value.commit_timestamp,
        };
        from.saturating_add(self.settings().retention_ms)
    }
}
