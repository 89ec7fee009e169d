//! Hard state: groups and offsets as they are in the log. The fields are private, so that only `apply` can change them.
//!
//! An offset that was committed in a transaction is pending until the transaction ends ([`PendingOffsets`]).

use std::collections::{BTreeMap, BTreeSet};

use mainstem_protocol::messages::GroupMetadataValue;
use mainstem_protocol::{Str, Uuid};

use super::modern::ModernGroups;
use super::offsets::pending::PendingOffsets;
use super::{GroupRecord, GroupSettings};
use crate::transaction::TopicPartition;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedOffset {
    /// Offset of the next record to read.
    pub offset: i64,
    /// Leader epoch of the record before; -1 when unknown.
    pub leader_epoch: i32,
    /// Text from the client.
    pub metadata: Str,
    pub commit_timestamp: i64,
    /// Time at which it expires, if the client set one.
    pub expire_timestamp: Option<i64>,
    /// Id of the topic; zero when unknown.
    pub topic_id: Uuid,
}

impl CommittedOffset {
    /// A copy with its own memory.
    fn detached(&self) -> Self {
        Self {
            metadata: self.metadata.detached(),
            ..self.clone()
        }
    }
}

/// Offsets of a group by topic and partition.
pub(crate) type Offsets = BTreeMap<TopicPartition, CommittedOffset>;

/// All groups of a shard.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Groups {
    settings: GroupSettings,
    groups: BTreeMap<Str, GroupMetadataValue>,
    modern: ModernGroups,
    offsets: BTreeMap<Str, Offsets>,
    pending: PendingOffsets,
}

impl Groups {
    pub fn new(settings: GroupSettings) -> Self {
        Self {
            settings,
            ..Self::default()
        }
    }

    pub(crate) fn settings(&self) -> &GroupSettings {
        &self.settings
    }

    /// The last record of each classic group.
    pub fn groups(&self) -> impl Iterator<Item = (&Str, &GroupMetadataValue)> {
        self.groups.iter()
    }

    /// The last record of a classic group.
    pub fn group(&self, name: &str) -> Option<&GroupMetadataValue> {
        self.groups.get(name)
    }

    pub(crate) fn modern(&self) -> &ModernGroups {
        &self.modern
    }

    pub(crate) fn offsets_of(&self, group: &str) -> Option<&Offsets> {
        self.offsets.get(group)
    }

    /// The pending offsets of all groups.
    pub(super) fn pending(&self) -> &PendingOffsets {
        &self.pending
    }

    /// The partitions for which a group has committed or pending offsets.
    pub(super) fn partitions_of(&self, group: &str) -> BTreeSet<&TopicPartition> {
        let committed = self.offsets.get(group);
        let committed = committed.into_iter().flat_map(BTreeMap::keys);
        committed.chain(self.pending.partitions(group)).collect()
    }

    /// All offsets, committed and pending, with their groups and partitions.
    pub(super) fn all_offsets(
        &self,
    ) -> impl Iterator<Item = (&Str, &TopicPartition, &CommittedOffset)> {
        let committed = self.offsets.iter().flat_map(|(group, offsets)| {
            let offsets = offsets.iter();
            offsets.map(move |(partition, value)| (group, partition, value))
        });
        committed.chain(self.pending.iter())
    }

    /// The topics that have committed or pending offsets, with their ids. The id is zero if the commit had none.
    pub fn committed_topics(&self) -> BTreeSet<(&Str, Uuid)> {
        self.all_offsets()
            .map(|(_, (topic, _), value)| (topic, value.topic_id))
            .collect()
    }

    /// The groups with committed or pending offsets. Some are listed twice.
    pub(super) fn groups_with_offsets(&self) -> impl Iterator<Item = &Str> {
        self.offsets.keys().chain(self.pending.groups())
    }

    pub(super) fn apply_record(&mut self, record: &GroupRecord) {
        match record {
            GroupRecord::Group {
                group,
                value: Some(value),
            } => {
                self.groups.insert(group.detached(), value.clone());
            }
            GroupRecord::Group { group, value: None } => {
                self.groups.remove(group);
            }
            GroupRecord::Offset {
                group,
                topic,
                partition,
                value,
            } => {
                let partition = (topic.clone(), *partition);
                match value {
                    Some(value) => {
                        self.pending.note_commit(group, &partition);
                        self.set_offset(group, &partition, value);
                    }
                    None => self.remove_offset(group, &partition),
                }
            }
            GroupRecord::PendingOffset {
                producer,
                group,
                topic,
                partition,
                value,
            } => {
                let (group, partition) = (group.detached(), (topic.detached(), *partition));
                self.pending
                    .add(producer.id, &group, &partition, value.detached());
            }
            GroupRecord::Modern(record) => self.modern.apply(record),
            GroupRecord::Marker(marker) => {
                for (group, partition, value) in
                    self.pending.end(marker.producer.id, marker.outcome)
                {
                    self.set_offset(&group, &partition, &value);
                }
            }
        }
    }

    /// Most commits replace an offset. They need no new memory, which makes loading fast.
    fn set_offset(&mut self, group: &Str, partition: &TopicPartition, value: &CommittedOffset) {
        let offsets = match self.offsets.get_mut(group) {
            Some(offsets) => offsets,
            None => self.offsets.entry(group.detached()).or_default(),
        };
        match offsets.get_mut(partition) {
            Some(offset) => *offset = value.detached(),
            None => {
                let (topic, index) = partition;
                offsets.insert((topic.detached(), *index), value.detached());
            }
        }
    }

    /// Removes the committed offset of a partition and all its pending ones.
    fn remove_offset(&mut self, group: &Str, partition: &TopicPartition) {
        self.pending.remove(group, partition);
        if let Some(offsets) = self.offsets.get_mut(group) {
            offsets.remove(partition);
            if offsets.is_empty() {
                self.offsets.remove(group);
            }
        }
    }
}
