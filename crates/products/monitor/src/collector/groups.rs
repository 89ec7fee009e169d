//! Collects consumer groups: their members, their positions and their lag.

use std::collections::{BTreeMap, HashMap};

use futures::{StreamExt, stream};
use mainstem_client::{
    ClientError, Cluster, DescribedMember, GroupKind, GroupListing, ShareOffset,
};
use mainstem_protocol::Str;

use super::Failures;
use super::timestamps::Timestamps;
use crate::lag::LagHistory;
use crate::limits::REQUESTS_IN_FLIGHT;
use crate::model::{
    Group, GroupMember, GroupPartition, GroupTopic, Int64, Lag, Part, Partition, Snapshot,
};

#[derive(Default)]
pub(super) struct GroupCollector {
    timestamps: Timestamps,
    /// By group and topic.
    histories: HashMap<(String, String), LagHistory>,
}

impl GroupCollector {
    /// The snapshot has the topics already.
    pub(super) async fn collect(
        &mut self,
        cluster: &Cluster,
        snapshot: &Snapshot,
        failures: &mut Failures,
    ) -> Vec<Group> {
        let mut groups = Vec::new();
        failures
            .attempt(Part::Groups, read_all(cluster, snapshot, &mut groups))
            .await;
        groups.sort_by(|a, b| a.name.cmp(&b.name));
        self.timestamps
            .add_ages(cluster, snapshot, &mut groups)
            .await;
        let mut before = std::mem::take(&mut self.histories);
        for group in &mut groups {
            let is_job = mainstem_access::own_names::job_of_group(&group.name).is_some();
            for read in &mut group.topics {
                let Some(topic) = snapshot.topic(&read.topic) else {
                    continue;
                };
                read.partitions.iter_mut().for_each(without_done);
                let key = (group.name.clone(), read.topic.clone());
                let mut history = before.remove(&key).unwrap_or_default();
                read.lag = history.add(snapshot.at_ms, &read.partitions, topic);
                let is_held = |it: &crate::model::TopicSettings| {
                    it.retention_yields && it.retention_bytes.is_none()
                };
                if is_job && read.lag.lost == 0 && topic.config.as_ref().is_some_and(is_held) {
                    read.lag.lost_in_seconds = None;
                }
                self.histories.insert(key, history);
            }
            group.add_up();
        }
        groups
    }
}

/// Takes the records that a share group has finished out of its lag.
fn without_done(read: &mut GroupPartition) {
    if let Some((lag, open)) = read.lag.zip(read.open) {
        read.lag = Some(lag.min(open));
        if open == 0 {
            (read.behind_seconds, read.lost, read.is_lower_bound) = (Some(0.0), 0, false);
        }
    }
}

/// Moves the node's figures of deliveries to the share groups.
pub(super) fn add_queues(snapshot: &mut Snapshot) {
    let Some(health) = &mut snapshot.health else {
        return;
    };
    let (mut queues, groups) = (
        std::mem::take(&mut health.queues),
        snapshot.groups.iter_mut(),
    );
    for group in groups.filter(|group| group.kind == GroupKind::Share.name()) {
        for read in &mut group.topics {
            let key = (group.name.clone(), read.topic.clone());
            // Zeros would claim that nothing happens in the partitions of other nodes.
            let none_yet = (snapshot.nodes.len() == 1).then(Default::default);
            let at = snapshot
                .topics
                .binary_search_by_key(&&read.topic, |it| &it.name);
            let mut partitions = at
                .into_iter()
                .flat_map(|at| &snapshot.topics[at].partitions);
            let leads =
                snapshot.own_node.is_none() || partitions.any(|it| it.leader == snapshot.own_node);
            read.queue = queues.remove(&key).filter(|_| leads).or(none_yet);
        }
        group.add_up();
    }
}

/// A group that fails doesn't stop the others.
async fn read_all(
    cluster: &Cluster,
    snapshot: &Snapshot,
    groups: &mut Vec<Group>,
) -> Result<(), ClientError> {
    let mut listings = cluster.groups().await?;
    // Workers use groups to share their tasks. Those read no topics.
    listings.retain(|listing| {
        matches!(
            listing.protocol_type.as_str(),
            "" | "consumer" | "share" | "streams"
        )
    });
    let known = cluster.committed_of_all(&listings).await;
    let mut results = stream::iter(listings.into_iter().zip(known))
        .map(|(listing, known)| read(cluster, snapshot, listing, known))
        .buffer_unordered(REQUESTS_IN_FLIGHT);
    let mut outcome = Ok(());
    while let Some(result) = results.next().await {
        outcome = outcome.and(result.map(|group| groups.push(group)));
    }
    outcome
}

/// `known` has its committed offsets, if they are read already.
async fn read(
    cluster: &Cluster,
    snapshot: &Snapshot,
    listing: GroupListing,
    known: Option<BTreeMap<(Str, i32), i64>>,
) -> Result<Group, ClientError> {
    let kind = GroupKind::named(&listing.kind);
    let committed = if kind == GroupKind::Share {
        cluster.share_offsets(&listing.group).await?
    } else {
        let offsets = match known {
            Some(known) => known,
            None => cluster.committed(&listing.group).await?,
        };
        let at = |start| ShareOffset { start, lag: None };
        offsets
            .into_iter()
            .map(|(place, offset)| (place, at(Some(offset))))
            .collect()
    };
    let members = match listing.state.as_str() {
        "Empty" => Vec::new(),
        _ => cluster
            .describe_group(&listing.group)
            .await?
            .map(|group| group.members)
            .unwrap_or_default(),
    };
    let member = |member: DescribedMember| GroupMember {
        id: member.id,
        client_id: member.client_id,
        host: member.host,
        partitions: member.partitions.len(),
    };
    Ok(Group {
        name: listing.group,
        kind: kind.name().to_owned(),
        queue: None,
        state: mainstem_client::state_word(&listing.state),
        topics: positions(snapshot, &committed, &members),
        members: members.into_iter().map(member).collect(),
        lag: Lag::default(),
    })
}

fn positions(
    snapshot: &Snapshot,
    committed: &BTreeMap<(Str, i32), ShareOffset>,
    members: &[DescribedMember],
) -> Vec<GroupTopic> {
    let mut topics: BTreeMap<&str, BTreeMap<i32, GroupPartition>> = BTreeMap::new();
    for ((topic, index), offset) in committed {
        let read = topics.entry(topic).or_default().entry(*index).or_default();
        read.committed = offset.start.map(Int64);
        read.open = offset.lag.map(i64::unsigned_abs);
    }
    for member in members {
        for (topic, index) in &member.partitions {
            topics
                .entry(topic)
                .or_default()
                .entry(*index)
                .or_default()
                .member = Some(member.id.clone());
        }
    }
    let existing = topics.into_iter().filter_map(|(name, partitions)| {
        let topic = snapshot.topic(name)?;
        let partitions = partitions
            .into_iter()
            .filter_map(|(index, read)| Some(with_lag(read, topic.partition(index)?)));
        Some(GroupTopic {
            topic: name.to_owned(),
            lag: Lag::default(),
            partitions: partitions.collect(),
            queue: None,
        })
    });
    existing.collect()
}

fn with_lag(mut read: GroupPartition, log: &Partition) -> GroupPartition {
    (read.index, read.end) = (log.index, log.end);
    if let (Some(Int64(committed)), Some(Int64(start)), Some(Int64(end))) =
        (read.committed, log.start, log.end)
    {
        let next = committed.max(start);
        // The end was read first, so a busy group can be past it.
        read.lag = Some(end.max(next).abs_diff(next));
        read.lost = next.abs_diff(committed);
        read.is_lower_bound = read.lost > 0;
        read.behind_seconds = (next >= end).then_some(0.0);
    }
    read
}
