//! Ends the transactions of loads whose clients have died, because an open transaction holds up the readers of its topic.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use mainstem_access::own_names::loaded_by;

use crate::{ClientError, Cluster, TransactionFilter};

/// A load that writes nothing for this long counts as dead. It is well above the time of a failover.
const STALL: Duration = Duration::from_secs(20);

/// The open loads at the last look.
#[derive(Debug, Default)]
pub struct StalledLoads {
    /// For each transactional id: the epoch and the last sequence in each partition, and since when they are the same.
    seen: BTreeMap<String, (Vec<(i32, i32)>, Instant)>,
}

impl StalledLoads {
    /// Aborts the loads that haven't written since earlier looks. Returns their transactional ids.
    pub async fn end(&mut self, cluster: &Cluster) -> Result<Vec<String>, ClientError> {
        let filter = TransactionFilter {
            states: vec!["Ongoing".to_owned()],
            ..TransactionFilter::default()
        };
        let (mut before, mut ended) = (std::mem::take(&mut self.seen), Vec::new());
        for open in cluster
            .transactions(&filter)
            .await?
            .into_iter()
            .filter(|it| loaded_by(&it.id).is_some())
        {
            let mut places = Vec::new();
            for (topic, index) in cluster
                .describe_transaction(&open.id)
                .await?
                .into_iter()
                .flat_map(|it| it.partitions)
            {
                places.extend(
                    cluster
                        .find_topic(&topic)
                        .await?
                        .map(|_| (topic.into(), index)),
                );
            }
            let producers = cluster.producers(&places).await?.into_values().flatten();
            let progress = Vec::from_iter(
                producers
                    .filter(|it| it.id == open.producer_id)
                    .map(|it| (it.epoch, it.last_sequence)),
            );
            let since = before
                .remove(&open.id)
                .filter(|it| it.0 == progress)
                .map_or_else(Instant::now, |it| it.1);
            if since.elapsed() < STALL {
                self.seen.insert(open.id, (progress, since));
            } else {
                cluster.fence_producer(&open.id).await?;
                ended.push(open.id);
            }
        }
        Ok(ended)
    }
}
