//! OffsetFetch (key 9): one group up to version 7, several from version 8 on. Topics have ids from version 10 on.

use mainstem_access::Operation::Describe;
use mainstem_access::Resource;
use mainstem_coordinator::group::{
    CommittedOffset, GroupInput, GroupReply, PartitionOffset, TopicOffsets,
};
use mainstem_metadata::MetadataImage;
use mainstem_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use mainstem_protocol::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic, OffsetFetchResponseTopics,
};
use mainstem_protocol::messages::{OffsetFetchRequest, OffsetFetchResponse};
use mainstem_protocol::{ErrorCode, Str, Uuid};

use crate::guard::authorization::Check;
use crate::handlers::context::{RequestContext, Staged};

/// Memory for each group, topic and partition of the response, besides its strings.
const ENTRY_BYTES: usize = 256;

/// The requested topics and partitions. `None` means all.
type Wanted = Option<Vec<(Str, Vec<i32>)>>;

pub(crate) async fn handle(
    cx: RequestContext,
    request: OffsetFetchRequest,
) -> Staged<OffsetFetchResponse> {
    Staged::pending(async move {
        let require_stable = request.require_stable;
        let may_describe = cx.access.to(Describe);
        if cx.version >= 8 {
            let mut response = OffsetFetchResponse::default();
            for group in request.groups {
                let Some(fetched) = fetch_group(&cx, may_describe, group, require_stable).await
                else {
                    break;
                };
                response.groups.push(fetched);
            }
            return response;
        }
        let wanted: Wanted = request.topics.map(|topics| {
            topics
                .into_iter()
                .map(|topic| (topic.name, topic.partition_indexes))
                .collect()
        });
        // Before version 2, the response has no error code of its own, so each partition has it.
        let said_by_each = wanted.clone().filter(|_| cx.version < 2);
        let asked = ask(
            &cx,
            may_describe,
            request.group_id,
            None,
            wanted,
            require_stable,
        )
        .await;
        let found = match (asked, said_by_each) {
            (Ok(found), _) => found,
            (Err(code), Some(wanted)) => refused(wanted, code),
            (Err(code), None) => {
                return OffsetFetchResponse {
                    error_code: code.code(),
                    ..OffsetFetchResponse::default()
                };
            }
        };
        if !cx.budget.take(found_bytes(&found)).await {
            return OffsetFetchResponse::default();
        }
        OffsetFetchResponse {
            topics: old_topics(found),
            ..OffsetFetchResponse::default()
        }
    })
}

/// The requested partitions, all with the same error.
fn refused(wanted: Vec<(Str, Vec<i32>)>, code: ErrorCode) -> Vec<TopicOffsets> {
    let topics = wanted.into_iter().map(|(topic, partitions)| {
        let partitions = partitions.into_iter();
        let partitions = partitions.map(|partition| (partition, Err(code)));
        (topic, partitions.collect())
    });
    topics.collect()
}

/// Memory for these offsets in the response.
fn found_bytes(found: &[TopicOffsets]) -> usize {
    let topics = found.iter().map(|(topic, partitions)| {
        let texts = partitions.iter().map(|(_, value)| {
            let value = value.as_ref().ok().and_then(Option::as_ref);
            ENTRY_BYTES + value.map_or(0, |value| value.metadata.len())
        });
        ENTRY_BYTES + topic.len() + texts.sum::<usize>()
    });
    topics.sum()
}

async fn ask(
    cx: &RequestContext,
    may_describe: Check<'_>,
    group: Str,
    member: Option<(Str, i32)>,
    mut wanted: Wanted,
    require_stable: bool,
) -> Result<Vec<TopicOffsets>, ErrorCode> {
    may_describe.group(&group)?;
    let denied = wanted
        .as_mut()
        .map(|topics| may_describe.take_denied(topics, |may, (name, _)| may.topic(name)));
    let name = group.clone();
    let is_all = wanted.is_none();
    let input = move |id| GroupInput::FetchOffsets {
        member,
        id,
        group: name,
        wanted,
        require_stable,
    };
    cx.budget.pause();
    match cx.node.groups.ask(&group, input).await? {
        GroupReply::Offsets(found) => {
            let mut found = without_old_topics(&cx.node.metadata.load(), found, is_all);
            match denied {
                Some(denied) => found.extend(
                    denied
                        .into_iter()
                        .flat_map(|(topic, code)| refused(vec![topic], code)),
                ),
                None => found.retain(|(name, _)| may_describe.allows(Resource::topic(name))),
            }
            Ok(found)
        }
        GroupReply::Refused(refusal) => Err(refusal.code),
        _ => Err(ErrorCode::UnknownServerError),
    }
}

/// Removes the offsets of deleted topics. They don't apply to a new topic with the same name.
fn without_old_topics(
    image: &MetadataImage,
    mut found: Vec<TopicOffsets>,
    is_all: bool,
) -> Vec<TopicOffsets> {
    let is_old = |topic: &Str, value: &CommittedOffset| {
        let now = image.topic(topic).map(|topic| topic.id);
        !value.topic_id.is_zero() && now != Some(value.topic_id)
    };
    for (topic, partitions) in &mut found {
        for (_, value) in partitions.iter_mut() {
            if matches!(value, Ok(Some(value)) if is_old(topic, value)) {
                *value = Ok(None);
            }
        }
        partitions.retain(|(_, value)| *value != Ok(None) || !is_all);
    }
    found.retain(|(_, partitions)| !partitions.is_empty() || !is_all);
    found
}

/// The offset, its leader epoch, the client's metadata and the error code. Without an offset, the first three are -1, -1 and an empty string.
fn values(value: PartitionOffset) -> (i64, i32, Str, i16) {
    match value {
        Ok(Some(value)) => (value.offset, value.leader_epoch, value.metadata, 0),
        Ok(None) => (-1, -1, Str::EMPTY, 0),
        Err(code) => (-1, -1, Str::EMPTY, code.code()),
    }
}

fn old_topics(found: Vec<TopicOffsets>) -> Vec<OffsetFetchResponseTopic> {
    let topics = found.into_iter().map(|(name, partitions)| {
        let partitions = partitions.into_iter().map(|(partition_index, value)| {
            let (committed_offset, committed_leader_epoch, metadata, error_code) = values(value);
            OffsetFetchResponsePartition {
                partition_index,
                committed_offset,
                committed_leader_epoch,
                metadata: Some(metadata),
                error_code,
            }
        });
        OffsetFetchResponseTopic {
            name,
            partitions: partitions.collect(),
        }
    });
    topics.collect()
}

async fn fetch_group(
    cx: &RequestContext,
    may_describe: Check<'_>,
    group: OffsetFetchRequestGroup,
    require_stable: bool,
) -> Option<OffsetFetchResponseGroup> {
    let image = cx.node.metadata.load_full();
    let by_id = cx.version >= 10;
    let mut unknown = Vec::new();
    let wanted = group.topics.map(|topics| {
        let named = topics.into_iter().filter_map(|topic| {
            if !by_id {
                return Some((topic.name, topic.partition_indexes));
            }
            let name = image
                .topic_by_id(topic.topic_id)
                .map(|found| found.name.clone());
            if name.is_none() {
                unknown.push((topic.topic_id, topic.partition_indexes.clone()));
            }
            Some((name?, topic.partition_indexes))
        });
        named.collect()
    });
    // Administrators and classic members send neither an id nor an epoch.
    let member = Some((group.member_id.unwrap_or_default(), group.member_epoch));
    let member = member.filter(|(id, epoch)| !id.is_empty() || *epoch >= 0);
    let fetched = match ask(
        cx,
        may_describe,
        group.group_id.clone(),
        member,
        wanted,
        require_stable,
    )
    .await
    {
        Ok(found) => {
            let more = unknown.iter().map(|(_, partitions)| partitions.len());
            let bytes = found_bytes(&found) + more.sum::<usize>() * ENTRY_BYTES;
            if !cx.budget.take(bytes).await {
                return None;
            }
            let mut topics = new_topics(&image, found, by_id);
            topics.extend(
                unknown
                    .into_iter()
                    .map(|(id, partitions)| unknown_topic(id, partitions)),
            );
            OffsetFetchResponseGroup {
                group_id: group.group_id,
                topics,
                error_code: 0,
            }
        }
        Err(code) => OffsetFetchResponseGroup {
            group_id: group.group_id,
            topics: Vec::new(),
            error_code: code.code(),
        },
    };
    let bytes = ENTRY_BYTES + fetched.group_id.len();
    cx.budget.take(bytes).await.then_some(fetched)
}

fn unknown_topic(topic_id: Uuid, partitions: Vec<i32>) -> OffsetFetchResponseTopics {
    let partitions = partitions
        .into_iter()
        .map(|partition_index| OffsetFetchResponsePartitions {
            partition_index,
            committed_offset: -1,
            committed_leader_epoch: -1,
            metadata: Some(Str::EMPTY),
            error_code: ErrorCode::UnknownTopicId.code(),
        });
    OffsetFetchResponseTopics {
        topic_id,
        partitions: partitions.collect(),
        ..OffsetFetchResponseTopics::default()
    }
}

fn new_topics(
    image: &MetadataImage,
    found: Vec<TopicOffsets>,
    by_id: bool,
) -> Vec<OffsetFetchResponseTopics> {
    let topics = found.into_iter().filter_map(|(name, partitions)| {
        let topic_id = image.topic(&name).map_or(Uuid::ZERO, |topic| topic.id);
        if by_id && topic_id.is_zero() {
            return None; // the topic was deleted, so it has no id
        }
        let partitions = partitions.into_iter().map(|(partition_index, value)| {
            let (committed_offset, committed_leader_epoch, metadata, error_code) = values(value);
            OffsetFetchResponsePartitions {
                partition_index,
                committed_offset,
                committed_leader_epoch,
                metadata: Some(metadata),
                error_code,
            }
        });
        Some(OffsetFetchResponseTopics {
            name,
            topic_id,
            partitions: partitions.collect(),
        })
    });
    topics.collect()
}
