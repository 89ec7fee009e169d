//! Keeps a member's session alive. It tells the controller whether the node wants to serve or to stop, and reports what the node has seen.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use mainstem_metadata::MetadataImage;
use mainstem_metadata::control::{Heartbeat, HeartbeatResponse, NodeReport};
use mainstem_protocol::messages::{BrokerHeartbeatRequest, BrokerHeartbeatResponse};
use mainstem_protocol::{ErrorCode, Message};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::checkup::Checkup;
use super::limits::{CHECKUP, CONTROL_CALL, HEARTBEAT_EAGER};
use crate::config::Halt;
use crate::deployment::peers::hello::Purpose;
use crate::deployment::peers::{Backoff, Link};
use crate::runtime::clock::uptime_ms;
use crate::runtime::trusted_clock::Reading;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Starting,
    Serving,
    Stopping,
    /// Other nodes have taken over.
    Released,
}

pub(super) struct Heartbeats {
    pub(super) checkup: Arc<Checkup>,
    pub(super) phase: watch::Sender<Phase>,
    pub(super) interval: Duration,
    pub(super) halt: Halt,
}

/// Why the heartbeats on one link have ended.
enum End {
    /// No more are needed.
    Done,
    Failed,
    /// This link leads to a newer controller.
    Succeeded(Box<Link>),
}

impl Heartbeats {
    /// Begins on the connection of the registration.
    pub(super) async fn run(self, link: Link) {
        tokio::select! {
            () = self.beat(link) => {}
            () = self.checkup.run() => {}
        }
    }

    async fn beat(&self, mut link: Link) {
        let dialer = &self.checkup.peers.dialer;
        loop {
            link = match self.beat_on(link).await {
                End::Done => return,
                End::Succeeded(link) => *link,
                End::Failed => {
                    Backoff::default().wait().await;
                    match dialer.find_controller(Purpose::Control).await {
                        Ok(link) => link,
                        Err(refusal) => return self.halt.fault(refusal),
                    }
                }
            };
            // A node without a vote hears of no election, so its other links to the old controller would wait for their timeouts.
            let found = link.welcome.card.address.clone();
            (dialer.leader)
                .send_if_modified(|known| std::mem::replace(known, found.clone()) != found);
        }
    }

    async fn beat_on(&self, mut link: Link) -> End {
        let Checkup { node, peers, .. } = &*self.checkup;
        let (mut phase, mut published) = (
            self.phase.subscribe(),
            node.deployment.published.subscribe(),
        );
        let mut deposed = std::pin::pin!(peers.dialer.deposed(&link));
        loop {
            let now = Reading::now();
            let beat = self.heartbeat(*phase.borrow_and_update(), now);
            let answer = tokio::select! {
                answer = self.call(&mut link, &beat) => answer,
                () = &mut deposed => Err(End::Failed),
            };
            let (response, doubts_clock) = match answer {
                Ok(answer) => (answer.response, answer.doubts_clock),
                Err(end) => return end,
            };
            match ErrorCode::from_code(response.error_code) {
                ErrorCode::None if response.should_shut_down => {
                    self.phase.send_replace(Phase::Released);
                    return End::Done;
                }
                ErrorCode::None => node.clock.on_verdict(now, doubts_clock),
                ErrorCode::StaleBrokerEpoch => {
                    self.end_replaced().await;
                    return End::Done;
                }
                _ => return End::Failed,
            }
            // A node that stops waits until all others have reported its last records.
            let is_awaited = |image: &MetadataImage| {
                image.at.offset > beat.request.current_metadata_offset
                    && image
                        .brokers()
                        .any(|broker| broker.in_controlled_shutdown && !broker.fenced)
            };
            let news = async {
                node.partitions.reports.news.notified().await;
                // The reports of one image come together.
                sleep(HEARTBEAT_EAGER).await;
            };
            tokio::select! {
                () = sleep(self.pause(&beat, &response)) => {}
                () = news => {}
                _ = phase.changed() => {}
                _ = published.wait_for(|()| is_awaited(&node.metadata.load())) => {}
                () = link.closed() => return End::Failed,
                () = &mut deposed => return End::Failed,
            }
        }
    }

    /// Looks for a newer controller while a response is late. The old one may only be slow, so its link stays.
    async fn call(&self, link: &mut Link, beat: &Heartbeat) -> Result<HeartbeatResponse, End> {
        let (checkup, sent_ms, epoch) = (&self.checkup, uptime_ms(), link.welcome.epoch);
        let current = link.welcome.card.address.clone();
        let successor = async {
            loop {
                sleep(CHECKUP).await;
                if checkup.health().is_overdue(sent_ms, uptime_ms()) {
                    checkup
                        .peers
                        .dialer
                        .saw_silence
                        .store(true, Ordering::Relaxed);
                    let found = checkup
                        .peers
                        .dialer
                        .find_other(Purpose::Control, current.clone())
                        .await;
                    if let Some(link) = found.ok().filter(|it| it.welcome.epoch > epoch) {
                        return link;
                    }
                }
            }
        };
        let answer = tokio::select! {
            answer = link.call(beat, Heartbeat::MAX_VERSION, CONTROL_CALL) => answer,
            link = successor => return Err(End::Succeeded(Box::new(link))),
        };
        let answer = answer.map_err(|_| End::Failed)?;
        if answer.response.error_code == 0 {
            checkup
                .peers
                .dialer
                .saw_silence
                .store(false, Ordering::Relaxed);
            checkup.health().on_heard(&answer, sent_ms, uptime_ms());
            checkup.publish();
        }
        Ok(answer)
    }

    /// The image shows whether the node was removed, or whether its id has a new registration.
    async fn end_replaced(&self) {
        let Checkup { node, peers, .. } = &*self.checkup;
        let id = peers.node_id;
        let is_over = |image: &MetadataImage| {
            image
                .broker(id)
                .is_none_or(|it| it.epoch > peers.broker_epoch())
        };
        let _ = timeout(CONTROL_CALL, node.image_where(is_over)).await;
        match node.metadata.load().broker(id) {
            None => self.halt.note_removal(),
            Some(_) => self.halt.fault(format!(
                "another process has registered as node {id}, so this one stops"
            )),
        }
    }

    fn heartbeat(&self, phase: Phase, now: Reading) -> Heartbeat {
        let Checkup { node, peers, .. } = &*self.checkup;
        let ailment = self.checkup.health().disk_ailment();
        let is_strained = self.checkup.health().is_strained();
        // The offset is read first, so the reports are at least as new.
        let request = BrokerHeartbeatRequest {
            broker_id: peers.node_id,
            broker_epoch: peers.broker_epoch(),
            current_metadata_offset: node.metadata.load().at.offset,
            want_fence: phase == Phase::Starting,
            want_shut_down: phase == Phase::Stopping,
            ..BrokerHeartbeatRequest::default()
        };
        let report = NodeReport {
            is_strained,
            ailment,
            clock_ms: now.wall_ms,
            unreached: peers.reach.unreached(),
            replicas: node.partitions.reports.all(),
            damaged: node.partitions.reports.damaged(),
        };
        Heartbeat { request, report }
    }

    fn pause(
        &self,
        Heartbeat { request, report }: &Heartbeat,
        response: &BrokerHeartbeatResponse,
    ) -> Duration {
        let is_ailing = report.ailment.is_some();
        match request.want_shut_down || (response.is_fenced && !request.want_fence && !is_ailing) {
            true => HEARTBEAT_EAGER.min(self.interval),
            false => self.interval,
        }
    }
}
