//! The replicas on this node, by topic name and by topic id.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use arc_swap::ArcSwap;
use imbl::HashMap;
use mainstem_protocol::{Str, Uuid};
use mainstem_stdx::lock;
use tokio::sync::Notify;

use crate::replica::partition::{Leadership, Partition, PartitionId};
use crate::replica::reports::Reports;

/// How a client identifies a topic in Produce and Fetch: by name up to version 12, by id from version 13 on.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum TopicKey {
    Name(Str),
    Id(Uuid),
}

/// The replicas of a topic that are on this node, sorted by index.
type TopicPartitions = Arc<[Arc<Partition>]>;

#[derive(Clone, Debug, Default)]
struct Tables {
    by_name: HashMap<Str, TopicPartitions>,
    by_id: HashMap<Uuid, TopicPartitions>,
}

/// The partitions of this node. Lookups take no lock.
#[derive(Debug, Default)]
pub(crate) struct Partitions {
    tables: ArcSwap<Tables>,
    writer: Mutex<()>,
    /// Notified when a replica gets another leader, or leaves.
    pub(crate) roles_changed: Notify,
    /// The leaders that want to change their ISR.
    proposing: Mutex<BTreeMap<PartitionId, Arc<Partition>>>,
    proposed: Notify,
    pub(crate) reports: Reports,
}

fn at(partitions: Option<&TopicPartitions>, index: i32) -> Option<&Arc<Partition>> {
    let partitions = partitions?;
    let dense = partitions.get(usize::try_from(index).ok()?);
    dense.filter(|it| it.index == index).or_else(|| {
        let place = partitions.binary_search_by_key(&index, |it| it.index);
        partitions.get(place.ok()?)
    })
}

impl Partitions {
    pub(crate) fn by_name(&self, topic: &str, index: i32) -> Option<Arc<Partition>> {
        at(self.tables.load().by_name.get(topic), index).cloned()
    }

    /// `None` unless this node leads the partition.
    pub(crate) fn led(&self, topic: &str, index: i32) -> Option<Leadership> {
        at(self.tables.load().by_name.get(topic), index)?.leadership()
    }

    pub(crate) fn by_id(&self, topic: Uuid, index: i32) -> Option<Arc<Partition>> {
        at(self.tables.load().by_id.get(&topic), index).cloned()
    }

    pub(crate) fn led_by_id(&self, topic: Uuid, index: i32) -> Option<Leadership> {
        at(self.tables.load().by_id.get(&topic), index)?.leadership()
    }

    pub(crate) fn of_topic(&self, topic: Uuid) -> TopicPartitions {
        self.tables
            .load()
            .by_id
            .get(&topic)
            .cloned()
            .unwrap_or_default()
    }

    /// All partitions. Those of a topic are adjacent.
    pub(crate) fn all(&self) -> Vec<Arc<Partition>> {
        self.tables
            .load()
            .by_id
            .values()
            .flat_map(|partitions| partitions.iter().cloned())
            .collect()
    }

    /// Queues a leader's change of its ISR for the controller.
    pub(crate) fn propose(&self, partition: &Arc<Partition>) {
        lock(&self.proposing).insert(partition.id(), partition.clone());
        self.proposed.notify_one();
    }

    /// Waits for queued leaders, and takes up to `most` of them.
    pub(crate) async fn proposing(&self, most: usize) -> Vec<Arc<Partition>> {
        while lock(&self.proposing).is_empty() {
            self.proposed.notified().await;
        }
        let mut queued = lock(&self.proposing);
        let taken = std::iter::from_fn(|| queued.pop_first()).take(most);
        taken.map(|(_, partition)| partition).collect()
    }

    /// Adds or replaces the partitions of a topic.
    pub(crate) fn put(&self, name: &Str, id: Uuid, partitions: Vec<Arc<Partition>>) {
        let _writer = lock(&self.writer);
        let mut tables = Tables::clone(&self.tables.load());
        let partitions: TopicPartitions = partitions.into();
        tables.by_name.insert(name.clone(), partitions.clone());
        tables.by_id.insert(id, partitions);
        self.tables.store(Arc::new(tables));
    }

    /// Removes and returns the partitions of a topic.
    pub(crate) fn take(&self, name: &str, id: Uuid) -> TopicPartitions {
        let _writer = lock(&self.writer);
        let mut tables = Tables::clone(&self.tables.load());
        let gone = tables.by_id.remove(&id).unwrap_or_default();
        // A new topic with the same name has another id and must stay.
        let there = tables.by_name.get(name).and_then(|there| there.first());
        if there.is_none_or(|there| there.topic_id == id) {
            tables.by_name.remove(name);
        }
        self.tables.store(Arc::new(tables));
        gone
    }
}
