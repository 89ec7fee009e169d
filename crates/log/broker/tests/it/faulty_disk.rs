//! Tests a disk that fills up or fails while the node runs. Writes that can't be stored fail, everything else works, and
//! acknowledged data survives a restart.

mod disk;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bytes::Bytes;
use mainstem_broker::{NodeConfig, RunningNode, start};
use mainstem_protocol::batch::{BatchBuilder, BatchOptions};
use mainstem_protocol::messages::create_topics_request::CreatableTopic;
use mainstem_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use mainstem_protocol::messages::{
    CreateTopicsRequest, DeleteRecordsRequest, FindCoordinatorRequest, HeartbeatRequest,
    ListOffsetsRequest, OffsetCommitRequest, ProduceRequest, list_offsets_request,
};
use mainstem_protocol::{ErrorCode, Request};

use self::disk::Fault;
use super::hooked_disk::HookedDisk;
use super::power_failure::delete_records_request;
use super::power_failure::set_config;
use super::serving::{fetch_request, fetched};
use super::transactional_producers::{Producer, Protocol, read_committed};
use super::wire::{
    Wire, batch, code, config, node, now_ms, produce, produce_request, request_bytes, topic,
};

struct Setting {
    dir: tempfile::TempDir,
    fault: Arc<Fault>,
    node: RunningNode,
    wire: Wire,
}

/// A node with ten records in each of two topics.
fn setting() -> Setting {
    setting_with(&[])
}

/// A fault in the syncs of one partition reaches every append only if there is no journal.
fn setting_for(syncs_only: bool) -> Setting {
    setting_with(if syncs_only {
        &["journal.bytes=0"]
    } else {
        &[]
    })
}

fn setting_with(options: &[&str]) -> Setting {
    let dir = tempfile::tempdir().unwrap();
    let fault = Arc::new(Fault::default());
    let node = start(NodeConfig {
        disk: Some(Arc::new(HookedDisk(fault.clone()))),
        ..config(dir.path(), options)
    })
    .unwrap();
    let mut wire = Wire::to(&node);
    for name in ["orders", "others"] {
        topic(&mut wire, name);
        for value in 0..10_u8 {
            let answer = produce(&mut wire, name, batch(&[value; 50]));
            assert_eq!(code(&answer), ErrorCode::None);
        }
    }
    Setting {
        dir,
        fault,
        node,
        wire,
    }
}

impl Setting {
    fn fail(&self, of: &'static str, syncs_only: bool) {
        self.fault.syncs_only.store(syncs_only, Ordering::Relaxed);
        *self.fault.of.lock().unwrap() = Some(of);
    }

    fn try_produce(&mut self, topic: &str) -> ErrorCode {
        code(&produce(&mut self.wire, topic, batch(b"more")))
    }

    /// Removes the fault. The node must accept records again without a restart.
    fn make_room(&mut self, topic: &str) {
        *self.fault.of.lock().unwrap() = None;
        assert_eq!(self.try_produce(topic), ErrorCode::None);
    }

    fn orders(&mut self) -> (i64, Bytes) {
        let (error, high_watermark, records) = fetched(&self.wire.ask(12, &fetch_request(0, 0)));
        assert_eq!(error, ErrorCode::None);
        (high_watermark, Bytes::from(records))
    }

    /// Waits until operations have failed `times` times for lack of a descriptor.
    fn wait_until_missed(&self, times: usize) {
        let deadline = Instant::now() + Duration::from_secs(20);
        while self.fault.missed.load(Ordering::Relaxed) < times {
            assert!(Instant::now() < deadline, "nobody tries");
            std::thread::yield_now();
        }
    }

    /// Stops the node, cleanly if possible, and checks that acknowledged records survive.
    fn check_restart(self, before: &Bytes) {
        let _ = self.node.stop();
        *self.fault.of.lock().unwrap() = None;
        let again = node(self.dir.path());
        let mut wire = Wire::to(&again);
        let (_, high_watermark, records) = fetched(&wire.ask(12, &fetch_request(0, 0)));
        assert!(high_watermark >= 10 && records.starts_with(before));
        let answer = produce(&mut wire, "orders", batch(b"again"));
        assert_eq!(
            (code(&answer), answer.base_offset),
            (ErrorCode::None, high_watermark)
        );
        again.stop().unwrap();
    }
}

#[test]
fn a_full_partition_can_still_be_read_and_others_are_unaffected() {
    for syncs_only in [false, true] {
        let mut at = setting_for(syncs_only);
        let before = at.orders();
        at.fail("orders-0", syncs_only);
        assert_eq!(at.try_produce("orders"), ErrorCode::KafkaStorageError);
        assert_eq!(at.try_produce("orders"), ErrorCode::KafkaStorageError);
        assert_eq!(at.try_produce("others"), ErrorCode::None);
        assert_eq!(
            at.orders(),
            before,
            "reads continue, and return nothing new"
        );
        if !syncs_only {
            at.make_room("orders");
            let (high_watermark, records) = at.orders();
            assert_eq!(high_watermark, before.0 + 1, "nothing is stored twice");
            assert!(records.starts_with(&before.1));
        }
        at.check_restart(&before.1);
    }
}

#[test]
fn a_failed_flush_behind_the_journal_takes_only_its_partition_offline() {
    let mut at = setting();
    at.fail("orders-0", true);
    let failed = (0..1_000).position(|_| at.try_produce("orders") != ErrorCode::None);
    let acknowledged = 10 + i64::try_from(failed.expect("a full journal needs a flush")).unwrap();
    assert_eq!(at.try_produce("orders"), ErrorCode::KafkaStorageError);
    // The failed log holds its files, so the journal fills up.
    for _ in 0..200 {
        assert_eq!(at.try_produce("others"), ErrorCode::None);
    }
    let (high_watermark, records) = at.orders();
    assert_eq!(high_watermark, acknowledged);
    at.check_restart(&records);
}

#[test]
fn topics_cannot_be_created_while_the_metadata_log_fails() {
    for syncs_only in [false, true] {
        let mut at = setting_for(syncs_only);
        let before = at.orders();
        at.fail("__cluster_metadata", syncs_only);
        let request = || CreateTopicsRequest {
            topics: vec![CreatableTopic {
                name: "new".into(),
                num_partitions: 1,
                replication_factor: 1,
                ..CreatableTopic::default()
            }],
            timeout_ms: 5_000,
            ..CreateTopicsRequest::default()
        };
        for _ in 0..2 {
            let answer = at.wire.ask(7, &request());
            assert_eq!(
                ErrorCode::from_code(answer.topics[0].error_code),
                ErrorCode::KafkaStorageError
            );
        }
        assert_eq!(at.try_produce("orders"), ErrorCode::None);
        assert!(at.orders().1.starts_with(&before.1));
        if !syncs_only {
            *at.fault.of.lock().unwrap() = None;
            assert_eq!(at.wire.ask(7, &request()).topics[0].error_code, 0);
            assert_eq!(at.try_produce("new"), ErrorCode::None);
        }
        at.check_restart(&before.1);
    }
}

#[test]
fn a_commit_fails_if_its_offsets_cannot_be_stored() {
    for syncs_only in [false, true] {
        let mut at = setting_for(syncs_only);
        let coordinator = FindCoordinatorRequest {
            key: "billing".into(),
            ..FindCoordinatorRequest::default()
        };
        assert_eq!(at.wire.ask(3, &coordinator).error_code, 0);
        let commit = |at: &mut Setting| {
            let request = OffsetCommitRequest {
                group_id: "billing".into(),
                generation_id_or_member_epoch: -1,
                topics: vec![OffsetCommitRequestTopic {
                    name: "orders".into(),
                    partitions: vec![OffsetCommitRequestPartition {
                        committed_offset: 3,
                        committed_leader_epoch: -1,
                        ..OffsetCommitRequestPartition::default()
                    }],
                    ..OffsetCommitRequestTopic::default()
                }],
                ..OffsetCommitRequest::default()
            };
            let answer = at.wire.ask(8, &request);
            ErrorCode::from_code(answer.topics[0].partitions[0].error_code)
        };
        assert_eq!(commit(&mut at), ErrorCode::None);
        let before = at.orders();
        at.fail("__consumer_offsets", syncs_only);
        for _ in 0..3 {
            assert_ne!(commit(&mut at), ErrorCode::None);
        }
        // Requests that need no record get a response, too.
        let beat = HeartbeatRequest {
            group_id: "billing".into(),
            ..HeartbeatRequest::default()
        };
        assert_ne!(at.wire.ask(4, &beat).error_code, 0);
        assert_eq!(at.try_produce("orders"), ErrorCode::None);
        if !syncs_only {
            *at.fault.of.lock().unwrap() = None;
            assert_eq!(commit(&mut at), ErrorCode::None);
        }
        at.check_restart(&before.1);
    }
}

#[test]
fn a_transaction_ends_once_there_is_room_for_its_marker() {
    let mut at = setting_with(&["transaction.state.log.num.partitions=1"]);
    let mut producer = Producer::claim(&at.node, Protocol::New, 60_000);
    assert_eq!(producer.send("a"), ErrorCode::None);
    let before = at.orders().1;
    at.fail("orders-0", false);
    assert_eq!(producer.end(true), ErrorCode::None, "it is decided");
    assert_eq!(at.try_produce("others"), ErrorCode::None);
    at.make_room("orders");
    // Ten records, the one of the transaction, another one, and the marker.
    assert_eq!(read_committed(&mut at.wire, 13), []);
    at.check_restart(&before);
}

#[test]
fn a_topic_created_on_a_full_disk_works_once_there_is_room() {
    let mut at = setting();
    let before = at.orders().1;
    at.fail("late-0", false);
    let request = CreateTopicsRequest {
        topics: vec![CreatableTopic {
            name: "late".into(),
            num_partitions: 1,
            replication_factor: 1,
            ..CreatableTopic::default()
        }],
        timeout_ms: 5_000,
        ..CreateTopicsRequest::default()
    };
    assert_eq!(at.wire.ask(7, &request).topics[0].error_code, 0);
    assert_ne!(at.try_produce("late"), ErrorCode::None);
    *at.fault.of.lock().unwrap() = None;
    while at.try_produce("late") != ErrorCode::None {
        std::thread::yield_now();
    }
    at.check_restart(&before);
}

#[test]
fn a_disk_that_fails_all_writes_can_still_be_read() {
    let mut at = setting();
    let before = at.orders();
    at.fail("/", false);
    assert_eq!(at.try_produce("orders"), ErrorCode::KafkaStorageError);
    assert_eq!(at.try_produce("others"), ErrorCode::KafkaStorageError);
    assert_eq!(at.orders(), before);
    let metadata = topic(&mut at.wire, "orders");
    assert_eq!(metadata.topics[0].error_code, 0);
    at.check_restart(&before.1);
}

#[test]
fn the_metadata_log_continues_without_room_for_a_snapshot() {
    let mut at = setting_with(&["metadata.log.max.record.bytes.between.snapshots=1"]);
    let before = at.orders().1;
    at.fail(".checkpoint.tmp", false);
    // The controller responds before it writes a snapshot, and makes the next decision after it.
    for name in ["more", "still-more"] {
        topic(&mut at.wire, name);
        assert_eq!(at.try_produce(name), ErrorCode::None);
    }
    at.check_restart(&before);
}

impl Setting {
    /// Appends a record with acks=1, so that it is acknowledged before it is synced.
    fn produce_unsynced(&mut self, timestamp: i64) -> i64 {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        builder.append(timestamp, None, Some(b"unsynced"), &[]);
        let request = ProduceRequest {
            acks: 1,
            ..produce_request("orders", builder.build().unwrap())
        };
        let answer = self.wire.ask(9, &request);
        let answer = &answer.responses[0].partition_responses[0];
        assert_eq!(code(answer), ErrorCode::None);
        answer.base_offset
    }

    /// Sends a request while syncs are held. Releases them after other clients were served.
    fn ask_before_sync<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        self.wire.send(&request_bytes(version, request));
        let mut other = Wire::to(&self.node);
        for _ in 0..50 {
            topic(&mut other, "others");
        }
        self.hold_syncs("orders-0", false);
        let answer = self.wire.answer(version, request);
        self.hold_syncs("orders-0", true);
        answer
    }

    fn hold_syncs(&self, of: &'static str, hold: bool) {
        *self.fault.held.lock().unwrap() = hold;
        self.fault.let_go.notify_all();
        self.fault.holds_syncs.store(true, Ordering::Relaxed);
        *self.fault.of.lock().unwrap() = Some(of);
    }

    fn offset_by_time(&mut self, timestamp: i64, isolation_level: i8) -> i64 {
        let partition = list_offsets_request::ListOffsetsPartition {
            timestamp,
            ..Default::default()
        };
        let request = ListOffsetsRequest {
            replica_id: -1,
            isolation_level,
            topics: vec![list_offsets_request::ListOffsetsTopic {
                name: "orders".into(),
                partitions: vec![partition],
            }],
            ..ListOffsetsRequest::default()
        };
        self.ask_before_sync(7, &request).topics[0].partitions[0].offset
    }
}

#[test]
fn records_acknowledged_before_their_sync_are_found_by_time() {
    let mut at = setting_for(true);
    at.hold_syncs("orders-0", true);
    let mut timestamp = now_ms();
    for isolation_level in [0, 1] {
        for by in [None, Some(-3), Some(-1)] {
            timestamp += 1;
            let offset = at.produce_unsynced(timestamp);
            let found = at.offset_by_time(by.unwrap_or(timestamp), isolation_level);
            let expected = offset + i64::from(by == Some(-1));
            assert_eq!(found, expected, "{by:?}, isolation {isolation_level}");
        }
    }
    at.hold_syncs("orders-0", false);
    at.node.stop().unwrap();
}

#[test]
fn the_coordinator_syncs_each_decision_before_partitions_follow_it() {
    let mut at = setting_with(&["transaction.state.log.num.partitions=1", "journal.bytes=0"]);
    let mut producer = Producer::claim(&at.node, Protocol::New, 60_000);
    // Sends a request while the coordinator can't sync. Returns the next offset that `orders` assigns meanwhile.
    let mut next_offset = |wire: &mut Wire, bytes: &[u8]| {
        at.hold_syncs("__transaction_state", true);
        wire.send(bytes);
        for _ in 0..50 {
            topic(&mut at.wire, "others");
        }
        let appended = produce(&mut at.wire, "orders", batch(b"more"));
        at.hold_syncs("__transaction_state", false);
        (code(&appended), appended.base_offset)
    };
    let version = producer.produce_version();
    let first = producer.request(&["orders"], "a");
    let bytes = request_bytes(version, &first);
    let meanwhile = next_offset(&mut producer.wire, &bytes);
    assert_eq!(
        meanwhile,
        (ErrorCode::None, 10),
        "not in the transaction yet"
    );
    let response = producer.wire.answer(version, &first);
    assert_eq!(
        code(&response.responses[0].partition_responses[0]),
        ErrorCode::None
    );

    let end = producer.end_request(true);
    let meanwhile = next_offset(&mut producer.wire, &request_bytes(5, &end));
    assert_eq!(meanwhile, (ErrorCode::None, 12), "no marker yet");
    assert_eq!(producer.wire.answer(5, &end).error_code, 0);
    assert_eq!(read_committed(&mut at.wire, 14), []);
    at.node.stop().unwrap();
}

#[test]
fn records_acknowledged_before_their_sync_can_be_deleted() {
    let mut at = setting_for(true);
    at.hold_syncs("orders-0", true);
    for upto_end in [false, true] {
        let end = at.produce_unsynced(now_ms()) + 1;
        let request = delete_records_request("orders", if upto_end { -1 } else { end });
        let answer = at.ask_before_sync(2, &request);
        assert_eq!(answer.topics[0].partitions[0].low_watermark, end);
    }
    // A client that doesn't want to wait gets a timeout.
    let end = at.produce_unsynced(now_ms()) + 1;
    let request = DeleteRecordsRequest {
        timeout_ms: 0,
        ..delete_records_request("orders", end)
    };
    let answer = at.wire.ask(2, &request).topics[0].partitions[0].clone();
    let timed_out = ErrorCode::RequestTimedOut.code();
    assert_eq!((answer.low_watermark, answer.error_code), (-1, timed_out));
    at.hold_syncs("orders-0", false);
    at.node.stop().unwrap();
}

#[test]
fn a_partition_without_descriptors_recovers_once_there_are_some() {
    let mut at = setting();
    at.fault.descriptors_only.store(true, Ordering::Relaxed);
    set_config(&mut at.wire, "orders", "segment.bytes", "1048576");
    topic(&mut at.wire, "late");
    let large = || batch(&vec![1; 600_000]);
    assert_eq!(
        code(&produce(&mut at.wire, "orders", large())),
        ErrorCode::None
    );
    let before = at.orders();
    // The next segment can't be created. Nothing was written, so the client can retry.
    at.fail("orders-0", false);
    let refused = produce(&mut at.wire, "orders", large());
    assert_eq!(code(&refused), ErrorCode::KafkaStorageError);
    assert_eq!(at.try_produce("others"), ErrorCode::None);
    assert_eq!(at.orders(), before);
    *at.fault.of.lock().unwrap() = None;
    assert_eq!(
        code(&produce(&mut at.wire, "orders", large())),
        ErrorCode::None
    );
    // The directory entries of a new partition can't be synced. The request waits until they can.
    at.fail("late-0", false);
    let missed = at.fault.missed.load(Ordering::Relaxed);
    let request = produce_request("late", batch(b"more"));
    let mut waits = Wire::to(&at.node);
    waits.send(&request_bytes(9, &request));
    at.wait_until_missed(missed + 3);
    assert_eq!(at.try_produce("others"), ErrorCode::None);
    *at.fault.of.lock().unwrap() = None;
    let answer = waits.answer(9, &request);
    let answer = &answer.responses[0].partition_responses[0];
    assert_eq!((code(answer), answer.base_offset), (ErrorCode::None, 0));
    drop(waits);
    at.check_restart(&before.1);
}

#[test]
fn a_stop_does_not_wait_for_missing_descriptors() {
    let mut at = setting();
    at.fault.descriptors_only.store(true, Ordering::Relaxed);
    topic(&mut at.wire, "late");
    let before = at.orders();
    at.fail("late-0", false);
    let mut waits = Wire::to(&at.node);
    waits.send(&request_bytes(9, &produce_request("late", batch(b"more"))));
    at.wait_until_missed(1);
    at.check_restart(&before.1);
}

#[test]
fn a_topic_created_without_descriptors_works_once_there_are_some() {
    let mut at = setting();
    at.fault.descriptors_only.store(true, Ordering::Relaxed);
    at.fail("late-0", false);
    let request = CreateTopicsRequest {
        topics: vec![CreatableTopic {
            name: "late".into(),
            num_partitions: 1,
            replication_factor: 1,
            ..CreatableTopic::default()
        }],
        timeout_ms: 10_000,
        ..CreateTopicsRequest::default()
    };
    let mut waits = Wire::to(&at.node);
    waits.send(&request_bytes(7, &request));
    at.wait_until_missed(2);
    assert_eq!(at.try_produce("others"), ErrorCode::None);
    *at.fault.of.lock().unwrap() = None;
    assert_eq!(waits.answer(7, &request).topics[0].error_code, 0);
    assert_eq!(at.try_produce("late"), ErrorCode::None);
    let before = at.orders();
    drop(waits);
    at.check_restart(&before.1);
}
