//! The background tasks of a member's replicas: one fetcher for each leader, the changes of ISRs, and the care for their logs.
//!
//! They only carry messages and keep time. `mainstem_replication` decides.

mod compacted;
mod fetcher;
mod isr;
mod limits;
mod loans;
mod log_starts;
mod repair;
mod responses;
mod session;

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};

use crate::deployment::peers::Peers;
use crate::node::Node;
use crate::replica::partition::Partition;
use crate::runtime::tasks::erased;
use fetcher::{Assigned, Fetcher};

/// Starts the tasks. They end with the runtime of `peers`.
pub(crate) fn start(node: &Arc<Node>, peers: &Arc<Peers>) {
    let runtime = &peers.runtime;
    runtime.spawn(erased(run_fetchers(node.clone(), peers.clone())));
    runtime.spawn(erased(isr::review(node.clone())));
    runtime.spawn(erased(isr::send_proposals(node.clone(), peers.clone())));
    runtime.spawn(erased(compacted::follow(node.clone(), peers.clone())));
    runtime.spawn(erased(repair::check_suspects(node.clone(), peers.clone())));
    runtime.spawn(erased(repair::clean_up(node.clone())));
}

/// The other nodes with a replica of a partition. Those in sync come first.
fn other_replicas(node: &Node, partition: &Partition) -> Vec<i32> {
    let image = node.metadata.load();
    let state = image
        .topic_by_id(partition.topic_id)
        .and_then(|it| it.partition(partition.index));
    let Some(state) = state else {
        return Vec::new();
    };
    let mut others = state.replicas.clone();
    others.retain(|id| *id != node.node_id);
    others.sort_by_key(|id| !state.isr.contains(id));
    others
}

/// Keeps one fetcher for each broker that leads a partition of this node.
async fn run_fetchers(node: Arc<Node>, peers: Arc<Peers>) {
    let mut tasks = JoinSet::new();
    let mut fetchers: BTreeMap<i32, (watch::Sender<Assigned>, AbortHandle)> = BTreeMap::new();
    loop {
        let by_leader = followers(&node);
        fetchers.retain(|leader, (_, task)| {
            if !by_leader.contains_key(leader) {
                task.abort();
                peers.reach.forget(*leader);
                return false;
            }
            !task.is_finished()
        });
        for (leader, assigned) in by_leader {
            let (sender, _) = fetchers.entry(leader).or_insert_with(|| {
                let (sender, receiver) = watch::channel(Assigned::new());
                let fetcher = Fetcher::new(node.clone(), peers.clone(), leader);
                (sender, tasks.spawn(erased(fetcher.run(receiver))))
            });
            sender.send_replace(assigned);
        }
        tokio::select! {
            () = node.partitions.roles_changed.notified() => {}
            Some(Err(error)) = tasks.join_next(), if !tasks.is_empty() => {
                if error.is_panic() {
                    tracing::error!(%error, "a fetcher has failed; starting it again");
                    tokio::time::sleep(limits::RETRY_MAX).await;
                }
            }
        }
    }
}

fn followers(node: &Node) -> BTreeMap<i32, Assigned> {
    let mut by_leader: BTreeMap<i32, Assigned> = BTreeMap::new();
    for partition in node.partitions.all() {
        if let Some(followed) = partition.followed() {
            let assigned = by_leader.entry(followed.leader).or_default();
            assigned.insert(partition.id(), (partition, followed.leader_epoch));
        }
    }
    by_leader
}
