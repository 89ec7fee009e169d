//! Tells each member which process has the state of which partition. Interactive queries are routed with this.
//!
//! A member echoes the *endpoint epoch* of the last list that it got, and gets the list again if the epoch differs. The epoch is a hash of the list's
//! inputs. A counter would start again on a new coordinator, where an old value could then stand for another list.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_protocol::Str;
use mainstem_protocol::messages::streams_group_heartbeat_response::{
    Endpoint, EndpointToPartitions, TopicPartition,
};
use mainstem_protocol::messages::{
    StreamsGroupCurrentMemberAssignmentValue as Current, StreamsGroupMemberMetadataValue as Member,
};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::layout::Layout;
use super::tasks::Unit;

/// The partition indexes of tasks, by subtopology.
type Indexes<'a> = BTreeMap<&'a Str, BTreeSet<i32>>;

/// The hash of one member's part in the list. 0 if it has no endpoint.
pub(super) fn fingerprint<'a>(
    id: &str,
    member: &Member,
    assigned: impl Iterator<Item = &'a Unit>,
) -> u64 {
    let Some(endpoint) = &member.user_endpoint else {
        return 0;
    };
    let add = |hash, bytes: &[u8]| xxh3_64_with_seed(bytes, hash);
    let start = add(
        add(endpoint.port.into(), id.as_bytes()),
        endpoint.host.as_bytes(),
    );
    assigned.fold(start, |hash, (role, task)| {
        let hash = add(add(hash, &[*role as u8]), task.subtopology.as_bytes());
        add(hash, &task.partition.to_le_bytes())
    })
}

/// 0 for the empty list, and positive for any other. Clients start with 0 or -1.
pub(super) fn epoch(fingerprints: u64, layout: &Layout) -> i32 {
    if fingerprints == 0 {
        return 0;
    }
    let hash = (fingerprints ^ layout.hash.cast_unsigned()) >> 33;
    i32::try_from(hash).expect("31 bits are left").max(1)
}

/// Each endpoint once, with the partitions of all its members.
pub(super) fn partitions<'a>(
    members: impl Iterator<Item = (&'a Member, &'a Current)>,
    layout: &Layout,
) -> Vec<EndpointToPartitions> {
    let mut endpoints: BTreeMap<_, [Indexes<'_>; 2]> = BTreeMap::new();
    for (member, current) in members {
        let Some(endpoint) = &member.user_endpoint else {
            continue;
        };
        let roles = endpoints
            .entry((&endpoint.host, endpoint.port))
            .or_default();
        for (indexes, list) in roles
            .iter_mut()
            .zip([&current.active_tasks, &current.standby_tasks])
        {
            for ids in list {
                indexes
                    .entry(&ids.subtopology_id)
                    .or_default()
                    .extend(&ids.partitions);
            }
        }
    }
    let entries = endpoints
        .into_iter()
        .map(|((host, port), [active, standby])| EndpointToPartitions {
            user_endpoint: Endpoint {
                host: host.clone(),
                port,
            },
            active_partitions: read_by(active, layout),
            standby_partitions: read_by(standby, layout),
        });
    entries.collect()
}

fn read_by(tasks: Indexes<'_>, layout: &Layout) -> Vec<TopicPartition> {
    let mut read = Vec::new();
    for (subtopology, indexes) in tasks {
        let shape = layout.subtopologies.get(subtopology);
        for (topic, count) in shape.into_iter().flat_map(|it| &it.inputs) {
            // Merged topics may differ in width.
            let partitions: Vec<_> = indexes.range(..*count).copied().collect();
            if !partitions.is_empty() {
                let topic = topic.clone();
                read.push(TopicPartition { topic, partitions });
            }
        }
    }
    read
}
