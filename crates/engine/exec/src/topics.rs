//! Topics of jobs: inputs that must exist, and outputs that jobs create.

use std::time::{Duration, Instant};

use mainstem_client::{ClientError, Cluster, NewTopic, OffsetSpec, RequestSubject, TopicDetail};
use mainstem_protocol::{ErrorCode, Str};
use mainstem_rows::schema::TopicSchema;

/// The largest request that a node accepts by default. Joined rows and dead letters can be larger than the records that they come from.
pub const RECORD_BYTES_MAX: &str = "104857600";

/// How long to wait for a topic after its creation, and how often to check.
const CREATION_MAX: Duration = Duration::from_secs(2);
const CREATION_CHECK: Duration = Duration::from_millis(50);
const VISIBLE_CHECK: Duration = Duration::from_millis(10);

/// A table's rows must never expire. Its old versions go soon, because a query reads them too.
///
/// They stay for a while, because a running query needs the versions that were the newest when it began.
pub const OF_TABLE: [(&str, &str); 3] = [
    ("cleanup.policy", "compact"),
    ("segment.ms", "600000"),
    ("min.compaction.lag.ms", "600000"),
];

/// The name of the header in [`own_headers`].
pub const SQL_HEADER: &[u8] = b"mainstem.sql";

/// The settings of the topic for a result.
pub fn settings(rows: &TopicSchema) -> &'static [(&'static str, &'static str)] {
    match rows.is_table() {
        true => &OF_TABLE,
        false => &[("cleanup.policy", "delete")],
    }
}

/// The headers of the records that a statement writes. `DROP TABLE` empties a topic in which every record has them.
pub fn own_headers(rows: &TopicSchema) -> mainstem_client::HeaderSlices<'static> {
    const OWN: mainstem_client::HeaderSlices<'static> = &[(SQL_HEADER, None)];
    &OWN[..usize::from(rows.is_table())]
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
            let what = RequestSubject::topic(&name);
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

/// Waits until queries see everything that a topic has now. A transaction is committed a moment before that.
pub async fn wait_until_visible(cluster: &Cluster, topic: &str) -> Result<(), ClientError> {
    let places = places(cluster, topic).await?;
    let ends = cluster.offsets(&places, OffsetSpec::Latest).await?;
    loop {
        let visible = cluster.offsets(&places, OffsetSpec::LastStable).await?;
        if ends
            .iter()
            .all(|(place, end)| visible.get(place) >= Some(end))
        {
            return Ok(());
        }
        tokio::time::sleep(VISIBLE_CHECK).await;
    }
}

/// Fails unless the topic with this name still has this id. Otherwise a reader would wait forever, or mix two topics.
pub async fn check_id(cluster: &Cluster, topic: &str, id: &str) -> Result<(), ClientError> {
    match cluster
        .find_topic(topic)
        .await?
        .is_some_and(|it| it.id == id)
    {
        true => Ok(()),
        false => Err(replaced(topic)),
    }
}

pub(crate) fn replaced(topic: &str) -> ClientError {
    ClientError::refused(
        RequestSubject::topic(&topic),
        ErrorCode::UnknownTopicId,
        Some("it was deleted or replaced while it was read; run the statement again"),
    )
}
