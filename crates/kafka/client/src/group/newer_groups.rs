//! Describes consumer (KIP-848), share (KIP-932) and streams groups (KIP-1071). DescribeGroups claims that they don't exist.

use bytes::Bytes;
use mainstem_protocol::messages::{
    ConsumerGroupDescribeRequest, ShareGroupDescribeRequest, StreamsGroupDescribeRequest,
    consumer_group_describe_response as consumer, share_group_describe_response as share,
    streams_group_describe_response as streams,
};
use mainstem_protocol::{ErrorCode, Request, Str};

use crate::admin::check;
use crate::{ClientError, Cluster, DescribedMember, GroupDetail, GroupKind};

/// What the three responses have in common.
struct Described {
    kind: GroupKind,
    error: (i16, Option<Str>),
    state: String,
    members: Vec<DescribedMember>,
}

impl Cluster {
    /// `None` if there is no such group, or if the broker lacks its protocol.
    pub(crate) async fn describe_newer_group(
        &self,
        group: &str,
    ) -> Result<Option<GroupDetail>, ClientError> {
        let ids = || vec![Str::from(group)];
        let request = ConsumerGroupDescribeRequest {
            group_ids: ids(),
            ..Default::default()
        };
        let found = self.describe_by(group, request, |it| it.groups.first().map(consumer_group));
        if let Some(found) = found.await? {
            return Ok(Some(found));
        }
        let request = ShareGroupDescribeRequest {
            group_ids: ids(),
            ..Default::default()
        };
        let found = self.describe_by(group, request, |it| it.groups.first().map(share_group));
        if let Some(found) = found.await? {
            return Ok(Some(found));
        }
        let request = StreamsGroupDescribeRequest {
            group_ids: ids(),
            ..Default::default()
        };
        self.describe_by(group, request, |it| it.groups.first().map(streams_group))
            .await
    }

    async fn describe_by<R: Request + Clone>(
        &self,
        group: &str,
        request: R,
        read: fn(&R::Response) -> Option<Described>,
    ) -> Result<Option<GroupDetail>, ClientError> {
        let code = |response: &R::Response| read(response).map_or(0, |found| found.error.0);
        let (response, coordinator) =
            match self.ask_coordinator(group, |_| request.clone(), code).await {
                Err(ClientError::Unsupported { .. }) => return Ok(None),
                asked => asked?,
            };
        read(&response).map_or(Ok(None), |found| detail(group, found, coordinator))
    }
}

fn detail(
    group: &str,
    found: Described,
    coordinator: String,
) -> Result<Option<GroupDetail>, ClientError> {
    let (code, message) = found.error;
    // A broker may advertise the API while the protocol is disabled.
    if matches!(
        ErrorCode::from_code(code),
        ErrorCode::GroupIdNotFound | ErrorCode::UnsupportedVersion
    ) {
        return Ok(None);
    }
    check(format!("group {group}"), code, message.as_ref())?;
    Ok(Some(GroupDetail {
        group: group.to_owned(),
        kind: found.kind,
        state: found.state,
        members: found.members,
        coordinator,
    }))
}

fn consumer_group(found: &consumer::DescribedGroup) -> Described {
    let members = found.members.iter().map(|it| {
        let topics = it.assignment.topic_partitions.iter();
        let topics = topics.map(|topic| (&topic.topic_name, &topic.partitions));
        member([&it.member_id, &it.client_id, &it.client_host], topics)
    });
    Described {
        kind: GroupKind::Consumer,
        error: (found.error_code, found.error_message.clone()),
        state: found.group_state.to_string(),
        members: members.collect(),
    }
}

fn share_group(found: &share::DescribedGroup) -> Described {
    let members = found.members.iter().map(|it| {
        let topics = it.assignment.topic_partitions.iter();
        let topics = topics.map(|topic| (&topic.topic_name, &topic.partitions));
        member([&it.member_id, &it.client_id, &it.client_host], topics)
    });
    Described {
        kind: GroupKind::Share,
        error: (found.error_code, found.error_message.clone()),
        state: found.group_state.to_string(),
        members: members.collect(),
    }
}

/// An active task reads its partition of each source of its subtopology. A source with fewer partitions than the others may lack it.
fn streams_group(found: &streams::DescribedGroup) -> Described {
    let parts = found
        .topology
        .as_ref()
        .and_then(|it| it.subtopologies.as_deref());
    let members = found.members.iter().map(|it| {
        let topics = it.assignment.active_tasks.iter().flat_map(|tasks| {
            let parts = parts.unwrap_or_default().iter();
            let part = parts.filter(|part| part.subtopology_id == tasks.subtopology_id);
            let sources = part.flat_map(|part| {
                let inner = part.repartition_source_topics.iter().map(|it| &it.name);
                part.source_topics.iter().chain(inner)
            });
            sources.map(|topic| (topic, &tasks.partitions))
        });
        member([&it.member_id, &it.client_id, &it.client_host], topics)
    });
    Described {
        kind: GroupKind::Streams,
        error: (found.error_code, found.error_message.clone()),
        state: found.group_state.to_string(),
        members: members.collect(),
    }
}

fn member<'a>(
    [id, client_id, host]: [&Str; 3],
    topics: impl Iterator<Item = (&'a Str, &'a Vec<i32>)>,
) -> DescribedMember {
    let partitions =
        topics.flat_map(|(topic, all)| all.iter().map(|index| (topic.to_string(), *index)));
    DescribedMember {
        id: id.to_string(),
        client_id: client_id.to_string(),
        host: host.trim_start_matches('/').to_owned(),
        partitions: partitions.collect(),
        assignment: Bytes::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_has_its_assignments_or_is_missing_or_refused() {
        let mut member = consumer::Member::default();
        member.assignment.topic_partitions = vec![consumer::TopicPartitions {
            topic_name: Str::from("orders"),
            partitions: vec![2],
            ..Default::default()
        }];
        for (code, expected) in [
            (ErrorCode::None, Some(Some(vec![("orders".to_owned(), 2)]))),
            (ErrorCode::GroupIdNotFound, Some(None)),
            (ErrorCode::UnsupportedVersion, Some(None)),
            (ErrorCode::GroupAuthorizationFailed, None),
        ] {
            let found = consumer_group(&consumer::DescribedGroup {
                error_code: code.code(),
                members: vec![member.clone()],
                ..Default::default()
            });
            let read = detail("g", found, String::new())
                .map(|group| Some(group?.members.pop()?.partitions));
            assert_eq!(read.ok(), expected, "{code}");
        }
    }

    #[test]
    fn a_streams_member_reads_the_sources_of_its_active_tasks() {
        let part = |id: &str| streams::Subtopology {
            subtopology_id: Str::from(id),
            source_topics: vec![Str::from(format!("source-{id}"))],
            repartition_source_topics: vec![streams::TopicInfo {
                name: Str::from(format!("inner-{id}")),
                ..Default::default()
            }],
            ..Default::default()
        };
        let tasks = |id: &str| streams::TaskIds {
            subtopology_id: Str::from(id),
            partitions: vec![3],
        };
        let mut member = streams::Member::default();
        member.assignment.active_tasks = vec![tasks("b")];
        member.assignment.standby_tasks = vec![tasks("a")];
        let found = streams_group(&streams::DescribedGroup {
            topology: Some(streams::Topology {
                epoch: 0,
                subtopologies: Some(vec![part("a"), part("b")]),
            }),
            members: vec![member],
            ..Default::default()
        });
        let expected = ["source-b", "inner-b"].map(|topic| (topic.to_owned(), 3));
        assert_eq!(found.members[0].partitions, expected);
    }
}
