//! The partitions that a sink has claimed, as writers and connectors name them.

use std::collections::BTreeMap;
use std::sync::Arc;

use mainstem_plugin::{self as plugin, Partition};
use mainstem_protocol::Str;

use crate::clock::progress::InputPosition;
use crate::log::{LogTopic, TopicPartition};

#[derive(Default)]
pub struct Partitions(BTreeMap<TopicPartition, Arc<Partition>>);

impl Partitions {
    /// All partitions of these topics.
    pub fn of(topics: &BTreeMap<Str, LogTopic>) -> Self {
        let mut all = BTreeMap::new();
        for topic in topics.values() {
            for &index in topic.partitions.keys() {
                let partition = Partition {
                    topic: topic.name.as_str().into(),
                    topic_id: topic.id.as_str().into(),
                    index,
                };
                all.insert((topic.name.clone(), index), partition.into());
            }
        }
        Self(all)
    }

    pub fn list(&self) -> Vec<Arc<Partition>> {
        self.0.values().cloned().collect()
    }

    /// The partition must be among these.
    pub(super) fn get(&self, topic: &Str, index: i32) -> Arc<Partition> {
        self.0[&(topic.clone(), index)].clone()
    }

    /// The positions must be those of these partitions.
    pub fn to_sink(&self, positions: &[InputPosition]) -> Vec<plugin::Position> {
        let positions = positions.iter().map(|it| plugin::Position {
            partition: self.get(&it.topic, it.partition),
            next: it.next,
        });
        positions.collect()
    }

    /// Leaves out the positions of other partitions.
    pub fn to_job(&self, positions: &[plugin::Position]) -> Vec<InputPosition> {
        let positions = positions.iter().filter_map(|it| {
            let (topic, partition) = (Str::from(&*it.partition.topic), it.partition.index);
            let is_ours = self.0.get(&(topic.clone(), partition)) == Some(&it.partition);
            is_ours.then(|| InputPosition {
                topic_id: Str::from(&*it.partition.topic_id),
                topic,
                partition,
                next: it.next,
            })
        });
        positions.collect()
    }
}
