//! Stores the log start offsets that a fetcher has moved, while the fetcher goes on copying.
//!
//! A checkpoint needs many syncs and waits for other checkpoints, so it takes half a minute on a slow disk. Until it has ended, the leader hears
//! the old offsets. So DeleteRecords waits for it, but no producer does.

use std::io;
use std::sync::Arc;

use tokio::task::JoinSet;

use super::limits::RETRY_MAX;
use crate::node::Node;
use crate::replica::partition::Partition;
use crate::runtime::tasks::{erased, spawn_blocking};

/// Runs at most one checkpoint at a time, until it is dropped.
#[derive(Debug, Default)]
pub(super) struct LogStarts(JoinSet<()>);

impl LogStarts {
    /// Does nothing while a checkpoint runs, so call it in each round.
    pub(super) fn store(&mut self, node: &Arc<Node>, moved: Vec<Arc<Partition>>) {
        self.0.try_join_next();
        if self.0.is_empty() {
            self.0.spawn(erased(store(node.clone(), moved)));
        }
    }
}

async fn store(node: Arc<Node>, moved: Vec<Arc<Partition>>) {
    let mut storable = Vec::with_capacity(moved.len());
    for partition in moved {
        // Otherwise it is offline or deleted, and its fetcher notices that too.
        if let Ok(start) = partition.start_storable().await {
            storable.push((partition, start));
        }
    }
    let mut has_warned = false;
    while let Err(error) = checkpoint(node.clone()).await {
        if !std::mem::replace(&mut has_warned, true) {
            tracing::warn!(%error, "can't store the new log start offsets; still trying");
        }
        tokio::time::sleep(RETRY_MAX).await;
    }
    for (partition, start) in storable {
        partition.on_start_stored(start);
    }
}

async fn checkpoint(node: Arc<Node>) -> io::Result<()> {
    spawn_blocking(move || node.checkpoint()).await?
}
