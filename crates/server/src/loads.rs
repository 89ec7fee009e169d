//! Cleans up after the loads whose clients have died, and deletes empty trash. See `docs/adr/0083-loads-and-the-trash.md`.

use std::collections::BTreeMap;
use std::io;
use std::time::Instant;

use mainstem_access::own_names::{REPLACED_PREFIX, TRANSACTIONS_TOPIC, TRASH_PREFIX, original_of};
use mainstem_broker::RunningNode;
use mainstem_client::load::{StalledLoads, TopicLoad};
use mainstem_client::{ClientError, Cluster, OffsetSpec};
use mainstem_jobs::{ServicePriority, ServiceThread};
use mainstem_sql::WorkerOptions;

use crate::limits::{LOADS_LOOK, TRASH_LOOK};

struct LoadKeeper<S> {
    search: S,
    stalls: StalledLoads,
    /// The copies of replaced rows at the last look, each with its end offset.
    replaced: BTreeMap<String, i64>,
    swept: Instant,
}

pub(crate) fn start(node: &RunningNode, worker: &WorkerOptions) -> io::Result<ServiceThread> {
    let (options, topics) = (worker.cluster.clone(), worker.topics.clone());
    let mut keeper = LoadKeeper {
        search: node.topic_search(),
        stalls: StalledLoads::default(),
        replaced: BTreeMap::new(),
        swept: Instant::now(),
    };
    let keep = async move {
        topics.until_it_may_exist(TRANSACTIONS_TOPIC).await;
        let mut connected = None;
        loop {
            tokio::time::sleep(LOADS_LOOK).await;
            if connected.is_none() {
                connected = Cluster::connect(options.clone()).await.ok();
            }
            if let Some(cluster) = &connected
                && let Err(error) = keeper.look(cluster).await
            {
                tracing::debug!(%error, "unfinished loads can't be ended now");
            }
        }
    };
    ServiceThread::spawn("loads", ServicePriority::Normal, async move |stop| {
        tokio::select! {
            () = Box::pin(keep) => Ok(()),
            _ = stop => Ok(()),
        }
    })
}

impl<S: Fn(&str) -> Vec<String>> LoadKeeper<S> {
    async fn look(&mut self, cluster: &Cluster) -> Result<(), ClientError> {
        for id in self.stalls.end(cluster).await? {
            tracing::warn!(
                transactional_id = id,
                "a load has stalled, so none of its records count"
            );
        }
        let before = std::mem::take(&mut self.replaced);
        for copy in (self.search)(REPLACED_PREFIX) {
            // A client that is between two transactions has written since the last look.
            let end = offset(cluster, &copy, OffsetSpec::Latest).await?;
            if let Some(topic) = original_of(&copy).filter(|_| before.get(&copy) == Some(&end))
                && let Err(error) = TopicLoad::recover(cluster, topic).await
            {
                tracing::warn!(topic, %error, "the old rows of a failed replacement can't be put back yet");
            }
            self.replaced.insert(copy, end);
        }
        if self.swept.elapsed() >= TRASH_LOOK {
            self.swept = Instant::now();
            for trash in (self.search)(TRASH_PREFIX) {
                let start = offset(cluster, &trash, OffsetSpec::Earliest).await?;
                if start > 0 && start == offset(cluster, &trash, OffsetSpec::Latest).await? {
                    cluster.delete_topic(&trash).await?;
                }
            }
        }
        Ok(())
    }
}

/// These topics have one partition.
async fn offset(cluster: &Cluster, topic: &str, spec: OffsetSpec) -> Result<i64, ClientError> {
    let found = cluster.offset(topic, 0, spec).await?;
    Ok(found.map_or(0, |(offset, _)| offset))
}
