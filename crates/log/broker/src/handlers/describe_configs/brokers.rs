//! Describes this broker, or the defaults of all brokers. Secrets aren't returned.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_metadata::config::{BROKER_CONFIGS, BrokerConfig, ValueType, cluster};
use mainstem_protocol::Str;
use mainstem_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsSynonym,
};

use super::sources::{DEFAULT, DYNAMIC_BROKER, DYNAMIC_CLUSTER, STATIC_BROKER, Sources, Values};
use super::{Asked, DescribeError, Described};
use crate::config::{POLICY_PROPERTIES, definition};

/// The type of a value whose property is unknown.
const UNKNOWN_TYPE: i8 = 0;

pub(super) fn broker(sources: &Sources<'_>, asked: &Asked<'_>, synonyms: bool) -> Described {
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
        sources.properties.given(name)?;
        let value = sources.properties.public(name).map(Str::from);
        Some(DescribeConfigsResourceResult {
            name: Str::from_static(name),
            is_sensitive: value.is_none(),
            value,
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

/// Changed properties that Apache Kafka doesn't list. Unknown ones may be secrets, so their values aren't returned.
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
            let kind = cluster::value_type(name);
            let listed: Vec<_> = [(of_broker, DYNAMIC_BROKER), (of_cluster, DYNAMIC_CLUSTER)]
                .into_iter()
                .filter_map(|(values, source)| Some((values?.get(name)?, source)))
                .map(|(value, source)| DescribeConfigsSynonym {
                    name: name.detached(),
                    value: kind.map(|_| value.clone()),
                    source,
                })
                .collect();
            DescribeConfigsResourceResult {
                name: name.detached(),
                value: listed.first().and_then(|synonym| synonym.value.clone()),
                read_only: kind.is_none(),
                config_source: listed.first().map_or(DEFAULT, |synonym| synonym.source),
                is_sensitive: kind.is_none(),
                synonyms: if synonyms { listed } else { Vec::new() },
                config_type: kind.map_or(UNKNOWN_TYPE, ValueType::code),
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
        is_sensitive: row.secret || first.is_some_and(|synonym| synonym.value.is_none()),
        synonyms: if synonyms { listed } else { Vec::new() },
        config_type: row.value_type.code(),
        documentation: None,
    }
}
