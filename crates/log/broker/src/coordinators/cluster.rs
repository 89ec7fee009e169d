//! Shows the metadata image to the decisions of a shard.

use mainstem_coordinator::group::{GroupType, ModernSettings};
use mainstem_coordinator::{Cluster, TopicView};
use mainstem_metadata::{MetadataImage, Topic};
use mainstem_protocol::{Str, Uuid};

pub(super) struct ImageView<'a> {
    pub(super) image: &'a MetadataImage,
}

impl Cluster for ImageView<'_> {
    fn version(&self) -> i64 {
        self.image.at.offset
    }

    fn topic(&self, name: &str) -> Option<TopicView> {
        self.image.topic(name).map(|topic| view(topic))
    }

    fn topic_by_id(&self, id: Uuid) -> Option<TopicView> {
        self.image.topic_by_id(id).map(|topic| view(topic))
    }

    fn racks(&self, topic: Uuid, partition: i32) -> Vec<Str> {
        let state = self
            .image
            .topic_by_id(topic)
            .and_then(|topic| topic.partition(partition));
        let replicas = state.into_iter().flat_map(|state| &state.replicas);
        replicas
            .filter_map(|id| self.image.broker(*id)?.rack.clone())
            .collect()
    }

    fn group_settings(&self, _: GroupType, _: &str) -> ModernSettings {
        ModernSettings::default()
    }
}

fn view(topic: &Topic) -> TopicView {
    TopicView {
        name: topic.name.clone(),
        id: topic.id,
        partitions: i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX),
    }
}
