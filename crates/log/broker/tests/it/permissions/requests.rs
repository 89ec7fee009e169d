//! One request for each case of the permission table.

#![allow(
    clippy::needless_update,
    reason = "`with!` fills in the defaults of every message"
)]

use std::fmt::Debug;

use mainstem_protocol::batch::{BatchBuilder, BatchOptions};
use mainstem_protocol::messages::*;
use mainstem_protocol::{Decoder, Request, Str, Uuid};

use crate::wire::{Wire, batch, produce_request, request_bytes};

/// The producer id in the requests. No producer has it.
const PRODUCER: i64 = 4242;
const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const GROUP: i8 = 32;

/// A message with these fields, and defaults for the others.
macro_rules! with {
    ($($part:ident)::+ { $($field:ident $(: $value:expr)?),* }) => {
        $($part)::+ { $($field $(: $value)?,)* ..Default::default() }
    };
}
pub(super) use with;

/// The resources that requests name.
#[derive(Clone)]
pub(super) struct Names {
    pub(super) topic: Str,
    pub(super) topic_id: Uuid,
    pub(super) group: Str,
    pub(super) transaction: Str,
}

/// A request as the node sees it, and its response, both as text.
pub(super) struct Exchange {
    pub(super) request: String,
    pub(super) response: String,
}

struct Sender<'a>(&'a mut Wire, i16);

impl Sender<'_> {
    fn send<R: Request<Response: Debug> + Debug>(self, request: R) -> Option<Exchange> {
        // Decoding drops the fields that this version lacks.
        let mut decoder = Decoder::new(request_bytes(self.1, &request)[4..].to_vec().into());
        mainstem_protocol::frame::RequestHeader::decode(&mut decoder).unwrap();
        Some(Exchange {
            request: format!("{:?}", R::decode(&mut decoder, self.1).unwrap()),
            response: format!("{:?}", self.0.ask(self.1, &request)),
        })
    }
}

/// Sends the request of a case. `None` if the case doesn't exist in this version.
#[rustfmt::skip]
pub(super) fn send(wire: &mut Wire, case: &str, version: i16, names: &Names) -> Option<Exchange> {
    let to = Sender(wire, version);
    let Names { topic: name, topic_id, group: group_id, transaction: transactional_id } = names.clone();
    let (api, variant) = case.split_once(' ').unwrap_or((case, ""));
    let (resource_type, resource_name) = match variant {
        "of a broker" => (BROKER, Str::EMPTY),
        "of a group" => (GROUP, group_id.clone()),
        _ => (TOPIC, name.clone()),
    };
    let (producer_id, timeout_ms, other) = (PRODUCER, 10_000, Str::from("User:other"));
    match (api, variant) {
        ("Produce", _) => {
            let mut request = produce_request(&name, if variant.is_empty() { batch(b"value") } else { transactional() });
            request.transactional_id = (!variant.is_empty()).then_some(transactional_id);
            request.topic_data[0].topic_id = topic_id;
            to.send(request)
        }
        ("Fetch", _) => {
            let partitions = vec![with!(fetch_request::FetchPartition { partition_max_bytes: 1 << 20 })];
            let mut request = with!(FetchRequest { topics: vec![fetch_request::FetchTopic { topic: name, topic_id, partitions }] });
            match (variant, version) {
                ("", _) => {}
                (_, ..15) => request.replica_id = 7,
                (_, 15..) => request.replica_state.replica_id = 7,
            }
            to.send(request)
        }
        ("ListOffsets", _) => {
            let partitions = vec![with!(list_offsets_request::ListOffsetsPartition { timestamp: -1 })];
            to.send(with!(ListOffsetsRequest { replica_id: -1, topics: vec![list_offsets_request::ListOffsetsTopic { name, partitions }] }))
        }
        ("Metadata", "by id") if version < 12 => None,
        ("Metadata", _) => {
            let topic = |name, topic_id| Some(vec![metadata_request::MetadataRequestTopic { name, topic_id }]);
            let topics = match variant {
                "of all topics" => (version == 0).then(Vec::new),
                "by id" => topic(None, topic_id),
                "of a new topic" => topic(Some(Str::from("fresh")), Uuid::ZERO),
                _ => topic(Some(name), Uuid::ZERO),
            };
            let include_topic_authorized_operations = version >= 8;
            to.send(with!(MetadataRequest { topics, include_topic_authorized_operations, include_cluster_authorized_operations: (8..=10).contains(&version) }))
        }
        ("OffsetCommit", _) => {
            let topics = vec![offset_commit_request::OffsetCommitRequestTopic { name, topic_id, partitions: vec![Default::default()] }];
            to.send(with!(OffsetCommitRequest { group_id, topics }))
        }
        ("OffsetFetch", "of all topics") if version < 2 => None,
        ("OffsetFetch", _) if version < 8 => {
            let topics = variant.is_empty().then(|| vec![offset_fetch_request::OffsetFetchRequestTopic { name, partition_indexes: vec![0] }]);
            to.send(with!(OffsetFetchRequest { group_id, topics }))
        }
        ("OffsetFetch", _) => {
            let topics = variant.is_empty().then(|| vec![offset_fetch_request::OffsetFetchRequestTopics { name, topic_id, partition_indexes: vec![0] }]);
            to.send(with!(OffsetFetchRequest { groups: vec![with!(offset_fetch_request::OffsetFetchRequestGroup { group_id, topics })] }))
        }
        ("FindCoordinator", _) => {
            let (key_type, key) = match variant {
                "of a group" => (0, group_id),
                "of a transaction" if version >= 1 => (1, transactional_id),
                "of a share partition" if version >= 6 => (2, group_id),
                _ => return None,
            };
            to.send(if version < 4 { with!(FindCoordinatorRequest { key_type, key }) } else { with!(FindCoordinatorRequest { key_type, coordinator_keys: vec![key] }) })
        }
        // The session timeout is invalid, so nobody joins.
        ("JoinGroup", _) => to.send(with!(JoinGroupRequest { group_id, session_timeout_ms: 1 })),
        ("ShareFetch", _) => {
            let topics = vec![share_fetch_request::FetchTopic { topic_id, partitions: vec![Default::default()] }];
            to.send(with!(ShareFetchRequest { group_id: Some(group_id), member_id: Some(other), max_records: 1, topics }))
        }
        ("ShareAcknowledge", _) => {
            let (group_id, member_id) = (Some(group_id), Some(other));
            to.0.ask(version, &with!(ShareFetchRequest { group_id: group_id.clone(), member_id: member_id.clone() }));
            let topics = vec![share_acknowledge_request::AcknowledgeTopic { topic_id, partitions: vec![Default::default()] }];
            to.send(with!(ShareAcknowledgeRequest { group_id, member_id, share_session_epoch: 1, topics }))
        }
        ("Heartbeat", _) => to.send(with!(HeartbeatRequest { group_id })),
        ("LeaveGroup", _) => to.send(with!(LeaveGroupRequest { group_id, members: vec![Default::default(); usize::from(version >= 3)] })),
        ("SyncGroup", _) => to.send(with!(SyncGroupRequest { group_id, protocol_type: Some(Str::EMPTY), protocol_name: Some(Str::EMPTY) })),
        ("DescribeGroups", _) => to.send(DescribeGroupsRequest { groups: vec![group_id], include_authorized_operations: version >= 3 }),
        // The epoch isn't 0, so nobody joins.
        ("ConsumerGroupHeartbeat", _) => to.send(with!(ConsumerGroupHeartbeatRequest { group_id, member_id: other, member_epoch: 1, subscribed_topic_names: Some(vec![name]) })),
        ("ConsumerGroupDescribe", _) => to.send(ConsumerGroupDescribeRequest { group_ids: vec![group_id], include_authorized_operations: true }),
        // The epoch isn't 0, so nobody joins.
        ("StreamsGroupHeartbeat", _) => {
            let subtopologies = vec![with!(streams_group_heartbeat_request::Subtopology { source_topics: vec![name] })];
            let topology = Some(with!(streams_group_heartbeat_request::Topology { subtopologies }));
            to.send(with!(StreamsGroupHeartbeatRequest { group_id, member_id: other, member_epoch: 1, topology }))
        }
        ("StreamsGroupDescribe", _) => to.send(with!(StreamsGroupDescribeRequest { group_ids: vec![group_id] })),
        ("StreamsGroupTopologyDescriptionUpdate", _) => to.send(with!(StreamsGroupTopologyDescriptionUpdateRequest { group_id })),
        ("ShareGroupHeartbeat", _) => to.send(with!(ShareGroupHeartbeatRequest { group_id, member_id: other, member_epoch: 1, subscribed_topic_names: Some(vec![name]) })),
        ("ShareGroupDescribe", _) => to.send(ShareGroupDescribeRequest { group_ids: vec![group_id], include_authorized_operations: true }),
        ("DescribeShareGroupOffsets", _) => {
            let topics = Some(vec![describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestTopic { topic_name: name, partitions: vec![0] }]);
            to.send(DescribeShareGroupOffsetsRequest { groups: vec![describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup { group_id, topics }] })
        }
        ("AlterShareGroupOffsets", _) => to.send(with!(AlterShareGroupOffsetsRequest { group_id })),
        ("DeleteShareGroupOffsets", _) => to.send(with!(DeleteShareGroupOffsetsRequest { group_id })),
        ("InitializeShareGroupState", _) => to.send(InitializeShareGroupStateRequest { group_id, topics: vec![initialize_share_group_state_request::InitializeStateData { topic_id, partitions: vec![Default::default()] }] }),
        ("ReadShareGroupState", _) => to.send(ReadShareGroupStateRequest { group_id, topics: vec![read_share_group_state_request::ReadStateData { topic_id, partitions: vec![Default::default()] }] }),
        ("WriteShareGroupState", _) => to.send(WriteShareGroupStateRequest { group_id, topics: vec![write_share_group_state_request::WriteStateData { topic_id, partitions: vec![Default::default()] }] }),
        ("DeleteShareGroupState", _) => to.send(DeleteShareGroupStateRequest { group_id, topics: vec![delete_share_group_state_request::DeleteStateData { topic_id, partitions: vec![Default::default()] }] }),
        ("ReadShareGroupStateSummary", _) => to.send(ReadShareGroupStateSummaryRequest { group_id, topics: vec![read_share_group_state_summary_request::ReadStateSummaryData { topic_id, partitions: vec![Default::default()] }] }),
        ("ListGroups", _) => to.send(ListGroupsRequest::default()),
        ("SaslHandshake", _) => to.send(SaslHandshakeRequest::default()),
        ("SaslAuthenticate", _) => to.send(SaslAuthenticateRequest::default()),
        ("ApiVersions", _) => to.send(with!(ApiVersionsRequest { client_software_name: Str::from("a"), client_software_version: Str::from("1") })),
        ("CreateTopics", _) => {
            let name = if variant.is_empty() { name } else { Str::from("draft") };
            let topics = vec![with!(create_topics_request::CreatableTopic { name, num_partitions: 1, replication_factor: 1 })];
            to.send(CreateTopicsRequest { topics, timeout_ms, validate_only: !variant.is_empty() })
        }
        ("DeleteTopics", "") if version < 6 => to.send(with!(DeleteTopicsRequest { topic_names: vec![name], timeout_ms })),
        ("DeleteTopics", _) if version < 6 => None,
        ("DeleteTopics", _) => {
            let (name, topic_id) = if variant.is_empty() { (Some(name), Uuid::ZERO) } else { (None, topic_id) };
            to.send(with!(DeleteTopicsRequest { topics: vec![delete_topics_request::DeleteTopicState { name, topic_id }], timeout_ms }))
        }
        ("DeleteRecords", _) => to.send(DeleteRecordsRequest { topics: vec![delete_records_request::DeleteRecordsTopic { name, partitions: vec![Default::default()] }], timeout_ms }),
        ("InitProducerId", _) => to.send(with!(InitProducerIdRequest { transactional_id: (!variant.is_empty()).then_some(transactional_id), transaction_timeout_ms: 600_000 })),
        ("OffsetForLeaderEpoch", _) => {
            let topics = vec![offset_for_leader_epoch_request::OffsetForLeaderTopic { topic: name, partitions: vec![Default::default()] }];
            to.send(with!(OffsetForLeaderEpochRequest { topics }))
        }
        ("AddPartitionsToTxn", _) => {
            let topics = vec![add_partitions_to_txn_request::AddPartitionsToTxnTopic { name, partitions: vec![0] }];
            match (variant, version) {
                ("from a client", ..4) => to.send(with!(AddPartitionsToTxnRequest { v3_and_below_transactional_id: transactional_id, v3_and_below_producer_id: producer_id, v3_and_below_topics: topics })),
                ("from a broker", 4..) => to.send(with!(AddPartitionsToTxnRequest { transactions: vec![with!(add_partitions_to_txn_request::AddPartitionsToTxnTransaction { transactional_id, producer_id, topics })] })),
                _ => None,
            }
        }
        ("AddOffsetsToTxn", _) => to.send(with!(AddOffsetsToTxnRequest { transactional_id, producer_id, group_id })),
        ("EndTxn", _) => to.send(with!(EndTxnRequest { transactional_id, producer_id })),
        ("WriteTxnMarkers", _) => {
            let topics = vec![write_txn_markers_request::WritableTxnMarkerTopic { name, partition_indexes: vec![0] }];
            to.send(WriteTxnMarkersRequest { markers: vec![with!(write_txn_markers_request::WritableTxnMarker { producer_id, topics })] })
        }
        ("TxnOffsetCommit", _) => {
            let topics = vec![txn_offset_commit_request::TxnOffsetCommitRequestTopic { name, topic_id, partitions: vec![Default::default()] }];
            to.send(with!(TxnOffsetCommitRequest { transactional_id, group_id, producer_id, topics }))
        }
        ("DescribeAcls", _) => to.send(DescribeAclsRequest {
            resource_type_filter: 1, resource_name_filter: None, pattern_type_filter: 1, principal_filter: Some(other), host_filter: None, operation: 1, permission_type: 1,
        }),
        ("CreateAcls", _) => to.send(CreateAclsRequest { creations: vec![create_acls_request::AclCreation {
            resource_type: TOPIC, resource_name: Str::from("other"), resource_pattern_type: 3, principal: other, host: Str::from("*"), operation: 3, permission_type: 3,
        }] }),
        ("DeleteAcls", _) => to.send(DeleteAclsRequest { filters: vec![super::callers::filter(Some(other), None)] }),
        ("DescribeConfigs", _) => {
            let resource = describe_configs_request::DescribeConfigsResource { resource_type, resource_name, configuration_keys: Some(vec![Str::from("none")]) };
            to.send(with!(DescribeConfigsRequest { resources: vec![resource] }))
        }
        ("AlterConfigs", _) => to.send(with!(AlterConfigsRequest { resources: vec![with!(alter_configs_request::AlterConfigsResource { resource_type, resource_name })] })),
        ("IncrementalAlterConfigs", _) => {
            let key = if variant.is_empty() { "retention.ms" } else { "log.retention.ms" };
            let configs = vec![with!(incremental_alter_configs_request::AlterableConfig { name: Str::from(key), value: Some(Str::from("86400000")) })];
            to.send(with!(IncrementalAlterConfigsRequest { resources: vec![incremental_alter_configs_request::AlterConfigsResource { resource_type, resource_name, configs }] }))
        }
        ("AlterReplicaLogDirs", _) => {
            let topics = vec![alter_replica_log_dirs_request::AlterReplicaLogDirTopic { name, partitions: vec![0] }];
            to.send(AlterReplicaLogDirsRequest { dirs: vec![alter_replica_log_dirs_request::AlterReplicaLogDir { path: Str::from("/none"), topics }] })
        }
        ("DescribeLogDirs", _) => to.send(DescribeLogDirsRequest { topics: None }),
        ("CreatePartitions", _) => to.send(with!(CreatePartitionsRequest { topics: vec![create_partitions_request::CreatePartitionsTopic { name, count: 2, assignments: None }], timeout_ms })),
        ("DeleteGroups", _) => to.send(DeleteGroupsRequest { groups_names: vec![group_id] }),
        ("ElectLeaders", _) => to.send(with!(ElectLeadersRequest { topic_partitions: Some(vec![elect_leaders_request::TopicPartitions { topic: name, partitions: vec![0] }]) })),
        ("AlterPartitionReassignments", _) => {
            let topics = vec![alter_partition_reassignments_request::ReassignableTopic { name, partitions: vec![Default::default()] }];
            to.send(with!(AlterPartitionReassignmentsRequest { topics }))
        }
        ("ListPartitionReassignments", _) => to.send(ListPartitionReassignmentsRequest::default()),
        ("OffsetDelete", _) => to.send(OffsetDeleteRequest { group_id, topics: vec![offset_delete_request::OffsetDeleteRequestTopic { name, partitions: vec![Default::default()] }] }),
        ("DescribeClientQuotas", _) => to.send(DescribeClientQuotasRequest::default()),
        ("AlterClientQuotas", _) => {
            let entity = vec![alter_client_quotas_request::EntityData { entity_type: Str::from("user"), entity_name: Some(other) }];
            let ops = vec![alter_client_quotas_request::OpData { key: Str::from("producer_byte_rate"), value: 1e6, remove: false }];
            to.send(with!(AlterClientQuotasRequest { entries: vec![alter_client_quotas_request::EntryData { entity, ops }] }))
        }
        ("DescribeUserScramCredentials", _) => to.send(DescribeUserScramCredentialsRequest { users: Some(vec![describe_user_scram_credentials_request::UserName { name: other }]) }),
        ("AlterUserScramCredentials", _) => {
            let deletions = vec![alter_user_scram_credentials_request::ScramCredentialDeletion { name: other, mechanism: 1 }];
            to.send(with!(AlterUserScramCredentialsRequest { deletions }))
        }
        ("DescribeQuorum", _) => {
            to.send(DescribeQuorumRequest { topics: vec![describe_quorum_request::TopicData { topic_name: Str::from("__cluster_metadata"), partitions: vec![Default::default()] }] })
        }
        ("UpdateFeatures", _) => to.send(with!(UpdateFeaturesRequest { feature_updates: vec![with!(update_features_request::FeatureUpdateKey { feature: other, max_version_level: 1 })] })),
        ("DescribeCluster", _) => to.send(with!(DescribeClusterRequest { include_cluster_authorized_operations: true })),
        ("DescribeProducers", _) => to.send(DescribeProducersRequest { topics: vec![describe_producers_request::TopicRequest { name, partition_indexes: vec![0] }] }),
        ("DescribeTransactions", _) => to.send(DescribeTransactionsRequest { transactional_ids: vec![transactional_id] }),
        ("ListTransactions", _) => to.send(ListTransactionsRequest::default()),
        ("GetTelemetrySubscriptions", _) => to.send(GetTelemetrySubscriptionsRequest::default()),
        ("PushTelemetry", _) => to.send(PushTelemetryRequest::default()),
        ("ListConfigResources", _) => to.send(with!(ListConfigResourcesRequest { resource_types: vec![TOPIC; usize::from(version >= 1)] })),
        ("DescribeTopicPartitions", _) => {
            let topics = vec![describe_topic_partitions_request::TopicRequest { name }; usize::from(variant.is_empty())];
            to.send(with!(DescribeTopicPartitionsRequest { topics }))
        }
        _ => panic!("the case {case} has no request"),
    }
}

fn transactional() -> bytes::Bytes {
    let mut builder = BatchBuilder::new(with!(BatchOptions {
        producer_id: PRODUCER,
        producer_epoch: 0,
        base_sequence: 0,
        transactional: true
    }));
    builder.append(-1, None, Some(b"value"), &[]);
    builder.build().unwrap()
}
