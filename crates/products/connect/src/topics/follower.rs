//! Keeps the fold of a topic up to date. Unlike a `LogTable`, it sees the order of the records, and reads any number of partitions.

use std::collections::BTreeMap;

use mainstem_client::{
    Cluster, Consumer, ConsumerOptions, Isolation, OffsetSpec, Record, SecretKeys, StartOffset,
};
use mainstem_jobs::TopicPartition;
use mainstem_protocol::Str;
use tokio::sync::watch;

use super::{Fold, secrets};
use crate::error::RequestError;
use crate::limits::{FOLLOW_WAIT, REQUEST_TIME, RETRY_FIRST};

/// A fold, and the positions up to which it is complete.
pub(crate) struct Folded<F> {
    fold: F,
    positions: BTreeMap<TopicPartition, i64>,
}

impl<F> Folded<F> {
    pub(crate) fn fold(&self) -> &F {
        &self.fold
    }
}

/// The fold of a topic. Its reader ends when this is dropped.
pub(crate) struct Follower<F> {
    cluster: Cluster,
    topic: Str,
    topic_id: String,
    places: Vec<TopicPartition>,
    folded: watch::Receiver<Folded<F>>,
}

impl<F: Fold + Send + Sync + 'static> Follower<F> {
    /// Reads what is committed now.
    pub(crate) async fn open(
        cluster: &Cluster,
        topic: &Str,
        fold: F,
    ) -> Result<Self, RequestError> {
        let found = cluster.find_topic(topic).await?;
        let found = found.ok_or_else(|| RequestError::Interrupted(topic.to_string()))?;
        let partitions = found.partitions.iter().map(|partition| partition.index);
        let places: Vec<TopicPartition> = partitions.map(|index| (topic.clone(), index)).collect();
        let options = ConsumerOptions {
            isolation: Isolation::ReadCommitted,
            max_wait: FOLLOW_WAIT,
            checks_epochs: true,
            ..ConsumerOptions::default()
        };
        let mut consumer = Consumer::new(cluster, options);
        consumer.assign_all(&places, StartOffset::Earliest).await?;
        let (sender, folded) = watch::channel(Folded {
            fold,
            positions: consumer.positions().clone(),
        });
        tokio::spawn(follow(cluster.clone(), consumer, sender));
        let follower = Self {
            cluster: cluster.clone(),
            topic: topic.clone(),
            topic_id: found.id,
            places,
            folded,
        };
        follower.reach(OffsetSpec::LastStable).await?;
        Ok(follower)
    }

    pub(crate) fn read<T>(&self, look: impl FnOnce(&F) -> T) -> T {
        look(&self.folded.borrow().fold)
    }

    /// False after an error that won't pass, and if the topic was deleted or replaced. The reader itself would wait for it forever.
    pub(crate) async fn is_following(&self) -> Result<bool, RequestError> {
        let found = self.cluster.find_topic(&self.topic).await?;
        Ok(self.folded.has_changed().is_ok()
            && found.is_some_and(|topic| topic.id == self.topic_id))
    }

    pub(crate) fn changes(&self) -> watch::Receiver<Folded<F>> {
        self.folded.clone()
    }

    /// Waits until the fold is complete up to an end of the topic.
    pub(crate) async fn reach(&self, end: OffsetSpec) -> Result<(), RequestError> {
        let ends = self.cluster.offsets(&self.places, end).await?;
        self.wait(|folded| {
            ends.iter()
                .all(|(place, end)| folded.positions.get(place) >= Some(end))
        })
        .await
    }

    pub(crate) async fn wait_for(&self, is_true: impl Fn(&F) -> bool) -> Result<(), RequestError> {
        self.wait(|folded| is_true(&folded.fold)).await
    }

    async fn wait(&self, is_true: impl Fn(&Folded<F>) -> bool) -> Result<(), RequestError> {
        let mut changes = self.changes();
        let reached = tokio::time::timeout(REQUEST_TIME, changes.wait_for(is_true)).await?;
        reached
            .map(drop)
            .map_err(|_| RequestError::Interrupted(self.topic.to_string()))
    }
}

/// Asks the cluster for its keys only if the known ones don't fit. If it lacks the right one too, the record stays encrypted.
async fn unseal(cluster: &Cluster, record: &mut Record, keys: &mut SecretKeys) {
    while !secrets::unseal(record, keys) {
        match cluster.secret_keys(SecretKeys::default()).await {
            Ok(found) if keys.merge(&found) => {}
            Err(error) if !error.is_denied() => {
                tracing::warn!(%error, "the connectors wait for the key of their passwords");
                tokio::time::sleep(FOLLOW_WAIT).await;
            }
            _ => return,
        }
    }
}

async fn follow<F: Fold>(
    cluster: Cluster,
    mut consumer: Consumer,
    folded: watch::Sender<Folded<F>>,
) {
    let mut keys = SecretKeys::default();
    loop {
        let poll = async {
            let mut polled = consumer.poll(FOLLOW_WAIT).await;
            for record in polled.iter_mut().flatten().filter(|_| F::HAS_SECRETS) {
                unseal(&cluster, record, &mut keys).await;
            }
            polled
        };
        let polled = tokio::select! {
            polled = poll => polled,
            () = folded.closed() => return,
        };
        match polled {
            Ok(records) => folded.send_modify(|folded| {
                records.iter().for_each(|record| folded.fold.apply(record));
                folded.positions.clone_from(consumer.positions());
            }),
            Err(error) if error.is_retriable() => tokio::time::sleep(RETRY_FIRST).await,
            Err(error) => {
                return tracing::warn!(%error, "the state of the connectors must be read again");
            }
        }
    }
}
