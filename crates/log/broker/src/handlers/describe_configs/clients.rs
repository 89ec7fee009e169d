//! Describes a group, or a subscription to client metrics. Neither needs to exist.

use mainstem_metadata::ConfigResource;
use mainstem_metadata::config::ValueType;
use mainstem_metadata::config::group::GROUP_PROPERTIES;
use mainstem_metadata::config::telemetry::SUBSCRIPTION_PROPERTIES;
use mainstem_protocol::Str;
use mainstem_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsSynonym,
};

use super::sources::{CLIENT_METRICS, DEFAULT, GROUP, Sources};
use super::{Asked, DescribeError, Described};

pub(super) fn group(sources: &Sources<'_>, asked: &Asked<'_>, synonyms: bool) -> Described {
    if asked.resource.resource_name.is_empty() {
        return Err(DescribeError::NoGroupName);
    }
    let rows = GROUP_PROPERTIES.iter().filter(|row| asked.wants(row.name));
    let results = rows.filter_map(|row| {
        let mut listed = Vec::from_iter(own(sources, asked, row.name, GROUP));
        if row.is_internal && listed.is_empty() {
            return None;
        }
        match row.synonym {
            Some(name) => listed.extend(sources.synonyms(name)),
            None => listed.push(synonym(row.name, Str::from_static(row.built_in()), DEFAULT)),
        }
        Some(result(
            (row.name, row.value_type, row.built_in()),
            listed,
            synonyms,
        ))
    });
    Ok(results.collect())
}

pub(super) fn subscription(sources: &Sources<'_>, asked: &Asked<'_>, synonyms: bool) -> Described {
    if asked.resource.resource_name.is_empty() {
        return Err(DescribeError::NoSubscriptionName);
    }
    let rows = SUBSCRIPTION_PROPERTIES.iter();
    let results = rows.filter(|row| asked.wants(row.name)).map(|row| {
        let listed = Vec::from_iter(own(sources, asked, row.name, CLIENT_METRICS));
        result((row.name, row.value_type, row.default), listed, synonyms)
    });
    Ok(results.collect())
}

fn own(
    sources: &Sources<'_>,
    asked: &Asked<'_>,
    name: &'static str,
    source: i8,
) -> Option<DescribeConfigsSynonym> {
    let resource = ConfigResource {
        resource_type: asked.resource.resource_type,
        name: asked.resource.resource_name.clone(),
    };
    let value = sources.image.config(&resource)?.get(name)?;
    Some(synonym(name, value.clone(), source))
}

fn synonym(name: &'static str, value: Str, source: i8) -> DescribeConfigsSynonym {
    DescribeConfigsSynonym {
        name: Str::from_static(name),
        value: Some(value),
        source,
    }
}

fn result(
    (name, value_type, default): (&'static str, ValueType, &'static str),
    listed: Vec<DescribeConfigsSynonym>,
    synonyms: bool,
) -> DescribeConfigsResourceResult {
    let first = listed.first();
    let value = first.map_or(Some(Str::from_static(default)), |it| it.value.clone());
    DescribeConfigsResourceResult {
        name: Str::from_static(name),
        is_sensitive: value.is_none(),
        value,
        read_only: false,
        config_source: first.map_or(DEFAULT, |it| it.source),
        synonyms: if synonyms { listed } else { Vec::new() },
        config_type: value_type.code(),
        documentation: None,
    }
}
