//! The task of a member whose coordinator assigns the partitions: of a consumer group (KIP-848) or a share group (KIP-932).
//!
//! The caller sees the events of a classic group: it gives up one assignment before it gets the next. Invariants:
//! - A heartbeat reports every partition that the caller reads or may get next.
//! - Every heartbeat is a full request, so every response has the assignment, and a lost one does no harm.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use mainstem_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use mainstem_protocol::messages::{ConsumerGroupHeartbeatRequest, ShareGroupHeartbeatRequest};
use mainstem_protocol::{ErrorCode, Str, Uuid};
use mainstem_stdx::lock;
use tokio::sync::oneshot;

use super::member::{Events, millis};
use super::{GroupEvent, GroupIdentity, MemberOptions, Shared};
use crate::admin::check;
use crate::cluster::coordinator::{Coordinator, KeyType};
use crate::cluster::{chance, retry};
use crate::connection::Terms;
use crate::connection::pauses::Pauses;
use crate::error::RequestSubject;
use crate::group::assignment::{Assignment, Partitions, by_topic, encode};
use crate::limits::{BACKOFF, LEAVE_WAIT};
use crate::{ClientError, Cluster, GroupKind};

const JOINING: i32 = 0;
const LEAVING: i32 = -1;
const LEAVING_FOR_A_WHILE: i32 = -2;

/// What the caller has.
enum Held {
    Nothing,
    Reading(Partitions),
    /// The caller was told to stop, and hasn't finished yet.
    Revoking(Partitions),
}

/// A response of either protocol.
struct Beat {
    epoch: i32,
    interval_ms: i32,
    assignment: Option<Vec<(Uuid, Vec<i32>)>>,
}

pub(super) struct Heartbeats {
    cluster: Cluster,
    options: MemberOptions,
    kind: GroupKind,
    topics: Vec<Str>,
    shared: Arc<Shared>,
    events: Events,
    coordinator: Coordinator,
    id: Str,
    epoch: i32,
    /// The assignment in the last response.
    target: Partitions,
    held: Held,
}

/// An id for a member. With these protocols, the client chooses it.
pub(crate) fn new_member_id() -> Str {
    let random = u128::from(chance()) << 64 | u128::from(chance());
    Str::from(Uuid::from_random(random.to_be_bytes()).to_string())
}

impl Heartbeats {
    pub(super) fn new(
        cluster: &Cluster,
        options: MemberOptions,
        (kind, id, topics): (GroupKind, Str, &[Str]),
        (shared, events): (Arc<Shared>, Events),
    ) -> Self {
        let key = (KeyType::Group, Str::from(&options.group));
        Self {
            cluster: cluster.clone(),
            coordinator: Coordinator::new(cluster, Some(cluster.own_connections()), key),
            options,
            kind,
            topics: topics.to_vec(),
            shared,
            events,
            id,
            epoch: JOINING,
            target: Partitions::new(),
            held: Held::Nothing,
        }
    }

    /// Is a member until the caller leaves or an error is final.
    pub(super) async fn run(mut self, left: oneshot::Receiver<()>) -> Result<(), ClientError> {
        let error = tokio::select! {
            error = self.live() => Some(error),
            _ = left => None,
        };
        *lock(&self.shared.end) = error.map(Into::into);
        self.leave().await
    }

    async fn live(&mut self) -> ClientError {
        let (mut heard, mut pauses) = (Instant::now(), Pauses::new());
        loop {
            let pause = match self.step().await {
                Ok(interval) => {
                    heard = Instant::now();
                    if self.target.is_empty() {
                        // The first partitions are ready long before the interval is over.
                        pauses.next(chance()).min(interval)
                    } else {
                        pauses = Pauses::new();
                        interval
                    }
                }
                Err(error) => {
                    tracing::debug!(%error, "a heartbeat failed");
                    if is_removed(&error) && self.epoch != JOINING {
                        self.lose().await;
                    } else if !error.is_retriable() {
                        return error;
                    } else if heard.elapsed() > self.options.session_timeout {
                        self.lose().await;
                        heard = Instant::now();
                        let _ = self.events.try_send(Err(error.into())); // it has enough to read
                    }
                    pauses.next(chance())
                }
            };
            self.rest(pause).await;
        }
    }

    /// Sends a heartbeat, and moves the caller towards the assignment. Returns the time until the next one.
    async fn step(&mut self) -> Result<Duration, ClientError> {
        let beat = self.beat(self.epoch).await?;
        self.epoch = beat.epoch;
        if let Some(topics) = beat.assignment {
            let each = |(id, all): (Uuid, Vec<i32>)| all.into_iter().map(move |index| (id, index));
            self.target = topics.into_iter().flat_map(each).collect();
        }
        let identity = GroupIdentity {
            group: Str::from(&self.options.group),
            generation: self.epoch,
            member: self.id.clone(),
            instance: self.options.instance.as_ref().map(Str::from),
        };
        *lock(&self.shared.identity) = Some(identity.clone());
        match &self.held {
            Held::Nothing => {
                let assigned = GroupEvent::Assigned {
                    identity,
                    protocol: Str::from_static(self.kind.name()),
                    assignment: encode(self.named_target().await?)?,
                };
                self.held = Held::Reading(self.target.clone());
                self.emit(assigned).await;
            }
            Held::Reading(partitions) if *partitions != self.target => {
                self.held = Held::Revoking(partitions.clone());
                self.emit(GroupEvent::Revoked).await;
            }
            Held::Reading(_) | Held::Revoking(_) => {}
        }
        let interval = Duration::from_millis(u64::try_from(beat.interval_ms).unwrap_or(0));
        Ok(interval.max(BACKOFF.0).min(self.options.heartbeat))
    }

    /// Waits for the next heartbeat. It is due at once when the caller has given up its partitions.
    async fn rest(&mut self, pause: Duration) {
        let shared = self.shared.clone();
        let holds = !matches!(self.held, Held::Nothing);
        tokio::select! {
            biased;
            () = shared.released.notified() => self.held = Held::Nothing,
            () = shared.owner.hangs(self.options.poll_interval), if holds => {
                tracing::warn!(group = %self.options.group, "a member doesn't ask for events, so it leaves the group");
                let _ = self.leave().await; // else the group removes it after its session timeout
                self.lose().await;
            }
            () = tokio::time::sleep(pause) => {}
        }
    }

    /// Prepares to join again. That releases all partitions, so it waits until the caller has stopped.
    async fn lose(&mut self) {
        *lock(&self.shared.identity) = None;
        if matches!(self.held, Held::Reading(_)) {
            self.emit(GroupEvent::Lost).await;
        }
        if !matches!(self.held, Held::Nothing) {
            self.shared.released.notified().await;
        }
        (self.epoch, self.held) = (JOINING, Held::Nothing);
        self.target.clear();
    }

    async fn emit(&self, event: GroupEvent) {
        let _ = self.events.send(Ok(event)).await; // the caller may have gone
    }

    /// Fails while the metadata lags behind the coordinator.
    async fn named_target(&self) -> Result<Assignment, ClientError> {
        let (mut unnamed, mut named) = (by_topic(self.target.iter().copied()), Assignment::new());
        for topic in &self.topics {
            if !unnamed.is_empty()
                && let Ok(id) = self.cluster.topic_id(topic).await
                && let Some(partitions) = unnamed.remove(&id)
            {
                named.insert(topic.clone(), partitions);
            }
        }
        let Some(id) = unnamed.keys().next() else {
            return Ok(named);
        };
        self.topics.iter().for_each(|it| self.cluster.forget(it));
        let what = RequestSubject::topic(&id);
        Err(ClientError::refused(what, ErrorCode::UnknownTopicId, None))
    }

    async fn beat(&self, epoch: i32) -> Result<Beat, ClientError> {
        let beat = match self.kind {
            GroupKind::Share => self.beat_in_share_group(epoch).await,
            _ => self.beat_in_consumer_group(epoch).await,
        };
        beat.inspect_err(|_| self.coordinator.forget())
    }

    async fn beat_in_share_group(&self, member_epoch: i32) -> Result<Beat, ClientError> {
        let request = |_| ShareGroupHeartbeatRequest {
            group_id: Str::from(&self.options.group),
            member_id: self.id.clone(),
            member_epoch,
            rack_id: None,
            subscribed_topic_names: Some(self.topics.clone()),
        };
        let (response, _) = self.coordinator.exchange(Terms::default(), request).await?;
        let message = response.error_message.as_ref();
        check(self.coordinator.name(), response.error_code, message)?;
        let topics = response
            .assignment
            .map(|it| it.topic_partitions.into_iter());
        Ok(Beat {
            epoch: response.member_epoch,
            interval_ms: response.heartbeat_interval_ms,
            assignment: topics.map(|all| all.map(|it| (it.topic_id, it.partitions)).collect()),
        })
    }

    async fn beat_in_consumer_group(&self, member_epoch: i32) -> Result<Beat, ClientError> {
        let owned: BTreeSet<_> = match &self.held {
            Held::Nothing => self.target.clone(),
            Held::Reading(held) | Held::Revoking(held) => held | &self.target,
        };
        let owned = by_topic(owned).into_iter();
        let owned = owned.map(|(topic_id, partitions)| TopicPartitions {
            topic_id,
            partitions,
        });
        let owned: Vec<_> = owned.collect();
        let request = |_| ConsumerGroupHeartbeatRequest {
            group_id: Str::from(&self.options.group),
            member_id: self.id.clone(),
            member_epoch,
            instance_id: self.options.instance.as_ref().map(Str::from),
            rebalance_timeout_ms: millis(self.options.rebalance_timeout),
            subscribed_topic_names: Some(self.topics.clone()),
            topic_partitions: Some(owned),
            ..ConsumerGroupHeartbeatRequest::default()
        };
        let (response, _) = self.coordinator.exchange(Terms::default(), request).await?;
        let message = response.error_message.as_ref();
        check(self.coordinator.name(), response.error_code, message)?;
        let topics = response
            .assignment
            .map(|it| it.topic_partitions.into_iter());
        Ok(Beat {
            epoch: response.member_epoch,
            interval_ms: response.heartbeat_interval_ms,
            assignment: topics.map(|all| all.map(|it| (it.topic_id, it.partitions)).collect()),
        })
    }

    async fn leave(&self) -> Result<(), ClientError> {
        *lock(&self.shared.identity) = None;
        let epoch = match (self.kind, &self.options.instance) {
            (GroupKind::Consumer, Some(_)) => LEAVING_FOR_A_WHILE,
            _ => LEAVING,
        };
        // Even a lone broker is worth waiting for. After its restart, it would reserve the partitions for a whole session.
        let leaving = retry(Instant::now() + LEAVE_WAIT, || self.beat(epoch));
        match tokio::time::timeout(LEAVE_WAIT, leaving).await {
            Ok(Err(error)) if self.epoch != JOINING && !is_removed(&error) => Err(error),
            _ => Ok(()),
        }
    }
}

fn is_removed(error: &ClientError) -> bool {
    matches!(
        error.code(),
        Some(
            ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch | ErrorCode::GroupIdNotFound
        )
    )
}
