//! Chooses the replica that serves a consumer: the leader, or a follower in the consumer's rack (KIP-392).
//!
//! Invariant: only the leader says that an offset is out of range. A follower that can't serve a consumer sends it back.

use std::ops::Deref;
use std::sync::Arc;

use mainstem_access::Operation;
use mainstem_protocol::messages::FetchRequest;
use mainstem_protocol::{ErrorCode, Str};

use crate::handlers::context::RequestContext;
use crate::replica::fetch_sessions::Wanted;
use crate::replica::partition::{Isolation, Leadership, Partition};
use crate::replica::partitions::TopicKey;

const BY_RACK: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

/// What a consumer has said about itself.
pub(super) struct Reader {
    pub(super) isolation: Isolation,
    /// `None` if it reads only from leaders.
    rack: Option<Str>,
}

pub(super) enum Source {
    Leader(Leadership),
    Follower(Arc<Partition>),
}

impl Reader {
    pub(super) fn of(cx: &RequestContext, request: &FetchRequest) -> Self {
        let selector = || cx.node.config.properties.given("replica.selector.class");
        // Without a controller, the image may show dead nodes as in sync. A follower that is cut off would keep its consumers waiting.
        let deployment = &cx.node.deployment;
        let is_informed = || deployment.is_member() && deployment.active_controller().is_some();
        let is_near = !request.rack_id.is_empty()
            && is_informed()
            && selector().is_none_or(|it| it == BY_RACK);
        Self {
            isolation: Isolation::from_level(request.isolation_level),
            rack: is_near.then(|| request.rack_id.detached()),
        }
    }

    /// Every read checks the permission again, because a session or a parked request can outlive it.
    pub(super) fn find(&self, cx: &RequestContext, wanted: &Wanted) -> Result<Source, ErrorCode> {
        cx.access.to(Operation::Read).topic_key(&wanted.topic)?;
        let led = cx.node.partition(&wanted.topic, wanted.index);
        led.map(Source::Leader)
            .or_else(|code| self.follower(cx, wanted).ok_or(code))
    }

    fn follower(&self, cx: &RequestContext, wanted: &Wanted) -> Option<Source> {
        let (node, rack) = (&cx.node, self.rack.as_ref()?);
        let peers = node.deployment.peers()?;
        let replica = match &wanted.topic {
            TopicKey::Name(name) => node.partitions.by_name(name, wanted.index),
            TopicKey::Id(id) => node.partitions.by_id(*id, wanted.index),
        }?;
        let image = node.metadata.load();
        let state = image
            .topic_by_id(replica.topic_id)?
            .partition(replica.index)?;
        let is_near = image.broker(node.node_id)?.rack.as_ref() == Some(rack);
        let is_current = [-1, state.leader_epoch].contains(&wanted.current_leader_epoch);
        (is_near && is_current && state.isr.contains(&node.node_id)).then(|| {
            peers.note_reader();
            Source::Follower(replica)
        })
    }

    /// Checks the consumer's epoch. Returns the follower that it should ask instead, if there is one.
    pub(super) fn redirect(
        &self,
        cx: &RequestContext,
        source: &Source,
        wanted: &Wanted,
    ) -> Result<Option<i32>, ErrorCode> {
        let Source::Leader(led) = source else {
            return Ok(None);
        };
        led.check_epoch(wanted.current_leader_epoch)?;
        if self.rack.is_none() {
            return Ok(None);
        }
        let image = cx.node.metadata.load();
        let is_near = |id: &i32| {
            let broker = image
                .broker(*id)
                .filter(|it| it.is_active() && it.rack == self.rack);
            broker.is_some_and(|it| cx.address_of(it).is_some())
        };
        Ok(match is_near(&cx.node.node_id) {
            true => None,
            false => led.holders(wanted.offset).into_iter().find(is_near),
        })
    }
}

impl Source {
    /// The error for a failed read. A deposed leader may have truncated its log, so it can't say what is out of range either.
    pub(super) fn explain(&self, code: ErrorCode) -> ErrorCode {
        match self {
            Self::Leader(led) => led.offsets().err().map_or(code, |it| it.code()),
            Self::Follower(_) => ErrorCode::NotLeaderOrFollower,
        }
    }
}

impl Deref for Source {
    type Target = Arc<Partition>;

    fn deref(&self) -> &Self::Target {
        match self {
            Self::Leader(led) => led,
            Self::Follower(replica) => replica,
        }
    }
}
