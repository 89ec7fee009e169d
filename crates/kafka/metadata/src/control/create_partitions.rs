//! CreatePartitions (key 37).

use std::collections::BTreeSet;

use mainstem_protocol::batch::{first_epoch_after, growths_of};
use mainstem_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use mainstem_protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use mainstem_protocol::messages::{
    CreatePartitionsRequest, CreatePartitionsResponse, MetadataRecord,
};

use super::create_topics::check_replicas;
use super::errors::{CreatePartitionsError, fields};
use super::min_isr::min_isr;
use super::placement::Placer;
use super::{Decision, MutationQuota};
use crate::image::partition_record;
use crate::limits::PARTITIONS_PER_REQUEST_MAX;
use crate::mirror::MirrorPhase;
use crate::{AUDIT_TOPIC, MetadataImage, PartitionState, TopicImage};

/// Adds partitions to topics. Each topic succeeds or fails on its own.
pub fn create_partitions(
    image: &MetadataImage,
    request: &CreatePartitionsRequest,
    quota: MutationQuota<'_>,
) -> Decision<CreatePartitionsResponse> {
    let mut seen = BTreeSet::new();
    let mut repeated = BTreeSet::new();
    for topic in &request.topics {
        if !seen.insert(&topic.name) {
            repeated.insert(&topic.name);
        }
    }
    let asked = request.topics.iter();
    let asked: Vec<_> = asked.filter(|topic| seen.remove(&topic.name)).collect();
    let once = asked.iter().filter(|topic| !repeated.contains(&topic.name));
    let added: usize = once.map(|topic| partitions_added(image, topic)).sum();
    let is_too_many = added > PARTITIONS_PER_REQUEST_MAX.unsigned_abs() as usize;
    let mut records = Vec::new();
    let mut results = Vec::with_capacity(asked.len());
    for topic in asked {
        let planned = if is_too_many {
            Err(CreatePartitionsError::TooMany)
        } else if repeated.contains(&topic.name) {
            Err(CreatePartitionsError::Repeated)
        } else if is_mirrored(image, &topic.name) {
            Err(CreatePartitionsError::Mirrored)
        } else {
            plan(image, topic, quota)
        };
        let (error_code, error_message) = match planned {
            Ok((topic, added)) => {
                if !request.validate_only {
                    records.extend(grown(topic, added, 0));
                }
                (0, None)
            }
            Err(error) => fields(error.code(), &error),
        };
        results.push(CreatePartitionsTopicResult {
            name: topic.name.detached(),
            error_code,
            error_message,
        });
    }
    Decision {
        records,
        response: CreatePartitionsResponse {
            results,
            ..CreatePartitionsResponse::default()
        },
    }
}

/// Gives a mirrored topic the partitions of its source, which has grown so often. The error is for people.
///
/// Copied batches get the mirror's leader epoch. It counts one growth more than the source's, so no stored version beats a later record.
pub fn grow_mirror(
    image: &MetadataImage,
    topic: &TopicImage,
    (count, growths): (i32, u16),
) -> Result<Vec<MetadataRecord>, String> {
    let request = CreatePartitionsTopic {
        name: topic.name.clone(),
        count,
        assignments: None,
    };
    let added = match partitions_added(image, &request) {
        0 if growths == 0 || topic.growths() > growths => return Ok(Vec::new()),
        0 => Vec::new(),
        _ => (plan(image, &request, &|_| true).map_err(|it| it.to_string())?).1,
    };
    Ok(grown(topic, added, growths))
}

impl TopicImage {
    /// How often it has got more partitions.
    pub fn growths(&self) -> u16 {
        let epochs = self.partitions.iter().map(|it| it.leader_epoch);
        epochs.max().map_or(0, growths_of)
    }
}

fn is_mirrored(image: &MetadataImage, name: &str) -> bool {
    let topic = image.topic(name);
    topic.is_some_and(|it| MirrorPhase::of(image, it.id) != MirrorPhase::Open)
}

fn partitions_added(image: &MetadataImage, request: &CreatePartitionsTopic) -> usize {
    let there = image
        .topic(&request.name)
        .map(|topic| topic.partitions.len());
    let wanted = usize::try_from(request.count).unwrap_or(0);
    there.map_or(0, |there| wanted.saturating_sub(there))
}

fn plan<'a>(
    image: &'a MetadataImage,
    request: &CreatePartitionsTopic,
    quota: MutationQuota<'_>,
) -> Result<(&'a TopicImage, Vec<PartitionState>), CreatePartitionsError> {
    let topic = image.topic(&request.name);
    let topic = topic.ok_or(CreatePartitionsError::UnknownTopic)?;
    if topic.name == AUDIT_TOPIC {
        return Err(CreatePartitionsError::AuditTopic);
    }
    let there = topic.partitions.len();
    let wanted = usize::try_from(request.count).unwrap_or(0);
    if wanted == there {
        return Err(CreatePartitionsError::SameCount { count: there });
    }
    if wanted < there {
        return Err(CreatePartitionsError::Fewer {
            topic: topic.name.clone(),
            count: there,
            wanted: request.count,
        });
    }
    let added = wanted - there;
    let factor = topic
        .partitions
        .first()
        .map_or(1, |state| state.replicas.len());
    let placer = Placer::new(image, topic.id, min_isr(image, &topic.name));
    let states = match &request.assignments {
        None => placer.place(there..wanted, factor)?,
        Some(assignments) => {
            if assignments.len() != added {
                let assignments = assignments.len();
                return Err(CreatePartitionsError::AssignmentCount { added, assignments });
            }
            let mut states = Vec::with_capacity(added);
            for (at, assignment) in (there..).zip(assignments) {
                check_replicas(image, &assignment.broker_ids)?;
                states.push(placer.assign(at, assignment.broker_ids.clone())?);
            }
            states
        }
    };
    if !quota(added) {
        return Err(CreatePartitionsError::Throttled);
    }
    Ok((topic, states))
}

/// Adds partitions, and moves all partitions to the leader epoch that counts this addition, and at least `earlier` ones.
fn grown(topic: &TopicImage, added: Vec<PartitionState>, earlier: u16) -> Vec<MetadataRecord> {
    let first = first_epoch_after(topic.growths().max(earlier).saturating_add(1));
    let old = topic.partitions.iter().map(|old| PartitionState {
        leader_epoch: old.leader_epoch + 1,
        partition_epoch: old.partition_epoch + 1,
        ..old.clone()
    });
    let record = |(index, mut state): (i32, PartitionState)| {
        state.leader_epoch = state.leader_epoch.max(first);
        partition_record(topic, index, &state).into()
    };
    (0..).zip(old.chain(added)).map(record).collect()
}
