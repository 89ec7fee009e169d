//! Names the leader in a response that sends a client elsewhere, so that the client needn't ask for metadata first (KIP-951).

use std::collections::BTreeMap;

use mainstem_protocol::{ErrorCode, Str};

use crate::handlers::context::RequestContext;
use crate::replica::partition::Followed;
use crate::replica::partitions::TopicKey;

#[derive(Debug)]
pub(super) struct LeaderEndpoint {
    pub(super) host: Str,
    pub(super) port: i32,
    pub(super) rack: Option<Str>,
}

/// The leaders that one response names, by node id.
#[derive(Debug, Default)]
pub(super) struct LeaderHints(pub(super) BTreeMap<i32, LeaderEndpoint>);

impl LeaderHints {
    /// The leader of a partition that failed with `error_code`. `None` if a hint wouldn't help.
    pub(super) fn find(
        &mut self,
        cx: &RequestContext,
        (topic, index): (&TopicKey, i32),
        error_code: i16,
    ) -> Option<Followed> {
        let is_fenced = error_code == ErrorCode::FencedLeaderEpoch.code();
        let is_elsewhere = error_code == ErrorCode::NotLeaderOrFollower.code();
        if !(is_fenced || is_elsewhere) || !cx.node.deployment.is_member() {
            return None;
        }
        let image = cx.node.metadata.load();
        let topic = match topic {
            TopicKey::Name(name) => image.topic(name),
            TopicKey::Id(id) => image.topic_by_id(*id),
        }?;
        let state = topic.partition(index)?;
        // A replica gets its role before the image is published.
        let replica = cx.node.partitions.by_id(topic.id, index);
        let hint = replica.and_then(|it| it.followed()).unwrap_or(Followed {
            leader: state.leader,
            leader_epoch: state.leader_epoch,
        });
        let broker = image.broker(hint.leader)?;
        let (host, port) = cx.address_of(broker)?;
        let rack = broker.rack.clone();
        self.0
            .insert(broker.id, LeaderEndpoint { host, port, rack });
        Some(hint)
    }
}
