//! Administration beyond topics: configuration with its sources, and the cluster itself.
//!
//! If a broker rejects a request, the error has its message. Requests about one broker's configuration go to that broker.

use std::collections::BTreeMap;
use std::time::Duration;

use mainstem_access::own_names::METADATA_TOPIC;
use mainstem_protocol::Str;
use mainstem_protocol::messages::describe_configs_request::DescribeConfigsResource;
use mainstem_protocol::messages::describe_configs_response::DescribeConfigsResourceResult;
use mainstem_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use mainstem_protocol::messages::{
    ApiVersionsRequest, DescribeClusterRequest, DescribeConfigsRequest, DescribeQuorumRequest,
    IncrementalAlterConfigsRequest, UpdateFeaturesRequest, describe_quorum_request,
    update_features_request,
};

use crate::admin::{ConfigChange, check};
use crate::connection::Connection;
use crate::error::RequestSubject;
use crate::{ClientError, Cluster};

/// The protocol's code for a value that comes from the built-in default.
const SOURCE_DEFAULT: i8 = 5;
/// The same for a topic's own value.
const SOURCE_TOPIC: i8 = 1;
/// The first version of DescribeCluster that lists fenced brokers (KIP-1073).
const WITH_FENCED: i16 = 2;
/// How long a node may take to accept a connection while no quorum can fence it.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// What a configuration belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConfigTarget {
    /// One topic.
    Topic(String),
    /// One broker.
    Broker(i32),
    /// The defaults for all brokers.
    AllBrokers,
    /// One group, which need not exist.
    Group(String),
    /// One subscription to client metrics (KIP-714).
    Telemetry(String),
    /// A resource of a type that only Mainstem has.
    Private(i8, String),
}

/// A value and where it comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigEntry {
    /// Name of the property.
    pub name: String,
    /// Its value; `None` when it has none or is secret.
    pub value: Option<String>,
    /// The default that is built in, when the broker names it.
    pub default: Option<String>,
    /// The value that applies if a topic's own is removed, when the broker names it.
    pub inherited: Option<String>,
    /// Where the value comes from, in a word or two.
    pub source: &'static str,
    /// True when nobody has set it.
    pub is_default: bool,
    /// True when it cannot be changed while the node runs.
    pub read_only: bool,
    /// True when the value is not shown.
    pub is_sensitive: bool,
}

/// A node of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeDetail {
    /// Its id.
    pub id: i32,
    /// Where clients connect.
    pub address: String,
    /// Its rack.
    pub rack: Option<String>,
}

/// A feature: the level the cluster stands at, and the levels that the node asked can serve.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FeatureDetail {
    /// Its name.
    pub name: String,
    /// Where the cluster stands; 0 is off.
    pub level: i16,
    /// Lowest level that can be served.
    pub min: i16,
    /// Highest level that can be served.
    pub max: i16,
}

/// A cluster, as one of its nodes describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterDetail {
    /// Its id.
    pub id: String,
    /// Who decides.
    pub controller: i32,
    /// Its unfenced nodes.
    pub nodes: Vec<NodeDetail>,
    /// The nodes that are registered but don't serve, such as stopped ones. Brokers before Kafka 4.0 list none.
    pub fenced: Vec<NodeDetail>,
    /// Only [`Cluster::describe_with_quorum`] fills it in. `None` for a standalone node, and if the user may not see it.
    pub quorum: Option<QuorumDetail>,
    /// Its features.
    pub features: Vec<FeatureDetail>,
    /// How many APIs the node asked serves.
    pub apis: usize,
}

/// The metadata quorum, as one node sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QuorumDetail {
    /// The active controller. `None` if the node reaches none; then its view of nodes and partitions may be stale.
    pub leader: Option<i32>,
    /// The leader's epoch.
    pub epoch: Option<i32>,
    /// The ids of the voters, sorted. Only a leader lists them.
    pub voters: Vec<i32>,
    /// The unfenced nodes that accept no connection. They are probed only without a leader, because nothing fences them then.
    pub unreachable: Vec<i32>,
}

impl ClusterDetail {
    /// Whether the cluster has only one node, fenced ones included.
    pub fn is_lone(&self) -> bool {
        self.nodes.len() + self.fenced.len() <= 1
    }

    /// Whether an unfenced node was probed and didn't respond.
    pub fn is_unreachable(&self, node: i32) -> bool {
        (self.quorum.iter()).any(|quorum| quorum.unreachable.contains(&node))
    }

    /// The active controller. The `controller` of a response is only a node that forwards to it.
    pub fn active_controller(&self) -> Option<i32> {
        (self.quorum.as_ref()).map_or(Some(self.controller), |quorum| quorum.leader)
    }

    /// All nodes by id, each with whether it is fenced.
    pub fn all_nodes(&self) -> Vec<(&NodeDetail, bool)> {
        let unfenced = self.nodes.iter().map(|node| (node, false));
        let fenced = self.fenced.iter().map(|node| (node, true));
        let mut all: Vec<_> = unfenced.chain(fenced).collect();
        all.sort_by_key(|(node, _)| node.id);
        all
    }
}

impl ConfigTarget {
    fn wire(&self) -> (i8, Str) {
        match self {
            Self::Topic(name) => (2, Str::from(name)),
            Self::Broker(id) => (4, Str::from(&id.to_string())),
            Self::AllBrokers => (4, Str::default()),
            Self::Telemetry(name) => (16, Str::from(name)),
            Self::Group(name) => (32, Str::from(name)),
            Self::Private(kind, name) => (*kind, Str::from(name)),
        }
    }

    fn subject(&self) -> RequestSubject {
        match self {
            Self::Topic(name) => RequestSubject::topic(name),
            Self::Broker(id) => format!("broker {id}").into(),
            Self::AllBrokers => "all brokers".into(),
            Self::Group(name) => format!("group {name}").into(),
            Self::Telemetry(name) => format!("subscription {name}").into(),
            Self::Private(_, name) => name.into(),
        }
    }
}

fn source(code: i8) -> &'static str {
    match code {
        SOURCE_TOPIC => "topic",
        2 => "broker",
        3 => "all brokers",
        4 => "start of the node",
        SOURCE_DEFAULT => "default",
        7 => "subscription",
        8 => "group",
        _ => "other",
    }
}

fn entry(config: DescribeConfigsResourceResult) -> ConfigEntry {
    let built_in = config
        .synonyms
        .iter()
        .find(|synonym| synonym.source == SOURCE_DEFAULT);
    let default = built_in.and_then(|synonym| synonym.value.clone());
    let inherited = config.synonyms.iter().find(|it| it.source != SOURCE_TOPIC);
    ConfigEntry {
        inherited: inherited.and_then(|it| it.value.clone()).map(String::from),
        name: config.name.to_string(),
        default: default.map(String::from),
        value: config.value.map(String::from),
        source: source(config.config_source),
        is_default: config.config_source == SOURCE_DEFAULT,
        read_only: config.read_only,
        is_sensitive: config.is_sensitive,
    }
}

impl Cluster {
    /// A configuration: every value, or the one that is named.
    pub async fn configs(
        &self,
        target: &ConfigTarget,
        name: Option<&str>,
    ) -> Result<Vec<ConfigEntry>, ClientError> {
        let (resource_type, resource_name) = target.wire();
        let request = DescribeConfigsRequest {
            resources: vec![DescribeConfigsResource {
                resource_type,
                resource_name,
                configuration_keys: name.map(|name| vec![Str::from(name)]),
            }],
            include_synonyms: true,
            ..DescribeConfigsRequest::default()
        };
        let response = match target {
            ConfigTarget::Broker(id) => self.ask_broker(*id, request).await?,
            ConfigTarget::Topic(topic) => self.ask_topic_config(topic, request).await?,
            _ => self.ask_any(request).await?,
        };
        let Some(result) = response.results.into_iter().next() else {
            return Ok(Vec::new());
        };
        let message = result.error_message.as_ref();
        check(target.subject(), result.error_code, message)?;
        Ok(result.configs.into_iter().map(entry).collect())
    }

    /// The names and values of several resources of one type, in one request. For types that only Mainstem has.
    pub async fn private_configs(
        &self,
        resource_type: i8,
        names: &[&str],
    ) -> Result<Vec<Vec<ConfigEntry>>, ClientError> {
        self.private_configs_at(None, resource_type, names).await
    }

    /// The same as one broker has them. With `None`, any broker responds.
    pub async fn private_configs_at(
        &self,
        broker: Option<i32>,
        resource_type: i8,
        names: &[&str],
    ) -> Result<Vec<Vec<ConfigEntry>>, ClientError> {
        let resources = names.iter().map(|name| DescribeConfigsResource {
            resource_type,
            resource_name: Str::from(*name),
            configuration_keys: None,
        });
        let request = DescribeConfigsRequest {
            resources: resources.collect(),
            ..DescribeConfigsRequest::default()
        };
        let response = match broker {
            Some(id) => self.ask_broker(id, request).await?,
            None => self.ask_any(request).await?,
        };
        let results = response.results.into_iter().map(|result| {
            check(
                result.resource_name.as_str(),
                result.error_code,
                result.error_message.as_ref(),
            )?;
            Ok(result.configs.into_iter().map(entry).collect())
        });
        results.collect()
    }

    /// The configurations of several topics, in one request. Topics that fail are left out.
    pub async fn topic_configs(
        &self,
        names: &[&str],
    ) -> Result<BTreeMap<String, Vec<ConfigEntry>>, ClientError> {
        self.topic_properties(names, &[]).await
    }

    /// The same with only these properties, unless the list is empty.
    pub async fn topic_properties(
        &self,
        names: &[&str],
        properties: &[&'static str],
    ) -> Result<BTreeMap<String, Vec<ConfigEntry>>, ClientError> {
        let keys = Vec::from_iter(properties.iter().copied().map(Str::from_static));
        let keys = Some(keys).filter(|it| !it.is_empty());
        let resources = names.iter().map(|&name| {
            let (resource_type, resource_name) = ConfigTarget::Topic(name.to_owned()).wire();
            DescribeConfigsResource {
                resource_type,
                resource_name,
                configuration_keys: keys.clone(),
            }
        });
        let request = DescribeConfigsRequest {
            resources: resources.collect(),
            ..DescribeConfigsRequest::default()
        };
        let results = self
            .ask_any(request)
            .await?
            .results
            .into_iter()
            .filter(|result| result.error_code == 0);
        Ok(results
            .map(|result| {
                (
                    result.resource_name.to_string(),
                    result.configs.into_iter().map(entry).collect(),
                )
            })
            .collect())
    }

    /// Changes a configuration.
    pub async fn alter_configs(
        &self,
        target: &ConfigTarget,
        changes: &[ConfigChange],
        validate_only: bool,
    ) -> Result<(), ClientError> {
        let (resource_type, resource_name) = target.wire();
        let configs = changes.iter().map(|change| {
            let (name, config_operation, value) = match change {
                ConfigChange::Set(name, value) => (name, 0, Some(value)),
                ConfigChange::Delete(name) => (name, 1, None),
                ConfigChange::Append(name, value) => (name, 2, Some(value)),
                ConfigChange::Subtract(name, value) => (name, 3, Some(value)),
            };
            AlterableConfig {
                name: Str::from(name),
                config_operation,
                value: value.map(Str::from),
            }
        });
        let resource = AlterConfigsResource {
            resource_type,
            resource_name,
            configs: configs.collect(),
        };
        let request = IncrementalAlterConfigsRequest {
            resources: vec![resource],
            validate_only,
        };
        let response = match target {
            ConfigTarget::Broker(id) => self.ask_broker(*id, request).await?,
            _ => {
                let asked = self.ask_controller(request, |response| {
                    response.responses.first().map_or(0, |one| one.error_code)
                });
                asked.await?.0
            }
        };
        response.responses.first().map_or(Ok(()), |result| {
            let message = result.error_message.as_ref();
            check(target.subject(), result.error_code, message)
        })
    }

    /// Raises features to these levels: all of them, or none.
    pub async fn raise_features(
        &self,
        levels: &[(&str, i16)],
        validate_only: bool,
    ) -> Result<(), ClientError> {
        let updates =
            levels
                .iter()
                .map(|&(name, level)| update_features_request::FeatureUpdateKey {
                    feature: Str::from(name),
                    max_version_level: level,
                    upgrade_type: 1,
                    ..Default::default()
                });
        let request = UpdateFeaturesRequest {
            feature_updates: updates.collect(),
            validate_only,
            ..UpdateFeaturesRequest::default()
        };
        let (response, _) = self.ask_controller(request, |it| it.error_code).await?;
        check(
            "the features",
            response.error_code,
            response.error_message.as_ref(),
        )?;
        let mut results = response.results.iter();
        results.try_for_each(|it| {
            check(
                it.feature.as_str(),
                it.error_code,
                it.error_message.as_ref(),
            )
        })
    }

    /// Describes the cluster.
    pub async fn describe(&self) -> Result<ClusterDetail, ClientError> {
        Self::describe_on(&self.any().await?).await
    }

    /// Describes the cluster and its quorum, as the node at `address` or any one node sees them. Without a majority, it takes seconds.
    pub async fn describe_with_quorum(
        &self,
        address: Option<&str>,
    ) -> Result<ClusterDetail, ClientError> {
        let connection = match address {
            Some(address) => self.shared_connections().to(address).await?,
            None => self.any().await?,
        };
        let mut detail = Self::describe_on(&connection).await?;
        if detail.is_lone() {
            return Ok(detail);
        }
        detail.quorum = match Self::quorum_on(&connection).await {
            Ok(quorum) => Some(quorum),
            Err(error) if error.is_denied() => None,
            Err(ClientError::Refused { .. } | ClientError::Timeout { .. }) => {
                Some(QuorumDetail::default())
            }
            Err(_) => None,
        };
        if let Some(quorum) = detail.quorum.as_mut().filter(|it| it.leader.is_none()) {
            let probes = self.own_connections();
            for node in &detail.nodes {
                let opened = tokio::time::timeout(PROBE_TIMEOUT, probes.to(&node.address)).await;
                if !matches!(opened, Ok(Ok(_))) {
                    quorum.unreachable.push(node.id);
                }
            }
        }
        Ok(detail)
    }

    async fn quorum_on(connection: &Connection) -> Result<QuorumDetail, ClientError> {
        let request = |_| DescribeQuorumRequest {
            topics: vec![describe_quorum_request::TopicData {
                topic_name: Str::from_static(METADATA_TOPIC),
                partitions: vec![describe_quorum_request::PartitionData { partition_index: 0 }],
            }],
        };
        let response = connection.ask(request).await?;
        check("the quorum", response.error_code, None)?;
        let mut logs = response.topics.iter().flat_map(|topic| &topic.partitions);
        let Some(log) = logs.next().filter(|log| log.leader_id >= 0) else {
            return Ok(QuorumDetail::default());
        };
        check("the quorum", log.error_code, None)?;
        let mut voters: Vec<_> = log.current_voters.iter().map(|it| it.replica_id).collect();
        voters.sort();
        Ok(QuorumDetail {
            leader: Some(log.leader_id),
            epoch: Some(log.leader_epoch),
            voters,
            unreachable: Vec::new(),
        })
    }

    async fn describe_on(connection: &Connection) -> Result<ClusterDetail, ClientError> {
        let request = |version| DescribeClusterRequest {
            endpoint_type: 1,
            include_fenced_brokers: version >= WITH_FENCED,
            ..DescribeClusterRequest::default()
        };
        let cluster = connection.ask(request).await?;
        let message = cluster.error_message.as_ref();
        check("the cluster", cluster.error_code, message)?;
        let request = |_| ApiVersionsRequest {
            client_software_name: Str::from_static("mainstem"),
            client_software_version: Str::from_static(env!("CARGO_PKG_VERSION")),
            ..ApiVersionsRequest::default()
        };
        let versions = connection.ask(request).await?;
        check("the versions", versions.error_code, None)?;
        let nodes = |is_fenced: bool| {
            let brokers = cluster.brokers.iter();
            let chosen = brokers.filter(|node| node.is_fenced == is_fenced);
            let nodes = chosen.map(|node| NodeDetail {
                id: node.broker_id,
                address: format!("{}:{}", node.host, node.port),
                rack: node.rack.clone().map(String::from),
            });
            nodes.collect()
        };
        let level = |name: &str| {
            let finalized = versions.finalized_features.iter();
            let mut finalized = finalized.filter(|feature| feature.name.as_str() == name);
            finalized
                .next()
                .map_or(0, |feature| feature.max_version_level)
        };
        let features = versions.supported_features.iter();
        let features = features.map(|feature| FeatureDetail {
            name: feature.name.to_string(),
            level: level(feature.name.as_str()),
            min: feature.min_version,
            max: feature.max_version,
        });
        Ok(ClusterDetail {
            id: cluster.cluster_id.to_string(),
            controller: cluster.controller_id,
            nodes: nodes(false),
            fenced: nodes(true),
            quorum: None,
            features: features.collect(),
            apis: versions.api_keys.len(),
        })
    }

    /// Changes a topic's configuration.
    pub async fn alter_topic(
        &self,
        name: &str,
        changes: &[ConfigChange],
    ) -> Result<(), ClientError> {
        let target = ConfigTarget::Topic(name.to_owned());
        self.alter_configs(&target, changes, false).await
    }
}
