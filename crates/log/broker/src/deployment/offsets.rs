//! Asks other nodes for the offsets of the partitions that they lead.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use mainstem_coordinator::transaction::TopicPartition;
use mainstem_protocol::messages::ListOffsetsRequest;
use mainstem_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use tokio::task::JoinSet;

use super::Deployment;
use crate::limits::METRICS_OFFSETS_WAIT;

const VERSION: i16 = 6;
/// The replica id of a consumer, which gets the high watermark.
const CONSUMER: i32 = -1;
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;

/// From the log start offset to the high watermark.
pub(crate) type Readable = Range<i64>;

impl Deployment {
    /// Leaves out the partitions that this node leads, and those whose leader doesn't respond in time.
    pub(crate) async fn remote_offsets(
        &self,
        wanted: BTreeSet<TopicPartition>,
    ) -> BTreeMap<TopicPartition, Readable> {
        let mut by_leader = BTreeMap::<_, Vec<_>>::new();
        for partition in wanted {
            if let Some(leader) = self.elsewhere(&partition.0, partition.1) {
                by_leader.entry(leader).or_default().push(partition);
            }
        }
        let mut asked = JoinSet::new();
        for (leader, led) in by_leader {
            let deployment = self.clone();
            asked.spawn(async move {
                let list = |timestamp| list(&deployment, leader, &led, timestamp);
                tokio::join!(list(EARLIEST), list(LATEST))
            });
        }
        let mut found = BTreeMap::new();
        while let Some(listed) = asked.join_next().await {
            let (starts, ends) = listed.unwrap_or_default();
            for (partition, end) in ends {
                if let Some(start) = starts.get(&partition) {
                    found.insert(partition, *start..end);
                }
            }
        }
        found
    }
}

async fn list(
    deployment: &Deployment,
    leader: i32,
    partitions: &[TopicPartition],
    timestamp: i64,
) -> BTreeMap<TopicPartition, i64> {
    let asked = |(_, index): &TopicPartition| ListOffsetsPartition {
        partition_index: *index,
        timestamp,
        ..ListOffsetsPartition::default()
    };
    let topics = partitions.chunk_by(|a, b| a.0 == b.0);
    let topics = topics.map(|partitions| ListOffsetsTopic {
        name: partitions[0].0.clone(),
        partitions: partitions.iter().map(asked).collect(),
    });
    let request = ListOffsetsRequest {
        replica_id: CONSUMER,
        topics: topics.collect(),
        ..ListOffsetsRequest::default()
    };
    let response = deployment.call(leader, &request, VERSION, METRICS_OFFSETS_WAIT);
    let mut offsets = BTreeMap::new();
    for topic in response.await.unwrap_or_default().topics {
        for found in topic.partitions.iter().filter(|one| one.error_code == 0) {
            offsets.insert((topic.name.clone(), found.partition_index), found.offset);
        }
    }
    offsets
}
