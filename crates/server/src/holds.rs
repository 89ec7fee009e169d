//! Tells the node which records the products still need. See `docs/adr/0081-retention-holds.md`.

use std::collections::BTreeMap;
use std::io;

use mainstem_broker::{HoldSource, HoldsReply, RetentionHold};
use mainstem_client::{Cluster, ClusterOptions};
use mainstem_connect::ConnectorNeeds;
use mainstem_jobs::worker::Lost;
use mainstem_jobs::{ServicePriority, ServiceThread};
use mainstem_sql::SqlNeeds;
use tokio::sync::mpsc;

use crate::limits::HOLD_REQUESTS_MAX;

#[derive(Debug)]
pub(crate) struct HoldRequests(mpsc::Sender<HoldsReply>);

/// Responds to the requests, once the node runs.
pub(crate) struct HoldService {
    requests: mpsc::Receiver<HoldsReply>,
    /// That of Connect's topics.
    topic_prefix: String,
}

pub(crate) fn channel(topic_prefix: &str) -> (HoldRequests, HoldService) {
    let (sender, requests) = mpsc::channel(HOLD_REQUESTS_MAX);
    let topic_prefix = topic_prefix.to_owned();
    (
        HoldRequests(sender),
        HoldService {
            requests,
            topic_prefix,
        },
    )
}

impl HoldSource for HoldRequests {
    fn request(&self, reply: HoldsReply) {
        // With a full queue, the node asks again at its next check.
        let _ = self.0.try_send(reply);
    }
}

impl HoldService {
    pub(crate) fn start(self, cluster: ClusterOptions) -> io::Result<ServiceThread> {
        ServiceThread::spawn("holds", ServicePriority::Normal, async move |stop| {
            tokio::select! {
                () = Box::pin(self.serve(cluster)) => Ok(()),
                _ = stop => Ok(()),
            }
        })
    }

    async fn serve(mut self, options: ClusterOptions) {
        let (mut replies, mut readers) = (Vec::new(), None);
        while self
            .requests
            .recv_many(&mut replies, HOLD_REQUESTS_MAX)
            .await
            > 0
        {
            match self.find(&options, &mut readers).await {
                Ok(holds) => replies.drain(..).for_each(|reply| reply(holds.clone())),
                Err(error) => {
                    replies.clear();
                    tracing::warn!(%error, "the default retention deletes nothing for now, because the needs of tables and jobs can't be read");
                }
            }
        }
    }

    async fn find(
        &self,
        options: &ClusterOptions,
        readers: &mut Option<(Cluster, SqlNeeds, ConnectorNeeds)>,
    ) -> Result<Vec<RetentionHold>, Lost> {
        let (cluster, sql, connectors) = match readers {
            Some(readers) => readers,
            None => {
                let cluster = Cluster::connect(options.clone()).await?;
                let sql = SqlNeeds::new(&cluster);
                readers.insert((cluster, sql, ConnectorNeeds::new(&self.topic_prefix)))
            }
        };
        let mut needs = sql.read().await?;
        needs.extend(connectors.read(cluster).await?);
        let mut holds = Vec::new();
        for need in needs {
            let mut positions = BTreeMap::<_, BTreeMap<i32, i64>>::new();
            if let Some(group) = &need.group {
                for ((topic, index), offset) in cluster.committed(group).await? {
                    positions.entry(topic).or_default().insert(index, offset);
                }
            }
            holds.extend(need.topics.iter().map(|topic| RetentionHold {
                topic: topic.into(),
                job: need.job.as_ref().map(Into::into),
                offsets: positions.get(topic.as_str()).cloned().unwrap_or_default(),
            }));
        }
        Ok(holds)
    }
}
