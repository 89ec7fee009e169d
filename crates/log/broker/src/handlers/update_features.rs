//! UpdateFeatures (key 57).

use mainstem_metadata::control::update_features;
use mainstem_protocol::messages::{UpdateFeaturesRequest, UpdateFeaturesResponse};

use crate::handlers::context::{RequestContext, Staged};

/// Memory for one feature of the response.
const ENTRY_BYTES: usize = 128;

pub(crate) async fn handle(
    cx: RequestContext,
    request: UpdateFeaturesRequest,
) -> Staged<UpdateFeaturesResponse> {
    Staged::pending(async move {
        let entries = request.feature_updates.len();
        if !cx.budget.take_each(entries, ENTRY_BYTES).await {
            return UpdateFeaturesResponse::default();
        }
        cx.budget.pause();
        let (node_id, version) = (cx.node.node_id, cx.version);
        let decided = cx
            .change(move |image| update_features(image, node_id, version, &request))
            .await;
        decided.unwrap_or_else(|code| UpdateFeaturesResponse {
            error_code: code.code(),
            ..UpdateFeaturesResponse::default()
        })
    })
}
