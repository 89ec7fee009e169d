//! Members of a group in one process, on one cluster handle.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use mainstem_client::{GroupConsumer, GroupOptions};
use mainstem_protocol::batch::{BatchBuilder, BatchOptions};
use mainstem_protocol::messages::{HeartbeatRequest, HeartbeatResponse};
use mainstem_protocol::{ApiKey, ErrorCode, Str};
use tokio::sync::Notify;

use crate::broker::{Broker, Reply};

const WAIT: Duration = Duration::from_secs(10);
const TOPIC: Str = Str::from_static("t");

/// A join waits for the other member, so each member needs a connection of its own.
#[tokio::test]
async fn two_members_share_a_process() {
    let broker = Broker::start(|_| Reply::AsUsual).await;
    for partition in [0, 1] {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        builder.append(1_000, None, Some(b"x"), &[]);
        broker
            .stored
            .logs
            .append(partition, &builder.build().unwrap());
    }
    let cluster = broker.connect().await;
    let join = || GroupConsumer::join(&cluster, GroupOptions::new("g"), &[TOPIC]).unwrap();
    let (mut one, mut other) = (join(), join());
    let read = async |consumer: &mut GroupConsumer| loop {
        let records = consumer.poll(WAIT).await.unwrap();
        if let Some(record) = records.first() {
            consumer.commit().await.unwrap();
            return record.partition;
        }
    };
    let (first, second) = tokio::join!(read(&mut one), read(&mut other));
    assert_eq!(first + second, 1, "each reads one partition");
    let expected = BTreeMap::from([((TOPIC, 0), 1), ((TOPIC, 1), 1)]);
    assert_eq!(broker.stored.group.committed(), expected);
    one.leave().await.unwrap();
    assert_eq!(broker.stored.group.left.lock().unwrap().len(), 1);
}

/// A member that waits for others can leave.
#[tokio::test]
async fn a_member_leaves_while_it_joins() {
    let broker = Broker::start(|_| Reply::AsUsual).await;
    let cluster = broker.connect().await;
    let mut consumer = GroupConsumer::join(&cluster, GroupOptions::new("g"), &[TOPIC]).unwrap();
    while broker.stored.group.joining() == 0 {
        let records = consumer.poll(Duration::from_millis(5)).await.unwrap();
        assert!(records.is_empty());
    }
    consumer.leave().await.unwrap();
    assert_eq!(broker.stored.group.left.lock().unwrap().len(), 1);
}

/// Another member joins while this one waits for the group's offsets.
#[tokio::test]
async fn a_member_without_offsets_takes_part_in_the_next_rebalance() {
    let joins = Arc::new(AtomicUsize::new(0));
    let seen = joins.clone();
    let broker = Broker::start(move |asked| {
        if asked.is(ApiKey::JoinGroup) {
            seen.fetch_add(1, Ordering::Relaxed);
        }
        if asked.is(ApiKey::Heartbeat) {
            return asked.answer::<HeartbeatRequest>(&HeartbeatResponse {
                error_code: ErrorCode::RebalanceInProgress.code(),
                ..Default::default()
            });
        }
        match asked.is(ApiKey::OffsetFetch) {
            true => Reply::Silence,
            false => Reply::AsUsual,
        }
    })
    .await;
    let cluster = broker.connect().await;
    let mut options = GroupOptions::new("g");
    options.member.heartbeat = Duration::from_millis(10);
    let join = || GroupConsumer::join(&cluster, options.clone(), &[TOPIC]).unwrap();
    let (mut one, _other) = (join(), join());
    // Each member asks twice: it gets its id first. Only this one gives up its assignment, and joins again.
    let rejoined = async {
        while joins.load(Ordering::Relaxed) < 5 {
            one.poll(Duration::from_millis(10)).await.unwrap();
        }
    };
    let rejoined = tokio::time::timeout(WAIT / 2, rejoined).await;
    rejoined.expect("the member joins again");
}

/// The owner of a member doesn't poll.
#[tokio::test]
async fn a_member_that_hangs_gives_up_its_partitions() {
    let left = Arc::new(Notify::new());
    let seen = left.clone();
    let broker = Broker::start(move |asked| {
        if asked.is(ApiKey::LeaveGroup) {
            seen.notify_one();
        }
        Reply::AsUsual
    })
    .await;
    let cluster = broker.connect().await;
    let mut options = GroupOptions::new("g");
    let mut other = GroupConsumer::join(&cluster, options.clone(), &[TOPIC]).unwrap();
    options.member.poll_interval = Duration::from_millis(300);
    let mut one = GroupConsumer::join(&cluster, options, &[TOPIC]).unwrap();
    let start = async |consumer: &mut GroupConsumer| {
        while !consumer.is_stable() {
            consumer.poll(Duration::from_millis(5)).await.unwrap();
        }
    };
    tokio::join!(start(&mut one), start(&mut other));
    let left = tokio::time::timeout(WAIT, left.notified()).await;
    left.expect("the member leaves");
    assert!(one.poll(WAIT).await.unwrap().is_empty());
    assert!(!one.is_stable(), "it has to join again");
    let left = broker.stored.group.left.lock().unwrap();
    assert_eq!(left.len(), 1);
    assert_ne!(left[0], other.identity().unwrap().member);
}
