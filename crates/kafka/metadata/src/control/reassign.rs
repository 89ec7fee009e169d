//! AlterPartitionReassignments (key 45) and ListPartitionReassignments (key 46), as in KIP-455.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_protocol::Str;
use mainstem_protocol::messages::alter_partition_reassignments_request::ReassignablePartition;
use mainstem_protocol::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use mainstem_protocol::messages::list_partition_reassignments_response::{
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use mainstem_protocol::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse, MetadataRecord,
};

use super::Decision;
use super::create_topics::check_replicas;
use super::errors::{ReassignError, fields};
use super::features::is_cluster;
use super::partition_change::{Candidates, PartitionChange, TopicRules};
use crate::limits::RECORDS_PER_REQUEST_MAX;
use crate::{AUDIT_TOPIC, MetadataImage};

fn reassign(
    image: &MetadataImage,
    (name, asked): (&Str, &ReassignablePartition),
    may_change_factor: bool,
) -> Result<Option<MetadataRecord>, ReassignError> {
    let (topic, partition) = (name.clone(), asked.partition_index);
    let Some(found) = image.topic(name) else {
        return Err(ReassignError::UnknownTopic { topic });
    };
    let state = found.partition(partition);
    let state = state.ok_or(ReassignError::UnknownPartition { topic, partition })?;
    let mut change = PartitionChange::new(TopicRules::new(image, found), partition, state);
    let candidates = Candidates::new(image);
    let Some(target) = &asked.replicas else {
        if !state.is_moving() || !is_cluster(image) {
            return Err(ReassignError::NothingToCancel);
        }
        let is_undone = change.cancel_move(&candidates);
        return (is_undone.then(|| change.record())).ok_or(ReassignError::UncleanCancel);
    };
    check_replicas(image, target)?;
    let (from, to) = (state.target().len(), target.len());
    if (from != to && !may_change_factor) || (to < from && *name == AUDIT_TOPIC) {
        return Err(ReassignError::Factor { from, to });
    }
    if is_cluster(image) {
        change.begin_move(image, target);
        change.finish_move(&candidates);
    } else if *target != state.replicas {
        return Err(ReassignError::Alone);
    }
    Ok(change.record())
}

/// Starts, redirects or cancels moves. Each partition succeeds or fails on its own.
pub fn alter_partition_reassignments(
    image: &MetadataImage,
    request: &AlterPartitionReassignmentsRequest,
) -> Decision<AlterPartitionReassignmentsResponse> {
    // Each record builds on the image, so the last one for a partition replaces the others.
    let mut records = BTreeMap::new();
    let mut response = AlterPartitionReassignmentsResponse {
        error_message: request.topics.is_empty().then_some(Str::EMPTY),
        allow_replication_factor_change: request.allow_replication_factor_change,
        ..AlterPartitionReassignmentsResponse::default()
    };
    for topic in &request.topics {
        let partitions = topic.partitions.iter().map(|asked| {
            let decided = match records.len() < RECORDS_PER_REQUEST_MAX {
                true => reassign(
                    image,
                    (&topic.name, asked),
                    request.allow_replication_factor_change,
                ),
                false => Err(ReassignError::TooMany),
            };
            let partition_index = asked.partition_index;
            let stored = decided.map(|it| records.insert((&topic.name, partition_index), it));
            let error = stored.err().map(|error| fields(error.code(), &error));
            let (error_code, error_message) = error.unwrap_or_default();
            ReassignablePartitionResponse {
                partition_index,
                error_code,
                error_message,
            }
        });
        response.responses.push(ReassignableTopicResponse {
            name: topic.name.clone(),
            partitions: partitions.collect(),
        });
    }
    let records = records.into_values().flatten().collect();
    Decision { records, response }
}

pub fn list_partition_reassignments(
    image: &MetadataImage,
    request: &ListPartitionReassignmentsRequest,
) -> ListPartitionReassignmentsResponse {
    let named = request.topics.iter().flatten().flat_map(|topic| {
        let indexes = topic.partition_indexes.iter();
        let exists = |index: &&i32| {
            image
                .topic(&topic.name)
                .is_some_and(|it| it.partition(**index).is_some())
        };
        indexes.filter(exists).map(|index| (&topic.name, *index))
    });
    let named = BTreeSet::from_iter(named);
    let topics = image.topics().map(|topic| {
        let is_asked = |index| request.topics.is_none() || named.contains(&(&topic.name, index));
        let all = (0..).zip(&topic.partitions);
        let moving = all.filter(|(index, state)| state.is_moving() && is_asked(*index));
        let partitions = moving.map(|(partition_index, state)| OngoingPartitionReassignment {
            partition_index,
            replicas: state.replicas.clone(),
            adding_replicas: state.adding.clone(),
            removing_replicas: state.removing.clone(),
        });
        OngoingTopicReassignment {
            name: topic.name.clone(),
            partitions: partitions.collect(),
        }
    });
    ListPartitionReassignmentsResponse {
        error_message: None,
        topics: topics.filter(|it| !it.partitions.is_empty()).collect(),
        ..ListPartitionReassignmentsResponse::default()
    }
}
