//! OffsetFetch (key 9) and OffsetDelete (key 47).

use std::collections::BTreeSet;

use mainstem_protocol::messages::ConsumerProtocolSubscription;
use mainstem_protocol::records::decode_versioned;
use mainstem_protocol::{ErrorCode, Str};

use super::input::check_name;
use super::soft::{Phase, Round, Soft};
use super::state::Offsets;
use super::{GroupRecord, GroupReply, Groups, PartitionOffset, TopicOffsets, Turn};
use crate::RequestId;
use crate::transaction::TopicPartition;

impl Groups {
    pub(super) fn fetch_offsets(
        &self,
        group: &str,
        wanted: Option<Vec<(Str, Vec<i32>)>>,
        require_stable: bool,
    ) -> Vec<TopicOffsets> {
        let offsets = self.offsets_of(group);
        let find = |partition: &TopicPartition| {
            if require_stable && self.pending().contains(group, partition) {
                return Err(ErrorCode::UnstableOffsetCommit);
            }
            Ok(offsets.and_then(|all| all.get(partition)).cloned())
        };
        let Some(wanted) = wanted else {
            return by_topic(offsets.into_iter().flat_map(Offsets::keys), find);
        };
        let topics = wanted.into_iter().map(|(topic, partitions)| {
            let found = partitions.into_iter().map(|partition| {
                let key = (topic.clone(), partition);
                (partition, find(&key))
            });
            let found = found.collect();
            (topic, found)
        });
        topics.collect()
    }

    pub(super) fn delete_offsets(
        &self,
        soft: &Soft,
        turn: &mut Turn<'_>,
        id: RequestId,
        group: &Str,
        partitions: Vec<(Str, i32)>,
    ) {
        let refuse = |code: ErrorCode| GroupReply::DeletedOffsets(code, Vec::new());
        if let Err(code) = check_name(group) {
            turn.reply(id, refuse(code));
            return;
        }
        let Some(round) = soft.get(group) else {
            turn.reply(id, refuse(ErrorCode::GroupIdNotFound));
            return;
        };
        let is_consumer = round.protocol_type.as_deref() == Some("consumer");
        if round.phase != Phase::Empty && !is_consumer {
            turn.reply(id, refuse(ErrorCode::NonEmptyGroup));
            return;
        }
        let subscribed = subscribed_topics(round);
        let stored = self.partitions_of(group);
        let mut codes = Vec::with_capacity(partitions.len());
        for (topic, partition) in partitions {
            if subscribed
                .as_ref()
                .is_none_or(|topics| topics.contains(&topic))
            {
                codes.push(ErrorCode::GroupSubscribedToTopic);
                continue;
            }
            codes.push(ErrorCode::None);
            if stored.contains(&(topic.clone(), partition)) {
                let (group, topic) = (group.clone(), topic.clone());
                turn.record(GroupRecord::Offset {
                    group,
                    topic,
                    partition,
                    value: None,
                });
            }
        }
        turn.reply(id, GroupReply::DeletedOffsets(ErrorCode::None, codes));
    }
}

/// Looks up partitions and groups them by topic. They must be sorted by topic.
fn by_topic<'a>(
    partitions: impl Iterator<Item = &'a TopicPartition>,
    find: impl Fn(&TopicPartition) -> PartitionOffset,
) -> Vec<TopicOffsets> {
    let mut topics: Vec<TopicOffsets> = Vec::new();
    for key in partitions {
        let (topic, partition) = key;
        let found = (*partition, find(key));
        match topics.last_mut() {
            Some((last, partitions)) if last == topic => partitions.push(found),
            _ => topics.push((topic.clone(), vec![found])),
        }
    }
    topics
}

/// The topics that the members of a group read. `None` if this is unknown, so that every topic may be in use.
pub(super) fn subscribed_topics(round: &Round) -> Option<BTreeSet<Str>> {
    let mut topics = BTreeSet::new();
    if round.members.is_empty() {
        return Some(topics);
    }
    if round.protocol_type.as_deref() != Some("consumer") {
        return None;
    }
    for member in round.members.iter() {
        let metadata = match &round.protocol {
            Some(chosen) => member.metadata(chosen),
            None => member.protocols.first()?.1.clone(),
        };
        let subscription: ConsumerProtocolSubscription = decode_versioned(metadata).ok()?;
        topics.extend(subscription.topics);
    }
    Some(topics)
}
