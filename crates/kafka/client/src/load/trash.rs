//! Keeps the rows of a topic for a week after a statement has deleted them.

use mainstem_access::own_names::TRASH_PREFIX;
use mainstem_protocol::ErrorCode;
use mainstem_protocol::compress::Codec;

use super::saved::{self, SavedCopies};
pub use super::saved::{SavedCopy, originals};
use super::{TopicLoad, TopicScan};
use crate::error::RequestSubject;
use crate::{ClientError, Cluster, NewTopic, ProducerOptions};

/// A week, in segments of a day.
const RETENTION: [(&str, &str); 2] = [("retention.ms", "604800000"), ("segment.ms", "86400000")];

/// Copies the committed records of a topic to its trash. `None` if it has none.
pub async fn save(cluster: &Cluster, topic: &str) -> Result<Option<SavedCopy>, ClientError> {
    let options = ProducerOptions {
        codec: Codec::Lz4,
        ..ProducerOptions::default()
    };
    let mut load = TopicLoad::plain(cluster, topic, options);
    let copy = saved::save(&mut load, &format!("{TRASH_PREFIX}{topic}"), &RETENTION).await?;
    load.commit().await.map(|()| copy)
}

/// The copies of a topic, oldest first.
pub async fn copies(cluster: &Cluster, topic: &str) -> Result<Vec<SavedCopy>, ClientError> {
    let trash = format!("{TRASH_PREFIX}{topic}");
    match cluster.find_topic(&trash).await? {
        Some(_) => Ok(SavedCopies::find(cluster, &trash).await?.copies),
        None => Ok(Vec::new()),
    }
}

/// Brings a copy of `topic` back as the topic `to`, which must be missing or empty. A new topic gets the old settings.
pub async fn restore(
    cluster: &Cluster,
    topic: &str,
    copy: &SavedCopy,
    to: &str,
) -> Result<(), ClientError> {
    let mut configs = copy.properties.clone();
    // Otherwise rows with old timestamps would expire at once.
    configs.insert("retention.ms".to_owned(), "-1".to_owned());
    // Two topics must not feed one table of a lake.
    configs.retain(|name, _| to == topic || !name.starts_with("mainstem.table"));
    let new = NewTopic {
        name: to.to_owned(),
        partitions: Some(copy.partitions),
        replication_factor: None,
        configs: configs.into_iter().collect(),
    };
    cluster.create_topic_if_missing(&new).await?;
    if cluster.partition_count(to).await? != copy.partitions
        || TopicScan::begin(cluster, to).await?.next().await?.is_some()
    {
        let cause = "it has records, or another number of partitions";
        return Err(ClientError::refused(
            RequestSubject::topic(&to),
            ErrorCode::TopicAlreadyExists,
            Some(cause),
        ));
    }
    let mut load = TopicLoad::begin(cluster, to, ProducerOptions::default()).await?;
    let restored = async {
        saved::restore(&mut load, &format!("{TRASH_PREFIX}{topic}"), copy).await?;
        load.commit().await
    };
    if let Err(error) = restored.await {
        // The first error is the cause, and a node ends a transaction that is left.
        let _ = load.abort().await;
        return Err(error);
    }
    Ok(())
}
