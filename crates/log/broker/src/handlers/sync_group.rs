//! SyncGroup (key 14).

use mainstem_access::Operation::Read;
use mainstem_coordinator::group::{GroupInput, GroupReply};
use mainstem_protocol::ErrorCode;
use mainstem_protocol::messages::{SyncGroupRequest, SyncGroupResponse};

use crate::handlers::context::{RequestContext, Staged};

pub(crate) async fn handle(
    cx: RequestContext,
    request: SyncGroupRequest,
) -> Staged<SyncGroupResponse> {
    Staged::pending(async move {
        let refuse = |code: ErrorCode| SyncGroupResponse {
            error_code: code.code(),
            ..SyncGroupResponse::default()
        };
        let may_read = cx.access.to(Read);
        // From version 5 on, the client must send the protocol type and name (KIP-559).
        if cx.version >= 5 && (request.protocol_type.is_none() || request.protocol_name.is_none()) {
            return refuse(ErrorCode::InconsistentGroupProtocol);
        }
        if let Err(code) = may_read.group(&request.group_id) {
            return refuse(code);
        }
        let group = request.group_id.clone();
        match cx
            .node
            .groups
            .ask(&group, move |id| GroupInput::Sync { id, request })
            .await
        {
            Ok(GroupReply::Sync(response)) => response,
            other => refuse(other.err().unwrap_or(ErrorCode::UnknownServerError)),
        }
    })
}
