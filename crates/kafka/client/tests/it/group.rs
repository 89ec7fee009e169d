//! The group of the test broker: it waits for two members, and lives for one generation.

use std::collections::BTreeMap;
use std::sync::Mutex;

use bytes::Bytes;
use mainstem_protocol::messages::join_group_response::JoinGroupResponseMember;
use mainstem_protocol::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use mainstem_protocol::messages::offset_fetch_response::{
    OffsetFetchResponsePartition, OffsetFetchResponseTopic,
};
use mainstem_protocol::messages::{
    HeartbeatRequest, HeartbeatResponse, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest,
    LeaveGroupResponse, OffsetCommitRequest, OffsetCommitResponse, OffsetFetchRequest,
    OffsetFetchResponse, SyncGroupRequest, SyncGroupResponse,
};
use mainstem_protocol::{ApiKey, ErrorCode, Str};
use tokio::sync::watch;

use crate::broker::{Asked, Reply};

/// The members that the group waits for.
const MEMBERS: usize = 2;

#[derive(Default)]
pub(crate) struct Group {
    members: watch::Sender<BTreeMap<Str, Bytes>>,
    assignments: watch::Sender<BTreeMap<Str, Bytes>>,
    committed: Mutex<BTreeMap<(Str, i32), i64>>,
    pub(crate) left: Mutex<Vec<Str>>,
}

impl Group {
    /// The committed offsets.
    pub(crate) fn committed(&self) -> BTreeMap<(Str, i32), i64> {
        self.committed.lock().unwrap().clone()
    }

    /// How many members have joined.
    pub(crate) fn joining(&self) -> usize {
        self.members.borrow().len()
    }

    pub(crate) async fn serve(&self, asked: &Asked) -> Reply {
        match ApiKey::from_code(asked.header.api_key) {
            Some(ApiKey::JoinGroup) => self.join(asked).await,
            Some(ApiKey::SyncGroup) => self.sync(asked).await,
            Some(ApiKey::Heartbeat) => {
                asked.answer::<HeartbeatRequest>(&HeartbeatResponse::default())
            }
            Some(ApiKey::LeaveGroup) => {
                let request: LeaveGroupRequest = asked.request();
                let members = request.members.into_iter();
                let ids = members.map(|member| member.member_id.detached());
                self.left.lock().unwrap().extend(ids);
                asked.answer::<LeaveGroupRequest>(&LeaveGroupResponse::default())
            }
            Some(ApiKey::OffsetCommit) => self.commit(asked),
            Some(ApiKey::OffsetFetch) => self.fetch(asked),
            _ => Reply::Close,
        }
    }

    /// Gives a new member its id first (KIP-394).
    async fn join(&self, asked: &Asked) -> Reply {
        let request: JoinGroupRequest = asked.request();
        if request.member_id.is_empty() {
            static NUMBERS: std::sync::atomic::AtomicUsize = std::sync::atomic::AtomicUsize::new(0);
            let number = NUMBERS.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
            return asked.answer::<JoinGroupRequest>(&JoinGroupResponse {
                error_code: ErrorCode::MemberIdRequired.code(),
                member_id: Str::from(&format!("member-{number}")),
                ..Default::default()
            });
        }
        let metadata = request.protocols[0].metadata.clone();
        self.members.send_modify(|members| {
            members.insert(request.member_id.detached(), metadata);
        });
        let mut members = self.members.subscribe();
        let members = members.wait_for(|members| members.len() == MEMBERS).await;
        let members = members.unwrap().clone();
        let leader = members.keys().next().unwrap().clone();
        let is_leader = leader == request.member_id;
        let members = members.into_iter().filter(|_| is_leader);
        asked.answer::<JoinGroupRequest>(&JoinGroupResponse {
            generation_id: 1,
            protocol_type: Some(request.protocol_type),
            protocol_name: Some(request.protocols[0].name.clone()),
            leader,
            member_id: request.member_id,
            members: members
                .map(|(member_id, metadata)| JoinGroupResponseMember {
                    member_id,
                    metadata,
                    ..Default::default()
                })
                .collect(),
            ..Default::default()
        })
    }

    async fn sync(&self, asked: &Asked) -> Reply {
        let request: SyncGroupRequest = asked.request();
        if !request.assignments.is_empty() {
            let assignments = request.assignments.into_iter();
            let assignments = assignments.map(|one| (one.member_id.detached(), one.assignment));
            self.assignments.send_replace(assignments.collect());
        }
        let mut assignments = self.assignments.subscribe();
        let assignments = assignments.wait_for(|all| !all.is_empty()).await;
        let assignment = assignments.unwrap()[&*request.member_id].clone();
        asked.answer::<SyncGroupRequest>(&SyncGroupResponse {
            assignment,
            ..Default::default()
        })
    }

    fn commit(&self, asked: &Asked) -> Reply {
        let request: OffsetCommitRequest = asked.request();
        let mut committed = self.committed.lock().unwrap();
        let topics = request.topics.iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|partition| {
                let place = (topic.name.detached(), partition.partition_index);
                committed.insert(place, partition.committed_offset);
                OffsetCommitResponsePartition {
                    partition_index: partition.partition_index,
                    ..Default::default()
                }
            });
            OffsetCommitResponseTopic {
                name: topic.name.clone(),
                partitions: partitions.collect(),
                ..Default::default()
            }
        });
        let topics = topics.collect();
        asked.answer::<OffsetCommitRequest>(&OffsetCommitResponse {
            topics,
            ..Default::default()
        })
    }

    fn fetch(&self, asked: &Asked) -> Reply {
        let committed = self.committed();
        let topics =
            committed
                .into_iter()
                .map(|((name, partition), offset)| OffsetFetchResponseTopic {
                    name,
                    partitions: vec![OffsetFetchResponsePartition {
                        partition_index: partition,
                        committed_offset: offset,
                        ..Default::default()
                    }],
                });
        asked.answer::<OffsetFetchRequest>(&OffsetFetchResponse {
            topics: topics.collect(),
            ..Default::default()
        })
    }
}
