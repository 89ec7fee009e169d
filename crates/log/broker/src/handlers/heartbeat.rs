//! Heartbeat (key 12).

use mainstem_access::Operation::Read;
use mainstem_coordinator::group::{GroupInput, GroupReply};
use mainstem_protocol::ErrorCode;
use mainstem_protocol::messages::{HeartbeatRequest, HeartbeatResponse};

use crate::handlers::context::{RequestContext, Staged};

pub(crate) async fn handle(
    cx: RequestContext,
    request: HeartbeatRequest,
) -> Staged<HeartbeatResponse> {
    Staged::pending(async move {
        let group = request.group_id.clone();
        let input = move |id| GroupInput::Heartbeat { id, request };
        let asked = match cx.access.to(Read).group(&group) {
            Ok(()) => cx.node.groups.ask(&group, input).await,
            Err(code) => Err(code),
        };
        let code = match asked {
            Ok(GroupReply::Heartbeat(code)) => code,
            other => other.err().unwrap_or(ErrorCode::UnknownServerError),
        };
        HeartbeatResponse {
            error_code: code.code(),
            ..HeartbeatResponse::default()
        }
    })
}
