//! ElectLeaders (key 43).

use mainstem_metadata::control::elect_leaders;
use mainstem_protocol::messages::{ElectLeadersRequest, ElectLeadersResponse};

use crate::handlers::context::{RequestContext, Staged};

pub(crate) async fn handle(
    cx: RequestContext,
    request: ElectLeadersRequest,
) -> Staged<ElectLeadersResponse> {
    Staged::pending(async move {
        cx.budget.pause();
        let decided = cx.change(move |image| elect_leaders(image, &request)).await;
        decided.unwrap_or_else(|code| ElectLeadersResponse {
            error_code: code.code(),
            ..ElectLeadersResponse::default()
        })
    })
}
