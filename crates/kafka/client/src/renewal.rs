//! Empties a topic: deletes it, and creates it with the same partitions, number of replicas and settings. Its new id tells readers that it has started over.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::{ClientError, Cluster, ConfigChange, NewTopic};
use mainstem_protocol::ErrorCode;
use serde::{Deserialize, Serialize};

/// How long a node may still show the deleted topic, and how often to check.
const LAG_MAX: Duration = Duration::from_secs(5);
const LAG_CHECK: Duration = Duration::from_millis(10);

/// A renewal can be stored and repeated. It deletes only the topic that it was planned for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Renewal {
    /// The topic's name.
    pub topic: String,
    id: String,
    partitions: usize,
    replicas: Option<i16>,
    configs: BTreeMap<String, String>,
}

impl Renewal {
    /// `changed` are the settings that become different. `None` if the topic doesn't exist.
    pub async fn plan(
        cluster: &Cluster,
        topic: &str,
        changed: &[(String, String)],
    ) -> Result<Option<Self>, ClientError> {
        let Some(old) = cluster.find_topic(topic).await? else {
            return Ok(None);
        };
        if cluster.is_mirror(topic).await? {
            let (what, code) = (format!("topic {topic}"), ErrorCode::PolicyViolation);
            let cause = "it is a read-only mirror, so it can't be replaced";
            return Err(ClientError::refused(what, code, Some(cause)));
        }
        let all = cluster.topic_configs(&[topic]).await?.remove(topic);
        let own = all.into_iter().flatten().filter(|it| it.source == "topic");
        let own = own.filter_map(|it| Some((it.name, it.value?)));
        // A partition that is being moved has more.
        let replicas = old.partitions.iter().map(|it| it.replicas.len()).min();
        Ok(Some(Self {
            topic: topic.to_owned(),
            id: old.id,
            partitions: old.partitions.len(),
            replicas: replicas.and_then(|it| it.try_into().ok()),
            configs: own.chain(changed.iter().cloned()).collect(),
        }))
    }

    /// Leaves out a setting that describes the old records.
    #[must_use]
    pub fn without(mut self, setting: &str) -> Self {
        self.configs.remove(setting);
        self
    }

    /// Fails if `user` couldn't create the topic again. A setting can need more permissions than the topic itself.
    pub async fn check(&self, user: &Cluster) -> Result<(), ClientError> {
        match user.create_topic(&self.new_topic(), true).await {
            Err(error) if error.code() != Some(ErrorCode::TopicAlreadyExists) => Err(error),
            _ => Ok(()),
        }
    }

    fn new_topic(&self) -> NewTopic {
        NewTopic {
            name: self.topic.clone(),
            partitions: self.partitions.try_into().ok(),
            replication_factor: self.replicas,
            configs: self.configs.clone().into_iter().collect(),
        }
    }

    /// `user` deletes and creates the topic.
    pub async fn apply(&self, cluster: &Cluster, user: &Cluster) -> Result<(), ClientError> {
        let is_old = async || {
            let found = cluster.find_topic(&self.topic).await;
            found.map(|it| it.is_some_and(|it| it.id == self.id))
        };
        if is_old().await? {
            self.check(user).await?;
            user.delete_topic(&self.topic).await?;
        }
        let new = self.new_topic();
        let began = Instant::now();
        while is_old().await? {
            if began.elapsed() > LAG_MAX {
                let what = format!("topic {}", self.topic);
                let cause = Some("it isn't deleted yet");
                return Err(ClientError::refused(
                    what,
                    ErrorCode::TopicAlreadyExists,
                    cause,
                ));
            }
            tokio::time::sleep(LAG_CHECK).await;
        }
        if let Err(error) = user.recreate_topic(&new).await {
            if error.code() != Some(ErrorCode::TopicAlreadyExists) {
                return Err(error);
            }
            // A client of the topic has created it automatically, with the default settings.
            let changes = new.configs.into_iter();
            let changes = changes.map(|(name, value)| ConfigChange::Set(name, value));
            cluster
                .alter_topic(&self.topic, &Vec::from_iter(changes))
                .await?;
        }
        // On Apache Kafka, brokers learn about a new topic a moment after its creation is confirmed.
        while cluster.find_topic(&self.topic).await?.is_none() {
            if began.elapsed() > 2 * LAG_MAX {
                let what = format!("topic {}", self.topic);
                return Err(ClientError::refused(
                    what,
                    ErrorCode::UnknownTopicOrPartition,
                    None,
                ));
            }
            tokio::time::sleep(LAG_CHECK).await;
        }
        Ok(())
    }
}
