//! Tests transactions whose coordinator and partitions are on different nodes.

use mainstem_protocol::batch::{BatchBuilder, BatchOptions};
use mainstem_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use mainstem_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use mainstem_protocol::messages::write_txn_markers_request::{
    WritableTxnMarker, WritableTxnMarkerTopic,
};
use mainstem_protocol::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, EndTxnRequest, InitProducerIdRequest,
    TxnOffsetCommitRequest, WriteTxnMarkersRequest,
};
use mainstem_protocol::{ErrorCode, Str};

use super::Nodes;
use super::coordinators::{OFFSETS, committed, start};
use super::routing::{
    GROUP, IDS, TRANSACTION, after, await_isr, becomes, coordinator, create, eventually,
    partitions, retriable, to_coordinator, to_leader,
};
use crate::power_failure::set_config;
use crate::serving::fetch_request;
use crate::transactional_producers::Protocol;
use crate::wire::{batch, produce_request};

const STATES: &str = "__transaction_state";
const ID: Str = Str::from_static(TRANSACTION.1);

struct Producer {
    protocol: Protocol,
    id: i64,
    epoch: i16,
}

impl Producer {
    fn claim(nodes: &Nodes, protocol: Protocol) -> Self {
        let request = InitProducerIdRequest {
            transactional_id: Some(ID),
            transaction_timeout_ms: 600_000,
            producer_id: -1,
            producer_epoch: -1,
            ..InitProducerIdRequest::default()
        };
        eventually(|| {
            let claimed = to_coordinator(nodes, TRANSACTION).ask(5, &request);
            retriable(claimed.error_code).map(|()| Self {
                protocol,
                id: claimed.producer_id,
                epoch: claimed.producer_epoch,
            })
        })
    }

    /// The newer of two versions adds partitions to the transaction, or raises the epoch.
    fn version(&self, old: i16) -> i16 {
        old + i16::from(self.protocol == Protocol::New)
    }

    /// Appends the producer's first record to each partition of a topic.
    fn send(&self, nodes: &Nodes, topic: &str) {
        for index in 0..partitions(nodes, topic).len() {
            if self.protocol == Protocol::Old {
                self.add(nodes, topic, index);
            }
            eventually(|| retriable(self.try_send(nodes, topic, index)?));
        }
    }

    fn add(&self, nodes: &Nodes, topic: &str, index: usize) {
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: ID,
            v3_and_below_producer_id: self.id,
            v3_and_below_producer_epoch: self.epoch,
            v3_and_below_topics: vec![AddPartitionsToTxnTopic {
                name: Str::from(topic),
                partitions: vec![index.try_into().unwrap()],
            }],
            ..AddPartitionsToTxnRequest::default()
        };
        eventually(|| {
            let added = to_coordinator(nodes, TRANSACTION).ask(3, &request);
            let topic = &added.results_by_topic_v3_and_below[0];
            retriable(topic.results_by_partition[0].partition_error_code)
        });
    }

    fn try_send(&self, nodes: &Nodes, topic: &str, index: usize) -> Result<i16, ErrorCode> {
        let mut builder = BatchBuilder::new(BatchOptions {
            producer_id: self.id,
            producer_epoch: self.epoch,
            base_sequence: 0,
            transactional: true,
            ..BatchOptions::default()
        });
        builder.append(-1, None, Some(b"value"), &[]);
        let mut request = produce_request(topic, builder.build().unwrap());
        request.transactional_id = Some(ID);
        request.topic_data[0].partition_data[0].index = index.try_into().unwrap();
        let response = to_leader(nodes, topic, index)?.ask(self.version(11), &request);
        Ok(response.responses[0].partition_responses[0].error_code)
    }

    fn send_offset(&self, nodes: &Nodes, topic: &str, committed_offset: i64) {
        if self.protocol == Protocol::Old {
            let request = AddOffsetsToTxnRequest {
                transactional_id: ID,
                producer_id: self.id,
                producer_epoch: self.epoch,
                group_id: Str::from_static(GROUP.1),
            };
            eventually(|| {
                retriable(
                    to_coordinator(nodes, TRANSACTION)
                        .ask(3, &request)
                        .error_code,
                )
            });
        }
        let request = TxnOffsetCommitRequest {
            transactional_id: ID,
            group_id: Str::from_static(GROUP.1),
            producer_id: self.id,
            producer_epoch: self.epoch,
            topics: vec![TxnOffsetCommitRequestTopic {
                name: Str::from(topic),
                partitions: vec![TxnOffsetCommitRequestPartition {
                    committed_offset,
                    ..TxnOffsetCommitRequestPartition::default()
                }],
                ..TxnOffsetCommitRequestTopic::default()
            }],
            ..TxnOffsetCommitRequest::default()
        };
        eventually(|| {
            let response = to_coordinator(nodes, GROUP).ask(self.version(4), &request);
            retriable(response.topics[0].partitions[0].error_code)
        });
    }

    fn end(&mut self, nodes: &Nodes, committed: bool) {
        let request = EndTxnRequest {
            transactional_id: ID,
            producer_id: self.id,
            producer_epoch: self.epoch,
            committed,
        };
        let epoch = eventually(|| {
            let ended = to_coordinator(nodes, TRANSACTION).ask(self.version(4), &request);
            retriable(ended.error_code).map(|()| ended.producer_epoch)
        });
        self.epoch = self.epoch.max(epoch);
    }

    /// Writes an abort marker as the coordinator with this epoch would.
    fn mark(&self, nodes: &Nodes, index: usize, coordinator_epoch: i32) -> ErrorCode {
        let request = WriteTxnMarkersRequest {
            markers: vec![WritableTxnMarker {
                producer_id: self.id,
                producer_epoch: self.epoch,
                topics: vec![WritableTxnMarkerTopic {
                    name: Str::from_static("orders"),
                    partition_indexes: vec![index.try_into().unwrap()],
                }],
                coordinator_epoch,
                ..WritableTxnMarker::default()
            }],
        };
        eventually(|| {
            let response = to_leader(nodes, "orders", index)?.ask(1, &request);
            match ErrorCode::from_code(response.markers[0].topics[0].partitions[0].error_code) {
                code @ ErrorCode::TransactionCoordinatorFenced => Ok(code),
                code => retriable(code.code()).map(|()| code),
            }
        })
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Seen {
    Open,
    Committed,
    Aborted,
}

/// What a `read_committed` consumer sees of the only transaction in each partition of a topic.
fn seen(nodes: &Nodes, topic: &str) -> [Seen; 3] {
    [0, 1, 2].map(|index| {
        let mut request = fetch_request(0, 0);
        request.isolation_level = 1;
        request.topics[0].topic = Str::from(topic);
        request.topics[0].partitions[0].partition = index.try_into().unwrap();
        eventually(|| {
            let response = to_leader(nodes, topic, index)?.ask(12, &request);
            let data = &response.responses[0].partitions[0];
            let aborted = data.aborted_transactions.iter().flatten().count();
            retriable(data.error_code).map(|()| match aborted {
                _ if data.last_stable_offset < 2 => Seen::Open,
                0 => Seen::Committed,
                _ => Seen::Aborted,
            })
        })
    })
}

/// Both kinds of death, with both outcomes. The dead node always leads a partition of the transaction.
fn check_deaths(protocol: Protocol) {
    let mut nodes = start();
    let mut producer = Producer::claim(&nodes, protocol);
    create(&nodes, OFFSETS, &[after(coordinator(&nodes, TRANSACTION))]);
    let rounds = [(false, true), (true, false), (true, true), (false, false)];
    for (round, (kills_coordinator, commits)) in rounds.into_iter().enumerate() {
        let topic = &format!("orders-{round}");
        await_isr(&nodes, STATES, 3);
        await_isr(&nodes, OFFSETS, 3);
        create(&nodes, topic, &IDS);
        producer.send(&nodes, topic);
        producer.send_offset(&nodes, topic, 7);
        let dead = match coordinator(&nodes, TRANSACTION) {
            id if kills_coordinator => id,
            id => after(id),
        };
        nodes.kill(dead);
        producer.end(&nodes, commits);
        let (outcome, offset) = match commits {
            true => (Seen::Committed, 7),
            false => (Seen::Aborted, -1),
        };
        becomes([outcome; 3], || seen(&nodes, topic));
        assert_eq!(committed(&nodes, topic), offset);
        nodes.restart(&[dead]);
    }
}

#[test]
fn transactions_of_version_1_survive_deaths() {
    check_deaths(Protocol::Old);
}

#[test]
fn transactions_of_version_2_survive_deaths() {
    check_deaths(Protocol::New);
}

#[test]
fn a_partition_that_was_not_added_is_refused_on_every_node() {
    let nodes = start();
    create(&nodes, "orders", &IDS);
    let producer = Producer::claim(&nodes, Protocol::Old);
    for index in 0..3 {
        let refused = Ok(ErrorCode::TransactionAbortable.code());
        becomes(refused, || producer.try_send(&nodes, "orders", index));
    }
}

#[test]
fn a_new_coordinator_finishes_a_commit_without_a_client() {
    let mut nodes = start();
    let mut producer = Producer::claim(&nodes, Protocol::New);
    let dead = coordinator(&nodes, TRANSACTION);
    create(&nodes, "orders", &IDS);
    producer.send(&nodes, "orders");
    await_isr(&nodes, STATES, 3);
    // No marker can be written in this topic while a node is away.
    for id in IDS {
        // Each node responds once its own image has the value.
        set_config(&mut nodes.wire(id), "orders", "min.insync.replicas", "3");
    }
    nodes.kill(after(dead));
    await_isr(&nodes, "orders", 2);
    producer.end(&nodes, true);
    assert_eq!(seen(&nodes, "orders"), [Seen::Open; 3]);
    nodes.kill(dead);
    nodes.restart(&[dead, after(dead)]);
    becomes([Seen::Committed; 3], || seen(&nodes, "orders"));
}

/// Trap 37.
#[test]
fn a_deposed_coordinator_ends_no_transaction() {
    const SUCCESSOR: i32 = 1_000;
    let nodes = start();
    create(&nodes, "orders", &IDS);
    let mut producer = Producer::claim(&nodes, Protocol::Old);
    for index in 0..3 {
        assert_eq!(producer.mark(&nodes, index, SUCCESSOR), ErrorCode::None);
    }
    producer.send(&nodes, "orders");
    let late = producer.mark(&nodes, 0, SUCCESSOR - 1);
    assert_eq!(late, ErrorCode::TransactionCoordinatorFenced);
    // For these partitions, the real coordinator is a deposed one too. Another topic shows when its markers have arrived.
    create(&nodes, "others", &IDS);
    producer.send(&nodes, "others");
    producer.end(&nodes, true);
    becomes([Seen::Committed; 3], || seen(&nodes, "others"));
    // A marker that was appended would be committed with these records.
    for index in 0..3 {
        let mut request = produce_request("orders", batch(b"later"));
        request.topic_data[0].partition_data[0].index = index.try_into().unwrap();
        eventually(|| {
            let response = to_leader(&nodes, "orders", index)?.ask(9, &request);
            retriable(response.responses[0].partition_responses[0].error_code)
        });
    }
    assert_eq!(seen(&nodes, "orders"), [Seen::Open; 3]);
}
