//! The share coordinator on a running node: full mailboxes, and pruning of a real log.

use std::sync::Barrier;
use std::time::Duration;

use mainstem_coordinator::Offset;
use mainstem_coordinator::group::GroupInput;
use mainstem_coordinator::group::share::ShareRequest;
use mainstem_coordinator::share::SharePartition;
use mainstem_coordinator::share::state::{Operation, StateInput};

use super::*;
use crate::groups::coordinators::SHARE_STATE_TOPIC;

const OPTIONS: [&str; 2] = [
    "offsets.topic.num.partitions=1",
    "share.coordinator.state.topic.num.partitions=1",
];
const GROUP: Str = Str::from_static("billing");

fn in_time<R>(future: impl Future<Output = R>) -> R {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .build();
    let limited = async { tokio::time::timeout(Duration::from_secs(60), future).await };
    runtime
        .expect("a runtime")
        .block_on(limited)
        .expect("no deadlock")
}

/// Sets the start offset of a share-partition.
async fn reset(node: &Arc<Node>, offset: i64) -> Result<SharePartition, ErrorCode> {
    assert!(node.ensure_internal_topic(OFFSETS_TOPIC).await);
    let topic_id = node
        .metadata
        .load()
        .topic(OFFSETS_TOPIC)
        .expect("created")
        .id;
    let request = ShareRequest::ResetOffsets {
        group: GROUP,
        offsets: [((topic_id, 0), offset)].into(),
    };
    node.change_share_group(&GROUP, request)
        .await
        .map_err(|refusal| refusal.code)?;
    Ok(SharePartition {
        group: GROUP,
        topic_id,
        partition: 0,
    })
}

#[test]
fn a_reset_completes_although_both_mailboxes_were_full() {
    let dir = tempfile::tempdir().expect("a directory");
    let running = start_with(&dir, &OPTIONS);
    let node = &running.node;
    in_time(async {
        let key = reset(node, 1).await.expect("reset");
        let barrier = Arc::new(Barrier::new(2));
        let held = barrier.clone();
        // This holds the thread of all shards.
        now(pin!(node.groups.ask_shard(0, move |id| {
            held.wait();
            held.wait();
            GroupInput::List { id }
        })));
        barrier.wait();
        let mut second = pin!(reset(node, 2));
        assert_eq!(now(second.as_mut()), None);
        tokio::task::yield_now().await;
        while now(pin!(node.groups.ask_shard(0, |id| GroupInput::List { id }))).is_none() {}
        while now(pin!(
            node.share_states
                .ask_here(key.clone(), Operation::Summarize)
        ))
        .is_none()
        {}
        barrier.wait();
        second.await.expect("reset");
        assert_eq!(
            node.share_states
                .summary(&key)
                .await
                .map(|it| it.start_offset),
            Ok(2)
        );
    });
    running.stop().expect("stopped");
}

#[test]
fn a_pruned_log_loads_to_the_same_state() {
    let dir = tempfile::tempdir().expect("a directory");
    let running = start_with(&dir, &OPTIONS);
    let key = in_time(async {
        let node = &running.node;
        let key = reset(node, 7).await.expect("reset");
        now(pin!(
            node.share_states
                .shards
                .ask_shard(0, |_| StateInput::HighWatermark(Offset(1)))
        ));
        let log = node.led(SHARE_STATE_TOPIC, 0).expect("led");
        while log.offsets().expect("online").log_start != 1 {
            tokio::task::yield_now().await;
        }
        key
    });
    running.stop().expect("stopped");
    let running = start_with(&dir, &OPTIONS);
    let summary = in_time(running.node.share_states.summary(&key));
    assert_eq!(summary.map(|it| it.start_offset), Ok(7));
    running.stop().expect("stopped");
}
