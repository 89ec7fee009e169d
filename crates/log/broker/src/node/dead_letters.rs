//! The topics for records that contracts divert and that queues give up. They are created when they are first needed.

use mainstem_metadata::ConfigResource;
use mainstem_metadata::config::Contract;
use mainstem_protocol::messages::CreateTopicsRequest;
use mainstem_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use mainstem_protocol::{ErrorCode, Str};
use mainstem_storage::ValidBatch;

use super::Node;
use crate::config::log_config;
use crate::deployment::Deployment;
use crate::limits::LETTER_RETRY;
use crate::replica::partition::Leadership;
use crate::runtime::clock::now_ms;
use crate::runtime::wakeups::RuntimeId;

/// Dead letters stay until somebody deletes them, like those of jobs.
const CONFIGS: [(&str, &str); 2] = [("cleanup.policy", "delete"), ("retention.ms", "-1")];

impl Node {
    /// Creates a dead-letter topic if it doesn't exist.
    pub(crate) async fn ensure_dead_letter_topic(
        &self,
        topic: &Str,
        more_configs: &[(&'static str, &'static str)],
    ) -> Result<(), ErrorCode> {
        let exists = || self.metadata.load().topic(topic).is_some();
        if exists() {
            return Ok(());
        }
        let configs = CONFIGS.iter().chain(more_configs);
        let configs = configs.map(|(name, value)| CreatableTopicConfig {
            name: Str::from_static(name),
            value: Some(Str::from_static(value)),
        });
        let request = CreateTopicsRequest {
            topics: vec![CreatableTopic {
                name: topic.clone(),
                num_partitions: 1,
                replication_factor: -1,
                configs: configs.collect(),
                ..CreatableTopic::default()
            }],
            ..CreateTopicsRequest::default()
        };
        self.create_topics(request).await?;
        exists()
            .then_some(())
            .ok_or(ErrorCode::UnknownTopicOrPartition)
    }

    /// Compaction would remove dead letters, and they would bypass a contract.
    pub(crate) fn takes_dead_letters(&self, topic: &Str) -> bool {
        if let Some(replica) = self.partitions.by_name(topic, 0) {
            return replica.takes_dead_letters();
        }
        let image = self.metadata.load();
        let own = image
            .config(&ConfigResource::topic(topic))
            .map(|own| &**own);
        !log_config(&self.effective(&image), own).compact
            && own.is_none_or(|own| Contract::of(topic, own).is_none())
    }

    /// Writes letters to a partition of their topic, and waits until they are committed.
    ///
    /// A member tries again while the leader changes, so the caller must limit the time. After such a change, a letter may be there twice.
    pub(crate) async fn commit_dead_letters(
        &self,
        (topic, index): (&Str, i32),
        letters: &[ValidBatch],
        runtime: RuntimeId,
    ) -> Result<(), ErrorCode> {
        let deployment = &self.deployment;
        if !deployment.is_member() {
            return append(&self.led(topic, index)?, letters, runtime).await;
        }
        loop {
            let written = match (self.led(topic, index), deployment.elsewhere(topic, index)) {
                (Ok(target), _) => append(&target, letters, runtime).await,
                (Err(_), Some(leader)) => {
                    produce(deployment, leader, (topic, index), letters).await
                }
                (Err(code), None) => Err(code),
            };
            match written {
                // The leader's image may not have a new topic yet.
                Err(
                    ErrorCode::UnknownTopicOrPartition
                    | ErrorCode::NotLeaderOrFollower
                    | ErrorCode::NetworkException,
                ) => tokio::time::sleep(LETTER_RETRY).await,
                written => return written,
            }
        }
    }
}

async fn append(
    target: &Leadership,
    letters: &[ValidBatch],
    runtime: RuntimeId,
) -> Result<(), ErrorCode> {
    let mut next_offset = 0;
    for batch in letters {
        let appended = target.append(batch, now_ms());
        next_offset = appended.map_err(|error| error.code())?.0.last + 1;
        tokio::task::yield_now().await;
    }
    target.committed(next_offset, runtime).await
}

async fn produce(
    deployment: &Deployment,
    leader: i32,
    partition: (&str, i32),
    letters: &[ValidBatch],
) -> Result<(), ErrorCode> {
    for batch in letters {
        deployment
            .produce(leader, partition, batch.to_bytes())
            .await?;
    }
    Ok(())
}
