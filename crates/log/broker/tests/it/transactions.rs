//! Tests what clients see of transactions in a partition. The tests write the markers themselves, as a transaction coordinator would.

use std::path::Path;

use bytes::Bytes;
use mainstem_broker::{RunningNode, start};
use mainstem_protocol::batch::{BatchBuilder, BatchOptions};
use mainstem_protocol::messages::write_txn_markers_request::{
    WritableTxnMarker, WritableTxnMarkerTopic,
};
use mainstem_protocol::messages::{
    DescribeProducersRequest, FetchRequest, FetchResponse, ProduceRequest, WriteTxnMarkersRequest,
    describe_producers_request,
};
use mainstem_protocol::{ErrorCode, Str};

use super::administration::topics;
use super::metrics::{commit, get, samples};
use super::offsets::isolated_offset;
use super::serving::{fetch_request, fetched};
use super::wire::{Wire, batch, config, produce, produce_request, request_bytes};

/// A node that doesn't ask the transaction coordinator, so that Produce can begin transactions.
fn node(dir: &Path) -> RunningNode {
    let options = ["transaction.partition.verification.enable=false"];
    start(config(dir, &options)).unwrap()
}

fn transactional(producer_id: i64, producer_epoch: i16, base_sequence: i32) -> Bytes {
    let mut builder = BatchBuilder::new(BatchOptions {
        producer_id,
        producer_epoch,
        base_sequence,
        transactional: true,
        ..BatchOptions::default()
    });
    builder.append(-1, None, Some(b"value"), &[]);
    builder.build().unwrap()
}

fn in_transaction(records: Bytes) -> ProduceRequest {
    ProduceRequest {
        transactional_id: Some(Str::from_static("transfers")),
        ..produce_request("orders", records)
    }
}

/// Appends a transactional batch of one record, and returns its offset.
fn append(wire: &mut Wire, producer_id: i64, base_sequence: i32) -> i64 {
    let request = in_transaction(transactional(producer_id, 0, base_sequence));
    let response = wire.ask(11, &request);
    let answer = &response.responses[0].partition_responses[0];
    assert_eq!(answer.error_code, 0, "{answer:?}");
    answer.base_offset
}

/// A marker with coordinator epoch 3 for one partition.
pub(crate) fn marker(topic: &str, producer_id: i64, commits: bool) -> WritableTxnMarker {
    WritableTxnMarker {
        producer_id,
        producer_epoch: 0,
        transaction_result: commits,
        topics: vec![WritableTxnMarkerTopic {
            name: Str::from(topic),
            partition_indexes: vec![0],
        }],
        coordinator_epoch: 3,
        transaction_version: 1,
    }
}

pub(crate) fn end(wire: &mut Wire, markers: Vec<WritableTxnMarker>) -> Vec<ErrorCode> {
    let response = wire.ask(2, &WriteTxnMarkersRequest { markers });
    let topics = response.markers.iter().flat_map(|marker| &marker.topics);
    let partitions = topics.flat_map(|topic| &topic.partitions);
    partitions
        .map(|partition| ErrorCode::from_code(partition.error_code))
        .collect()
}

fn committed_only(offset: i64, max_wait_ms: i32) -> FetchRequest {
    FetchRequest {
        isolation_level: 1,
        ..fetch_request(offset, max_wait_ms)
    }
}

/// The last stable offset, the aborted transactions, and whether there are records.
fn seen(response: &FetchResponse) -> (i64, Vec<(i64, i64)>, bool) {
    let data = &response.responses[0].partitions[0];
    let aborted = data.aborted_transactions.iter().flatten();
    let aborted = aborted.map(|aborted| (aborted.producer_id, aborted.first_offset));
    let (code, _, records) = fetched(response);
    assert_eq!(code, ErrorCode::None);
    (
        data.last_stable_offset,
        aborted.collect(),
        !records.is_empty(),
    )
}

/// The latest offset for `read_uncommitted` and for `read_committed`.
fn latest(wire: &mut Wire) -> [i64; 2] {
    [0, 1].map(|level| isolated_offset(wire, "orders", -1, level))
}

/// Producer id, coordinator epoch, and start of the open transaction.
fn producers(wire: &mut Wire) -> Vec<(i64, i32, i64)> {
    let request = DescribeProducersRequest {
        topics: vec![describe_producers_request::TopicRequest {
            name: Str::from_static("orders"),
            partition_indexes: vec![0],
        }],
    };
    let response = wire.ask(0, &request);
    let found = response.topics[0].partitions[0].active_producers.iter();
    found
        .map(|producer| {
            (
                producer.producer_id,
                producer.coordinator_epoch,
                producer.current_txn_start_offset,
            )
        })
        .collect()
}

#[test]
fn transactions_are_hidden_until_they_end() {
    let dir = tempfile::tempdir().unwrap();
    let running = node(dir.path());
    let (mut wire, mut reader) = (Wire::to(&running), Wire::to(&running));
    topics(&mut wire, &[("orders", 1)]);
    assert_eq!(append(&mut wire, 7, 0), 0);
    assert_eq!(append(&mut wire, 8, 0), 1);
    produce(&mut wire, "orders", batch(b"plain"));
    let all = committed_only(0, 0);
    assert_eq!(seen(&wire.ask(12, &all)), (0, vec![], false));
    assert_eq!(latest(&mut wire), [3, 0]);
    assert_eq!(producers(&mut wire), [(7, -1, 0), (8, -1, 1)]);

    // The marker wakes a consumer that waits.
    reader.send(&request_bytes(12, &committed_only(0, 15_000)));
    assert_eq!(
        end(&mut wire, vec![marker("orders", 7, false)]),
        [ErrorCode::None]
    );
    let woken: FetchResponse = reader.answer(12, &all);
    assert_eq!(seen(&woken), (1, vec![(7, 0)], true));
    assert_eq!(producers(&mut wire), [(7, 3, -1), (8, -1, 1)]);

    end(&mut wire, vec![marker("orders", 8, true)]);
    let ended = (5, vec![(7, 0)], true);
    assert_eq!(seen(&wire.ask(12, &all)), ended);
    assert_eq!(latest(&mut wire), [5, 5]);
    running.stop().unwrap();

    let running = node(dir.path());
    let mut wire = Wire::to(&running);
    assert_eq!(seen(&wire.ask(12, &all)), ended, "after a restart");
    assert_eq!(producers(&mut wire), [(7, 3, -1), (8, 3, -1)]);
    running.stop().unwrap();
}

#[test]
fn markers_have_one_result_for_each_partition() {
    let dir = tempfile::tempdir().unwrap();
    let running = node(dir.path());
    let mut wire = Wire::to(&running);
    topics(&mut wire, &[("orders", 1)]);
    append(&mut wire, 7, 0);
    let of_old_coordinator = WritableTxnMarker {
        coordinator_epoch: 2,
        ..marker("orders", 7, true)
    };
    let of_next_epoch = WritableTxnMarker {
        producer_epoch: 1,
        transaction_version: 2,
        ..marker("orders", 7, true)
    };
    let late = WritableTxnMarker {
        transaction_version: 2,
        ..marker("orders", 7, true)
    };
    let rows = [
        (
            marker("missing", 7, true),
            ErrorCode::UnknownTopicOrPartition,
        ),
        (marker("orders", -1, true), ErrorCode::UnknownServerError),
        (late.clone(), ErrorCode::InvalidProducerEpoch),
        (of_next_epoch.clone(), ErrorCode::None),
        (of_next_epoch, ErrorCode::None),
        (late, ErrorCode::InvalidProducerEpoch),
        (
            WritableTxnMarker {
                producer_epoch: 1,
                ..of_old_coordinator
            },
            ErrorCode::TransactionCoordinatorFenced,
        ),
    ];
    let (markers, expected): (Vec<_>, Vec<_>) = rows.into_iter().unzip();
    assert_eq!(end(&mut wire, markers), expected);
    assert_eq!(end(&mut wire, vec![]), []);
    running.stop().unwrap();
}

#[test]
fn a_request_has_the_transactional_batches_of_one_producer() {
    let dir = tempfile::tempdir().unwrap();
    let running = node(dir.path());
    let mut wire = Wire::to(&running);
    topics(&mut wire, &[("orders", 3)]);
    let mut request = in_transaction(transactional(7, 0, 0));
    let partitions = &mut request.topic_data[0].partition_data;
    for (index, records) in [(1, transactional(7, 1, 0)), (2, batch(b"plain"))] {
        let mut other = partitions[0].clone();
        other.index = index;
        other.records = Some(records.into());
        partitions.push(other);
    }
    let mut codes = |request: &ProduceRequest| -> Vec<i16> {
        let response = wire.ask(11, request);
        let partitions = response.responses[0].partition_responses.iter();
        partitions.map(|partition| partition.error_code).collect()
    };
    assert_eq!(codes(&request), [49, 49, 49]);
    request.topic_data[0].partition_data.remove(1);
    assert_eq!(codes(&request), [0, 0]);
    running.stop().unwrap();
}

#[test]
fn markers_and_aborted_records_are_no_lag() {
    let dir = tempfile::tempdir().unwrap();
    let options = ["transaction.partition.verification.enable=false"];
    let mut config = config(dir.path(), &options);
    config.http = Some("127.0.0.1:0".parse().unwrap());
    let node = start(config).unwrap();
    let mut wire = Wire::to(&node);
    topics(&mut wire, &[("orders", 1)]);
    // Each transaction has a record and a marker, and every fourth is aborted. One look doesn't cover them all.
    for sequence in 0..60 {
        append(&mut wire, 7, sequence);
        let ended = end(&mut wire, vec![marker("orders", 7, sequence % 4 != 3)]);
        assert_eq!(ended, [ErrorCode::None]);
    }
    for (committed, unread) in [(0, 45.0), (1, 44.0), (116, 1.0), (117, 0.0), (119, 0.0)] {
        commit(&mut wire, committed);
        let page = samples(&get(node.http_address.unwrap(), "/metrics"));
        let labels = r#"{group="billing",topic="orders",partition="0"}"#;
        let lags = [
            "mainstem_group_lag_records",
            "kafka_consumergroup_group_lag",
        ];
        let lags = lags.map(|name| page[&format!("{name}{labels}")]);
        assert_eq!(lags, [unread, (120 - committed) as f64], "{committed}");
    }
    node.stop().unwrap();
}
