//! Empties a topic: deletes it, and creates it with the same partitions, number of replicas and settings. Its new id tells readers that it has started over.
//!
//! Mainstem does both in one change. Other brokers need two requests, and a client of the topic can create it in between.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::admin::is_new;
use crate::error::RequestSubject;
use crate::{ClientError, Cluster, ConfigChange, NewTopic};
use mainstem_protocol::ErrorCode;
use serde::{Deserialize, Serialize};

/// How long a node may take to show a deletion or a creation, and how often to check.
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
            let (what, code) = (RequestSubject::topic(&topic), ErrorCode::PolicyViolation);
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
        is_new(user.create_topic(&self.new_topic(), true).await).map(drop)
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
        let (new, mut is_created) = (self.new_topic(), false);
        if self.find(cluster).await?.as_ref() == Some(&self.id) {
            is_created = is_new(user.recreate_topic(&new, Some(&self.id)).await)?;
            // The topic may also exist because an interrupted attempt or another client has replaced it.
            if !is_created && self.find(cluster).await?.as_ref() == Some(&self.id) {
                self.check(user).await?;
                user.delete_topic(&self.topic).await?;
            }
        }
        self.wait(cluster, |id| id != Some(&self.id)).await?;
        if !is_created && !is_new(user.recreate_topic(&new, None).await)? {
            self.configure(cluster).await?;
        }
        // On Apache Kafka, brokers learn about a new topic a moment after its creation is confirmed.
        self.wait(cluster, |id| id.is_some()).await
    }

    /// Corrects a topic that a client has created automatically, with the defaults.
    async fn configure(&self, cluster: &Cluster) -> Result<(), ClientError> {
        let changes = self.configs.clone().into_iter();
        let changes = Vec::from_iter(changes.map(|(name, value)| ConfigChange::Set(name, value)));
        cluster.alter_topic(&self.topic, &changes).await?;
        let wanted = i32::try_from(self.partitions).unwrap_or(i32::MAX);
        if cluster.partition_count(&self.topic).await? < wanted {
            cluster.add_partitions(&self.topic, wanted).await?;
        }
        Ok(())
    }

    async fn find(&self, cluster: &Cluster) -> Result<Option<String>, ClientError> {
        Ok(cluster.find_topic(&self.topic).await?.map(|it| it.id))
    }

    /// Waits until the id under the topic's name is as expected.
    async fn wait(
        &self,
        cluster: &Cluster,
        is_expected: impl Fn(Option<&String>) -> bool,
    ) -> Result<(), ClientError> {
        let began = Instant::now();
        loop {
            let id = self.find(cluster).await?;
            if is_expected(id.as_ref()) {
                return Ok(());
            }
            if began.elapsed() > LAG_MAX {
                let (code, cause) = match id {
                    Some(_) => (ErrorCode::TopicAlreadyExists, Some("it isn't deleted yet")),
                    None => (ErrorCode::UnknownTopicOrPartition, None),
                };
                let what = RequestSubject::topic(&self.topic);
                return Err(ClientError::refused(what, code, cause));
            }
            tokio::time::sleep(LAG_CHECK).await;
        }
    }
}
