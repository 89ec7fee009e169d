//! DescribeConfigs (key 32): the values of topics, groups, subscriptions and this broker, and where each comes from.

mod brokers;
mod clients;
mod log_versions;
mod mirrors;
mod recoveries;
mod secret_keys;
mod sources;
mod topics;

use std::collections::HashSet;

use mainstem_access::Operation::{Describe, DescribeConfigs};
use mainstem_metadata::ConfigResource;
use mainstem_metadata::PrivateResource;
use mainstem_metadata::config::group::group_property;
use mainstem_metadata::config::telemetry::subscription_property;
use mainstem_metadata::config::{broker_doc, topic_doc};
use mainstem_metadata::control::TopicNameError;
use mainstem_metadata::own_names::{LOG_VERSION_PROPERTY, ORIGIN_PROPERTY, SECRET_KEYS};
use mainstem_metadata::{backup, health, mirror, recovery};
use mainstem_protocol::messages::describe_configs_request::DescribeConfigsResource;
use mainstem_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
};
use mainstem_protocol::messages::{DescribeConfigsRequest, DescribeConfigsResponse};
use mainstem_protocol::{ErrorCode, Str};

use crate::guard::authorization::denial_message;
use crate::handlers::context::{RequestContext, Staged};
use brokers::broker;
use clients::{group, subscription};
use sources::Sources;
use topics::topic;

const MALFORMED: &str = "This most likely occurs because of a request being malformed by the client library or the message was sent to an incompatible broker. See the broker logs for more details.";

type Described = Result<Vec<DescribeConfigsResourceResult>, DescribeError>;

/// Why the configuration of a resource can't be described, with Apache Kafka's messages.
#[derive(Debug, thiserror::Error)]
enum DescribeError {
    #[error(transparent)]
    TopicName(#[from] TopicNameError),
    /// Apache Kafka sends only the error code.
    #[error("")]
    UnknownTopic,
    #[error("Broker id must not be empty")]
    NoBrokerId,
    #[error("Broker id must be an integer, but it is: {name}")]
    BrokerId { name: Str },
    #[error("Unexpected broker id, expected {expected} or empty string, but received {name}")]
    OtherBroker { expected: i32, name: Str },
    #[error("Unexpected broker id, expected {expected} but received {name}")]
    OtherLogger { expected: i32, name: Str },
    #[error("Group name must not be empty")]
    NoGroupName,
    #[error("Client metrics subscription name must not be empty")]
    NoSubscriptionName,
}

impl DescribeError {
    fn code(&self) -> ErrorCode {
        match self {
            Self::TopicName(_) => ErrorCode::InvalidTopicException,
            Self::UnknownTopic => ErrorCode::UnknownTopicOrPartition,
            Self::NoBrokerId
            | Self::BrokerId { .. }
            | Self::OtherBroker { .. }
            | Self::OtherLogger { .. }
            | Self::NoGroupName
            | Self::NoSubscriptionName => ErrorCode::InvalidRequest,
        }
    }
}

pub(crate) async fn handle(
    cx: RequestContext,
    request: DescribeConfigsRequest,
) -> Staged<DescribeConfigsResponse> {
    Staged::pending(async move {
        let image = cx.node.metadata.load_full();
        let sources = Sources::new(&cx, &image);
        let mut response = DescribeConfigsResponse::default();
        // Apache Kafka rejects the whole request if it has an unknown kind of resource.
        let unknown = |asked: &DescribeConfigsResource| !KINDS.contains(&asked.resource_type);
        let is_refused = request.resources.iter().any(unknown);
        let may_describe = cx.access.to(DescribeConfigs);
        for asked in &request.resources {
            // Duplicates are described again, as in Apache Kafka.
            let result = match is_refused {
                true => malformed(asked),
                false if is_private(asked, mirror::CUT) => {
                    Box::pin(recoveries::cut(&cx, asked)).await
                }
                false if is_private(asked, SECRET_KEYS) => {
                    Box::pin(secret_keys::exchange(&cx, asked)).await
                }
                false => {
                    // Every reader needs these, so they take only the right that the topic's id takes.
                    let is_for_readers =
                        asks_for(asked, ORIGIN_PROPERTY) || asks_for(asked, LOG_VERSION_PROPERTY);
                    let allowed = match is_for_readers {
                        true => cx.access.to(Describe).topic(&asked.resource_name),
                        false if is_private(asked, recovery::RESOURCE) => Ok(()),
                        false => {
                            may_describe.configuration(asked.resource_type, &asked.resource_name)
                        }
                    };
                    match allowed {
                        Ok(()) => describe(&cx, &sources, asked, &request),
                        Err(code) => refused(asked, code, denial_message(code)),
                    }
                }
            };
            if !cx.budget.take(result_bytes(&result)).await {
                break;
            }
            response.results.push(result);
        }
        response
    })
}

/// Kinds of resources that have settings.
const KINDS: [i8; 6] = [
    PrivateResource::ClusterState.id(),
    ConfigResource::TOPIC,
    ConfigResource::BROKER,
    ConfigResource::BROKER_LOGGER,
    ConfigResource::GROUP,
    ConfigResource::CLIENT_METRICS,
];

fn malformed(asked: &DescribeConfigsResource) -> DescribeConfigsResult {
    refused(
        asked,
        ErrorCode::InvalidRequest,
        Some(Str::from_static(MALFORMED)),
    )
}

fn refused(
    asked: &DescribeConfigsResource,
    code: ErrorCode,
    error_message: Option<Str>,
) -> DescribeConfigsResult {
    DescribeConfigsResult {
        error_code: code.code(),
        error_message,
        resource_type: asked.resource_type,
        resource_name: asked.resource_name.clone(),
        ..DescribeConfigsResult::default()
    }
}

fn is_private(asked: &DescribeConfigsResource, name: &str) -> bool {
    let (resource, is_prefix) = (&asked.resource_name, name.ends_with(' '));
    asked.resource_type == PrivateResource::ClusterState.id()
        && (*resource == name || (is_prefix && resource.starts_with(name)))
}

/// True if the request names a topic, and only this property.
fn asks_for(asked: &DescribeConfigsResource, property: &str) -> bool {
    let keys = asked.configuration_keys.as_deref();
    asked.resource_type == ConfigResource::TOPIC && matches!(keys, Some([key]) if key == property)
}

fn describe(
    cx: &RequestContext,
    sources: &Sources<'_>,
    asked: &DescribeConfigsResource,
    request: &DescribeConfigsRequest,
) -> DescribeConfigsResult {
    let asked = &Asked::new(asked);
    let described = match asked.resource.resource_type {
        ConfigResource::TOPIC if asks_for(asked.resource, ORIGIN_PROPERTY) => {
            mirrors::origin(sources, asked)
        }
        ConfigResource::TOPIC if asks_for(asked.resource, LOG_VERSION_PROPERTY) => {
            log_versions::describe(cx, sources, asked)
        }
        ConfigResource::TOPIC => topic(sources, asked, request.include_synonyms),
        ConfigResource::BROKER => broker(sources, asked, request.include_synonyms),
        ConfigResource::BROKER_LOGGER => logger(sources, asked),
        ConfigResource::GROUP => group(sources, asked, request.include_synonyms),
        ConfigResource::CLIENT_METRICS => subscription(sources, asked, request.include_synonyms),
        id if id == PrivateResource::ClusterState.id() => {
            Ok(match asked.resource.resource_name.as_str() {
                backup::STATE => backup_state(cx, sources),
                recovery::RESOURCE => recoveries::state(cx, sources.image),
                mirror::NAMES => mirrors::names(sources),
                mirror::REPORT => mirrors::report(cx),
                _ => stored_health(sources, asked),
            })
        }
        _ => return malformed(asked.resource),
    };
    let (code, message, mut configs) = match described {
        Ok(configs) => (ErrorCode::None, String::new(), configs),
        Err(error) => (error.code(), error.to_string(), Vec::new()),
    };
    if request.include_documentation {
        document(asked.resource.resource_type, &mut configs);
    }
    DescribeConfigsResult {
        error_code: code.code(),
        error_message: Some(Str::from(message)),
        resource_type: asked.resource.resource_type,
        resource_name: asked.resource.resource_name.clone(),
        configs,
    }
}

/// The ailments of the nodes, or the cluster's events.
fn stored_health(sources: &Sources<'_>, asked: &Asked<'_>) -> Vec<DescribeConfigsResourceResult> {
    let resource = ConfigResource {
        resource_type: PrivateResource::ClusterState.id(),
        name: asked.resource.resource_name.clone(),
    };
    let stored = sources
        .image
        .config(&resource)
        .into_iter()
        .flat_map(|it| it.iter());
    let counts = |name: &Str| {
        name.parse()
            .is_ok_and(|id| sources.image.ailment(id).is_some())
    };
    let stored = stored.filter(|(name, _)| resource.name != health::AILMENTS || counts(name));
    let results = stored.map(|(name, value)| read_only(name.clone(), value.clone()));
    results.collect()
}

/// Empty if this node has no bucket.
fn backup_state(cx: &RequestContext, sources: &Sources<'_>) -> Vec<DescribeConfigsResourceResult> {
    let described = cx
        .node
        .bucket
        .iter()
        .flat_map(|it| it.describe(sources.image));
    described
        .map(|(name, value)| read_only(Str::from_static(name), value.into()))
        .collect()
}

fn read_only(name: Str, value: Str) -> DescribeConfigsResourceResult {
    DescribeConfigsResourceResult {
        name,
        value: Some(value),
        read_only: true,
        ..DescribeConfigsResourceResult::default()
    }
}

/// Memory for one result, as values and as bytes.
fn result_bytes(result: &DescribeConfigsResult) -> usize {
    let text = |text: &Option<Str>| text.as_ref().map_or(0, |text| 2 * text.len());
    let configs = result.configs.iter().map(|config| {
        let synonyms = config.synonyms.iter().map(|synonym| {
            size_of::<DescribeConfigsSynonym>() + 2 * synonym.name.len() + text(&synonym.value)
        });
        size_of::<DescribeConfigsResourceResult>()
            + config.name.len()
            + text(&config.value)
            + config.documentation.as_ref().map_or(0, |text| text.len())
            + synonyms.sum::<usize>()
    });
    size_of::<DescribeConfigsResult>()
        + 2 * result.resource_name.len()
        + text(&result.error_message)
        + configs.sum::<usize>()
}

/// A requested resource and its requested properties.
struct Asked<'a> {
    resource: &'a DescribeConfigsResource,
    /// If empty, all properties are requested.
    keys: HashSet<&'a str>,
}

impl<'a> Asked<'a> {
    fn new(resource: &'a DescribeConfigsResource) -> Self {
        let keys = resource.configuration_keys.iter().flatten();
        Self {
            resource,
            keys: keys.map(|key| key.as_str()).collect(),
        }
    }

    fn wants(&self, name: &str) -> bool {
        self.keys.is_empty() || self.keys.contains(name)
    }
}

/// Adds the documentation of each property.
fn document(resource_type: i8, configs: &mut [DescribeConfigsResourceResult]) {
    for config in configs {
        let text = match resource_type {
            ConfigResource::TOPIC => topic_doc(&config.name),
            ConfigResource::GROUP => group_property(&config.name).map(|row| row.text),
            ConfigResource::CLIENT_METRICS => {
                subscription_property(&config.name).map(|row| row.text)
            }
            _ => broker_doc(&config.name).map(|doc| doc.text),
        };
        config.documentation = text.map(Str::from_static);
    }
}

/// The node has no loggers with a level of their own.
fn logger(sources: &Sources<'_>, asked: &Asked<'_>) -> Described {
    let name = asked.resource.resource_name.clone();
    let expected = sources.node_id;
    match name.parse::<i32>() {
        _ if name.is_empty() => Err(DescribeError::NoBrokerId),
        Ok(id) if id == expected => Ok(Vec::new()),
        Ok(_) => Err(DescribeError::OtherLogger { expected, name }),
        Err(_) => Err(DescribeError::BrokerId { name }),
    }
}
