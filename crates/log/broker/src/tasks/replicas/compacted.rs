//! Learns how far the other replicas of each compacted log have compacted. Tombstones and markers stay until all have passed them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::sleep;

use super::other_replicas;
use crate::deployment::peers::Peers;
use crate::deployment::peers::asks::Ask;
use crate::limits::COMPACTION_BACKOFF_MIN;
use crate::node::Node;

pub(super) async fn follow(node: Arc<Node>, peers: Arc<Peers>) {
    loop {
        let mut partitions = node.partitions.all();
        partitions.retain(|it| it.is_compacted());
        // For each other node, the places in `partitions` of the replicas that it shares.
        let mut shared = BTreeMap::<i32, Vec<usize>>::new();
        for (at, partition) in partitions.iter().enumerate() {
            for other in other_replicas(&node, partition) {
                shared.entry(other).or_default().push(at);
            }
        }
        let asks = shared.iter().map(async |(other, places)| {
            let ask = Ask::Compacted(
                places
                    .iter()
                    .map(|at| partitions[*at].id().into())
                    .collect(),
            );
            let answer = peers.ask(*other, &ask).await.unwrap_or_default();
            serde_json::from_slice::<Vec<i64>>(&answer).unwrap_or_default()
        });
        let mut lowest = vec![i64::MAX; partitions.len()];
        for (offsets, places) in join_all(asks).await.into_iter().zip(shared.values()) {
            for (nth, at) in places.iter().enumerate() {
                lowest[*at] = lowest[*at].min(offsets.get(nth).copied().unwrap_or(0));
            }
        }
        let now_ms = node.clock.expiry_ms();
        for (partition, below) in partitions.iter().zip(lowest) {
            partition.on_others_compacted(below, now_ms);
        }
        let backoff_ms = node
            .effective(&node.metadata.load())
            .number("log.cleaner.backoff.ms");
        sleep(Duration::from_millis(backoff_ms.unsigned_abs()).max(COMPACTION_BACKOFF_MIN)).await;
    }
}
