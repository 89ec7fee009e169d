//! The audit topic. Only the node creates and configures it; the decisions for clients' requests reject its name.

use std::collections::BTreeMap;

use mainstem_protocol::messages::{MetadataRecord, TopicRecord};
use mainstem_protocol::{Str, Uuid};

use super::configs::{current, difference};
use super::placement::new_partition;
use crate::image::partition_record;
use crate::{AUDIT_TOPIC, ConfigResource, MetadataImage, Topic};

/// What the audit topic must look like.
#[derive(Clone, Debug)]
pub struct AuditTopic {
    /// The id to use if the topic doesn't exist.
    pub new_id: Uuid,
    pub broker: i32,
    pub partitions: i32,
    pub configs: BTreeMap<Str, Str>,
}

/// The records that create the topic, or bring it up to date. A topic whose name differs only in dots and underscores is no obstacle: a client could
/// otherwise prevent the audit log.
pub fn prepare_audit_topic(image: &MetadataImage, wanted: &AuditTopic) -> Vec<MetadataRecord> {
    let name = Str::from_static(AUDIT_TOPIC);
    let mut records: Vec<MetadataRecord> = Vec::new();
    let new = Topic {
        name: name.clone(),
        id: wanted.new_id,
        partitions: Vec::new(),
    };
    let topic = image.topic(&name).map(|topic| &**topic).unwrap_or_else(|| {
        let (name, topic_id) = (name.clone(), new.id);
        records.push(TopicRecord { name, topic_id }.into());
        &new
    });
    let resource = ConfigResource::topic(&name);
    records.extend(difference(
        &resource,
        &current(image, &resource),
        &wanted.configs,
    ));
    let state = new_partition(image, vec![wanted.broker]);
    for index in (0..wanted.partitions).skip(topic.partitions.len()) {
        records.push(partition_record(topic, index, &state).into());
    }
    records
}
