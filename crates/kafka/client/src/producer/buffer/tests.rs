//! What is sent when, and with which sequence.

use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use tokio::sync::Semaphore;

use super::*;

const IDENTITY: Identity = Identity { id: 7, epoch: 0 };

struct Test {
    buffer: Buffer,
    now: Instant,
    place: Place,
}

impl Test {
    fn new(options: ProducerOptions) -> Self {
        let mut buffer = Buffer::new(options, false);
        buffer.set_identity(IDENTITY);
        Self {
            buffer,
            now: Instant::now(),
            place: (Str::from_static("t"), 0),
        }
    }

    fn append(&mut self) -> Delivery {
        let room = Arc::new(Semaphore::new(1)).try_acquire_owned().unwrap();
        let record = NewRecord::new(&self.place.0, None, Some(b"x"));
        let appended = self.buffer.append(&self.place, &record, room, self.now);
        appended.unwrap().0
    }

    /// The batch to send now, if there is one.
    fn next(&mut self) -> Option<Batch> {
        let mut batches = self.buffer.plan(self.now, false).batches;
        assert!(batches.len() <= 1, "one batch of a partition at a time");
        batches.pop().map(|(_, batch)| batch)
    }

    fn settle(&mut self, batch: Batch, attempt: Attempt) {
        let place = self.place.clone();
        self.buffer.settle(&place, batch, attempt, (self.now, 0));
    }
}

fn lost() -> Attempt {
    Attempt::Failed(ClientError::Lost {
        address: "b".to_owned(),
        cause: "closed".to_owned(),
    })
}

const STORED: Attempt = Attempt::Stored {
    base_offset: Some(0),
};

#[test]
fn a_batch_lingers_and_goes_alone() {
    let mut test = Test::new(ProducerOptions::default());
    let _first = test.append();
    assert!(test.next().is_none());
    test.now += ProducerOptions::default().linger;
    let batch = test.next().unwrap();
    let _second = test.append();
    test.now += Duration::from_secs(1);
    assert!(test.next().is_none(), "the first one is in flight");
    test.settle(batch, STORED);
    assert_eq!(test.next().unwrap().sequence, Some((IDENTITY, 1)));
}

#[test]
fn a_plan_looks_only_at_partitions_with_news() {
    const PARTITIONS: usize = 100;
    let mut test = Test::new(ProducerOptions::default());
    test.buffer.identity = None;
    let mut looks = 0;
    let mut plan = |test: &mut Test, hurry| {
        let plan = test.buffer.plan(test.now, hurry);
        looks += plan.looks;
        plan
    };
    for _ in 0..PARTITIONS {
        test.place.1 += 1;
        drop(test.append());
        assert!(plan(&mut test, false).needs_identity);
    }
    test.buffer.set_identity(IDENTITY);
    let lingering = plan(&mut test, false);
    assert!(lingering.batches.is_empty() && !lingering.needs_identity);
    let linger_end = test.now + ProducerOptions::default().linger;
    assert_eq!(lingering.next, Some(linger_end));
    let sent = plan(&mut test, true);
    assert_eq!((sent.batches.len(), sent.next), (PARTITIONS, None));
    for (place, batch) in sent.batches {
        test.buffer.settle(&place, batch, STORED, (test.now, 0));
        assert!(plan(&mut test, true).batches.is_empty());
    }
    assert!(test.buffer.is_empty());
    // For its record, the producer id, the flush and the response.
    assert_eq!(looks, 4 * PARTITIONS);
}

#[test]
fn a_flush_closes_a_batch_that_waits_for_a_response() {
    let mut test = Test::new(ProducerOptions::default());
    let _first = test.append();
    let (_, batch) = test.buffer.plan(test.now, true).batches.remove(0);
    let _second = test.append();
    assert!(test.next().is_none());
    assert!(test.buffer.plan(test.now, true).batches.is_empty());
    test.settle(batch, STORED);
    assert!(test.next().is_some(), "it doesn't linger");
}

#[test]
fn a_batch_keeps_its_sequence_until_it_is_given_up() {
    let options = ProducerOptions {
        linger: Duration::ZERO,
        ..ProducerOptions::default()
    };
    let mut test = Test::new(options);
    let _first = test.append();
    for _ in 0..3 {
        let batch = test.next().unwrap();
        assert_eq!(batch.sequence, Some((IDENTITY, 0)));
        test.settle(batch, lost());
        assert!(test.next().is_none(), "it waits before the next attempt");
        test.now += Duration::from_secs(2);
    }
    test.now += options.delivery_timeout;
    assert!(test.next().is_none());
    assert!(test.buffer.is_empty());
    // The old batch may still arrive, so the next one has another epoch.
    let _second = test.append();
    let next = Identity {
        epoch: 1,
        ..IDENTITY
    };
    assert_eq!(test.next().unwrap().sequence, Some((next, 0)));
}

#[test]
fn after_the_last_epoch_comes_another_producer_id() {
    let options = ProducerOptions {
        linger: Duration::ZERO,
        ..ProducerOptions::default()
    };
    let mut test = Test::new(options);
    let last = Identity {
        epoch: i16::MAX,
        ..IDENTITY
    };
    test.buffer.set_identity(last);
    let _first = test.append();
    let batch = test.next().unwrap();
    test.settle(batch, lost());
    test.now += options.delivery_timeout;
    assert!(test.next().is_none());
    let _second = test.append();
    assert!(test.buffer.plan(test.now, false).needs_identity);
    let next = Identity { id: 8, epoch: 0 };
    test.buffer.set_identity(next);
    assert_eq!(test.next().unwrap().sequence, Some((next, 0)));
}

/// Why a record wasn't stored.
fn failure(delivery: Delivery) -> SendError {
    let mut context = Context::from_waker(Waker::noop());
    match pin!(delivery).poll(&mut context) {
        Poll::Ready(Err(error)) => error,
        other => panic!("{other:?}"),
    }
}

fn rejected(code: ErrorCode) -> Attempt {
    Attempt::Rejected(SendError::Rejected {
        topic: Str::from_static("t"),
        partition: 0,
        code,
        message: String::new(),
        records: [].into(),
    })
}

/// Otherwise the broker could take the next batch for a duplicate of one that it has stored, and drop it.
#[test]
fn a_sequence_is_used_again_only_if_its_batch_is_certainly_not_stored() {
    let check = |attempt: Attempt, epoch: i16, may_be_stored: bool| {
        let options = ProducerOptions {
            linger: Duration::ZERO,
            ..ProducerOptions::default()
        };
        let what = format!("{attempt:?}");
        let mut test = Test::new(options);
        let first = test.append();
        let batch = test.next().unwrap();
        test.settle(batch, attempt);
        test.now += options.delivery_timeout;
        assert!(test.next().is_none());
        let error = failure(first);
        assert_eq!(error.may_be_stored(), may_be_stored, "{what}");
        let _second = test.append();
        let expected = Identity { epoch, ..IDENTITY };
        assert_eq!(test.next().unwrap().sequence, Some((expected, 0)), "{what}");
    };
    check(rejected(ErrorCode::NotEnoughReplicas), 0, false);
    check(rejected(ErrorCode::NotEnoughReplicasAfterAppend), 1, true);
    check(rejected(ErrorCode::KafkaStorageError), 1, true);
    check(rejected(ErrorCode::NotLeaderOrFollower), 1, true);
    check(lost(), 1, true);
    let Attempt::Failed(cause) = lost() else {
        unreachable!("see above");
    };
    check(Attempt::Unsent(cause), 0, false);
}

#[test]
fn nothing_is_sent_after_a_failure_that_stops_the_producer() {
    let options = ProducerOptions {
        linger: Duration::ZERO,
        batch_bytes: 1,
        stop_at_failure: true,
        ..ProducerOptions::default()
    };
    // The first batch expires, the second one doesn't.
    let mut test = Test::new(options);
    let _first = test.append();
    let batch = test.next().unwrap();
    test.settle(batch, lost());
    test.now += Duration::from_secs(1);
    let second = test.append();
    test.now += options.delivery_timeout - Duration::from_secs(1);
    assert!(test.next().is_none());
    let error = failure(second);
    assert!(matches!(error, SendError::Stopped(_)), "{error}");

    // The leader is found after another partition has failed.
    let mut test = Test::new(options);
    let _first = test.append();
    let batch = test.next().unwrap();
    test.buffer.discard(SendError::Discarded);
    test.settle(batch, Attempt::Routed);
    assert!(test.next().is_none());

    // There is no producer id.
    let mut test = Test::new(options);
    let _first = test.append();
    test.buffer.no_identity(SendError::Discarded);
    let failure = test.buffer.failure();
    assert!(matches!(failure, Some(SendError::Discarded)), "{failure:?}");
}

#[test]
fn a_deposed_leader_does_not_make_a_batch_go_twice() {
    let mut test = Test::new(ProducerOptions {
        linger: Duration::ZERO,
        ..ProducerOptions::default()
    });
    let _first = test.append();
    let batch = test.next().unwrap();
    test.settle(batch, lost());
    let mut epochs = Vec::new();
    for _ in 0..4 {
        test.now += crate::limits::DEPOSED_LEADER_TIME / 2;
        let batch = test.next().unwrap();
        epochs.push(batch.sequence.unwrap().0.epoch);
        test.settle(batch, rejected(ErrorCode::OutOfOrderSequenceNumber));
    }
    assert_eq!(epochs, [0, 0, 0, 1]);
}
