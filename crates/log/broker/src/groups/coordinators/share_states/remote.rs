//! Sends operations to the share coordinators of other nodes.
//!
//! Each request takes a connection, so only a few are in flight for each node. Operations that wait meanwhile share the next request, if they have the
//! same group and type. They may overtake each other.

use std::collections::BTreeMap;
use std::mem::discriminant;
use std::sync::{Arc, Mutex};

use mainstem_coordinator::share::SharePartition;
use mainstem_coordinator::share::state::Operation;
use mainstem_protocol::ErrorCode;
use mainstem_protocol::messages::{
    DeleteShareGroupStateRequest, InitializeShareGroupStateRequest, ReadShareGroupStateRequest,
    ReadShareGroupStateSummaryRequest, WriteShareGroupStateRequest,
};
use mainstem_stdx::lock;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use super::{StateRequest, StateResult};
use crate::deployment::Deployment;
use crate::limits::{SHARD_COMMIT_WAIT, SHARE_STATE_CALLS, SHARE_STATE_OPERATIONS};
use crate::runtime::tasks::erased;

#[derive(Debug)]
pub(super) struct Remote {
    pub(super) deployment: Deployment,
    runtime: Handle,
    queues: Mutex<BTreeMap<i32, Queue>>,
}

#[derive(Debug, Default)]
struct Queue {
    /// Bound: each entry has a caller, and is dropped soon after that stops waiting.
    waiting: Vec<Waiting>,
    senders: usize,
}

#[derive(Debug)]
struct Waiting {
    key: SharePartition,
    operation: Operation,
    reply: oneshot::Sender<StateResult>,
}

impl Remote {
    /// `None` on a standalone node.
    pub(super) fn of(deployment: &Deployment) -> Option<Arc<Self>> {
        Some(Arc::new(Self {
            runtime: deployment.peers()?.runtime.clone(),
            deployment: deployment.clone(),
            queues: Mutex::default(),
        }))
    }

    pub(super) async fn ask(
        self: &Arc<Self>,
        node: i32,
        key: SharePartition,
        operation: Operation,
    ) -> StateResult {
        let (reply, replied) = oneshot::channel();
        self.enqueue(
            node,
            Waiting {
                key,
                operation,
                reply,
            },
        );
        match tokio::time::timeout(SHARD_COMMIT_WAIT, replied).await {
            Ok(Ok(result)) => result,
            Ok(Err(_)) | Err(_) => Err(ErrorCode::CoordinatorNotAvailable),
        }
    }

    fn enqueue(self: &Arc<Self>, node: i32, waiting: Waiting) {
        let mut queues = lock(&self.queues);
        let queue = queues.entry(node).or_default();
        queue.waiting.push(waiting);
        if queue.senders < SHARE_STATE_CALLS {
            queue.senders += 1;
            self.runtime.spawn(erased(self.clone().drain(node)));
        }
    }

    async fn drain(self: Arc<Self>, node: i32) {
        while let Some(batch) = self.next_batch(node) {
            match batch[0].operation {
                Operation::Initialize { .. } => {
                    self.send::<InitializeShareGroupStateRequest>(node, batch)
                        .await;
                }
                Operation::Read { .. } => {
                    self.send::<ReadShareGroupStateRequest>(node, batch).await;
                }
                Operation::Write(_) => self.send::<WriteShareGroupStateRequest>(node, batch).await,
                Operation::Summarize => {
                    self.send::<ReadShareGroupStateSummaryRequest>(node, batch)
                        .await;
                }
                Operation::Delete => self.send::<DeleteShareGroupStateRequest>(node, batch).await,
            }
        }
    }

    /// The oldest operation, and those that can go with it. After `None`, the sender must end.
    fn next_batch(&self, node: i32) -> Option<Vec<Waiting>> {
        let mut queues = lock(&self.queues);
        let queue = queues.get_mut(&node)?;
        queue.waiting.retain(|waiting| !waiting.reply.is_closed());
        let Some(oldest) = queue.waiting.first() else {
            queue.senders -= 1;
            return None;
        };
        let (group, kind) = (oldest.key.group.clone(), discriminant(&oldest.operation));
        let alike = queue.waiting.extract_if(.., |other| {
            other.key.group == group && discriminant(&other.operation) == kind
        });
        Some(alike.take(SHARE_STATE_OPERATIONS).collect())
    }

    /// If the call fails, the replies are dropped, and their callers retry.
    async fn send<Q: StateRequest>(&self, node: i32, batch: Vec<Waiting>) {
        let mut request = Q::default();
        for waiting in &batch {
            request.add(&waiting.key, &waiting.operation);
        }
        if let Ok(response) = self
            .deployment
            .call(node, &request, Q::MAX_VERSION, SHARD_COMMIT_WAIT)
            .await
        {
            for (waiting, result) in batch.into_iter().zip(Q::results(&response)) {
                let _ = waiting.reply.send(result);
            }
        }
    }
}
