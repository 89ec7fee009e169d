//! Requests about the offsets of partition 0. The tests of the binary share this file.

use mainstem_protocol::Str;
use mainstem_protocol::messages::{
    ListOffsetsRequest, OffsetCommitRequest, OffsetFetchRequest, list_offsets_request,
    offset_commit_request, offset_fetch_request,
};

use crate::wire::Wire;

/// The offset for a timestamp: -1 is the latest, -2 the earliest.
pub(crate) fn list_offset(wire: &mut Wire, topic: &str, timestamp: i64) -> i64 {
    isolated_offset(wire, topic, timestamp, 0)
}

/// The same for an isolation level: 1 is `read_committed`.
pub(crate) fn isolated_offset(
    wire: &mut Wire,
    topic: &str,
    timestamp: i64,
    isolation_level: i8,
) -> i64 {
    let request = ListOffsetsRequest {
        replica_id: -1,
        isolation_level,
        topics: vec![list_offsets_request::ListOffsetsTopic {
            name: Str::from(topic),
            partitions: vec![list_offsets_request::ListOffsetsPartition {
                timestamp,
                current_leader_epoch: -1,
                ..Default::default()
            }],
        }],
        ..ListOffsetsRequest::default()
    };
    wire.ask(7, &request).topics[0].partitions[0].offset
}

pub(crate) fn commit(wire: &mut Wire, version: i16, group: &str, topic: &str, offset: i64) {
    let request = OffsetCommitRequest {
        group_id: Str::from(group),
        generation_id_or_member_epoch: -1,
        retention_time_ms: if version <= 4 { 86_400_000 } else { -1 },
        topics: vec![offset_commit_request::OffsetCommitRequestTopic {
            name: Str::from(topic),
            partitions: vec![offset_commit_request::OffsetCommitRequestPartition {
                committed_offset: offset,
                committed_leader_epoch: -1,
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..OffsetCommitRequest::default()
    };
    let response = wire.ask(version, &request);
    assert_eq!(response.topics[0].partitions[0].error_code, 0);
}

pub(crate) fn committed(wire: &mut Wire, group: &str, topic: &str) -> i64 {
    let request = OffsetFetchRequest {
        groups: vec![offset_fetch_request::OffsetFetchRequestGroup {
            group_id: Str::from(group),
            topics: Some(vec![offset_fetch_request::OffsetFetchRequestTopics {
                name: Str::from(topic),
                partition_indexes: vec![0],
                ..Default::default()
            }]),
            ..Default::default()
        }],
        ..OffsetFetchRequest::default()
    };
    wire.ask(9, &request).groups[0].topics[0].partitions[0].committed_offset
}
