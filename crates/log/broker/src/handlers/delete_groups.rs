//! DeleteGroups (key 42).

use std::collections::BTreeSet;

use mainstem_access::Operation::Delete;
use mainstem_coordinator::group::{GroupInput, GroupReply};
use mainstem_protocol::ErrorCode;
use mainstem_protocol::messages::delete_groups_response::DeletableGroupResult;
use mainstem_protocol::messages::{DeleteGroupsRequest, DeleteGroupsResponse};

use crate::handlers::context::{RequestContext, Staged};

/// Memory for one group of the response.
const ENTRY_BYTES: usize = 128;

pub(crate) async fn handle(
    cx: RequestContext,
    request: DeleteGroupsRequest,
) -> Staged<DeleteGroupsResponse> {
    Staged::pending(async move {
        let entries = request.groups_names.len();
        if !cx.budget.take_each(entries, ENTRY_BYTES).await {
            return DeleteGroupsResponse::default();
        }
        let mut response = DeleteGroupsResponse::default();
        let mut named = BTreeSet::new();
        let may_delete = cx.access.to(Delete);
        for group in request.groups_names {
            if !named.insert(group.clone()) {
                continue; // skip duplicates
            }
            let name = group.clone();
            cx.budget.pause();
            let allowed = may_delete.group(&group);
            let auditor = cx.auditor().filter(|_| allowed.is_ok());
            let attempt = auditor.map(|auditor| auditor.attempt("group.delete", &group));
            let input = move |id| GroupInput::Delete { id, group: name };
            let asked = match allowed {
                Ok(()) => cx
                    .node
                    .change_group(&group, input)
                    .await
                    .map_err(|refusal| refusal.code),
                Err(code) => Err(code),
            };
            let code = match asked {
                Ok(GroupReply::Deleted(code)) => code,
                Ok(GroupReply::Share(_)) => ErrorCode::None,
                other => other.err().unwrap_or(ErrorCode::UnknownServerError),
            };
            if let Some(attempt) = attempt {
                attempt.settle(!code.is_error(), None);
            }
            response.results.push(DeletableGroupResult {
                group_id: group,
                error_code: code.code(),
                ..DeletableGroupResult::default()
            });
        }
        response
    })
}
