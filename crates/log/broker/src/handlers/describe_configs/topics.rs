//! Describes a topic. A value that it doesn't set comes from the broker.

use mainstem_metadata::ConfigResource;
use mainstem_metadata::config::{TopicConfig, listed_topic_configs};
use mainstem_metadata::control::check_topic_name;
use mainstem_protocol::Str;
use mainstem_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsSynonym,
};
use mainstem_stdx::lock;

use super::sources::{DEFAULT, Sources, TOPIC, Values};
use super::{Asked, DescribeError, Described};
use crate::config::topic_value;

pub(super) fn topic(sources: &Sources<'_>, asked: &Asked<'_>, synonyms: bool) -> Described {
    let name = &asked.resource.resource_name;
    check_topic_name(name)?;
    let topic = sources.image.topic(name);
    let topic = topic.ok_or(DescribeError::UnknownTopic)?;
    let own = sources.image.config(&ConfigResource::topic(&topic.name));
    let own = own.map(|own| &**own);
    let rows = listed_topic_configs(|name| own.is_some_and(|own| own.contains_key(name)));
    let rows = rows.filter(|row| asked.wants(row.name));
    let mut inherited = lock(&sources.inherited);
    let results = rows.map(|row| {
        let describe = || topic_result(sources, own, row, synonyms);
        match own.is_some_and(|own| own.contains_key(row.name)) {
            true => describe(),
            false => inherited
                .entry(Str::from_static(row.name))
                .or_insert_with(describe)
                .clone(),
        }
    });
    Ok(results.collect())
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
