//! Fetch, FetchSnapshot, DescribeQuorum, and refusals.

use bytes::Bytes;
use mainstem_metadata::METADATA_TOPIC;
use mainstem_metadata::control::Heartbeat;
use mainstem_metadata::stream::{Fold, SnapshotId};
use mainstem_protocol::batch::batches;
use mainstem_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ReplicaState};
use mainstem_protocol::messages::fetch_response::PartitionData;
use mainstem_protocol::messages::{
    AllocateProducerIdsRequest, AlterPartitionRequest, DescribeQuorumRequest, FetchRequest,
    FetchResponse, FetchSnapshotRequest, MetadataRequest, describe_quorum_request,
    fetch_snapshot_request, fetch_snapshot_response,
};
use mainstem_protocol::{ErrorCode, Message, Uuid};
use mainstem_quorum::{QuorumEffect, QuorumInput};

use crate::{Cluster, quorum_member, registration};

const FETCH: i16 = FetchRequest::MAX_VERSION;

fn fetch(fetch_offset: i64, last_fetched_epoch: i32) -> FetchRequest {
    let partition = FetchPartition {
        fetch_offset,
        last_fetched_epoch,
        replica_directory_id: quorum_member(3, 0).directory,
        ..FetchPartition::default()
    };
    FetchRequest {
        replica_state: ReplicaState {
            replica_id: 4,
            replica_epoch: -1,
        },
        max_wait_ms: 500,
        topics: vec![FetchTopic {
            topic_id: Uuid::METADATA_TOPIC,
            partitions: vec![partition],
            ..FetchTopic::default()
        }],
        ..FetchRequest::default()
    }
}

fn partition(response: &FetchResponse) -> &PartitionData {
    &response.responses[0].partitions[0]
}

fn records(response: &FetchResponse) -> Bytes {
    let records = partition(response).records.clone();
    records.unwrap().into_memory().unwrap()
}

fn snapshot_part(
    cluster: &mut Cluster,
    id: SnapshotId,
    position: usize,
) -> fetch_snapshot_response::PartitionSnapshot {
    let partition = fetch_snapshot_request::PartitionSnapshot {
        snapshot_id: fetch_snapshot_request::SnapshotId {
            end_offset: id.end,
            epoch: id.epoch,
        },
        position: position as i64,
        ..Default::default()
    };
    let request = FetchSnapshotRequest {
        max_bytes: 100,
        topics: vec![fetch_snapshot_request::TopicSnapshot {
            name: METADATA_TOPIC.into(),
            partitions: vec![partition],
        }],
        ..FetchSnapshotRequest::default()
    };
    cluster.call(0, 9, &request).topics[0].partitions.remove(0)
}

fn describe() -> DescribeQuorumRequest {
    let topics = vec![describe_quorum_request::TopicData {
        topic_name: METADATA_TOPIC.into(),
        partitions: vec![describe_quorum_request::PartitionData::default()],
    }];
    DescribeQuorumRequest { topics }
}

#[test]
fn an_empty_observer_gets_a_snapshot_and_then_batches() {
    let mut cluster = Cluster::of(3);
    cluster.set(0, "a");
    let first = cluster.call(0, 9, &fetch(0, 0));
    let named = &partition(&first).snapshot_id;
    let (end, epoch) = (named.end_offset, named.epoch);
    let (id, mut bytes) = (SnapshotId { end, epoch }, Vec::new());
    let size = snapshot_part(&mut cluster, id, 0).size as usize;
    while bytes.len() < size {
        let part = snapshot_part(&mut cluster, id, bytes.len());
        bytes.extend(part.unaligned_records.unwrap().into_memory().unwrap());
    }
    let mut fold = Fold::default();
    fold.snapshot(id, &bytes.into()).unwrap();
    for batch in batches(&records(&cluster.call(0, 9, &fetch(end, epoch)))) {
        let (header, batch) = batch.unwrap();
        fold.follow(&header, &batch).unwrap();
    }
    assert_eq!(&fold.image, cluster.image(0));
    assert_eq!(fold.quorum.voters.len(), 3);
    let beyond = snapshot_part(&mut cluster, id, size).error_code;
    assert_eq!(beyond, ErrorCode::PositionOutOfRange.code());
    let unknown = snapshot_part(&mut cluster, SnapshotId { end: 99, epoch }, 0).error_code;
    assert_eq!(unknown, ErrorCode::SnapshotNotFound.code());
}

#[test]
fn a_fetch_waits_for_a_commit_or_its_time_or_the_end_of_the_term() {
    let mut cluster = Cluster::of(3);
    let end = cluster.nodes[0].quorum.status().high_watermark;
    cluster.send(0, 9, &fetch(end, 2), FETCH);
    (cluster.nodes[1].is_stuck, cluster.nodes[2].is_stuck) = (true, true);
    cluster.set(0, "a");
    cluster.ticks(9);
    assert!(cluster.answers.is_empty());
    cluster.ticks(1);
    assert!(records(&cluster.response::<FetchRequest>(FETCH).unwrap()).is_empty());

    cluster.send(0, 9, &fetch(end, 2), FETCH);
    (cluster.nodes[1].is_stuck, cluster.nodes[2].is_stuck) = (false, false);
    cluster.settle();
    let response = cluster.response::<FetchRequest>(FETCH).unwrap();
    assert_eq!(batches(&records(&response)).count(), 1);
    assert_eq!(partition(&response).high_watermark, end + 1);

    cluster.send(0, 9, &fetch(end + 1, 2), FETCH);
    cluster.tell(0, QuorumInput::HandOver);
    let response = cluster.response::<FetchRequest>(FETCH).unwrap();
    assert_eq!(response.error_code, ErrorCode::NotController.code());
}

#[test]
fn an_observer_that_is_ahead_is_never_told_to_truncate() {
    let mut cluster = Cluster::of(3);
    let beyond = cluster.call(0, 9, &fetch(99, 2));
    assert_eq!(
        partition(&beyond).error_code,
        ErrorCode::OffsetOutOfRange.code()
    );
    // It has followed a newer leader, which this one doesn't know yet.
    let ahead = cluster.call(0, 9, &fetch(99, 3));
    assert_eq!(ahead.error_code, ErrorCode::NotController.code());
}

#[test]
fn a_follower_refuses_every_request_and_names_the_leader() {
    let mut cluster = Cluster::of(3);
    let fetched = cluster.call(1, 9, &fetch(0, 0));
    let codes = [
        fetched.error_code,
        cluster
            .call(1, 9, &registration(&quorum_member(1, 0)))
            .error_code,
        cluster
            .call(1, 9, &Heartbeat::default())
            .response
            .error_code,
        cluster
            .call(1, 9, &AlterPartitionRequest::default())
            .error_code,
        cluster
            .call(1, 9, &AllocateProducerIdsRequest::default())
            .error_code,
        cluster
            .call(1, 9, &FetchSnapshotRequest::default())
            .error_code,
        cluster.call(1, 9, &describe()).error_code,
    ];
    assert_eq!(codes, [ErrorCode::NotController.code(); 7]);
    assert_eq!(
        partition(&fetched).error_code,
        ErrorCode::NotLeaderOrFollower.code()
    );
    assert_eq!(partition(&fetched).current_leader.leader_id, 1);
    assert_eq!(fetched.node_endpoints[0].host, "host");
}

#[test]
fn bad_requests_are_refused() {
    let mut cluster = Cluster::of(1);
    let foreign = FetchRequest {
        cluster_id: Some("other".into()),
        ..fetch(0, 0)
    };
    for (request, code) in [
        (foreign, ErrorCode::InconsistentClusterId),
        (fetch(-1, 0), ErrorCode::InvalidRequest),
        (FetchRequest::default(), ErrorCode::InvalidRequest),
    ] {
        assert_eq!(cluster.call(0, 9, &request).error_code, code.code());
    }
    cluster.send(0, 9, &MetadataRequest::default(), 12);
    let frame = Bytes::from_static(&[0, 1, 0]);
    cluster.tell(
        0,
        QuorumInput::Request {
            connection: 9,
            frame,
        },
    );
    assert!(matches!(
        cluster.answers[..],
        [QuorumEffect::Close { .. }, QuorumEffect::Close { .. }]
    ));
}

#[test]
fn the_quorum_is_described_at_every_version() {
    let mut cluster = Cluster::of(4);
    cluster.nodes[2].is_cut = true;
    cluster.set(0, "a");
    cluster.call(0, 9, &fetch(4, 2));
    for version in 0..=DescribeQuorumRequest::MAX_VERSION {
        cluster.send(0, 9, &describe(), version);
        let response = cluster.response::<DescribeQuorumRequest>(version).unwrap();
        let quorum = &response.topics[0].partitions[0];
        assert_eq!(
            (quorum.leader_id, quorum.leader_epoch, quorum.high_watermark),
            (1, 2, 6)
        );
        let states = quorum.current_voters.iter().chain(&quorum.observers);
        let ends = states.map(|state| (state.replica_id, state.log_end_offset));
        assert_eq!(Vec::from_iter(ends), [(1, 6), (2, 6), (3, 5), (4, 4)]);
        assert_eq!(response.nodes.len(), if version >= 2 { 4 } else { 0 });
    }
}
