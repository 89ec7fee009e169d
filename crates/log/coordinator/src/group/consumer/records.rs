//! The records of consumer groups, and their conversion from and to sets of partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use mainstem_protocol::messages::consumer_group_current_member_assignment_value::TopicPartitions;
use mainstem_protocol::messages::consumer_group_target_assignment_member_value::TopicPartition;
pub(super) use mainstem_protocol::messages::{
    ConsumerGroupCurrentMemberAssignmentValue as Current,
    ConsumerGroupMemberMetadataValue as Member, ConsumerGroupMetadataValue as Header,
    ConsumerGroupRegularExpressionValue as Resolved,
    ConsumerGroupTargetAssignmentMemberValue as Target,
};
use mainstem_protocol::messages::{
    ConsumerGroupPartitionMetadataKey, ConsumerGroupRegularExpressionKey, GroupKey, GroupValue,
};
use mainstem_protocol::{Str, Uuid};

use crate::group::modern::{Holding, Progress};

pub(super) type Partition = (Uuid, i32);
pub(super) type Partitions = BTreeSet<Partition>;

const STABLE: i8 = 0;
const UNREVOKED: i8 = 1;
const UNRELEASED: i8 = 2;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Other {
    /// A regular expression, and the topics that match it.
    Pattern(Str, Option<Arc<Resolved>>),
    /// Apache Kafka 4.0 stored the topics themselves instead of their hash. This record is only ever deleted.
    OldTopics(Option<Box<GroupValue>>),
}

impl Other {
    pub(super) fn into_record(self, group_id: Str) -> (GroupKey, Option<GroupValue>) {
        match self {
            Self::Pattern(regular_expression, value) => (
                ConsumerGroupRegularExpressionKey {
                    group_id,
                    regular_expression,
                }
                .into(),
                value.map(|value| Arc::unwrap_or_clone(value).into()),
            ),
            Self::OldTopics(value) => (
                ConsumerGroupPartitionMetadataKey { group_id }.into(),
                value.map(|value| *value),
            ),
        }
    }

    pub(super) fn from_record(
        key: &GroupKey,
        value: &mut Option<GroupValue>,
    ) -> Option<(Str, Self)> {
        match key {
            GroupKey::ConsumerGroupRegularExpressionKey(key) => {
                let value = match value.take() {
                    Some(GroupValue::ConsumerGroupRegularExpressionValue(it)) => Some(Arc::new(it)),
                    _ => None,
                };
                let pattern = key.regular_expression.clone();
                Some((key.group_id.clone(), Self::Pattern(pattern, value)))
            }
            GroupKey::ConsumerGroupPartitionMetadataKey(key) => Some((
                key.group_id.clone(),
                Self::OldTopics(value.take().map(Box::new)),
            )),
            _ => None,
        }
    }
}

/// The generated default has empty values instead of nulls.
pub(super) fn blank_member() -> Member {
    Member {
        instance_id: None,
        rack_id: None,
        server_assignor: None,
        classic_member_metadata: None,
        ..Member::default()
    }
}

pub(super) fn pattern_of(member: &Member) -> Option<&Str> {
    member
        .subscribed_topic_regex
        .as_ref()
        .filter(|it| !it.is_empty())
}

/// Records have topic names in order, and each once.
pub(super) fn sorted(mut names: Vec<Str>) -> Vec<Str> {
    names.sort();
    names.dedup();
    names
}

pub(super) fn of_topic(topic: Uuid, indexes: &[i32]) -> impl Iterator<Item = Partition> {
    indexes.iter().map(move |index| (topic, *index))
}

/// Groups partitions that are in order.
pub(super) fn by_topic(
    partitions: impl IntoIterator<Item = Partition>,
) -> impl Iterator<Item = (Uuid, Vec<i32>)> {
    let mut partitions = partitions.into_iter().peekable();
    std::iter::from_fn(move || {
        let (topic, first) = partitions.next()?;
        let mut indexes = vec![first];
        while let Some((_, index)) = partitions.next_if(|next| next.0 == topic) {
            indexes.push(index);
        }
        Some((topic, indexes))
    })
}

pub(super) fn targeted(target: &Target) -> impl Iterator<Item = Partition> {
    target
        .topic_partitions
        .iter()
        .flat_map(|it| of_topic(it.topic_id, &it.partitions))
}

pub(super) fn to_target(partitions: impl IntoIterator<Item = Partition>) -> Target {
    let topics = by_topic(partitions).map(|(topic_id, partitions)| TopicPartition {
        topic_id,
        partitions,
    });
    Target {
        topic_partitions: topics.collect(),
    }
}

/// The partitions that are assigned or being revoked.
pub(super) fn held(current: &Current) -> impl Iterator<Item = Partition> {
    let topics = current
        .assigned_partitions
        .iter()
        .chain(&current.partitions_pending_revocation);
    topics.flat_map(|it| of_topic(it.topic_id, &it.partitions))
}

pub(super) fn progress_of(current: &Current) -> Progress {
    match current.state {
        STABLE => Progress::Stable,
        UNREVOKED => Progress::Unrevoked,
        _ => Progress::Unreleased,
    }
}

pub(super) fn to_holding(current: &Current) -> Holding<Partition> {
    let with_epochs = |topics: &[TopicPartitions]| {
        let partitions = topics.iter().flat_map(|topic| {
            // Records from before KIP-1251 have no epochs.
            let stored = topic.assignment_epochs.iter().flatten().copied();
            let epochs = stored.chain(std::iter::repeat(current.member_epoch.max(0)));
            of_topic(topic.topic_id, &topic.partitions).zip(epochs)
        });
        partitions.collect()
    };
    Holding {
        epoch: current.member_epoch,
        previous_epoch: current.previous_member_epoch,
        progress: progress_of(current),
        assigned: with_epochs(&current.assigned_partitions),
        revoking: with_epochs(&current.partitions_pending_revocation),
    }
}

pub(super) fn to_current(holding: &Holding<Partition>) -> Current {
    let topics = |held: &BTreeMap<Partition, i32>| {
        let mut epochs = held.values().copied();
        let topics = by_topic(held.keys().copied()).map(|(topic_id, partitions)| TopicPartitions {
            topic_id,
            assignment_epochs: Some(epochs.by_ref().take(partitions.len()).collect()),
            partitions,
        });
        topics.collect()
    };
    Current {
        member_epoch: holding.epoch,
        previous_member_epoch: holding.previous_epoch,
        state: match holding.progress {
            Progress::Stable => STABLE,
            Progress::Unrevoked => UNREVOKED,
            Progress::Unreleased => UNRELEASED,
        },
        assigned_partitions: topics(&holding.assigned),
        partitions_pending_revocation: topics(&holding.revoking),
    }
}
