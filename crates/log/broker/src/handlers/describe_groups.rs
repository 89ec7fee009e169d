//! DescribeGroups (key 15).

use mainstem_access::Operation::Describe;
use mainstem_access::Resource;
use mainstem_coordinator::group::{GroupDescription, GroupInput, GroupReply};
use mainstem_protocol::messages::describe_groups_response::{DescribedGroup, DescribedGroupMember};
use mainstem_protocol::messages::{DescribeGroupsRequest, DescribeGroupsResponse};
use mainstem_protocol::{ErrorCode, Str};

use crate::handlers::context::{RequestContext, Staged};

/// Memory for one group or member of the response, besides its strings.
const ENTRY_BYTES: usize = 512;

pub(crate) async fn handle(
    cx: RequestContext,
    request: DescribeGroupsRequest,
) -> Staged<DescribeGroupsResponse> {
    Staged::pending(async move {
        let may_describe = cx.access.to(Describe);
        let mut response = DescribeGroupsResponse::default();
        for group in request.groups {
            let name = group.clone();
            cx.budget.pause();
            let input = move |id| GroupInput::Describe { id, group: name };
            let asked = match may_describe.group(&group) {
                Ok(()) => cx.node.groups.ask(&group, input).await,
                Err(code) => Err(code),
            };
            let mut entry = match asked {
                Ok(GroupReply::Described(Some(description))) => described(group, description),
                Ok(GroupReply::Described(None)) => missing(cx.version, group, None),
                Ok(GroupReply::Refused(refusal)) => missing(cx.version, group, refusal.message),
                other => DescribedGroup {
                    error_code: other.err().unwrap_or(ErrorCode::UnknownServerError).code(),
                    group_id: group,
                    ..DescribedGroup::default()
                },
            };
            if entry.error_code == ErrorCode::None.code() {
                entry.authorized_operations = cx.access.operations(
                    request.include_authorized_operations,
                    Resource::group(&entry.group_id),
                );
            }
            if !cx.budget.take(entry_bytes(&entry)).await {
                return response;
            }
            response.groups.push(entry);
        }
        response
    })
}

/// Memory for one group of the response, as values and as bytes.
fn entry_bytes(entry: &DescribedGroup) -> usize {
    let message = entry.error_message.as_ref().map_or(0, |text| text.len());
    let members = entry.members.iter().map(|member| {
        let bytes = member.member_metadata.len() + member.member_assignment.len();
        ENTRY_BYTES + member.client_host.len() + 2 * bytes
    });
    ENTRY_BYTES + 2 * (entry.group_id.len() + message) + members.sum::<usize>()
}

/// Before version 6, a group that doesn't exist has the state "Dead" and no error (KIP-1043).
fn missing(version: i16, group: Str, message: Option<Str>) -> DescribedGroup {
    let mut entry = DescribedGroup {
        group_state: Str::from_static("Dead"),
        ..DescribedGroup::default()
    };
    if version >= 6 {
        entry.error_code = ErrorCode::GroupIdNotFound.code();
        entry.error_message =
            message.or_else(|| Some(Str::from(format!("Group {group} not found."))));
    }
    entry.group_id = group;
    entry
}

fn described(group_id: Str, description: GroupDescription) -> DescribedGroup {
    let members = description
        .members
        .into_iter()
        .map(|member| DescribedGroupMember {
            member_id: member.id,
            group_instance_id: member.instance,
            client_id: member.client_id,
            client_host: member.client_host,
            member_metadata: member.metadata,
            member_assignment: member.assignment,
        });
    DescribedGroup {
        group_id,
        group_state: Str::from_static(description.state),
        protocol_type: description.protocol_type,
        protocol_data: description.protocol,
        members: members.collect(),
        ..DescribedGroup::default()
    }
}
