//! `min.insync.replicas`, as the controller and the leaders read it from the image.
//!
//! Eligible leader replicas (ELR, KIP-966) are safe only if both use the same value. So a broker can't have its own.

use std::collections::BTreeMap;

use mainstem_protocol::Str;
use mainstem_protocol::messages::{
    ClearElrRecord, ConfigRecord, MetadataRecord, PartitionChangeRecord,
};

use super::config_errors::AlterConfigsError;
use super::features::{ELR_FEATURE, is_cluster};
use crate::{ConfigResource, MetadataImage};

pub(super) const MIN_ISR: &str = "min.insync.replicas";

/// The topic's value, else the cluster-wide default, else 1. Callers cap it by the number of replicas.
pub fn min_isr(image: &MetadataImage, topic: &Str) -> usize {
    topic_value(image, topic, MIN_ISR).map_or(1, |value| parse_min_isr(value))
}

pub(super) fn parse_min_isr(value: &str) -> usize {
    value.trim().parse().unwrap_or(1).max(1)
}

/// A topic's property, else the cluster-wide default of the same name.
pub(super) fn topic_value<'a>(
    image: &'a MetadataImage,
    topic: &Str,
    name: &str,
) -> Option<&'a Str> {
    let value = |resource: ConfigResource| image.config(&resource)?.get(name);
    value(ConfigResource::topic(topic)).or_else(|| value(ConfigResource::ALL_BROKERS))
}

/// Sets the value of one broker. An empty name sets the cluster-wide default.
pub(super) fn min_isr_record(broker: Str, value: Option<usize>) -> MetadataRecord {
    let record = ConfigRecord {
        resource_type: ConfigResource::BROKER,
        resource_name: broker,
        name: Str::from_static(MIN_ISR),
        value: value.map(|value| Str::from(value.to_string())),
    };
    record.into()
}

/// Checks the new values of a resource. Returns the records that must precede them.
pub(super) fn prepare_min_isr(
    image: &MetadataImage,
    resource: &ConfigResource,
    after: &BTreeMap<Str, Str>,
) -> Result<Vec<MetadataRecord>, AlterConfigsError> {
    let old = image
        .config(resource)
        .and_then(|values| values.get(MIN_ISR));
    let new = after.get(MIN_ISR);
    if old == new || image.feature(ELR_FEATURE) == 0 || !is_cluster(image) {
        return Ok(Vec::new());
    }
    match (resource.resource_type, resource.name.is_empty(), new) {
        (ConfigResource::BROKER, false, Some(_)) => Err(AlterConfigsError::BrokerMinIsr),
        (ConfigResource::BROKER, true, None) => Err(AlterConfigsError::ClusterMinIsr),
        (ConfigResource::BROKER, true, Some(_)) | (ConfigResource::TOPIC, ..) => {
            Ok(clear_elr(image, &resource.name))
        }
        _ => Ok(Vec::new()),
    }
}

/// The records that must precede a new level of the ELR feature.
pub(super) fn prepare_elr_level(image: &MetadataImage, level: i16) -> Vec<MetadataRecord> {
    if level == image.feature(ELR_FEATURE) {
        return Vec::new();
    }
    if level == 0 {
        return clear_elr(image, &Str::EMPTY);
    }
    let is_set = |resource: &ConfigResource| {
        let values = image.config(resource);
        values.is_some_and(|values| values.contains_key(MIN_ISR))
    };
    let brokers = image.config_resources().filter(|resource| {
        resource.resource_type == ConfigResource::BROKER
            && !resource.name.is_empty()
            && is_set(resource)
    });
    let removals = brokers.map(|broker| min_isr_record(broker.name.clone(), None));
    let default =
        (!is_set(&ConfigResource::ALL_BROKERS)).then(|| min_isr_record(Str::EMPTY, Some(1)));
    default.into_iter().chain(removals).collect()
}

/// Clears the ELRs of a topic, or of all topics if the name is empty. Under a lower minimum, leaders commit without those replicas.
///
/// A partition without a leader gets its ELR back. It commits nothing, and would otherwise need an unclean election.
fn clear_elr(image: &MetadataImage, name: &Str) -> Vec<MetadataRecord> {
    let topic_name = name.detached();
    let mut records = vec![ClearElrRecord { topic_name }.into()];
    let topics = image.topics();
    for topic in topics.filter(|topic| name.is_empty() || topic.name == *name) {
        for (partition_id, state) in (0..).zip(&topic.partitions) {
            let (eligible, last) = (&state.eligible_leaders, &state.last_eligible_leaders);
            if state.leader < 0 && !(eligible.is_empty() && last.is_empty()) {
                let restore = PartitionChangeRecord {
                    partition_id,
                    topic_id: topic.id,
                    eligible_leader_replicas: Some(eligible.clone()),
                    last_known_elr: Some(last.clone()),
                    ..PartitionChangeRecord::default()
                };
                records.push(restore.into());
            }
        }
    }
    records
}
