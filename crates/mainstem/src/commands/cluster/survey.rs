//! What the commands know about a cluster's replicas, and why a node can't stop.

use std::collections::BTreeMap;

use mainstem_client::{ClientError, Cluster, ClusterDetail, PartitionDetail, TopicDetail};

use crate::commands::topic::MIN_ISR;
use crate::failure::Failure;
use crate::output::counted;

pub(super) struct Survey {
    pub(super) cluster: ClusterDetail,
    /// Those that the user may see, without the replicas that a move is still copying.
    pub(super) topics: Vec<TopicDetail>,
    /// It lacks the topics whose configuration the user may not see.
    pub(super) min_isr: BTreeMap<String, String>,
}

impl Survey {
    pub(super) async fn take(client: &Cluster) -> Result<Self, ClientError> {
        let cluster = client.describe_with_quorum(None).await?;
        let (mut topics, mut min_isr) = (Vec::new(), BTreeMap::new());
        if !cluster.is_lone() {
            topics = client.topics().await?;
            client.hide_new_replicas(&mut topics).await;
        }
        for some in topics.chunks(crate::limits::CONFIGS_PER_REQUEST) {
            let names = Vec::from_iter(some.iter().map(|topic| topic.name.as_str()));
            for (topic, entries) in client.topic_configs(&names).await? {
                let entry = entries.into_iter().find(|entry| entry.name == MIN_ISR);
                min_isr.extend(entry.and_then(|it| Some((topic, it.value?))));
            }
        }
        Ok(Self {
            cluster,
            topics,
            min_isr,
        })
    }

    /// What a stop of this node would break. Empty if it may stop.
    pub(super) fn obstacles(&self, id: i32) -> Vec<String> {
        let topics = self.topics.iter().filter_map(|topic| {
            let min_isr = self
                .min_isr
                .get(&topic.name)
                .and_then(|it| it.trim().parse().ok());
            let harms = topic
                .partitions
                .iter()
                .filter_map(|it| harm(it, min_isr, id));
            let (count, what) = (harms.clone().count(), harms.min()?);
            let count = counted(count.try_into().unwrap_or(i64::MAX), "partition");
            Some(format!("{count} of topic {} {what}", topic.name))
        });
        let quorum = self.quorum_obstacle(id).map(str::to_owned);
        quorum.into_iter().chain(topics).collect()
    }

    fn quorum_obstacle(&self, id: i32) -> Option<&'static str> {
        let quorum = match &self.cluster.quorum {
            _ if self.cluster.is_lone() => return Some("it is the only node"),
            None => {
                return Some(
                    "the state of the quorum is unknown; it needs DESCRIBE on the cluster",
                );
            }
            Some(quorum) if quorum.leader.is_none() => return Some("the quorum has no leader"),
            Some(quorum) => quorum,
        };
        let is_down =
            |voter: i32| voter == id || self.cluster.fenced.iter().any(|it| it.id == voter);
        let left = quorum
            .voters
            .iter()
            .filter(|voter| !is_down(**voter))
            .count();
        (left * 2 <= quorum.voters.len()).then_some("the quorum would lose its majority")
    }
}

fn harm(partition: &PartitionDetail, min_isr: Option<usize>, id: i32) -> Option<&'static str> {
    let left = partition
        .isr
        .contains(&id)
        .then(|| partition.isr.len() - 1)?;
    match min_isr.map(|min| min.min(partition.replicas.len())) {
        _ if left == 0 => Some("would go offline"),
        Some(min) => (left < min).then_some("would refuse acks=all"),
        None => Some("may need it; you may not see that topic's configuration"),
    }
}

/// The error for an id that the cluster doesn't have.
pub(super) fn check_node(cluster: &ClusterDetail, id: i32) -> Result<(), Failure> {
    let ids = Vec::from_iter(
        cluster
            .all_nodes()
            .iter()
            .map(|(node, _)| node.id.to_string()),
    );
    let unknown = || {
        Failure::with_hint(
            format!("the cluster has no node {id}"),
            format!("its nodes are {}", ids.join(", ")),
        )
    };
    ids.contains(&id.to_string())
        .then_some(())
        .ok_or_else(unknown)
}
