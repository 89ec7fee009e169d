//! The partitions of the test broker. They check sequences as a real broker does, so that a batch that is sent twice is stored once.
//!
//! Transactions end with markers, and `read_committed` consumers see nothing of an open one.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use bytes::Bytes;
use mainstem_protocol::batch::{
    BatchHeader, BatchOptions, ControlKind, batches, control_batch, patch_base_offset, records,
};
use mainstem_protocol::messages::fetch_response::{
    AbortedTransaction, FetchableTopicResponse, PartitionData,
};
use mainstem_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use mainstem_protocol::messages::produce_response::{
    PartitionProduceResponse, TopicProduceResponse,
};
use mainstem_protocol::messages::{
    FetchRequest, FetchResponse, ListOffsetsRequest, ListOffsetsResponse, ProduceRequest,
    ProduceResponse,
};
use mainstem_protocol::{ErrorCode, RecordBatches, Str};
use tokio::sync::Notify;

use crate::broker::{Asked, Reply};

const TOPIC: Str = Str::from_static("t");

#[derive(Default)]
struct Log {
    batches: Vec<(BatchHeader, Bytes)>,
    next: i64,
    /// The last batch of each producer: epoch, first sequence, next sequence, base offset.
    producers: BTreeMap<i64, (i16, i32, i32, i64)>,
    /// The first offset of each producer's open transaction.
    open: BTreeMap<i64, i64>,
    /// Aborted transactions, each with the offset of its marker.
    aborted: Vec<(AbortedTransaction, i64)>,
}

impl Log {
    fn append(&mut self, batch: &Bytes) -> Result<i64, ErrorCode> {
        let (header, bytes) = batches(batch).next().unwrap().unwrap();
        header.check_crc(&bytes).unwrap();
        if header.has_producer() {
            let (epoch, sequence) = (header.producer_epoch, header.base_sequence);
            match self.producers.get(&header.producer_id) {
                Some((known, ..)) if epoch < *known => return Err(ErrorCode::InvalidProducerEpoch),
                Some((known, first, _, base)) if epoch == *known && sequence == *first => {
                    return Ok(*base); // sent again
                }
                Some((known, _, next, _)) if epoch == *known && sequence != *next => {
                    return Err(ErrorCode::OutOfOrderSequenceNumber);
                }
                Some((known, ..)) if epoch > *known && sequence != 0 => {
                    return Err(ErrorCode::OutOfOrderSequenceNumber);
                }
                _ => {}
            }
            let next = sequence + header.last_offset_delta + 1;
            let last = (epoch, sequence, next, self.next);
            self.producers.insert(header.producer_id, last);
        }
        if header.attributes.is_transactional() {
            self.open.entry(header.producer_id).or_insert(self.next);
        }
        Ok(self.store(&bytes))
    }

    fn store(&mut self, bytes: &[u8]) -> i64 {
        let base = self.next;
        let mut bytes = bytes.to_vec();
        patch_base_offset(&mut bytes, base);
        let header = BatchHeader::parse(&bytes).unwrap();
        self.next = header.next_offset();
        self.batches.push((header, Bytes::from(bytes)));
        base
    }

    /// Writes the marker of a transaction, if the producer has one here.
    fn end_transaction(&mut self, producer_id: i64, is_committed: bool) {
        let Some(first_offset) = self.open.remove(&producer_id) else {
            return;
        };
        let options = BatchOptions {
            producer_id,
            producer_epoch: 0,
            transactional: true,
            ..BatchOptions::default()
        };
        let kind = match is_committed {
            true => ControlKind::Commit,
            false => ControlKind::Abort,
        };
        let marker = self.store(&control_batch(options, kind, 1_000, &[0; 6]).unwrap());
        if !is_committed {
            let aborted = AbortedTransaction {
                producer_id,
                first_offset,
            };
            self.aborted.push((aborted, marker));
        }
    }

    /// Where a reader has to stop.
    fn end(&self, isolation_level: i8) -> i64 {
        let first = self.open.values().min().filter(|_| isolation_level == 1);
        first.copied().unwrap_or(self.next)
    }
}

/// The broker's partitions.
#[derive(Default)]
pub(crate) struct Logs {
    logs: Mutex<BTreeMap<(Str, i32), Log>>,
    appended: Notify,
}

impl Logs {
    /// The values of a partition of topic `t`.
    pub(crate) fn values(&self, partition: i32) -> Vec<String> {
        let mut logs = self.logs.lock().unwrap();
        let log = logs.entry((TOPIC, partition)).or_default();
        let mut values = Vec::new();
        let batches = log.batches.iter();
        for (header, batch) in batches.filter(|(header, _)| !header.attributes.is_control()) {
            for record in records(header, batch, usize::MAX).unwrap().iter() {
                let value = record.unwrap().value.unwrap().to_vec();
                values.push(String::from_utf8(value).unwrap());
            }
        }
        values
    }

    /// Appends a batch to a partition of topic `t`.
    pub(crate) fn append(&self, partition: i32, batch: &Bytes) {
        let mut logs = self.logs.lock().unwrap();
        let log = logs.entry((TOPIC, partition)).or_default();
        log.append(batch).unwrap();
        self.appended.notify_waiters();
    }

    /// Ends a producer's transaction in all partitions.
    pub(crate) fn end_transaction(&self, producer_id: i64, is_committed: bool) {
        for log in self.logs.lock().unwrap().values_mut() {
            log.end_transaction(producer_id, is_committed);
        }
        self.appended.notify_waiters();
    }

    pub(crate) fn produce(&self, asked: &Asked) -> Reply {
        let request: ProduceRequest = asked.request();
        let mut logs = self.logs.lock().unwrap();
        let topics = request.topic_data.into_iter().map(|topic| {
            let partitions = topic.partition_data.into_iter().map(|data| {
                let log = logs.entry((topic.name.detached(), data.index)).or_default();
                let batch = data.records.and_then(RecordBatches::into_memory).unwrap();
                let stored = log.append(&batch);
                PartitionProduceResponse {
                    index: data.index,
                    error_code: stored.err().map_or(0, ErrorCode::code),
                    base_offset: stored.unwrap_or(-1),
                    ..Default::default()
                }
            });
            TopicProduceResponse {
                name: topic.name.clone(),
                partition_responses: partitions.collect(),
                ..Default::default()
            }
        });
        let response = ProduceResponse {
            responses: topics.collect(),
            ..Default::default()
        };
        drop(logs);
        self.appended.notify_waiters();
        match request.acks {
            0 => Reply::Silence,
            _ => asked.answer::<ProduceRequest>(&response),
        }
    }

    /// Waits for records as a broker does.
    pub(crate) async fn fetch(&self, asked: &Asked) -> Reply {
        let request: FetchRequest = asked.request();
        let wait = Duration::from_millis(request.max_wait_ms.unsigned_abs().into());
        let appended = self.appended.notified();
        let mut response = self.look(&request);
        let is_empty = |data: &PartitionData| {
            data.error_code == 0 && data.records.as_ref().is_none_or(RecordBatches::is_empty)
        };
        let mut partitions = response
            .responses
            .iter()
            .flat_map(|topic| &topic.partitions);
        if partitions.all(is_empty) {
            let _ = tokio::time::timeout(wait, appended).await;
            response = self.look(&request);
        }
        asked.answer::<FetchRequest>(&response)
    }

    fn look(&self, request: &FetchRequest) -> FetchResponse {
        let mut logs = self.logs.lock().unwrap();
        let topics = request.topics.iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|wanted| {
                let place = (topic.topic.detached(), wanted.partition);
                let log = logs.entry(place).or_default();
                let is_there = (0..=log.next).contains(&wanted.fetch_offset);
                let found = log.batches.iter();
                let end = log.end(request.isolation_level);
                let found = found.filter(|(header, _)| {
                    header.next_offset() > wanted.fetch_offset && header.base_offset < end
                });
                let aborted = log.aborted.iter();
                let aborted = aborted.filter(|(_, marker)| *marker >= wanted.fetch_offset);
                let mut bytes = Vec::new();
                for (_, batch) in found {
                    let limit = usize::try_from(wanted.partition_max_bytes).unwrap();
                    if !bytes.is_empty() && bytes.len() + batch.len() > limit {
                        break;
                    }
                    bytes.extend_from_slice(batch);
                }
                PartitionData {
                    partition_index: wanted.partition,
                    error_code: if is_there {
                        0
                    } else {
                        ErrorCode::OffsetOutOfRange.code()
                    },
                    high_watermark: log.next,
                    aborted_transactions: Some(aborted.map(|(one, _)| one.clone()).collect()),
                    records: Some(Bytes::from(bytes).into()),
                    ..Default::default()
                }
            });
            FetchableTopicResponse {
                topic: topic.topic.clone(),
                partitions: partitions.collect(),
                ..Default::default()
            }
        });
        FetchResponse {
            responses: topics.collect(),
            ..Default::default()
        }
    }

    pub(crate) fn offsets(&self, asked: &Asked) -> Reply {
        let request: ListOffsetsRequest = asked.request();
        let logs = self.logs.lock().unwrap();
        let name = request.topics[0].name.detached();
        let partitions = request.topics[0].partitions.iter().map(|wanted| {
            let place = (name.clone(), wanted.partition_index);
            let end = logs.get(&place);
            let end = end.map_or(0, |log| log.end(request.isolation_level));
            ListOffsetsPartitionResponse {
                partition_index: wanted.partition_index,
                offset: if wanted.timestamp == -2 { 0 } else { end },
                ..Default::default()
            }
        });
        asked.answer::<ListOffsetsRequest>(&ListOffsetsResponse {
            topics: vec![ListOffsetsTopicResponse {
                partitions: partitions.collect(),
                name,
            }],
            ..Default::default()
        })
    }
}
