//! A node's broker: it joins, observes the metadata log, registers, sends heartbeats, and asks for changes of its ISRs.

use std::collections::BTreeMap;

use bytes::Bytes;
use mainstem_metadata::METADATA_TOPIC;
use mainstem_metadata::control::{
    Heartbeat, NodeReport, Registration, ReplicaReport, registration_request,
};
use mainstem_metadata::stream::{Fold, SnapshotId};
use mainstem_protocol::batch::batches;
use mainstem_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ReplicaState};
use mainstem_protocol::messages::{
    AllocateProducerIdsRequest, AlterPartitionRequest, BrokerHeartbeatRequest,
    BrokerRegistrationRequest, FetchRequest, FetchSnapshotRequest, alter_partition_request,
    fetch_snapshot_request,
};
use mainstem_protocol::{ErrorCode, RecordBatches, Str, Uuid};
use mainstem_quorum::JoinError;
use mainstem_quorum::limits::{HEARTBEAT, HEARTBEAT_EAGER, OBSERVER_WAIT_MS};
use mainstem_replication::{Altered, Assignment, Checkpoint, Proposal, VoterObservation};

use crate::calls::Line;
use crate::history::History;
use crate::limits::{CLUSTER_ID, FETCH_BYTES, PARTITIONS, TOPIC};
use crate::replicas::Local;
use crate::schedule::{Host, Packet, Schedule};
use crate::stop::{Stop, ensure};
use crate::vitals::Vitals;

/// What a broker keeps in its small files. They are lost only with the whole disk.
#[derive(Clone, Debug)]
pub(crate) struct Identity {
    pub(crate) directory: Uuid,
    pub(crate) node_id: Option<i32>,
    pub(crate) broker_epoch: Option<i64>,
    pub(crate) checkpoints: [Checkpoint; PARTITIONS as usize],
    /// True if a bit was flipped in its logs. The controller may then take them for more complete than they are.
    pub(crate) is_damaged: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    Joining,
    CatchingUp,
    Registering,
    Serving,
    Stopping,
    /// The controller has said that it may stop.
    Released,
}

#[derive(Debug)]
pub(crate) struct Member {
    host: Host,
    pub(crate) identity: Identity,
    pub(crate) incarnation: Uuid,
    pub(crate) phase: Phase,
    pub(crate) fold: Fold,
    pub(crate) locals: BTreeMap<i32, Local>,
    /// The node that it takes for the controller.
    controller: Host,
    /// The newest epoch of a controller that it has found.
    controller_epoch: i32,
    /// True after a refusal or a timeout, until it has found a controller.
    is_searching: bool,
    /// Where its voter last saw the leader.
    leader: Option<Host>,
    pub(crate) vitals: Vitals,
    observer: Line,
    /// For Join, then registration, then heartbeats.
    session: Line,
    isr: Line,
    producer_ids: Line,
    download: Option<(SnapshotId, Vec<u8>)>,
    proposals: Vec<(i32, Proposal)>,
    next_heartbeat_ms: i64,
}

impl Member {
    pub(crate) fn new(
        host: Host,
        identity: Identity,
        locals: BTreeMap<i32, Local>,
        schedule: &mut Schedule,
    ) -> Self {
        Self {
            host,
            identity,
            incarnation: schedule.uuid(),
            phase: Phase::Joining,
            fold: Fold::default(),
            locals,
            controller: host,
            controller_epoch: 0,
            is_searching: true,
            leader: None,
            vitals: Vitals::new(schedule.now_ms),
            observer: Line::new(host, host, schedule),
            session: Line::new(host, host, schedule),
            isr: Line::new(host, host, schedule),
            producer_ids: Line::new(host, host, schedule),
            download: None,
            proposals: Vec::new(),
            next_heartbeat_ms: 0,
        }
    }

    pub(crate) fn id(&self) -> i32 {
        self.identity.node_id.unwrap_or(-1)
    }

    /// Its id and epoch, once it is registered.
    pub(crate) fn broker(&self) -> Option<(i32, i64)> {
        let is_registered = matches!(
            self.phase,
            Phase::Serving | Phase::Stopping | Phase::Released
        );
        let epoch = self.identity.broker_epoch.filter(|_| is_registered)?;
        Some((self.id(), epoch))
    }

    /// What the next process finds.
    pub(crate) fn into_identity(mut self) -> Identity {
        for (stored, local) in self
            .identity
            .checkpoints
            .iter_mut()
            .zip(self.locals.values())
        {
            *stored = local.stored;
        }
        self.identity
    }

    pub(crate) fn close(&self, schedule: &mut Schedule) {
        self.observer.close(schedule);
        self.session.close(schedule);
    }

    /// Sends the requests that are due. `leader` is where this node's voter sees the leader.
    pub(crate) fn tick(&mut self, leader: Option<Host>, schedule: &mut Schedule) {
        if self.session.is_late(schedule) || self.observer.is_late(schedule) {
            self.is_searching = true;
        }
        if std::mem::replace(&mut self.leader, leader) != leader {
            self.controller = leader.unwrap_or(self.controller);
        }
        let is_overdue = |sent_ms| self.vitals.health.is_overdue(sent_ms, schedule.now_ms);
        if self.is_searching || self.session.sent_ms.is_some_and(is_overdue) {
            self.vitals.search(self.host, schedule);
        }
        if self.session.is_free(self.controller, schedule) {
            self.keep_session(schedule);
        }
        self.observe(schedule);
        let Some((broker_id, broker_epoch)) = self.broker() else {
            return;
        };
        let voters = self.fold.quorum.voters.iter();
        let voters =
            Vec::from_iter(voters.filter_map(|it| schedule.hosts.get(&it.voter_id).copied()));
        self.vitals.survey(self.host, &voters, schedule);
        if self.isr.is_free(self.controller, schedule) {
            self.alter_partitions((broker_id, broker_epoch), schedule);
        }
        if schedule.happens(40) && self.producer_ids.is_free(self.controller, schedule) {
            let request = AllocateProducerIdsRequest {
                broker_id,
                broker_epoch,
            };
            self.producer_ids.call(&request, schedule);
        }
    }

    /// `epoch` is that of the sender, if it is the active controller.
    pub(crate) fn on_probed(&mut self, from: Host, sighting: VoterObservation, epoch: Option<i32>) {
        self.vitals.on_sighting(from, sighting);
        let is_wanted = |it: &i32| self.is_searching || *it > self.controller_epoch;
        if let Some(epoch) = epoch.filter(is_wanted) {
            (self.controller, self.controller_epoch, self.is_searching) = (from, epoch, false);
        }
    }

    pub(crate) fn reset_connections(&mut self, schedule: &mut Schedule) {
        self.session.reset(self.controller, schedule);
        self.observer.reset(self.controller, schedule);
        // A new connection takes a few round trips.
        self.next_heartbeat_ms = schedule.now_ms + schedule.below(600);
    }

    fn report(&self, schedule: &Schedule) -> NodeReport {
        let image = &self.fold.image;
        let replicas = self.locals.iter().filter_map(|(index, local)| {
            let topic = image.topic(TOPIC)?;
            let role = Assignment::of(image, (topic, *index), (self.id(), self.incarnation))?;
            role.leader.is_none().then(|| ReplicaReport {
                partition: (topic.id, *index),
                leader_epoch: role.leader_epoch,
                log: Some(local.real.log_end()),
            })
        });
        NodeReport {
            ailment: self.vitals.health.disk_ailment(),
            is_strained: self.vitals.health.is_strained(),
            clock_ms: schedule.clock_ms(self.host),
            replicas: replicas.collect(),
            ..NodeReport::default()
        }
    }

    fn keep_session(&mut self, schedule: &mut Schedule) {
        let (directory, node_id) = (self.identity.directory, self.identity.node_id);
        if let Some((broker_id, broker_epoch)) = self.broker() {
            if schedule.now_ms >= self.next_heartbeat_ms {
                let request = BrokerHeartbeatRequest {
                    broker_id,
                    broker_epoch,
                    current_metadata_offset: self.fold.image.at.offset,
                    want_fence: false,
                    want_shut_down: self.phase != Phase::Serving,
                    ..BrokerHeartbeatRequest::default()
                };
                let report = self.report(schedule);
                self.session.call(&Heartbeat { request, report }, schedule);
            }
        } else if self.phase == Phase::Joining {
            let join = Packet::Join(self.session.connection, directory, node_id);
            self.session.send(join, schedule);
        } else if self.phase == Phase::Registering {
            let registration = Registration {
                node_id: self.id(),
                incarnation: self.incarnation,
                endpoints: Vec::new(),
                directory,
                rack: None,
            };
            let (cluster_id, previous) = (CLUSTER_ID.into(), self.identity.broker_epoch);
            let request = registration_request(&registration, &cluster_id, previous);
            self.session.call(&request, schedule);
        }
    }

    pub(crate) fn on_joined(
        &mut self,
        connection: u64,
        result: Result<i32, JoinError>,
        schedule: &mut Schedule,
    ) -> Result<(), Stop> {
        if connection != self.session.connection || self.phase != Phase::Joining {
            return Ok(());
        }
        self.session.finish();
        match result {
            Err(JoinError::NotController) => self.is_searching = true,
            Err(error) => return Err(Stop::violation(error)),
            Ok(id) => {
                let is_own = *schedule.hosts.entry(id).or_insert(self.host) == self.host;
                ensure!(is_own, "two hosts got the node id {id}");
                (self.identity.node_id, self.phase) = (Some(id), Phase::CatchingUp);
            }
        }
        Ok(())
    }

    pub(crate) fn on_response(
        &mut self,
        (connection, frame): (u64, &Bytes),
        schedule: &mut Schedule,
        history: &mut History,
    ) -> Result<(), Stop> {
        let applied = self.fold.image.at;
        let code = if connection == self.observer.connection {
            match self.download.is_some() {
                true => self.on_snapshot_part(frame, history)?,
                false => self.on_metadata(frame, history)?,
            }
        } else if connection == self.session.connection {
            self.on_session(frame, schedule.now_ms)?
        } else if connection == self.isr.connection {
            self.on_altered(frame)?
        } else if connection == self.producer_ids.connection {
            let response = (self.producer_ids).response::<AllocateProducerIdsRequest>(frame)?;
            if let Some(granted) = response.as_ref().filter(|it| it.error_code == 0) {
                history.note_producer_ids(granted.producer_id_start)?;
            }
            response.map(|response| response.error_code)
        } else {
            None
        };
        match code.map(ErrorCode::from_code) {
            None | Some(ErrorCode::DuplicateBrokerRegistration | ErrorCode::SnapshotNotFound) => {}
            Some(ErrorCode::NotController) => self.is_searching = true,
            // A late registration of an earlier incarnation has replaced this one.
            Some(ErrorCode::StaleBrokerEpoch) => return Err(Stop::Exit("its epoch is stale")),
            Some(ErrorCode::None) if connection == self.observer.connection => {
                let broker = (self.id(), self.incarnation);
                let is_new = self.fold.image.at != applied;
                for local in self.locals.values_mut().filter(|_| is_new) {
                    local.follow(&self.fold.image, broker, schedule.now_ms, history)?;
                }
                self.observe(schedule);
            }
            Some(code) => ensure!(code == ErrorCode::None, "the controller answered {code:?}"),
        }
        Ok(())
    }

    fn on_session(&mut self, frame: &Bytes, now_ms: i64) -> Result<Option<i16>, Stop> {
        if self.phase == Phase::Registering {
            let response = self.session.response::<BrokerRegistrationRequest>(frame)?;
            if let Some(done) = response.as_ref().filter(|it| it.error_code == 0) {
                (self.identity.broker_epoch, self.phase) =
                    (Some(done.broker_epoch), Phase::Serving);
            }
            return Ok(response.map(|response| response.error_code));
        }
        let sent_ms = self.session.sent_ms.unwrap_or(now_ms);
        let answer = self.session.response::<Heartbeat>(frame)?;
        if let Some(done) = answer.as_ref().filter(|it| it.response.error_code == 0) {
            self.vitals.health.on_heard(done, sent_ms, now_ms);
            let is_eager = done.response.is_fenced || self.phase == Phase::Stopping;
            let pause = if is_eager { HEARTBEAT_EAGER } else { HEARTBEAT };
            self.next_heartbeat_ms = now_ms + pause.as_millis() as i64;
            if done.response.should_shut_down {
                self.phase = Phase::Released;
            }
        }
        Ok(answer.map(|it| it.response.error_code))
    }

    fn observe(&mut self, schedule: &mut Schedule) {
        if self.phase == Phase::Joining || !self.observer.is_free(self.controller, schedule) {
            return;
        }
        let at = self.fold.image.at;
        // A real node asks for megabytes. A distant node that asks for less never catches up.
        let is_distant = schedule.conditions.iter().any(|it| it.delay_ms > 0);
        let max_bytes = FETCH_BYTES * if is_distant { 100 } else { 1 };
        if let Some((id, bytes)) = &self.download {
            return self
                .observer
                .call(&snapshot_request(*id, bytes.len(), max_bytes), schedule);
        }
        let partition = FetchPartition {
            current_leader_epoch: at.epoch,
            fetch_offset: at.offset + 1,
            last_fetched_epoch: at.epoch,
            replica_directory_id: self.identity.directory,
            ..FetchPartition::default()
        };
        let request = FetchRequest {
            cluster_id: Some(CLUSTER_ID.into()),
            replica_state: ReplicaState {
                replica_id: self.id(),
                replica_epoch: -1,
            },
            max_wait_ms: OBSERVER_WAIT_MS,
            max_bytes,
            topics: vec![FetchTopic {
                topic_id: Uuid::METADATA_TOPIC,
                partitions: vec![partition],
                ..FetchTopic::default()
            }],
            ..FetchRequest::default()
        };
        self.observer.call(&request, schedule);
    }

    fn on_metadata(&mut self, frame: &Bytes, history: &mut History) -> Result<Option<i16>, Stop> {
        let Some(mut response) = self.observer.response::<FetchRequest>(frame)? else {
            return Ok(None);
        };
        let partition = response
            .responses
            .pop()
            .and_then(|mut it| it.partitions.pop());
        let Some(partition) = partition.filter(|_| response.error_code == 0) else {
            return Ok(Some(response.error_code));
        };
        let (end, epoch) = (
            partition.snapshot_id.end_offset,
            partition.snapshot_id.epoch,
        );
        if end >= 0 {
            ensure!(
                end > self.fold.image.at.offset,
                "a snapshot would take an observer back"
            );
            self.download = Some((SnapshotId { end, epoch }, Vec::new()));
        }
        for batch in batches(&in_memory(partition.records)) {
            let (header, batch) = batch.map_err(Stop::violation)?;
            history.check_metadata(&header, &batch)?;
            self.fold.follow(&header, &batch).map_err(Stop::violation)?;
        }
        let is_caught_up = self.fold.image.at.offset + 1 >= partition.high_watermark;
        if self.phase == Phase::CatchingUp && is_caught_up {
            self.phase = Phase::Registering;
            let old = self.fold.image.broker(self.id());
            let old = old.filter(|old| old.directories.contains(&self.identity.directory));
            history.has_missed_epoch |=
                old.is_some_and(|old| Some(old.epoch) != self.identity.broker_epoch);
        }
        Ok(Some(partition.error_code))
    }

    fn on_snapshot_part(
        &mut self,
        frame: &Bytes,
        history: &mut History,
    ) -> Result<Option<i16>, Stop> {
        let Some(mut response) = self.observer.response::<FetchSnapshotRequest>(frame)? else {
            return Ok(None);
        };
        let part = response.topics.pop().and_then(|mut it| it.partitions.pop());
        // The download continues at the next leader.
        let Some(part) = part.filter(|_| response.error_code == 0) else {
            return Ok(Some(response.error_code));
        };
        if let Some((id, mut bytes)) = self.download.take().filter(|_| part.error_code == 0) {
            bytes.extend_from_slice(&in_memory(part.unaligned_records));
            if i64::try_from(bytes.len()) == Ok(part.size) {
                self.fold = Fold::default();
                self.fold
                    .snapshot(id, &bytes.into())
                    .map_err(Stop::violation)?;
                history.check_image(&self.fold.image)?;
                history.snapshots += 1;
            } else {
                self.download = Some((id, bytes));
            }
        }
        Ok(Some(part.error_code))
    }

    fn alter_partitions(&mut self, (broker_id, broker_epoch): (i32, i64), schedule: &mut Schedule) {
        let pending = self.locals.iter();
        let pending =
            pending.filter_map(|(index, it)| Some((*index, it.real.replica.proposal()?.clone())));
        self.proposals = pending.collect();
        let topic = self.fold.image.topic(TOPIC);
        let Some(topic) = topic.filter(|_| !self.proposals.is_empty()) else {
            return;
        };
        let partitions = self
            .proposals
            .iter()
            .map(|(index, it)| it.to_request(*index));
        let request = AlterPartitionRequest {
            broker_id,
            broker_epoch,
            topics: vec![alter_partition_request::TopicData {
                topic_id: topic.id,
                partitions: partitions.collect(),
            }],
        };
        self.isr.call(&request, schedule);
    }

    fn on_altered(&mut self, frame: &Bytes) -> Result<Option<i16>, Stop> {
        let Some(response) = self.isr.response::<AlterPartitionRequest>(frame)? else {
            return Ok(None);
        };
        let results = response.topics.into_iter().flat_map(|it| it.partitions);
        for (result, (index, sent)) in results.zip(&self.proposals) {
            if let Some(local) = self.locals.get_mut(index) {
                local.real.replica.on_altered(sent, &Altered::from(result));
            }
        }
        // A deposed controller may not know the broker's epoch yet. Only a heartbeat decides that.
        let is_stale = response.error_code == ErrorCode::StaleBrokerEpoch.code();
        Ok((!is_stale).then_some(response.error_code))
    }
}

fn snapshot_request(id: SnapshotId, position: usize, max_bytes: i32) -> FetchSnapshotRequest {
    let partition = fetch_snapshot_request::PartitionSnapshot {
        snapshot_id: fetch_snapshot_request::SnapshotId {
            end_offset: id.end,
            epoch: id.epoch,
        },
        position: position as i64,
        ..Default::default()
    };
    FetchSnapshotRequest {
        max_bytes,
        topics: vec![fetch_snapshot_request::TopicSnapshot {
            name: Str::from_static(METADATA_TOPIC),
            partitions: vec![partition],
        }],
        ..FetchSnapshotRequest::default()
    }
}

fn in_memory(records: Option<RecordBatches>) -> Bytes {
    records
        .and_then(RecordBatches::into_memory)
        .unwrap_or_default()
}
