//! Finds the leader of a partition in the image, and sends it the requests that a member makes on its own behalf.

use std::time::Duration;

use bytes::Bytes;
use mainstem_metadata::{METADATA_TOPIC, MetadataImage, PartitionState};
use mainstem_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use mainstem_protocol::messages::{DescribeQuorumRequest, ProduceRequest, describe_quorum_request};
use mainstem_protocol::{ErrorCode, Request, Str};

use super::Deployment;
use crate::deployment::peers::limits::CONTROLLER_SEARCH;
use crate::limits::CONTRACT_WAIT;

/// The last version of Produce that names topics.
const BY_NAME: i16 = 12;

/// A partition in the image. `None` if it doesn't exist.
pub(crate) fn partition_state<'a>(
    image: &'a MetadataImage,
    topic: &str,
    index: i32,
) -> Option<&'a PartitionState> {
    image.topic(topic)?.partition(index)
}

impl Deployment {
    /// The leader of a partition, if that is another node.
    pub(crate) fn elsewhere(&self, topic: &str, index: i32) -> Option<i32> {
        self.peers()?;
        let leader = partition_state(&self.metadata.load(), topic, index)?.leader;
        (leader >= 0 && leader != self.node_id).then_some(leader)
    }

    /// Sends a request to another node. After an error, that node may or may not have handled it.
    ///
    /// A dead machine closes no connection. So the wait also ends when the node is fenced, because its partitions then have other leaders.
    pub(crate) async fn call<Q: Request + Sync>(
        &self,
        node_id: i32,
        request: &Q,
        version: i16,
        wait: Duration,
    ) -> Result<Q::Response, ErrorCode> {
        let peers = self.peers().ok_or(ErrorCode::NotLeaderOrFollower)?;
        tokio::select! {
            biased;
            response = peers.call(node_id, request, version) => response.map_err(|error| {
                tracing::debug!(node_id, api = %Q::KEY, %error, "a request to another node failed");
                ErrorCode::NetworkException
            }),
            () = self.fenced(node_id) => Err(ErrorCode::NotLeaderOrFollower),
            () = tokio::time::sleep(wait) => Err(ErrorCode::RequestTimedOut),
        }
    }

    /// Sends one batch, with acks=all.
    pub(crate) async fn produce(
        &self,
        leader: i32,
        (topic, index): (&str, i32),
        batch: Bytes,
    ) -> Result<(), ErrorCode> {
        let records = Some(batch.into());
        let request = ProduceRequest {
            transactional_id: None,
            acks: -1,
            timeout_ms: i32::try_from(CONTRACT_WAIT.as_millis()).unwrap_or(i32::MAX),
            topic_data: vec![TopicProduceData {
                name: Str::from(topic),
                partition_data: vec![PartitionProduceData { index, records }],
                ..TopicProduceData::default()
            }],
        };
        let response = self.call(leader, &request, BY_NAME, CONTRACT_WAIT).await?;
        let mut results = response
            .responses
            .iter()
            .flat_map(|it| &it.partition_responses);
        match results.next().map(|it| ErrorCode::from_code(it.error_code)) {
            Some(ErrorCode::None) => Ok(()),
            code => Err(code.unwrap_or(ErrorCode::UnknownServerError)),
        }
    }

    /// Waits until the image has everything that is committed now. `None` if that takes too long.
    pub(crate) async fn catch_up(&self) -> Option<()> {
        let Some(peers) = self.peers() else {
            // Its controller publishes a change before it responds.
            return Some(());
        };
        let request = DescribeQuorumRequest {
            topics: vec![describe_quorum_request::TopicData {
                topic_name: Str::from_static(METADATA_TOPIC),
                partitions: vec![describe_quorum_request::PartitionData::default()],
            }],
        };
        let mut images = self.published.subscribe();
        let caught_up = async {
            let quorum = peers.ask_controller(&request, 0).await.ok()?;
            let end = quorum.topics.first()?.partitions.first()?.high_watermark;
            let has_all = |(): &()| self.metadata.load().at.offset + 1 >= end;
            images.wait_for(has_all).await.ok().map(drop)
        };
        tokio::time::timeout(CONTROLLER_SEARCH, caught_up)
            .await
            .ok()?
    }

    async fn fenced(&self, node_id: i32) {
        let mut images = self.published.subscribe();
        let is_unfenced = || {
            let image = self.metadata.load();
            image.broker(node_id).is_some_and(|broker| !broker.fenced)
        };
        while is_unfenced() && images.changed().await.is_ok() {}
    }
}
