//! Records arrive in order and once, whatever the broker responds. A batch that fails for good fails alone.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use mainstem_client::{Delivered, Deliveries, NewRecord, Producer, ProducerOptions, SendError};
use mainstem_protocol::batch::{BatchHeader, batches};
use mainstem_protocol::messages::produce_response::{
    PartitionProduceResponse, TopicProduceResponse,
};
use mainstem_protocol::messages::{ProduceRequest, ProduceResponse};
use mainstem_protocol::{ApiKey, ErrorCode, RecordBatches, Str};

use crate::broker::{Asked, Broker, PARTITIONS, Reply};

/// The batches of a request.
fn sent(asked: &Asked) -> Vec<BatchHeader> {
    let request: ProduceRequest = asked.request();
    let partitions = request
        .topic_data
        .into_iter()
        .flat_map(|topic| topic.partition_data);
    let headers = partitions.map(|data| {
        let records = data.records.and_then(RecordBatches::into_memory).unwrap();
        batches(&records).next().unwrap().unwrap().0
    });
    headers.collect()
}

/// Refuses all partitions of a request.
pub(crate) fn refuse(asked: &Asked, code: ErrorCode) -> Reply {
    let request: ProduceRequest = asked.request();
    let topics = request.topic_data.into_iter().map(|topic| {
        let partitions = topic.partition_data.iter();
        let partitions = partitions.map(|data| PartitionProduceResponse {
            index: data.index,
            error_code: code.code(),
            base_offset: -1,
            ..Default::default()
        });
        TopicProduceResponse {
            name: topic.name.clone(),
            partition_responses: partitions.collect(),
            ..Default::default()
        }
    });
    asked.answer::<ProduceRequest>(&ProduceResponse {
        responses: topics.collect(),
        ..Default::default()
    })
}

/// What happens to a Produce request.
#[derive(Clone, Copy)]
enum Fault {
    Refused(ErrorCode),
    /// Stored, but the response is lost.
    Lost,
    /// Stored, but half of the response is lost.
    Torn,
    /// Not stored.
    Closed,
    None,
}

/// A batch as the broker saw it: epoch, first sequence, count of records.
type Seen = Arc<Mutex<Vec<(i16, i32, i32)>>>;

/// A broker that treats each Produce with the next of `faults`, then with none, and notes the batches.
async fn broker(faults: &'static [Fault]) -> (Broker, Seen) {
    let seen = Seen::default();
    let note = seen.clone();
    let mut faults = faults.iter();
    let broker = Broker::start(move |asked| {
        if !asked.is(ApiKey::Produce) {
            return Reply::AsUsual;
        }
        let headers = sent(asked).into_iter();
        note.lock().unwrap().extend(headers.map(|header| {
            let count = header.last_offset_delta + 1;
            (header.producer_epoch, header.base_sequence, count)
        }));
        match faults.next().copied().unwrap_or(Fault::None) {
            Fault::Refused(code) => refuse(asked, code),
            Fault::Lost => Reply::Lost,
            Fault::Torn => Reply::Torn,
            Fault::Closed => Reply::Close,
            Fault::None => Reply::AsUsual,
        }
    });
    (broker.await, seen)
}

/// Two records fill a batch.
fn small() -> ProducerOptions {
    ProducerOptions {
        batch_bytes: 200,
        ..ProducerOptions::default()
    }
}

fn value(number: usize) -> String {
    format!("{number:050}")
}

/// Sends numbered records to partition 0.
async fn send(producer: &Producer, numbers: std::ops::Range<usize>) -> Deliveries {
    let topic = Str::from_static("t");
    let mut deliveries = Deliveries::default();
    for number in numbers {
        let value = value(number);
        let record = NewRecord {
            partition: Some(0),
            ..NewRecord::new(&topic, None, Some(value.as_bytes()))
        };
        deliveries.push(producer.send(record).await.unwrap());
    }
    deliveries
}

#[tokio::test]
async fn records_are_stored_once_and_in_order() {
    let check = async |faults: &'static [Fault]| {
        let (broker, _) = broker(faults).await;
        let producer = Producer::new(&broker.connect().await, small());
        let mut deliveries = send(&producer, 0..7).await;
        deliveries.settle().await.unwrap();
        assert_eq!(deliveries.stored(), 7);
        let expected: Vec<String> = (0..7).map(value).collect();
        assert_eq!(broker.stored.logs.values(0), expected);
    };
    check(&[]).await;
    check(&[Fault::Lost]).await;
    check(&[Fault::None, Fault::Torn, Fault::Lost]).await;
    check(&[Fault::Closed, Fault::Lost, Fault::Closed]).await;
    check(&[Fault::Refused(ErrorCode::NotLeaderOrFollower), Fault::Lost]).await;
    check(&[Fault::Refused(ErrorCode::NotEnoughReplicas)]).await;
    // The broker has lost the sequences of the partition.
    check(&[Fault::None, Fault::Refused(ErrorCode::UnknownProducerId)]).await;
    check(&[Fault::Refused(ErrorCode::OutOfOrderSequenceNumber)]).await;
}

#[tokio::test]
async fn a_rejected_batch_fails_alone() {
    let (broker, seen) = broker(&[Fault::Refused(ErrorCode::MessageTooLarge)]).await;
    let producer = Producer::new(&broker.connect().await, small());
    let mut deliveries = send(&producer, 0..6).await;
    let error = deliveries.settle().await.unwrap_err();
    assert!(matches!(
        error,
        SendError::Rejected {
            code: ErrorCode::MessageTooLarge,
            partition: 0,
            ..
        }
    ));
    deliveries.settle().await.unwrap();
    assert_eq!(deliveries.stored(), 4);
    let expected: Vec<String> = (2..6).map(value).collect();
    assert_eq!(broker.stored.logs.values(0), expected);
    // It isn't stored, so the next one takes its sequence.
    assert_eq!(*seen.lock().unwrap(), [(0, 0, 2), (0, 0, 2), (0, 2, 2)]);
}

#[tokio::test]
async fn after_a_batch_in_doubt_a_new_epoch_starts() {
    // Stored, but the response is lost; then the topic takes smaller batches only.
    let faults = &[Fault::Lost, Fault::Refused(ErrorCode::MessageTooLarge)];
    let (broker, seen) = broker(faults).await;
    let producer = Producer::new(&broker.connect().await, small());
    let mut deliveries = send(&producer, 0..4).await;
    deliveries.settle().await.unwrap_err();
    deliveries.settle().await.unwrap();
    // With the old epoch, the second batch would pass for a duplicate of the first.
    assert_eq!(*seen.lock().unwrap(), [(0, 0, 2), (0, 0, 2), (1, 0, 2)]);
    let expected: Vec<String> = (0..4).map(value).collect();
    assert_eq!(broker.stored.logs.values(0), expected);
}

#[tokio::test]
async fn a_producer_that_stops_at_a_failure_stores_nothing_after_it() {
    let (broker, _) = broker(&[Fault::None, Fault::Refused(ErrorCode::MessageTooLarge)]).await;
    let options = ProducerOptions {
        stop_at_failure: true,
        ..small()
    };
    let producer = Producer::new(&broker.connect().await, options);
    let mut deliveries = send(&producer, 0..8).await;
    let error = deliveries.settle().await.unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::MessageTooLarge));
    while deliveries.settle().await.is_err() {}
    assert_eq!(broker.stored.logs.values(0), [value(0), value(1)]);
    let topic = Str::from_static("t");
    let late = producer.send(NewRecord::new(&topic, None, None)).await;
    assert!(matches!(late, Err(SendError::Stopped(_))));
}

#[tokio::test]
async fn a_batch_expires_although_the_broker_is_silent() {
    let broker = Broker::start(|asked| match asked.is(ApiKey::Produce) {
        true => Reply::Silence,
        false => Reply::AsUsual,
    });
    let broker = broker.await;
    let mut cluster = broker.options();
    cluster.timeout = Duration::from_millis(100);
    let cluster = mainstem_client::Cluster::connect(cluster).await.unwrap();
    let options = ProducerOptions {
        delivery_timeout: Duration::from_millis(300),
        ..small()
    };
    let producer = Producer::new(&cluster, options);
    let mut deliveries = send(&producer, 0..1).await;
    let error = deliveries.settle().await.unwrap_err();
    assert!(error.may_be_stored(), "{error}");
    assert_eq!((deliveries.stored(), deliveries.in_doubt()), (0, 1));
}

#[tokio::test]
async fn a_delivery_says_where_the_record_is() {
    let (broker, _) = broker(&[]).await;
    let producer = Producer::new(&broker.connect().await, ProducerOptions::default());
    send(&producer, 0..3).await.settle().await.unwrap();
    let topic = Str::from_static("t");
    let record = NewRecord {
        partition: Some(0),
        ..NewRecord::new(&topic, None, Some(b"x"))
    };
    let first = producer.send(record).await.unwrap();
    let second = producer.clone().send(record).await.unwrap();
    let expected = |offset| Delivered {
        partition: 0,
        offset: Some(offset),
    };
    assert_eq!(second.await.unwrap(), expected(4));
    assert_eq!(first.await.unwrap(), expected(3));
}

#[tokio::test]
async fn what_was_sent_is_stored_after_the_producer_is_gone() {
    let (broker, _) = broker(&[]).await;
    let options = ProducerOptions {
        linger: Duration::from_secs(3600),
        ..ProducerOptions::default()
    };
    let producer = Producer::new(&broker.connect().await, options);
    let mut deliveries = send(&producer, 0..3).await;
    drop(producer);
    deliveries.settle().await.unwrap();
    assert_eq!(broker.stored.logs.values(0).len(), 3);
}

#[tokio::test]
async fn without_acks_no_response_is_expected() {
    let options = ProducerOptions {
        acks: 0,
        idempotent: false,
        ..small()
    };
    let (broker, _) = broker(&[]).await;
    let producer = Producer::new(&broker.connect().await, options);
    let mut deliveries = send(&producer, 0..6).await;
    deliveries.settle().await.unwrap();
    assert_eq!(deliveries.stored(), 6);
}

/// The second batch is larger than what the system takes without the broker.
#[tokio::test]
async fn a_broker_that_stops_reading_is_lost_even_without_acks() {
    let broker = Broker::start(|asked| match asked.is(ApiKey::Produce) {
        true => Reply::Stall,
        false => Reply::AsUsual,
    });
    let mut cluster = broker.await.options();
    cluster.timeout = Duration::from_millis(500);
    let cluster = mainstem_client::Cluster::connect(cluster).await.unwrap();
    let options = ProducerOptions {
        acks: 0,
        idempotent: false,
        ..ProducerOptions::default()
    };
    let producer = Producer::new(&cluster, options);
    let topic = Str::from_static("t");
    for size in [1, 20_000_000] {
        let value = vec![b'x'; size];
        let record = NewRecord {
            partition: Some(0),
            ..NewRecord::new(&topic, None, Some(&value))
        };
        let delivery = producer.send(record).await.unwrap();
        let settled = tokio::time::timeout(Duration::from_secs(30), delivery).await;
        settled.expect("the next connection takes it").unwrap();
    }
}

#[tokio::test]
async fn a_large_record_has_a_batch_of_its_own() {
    let (broker, seen) = broker(&[]).await;
    let producer = Producer::new(&broker.connect().await, small());
    let topic = Str::from_static("t");
    let mut deliveries = Deliveries::default();
    for size in [50, 500, 50] {
        let value = vec![b'x'; size];
        let record = NewRecord {
            partition: Some(0),
            ..NewRecord::new(&topic, None, Some(&value))
        };
        deliveries.push(producer.send(record).await.unwrap());
    }
    deliveries.settle().await.unwrap();
    assert_eq!(*seen.lock().unwrap(), [(0, 0, 1), (0, 1, 1), (0, 2, 1)]);
}

/// Many partitions with little each: nothing would leave by itself.
#[tokio::test]
async fn a_full_buffer_is_sent_although_batches_linger() {
    let options = ProducerOptions {
        batch_bytes: 1_000_000,
        buffer_bytes: 1_000,
        linger: Duration::from_secs(3600),
        ..ProducerOptions::default()
    };
    let (broker, seen) = broker(&[]).await;
    let producer = Producer::new(&broker.connect().await, options);
    let topic = Str::from_static("t");
    let mut deliveries = Deliveries::default();
    for number in 0..100 {
        let value = value(number);
        let record = NewRecord {
            partition: Some(i32::try_from(number).unwrap() % PARTITIONS),
            ..NewRecord::new(&topic, None, Some(value.as_bytes()))
        };
        deliveries.push(producer.send(record).await.unwrap());
    }
    producer.flush();
    deliveries.settle().await.unwrap();
    assert_eq!(deliveries.stored(), 100);
    let largest = seen.lock().unwrap().iter().map(|batch| batch.2).max();
    assert!(
        largest <= Some(13),
        "the buffer holds 12 records: {largest:?}"
    );
}
