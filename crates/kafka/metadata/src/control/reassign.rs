//! AlterPartitionReassignments (key 45) and ElectLeaders (key 43).
//!
//! Every partition has one replica, on the only broker. So a request asks either for the current state, or for something impossible.

use mainstem_protocol::messages::alter_partition_reassignments_request::ReassignablePartition;
use mainstem_protocol::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use mainstem_protocol::messages::elect_leaders_request::TopicPartitions;
use mainstem_protocol::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use mainstem_protocol::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, ElectLeadersRequest,
    ElectLeadersResponse,
};
use mainstem_protocol::{ErrorCode, Str};

use super::create_topics::check_replicas;
use super::errors::{ElectionError, ReassignError, fields};
use crate::{MetadataImage, PartitionState};

fn partition<'a>(image: &'a MetadataImage, topic: &str, index: i32) -> Option<&'a PartitionState> {
    let topic = image.topic(topic)?;
    topic.partitions.get(usize::try_from(index).ok()?)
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

const ELECTION_TYPES: std::ops::RangeInclusive<i8> = 0..=1;

/// Why a partition doesn't elect a leader.
fn not_elected(image: &MetadataImage, topic: &Str, index: i32) -> ElectionError {
    if image.topic(topic).is_none() {
        let topic = topic.clone();
        return ElectionError::UnknownTopic { topic };
    }
    match partition(image, topic, index) {
        Some(_) => ElectionError::NotNeeded,
        None => ElectionError::UnknownPartition {
            topic: topic.clone(),
            partition: index,
        },
    }
}

/// Elects no leader, because the only replica leads already.
pub fn elect_leaders(image: &MetadataImage, request: &ElectLeadersRequest) -> ElectLeadersResponse {
    let election_type = request.election_type;
    let known_type = ELECTION_TYPES.contains(&election_type);
    let one = |topic: &TopicPartitions| {
        let results = topic.partitions.iter().map(|index| {
            let error = match known_type {
                true => not_elected(image, &topic.topic, *index),
                false => ElectionError::UnknownType { election_type },
            };
            let (error_code, error_message) = fields(error.code(), &error);
            PartitionResult {
                partition_id: *index,
                error_code,
                error_message,
            }
        });
        ReplicaElectionResult {
            topic: topic.topic.clone(),
            partition_result: results.collect(),
        }
    };
    let results = match &request.topic_partitions {
        Some(asked) => asked.iter().map(one).collect(),
        // A request for all partitions returns only those that need an election: none.
        None if known_type => image
            .topics()
            .map(|topic| ReplicaElectionResult {
                topic: topic.name.clone(),
                partition_result: Vec::new(),
            })
            .collect(),
        None => Vec::new(),
    };
    let code = if known_type {
        ErrorCode::None
    } else {
        ErrorCode::InvalidRequest
    };
    ElectLeadersResponse {
        error_code: code.code(),
        replica_election_results: results,
        ..ElectLeadersResponse::default()
    }
}
