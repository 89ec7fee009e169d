//! DescribeConfigs (key 32): the values of topics and of this broker, and where each comes from.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use mainstem_access::Operation::DescribeConfigs;
use mainstem_metadata::config::{
    BROKER_CONFIGS, BrokerConfig, TOPIC_CONFIGS, TopicConfig, broker_config, broker_doc,
    listed_topic_configs, topic_doc,
};
use mainstem_metadata::control::{TopicNameError, check_topic_name};
use mainstem_metadata::{ConfigResource, MetadataImage};
use mainstem_protocol::messages::describe_configs_request::DescribeConfigsResource;
use mainstem_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
};
use mainstem_protocol::messages::{DescribeConfigsRequest, DescribeConfigsResponse};
use mainstem_protocol::{ErrorCode, Str};

use crate::authorization::denial_message;
use crate::config::{POLICY_PROPERTIES, Properties, definition, dynamic_configs, topic_value};
use crate::context::{RequestContext, Staged};

/// Where a value comes from, with the numbers of the protocol.
const TOPIC: i8 = 1;
const DYNAMIC_BROKER: i8 = 2;
const DYNAMIC_CLUSTER: i8 = 3;
const STATIC_BROKER: i8 = 4;
const DEFAULT: i8 = 5;
/// The type of a value whose property is unknown.
const UNKNOWN_TYPE: i8 = 0;

const MALFORMED: &str = "This most likely occurs because of a request being malformed by the client library or the message was sent to an incompatible broker. See the broker logs for more details.";

type Values = BTreeMap<Str, Str>;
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
    #[error("Configs of client metrics are not served yet.")]
    ClientMetrics,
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
            | Self::ClientMetrics => ErrorCode::InvalidRequest,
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
                false => {
                    match may_describe.configuration(asked.resource_type, &asked.resource_name) {
                        Ok(()) => describe(&sources, asked, &request),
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
const KINDS: [i8; 5] = [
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

fn describe(
    sources: &Sources<'_>,
    asked: &DescribeConfigsResource,
    request: &DescribeConfigsRequest,
) -> DescribeConfigsResult {
    let asked = &Asked::new(asked);
    let described = match asked.resource.resource_type {
        ConfigResource::TOPIC => topic(sources, asked, request.include_synonyms),
        ConfigResource::BROKER => broker(sources, asked, request.include_synonyms),
        ConfigResource::BROKER_LOGGER => logger(sources, asked),
        ConfigResource::GROUP => group(asked),
        ConfigResource::CLIENT_METRICS => Err(DescribeError::ClientMetrics),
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

/// Everything that values can come from.
struct Sources<'a> {
    image: &'a MetadataImage,
    node_id: i32,
    /// Changes for this broker, made while it runs.
    broker: Option<&'a Values>,
    /// Changes for all brokers, made while they run.
    cluster: Option<&'a Values>,
    /// Given at startup.
    properties: &'a Properties,
    /// The properties in effect.
    effective: Properties,
}

impl<'a> Sources<'a> {
    fn new(cx: &'a RequestContext, image: &'a MetadataImage) -> Self {
        let [broker, cluster] = dynamic_configs(image, cx.node.node_id);
        Self {
            image,
            node_id: cx.node.node_id,
            broker: broker.map(|values| &**values),
            cluster: cluster.map(|values| &**values),
            properties: &cx.node.config.properties,
            effective: cx.node.effective(image),
        }
    }

    /// All values of a broker property. The first one is in effect. Values of equivalent properties come after it, such as `log.retention.hours` for
    /// `log.retention.ms`.
    fn synonyms(&self, name: &str) -> Vec<DescribeConfigsSynonym> {
        let family = family(name);
        let names = || {
            family
                .iter()
                .copied()
                .chain(family.is_empty().then_some(name))
        };
        let set = |values: Option<&'a Values>, name: &str| {
            values.and_then(|values| values.get(name)).cloned()
        };
        let mut listed = Vec::new();
        let mut list = |name: &str, value: Option<Str>, source: i8| {
            let secret = definition(name).is_some_and(|row| row.secret);
            if let Some(value) = value {
                listed.push(DescribeConfigsSynonym {
                    name: Str::from(name),
                    value: (!secret).then_some(value),
                    source,
                });
            }
        };
        for name in names() {
            list(name, set(self.broker, name), DYNAMIC_BROKER);
        }
        for name in names() {
            list(name, set(self.cluster, name), DYNAMIC_CLUSTER);
        }
        for name in names() {
            list(
                name,
                self.properties.given(name).map(Str::from),
                STATIC_BROKER,
            );
        }
        for name in names() {
            let default = broker_config(name).and_then(|row| row.default);
            list(name, default.map(Str::from), DEFAULT);
        }
        let first = listed.iter().position(|synonym| synonym.name == *name);
        listed.split_off(first.unwrap_or(listed.len()))
    }
}

/// The broker properties that set the same thing in other units. The first one has priority.
fn family(name: &str) -> &'static [&'static str] {
    let families = TOPIC_CONFIGS.iter().map(|row| row.synonyms);
    let mut families = families.filter(|family| family.len() > 1 && family.contains(&name));
    match families.next() {
        // If this interval itself is requested, it has no equivalents.
        Some(family) if name != "log.flush.scheduler.interval.ms" => family,
        _ => &[],
    }
}

/// No group settings are supported yet, so there are none to return.
fn group(asked: &Asked<'_>) -> Described {
    match asked.resource.resource_name.is_empty() {
        true => Err(DescribeError::NoGroupName),
        false => Ok(Vec::new()),
    }
}

fn topic(sources: &Sources<'_>, asked: &Asked<'_>, synonyms: bool) -> Described {
    let name = &asked.resource.resource_name;
    check_topic_name(name)?;
    let topic = sources.image.topic(name);
    let topic = topic.ok_or(DescribeError::UnknownTopic)?;
    let own = sources.image.config(&ConfigResource::topic(&topic.name));
    let own = own.map(|own| &**own);
    let rows = listed_topic_configs(|name| own.is_some_and(|own| own.contains_key(name)));
    let rows = rows.filter(|row| asked.wants(row.name));
    Ok(rows
        .map(|row| topic_result(sources, own, row, synonyms))
        .collect())
}

fn topic_result(
    sources: &Sources<'_>,
    own: Option<&Values>,
    row: &TopicConfig,
    synonyms: bool,
) -> DescribeConfigsResourceResult {
    let (value, _) = topic_value(&sources.effective, own, row.name);
    let mut listed = Vec::new();
    if let Some(value) = own.and_then(|own| own.get(row.name)) {
        listed.push(DescribeConfigsSynonym {
            name: Str::from_static(row.name),
            value: Some(value.clone()),
            source: TOPIC,
        });
    }
    if let Some(name) = row.synonyms.first() {
        listed.extend(sources.synonyms(name));
    }
    DescribeConfigsResourceResult {
        name: Str::from_static(row.name),
        value: Some(Str::from(value)),
        read_only: false,
        config_source: listed.first().map_or(DEFAULT, |synonym| synonym.source),
        is_sensitive: false,
        synonyms: if synonyms { listed } else { Vec::new() },
        config_type: row.value_type.code(),
        documentation: None,
    }
}

fn broker(sources: &Sources<'_>, asked: &Asked<'_>, synonyms: bool) -> Described {
    let name = asked.resource.resource_name.clone();
    let expected = sources.node_id;
    let of_cluster = name.is_empty();
    match name.parse::<i32>() {
        _ if of_cluster => {}
        Ok(id) if id == expected => {}
        Ok(_) => return Err(DescribeError::OtherBroker { expected, name }),
        Err(_) => return Err(DescribeError::BrokerId { name }),
    }
    let is_set = |row: &BrokerConfig| {
        sources
            .cluster
            .is_some_and(|values| values.contains_key(row.name))
    };
    let rows = BROKER_CONFIGS
        .iter()
        .filter(|row| asked.wants(row.name))
        .filter(|row| !of_cluster || is_set(row));
    let mut results: Vec<_> = rows
        .map(|row| {
            let mut listed = sources.synonyms(row.name);
            if of_cluster {
                listed.retain(|synonym| synonym.source == DYNAMIC_CLUSTER);
            }
            broker_result(row, listed, synonyms)
        })
        .collect();
    results.extend(of_listeners(sources, asked, of_cluster, synonyms));
    if !of_cluster {
        results.extend(of_authorizer(sources, asked));
    }
    let of_broker = sources.broker.filter(|_| !of_cluster);
    results.extend(unknown(asked, [of_broker, sources.cluster], synonyms));
    Ok(results)
}

/// Apache Kafka hides these values, because it doesn't know the properties. `mainstem acl check` needs them.
fn of_authorizer(sources: &Sources<'_>, asked: &Asked<'_>) -> Vec<DescribeConfigsResourceResult> {
    let describe = |name| {
        Some(DescribeConfigsResourceResult {
            name: Str::from_static(name),
            value: Some(Str::from(sources.properties.given(name)?)),
            read_only: true,
            config_source: STATIC_BROKER,
            documentation: None,
            ..DescribeConfigsResourceResult::default()
        })
    };
    let wanted = POLICY_PROPERTIES
        .into_iter()
        .filter(|name| asked.wants(name));
    wanted.filter_map(describe).collect()
}

/// The properties that were set with the prefix of a listener.
fn of_listeners(
    sources: &Sources<'_>,
    asked: &Asked<'_>,
    of_cluster: bool,
    synonyms: bool,
) -> Vec<DescribeConfigsResourceResult> {
    let changed = [sources.broker, sources.cluster]
        .into_iter()
        .flatten()
        .flat_map(BTreeMap::keys);
    let given = sources.properties.all_given().map(|(name, _)| name);
    let names: BTreeSet<&str> = changed.map(Str::as_str).chain(given).collect();
    let describe = |name: &str| {
        let row = definition(name).filter(|row| row.name != name && asked.wants(name))?;
        let mut listed = sources.synonyms(name);
        listed.retain(|synonym| !of_cluster || synonym.source == DYNAMIC_CLUSTER);
        listed.first()?;
        Some(DescribeConfigsResourceResult {
            name: Str::from(name),
            ..broker_result(row, listed, synonyms)
        })
    };
    names.into_iter().filter_map(describe).collect()
}

/// Changed properties that are unknown. Their values may be secrets, so they aren't returned.
fn unknown(
    asked: &Asked<'_>,
    values: [Option<&Values>; 2],
    synonyms: bool,
) -> Vec<DescribeConfigsResourceResult> {
    let [of_broker, of_cluster] = values;
    let names: BTreeSet<&Str> = values
        .into_iter()
        .flatten()
        .flat_map(BTreeMap::keys)
        .collect();
    let names = names
        .into_iter()
        .filter(|name| definition(name).is_none() && asked.wants(name));
    names
        .map(|name| {
            let listed: Vec<_> = [(of_broker, DYNAMIC_BROKER), (of_cluster, DYNAMIC_CLUSTER)]
                .into_iter()
                .filter(|(values, _)| values.is_some_and(|values| values.contains_key(name)))
                .map(|(_, source)| DescribeConfigsSynonym {
                    name: name.detached(),
                    value: None,
                    source,
                })
                .collect();
            DescribeConfigsResourceResult {
                name: name.detached(),
                value: None,
                read_only: true,
                config_source: listed.first().map_or(DEFAULT, |synonym| synonym.source),
                is_sensitive: true,
                synonyms: if synonyms { listed } else { Vec::new() },
                config_type: UNKNOWN_TYPE,
                documentation: None,
            }
        })
        .collect()
}

/// The value in effect of a broker property: a change made while it runs, the value given at startup, or the default. Secrets aren't returned.
fn broker_result(
    row: &BrokerConfig,
    listed: Vec<DescribeConfigsSynonym>,
    synonyms: bool,
) -> DescribeConfigsResourceResult {
    let first = listed.first();
    DescribeConfigsResourceResult {
        name: Str::from_static(row.name),
        value: first.and_then(|synonym| synonym.value.clone()),
        read_only: !row.dynamic,
        config_source: first.map_or(DEFAULT, |synonym| synonym.source),
        is_sensitive: row.secret,
        synonyms: if synonyms { listed } else { Vec::new() },
        config_type: row.value_type.code(),
        documentation: None,
    }
}

/// Adds the documentation of each property.
fn document(resource_type: i8, configs: &mut [DescribeConfigsResourceResult]) {
    for config in configs {
        let text = match resource_type {
            ConfigResource::TOPIC => topic_doc(&config.name),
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
