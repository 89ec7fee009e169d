//! Finds the leader of a partition in the image, and sends it the requests that a member makes on its own behalf.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use mainstem_metadata::{MetadataImage, PartitionState};
use mainstem_protocol::{ErrorCode, Request};
use tokio::sync::watch;

use crate::peers::Peers;

/// A member's way to the leaders of partitions. A lone node has none.
#[derive(Clone, Debug)]
pub(crate) struct Leaders {
    pub(crate) peers: Arc<Peers>,
    pub(crate) metadata: Arc<ArcSwap<MetadataImage>>,
    /// Gets a value after each new image.
    pub(crate) published: watch::Sender<()>,
}

/// A partition in the image. `None` if it doesn't exist.
pub(crate) fn partition_state<'a>(
    image: &'a MetadataImage,
    topic: &str,
    index: i32,
) -> Option<&'a PartitionState> {
    image.topic(topic)?.partition(index)
}

impl Leaders {
    pub(crate) fn of(
        peers: Option<&Arc<Peers>>,
        metadata: &Arc<ArcSwap<MetadataImage>>,
        published: &watch::Sender<()>,
    ) -> Option<Self> {
        peers.map(|peers| Self {
            peers: peers.clone(),
            metadata: metadata.clone(),
            published: published.clone(),
        })
    }

    /// The leader of a partition, if that is another node.
    pub(crate) fn elsewhere(&self, topic: &str, index: i32) -> Option<i32> {
        let leader = partition_state(&self.metadata.load(), topic, index)?.leader;
        (leader >= 0 && leader != self.peers.node_id).then_some(leader)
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
        tokio::select! {
            biased;
            response = self.peers.call(node_id, request, version) => response.map_err(|error| {
                tracing::debug!(node_id, api = %Q::KEY, %error, "a request to another node failed");
                ErrorCode::NetworkException
            }),
            () = self.fenced(node_id) => Err(ErrorCode::NotLeaderOrFollower),
            () = tokio::time::sleep(wait) => Err(ErrorCode::RequestTimedOut),
        }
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
