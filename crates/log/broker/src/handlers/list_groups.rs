//! ListGroups (key 16), by state (KIP-518) and by type (KIP-848). [`READERS_FILTER`] is an extension.

use std::collections::HashSet;

use mainstem_access::Operation::{Delete, Describe};
use mainstem_access::Resource;
use mainstem_access::own_names::{PREFIX, READERS_FILTER, job_of_group};
use mainstem_coordinator::group::{GroupInput, GroupOverview, GroupReply};
use mainstem_protocol::messages::list_groups_response::ListedGroup;
use mainstem_protocol::messages::{ListGroupsRequest, ListGroupsResponse};
use mainstem_protocol::{ErrorCode, Str};

use crate::handlers::context::{RequestContext, Staged};

/// The requested values in lower case. If there are none, everything is accepted.
struct Filter(HashSet<String>);

impl Filter {
    fn new<'a>(wanted: impl Iterator<Item = &'a str>) -> Self {
        Self(wanted.map(str::to_ascii_lowercase).collect())
    }

    fn admits(&self, value: &str) -> bool {
        self.0.is_empty() || self.0.contains(&value.to_ascii_lowercase())
    }
}

pub(crate) async fn handle(
    cx: RequestContext,
    request: ListGroupsRequest,
) -> Staged<ListGroupsResponse> {
    Staged::pending(async move {
        let first_state = request.states_filter.first();
        let listed = match first_state.and_then(|it| it.strip_prefix(READERS_FILTER)) {
            Some(topic) => hidden_readers(&cx, topic).await,
            None => visible_groups(&cx, &request).await,
        };
        ListGroupsResponse {
            error_code: listed.as_ref().err().map_or(0, |code| code.code()),
            groups: listed.unwrap_or_default(),
            ..ListGroupsResponse::default()
        }
    })
}

async fn visible_groups(
    cx: &RequestContext,
    request: &ListGroupsRequest,
) -> Result<Vec<ListedGroup>, ErrorCode> {
    let replies = cx.node.groups.ask_all(|id| GroupInput::List { id }).await?;
    let may_describe = cx.access.to(Describe).or_cluster(Describe);
    let types = Filter::new(request.types_filter.iter().map(Str::as_str));
    // Java trims the states but not the types.
    let states = request.states_filter.iter();
    let states = Filter::new(states.map(|state| state.trim_matches(|c: char| c <= ' ')));
    let wanted = groups_in(replies)
        .filter(|group| states.admits(group.state) && types.admits(group.group_type.name()))
        .filter(|group| may_describe.allows(Resource::group(&group.group)));
    let listed = wanted.map(|group| ListedGroup {
        group_id: group.group,
        protocol_type: group.protocol_type,
        group_state: Str::from_static(group.state),
        group_type: Str::from_static(group.group_type.name()),
    });
    Ok(listed.collect())
}

/// One entry without a name, if the caller can't see the positions of a job that has read the topic, or has its name, as a view does. Only a
/// caller who may delete the topic can ask.
async fn hidden_readers(cx: &RequestContext, topic: &str) -> Result<Vec<ListedGroup>, ErrorCode> {
    cx.access.to(Delete).or_cluster(Delete).topic(topic)?;
    let (namesake, topic) = (format!("{PREFIX}{topic}"), Str::from(topic));
    let all = cx.node.groups.ask_all(|id| GroupInput::List { id }).await?;
    let namesake = groups_in(all).find(|it| *it.group == *namesake);
    let input = move |id| GroupInput::ListReaders {
        id,
        topic: topic.clone(),
    };
    let replies = cx.node.groups.ask_all(input).await?;
    let may_describe = cx.access.to(Describe);
    let hidden = groups_in(replies).chain(namesake).find(|it| {
        job_of_group(&it.group).is_some() && !may_describe.allows(Resource::group(&it.group))
    });
    Ok(Vec::from_iter(hidden.map(|_| ListedGroup::default())))
}

fn groups_in(replies: Vec<GroupReply>) -> impl Iterator<Item = GroupOverview> {
    replies.into_iter().flat_map(|reply| match reply {
        GroupReply::List(groups) => groups,
        _ => Vec::new(),
    })
}
