//! AlterPartitionReassignments (key 45).
//!
//! Replicas can't move yet, so only a request for the current state succeeds.

use mainstem_protocol::Str;
use mainstem_protocol::messages::alter_partition_reassignments_request::ReassignablePartition;
use mainstem_protocol::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use mainstem_protocol::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
};

use super::create_topics::check_replicas;
use super::errors::{ReassignError, fields};
use crate::{MetadataImage, PartitionState};

fn partition<'a>(image: &'a MetadataImage, topic: &str, index: i32) -> Option<&'a PartitionState> {
    let topic = image.topic(topic)?;
    topic.partition(index)
}

fn reassign(
    image: &MetadataImage,
    topic: &Str,
    asked: &ReassignablePartition,
) -> Result<(), ReassignError> {
    if image.topic(topic).is_none() {
        let topic = topic.clone();
        return Err(ReassignError::UnknownTopic { topic });
    }
    let Some(state) = partition(image, topic, asked.partition_index) else {
        return Err(ReassignError::UnknownPartition {
            topic: topic.clone(),
            partition: asked.partition_index,
        });
    };
    let Some(replicas) = &asked.replicas else {
        // A reassignment never takes time here, so there is none to cancel.
        return Err(ReassignError::NothingToCancel);
    };
    check_replicas(image, replicas)?;
    match *replicas == state.replicas {
        true => Ok(()),
        false => Err(ReassignError::OtherReplicas),
    }
}

/// Accepts reassignments to the current replicas, and rejects all others.
pub fn alter_partition_reassignments(
    image: &MetadataImage,
    request: &AlterPartitionReassignmentsRequest,
) -> AlterPartitionReassignmentsResponse {
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|asked| {
            let (error_code, error_message) = match reassign(image, &topic.name, asked) {
                Ok(()) => (0, None),
                Err(error) => fields(error.code(), &error),
            };
            ReassignablePartitionResponse {
                partition_index: asked.partition_index,
                error_code,
                error_message,
            }
        });
        ReassignableTopicResponse {
            name: topic.name.clone(),
            partitions: partitions.collect(),
        }
    });
    AlterPartitionReassignmentsResponse {
        error_message: request.topics.is_empty().then_some(Str::EMPTY),
        responses: topics.collect(),
        ..AlterPartitionReassignmentsResponse::default()
    }
}
