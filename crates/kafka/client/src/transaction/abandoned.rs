//! Transactions whose writers were dropped. Each holds back the readers of its partitions until it times out, unless somebody aborts it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use mainstem_protocol::Str;

use super::requests::{claim, is_fenced};
use super::{Phase, TransactionalWriter};
use crate::cluster::coordinator::{Coordinator, KeyType};
use crate::producer::Identity;
use crate::{ClientError, Cluster, ClusterOptions};

thread_local! {
    /// `None` outside of [`AbandonedTransactions::during`].
    static NOTED: RefCell<Option<AbandonedTransactions>> = const { RefCell::new(None) };
}

/// Transactions that may still be open, by transactional id.
#[derive(Debug, Default)]
pub struct AbandonedTransactions(BTreeMap<Str, Left>);

#[derive(Debug)]
struct Left {
    /// The writer's connections end with its runtime.
    cluster: ClusterOptions,
    identity: Identity,
    timeout: Duration,
    left_at: Instant,
}

impl AbandonedTransactions {
    /// Runs `work`, and returns the open transactions of the writers that this thread has dropped meanwhile.
    pub fn during(work: impl FnOnce()) -> Self {
        NOTED.set(Some(Self::default()));
        work();
        NOTED.take().unwrap_or_default()
    }

    /// Whether there is nothing to abort.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Aborts the transactions. A commit that the cluster has accepted stays, and a later owner of an id isn't disturbed.
    pub async fn abort(self) -> Result<(), ClientError> {
        let mut aborts = tokio::task::JoinSet::new();
        for (id, left) in self.0 {
            aborts.spawn(left.abort(id));
        }
        aborts.join_all().await.into_iter().collect()
    }
}

impl Left {
    /// A claim that names the old identity also refuses the batches that are still in flight (KIP-360).
    async fn abort(self, id: Str) -> Result<(), ClientError> {
        let cluster = Cluster::connect(self.cluster).await?;
        let coordinator = Coordinator::new(&cluster, None, (KeyType::Transaction, id.clone()));
        let terms = (&id, self.timeout);
        match claim(&coordinator, terms, self.identity, cluster.deadline()).await {
            Err(error) if !is_fenced(error.code()) => Err(error),
            _ => Ok(()),
        }
    }
}

pub(super) fn note(writer: &TransactionalWriter) {
    if matches!(writer.phase, Phase::Idle | Phase::Fenced) {
        return;
    }
    // It fails only while the thread ends, when nobody collects any more.
    let _ = NOTED.try_with(|noted| {
        if let Some(AbandonedTransactions(all)) = noted.borrow_mut().as_mut() {
            all.retain(|_, old| old.left_at.elapsed() < old.timeout);
            let left = Left {
                cluster: writer.cluster.options().clone(),
                identity: writer.identity,
                timeout: writer.options.timeout,
                left_at: Instant::now(),
            };
            all.insert(writer.id.clone(), left);
        }
    });
}
