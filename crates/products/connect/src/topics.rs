//! Kafka Connect's three topics: configurations, statuses and offsets. Their formats are Apache's, so connectors can move in and out.
//!
//! Each format is a pure [`Fold`]. This file creates the topics, and writes to them.

pub(crate) mod configs;
mod follower;
pub(crate) mod offsets;
pub(crate) mod secrets;
pub(crate) mod statuses;

use mainstem_client::SecretKeys;
use mainstem_client::stored::{FormatVersion, StoredValueError};
use mainstem_client::{
    ClientError, Cluster, NewRecord, NewTopic, OffsetSpec, Producer, ProducerOptions, Record,
    TransactionError, TransactionOutcome, TransactionalWriter, WriterOptions,
};
use mainstem_jobs::upgrade::{self, UpgradeBlocker};
use mainstem_protocol::Str;
use mainstem_stdx::Backoff;
use serde_json::Value as Json;
use tokio::sync::{Mutex, OnceCell};

use crate::error::RequestError;
use crate::limits::{RETRY_FIRST, RETRY_LONGEST, TOPICS_CHECK, WRITE_ATTEMPTS};
use configs::{Configs, OUR_HEADER, Owner, StoredSecrets};
pub(crate) use follower::{Folded, Follower};
use statuses::Statuses;

/// Small segments, so that compaction soon removes old offsets. Every start of a task reads them all.
const PROPERTIES: [(&str, &str); 2] = [("cleanup.policy", "compact"), ("segment.bytes", "8388608")];

/// The state that the records of a topic add up to.
pub(crate) trait Fold {
    /// True if the records may have encrypted secrets, which are opened before they are applied.
    const HAS_SECRETS: bool = false;

    fn apply(&mut self, record: &Record);
}

/// How a change stores passwords.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SecretForm {
    Encrypted,
    /// For Apache's workers.
    Text,
}

/// A record for one of the topics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) key: String,
    pub(crate) value: Option<String>,
}

impl Entry {
    fn new(key: String, value: Option<Json>) -> Self {
        Self {
            key,
            value: value.map(|value| value.to_string()),
        }
    }

    pub(crate) fn record<'a>(&'a self, topic: &'a Str) -> NewRecord<'a> {
        NewRecord::new(
            topic,
            Some(self.key.as_bytes()),
            self.value.as_deref().map(str::as_bytes),
        )
    }
}

/// Fails if a record has a newer format. The version is the value of our header, which Apache's workers ignore. Without a value, it is 1.
fn check_version(record: &Record) -> Result<(), StoredValueError> {
    let header = record.headers.iter().find(|(name, _)| name == OUR_HEADER);
    match header.and_then(|(_, value)| value.as_deref()) {
        None | Some([]) => Ok(()),
        Some(version) => FormatVersion(1).check(serde_json::from_slice(version)?),
    }
}

/// The key and the value of a record. A tombstone is null.
fn parse(record: &Record) -> Option<(&str, Json)> {
    let key = std::str::from_utf8(record.key.as_deref()?).ok()?;
    let value = record
        .value
        .as_deref()
        .map(serde_json::from_slice)
        .transpose();
    Some((key, value.ok()?.unwrap_or_default()))
}

/// A task of a connector.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TaskId {
    pub(crate) connector: String,
    pub(crate) index: usize,
}

impl TaskId {
    pub(crate) fn new(connector: &str, index: usize) -> Self {
        Self {
            connector: connector.to_owned(),
            index,
        }
    }

    fn parse(text: &str) -> Option<Self> {
        let (connector, index) = text.rsplit_once('-')?;
        Some(Self::new(connector, index.parse().ok()?))
    }
}

impl std::fmt::Display for TaskId {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "{}-{}", self.connector, self.index)
    }
}

/// The names that a group of workers uses in the cluster.
#[derive(Clone, Debug)]
pub(crate) struct Names {
    pub(crate) configs: Str,
    pub(crate) statuses: Str,
    pub(crate) offsets: Str,
    /// The group of the workers, and the transactional id that writes configurations.
    pub(crate) group: String,
}

impl Names {
    pub(crate) fn new(prefix: &str) -> Self {
        let topic = |suffix| Str::from(format!("{prefix}-{suffix}"));
        Self {
            configs: topic("configs"),
            statuses: topic("status"),
            offsets: topic("offsets"),
            group: format!("mainstem-{prefix}"),
        }
    }

    /// True for the three topics.
    pub(crate) fn contains(&self, topic: &str) -> bool {
        [&self.configs, &self.statuses, &self.offsets]
            .iter()
            .any(|name| name.as_str() == topic)
    }

    pub(crate) fn transactional_id(&self, task: &TaskId) -> Str {
        format!("{}-{task}", self.group).into()
    }

    /// The id of a task ends with its number, so none has this one.
    pub(crate) fn probe_id(&self, task: &TaskId) -> Str {
        format!("{}-probe", self.transactional_id(task)).into()
    }
}

/// The open topics.
pub(crate) struct Topics {
    pub(crate) cluster: Cluster,
    pub(crate) names: Names,
    pub(crate) configs: Follower<Configs>,
    pub(crate) statuses: Follower<Statuses>,
    producer: Producer,
    /// Keeps the requests of this worker from fencing each other.
    writing: Mutex<()>,
    observer: OnceCell<Cluster>,
}

impl Topics {
    /// Creates the topics that don't exist yet. The one for configurations is last, because workers wait for it.
    pub(crate) async fn create(cluster: &Cluster, names: &Names) -> Result<(), RequestError> {
        for name in [&names.offsets, &names.statuses, &names.configs] {
            create(cluster, name).await?;
        }
        Ok(())
    }

    /// Reads the topics. `None` before they are created.
    pub(crate) async fn open(
        cluster: &Cluster,
        names: &Names,
    ) -> Result<Option<Self>, RequestError> {
        if !exists(cluster, names, &names.configs).await? {
            return Ok(None);
        }
        let has_offsets = exists(cluster, names, &names.offsets).await?;
        let has_statuses = exists(cluster, names, &names.statuses).await?;
        let configs = Follower::open(cluster, &names.configs, Configs::default()).await?;
        if !(configs.read(Configs::are_ours) || (has_offsets && has_statuses)) {
            return Ok(None);
        }
        // Workers write their statuses again. Lost offsets would repeat records, so tasks report them and the user decides.
        if !has_statuses {
            create(cluster, &names.statuses).await?;
        }
        Ok(Some(Self {
            cluster: cluster.clone(),
            names: names.clone(),
            configs,
            statuses: Follower::open(cluster, &names.statuses, Statuses::default()).await?,
            producer: Producer::new(cluster, ProducerOptions::default()),
            writing: Mutex::default(),
            observer: OnceCell::new(),
        }))
    }

    /// The cluster for fetches that only measure lag. A node doesn't count this client id as a reader.
    pub(crate) async fn observer(&self) -> Result<&Cluster, ClientError> {
        let connect = || self.cluster.connect_as("mainstem-monitor");
        self.observer.get_or_try_init(connect).await
    }

    pub(crate) async fn is_following(&self) -> Result<bool, RequestError> {
        Ok(self.configs.is_following().await? && self.statuses.is_following().await?)
    }

    /// Waits until the topics must be opened again. An outage of the cluster is no reason.
    pub(crate) async fn lost(&self) {
        while self.is_following().await.unwrap_or(true) {
            tokio::time::sleep(TOPICS_CHECK).await;
        }
    }

    /// Decides on the newest configurations and writes the result in one transaction. If another worker gets in between, it decides again.
    pub(crate) async fn change(
        &self,
        decide: impl FnMut(&Configs) -> Result<Vec<Entry>, RequestError>,
    ) -> Result<(), RequestError> {
        self.change_as(SecretForm::Encrypted, decide).await
    }

    pub(crate) async fn change_as(
        &self,
        form: SecretForm,
        mut decide: impl FnMut(&Configs) -> Result<Vec<Entry>, RequestError>,
    ) -> Result<(), RequestError> {
        let _turn = self.writing.lock().await;
        let mut backoff = Backoff::new(RETRY_FIRST, RETRY_LONGEST);
        for _ in 0..WRITE_ATTEMPTS {
            match self.try_change(form, &mut decide).await {
                Err(RequestError::Write(TransactionError::Fenced { .. })) => {}
                done => return done,
            }
            // Two workers with equal pauses would fence each other again.
            let clock = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
            tokio::time::sleep(backoff.next(clock.subsec_nanos().into())).await;
        }
        Err(RequestError::Conflict)
    }

    /// The keys for new records. They are empty while a node or a worker of release 0.5 would take a mask for the password.
    pub(crate) async fn sealing_keys(&self) -> Result<SecretKeys, RequestError> {
        if !self
            .configs
            .read(|configs| configs.all().any(|it| it.1.secrets != StoredSecrets::Plain))
        {
            match upgrade::check(&self.cluster).await {
                // The creation of the topics makes all workers join.
                Ok(()) | Err(UpgradeBlocker::ChangingTeam) => {}
                Err(UpgradeBlocker::Request(error)) => return Err(error.into()),
                Err(UpgradeBlocker::OldNode(_) | UpgradeBlocker::OldWorkers { .. }) => {
                    return Ok(SecretKeys::default());
                }
            }
        }
        Ok(self.cluster.sealing_keys().await?)
    }

    async fn try_change(
        &self,
        form: SecretForm,
        decide: impl FnOnce(&Configs) -> Result<Vec<Entry>, RequestError>,
    ) -> Result<(), RequestError> {
        let mut writer = self.claim(&self.names.group).await?;
        self.configs.reach(OffsetSpec::Latest).await?;
        if self.configs.read(|configs| configs.owner == Owner::Apache) {
            self.check_abandoned().await?;
        }
        let mut entries = self.configs.read(decide)?;
        for entry in &mut entries {
            self.configs.read(|configs| configs.check_change(entry))?;
            self.configs.read(|configs| configs.demand_tls(entry));
        }
        if form == SecretForm::Encrypted && entries.iter().any(Entry::has_secrets) {
            let keys = Box::pin(self.sealing_keys()).await?;
            entries.iter_mut().for_each(|it| it.seal(&keys));
        }
        for entry in entries {
            let record = NewRecord {
                headers: &[(OUR_HEADER, None)],
                ..entry.record(&self.names.configs)
            };
            drop(writer.append(record).await?); // the commit reports what isn't stored
        }
        commit(&mut writer).await?;
        self.configs.reach(OffsetSpec::Latest).await
    }

    /// Fails while workers of Apache Kafka Connect may use the topics. Otherwise both would run each connector.
    async fn check_abandoned(&self) -> Result<(), RequestError> {
        let mut groups = self.cluster.groups().await?.into_iter();
        match groups.find(|group| group.protocol_type == "connect" && group.state != "Empty") {
            Some(found) => Err(RequestError::Foreign {
                topic: self.names.configs.to_string(),
                group: found.group,
            }),
            None => Ok(()),
        }
    }

    pub(crate) async fn claim(
        &self,
        transactional_id: &str,
    ) -> Result<TransactionalWriter, RequestError> {
        Ok(
            TransactionalWriter::claim(&self.cluster, transactional_id, WriterOptions::default())
                .await?,
        )
    }

    /// Ends the transactions of a connector's tasks, and keeps them from committing any more.
    pub(crate) async fn fence(&self, connector: &str, tasks: usize) -> Result<(), RequestError> {
        for index in 0..tasks {
            self.claim(&self.names.transactional_id(&TaskId::new(connector, index)))
                .await?;
        }
        Ok(())
    }

    /// Writes statuses, and returns once this worker has read them back.
    pub(crate) async fn report(&self, entries: &[Entry]) -> Result<(), RequestError> {
        if entries.is_empty() {
            return Ok(());
        }
        let mut deliveries = Vec::new();
        for entry in entries {
            deliveries.push(
                self.producer
                    .send(entry.record(&self.names.statuses))
                    .await?,
            );
        }
        for delivery in deliveries {
            delivery.await?;
        }
        self.statuses.reach(OffsetSpec::Latest).await
    }
}

async fn create(cluster: &Cluster, name: &Str) -> Result<(), RequestError> {
    let topic = NewTopic::with_one_partition(name, PROPERTIES);
    cluster.create_topic_if_missing(&topic).await?;
    // Brokers of Apache Kafka learn of a new topic a moment later.
    cluster.partition_count(name).await?;
    Ok(())
}

/// Fails if one of the topics exists, but could lose records or their order.
async fn exists(cluster: &Cluster, names: &Names, name: &Str) -> Result<bool, RequestError> {
    let Some(topic) = cluster.find_topic(name).await? else {
        return Ok(false);
    };
    let mut properties = cluster.topic_config(name).await?.into_iter();
    let needs =
        if !properties.any(|(name, value, _)| name == "cleanup.policy" && value == "compact") {
            "cleanup.policy=compact"
        } else if *name == names.configs && topic.partitions.len() != 1 {
            "a single partition"
        } else {
            return Ok(true);
        };
    Err(RequestError::Unsuitable {
        topic: topic.name,
        needs,
    })
}

pub(crate) async fn commit(writer: &mut TransactionalWriter) -> Result<(), RequestError> {
    match writer.commit().await {
        TransactionOutcome::Committed => Ok(()),
        TransactionOutcome::Aborted(error) => Err(error.into()),
        TransactionOutcome::Unknown(error) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests;
