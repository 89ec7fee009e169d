//! Describes groups of the new consumer protocol (KIP-848). DescribeGroups claims that they don't exist.

use bytes::Bytes;
use mainstem_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse,
    consumer_group_describe_response as wire,
};
use mainstem_protocol::{ErrorCode, Str};

use crate::admin::check;
use crate::{ClientError, Cluster, GroupDetail, Member};

impl Cluster {
    /// `None` if there is no such group, or if the broker lacks the protocol.
    pub(crate) async fn describe_consumer_group(
        &self,
        group: &str,
    ) -> Result<Option<GroupDetail>, ClientError> {
        let request = |_| ConsumerGroupDescribeRequest {
            group_ids: vec![Str::from(group)],
            include_authorized_operations: false,
        };
        let code = |response: &ConsumerGroupDescribeResponse| {
            response.groups.first().map_or(0, |group| group.error_code)
        };
        let (mut response, coordinator) = match self.ask_coordinator(group, request, code).await {
            Err(ClientError::Unsupported { .. }) => return Ok(None),
            asked => asked?,
        };
        response
            .groups
            .pop()
            .map_or(Ok(None), |found| detail(&found, coordinator))
    }
}

fn detail(
    found: &wire::DescribedGroup,
    coordinator: String,
) -> Result<Option<GroupDetail>, ClientError> {
    // A broker may advertise the API while the protocol is disabled.
    if matches!(
        ErrorCode::from_code(found.error_code),
        ErrorCode::GroupIdNotFound | ErrorCode::UnsupportedVersion
    ) {
        return Ok(None);
    }
    let group = found.group_id.to_string();
    check(
        &format!("group {group}"),
        found.error_code,
        found.error_message.as_ref(),
    )?;
    Ok(Some(GroupDetail {
        group,
        state: found.group_state.to_string(),
        members: found.members.iter().map(member).collect(),
        coordinator,
    }))
}

fn member(member: &wire::Member) -> Member {
    let partitions = member.assignment.topic_partitions.iter().flat_map(|topic| {
        let indexes = topic.partitions.iter();
        indexes.map(|index| (topic.topic_name.to_string(), *index))
    });
    Member {
        id: member.member_id.to_string(),
        client_id: member.client_id.to_string(),
        host: member.client_host.trim_start_matches('/').to_owned(),
        partitions: partitions.collect(),
        assignment: Bytes::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_has_its_assignments_or_is_missing_or_refused() {
        let mut member = wire::Member::default();
        member.assignment.topic_partitions = vec![wire::TopicPartitions {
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
            let found = wire::DescribedGroup {
                error_code: code.code(),
                members: vec![member.clone()],
                ..Default::default()
            };
            let read =
                detail(&found, String::new()).map(|group| Some(group?.members.pop()?.partitions));
            assert_eq!(read.ok(), expected, "{code}");
        }
    }
}
