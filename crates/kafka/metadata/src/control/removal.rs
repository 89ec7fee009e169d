//! Removes a node. An operator adds it to `cluster.leaving`, the balancer empties it, and then it is unregistered.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_protocol::messages::{MetadataRecord, UnregisterBrokerRecord};

use super::configs::{cluster_record, current, difference};
use crate::config::cluster::LEAVING;
use crate::health::ailment_record;
use crate::{ConfigResource, MetadataImage};

/// The leaving nodes that have no replica.
pub fn emptied_nodes(image: &MetadataImage) -> BTreeSet<i32> {
    let mut empty = image.leaving();
    for state in image.topics().flat_map(|topic| &topic.partitions) {
        if empty.is_empty() {
            break;
        }
        empty.retain(|id| !state.replicas.contains(id));
    }
    empty
}

/// Forgets a node and its properties, so that a new node can get its id. The records must share a batch.
pub fn unregister(image: &MetadataImage, broker_id: i32) -> Vec<MetadataRecord> {
    let others = image.leaving().into_iter().filter(|id| *id != broker_id);
    let others = Vec::from_iter(others.map(|id| id.to_string())).join(",");
    let own = ConfigResource::broker(broker_id);
    let mut records = difference(&own, &current(image, &own), &BTreeMap::new());
    records.push(cluster_record(
        LEAVING,
        Some(&*others).filter(|it| !it.is_empty()),
    ));
    records.extend(
        image
            .ailment(broker_id)
            .map(|_| ailment_record(broker_id, None)),
    );
    let broker_epoch = image.broker(broker_id).map_or(-1, |broker| broker.epoch);
    records.push(
        UnregisterBrokerRecord {
            broker_id,
            broker_epoch,
        }
        .into(),
    );
    records
}
