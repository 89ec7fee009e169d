//! Tests that one bad disk doesn't stop a cluster.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use mainstem_broker::disk::{Disk, MemDisk};
use mainstem_protocol::ErrorCode;
use mainstem_protocol::messages::MetadataRequest;

use super::faults::{Fault, Faults, restart_on, start_faulty};
use super::replication::{TOPIC, await_equal_logs, await_isr, commit, fetch_request, produce_with};
use super::{Nodes, until};
use crate::hooked_disk::HookedDisk;
use crate::metrics::get;
use crate::power_failure::delete_records_request;
use crate::wire::{Wire, batch};

/// The disk of the active controller hangs, but its heartbeats go on.
fn check_hanging(fault: Fault) {
    let (nodes, faults) = start_faulty();
    let stuck = nodes.quorum().leader_id;
    let (leader, third) = (stuck % 3 + 1, (stuck + 1) % 3 + 1);
    nodes.create(TOPIC, &[&[leader, stuck, third]]);
    commit(&nodes, &batch(b"before"));
    let at = usize::try_from(stuck - 1).unwrap();
    let hanging = faults[at].inject(["node-1", "node-2", "node-3"][at], fault);
    let send = || produce_with(&mut nodes.wire(leader), TOPIC, -1, b"during");
    until("an acknowledgement", || {
        (send() == ErrorCode::None).then_some(())
    });
    // Its lag would take it out of this ISR too, but it would go on leading other partitions.
    until("a fence", || {
        let unfenced = nodes
            .wire(leader)
            .ask(12, &MetadataRequest::default())
            .brokers;
        unfenced.iter().all(|it| it.node_id != stuck).then_some(())
    });
    drop(hanging);
    await_isr(&nodes, 3);
    await_equal_logs(&nodes);
}

#[test]
fn producers_go_on_without_a_node_whose_syncs_hang() {
    check_hanging(Fault::SyncsHang);
}

#[test]
fn producers_go_on_without_a_node_whose_writes_hang() {
    check_hanging(Fault::WritesHang);
}

#[test]
fn an_idle_controller_whose_disk_hangs_hands_over() {
    let (nodes, faults) = start_faulty();
    let stuck = nodes.quorum().leader_id;
    let at = usize::try_from(stuck - 1).unwrap();
    let _hanging = faults[at].inject("__mainstem_quorum-0", Fault::SyncsHang);
    nodes.create(TOPIC, &[&[1, 2, 3]]);
    until("another controller", || {
        (nodes.quorum().leader_id != stuck).then_some(())
    });
}

#[test]
fn a_voter_whose_disk_is_full_hands_over_and_returns_when_there_is_room() {
    let (mut nodes, faults) = start_faulty();
    let full = nodes.quorum().leader_id;
    let fill =
        || faults[usize::try_from(full - 1).unwrap()].inject("__mainstem_quorum-0", Fault::Full);
    let filled = fill();
    nodes.create(TOPIC, &[&[1, 2, 3]]);
    assert_ne!(await_isr(&nodes, 2), full);
    drop(filled);
    await_isr(&nodes, 3);
    // The majority now needs its vote.
    let other = full % 3 + 1;
    nodes.kill(other);
    assert_ne!(await_isr(&nodes, 2), other);
    nodes.restart(&[other]);
    // A write that waits must not keep the node from ending.
    let _filled = fill();
    nodes.create("second", &[&[1, 2, 3]]);
    nodes.kill(full);
}

#[test]
fn the_quorum_elects_leaders_on_disks_that_clients_have_filled() {
    let (mut nodes, disks) = (Nodes::new(&[]), [(); 3].map(|()| MemDisk::new()));
    let small = disks.iter().map(|disk| {
        disk.set_capacity(Some(4 << 20));
        Arc::new(disk.clone()) as Arc<dyn Disk>
    });
    restart_on(&mut nodes, Nodes::IDS.into_iter().zip(small));
    nodes.create(TOPIC, &[&[1, 2, 3]]);
    let mut wire = nodes.wire(1);
    until("a full disk", || {
        let code = produce_with(&mut wire, TOPIC, -1, &vec![7; 64 << 10]);
        (code == ErrorCode::KafkaStorageError).then_some(())
    });
    nodes.kill(1);
    assert_ne!(await_isr(&nodes, 2), 1);
}

#[test]
fn a_slow_cut_holds_up_no_other_partition() {
    let (mut nodes, faults) = start_faulty();
    for topic in [TOPIC, "other"] {
        nodes.create(topic, &[&[1, 2, 3]]);
    }
    commit(&nodes, &batch(b"shared"));
    let full = [1, 2].map(|at| faults[at].inject("orders-0", Fault::Full));
    let alone = produce_with(&mut nodes.wire(1), TOPIC, 1, b"on one node");
    assert_eq!(alone, ErrorCode::None);
    nodes.kill(1);
    drop(full);
    commit(&nodes, &batch(b"on the other two"));
    // One fetcher must copy both partitions.
    let leader = nodes.leader(TOPIC, 0);
    until("one leader for both", || {
        (nodes.leader("other", 0) == leader).then_some(())
    });
    let keeping = faults[0].inject("orders-0", Fault::SyncsHangOf("cut"));
    let disk: Arc<dyn Disk> = Arc::new(HookedDisk(faults[0].clone()));
    restart_on(&mut nodes, [(1, disk)]);
    let check_other = |value: &[u8]| {
        until("a hanging sync", || {
            faults[0].is_hanging.load(Ordering::Acquire).then_some(())
        });
        let sent = produce_with(&mut nodes.wire(leader), "other", 1, value);
        assert_eq!(sent, ErrorCode::None);
        let copy = nodes.dir(1).join("other-0/00000000000000000000.log");
        until("a copy of the other partition", || {
            let bytes = std::fs::read(&copy).ok()?;
            (bytes.windows(value.len()).any(|it| it == value)).then_some(())
        });
        // This takes the lock of each partition.
        get(nodes.http_address(1), "/metrics");
    };
    check_other(b"while the records are kept");
    let flushing = faults[0].inject("orders-0", Fault::SyncsHangOf("log"));
    faults[0].is_hanging.store(false, Ordering::Release);
    drop(keeping);
    check_other(b"while the log is flushed");
    drop(flushing);
    assert_eq!(await_equal_logs(&nodes).len(), 2);
}

fn connect_as_peer(nodes: &Nodes, id: i32) -> Wire {
    let (uuid, cluster) = ("AAAAAAAAAAAAAAAAAAAABw", &nodes.node(id).report.cluster_id);
    let card = format!(r#""incarnation":"{uuid}","directory":"{uuid}","cluster_id":"{cluster}""#);
    let hello = format!(r#"{{"purpose":"broker","card":{{{card},"listed":[],"protocol":2}}}}"#);
    let length = u32::try_from(4 + hello.len()).unwrap().to_be_bytes();
    let mut wire = Wire::at(nodes.cluster_address(id));
    wire.send(
        &[
            &length[..],
            &10_000_i16.to_be_bytes(),
            &[0, 0],
            hello.as_bytes(),
        ]
        .concat(),
    );
    wire.frame().expect("a welcome");
    wire
}

#[test]
fn a_follower_goes_on_copying_while_it_stores_a_new_log_start() {
    let (nodes, faults) = start_faulty();
    nodes.create(TOPIC, &[&[1, 2, 3]]);
    commit(&nodes, &batch(b"to delete"));
    let delete = |timeout_ms| {
        let mut request = delete_records_request(TOPIC, 1);
        request.timeout_ms = timeout_ms;
        let response = nodes.wire(1).ask(2, &request);
        ErrorCode::from_code(response.topics[0].partitions[0].error_code)
    };
    let storing = faults[1].inject("log-start-offset-checkpoint.tmp", Fault::SyncsHang);
    until("a hanging checkpoint", || {
        assert_eq!(delete(100), ErrorCode::RequestTimedOut);
        faults[1].is_hanging.load(Ordering::Acquire).then_some(())
    });
    commit(&nodes, &batch(b"beside the checkpoint"));
    assert_eq!(await_equal_logs(&nodes).len(), 2);
    assert_eq!(delete(100), ErrorCode::RequestTimedOut);
    // An immediate response to the old log start would make the follower fetch in a busy loop.
    let mut request = fetch_request(2);
    (request.replica_id, request.max_wait_ms) = (2, 600_000);
    request.topics[0].partitions[0].log_start_offset = 0;
    request.topics[0].partitions[0].last_fetched_epoch = 0;
    request.topics[0].partitions[0].current_leader_epoch = 0;
    let (mut leader, began) = (connect_as_peer(&nodes, 1), Instant::now());
    let response = leader.ask(12, &request);
    assert_eq!(response.responses[0].partitions[0].log_start_offset, 1);
    assert!(began.elapsed().as_millis() >= 10);
    drop(storing);
    assert_eq!(delete(10_000), ErrorCode::None);
}

/// Each replica applies retention by itself, so a follower's log start can pass the leader's.
#[test]
fn no_consumer_is_sent_to_a_follower_whose_retention_ran_during_a_checkpoint() {
    let (mut nodes, faults) = (
        Nodes::new(&[
            "journal.bytes=0",
            "log.roll.ms=1",
            "log.retention.check.interval.ms=20",
        ]),
        Arc::<Faults>::default(),
    );
    let mut configs = Nodes::IDS.map(|id| nodes.config(id));
    configs[1].disk = Some(Arc::new(HookedDisk(faults.clone())));
    configs[1].properties.set("broker.rack=near").unwrap();
    (configs[1].properties.set("log.retention.bytes=1000")).unwrap();
    nodes.restart_with(configs.into());
    nodes.create(TOPIC, &[&[1, 2]]);
    commit(&nodes, &batch(b"to delete"));
    commit(&nodes, &batch(b"to keep"));
    let fetch = |id, offset| {
        let mut request = fetch_request(offset);
        (request.rack_id, request.max_wait_ms) = ("near".into(), 0);
        let mut response = nodes.wire(id).ask(12, &request);
        response.responses.remove(0).partitions.remove(0)
    };
    let storing = faults.inject("log-start-offset-checkpoint.tmp", Fault::SyncsHang);
    let mut delete = delete_records_request(TOPIC, 1);
    delete.timeout_ms = 100;
    until("a hanging checkpoint", || {
        nodes.wire(1).ask(2, &delete);
        faults.is_hanging.load(Ordering::Acquire).then_some(())
    });
    until("the follower's retention", || {
        commit(&nodes, &batch(&[0; 1000]));
        (fetch(2, 1).error_code != 0).then_some(())
    });
    drop(storing);
    delete.timeout_ms = 10_000;
    let deleted = nodes.wire(1).ask(2, &delete);
    assert_eq!(deleted.topics[0].partitions[0].error_code, 0);
    until("records from the leader", || {
        fetch(1, 1).records.filter(|it| !it.is_empty())
    });
}
