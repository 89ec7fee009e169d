//! The transactions of the test broker, before and after KIP-890.

use std::collections::BTreeMap;
use std::sync::Mutex;

use mainstem_protocol::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnTopicResult,
};
use mainstem_protocol::messages::txn_offset_commit_response::{
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use mainstem_protocol::messages::{
    AddOffsetsToTxnRequest, AddOffsetsToTxnResponse, AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse, EndTxnRequest, EndTxnResponse, InitProducerIdRequest,
    InitProducerIdResponse, TxnOffsetCommitRequest, TxnOffsetCommitResponse,
};
use mainstem_protocol::{ErrorCode, Str};

use crate::broker::{Asked, Reply};
use crate::log::Logs;

/// The first version of EndTxn whose transactions each have an epoch of their own.
const NEW_END: i16 = 5;

/// The producer id of everybody.
const PRODUCER: i64 = 7;

#[derive(Default)]
struct State {
    /// Epochs by transactional id.
    epochs: BTreeMap<Str, i16>,
    /// For each ended transaction, whether it was committed.
    ended: Vec<bool>,
    /// How the last transaction ended, until the id is claimed again.
    last: Option<bool>,
    /// Positions in open transactions.
    positions: BTreeMap<(Str, i32), i64>,
    /// The level of the feature `transaction.version`, if it isn't 2.
    old_level: Option<i16>,
    /// What old transactions named: partitions, then groups.
    named: (Vec<(Str, i32)>, Vec<Str>),
}

#[derive(Default)]
pub(crate) struct Transactions(Mutex<State>);

impl Transactions {
    /// For each ended transaction, whether it was committed.
    pub(crate) fn ended(&self) -> Vec<bool> {
        self.0.lock().unwrap().ended.clone()
    }

    /// Changes the feature `transaction.version`. With level 1, transactions have to name their partitions and groups.
    pub(crate) fn set_level(&self, level: i16) {
        self.0.lock().unwrap().old_level = Some(level).filter(|level| *level < 2);
    }

    pub(crate) fn level(&self) -> i16 {
        self.0.lock().unwrap().old_level.unwrap_or(2)
    }

    /// The partitions and groups that old transactions named.
    pub(crate) fn named(&self) -> (Vec<(Str, i32)>, Vec<Str>) {
        self.0.lock().unwrap().named.clone()
    }

    pub(crate) fn add_partitions(&self, asked: &Asked) -> Reply {
        let request: AddPartitionsToTxnRequest = asked.request();
        let mut state = self.0.lock().unwrap();
        state.last = None;
        let topics = request.v3_and_below_topics.iter().map(|topic| {
            let results = topic.partitions.iter().map(|partition| {
                state.named.0.push((topic.name.detached(), *partition));
                AddPartitionsToTxnPartitionResult {
                    partition_index: *partition,
                    partition_error_code: 0,
                }
            });
            AddPartitionsToTxnTopicResult {
                name: topic.name.clone(),
                results_by_partition: results.collect(),
            }
        });
        let results_by_topic_v3_and_below = topics.collect();
        asked.answer::<AddPartitionsToTxnRequest>(&AddPartitionsToTxnResponse {
            results_by_topic_v3_and_below,
            ..Default::default()
        })
    }

    pub(crate) fn add_group(&self, asked: &Asked) -> Reply {
        let request: AddOffsetsToTxnRequest = asked.request();
        let mut state = self.0.lock().unwrap();
        state.last = None;
        state.named.1.push(request.group_id.detached());
        asked.answer::<AddOffsetsToTxnRequest>(&AddOffsetsToTxnResponse::default())
    }

    /// All positions that were added to transactions.
    pub(crate) fn added(&self) -> BTreeMap<(Str, i32), i64> {
        self.0.lock().unwrap().positions.clone()
    }

    /// Aborts an open transaction, as the coordinator does after its timeout.
    pub(crate) fn time_out(&self, id: &str, logs: &Logs) {
        let mut state = self.0.lock().unwrap();
        *state.epochs.get_mut(id).unwrap() += 1;
        state.ended.push(false);
        state.last = Some(false);
        logs.end_transaction(PRODUCER, false);
    }

    /// Every claim gets a higher epoch. A writer that had another one is fenced, as by a coordinator that was restarted.
    pub(crate) fn claim(&self, asked: &Asked, logs: &Logs) -> Reply {
        let request: InitProducerIdRequest = asked.request();
        let mut state = self.0.lock().unwrap();
        let id = request.transactional_id.as_deref();
        let known = id.and_then(|id| state.epochs.get(id));
        if request.producer_id >= 0 && known != Some(&request.producer_epoch) {
            return asked.answer::<InitProducerIdRequest>(&InitProducerIdResponse {
                error_code: ErrorCode::ProducerFenced.code(),
                ..Default::default()
            });
        }
        if id.is_some() {
            logs.end_transaction(PRODUCER, false);
        }
        state.last = None;
        let epoch = request.transactional_id.map_or(0, |id| {
            let epoch = state.epochs.entry(id.detached()).or_insert(-1);
            *epoch += 1;
            *epoch
        });
        asked.answer::<InitProducerIdRequest>(&InitProducerIdResponse {
            producer_id: PRODUCER,
            producer_epoch: epoch,
            ..Default::default()
        })
    }

    /// A transaction ends once. The writer may ask again with its old epoch.
    pub(crate) fn end(&self, asked: &Asked, logs: &Logs) -> Reply {
        let request: EndTxnRequest = asked.request();
        let mut state = self.0.lock().unwrap();
        let is_new = asked.header.api_version >= NEW_END;
        assert_eq!(is_new, state.old_level.is_none());
        let last = state.last;
        let epoch = state.epochs.get_mut(&request.transactional_id).unwrap();
        let has_ended = last.is_some() && request.producer_epoch == *epoch - i16::from(is_new);
        let code = if request.producer_epoch == *epoch && !has_ended {
            *epoch += i16::from(is_new);
            state.ended.push(request.committed);
            state.last = Some(request.committed);
            logs.end_transaction(PRODUCER, request.committed);
            ErrorCode::None
        } else if has_ended {
            match last == Some(request.committed) {
                true => ErrorCode::None,
                false => ErrorCode::InvalidTxnState,
            }
        } else {
            ErrorCode::ProducerFenced
        };
        let epoch = state.epochs[&request.transactional_id];
        asked.answer::<EndTxnRequest>(&EndTxnResponse {
            error_code: code.code(),
            producer_id: PRODUCER,
            producer_epoch: epoch,
            ..Default::default()
        })
    }

    pub(crate) fn positions(&self, asked: &Asked) -> Reply {
        let request: TxnOffsetCommitRequest = asked.request();
        let mut state = self.0.lock().unwrap();
        let topics = request.topics.iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|partition| {
                let place = (topic.name.detached(), partition.partition_index);
                state.positions.insert(place, partition.committed_offset);
                TxnOffsetCommitResponsePartition {
                    partition_index: partition.partition_index,
                    ..Default::default()
                }
            });
            TxnOffsetCommitResponseTopic {
                name: topic.name.clone(),
                partitions: partitions.collect(),
                ..Default::default()
            }
        });
        let topics = topics.collect();
        asked.answer::<TxnOffsetCommitRequest>(&TxnOffsetCommitResponse {
            topics,
            ..Default::default()
        })
    }
}
