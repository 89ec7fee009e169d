//! Administration of topics: create, list, describe, alter, delete.
//!
//! Changes go to the controller, and are repeated if it moves. If a broker rejects one, the error has the broker's message.

pub(crate) mod acl_admin;
pub(crate) mod acl_settings;
pub(crate) mod cluster_admin;
pub(crate) mod log_dirs;
pub(crate) mod mirroring;
pub(crate) mod moves;
pub(crate) mod offsets;
pub(crate) mod origin;
pub(crate) mod quota_admin;
pub(crate) mod recovery;
pub(crate) mod renewal;
mod secret_keys;
pub(crate) mod stop_check;
pub(crate) mod user_admin;

use futures::future::BoxFuture;
use mainstem_access::own_names;
use mainstem_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use mainstem_protocol::messages::describe_configs_request::DescribeConfigsResource;
use mainstem_protocol::messages::metadata_response::MetadataResponseTopic;
use mainstem_protocol::messages::{
    CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest, DescribeConfigsRequest,
    DescribeConfigsResponse, create_partitions_request,
};
use mainstem_protocol::{ErrorCode, Str};

use crate::cluster::retry;
use crate::error::RequestSubject;
use crate::{ClientError, Cluster};

/// Kind of a topic in configuration requests.
pub(crate) const TOPIC: i8 = 2;

/// A topic to create.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewTopic {
    /// Its name.
    pub name: String,
    /// Partitions; the cluster's default when `None`.
    pub partitions: Option<i32>,
    /// Replicas; the cluster's default when `None`.
    pub replication_factor: Option<i16>,
    /// Configuration.
    pub configs: Vec<(String, String)>,
}

/// A change of one configuration value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConfigChange {
    /// Set.
    Set(String, String),
    /// Back to the default.
    Delete(String),
    /// Add an entry to a list.
    Append(String, String),
    /// Take an entry out of a list.
    Subtract(String, String),
}

/// A partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionDetail {
    /// Its number.
    pub index: i32,
    /// Who leads.
    pub leader: i32,
    /// -1 if the broker doesn't tell it.
    pub leader_epoch: i32,
    /// Who holds it.
    pub replicas: Vec<i32>,
    /// Who is in sync.
    pub isr: Vec<i32>,
}

/// A topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicDetail {
    /// Its name.
    pub name: String,
    /// Its id.
    pub id: String,
    /// True for the cluster's own.
    pub is_internal: bool,
    /// Its partitions.
    pub partitions: Vec<PartitionDetail>,
}

impl TopicDetail {
    /// True if lists show it only on request. Kafka's flag doesn't cover the topics of SQL, Connect and the registry.
    pub fn counts_as_internal(&self) -> bool {
        self.is_internal || Self::is_internal_name(&self.name)
    }

    /// The same for a topic that may not exist.
    pub fn is_internal_name(name: &str) -> bool {
        name.starts_with('_') || own_names::purpose(name).is_some()
    }
}

/// The result of a creation, with false if the topic exists.
pub(crate) fn is_new(created: Result<(), ClientError>) -> Result<bool, ClientError> {
    match created {
        Err(error) if error.code() == Some(ErrorCode::TopicAlreadyExists) => Ok(false),
        created => created.map(|()| true),
    }
}

pub(crate) fn check(
    what: impl Into<RequestSubject>,
    code: i16,
    message: Option<&Str>,
) -> Result<(), ClientError> {
    match ErrorCode::from_code(code) {
        ErrorCode::None => Ok(()),
        code => Err(ClientError::refused(what, code, message.map(Str::as_str))),
    }
}

impl TopicDetail {
    /// How often it has got more partitions. See [`crate::Record::growths`].
    pub fn growths(&self) -> u16 {
        let epochs = self.partitions.iter().map(|it| it.leader_epoch);
        epochs.max().map_or(0, mainstem_protocol::batch::growths_of)
    }
}

fn detail(topic: MetadataResponseTopic) -> TopicDetail {
    let partitions = topic.partitions.into_iter();
    TopicDetail {
        name: topic.name.map(String::from).unwrap_or_default(),
        id: topic.topic_id.to_string(),
        is_internal: topic.is_internal,
        partitions: partitions
            .map(|partition| PartitionDetail {
                index: partition.partition_index,
                leader: partition.leader_id,
                leader_epoch: partition.leader_epoch,
                replicas: partition.replica_nodes,
                isr: partition.isr_nodes,
            })
            .collect(),
    }
}

impl NewTopic {
    /// A topic with one partition and the cluster's replication factor.
    pub fn with_one_partition<'a>(
        name: &str,
        configs: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Self {
        let owned = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
        Self {
            name: name.to_owned(),
            partitions: Some(1),
            replication_factor: None,
            configs: configs.into_iter().map(owned).collect(),
        }
    }
}

impl Cluster {
    /// Makes a topic.
    pub fn create_topic<'a>(
        &'a self,
        topic: &'a NewTopic,
        validate_only: bool,
    ) -> BoxFuture<'a, Result<(), ClientError>> {
        self.create_in_place_of(None, topic, validate_only)
    }

    fn create_in_place_of<'a>(
        &'a self,
        replaced_id: Option<&'a str>,
        topic: &'a NewTopic,
        validate_only: bool,
    ) -> BoxFuture<'a, Result<(), ClientError>> {
        Box::pin(async move {
            let replaces = replaced_id.map(|id| CreatableTopicConfig {
                name: Str::from(&format!("{}{id}", own_names::REPLACES_PROPERTY)),
                value: None,
            });
            let configs = topic
                .configs
                .iter()
                .map(|(name, value)| CreatableTopicConfig {
                    name: Str::from(name),
                    value: Some(Str::from(value)),
                });
            let wanted = CreatableTopic {
                name: Str::from(&topic.name),
                num_partitions: topic.partitions.unwrap_or(-1),
                replication_factor: topic.replication_factor.unwrap_or(-1),
                configs: configs.chain(replaces).collect(),
                ..CreatableTopic::default()
            };
            let request = CreateTopicsRequest {
                topics: vec![wanted],
                timeout_ms: 30_000,
                validate_only,
            };
            let asked = self.ask_controller(request, |response| {
                response.topics.first().map_or(0, |one| one.error_code)
            });
            let (response, is_repeated) = asked.await?;
            let what = RequestSubject::topic(&topic.name);
            let exists = ErrorCode::TopicAlreadyExists;
            match response.topics.first() {
                Some(result) if is_repeated && result.error_code == exists.code() => {
                    let message = "it exists; an attempt that was interrupted may have created it";
                    Err(ClientError::refused(what, exists, Some(message)))
                }
                Some(result) => check(&what, result.error_code, result.error_message.as_ref()),
                None => Ok(()),
            }
        })
    }

    /// Creates a topic in the shape of a former one. If the cluster now has too few nodes for its replicas, it gets the default number.
    /// With `replaced_id`, Mainstem deletes that topic in the same change. Other brokers respond that the topic exists.
    pub async fn recreate_topic(
        &self,
        topic: &NewTopic,
        replaced_id: Option<&str>,
    ) -> Result<(), ClientError> {
        let created = match self.create_in_place_of(replaced_id, topic, false).await {
            Err(error) if error.code() == Some(ErrorCode::InvalidReplicationFactor) => {
                let smaller = NewTopic {
                    replication_factor: None,
                    ..topic.clone()
                };
                self.create_in_place_of(replaced_id, &smaller, false).await
            }
            created => created,
        };
        self.invalidate(&topic.name);
        created
    }

    /// Creates a topic unless it exists. Returns true if it is new.
    pub async fn create_topic_if_missing(&self, topic: &NewTopic) -> Result<bool, ClientError> {
        is_new(self.create_topic(topic, false).await)
    }

    /// Deletes a topic.
    pub async fn delete_topic(&self, name: &str) -> Result<(), ClientError> {
        let request = DeleteTopicsRequest {
            topic_names: vec![Str::from(name)],
            timeout_ms: 30_000,
            ..DeleteTopicsRequest::default()
        };
        let asked = self.ask_controller(request, |response| {
            response.responses.first().map_or(0, |one| one.error_code)
        });
        let (response, is_repeated) = asked.await?;
        self.invalidate(name);
        let (what, unknown) = (
            RequestSubject::topic(&name),
            ErrorCode::UnknownTopicOrPartition,
        );
        match response.responses.first() {
            Some(result) if is_repeated && result.error_code == unknown.code() => Ok(()),
            Some(result) => check(&what, result.error_code, result.error_message.as_ref()),
            None => Ok(()),
        }
    }

    /// Gives a topic more partitions.
    pub async fn add_partitions(&self, name: &str, count: i32) -> Result<(), ClientError> {
        let request = CreatePartitionsRequest {
            topics: vec![create_partitions_request::CreatePartitionsTopic {
                name: Str::from(name),
                count,
                assignments: None,
            }],
            timeout_ms: 30_000,
            validate_only: false,
        };
        let asked = self.ask_controller(request, |response| {
            response.results.first().map_or(0, |one| one.error_code)
        });
        let (response, is_repeated) = asked.await?;
        self.invalidate(name);
        let Some(result) = response.results.first() else {
            return Ok(());
        };
        let is_refused = result.error_code == ErrorCode::InvalidPartitions.code();
        if is_repeated && is_refused && self.partition_count(name).await? == count {
            return Ok(());
        }
        let what = RequestSubject::topic(&name);
        check(&what, result.error_code, result.error_message.as_ref())
    }

    /// Every topic.
    pub async fn topics(&self) -> Result<Vec<TopicDetail>, ClientError> {
        let response = self.refresh(None, false).await?;
        let topics = response.topics.into_iter();
        let topics = topics.filter(|topic| topic.error_code == 0);
        Ok(topics.map(detail).collect())
    }

    /// One topic; `None` if it doesn't exist.
    pub fn find_topic<'a>(
        &'a self,
        name: &'a str,
    ) -> BoxFuture<'a, Result<Option<TopicDetail>, ClientError>> {
        Box::pin(async move {
            let attempt = || async {
                let Some(topic) = self.agreed_topic(name).await? else {
                    return Ok(None);
                };
                check(RequestSubject::topic(&name), topic.error_code, None)?;
                Ok(Some(detail(topic)))
            };
            retry(self.deadline(), attempt).await
        })
    }

    /// Like [`Self::find_topic`] for each name. If all topics exist, that takes one request.
    pub(crate) async fn find_topics(&self, names: &[Str]) -> Result<Vec<TopicDetail>, ClientError> {
        let mut found = Vec::new();
        let response = self.refresh(Some(names.to_vec()), false).await?;
        for topic in response.topics {
            let is_missing = topic.error_code == ErrorCode::UnknownTopicOrPartition.code();
            match &topic.name {
                _ if topic.error_code == 0 => found.push(detail(topic)),
                Some(_) if is_missing && self.is_lone() => {}
                Some(name) => found.extend(self.find_topic(name).await?),
                None => {}
            }
        }
        Ok(found)
    }

    /// Those of the topics with a partition that refuses records with `acks=all`: it has no leader, or too few in-sync replicas.
    pub async fn unwritable(&self, names: &[Str]) -> Result<Vec<Str>, ClientError> {
        let mut unwritable = Vec::new();
        for topic in self.find_topics(names).await? {
            let partitions = topic.partitions.iter();
            let shrunk = partitions
                .clone()
                .filter(|it| it.isr.len() < it.replicas.len());
            let mut refuses = partitions.clone().any(|it| it.leader < 0);
            if let Some(least) = shrunk.map(|it| it.isr.len()).min().filter(|_| !refuses) {
                let configs = self.topic_config(&topic.name).await?;
                let found = configs
                    .iter()
                    .find(|(name, ..)| name == "min.insync.replicas");
                refuses =
                    found.is_some_and(|(_, value, _)| value.parse().is_ok_and(|it| least < it));
            }
            unwritable.extend(refuses.then(|| Str::from(topic.name)));
        }
        Ok(unwritable)
    }

    /// A topic's configuration: name, value, and whether it is the default.
    pub async fn topic_config(
        &self,
        name: &str,
    ) -> Result<Vec<(String, String, bool)>, ClientError> {
        let request = DescribeConfigsRequest {
            resources: vec![DescribeConfigsResource {
                resource_type: TOPIC,
                resource_name: Str::from(name),
                configuration_keys: None,
            }],
            ..DescribeConfigsRequest::default()
        };
        let response = self.ask_topic_config(name, request).await?;
        let Some(result) = response.results.into_iter().next() else {
            return Ok(Vec::new());
        };
        check(
            RequestSubject::topic(&name),
            result.error_code,
            result.error_message.as_ref(),
        )?;
        let values = result.configs.into_iter().map(|config| {
            let is_default = config.config_source == 5 || config.config_source == 4;
            (
                config.name.to_string(),
                config.value.map(String::from).unwrap_or_default(),
                is_default,
            )
        });
        Ok(values.collect())
    }

    /// Asks for a topic's configuration, and again if the broker didn't have the topic yet.
    pub(crate) async fn ask_topic_config(
        &self,
        name: &str,
        request: DescribeConfigsRequest,
    ) -> Result<DescribeConfigsResponse, ClientError> {
        let response = self.ask_any(request.clone()).await?;
        let code = response.results.first().map(|result| result.error_code);
        let is_unknown = code == Some(ErrorCode::UnknownTopicOrPartition.code());
        if is_unknown && !self.is_lone() && self.agreed_topic(name).await?.is_some() {
            return self.ask_any(request).await;
        }
        Ok(response)
    }
}
