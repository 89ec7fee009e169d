//! IncrementalAlterConfigs (key 44) and AlterConfigs (key 33).

use std::collections::{BTreeMap, BTreeSet};

use mainstem_protocol::Str;
use mainstem_protocol::messages::alter_configs_response::AlterConfigsResourceResponse as PlainResponse;
use mainstem_protocol::messages::incremental_alter_configs_request::AlterConfigsResource;
use mainstem_protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use mainstem_protocol::messages::{
    AlterConfigsRequest, AlterConfigsResponse, ConfigRecord, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse, MetadataRecord,
};

use super::client_configs::{SubscriptionCount, check_group_value, check_subscription_value};
use super::config_errors::{
    AlterConfigsError, BrokerConfigError, SubscriptionError, TopicConfigError,
};
use super::create_topics::check_topic_name;
use super::errors::fields;
use super::min_isr::prepare_min_isr;
use super::{Decision, tiering};
use crate::config::group::group_property;
use crate::config::telemetry::subscription_property;
use crate::config::{
    Contract, TopicTable, ValueType, broker_config, check_broker_value, check_topic_value, cluster,
    topic_config,
};
use crate::limits::NODES_MIN;
use crate::own_names::is_reserved;
use crate::{AUDIT_TOPIC, ConfigResource, MetadataImage, is_internal};

/// Checks that a resource is valid, and that its type has configurations. Whether a topic exists is checked after its values, see
/// [`check_topic`].
fn check_resource(
    image: &MetadataImage,
    resource: &ConfigResource,
) -> Result<(), AlterConfigsError> {
    let name = &resource.name;
    let node_id = name.parse::<i32>().ok();
    match resource.resource_type {
        ConfigResource::TOPIC if *name == AUDIT_TOPIC => Err(AlterConfigsError::AuditTopic),
        ConfigResource::TOPIC if image.topic(name).is_some() => Ok(()),
        ConfigResource::TOPIC if name.is_empty() => {
            Err(AlterConfigsError::NoName { kind: "topic" })
        }
        ConfigResource::TOPIC => Ok(check_topic_name(name)?),
        ConfigResource::BROKER if name.is_empty() => Ok(()),
        ConfigResource::BROKER | ConfigResource::BROKER_LOGGER if node_id.is_none() => {
            let name = name.clone();
            Err(AlterConfigsError::NodeId { name })
        }
        ConfigResource::BROKER if node_id.is_some_and(|id| image.broker(id).is_none()) => {
            let brokers = image.brokers().map(|broker| broker.id.to_string());
            Err(AlterConfigsError::UnknownBroker {
                brokers: brokers.collect(),
                name: name.clone(),
            })
        }
        ConfigResource::CLIENT_METRICS if name.is_empty() => Err(SubscriptionError::NoName.into()),
        ConfigResource::GROUP if name.is_empty() => {
            Err(AlterConfigsError::NoName { kind: "group" })
        }
        ConfigResource::BROKER
        | ConfigResource::BROKER_LOGGER
        | ConfigResource::CLIENT_METRICS
        | ConfigResource::GROUP => Ok(()),
        resource_type => Err(AlterConfigsError::ResourceType { resource_type }),
    }
}

fn check_topic(image: &MetadataImage, resource: &ConfigResource) -> Result<(), AlterConfigsError> {
    match image.topic(&resource.name) {
        Some(_) => Ok(()),
        None => Err(AlterConfigsError::UnknownTopic {
            name: resource.name.clone(),
        }),
    }
}

fn check_value(
    resource: &ConfigResource,
    name: &str,
    value: &str,
) -> Result<(), AlterConfigsError> {
    match resource.resource_type {
        ConfigResource::TOPIC => {
            check_topic_value(name, value).map_err(TopicConfigError::from)?;
        }
        ConfigResource::GROUP => check_group_value(name, value).map_err(BrokerConfigError::from)?,
        ConfigResource::CLIENT_METRICS => check_subscription_value(name, value)?,
        // A node has no loggers that can be set individually.
        ConfigResource::BROKER_LOGGER => {
            let name = name.to_owned();
            return Err(AlterConfigsError::UnknownLogger { name });
        }
        _ if !resource.name.is_empty() && cluster::is_only_for_all(name) => {
            let name = name.to_owned();
            return Err(BrokerConfigError::OnlyForAll { name }.into());
        }
        _ => check_broker_property(name, value)?,
    }
    Ok(())
}

fn check_broker_property(name: &str, value: &str) -> Result<(), BrokerConfigError> {
    let Some(row) = broker_config(name) else {
        // An unknown property passes: Apache Kafka keeps it for plug-ins.
        return Ok(cluster::check(name, value)?);
    };
    if !row.dynamic {
        let name = name.to_owned();
        return Err(BrokerConfigError::NotDynamic { name });
    }
    Ok(check_broker_value(row, value)?)
}

fn value_type(resource: &ConfigResource, name: &str) -> Option<ValueType> {
    match resource.resource_type {
        ConfigResource::TOPIC => topic_config(name).map(|row| row.value_type),
        ConfigResource::GROUP => group_property(name).map(|row| row.value_type),
        ConfigResource::CLIENT_METRICS => subscription_property(name).map(|row| row.value_type),
        _ => (broker_config(name).map(|row| row.value_type)).or(cluster::value_type(name)),
    }
}

fn default_of(resource: &ConfigResource, name: &str) -> &'static str {
    match resource.resource_type {
        ConfigResource::TOPIC => topic_config(name).map_or("", |row| row.default),
        _ => broker_config(name)
            .and_then(|row| row.default)
            .unwrap_or(""),
    }
}

/// Checks the values of a topic against each other.
pub(super) fn check_together(
    topic: &str,
    values: &BTreeMap<Str, Str>,
) -> Result<(), TopicConfigError> {
    let number = |name: &str| -> Option<i64> {
        let default = topic_config(name).map(|row| row.default);
        let value = values.get(name).map(Str::as_str).or(default)?;
        value.trim().parse().ok()
    };
    if let Some(min) = number("min.compaction.lag.ms")
        && let Some(max) = number("max.compaction.lag.ms")
        && min > max
    {
        return Err(TopicConfigError::CompactionLag { min, max });
    }
    if let Some(contract) = Contract::of(topic, values) {
        contract.check_divert_topic(|name| {
            let is_taken = name == topic || is_reserved(name) || is_internal(name);
            !is_taken && check_topic_name(name).is_ok()
        })?;
    }
    if let Some(table) = TopicTable::of(topic, values) {
        table.check(is_internal(topic))?;
    }
    tiering::check(topic, values)
}

/// Longest name or value in a record.
const TEXT_BYTES_MAX: usize = 32_767;

/// Operations on a value. The others are 2 (append to a list) and 3 (subtract from a list).
const SET: i8 = 0;
const DELETE: i8 = 1;

/// Checks the values of a resource together, after they were checked one by one. Only the broker can do this, because it depends on
/// the values that it was started with.
pub type CheckBroker<'a> = &'a dyn Fn(
    &MetadataImage,
    &ConfigResource,
    &BTreeMap<Str, Str>,
) -> Result<(), BrokerConfigError>;

/// Checks the new values of a resource as a whole.
fn check_all(
    image: &MetadataImage,
    resource: &ConfigResource,
    after: &BTreeMap<Str, Str>,
    check_broker: CheckBroker<'_>,
) -> Result<(), AlterConfigsError> {
    let is_long = |text: &Str| text.len() > TEXT_BYTES_MAX;
    if is_long(&resource.name)
        || after
            .iter()
            .any(|(name, value)| is_long(name) || is_long(value))
    {
        let limit = TEXT_BYTES_MAX;
        return Err(AlterConfigsError::TooLong { limit });
    }
    match resource.resource_type {
        ConfigResource::TOPIC => {
            check_broker(image, resource, after)?;
            check_together(&resource.name, after)?;
            tiering::check_change(&current(image, resource), after)?;

            check_topic(image, resource)
        }
        ConfigResource::BROKER => {
            check_leaving(image, after)?;
            Ok(check_broker(image, resource, after)?)
        }
        ConfigResource::GROUP | ConfigResource::CLIENT_METRICS => {
            Ok(check_broker(image, resource, after)?)
        }
        _ => Ok(()),
    }
}

/// The nodes that stay must be able to hold every replica.
fn check_leaving(
    image: &MetadataImage,
    after: &BTreeMap<Str, Str>,
) -> Result<(), BrokerConfigError> {
    let leaving = cluster::ids(after.get(cluster::LEAVING).map_or("", Str::as_str));
    if leaving.is_subset(&image.leaving()) {
        return Ok(());
    }
    if let Some(&id) = leaving.iter().find(|id| image.broker(**id).is_none()) {
        return Err(BrokerConfigError::NoSuchNode { id });
    }
    let left = image.brokers().count() - leaving.len();
    let topics = image.topics().map(|topic| {
        let widest = topic.partitions.iter().map(|it| it.target().len()).max();
        (format!("topic {}", topic.name), widest.unwrap_or(0))
    });
    let mut needs = std::iter::once(("a cluster".to_owned(), NODES_MIN)).chain(topics);
    match needs.find(|(_, needed)| *needed > left) {
        Some((who, needed)) => Err(BrokerConfigError::TooFewNodes { left, who, needed }),
        None => Ok(()),
    }
}

/// Sets or removes a property of all brokers.
pub(super) fn cluster_record(name: &'static str, value: Option<&str>) -> MetadataRecord {
    MetadataRecord::from(ConfigRecord {
        resource_type: ConfigResource::BROKER,
        resource_name: Str::EMPTY,
        name: Str::from_static(name),
        value: value.map(Str::from),
    })
}

/// Rejects duplicate names and missing values, whatever the type of the resource.
fn check_given<'a>(
    given: impl Iterator<Item = (&'a Str, Option<&'a Str>, i8)>,
) -> Result<(), AlterConfigsError> {
    let mut seen = BTreeSet::new();
    let mut names = Vec::new();
    for (name, value, operation) in given {
        if !seen.insert(name) {
            return Err(AlterConfigsError::RepeatedProperty);
        }
        if value.is_none() && operation != DELETE {
            names.push(name.to_string());
        }
    }
    match names.is_empty() {
        true => Ok(()),
        false => Err(AlterConfigsError::NullValues { names }),
    }
}

/// The records that turn the values `before` into `after`.
pub(super) fn difference(
    resource: &ConfigResource,
    before: &BTreeMap<Str, Str>,
    after: &BTreeMap<Str, Str>,
) -> Vec<MetadataRecord> {
    let record = |name: &Str, value: Option<&Str>| -> MetadataRecord {
        ConfigRecord {
            resource_type: resource.resource_type,
            resource_name: resource.name.detached(),
            name: name.detached(),
            value: value.map(Str::detached),
        }
        .into()
    };
    let set = after
        .iter()
        .filter(|(name, value)| before.get(*name) != Some(value));
    let removed = before.keys().filter(|name| !after.contains_key(*name));
    set.map(|(name, value)| record(name, Some(value)))
        .chain(removed.map(|name| record(name, None)))
        .collect()
}

/// The records that give a resource the values `after`.
fn change_records(
    image: &MetadataImage,
    resource: &ConfigResource,
    after: &BTreeMap<Str, Str>,
) -> Result<Vec<MetadataRecord>, AlterConfigsError> {
    let mut records = prepare_min_isr(image, resource, after)?;
    records.extend(difference(resource, &current(image, resource), after));
    Ok(records)
}

pub(super) fn current(image: &MetadataImage, resource: &ConfigResource) -> BTreeMap<Str, Str> {
    image
        .config(resource)
        .map(|values| (**values).clone())
        .unwrap_or_default()
}

/// Applies one operation to a set of values: 0 set, 1 delete, 2 append, 3 subtract.
fn operate(
    resource: &ConfigResource,
    values: &mut BTreeMap<Str, Str>,
    (name, operation, value): (&Str, i8, Option<&Str>),
) -> Result<(), AlterConfigsError> {
    let is_list = value_type(resource, name) == Some(ValueType::List);
    match (operation, value) {
        (DELETE, _) => {
            values.remove(name);
            return Ok(());
        }
        (SET, Some(value)) => {
            check_value(resource, name, value)?;
            values.insert(name.detached(), value.detached());
        }
        (2 | 3, Some(_)) if !is_list => {
            let verb = if operation == 2 { "APPEND" } else { "SUBTRACT" };
            let name = name.clone();
            return Err(AlterConfigsError::NotAList { verb, name });
        }
        (2 | 3, Some(value)) => {
            let there = values
                .get(name)
                .map_or(default_of(resource, name), Str::as_str);
            let mut parts: Vec<&str> = there
                .split(',')
                .map(str::trim)
                .filter(|part| !part.is_empty())
                .collect();
            for part in value.split(',').map(str::trim) {
                if operation == 3 {
                    parts.retain(|there| *there != part);
                } else if !parts.contains(&part) {
                    parts.push(part);
                }
            }
            let joined = parts.join(",");
            check_value(resource, name, &joined)?;
            values.insert(name.detached(), Str::from(joined));
        }
        (0 | 2 | 3, None) => {
            let names = vec![name.to_string()];
            return Err(AlterConfigsError::NullValues { names });
        }
        (operation, _) => return Err(AlterConfigsError::Operation { operation }),
    }
    Ok(())
}

fn plan_incremental(
    image: &MetadataImage,
    request: &AlterConfigsResource,
    check_broker: CheckBroker<'_>,
) -> Result<Vec<MetadataRecord>, AlterConfigsError> {
    let resource = ConfigResource {
        resource_type: request.resource_type,
        name: request.resource_name.clone(),
    };
    let given = request.configs.iter();
    check_given(
        given.map(|config| (&config.name, config.value.as_ref(), config.config_operation)),
    )?;
    check_resource(image, &resource)?;
    let mut after = current(image, &resource);
    for config in &request.configs {
        operate(
            &resource,
            &mut after,
            (&config.name, config.config_operation, config.value.as_ref()),
        )?;
    }
    check_all(image, &resource, &after, check_broker)?;
    change_records(image, &resource, &after)
}

/// The resources that a request names more than once. Every mention of them is rejected.
fn duplicate_resources(resources: impl Iterator<Item = (i8, Str)>) -> BTreeSet<(i8, Str)> {
    let mut seen = BTreeSet::new();
    resources
        .filter(|resource| !seen.insert(resource.clone()))
        .collect()
}

/// Changes single values.
pub fn incremental_alter_configs(
    image: &MetadataImage,
    request: &IncrementalAlterConfigsRequest,
    check_broker: CheckBroker<'_>,
) -> Decision<IncrementalAlterConfigsResponse> {
    let mut records = Vec::new();
    let mut subscriptions = SubscriptionCount::of(image);
    let mut responses = Vec::with_capacity(request.resources.len());
    let key = |asked: &AlterConfigsResource| (asked.resource_type, asked.resource_name.clone());
    let duplicates = duplicate_resources(request.resources.iter().map(key));
    for resource in &request.resources {
        let planned = if duplicates.contains(&key(resource)) {
            Err(AlterConfigsError::RepeatedResource)
        } else {
            plan_incremental(image, resource, check_broker)
        };
        let planned = planned.and_then(|planned| Ok(subscriptions.admit(image, planned)?));
        let (error_code, error_message) = match planned {
            Ok(planned) => {
                if !request.validate_only {
                    records.extend(planned);
                }
                (0, None)
            }
            Err(error) => fields(error.code(), &error),
        };
        responses.push(AlterConfigsResourceResponse {
            error_code,
            error_message,
            resource_type: resource.resource_type,
            resource_name: resource.resource_name.detached(),
        });
    }
    let response = IncrementalAlterConfigsResponse {
        responses,
        ..IncrementalAlterConfigsResponse::default()
    };
    Decision { records, response }
}

/// Replaces all values of a resource.
pub fn alter_configs(
    image: &MetadataImage,
    request: &AlterConfigsRequest,
    check_broker: CheckBroker<'_>,
) -> Decision<AlterConfigsResponse> {
    let mut records = Vec::new();
    let mut subscriptions = SubscriptionCount::of(image);
    let mut responses = Vec::with_capacity(request.resources.len());
    let keys = request.resources.iter();
    let keys = keys.map(|asked| (asked.resource_type, asked.resource_name.clone()));
    let duplicates = duplicate_resources(keys);
    for asked in &request.resources {
        let resource = ConfigResource {
            resource_type: asked.resource_type,
            name: asked.resource_name.clone(),
        };
        let plan = || {
            if duplicates.contains(&(resource.resource_type, resource.name.clone())) {
                return Err(AlterConfigsError::RepeatedResource);
            }
            if resource.resource_type == ConfigResource::BROKER_LOGGER {
                let resource_type = resource.resource_type;
                return Err(AlterConfigsError::ResourceType { resource_type });
            }
            let given = asked.configs.iter();
            check_given(given.map(|config| (&config.name, config.value.as_ref(), SET)))?;
            check_resource(image, &resource)?;
            let mut after = BTreeMap::new();
            for config in &asked.configs {
                operate(
                    &resource,
                    &mut after,
                    (&config.name, SET, config.value.as_ref()),
                )?;
            }
            check_all(image, &resource, &after, check_broker)?;
            change_records(image, &resource, &after)
        };
        let planned = plan().and_then(|planned| Ok(subscriptions.admit(image, planned)?));
        let (error_code, error_message) = match planned {
            Ok(planned) => {
                if !request.validate_only {
                    records.extend(planned);
                }
                (0, None)
            }
            Err(error) => fields(error.code(), &error),
        };
        responses.push(PlainResponse {
            error_code,
            error_message,
            resource_type: asked.resource_type,
            resource_name: asked.resource_name.detached(),
        });
    }
    Decision {
        records,
        response: AlterConfigsResponse {
            responses,
            ..AlterConfigsResponse::default()
        },
    }
}
