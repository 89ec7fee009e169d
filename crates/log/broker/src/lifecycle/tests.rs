//! Tests the shards of a node, and its background tasks.

mod share_states;

use std::pin::{Pin, pin};
use std::sync::mpsc::channel;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use mainstem_coordinator::group::{GroupInput, GroupReply};
use mainstem_coordinator::transaction::{
    EndRequest, InitRequest, PartitionsRequest, ProducerIdentity, TransactionInput,
    TransactionOutcome, TransactionReply, TransactionVersion,
};
use mainstem_metadata::MetadataImage;
use mainstem_protocol::{ErrorCode, Str};

use super::*;
use crate::config::BrokerProperties;
use crate::groups::coordinators::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use crate::limits::SHARD_MAILBOX;
use crate::replica::partition::Marker;

fn start_with(dir: &tempfile::TempDir, options: &[&str]) -> RunningNode {
    let mut properties = BrokerProperties::default();
    for option in options {
        properties.set(option).expect("a valid option");
    }
    let running = start(NodeConfig {
        properties,
        ..NodeConfig::for_tests(dir.path().to_owned())
    });
    running.expect("started")
}

fn block_on<R>(future: impl Future<Output = R>) -> R {
    let runtime = tokio::runtime::Builder::new_current_thread().build();
    runtime.expect("a runtime").block_on(future)
}

/// Polls a future once.
fn now<T>(future: Pin<&mut impl Future<Output = T>>) -> Option<T> {
    match future.poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(value) => Some(value),
        Poll::Pending => None,
    }
}

/// Begins a transaction that times out after `timeout_ms`.
async fn begin(node: &Node, timeout_ms: i32) -> Result<TransactionReply, ErrorCode> {
    assert!(node.ensure_internal_topic(TRANSACTIONS_TOPIC).await);
    node.prepare_producer_ids().await?;
    let transactional_id = Str::from_static("transfers");
    let request = InitRequest {
        transactional_id: transactional_id.clone(),
        timeout_ms,
        producer: ProducerIdentity { id: -1, epoch: -1 },
    };
    let input = |id| TransactionInput::InitProducerId { id, request };
    let claimed = node.transactions.ask("transfers", input).await?;
    let TransactionReply::Initialized(Ok(producer)) = claimed else {
        return Ok(claimed);
    };
    let request = PartitionsRequest {
        transactional_id,
        producer,
        partitions: vec![(Str::from_static("deleted"), 0)],
    };
    let input = |id| TransactionInput::AddPartitions {
        id,
        request,
        version: TransactionVersion::V2,
        wait_ms: 0,
    };
    node.transactions.ask("transfers", input).await
}

#[test]
fn a_transaction_ends_without_a_request_after_its_shard_has_failed() {
    let dir = tempfile::tempdir().expect("a directory");
    let running = start_with(
        &dir,
        &[
            "transaction.state.log.num.partitions=1",
            "transaction.abort.timed.out.transaction.cleanup.interval.ms=10",
        ],
    );
    let node = running.node.clone();
    let begun = block_on(begin(&node, 300));
    assert_eq!(begun, Ok(TransactionReply::Added(ErrorCode::None)));
    node.transactions.stop(); // as if it had failed
    let log = node.partitions.by_name(TRANSACTIONS_TOPIC, 0);
    let log = log.expect("the topic exists");
    let deadline = Instant::now() + Duration::from_secs(20);
    // Empty, Ongoing, PrepareAbort and CompleteAbort.
    while log.offsets().expect("online").log_end < 4 {
        assert!(Instant::now() < deadline, "the transaction is still open");
        std::thread::yield_now();
    }
    drop(node);
    running.stop().expect("stopped");
}

#[test]
fn nobody_waits_for_room_in_a_full_mailbox() {
    let dir = tempfile::tempdir().expect("a directory");
    let running = start_with(&dir, &["offsets.topic.num.partitions=1"]);
    let node = running.node.clone();
    assert!(block_on(node.ensure_internal_topic(OFFSETS_TOPIC)));
    // Hold the thread of all shards.
    let (held, is_held) = channel();
    let (let_go, released) = channel::<()>();
    running.control.handle.spawn(async move {
        let _ = held.send(());
        let _ = released.recv();
    });
    is_held.recv().expect("the thread runs");
    let list = || node.groups.ask_shard(0, |id| GroupInput::List { id });
    let mut waiting: Vec<_> = (0..SHARD_MAILBOX).map(|_| Box::pin(list())).collect();
    for request in &mut waiting {
        assert_eq!(now(request.as_mut()), None);
    }
    let refused = Some(Err(ErrorCode::CoordinatorLoadInProgress));
    assert_eq!(now(pin!(list())), refused);
    let marker = Marker {
        producer_id: 7,
        producer_epoch: 0,
        coordinator_epoch: 0,
        is_commit: true,
        transaction_version: 2,
        decided_ms: None,
    };
    // The transaction coordinator tries again later.
    let refused = Some(Err(ErrorCode::NotLeaderOrFollower));
    assert_eq!(now(pin!(node.groups.write_marker(0, &marker))), refused);
    let_go.send(()).expect("the thread waits");
    for request in waiting {
        assert_eq!(block_on(request), Ok(GroupReply::List(Vec::new())));
    }
    assert_eq!(block_on(node.groups.write_marker(0, &marker)), Ok(()));
    drop(node);
    running.stop().expect("stopped");
}

#[test]
fn a_request_does_not_overtake_a_change_that_met_a_full_mailbox() {
    let dir = tempfile::tempdir().expect("a directory");
    let running = start_with(&dir, &["transaction.state.log.num.partitions=1"]);
    let node = running.node.clone();
    let begun = block_on(begin(&node, 60_000));
    assert_eq!(begun, Ok(TransactionReply::Added(ErrorCode::None)));
    let end = |name: &'static str, id| TransactionInput::EndTransaction {
        id,
        request: EndRequest {
            transactional_id: Str::from_static(name),
            producer: ProducerIdentity { id: 0, epoch: 0 },
            outcome: TransactionOutcome::Abort,
            version: TransactionVersion::V2,
        },
    };
    // Requests 0 and 4 hold the shard: first with a full mailbox, then with some room.
    let barrier = Arc::new(std::sync::Barrier::new(2));
    for number in 0..=SHARD_MAILBOX {
        let held = barrier.clone();
        let asked = node.transactions.ask_shard(0, move |id| {
            if number == 0 || number == 4 {
                held.wait();
                held.wait();
            }
            end("unknown", id)
        });
        now(pin!(asked));
        if number == 0 {
            barrier.wait();
        }
    }
    node.transactions.level_changed(&MetadataImage::default());
    barrier.wait();
    barrier.wait();
    let mut later = Box::pin(
        node.transactions
            .ask_shard(0, move |id| end("transfers", id)),
    );
    let early = now(later.as_mut());
    barrier.wait();
    assert_eq!(early, None);
    let at_level_0 = TransactionReply::Ended(Err(ErrorCode::UnsupportedVersion));
    assert_eq!(block_on(later), Ok(at_level_0));
    drop(node);
    running.stop().expect("stopped");
}
