//! Keeps a member's session alive, and tells the controller whether the node wants to serve or to stop.

use std::sync::Arc;
use std::time::Duration;

use mainstem_metadata::MetadataImage;
use mainstem_protocol::messages::{BrokerHeartbeatRequest, BrokerHeartbeatResponse};
use mainstem_protocol::{ErrorCode, Message};
use mainstem_quorum::Input;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::limits::{CONTROL_CALL, HEARTBEAT_EAGER};
use super::voter::Voter;
use crate::config::Halt;
use crate::deployment::peers::hello::Purpose;
use crate::deployment::peers::{Backoff, Link, Peers};
use crate::node::Node;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Starting,
    Serving,
    Stopping,
    /// Other nodes have taken over.
    Released,
}

pub(super) struct Heartbeats {
    pub(super) node: Arc<Node>,
    pub(super) peers: Arc<Peers>,
    pub(super) voter: Voter,
    pub(super) phase: watch::Sender<Phase>,
    pub(super) interval: Duration,
    pub(super) halt: Halt,
}

impl Heartbeats {
    /// Begins on the connection of the registration.
    pub(super) async fn run(self, mut link: Link) {
        while self.beat_on(link).await.is_none() {
            Backoff::default().wait().await;
            link = match self.peers.dialer.find_controller(Purpose::Control).await {
                Ok(link) => link,
                Err(refusal) => return self.halt.fault(refusal),
            };
        }
    }

    /// Returns `Some` if no more heartbeats are needed, and `None` if the link has failed.
    async fn beat_on(&self, mut link: Link) -> Option<()> {
        let (mut phase, mut published) = (
            self.phase.subscribe(),
            self.node.deployment.published.subscribe(),
        );
        let mut deposed = std::pin::pin!(self.peers.dialer.deposed(&link));
        loop {
            let request = self.request(*phase.borrow_and_update());
            let response = tokio::select! {
                response = link.call(&request, BrokerHeartbeatRequest::MAX_VERSION, CONTROL_CALL) => response.ok()?,
                () = &mut deposed => return None,
            };
            match ErrorCode::from_code(response.error_code) {
                ErrorCode::None if response.should_shut_down => {
                    self.phase.send_replace(Phase::Released);
                    return Some(());
                }
                ErrorCode::None => {}
                ErrorCode::StaleBrokerEpoch => {
                    self.end_replaced().await;
                    return Some(());
                }
                _ => return None,
            }
            // A node that stops waits until all others have reported its last records.
            let is_awaited = |image: &MetadataImage| {
                image.at.offset > request.current_metadata_offset
                    && image
                        .brokers()
                        .any(|broker| broker.in_controlled_shutdown && !broker.fenced)
            };
            tokio::select! {
                () = sleep(self.pause(&request, &response)) => {}
                _ = phase.changed() => {}
                _ = published.wait_for(|()| is_awaited(&self.node.metadata.load())) => {}
                () = link.closed() => return None,
                () = &mut deposed => return None,
            }
        }
    }

    /// The image shows whether the node was removed, or whether its id has a new registration.
    async fn end_replaced(&self) {
        let id = self.peers.node_id;
        let is_over = |image: &MetadataImage| {
            image
                .broker(id)
                .is_none_or(|it| it.epoch > self.peers.broker_epoch())
        };
        let _ = timeout(CONTROL_CALL, self.node.image_where(is_over)).await;
        match self.node.metadata.load().broker(id) {
            None => self.halt.note_removal(),
            Some(_) => self.halt.fault(format!(
                "another process has registered as node {id}, so this one stops"
            )),
        }
    }

    fn request(&self, phase: Phase) -> BrokerHeartbeatRequest {
        // Otherwise acks=all would wait for this node's disk until it drops out of every ISR.
        let is_stuck = self.node.sync.is_stuck() || self.voter.is_stuck();
        if is_stuck {
            self.voter.tell(Input::HandOver);
        }
        BrokerHeartbeatRequest {
            broker_id: self.peers.node_id,
            broker_epoch: self.peers.broker_epoch(),
            current_metadata_offset: self.node.metadata.load().at.offset,
            want_fence: phase == Phase::Starting || is_stuck,
            want_shut_down: phase == Phase::Stopping,
            ..BrokerHeartbeatRequest::default()
        }
    }

    fn pause(
        &self,
        request: &BrokerHeartbeatRequest,
        response: &BrokerHeartbeatResponse,
    ) -> Duration {
        match request.want_shut_down || (response.is_fenced && !request.want_fence) {
            true => HEARTBEAT_EAGER.min(self.interval),
            false => self.interval,
        }
    }
}
