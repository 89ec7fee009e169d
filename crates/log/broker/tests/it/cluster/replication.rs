//! Tests that partitions replicate: what is acknowledged survives, and the replicas end up with equal batches.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use mainstem_broker::disk::{Disk, MemDisk};
use mainstem_protocol::batch::{BatchHeader, batches};
use mainstem_protocol::messages::create_topics_request::CreatableTopic;
use mainstem_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use mainstem_protocol::messages::fetch_response::PartitionData;
use mainstem_protocol::messages::{
    CreateTopicsRequest, DeleteTopicsRequest, ElectLeadersRequest, FetchRequest, MetadataRequest,
};
use mainstem_protocol::{ErrorCode, Str};

use super::faults::{Fault, Faults, restart_on, start_faulty};
use super::moving::reassign;
use super::{Nodes, until};
use crate::offsets::list_offset;
use crate::power_failure::delete_records;
use crate::wire::{Wire, batch, code, produce, produce_request, request_bytes, sequenced};

pub(super) const TOPIC: &str = "orders";

/// Three nodes with faults that a test can turn on, and a topic that node 1 leads.
pub(super) fn faulty() -> (Nodes, [Arc<Faults>; 3]) {
    let (nodes, faults) = start_faulty();
    nodes.create(TOPIC, &[&[1, 2, 3]]);
    (nodes, faults)
}

pub(super) fn with_topic(replicas: &[i32]) -> Nodes {
    let nodes = Nodes::start(&[]);
    nodes.create(TOPIC, &[replicas]);
    nodes
}

/// Sends a batch to the live nodes until one acknowledges it. Returns its offset.
pub(super) fn commit(nodes: &Nodes, records: &Bytes) -> i64 {
    until("an acknowledgement", || {
        let responses = nodes
            .live()
            .into_iter()
            .map(|id| produce(&mut nodes.wire(id), TOPIC, records.clone()));
        responses
            .into_iter()
            .find(|it| it.error_code == 0)
            .map(|it| it.base_offset)
    })
}

pub(super) fn produce_with(wire: &mut Wire, topic: &str, acks: i16, value: &[u8]) -> ErrorCode {
    let mut request = produce_request(topic, batch(value));
    (request.acks, request.timeout_ms) = (acks, 300);
    code(&wire.ask(9, &request).responses[0].partition_responses[0])
}

pub(super) fn fetch_request(fetch_offset: i64) -> FetchRequest {
    let partition = FetchPartition {
        fetch_offset,
        partition_max_bytes: 16 << 20,
        ..FetchPartition::default()
    };
    let topic = FetchTopic {
        topic: Str::from(TOPIC),
        partitions: vec![partition],
        ..FetchTopic::default()
    };
    FetchRequest {
        topics: vec![topic],
        ..FetchRequest::default()
    }
}

fn fetch(nodes: &Nodes, id: i32) -> PartitionData {
    nodes
        .wire(id)
        .ask(12, &fetch_request(0))
        .responses
        .remove(0)
        .partitions
        .remove(0)
}

fn headers(bytes: &Bytes) -> Vec<BatchHeader> {
    batches(bytes).map(|it| it.unwrap().0).collect()
}

/// The batches that a consumer gets from a node.
pub(super) fn visible(nodes: &Nodes, id: i32) -> Vec<BatchHeader> {
    headers(&fetch(nodes, id).records.unwrap().into_memory().unwrap())
}

/// The segments of a replica, one after the other.
pub(super) fn stored(nodes: &Nodes, id: i32) -> Bytes {
    let entries = std::fs::read_dir(nodes.dir(id).join("orders-0"))
        .into_iter()
        .flatten();
    let mut paths: Vec<_> = entries.flatten().map(|entry| entry.path()).collect();
    paths.retain(|path| path.extension().is_some_and(|it| it == "log"));
    paths.sort();
    let files = paths
        .iter()
        .map(|path| std::fs::read(path).unwrap_or_default());
    let mut bytes = Bytes::from(Vec::from_iter(files).concat());
    // A busy log fills its last page with zeros.
    let end = batches(&bytes)
        .map_while(Result::ok)
        .map(|(_, batch)| batch.len())
        .sum();
    if bytes.iter().skip(end).all(|byte| *byte == 0) {
        bytes.truncate(end);
    }
    bytes
}

/// Waits until the live nodes have the same bytes, and returns their batches.
#[track_caller]
pub(super) fn await_equal_logs(nodes: &Nodes) -> Vec<BatchHeader> {
    until("equal logs", || {
        let logs: Vec<_> = nodes
            .live()
            .into_iter()
            .map(|id| stored(nodes, id))
            .collect();
        logs.iter()
            .all(|log| *log == logs[0])
            .then(|| headers(&logs[0]))
    })
}

pub(super) fn await_isr(nodes: &Nodes, size: usize) -> i32 {
    nodes
        .await_partition(TOPIC, 0, |it| {
            it.isr_nodes.len() == size && nodes.live().contains(&it.leader_id)
        })
        .leader_id
}

fn sequences(log: &[BatchHeader]) -> Vec<i32> {
    log.iter().map(|header| header.base_sequence).collect()
}

#[test]
fn an_acknowledged_batch_is_on_every_replica_and_other_nodes_name_the_leader() {
    let nodes = with_topic(&[2, 3]);
    assert_eq!(commit(&nodes, &batch(b"first")), 0);
    assert_eq!(headers(&stored(&nodes, 3)).len(), 1);
    assert!(!nodes.dir(1).join("orders-0").exists());
    let topic_id = nodes
        .wire(1)
        .ask(
            12,
            &MetadataRequest {
                topics: None,
                ..Default::default()
            },
        )
        .topics[0]
        .topic_id;
    for id in [1, 3] {
        let mut wire = nodes.wire(id);
        let response = wire.ask(10, &produce_request(TOPIC, batch(b"second")));
        let refused = &response.responses[0].partition_responses[0];
        assert_eq!(
            (code(refused), refused.current_leader.leader_id),
            (ErrorCode::NotLeaderOrFollower, 2)
        );
        assert_eq!(
            response.node_endpoints[0].host.as_str(),
            nodes.address(2).ip().to_string()
        );
        let mut request = fetch_request(0);
        (request.topics[0].topic, request.topics[0].topic_id) = (Str::default(), topic_id);
        let response = wire.ask(16, &request);
        assert_eq!(
            response.responses[0].partitions[0].current_leader.leader_id,
            2
        );
        assert_eq!(response.node_endpoints[0].node_id, 2);
        assert_eq!(
            produce_with(&mut wire, "unknown", 1, b""),
            ErrorCode::UnknownTopicOrPartition
        );
    }
    // Only the cluster listener serves followers.
    let as_follower = FetchRequest {
        replica_id: 3,
        ..fetch_request(0)
    };
    assert_eq!(
        nodes.wire(2).ask(12, &as_follower).error_code,
        ErrorCode::NotLeaderOrFollower.code()
    );
}

#[test]
fn below_the_minimum_isr_records_are_stored_but_stay_invisible_even_after_a_restart() {
    let mut nodes = with_topic(&[1, 2]);
    commit(&nodes, &batch(b"committed"));
    nodes.stop(2);
    await_isr(&nodes, 1);
    assert_eq!(
        produce_with(&mut nodes.wire(1), TOPIC, -1, b"refused"),
        ErrorCode::NotEnoughReplicas
    );
    assert_eq!(
        produce_with(&mut nodes.wire(1), TOPIC, 1, b"stored"),
        ErrorCode::None
    );
    assert_eq!(
        (
            visible(&nodes, 1).len(),
            list_offset(&mut nodes.wire(1), TOPIC, -1)
        ),
        (1, 1)
    );
    nodes.stop(1);
    nodes.restart(&[1]);
    assert_eq!(nodes.leader(TOPIC, 0), 1);
    assert_eq!(
        (visible(&nodes, 1).len(), headers(&stored(&nodes, 1)).len()),
        (1, 2)
    );
    assert_eq!(
        list_offset(&mut nodes.wire(1), TOPIC, -1),
        -1,
        "OFFSET_NOT_AVAILABLE"
    );
    // Node 2 is an eligible leader: it has everything that was committed.
    nodes.kill(1);
    nodes.restart(&[2]);
    assert_eq!(nodes.leader(TOPIC, 0), 2);
    nodes.restart(&[1]);
    await_isr(&nodes, 2);
    assert_eq!(commit(&nodes, &batch(b"next")), 1);
    assert_eq!(stored(&nodes, 1), stored(&nodes, 2));
}

#[test]
fn a_leader_that_misses_its_replacement_commits_nothing_and_loses_its_tail() {
    let (nodes, [one, ..]) = faulty();
    commit(&nodes, &sequenced(7, 0, 0));
    // Node 1 hangs while it applies this topic, so it learns of no later change.
    let deaf = one.inject("jam-0", Fault::WritesHang);
    let mut wire = nodes.wire(2);
    let jam = CreatableTopic {
        name: Str::from("jam"),
        num_partitions: 1,
        replication_factor: 3,
        ..CreatableTopic::default()
    };
    let create = CreateTopicsRequest {
        topics: vec![jam],
        ..CreateTopicsRequest::default()
    };
    wire.send(&request_bytes(7, &create));
    until("a hanging node", || {
        one.is_hanging.load(Ordering::Acquire).then_some(())
    });
    assert_eq!(
        code(&produce(&mut nodes.wire(1), TOPIC, sequenced(7, 0, 1))),
        ErrorCode::None
    );
    reassign(&nodes, &[2, 3, 1]);
    let preferred = ElectLeadersRequest {
        topic_partitions: None,
        ..ElectLeadersRequest::default()
    };
    let leader = until("another leader", || {
        nodes.wire(2).ask(2, &preferred);
        let leaders = [2, 3].map(|id| nodes.partition(id, TOPIC, 0).unwrap().leader_id);
        (leaders[0] > 1 && leaders[0] == leaders[1]).then_some(leaders[0])
    });
    assert_eq!(
        produce_with(&mut nodes.wire(1), TOPIC, -1, b"tail"),
        ErrorCode::RequestTimedOut
    );
    assert_eq!(
        produce_with(&mut nodes.wire(1), TOPIC, 1, b"tail"),
        ErrorCode::None
    );
    assert_eq!(
        produce(&mut nodes.wire(leader), TOPIC, sequenced(7, 0, 2)).base_offset,
        2
    );
    drop(deaf);
    assert_eq!(sequences(&await_equal_logs(&nodes)), [0, 1, 2]);
}

#[test]
fn a_waiting_producer_is_told_when_the_isr_gets_too_small() {
    let (mut nodes, [_, two, _]) = faulty();
    nodes.create("pair", &[&[1, 2]]);
    let _full = two.inject("pair-0", Fault::Full);
    let (mut wire, mut request) = (nodes.wire(1), produce_request("pair", batch(b"waits")));
    request.timeout_ms = 60_000;
    wire.send(&request_bytes(9, &request));
    let segment = nodes.dir(1).join("pair-0/00000000000000000000.log");
    until("the append", || {
        (segment.metadata().ok()?.len() > 0).then_some(())
    });
    nodes.stop(2);
    let response = wire.answer(9, &request);
    assert_eq!(
        code(&response.responses[0].partition_responses[0]),
        ErrorCode::NotEnoughReplicasAfterAppend
    );
}

#[test]
fn producers_and_consumers_go_on_without_a_quorum() {
    let mut nodes = Nodes::start(&[]);
    // The fourth node is no voter, so two replicas outlive the majority.
    nodes.restart(&[4]);
    let controller = nodes.quorum().leader_id;
    let others = Vec::from_iter(Nodes::IDS.into_iter().filter(|id| *id != controller));
    let last = others[0];
    nodes.create(TOPIC, &[&[last, 4]]);
    nodes.kill(controller);
    nodes.kill(others[1]);
    for offset in 0..20 {
        assert_eq!(commit(&nodes, &batch(b"value")), offset);
    }
    assert_eq!(visible(&nodes, last).len(), 20);
    assert_eq!(await_equal_logs(&nodes).len(), 20);
}

#[test]
fn a_topic_that_was_deleted_and_created_again_during_an_absence_begins_empty() {
    let mut nodes = Nodes::start(&[]);
    nodes.create(TOPIC, &[&[1, 2, 3], &[3, 1]]);
    nodes.create("gone", &[&[3, 1]]);
    for sequence in 0..3 {
        commit(&nodes, &sequenced(7, 0, sequence));
    }
    nodes.stop(3);
    let request = DeleteTopicsRequest {
        topic_names: vec![Str::from(TOPIC), Str::from("gone")],
        timeout_ms: 10_000,
        ..DeleteTopicsRequest::default()
    };
    until("the deletion", || {
        nodes.wire(1).ask(5, &request);
        [1, 2]
            .iter()
            .all(|id| nodes.partition(*id, TOPIC, 0).is_none())
            .then_some(())
    });
    nodes.create(TOPIC, &[&[1, 2, 3]]);
    assert_eq!(commit(&nodes, &sequenced(8, 0, 0)), 0);
    nodes.restart(&[3]);
    await_isr(&nodes, 3);
    assert_eq!(await_equal_logs(&nodes).len(), 1);
    let names = std::fs::read_dir(nodes.dir(3))
        .unwrap()
        .map(|it| it.unwrap().file_name().into_string().unwrap());
    let names: Vec<_> = names
        .filter(|it| it.starts_with(TOPIC) || it.starts_with("gone"))
        .collect();
    assert_eq!(names, ["orders-0"]);
}

#[test]
fn nothing_acknowledged_is_lost_when_the_power_of_all_nodes_fails() {
    let (mut nodes, mut disks) = (Nodes::new(&[]), [(); 3].map(|()| MemDisk::new()));
    let mut next = 0;
    for seed in 0..3 {
        let shared = disks
            .iter()
            .map(|disk| Arc::new(disk.clone()) as Arc<dyn Disk>);
        restart_on(&mut nodes, Nodes::IDS.into_iter().zip(shared));
        nodes.create(TOPIC, &[&[1, 2, 3]]);
        for _ in 0..5 {
            assert_eq!(commit(&nodes, &sequenced(7, 0, next)), i64::from(next));
            next += 1;
        }
        until("all records", || {
            let log = visible(&nodes, nodes.leader(TOPIC, 0));
            (sequences(&log) == Vec::from_iter(0..next)).then_some(())
        });
        for id in Nodes::IDS {
            nodes.kill(id);
        }
        disks = disks.map(|disk| disk.crash(seed));
    }
}

#[test]
fn a_leader_that_returns_without_its_tail_never_leads_its_old_epoch() {
    let mut nodes = with_topic(&[1, 2, 3]);
    commit(&nodes, &sequenced(7, 0, 0));
    let length = stored(&nodes, 1).len();
    assert_eq!(
        produce_with(&mut nodes.wire(1), TOPIC, 1, b"unsynced"),
        ErrorCode::None
    );
    await_equal_logs(&nodes);
    let epoch = nodes.partition(1, TOPIC, 0).unwrap().leader_epoch;
    nodes.kill(1);
    let segment = std::fs::File::options()
        .write(true)
        .open(nodes.dir(1).join("orders-0/00000000000000000000.log"));
    segment
        .unwrap()
        .set_len(length.try_into().unwrap())
        .unwrap();
    nodes.restart(&[1]);
    commit(&nodes, &sequenced(7, 0, 1));
    await_isr(&nodes, 3);
    assert!(await_equal_logs(&nodes).last().unwrap().leader_epoch > epoch);
}

#[test]
fn deleted_records_leave_every_replica_and_an_absent_one_starts_anew() {
    let mut nodes = with_topic(&[1, 2, 3]);
    commit(&nodes, &batch(b"first"));
    nodes.stop(3);
    for _ in 0..4 {
        commit(&nodes, &batch(b"more"));
    }
    let log_start = |nodes: &Nodes, id| {
        std::fs::read_to_string(nodes.dir(id).join("log-start-offset-checkpoint")).unwrap()
    };
    assert_eq!(delete_records(&mut nodes.wire(1), TOPIC, 3), 3);
    assert!(log_start(&nodes, 2).contains("orders 0 3"));
    nodes.restart(&[3]);
    await_isr(&nodes, 3);
    commit(&nodes, &batch(b"last"));
    assert_eq!(
        headers(&stored(&nodes, 3)),
        headers(&stored(&nodes, 1))[3..]
    );
    assert!(log_start(&nodes, 3).contains("orders 0 3"));
}

#[test]
fn a_replica_whose_log_is_gone_is_not_elected_but_copied_anew() {
    let mut nodes = with_topic(&[1, 2]);
    commit(&nodes, &batch(b"first"));
    nodes.stop(2);
    await_isr(&nodes, 1);
    nodes.stop(1);
    std::fs::remove_dir_all(nodes.dir(1).join("orders-0")).unwrap();
    nodes.restart(&[1]);
    assert_eq!(nodes.partition(1, TOPIC, 0).unwrap().leader_id, -1);
    nodes.restart(&[2]);
    await_isr(&nodes, 2);
    assert_eq!([1, 2].map(|id| headers(&stored(&nodes, id)).len()), [1, 1]);
}
