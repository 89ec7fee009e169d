//! AlterClientQuotas (key 49).

use mainstem_metadata::control::alter_client_quotas;
use mainstem_protocol::ErrorCode;
use mainstem_protocol::messages::alter_client_quotas_response::{EntityData, EntryData};
use mainstem_protocol::messages::{AlterClientQuotasRequest, AlterClientQuotasResponse};

use crate::handlers::context::{RequestContext, Staged};

/// Memory for one entity of the response, or one part of it.
const ENTRY_BYTES: usize = 256;

pub(crate) async fn handle(
    cx: RequestContext,
    request: AlterClientQuotasRequest,
) -> Staged<AlterClientQuotasResponse> {
    Staged::pending(async move {
        let entries = request.entries.iter().map(|entry| 1 + entry.entity.len());
        if !cx.budget.take_each(entries.sum(), ENTRY_BYTES).await {
            return AlterClientQuotasResponse::default();
        }
        cx.budget.pause();
        let asked = request.clone();
        let decided = cx
            .change(move |image| alter_client_quotas(image, &asked))
            .await;
        decided.unwrap_or_else(|code| refusal(&request, code))
    })
}

fn refusal(request: &AlterClientQuotasRequest, code: ErrorCode) -> AlterClientQuotasResponse {
    let entries = request.entries.iter().map(|entry| {
        let entity = entry.entity.iter().map(|part| EntityData {
            entity_type: part.entity_type.clone(),
            entity_name: part.entity_name.clone(),
        });
        EntryData {
            error_code: code.code(),
            error_message: None,
            entity: entity.collect(),
        }
    });
    AlterClientQuotasResponse {
        entries: entries.collect(),
        ..AlterClientQuotasResponse::default()
    }
}
