//! A controller with its brokers, driven by commands. The invariants are checked after every record, and so on every prefix.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use mainstem_protocol::messages::alter_partition_request::{BrokerState, PartitionData, TopicData};
use mainstem_protocol::messages::create_topics_request::CreatableReplicaAssignment;
use mainstem_protocol::messages::elect_leaders_request::TopicPartitions;
use mainstem_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use mainstem_protocol::messages::update_features_request::FeatureUpdateKey;
use mainstem_protocol::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionRequest, BrokerHeartbeatRequest,
    BrokerRegistrationRequest, ElectLeadersRequest, IncrementalAlterConfigsRequest,
    UpdateFeaturesRequest,
};

use super::*;
use crate::{ConfigResource, PartitionState};

pub(super) const TICKS: SessionTicks = SessionTicks {
    session: 30,
    after_close: 6,
    before_preferred: Some(200),
    for_evidence: 200,
};

pub(super) struct Cluster {
    pub(super) image: MetadataImage,
    pub(super) sessions: BrokerSessions,
    /// The brokers that send a heartbeat before every tick.
    pub(super) running: BTreeSet<i32>,
    /// The controller dies after this many records of the next decision that has more.
    pub(super) dies_after: Option<usize>,
    /// For each partition, the replicas that have every committed record.
    complete: BTreeMap<(Uuid, usize), BTreeSet<i32>>,
    /// What a transcript has told a broker to report. The others report their logs as they are.
    pub(super) reports: BTreeMap<i32, NodeReport>,
    last_id: u128,
}

pub(super) fn code(error_code: i16) -> String {
    match ErrorCode::from_code(error_code) {
        ErrorCode::None => String::new(),
        code => format!("{code:?}"),
    }
}

/// Broker ids have one digit, so "13" is a list.
fn ids(digits: &str) -> Vec<i32> {
    digits
        .bytes()
        .map(|digit| i32::from(digit - b'0'))
        .collect()
}

pub(super) fn digits(ids: &[i32]) -> String {
    ids.iter().map(i32::to_string).collect()
}

impl Cluster {
    /// One running broker for each character, which is its rack. A dash is no rack. Min ISR is 2.
    pub(super) fn new(racks: &str) -> Self {
        let image = MetadataImage::default();
        let mut cluster = Self {
            sessions: BrokerSessions::new(&image, TICKS),
            image,
            running: BTreeSet::new(),
            dies_after: None,
            complete: BTreeMap::new(),
            reports: BTreeMap::new(),
            last_id: 1_000,
        };
        cluster.commit(&cluster_records(2));
        for (id, rack) in (1..).zip(racks.chars()) {
            let mut request = cluster.registration(id);
            request.rack = (rack != '-').then(|| Str::from(rack.to_string()));
            assert_eq!(cluster.register(&request), "");
            cluster.run(&format!("up {id}"));
        }
        cluster
    }

    pub(super) fn new_id(&mut self) -> Uuid {
        self.last_id += 1;
        Uuid(self.last_id.to_be_bytes())
    }

    /// Returns false if the controller died before the last record.
    pub(super) fn commit(&mut self, records: &[MetadataRecord]) -> bool {
        let cut = self.dies_after.take_if(|count| *count < records.len());
        for record in &records[..cut.unwrap_or(records.len())] {
            let bytes = record.encode_value(written_version(record)).unwrap();
            assert_eq!(&MetadataRecord::decode_value(bytes).unwrap(), record);
            let before = self.image.clone();
            apply_all(&mut self.image, std::slice::from_ref(record));
            self.image.at.offset += 1;
            self.check(&before);
        }
        if cut.is_some() {
            self.sessions = BrokerSessions::new(&self.image, TICKS);
        }
        cut.is_none()
    }

    fn check(&mut self, before: &MetadataImage) {
        let replicas = || self.reports.values().flat_map(|it| &it.replicas);
        let trust = Trust {
            has_logs: replicas().any(|it| it.log.is_some()),
            has_broken: replicas().any(|it| it.log.is_none()),
        };
        for topic in self.image.topics() {
            for (index, state) in topic.partitions.iter().enumerate() {
                let all = || state.replicas.iter().copied().collect();
                let complete = self.complete.entry((topic.id, index)).or_insert_with(all);
                let old = before
                    .topic(&topic.name)
                    .and_then(|old| old.partitions.get(index));
                if let Some(old) = old {
                    follow_change(complete, [old, state], trust);
                }
                for id in state.isr.iter().chain(&state.eligible_leaders) {
                    assert!(complete.contains(id), "{id} lacks records: {state:?}");
                }
                assert!(
                    !state
                        .eligible_leaders
                        .iter()
                        .any(|id| state.isr.contains(id))
                );
                if state.leader < 0 {
                    continue;
                }
                assert!(state.isr.contains(&state.leader), "{state:?}");
                let is_fenced = |id: &i32| self.image.broker(*id).unwrap().fenced;
                assert!(!state.isr.iter().any(is_fenced), "{state:?}");
                // The leader commits a record whenever it may.
                if state.isr.len() >= min_isr(&self.image, &topic.name).min(state.settled()) {
                    *complete = state.isr.iter().copied().collect();
                }
            }
        }
    }

    pub(super) fn epoch(&self, id: i32) -> i64 {
        self.image.broker(id).map_or(-1, |broker| broker.epoch)
    }

    /// The request of a new incarnation that has lost nothing.
    pub(super) fn registration(&mut self, node_id: i32) -> BrokerRegistrationRequest {
        let old = self.image.broker(node_id).cloned();
        let registration = Registration {
            node_id,
            incarnation: self.new_id(),
            endpoints: Vec::new(),
            directory: old
                .as_ref()
                .map_or_else(|| self.new_id(), |old| old.directories[0]),
            rack: None,
        };
        registration_request(&registration, &Str::from("c"), old.map(|old| old.epoch))
    }

    /// Retries if the controller dies. A broker's connection has the number of its id.
    pub(super) fn register(&mut self, request: &BrokerRegistrationRequest) -> String {
        let connection = request.broker_id.unsigned_abs().into();
        let decision = self
            .sessions
            .register(&self.image, "c", request, connection);
        match self.commit(&decision.records) {
            true => code(decision.response.error_code),
            false => self.register(request),
        }
    }

    /// `how` is "intact", "truncated" or "wiped".
    fn restart(&mut self, id: i32, how: &str) -> String {
        self.run(&format!("kill {id}"));
        let mut request = self.registration(id);
        if how != "intact" {
            request.previous_broker_epoch = -1;
        }
        if how == "wiped" {
            request.log_dirs = vec![self.new_id()];
        }
        let outcome = self.register(&request);
        assert_eq!(self.epoch(id), self.image.at.offset);
        // Without ELR, the last member of an ISR stays even after a crash.
        if how == "wiped" || (how == "truncated" && self.image.feature(ELR_FEATURE) > 0) {
            for complete in self.complete.values_mut() {
                complete.remove(&id);
            }
        }
        self.check(&self.image.clone());
        outcome
    }

    /// `wish` is "serve", "fence", "stop", or "lag" for a broker that has applied nothing.
    fn heartbeat(&mut self, id: i32, wish: &str) -> String {
        let request = BrokerHeartbeatRequest {
            broker_id: id,
            broker_epoch: self.epoch(id),
            current_metadata_offset: if wish == "lag" {
                0
            } else {
                self.image.at.offset
            },
            want_fence: wish == "fence",
            want_shut_down: wish == "stop",
            ..BrokerHeartbeatRequest::default()
        };
        let report = self
            .reports
            .get(&id)
            .cloned()
            .unwrap_or_else(|| self.own_report(id));
        let (beat, connection) = (Heartbeat { request, report }, id.unsigned_abs().into());
        let decision = self.sessions.heartbeat(&self.image, &beat, connection, 0);
        self.commit(&decision.records);
        match decision.response {
            response if response.error_code != 0 => code(response.error_code),
            response if response.should_shut_down => "exit".into(),
            response if response.is_fenced => "fenced".into(),
            _ => String::new(),
        }
    }

    /// The logs of the partitions without a leader. A replica that lacks a committed record has a shorter one.
    fn own_report(&self, id: i32) -> NodeReport {
        let mut report = NodeReport::default();
        for topic in self.image.topics() {
            let all = topic.partitions.iter().enumerate();
            for (index, state) in all.filter(|(_, it)| it.leader < 0 && it.replicas.contains(&id)) {
                let is_complete = self.complete[&(topic.id, index)].contains(&id);
                report.replicas.push(ReplicaReport {
                    partition: (topic.id, i32::try_from(index).unwrap()),
                    leader_epoch: state.leader_epoch,
                    log: Some(LogEnd {
                        log_start: 0,
                        end: 1 + i64::from(is_complete),
                        epochs: vec![(0, 0)],
                        doubt: LossRisk::None,
                    }),
                });
            }
        }
        report
    }

    fn tick(&mut self) {
        for id in self.running.clone() {
            self.heartbeat(id, "serve");
        }
        let records = self.sessions.tick(&self.image);
        self.commit(&records);
    }

    pub(super) fn create(&mut self, topic: CreatableTopic) -> String {
        let request = CreateTopicsRequest {
            topics: vec![topic],
            ..CreateTopicsRequest::default()
        };
        let defaults = TopicDefaults {
            has_bucket: false,
            ignores_case: false,
            partitions: 1,
            replication_factor: 3,
        };
        let id = self.new_id();
        let decision = create_topics(&self.image, &request, defaults, &mut || id, &|_| true);
        self.commit(&decision.records);
        code(decision.response.topics[0].error_code)
    }

    fn assign(&mut self, lists: &[&str]) -> String {
        let assignments =
            (0..)
                .zip(lists)
                .map(|(partition_index, list)| CreatableReplicaAssignment {
                    partition_index,
                    broker_ids: ids(list),
                });
        self.create(CreatableTopic {
            assignments: assignments.collect(),
            replication_factor: -1,
            ..topic("t", -1)
        })
    }

    pub(super) fn partitions(&self) -> &[PartitionState] {
        self.image.topic("t").map_or(&[], |topic| &topic.partitions)
    }

    /// The request that the partition's leader would send.
    pub(super) fn proposal(&self, partition_index: i32, isr: &[i32]) -> AlterPartitionRequest {
        let topic = self.image.topic("t").unwrap();
        let state = topic.partition(partition_index).unwrap();
        let members = isr.iter().map(|id| BrokerState {
            broker_id: *id,
            broker_epoch: self.epoch(*id),
        });
        let partition = PartitionData {
            partition_index,
            leader_epoch: state.leader_epoch,
            partition_epoch: state.partition_epoch,
            new_isr_with_epochs: members.collect(),
            ..PartitionData::default()
        };
        AlterPartitionRequest {
            broker_id: state.leader,
            broker_epoch: self.epoch(state.leader),
            topics: vec![TopicData {
                topic_id: topic.id,
                partitions: vec![partition],
            }],
        }
    }

    pub(super) fn alter(&mut self, request: &AlterPartitionRequest) -> String {
        let Decision { records, response } = alter_partition(&self.image, request);
        let is_committed = self.commit(&records);
        let Some(result) = response
            .topics
            .first()
            .and_then(|topic| topic.partitions.last())
        else {
            return code(response.error_code);
        };
        if is_committed && result.error_code == 0 {
            let state = self
                .image
                .topic("t")
                .unwrap()
                .partition(result.partition_index)
                .unwrap();
            assert_eq!(
                (&result.isr, result.partition_epoch),
                (&state.isr, state.partition_epoch)
            );
        }
        code(result.error_code)
    }

    fn reassign(&mut self, partition_index: i32, replicas: Option<Vec<i32>>) -> String {
        let request = AlterPartitionReassignmentsRequest {
            topics: vec![ReassignableTopic {
                name: Str::from("t"),
                partitions: vec![ReassignablePartition {
                    partition_index,
                    replicas,
                }],
            }],
            ..AlterPartitionReassignmentsRequest::default()
        };
        let decision = alter_partition_reassignments(&self.image, &request);
        self.commit(&decision.records);
        code(decision.response.responses[0].partitions[0].error_code)
    }

    fn elect(&mut self, kind: &str, partitions: &[&str]) -> String {
        let asked = TopicPartitions {
            topic: Str::from("t"),
            partitions: ids(&partitions.concat()),
        };
        let request = ElectLeadersRequest {
            election_type: i8::from(kind == "unclean"),
            topic_partitions: (!partitions.is_empty()).then(|| vec![asked]),
            ..ElectLeadersRequest::default()
        };
        let mut decision = elect_leaders(&self.image, &request);
        self.sessions.amend(&self.image, &mut decision.records);
        self.commit(&decision.records);
        let results = &decision.response.replica_election_results[0].partition_result;
        results
            .iter()
            .map(|result| code(result.error_code))
            .collect()
    }

    /// `resource` is the topic "t", a broker's id, or "all". No value deletes the property.
    fn set(&mut self, resource: &str, name: &str, value: Option<&str>) -> String {
        let resource = AlterConfigsResource {
            resource_type: if resource == "t" {
                ConfigResource::TOPIC
            } else {
                ConfigResource::BROKER
            },
            resource_name: Str::from(resource.trim_start_matches("all")),
            configs: vec![AlterableConfig {
                name: Str::from(name),
                config_operation: i8::from(value.is_none()),
                value: value.map(Str::from),
            }],
        };
        let request = IncrementalAlterConfigsRequest {
            resources: vec![resource],
            validate_only: false,
        };
        let decision = incremental_alter_configs(&self.image, &request, &|_, _, _| Ok(()));
        self.commit(&decision.records);
        code(decision.response.responses[0].error_code)
    }

    fn set_level(&mut self, feature: &str, level: i16) -> String {
        let update = FeatureUpdateKey {
            feature: Str::from(feature),
            max_version_level: level,
            upgrade_type: if level == 0 { 2 } else { 1 },
            ..FeatureUpdateKey::default()
        };
        let request = UpdateFeaturesRequest {
            feature_updates: vec![update],
            ..UpdateFeaturesRequest::default()
        };
        let decision = update_features(&self.image, 1, 2, &request);
        self.commit(&decision.records);
        code(decision.response.error_code)
    }

    /// Runs a command on the topic "t". Returns its error code or the heartbeat's outcome, if any.
    pub(super) fn run(&mut self, command: &str) -> String {
        let words: Vec<_> = command.split(' ').collect();
        let number = |word: &str| word.parse::<i32>().unwrap();
        match words[..] {
            ["topic", ref lists @ ..] => return self.assign(lists),
            ["restart", id, how] => return self.restart(number(id), how),
            ["beat", id, wish] => return self.heartbeat(number(id), wish),
            ["isr", index, isr] => return self.alter(&self.proposal(number(index), &ids(isr))),
            ["move", index, to] => return self.reassign(number(index), Some(ids(to))),
            ["cancel", index] => return self.reassign(number(index), None),
            ["elect", kind, ref partitions @ ..] => return self.elect(kind, partitions),
            ["set", resource, name, value] => return self.set(resource, name, Some(value)),
            ["unset", resource, name] => return self.set(resource, name, None),
            ["level", feature, level] => return self.set_level(feature, level.parse().unwrap()),
            ["up", id] => {
                self.running.insert(number(id));
                return self.heartbeat(number(id), "serve");
            }
            ["mute", id] => _ = self.running.remove(&number(id)),
            ["kill", id] => {
                self.running.remove(&number(id));
                self.sessions.on_closed(id.parse().unwrap());
                self.sessions.on_gone(number(id));
            }
            ["joins", id] => self.sessions.on_joined(number(id)),
            ["reset", id] => {
                self.running.remove(&number(id));
                self.sessions.on_closed(id.parse().unwrap());
            }
            ["report", id, ref what @ ..] => self.report(number(id), what),
            ["shorten", id, ticks] => self.sessions.shorten(number(id), ticks.parse().unwrap()),
            ["tick", count] => (0..number(count)).for_each(|_| self.tick()),
            ["failover"] => self.sessions = BrokerSessions::new(&self.image, TICKS),
            _ => panic!("unknown command: {command}"),
        }
        String::new()
    }

    /// Each partition as `leader@leader epoch`, then the lists that aren't empty.
    pub(super) fn describe(&self) -> String {
        let partitions = self.partitions().iter().map(|state| {
            let mut text = format!("{}@{}", state.leader, state.leader_epoch);
            let lists = [
                ("isr", &state.isr),
                ("elr", &state.eligible_leaders),
                ("last", &state.last_eligible_leaders),
                ("add", &state.adding),
                ("drop", &state.removing),
            ];
            for (name, ids) in lists.iter().filter(|(_, ids)| !ids.is_empty()) {
                text += &format!(" {name}={}", digits(ids));
            }
            text + if state.leader_recovery == 1 {
                " recovering"
            } else {
                ""
            }
        });
        partitions.collect::<Vec<_>>().join(", ")
    }
}

/// What the brokers have reported. The transcripts check what follows from it.
#[derive(Clone, Copy)]
struct Trust {
    has_logs: bool,
    has_broken: bool,
}

/// Updates the replicas that have every committed record.
fn follow_change(complete: &mut BTreeSet<i32>, [old, new]: [&PartitionState; 2], trust: Trust) {
    let has_shrunk = old.replicas.iter().any(|id| !new.replicas.contains(id));
    let is_released = new.leader_epoch > old.leader_epoch && trust.has_broken;
    let next = old.leader_epoch + i32::from(new.leader != old.leader || has_shrunk || is_released);
    // Added partitions start the next range of epochs.
    assert_eq!(new.leader_epoch, next.max(new.leader_epoch >> 22 << 22));
    assert_eq!(new.directories.len(), new.replicas.len());
    complete.retain(|id| new.replicas.contains(id));
    let was_eligible = old.isr.contains(&new.leader) || old.eligible_leaders.contains(&new.leader);
    if old.leader >= 0 && (new.leader == old.leader || has_shrunk) {
        // The leader adds only replicas that have caught up.
        complete.extend(new.isr.iter().filter(|id| !old.isr.contains(id)));
    } else if new.leader >= 0 && trust.has_logs && new.leader_recovery == 0 {
        complete.insert(new.leader);
    } else if new.leader >= 0 && !was_eligible {
        assert_eq!(new.leader_recovery, 1, "an unclean election must be marked");
        *complete = BTreeSet::from([new.leader]);
    }
}
