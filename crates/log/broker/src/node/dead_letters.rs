//! The topics for records that contracts divert. They are created when they are first needed.

use std::sync::Arc;

use mainstem_metadata::control::create_topics;
use mainstem_protocol::messages::CreateTopicsRequest;
use mainstem_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use mainstem_protocol::{ErrorCode, Str};

use super::Node;
use crate::clock::random_uuid;
use crate::partition::Partition;

/// Dead letters stay until somebody deletes them, like those of jobs.
const CONFIGS: [(&str, &str); 2] = [("cleanup.policy", "delete"), ("retention.ms", "-1")];

impl Node {
    /// The first partition of a dead-letter topic.
    pub(crate) async fn dead_letter_partition(
        &self,
        topic: &Str,
    ) -> Result<Arc<Partition>, ErrorCode> {
        if let Some(partition) = self.partitions.by_name(topic, 0) {
            return Ok(partition);
        }
        let configs = CONFIGS.map(|(name, value)| CreatableTopicConfig {
            name: Str::from_static(name),
            value: Some(Str::from_static(value)),
        });
        let request = CreateTopicsRequest {
            topics: vec![CreatableTopic {
                name: topic.clone(),
                num_partitions: 1,
                replication_factor: -1,
                configs: configs.into(),
                ..CreatableTopic::default()
            }],
            ..CreateTopicsRequest::default()
        };
        let defaults = self.topic_defaults();
        self.controller
            .change(move |image| {
                create_topics(image, &request, defaults, &mut random_uuid, &|_| true)
            })
            .await?;
        self.partitions
            .by_name(topic, 0)
            .ok_or(ErrorCode::UnknownTopicOrPartition)
    }
}
