//! Topics of jobs: inputs that must exist, and outputs that jobs create.

use std::time::{Duration, Instant};

use mainstem_client::{ClientError, Cluster, NewTopic, TopicDetail};
use mainstem_protocol::{ErrorCode, Str};
use mainstem_rows::schema::TopicSchema;

/// The largest request that a node accepts by default. Joined rows and dead letters can be larger than the records that they come from.
pub const RECORD_BYTES_MAX: &str = "104857600";

/// How long to wait for a topic after its creation, and how often to check.
const CREATION_MAX: Duration = Duration::from_secs(2);
const CREATION_CHECK: Duration = Duration::from_millis(50);

/// The `cleanup.policy` for a result. A table's rows must never expire.
pub fn policy(rows: &TopicSchema) -> &'static str {
    if rows.is_table() { "compact" } else { "delete" }
}

/// Creates a topic unless it exists. Jobs don't rely on automatic creation, because the topic would get the wrong configuration.
pub async fn create_topic(
    cluster: &Cluster,
    name: &str,
    configs: &[(&str, &str)],
) -> Result<(), ClientError> {
    let size = ("max.message.bytes", RECORD_BYTES_MAX);
    let topic = NewTopic::with_one_partition(name, configs.iter().copied().chain([size]));
    cluster.create_topic_if_missing(&topic).await.map(drop)
}

/// Finds an existing topic. On Apache Kafka, brokers learn about a new topic a moment after its creation is confirmed.
pub async fn find(cluster: &Cluster, name: &str) -> Result<TopicDetail, ClientError> {
    let deadline = Instant::now() + CREATION_MAX;
    loop {
        if let Some(found) = cluster.find_topic(name).await? {
            return Ok(found);
        }
        if Instant::now() > deadline {
            let what = format!("topic {name}");
            let code = ErrorCode::UnknownTopicOrPartition;
            return Err(ClientError::refused(what, code, None));
        }
        tokio::time::sleep(CREATION_CHECK).await;
    }
}

/// The partitions of a topic. Empty if it doesn't exist.
pub async fn places(cluster: &Cluster, topic: &str) -> Result<Vec<(Str, i32)>, ClientError> {
    let found = cluster.find_topic(topic).await?.into_iter();
    let partitions = found.flat_map(|found| found.partitions);
    let places = partitions.map(|partition| (Str::from(topic), partition.index));
    Ok(places.collect())
}
