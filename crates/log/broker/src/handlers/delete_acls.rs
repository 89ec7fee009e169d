//! DeleteAcls (key 31).

use mainstem_metadata::MetadataImage;
use mainstem_metadata::control::delete_acls;
use mainstem_protocol::messages::delete_acls_response::DeleteAclsFilterResult;
use mainstem_protocol::messages::{DeleteAclsRequest, DeleteAclsResponse};
use mainstem_protocol::{ErrorCode, Str};

use super::create_acls::NO_AUTHORIZER;
use crate::handlers::context::{RequestContext, Staged};

/// Memory for one result of the response.
const ENTRY_BYTES: usize = 256;

pub(crate) async fn handle(
    cx: RequestContext,
    request: DeleteAclsRequest,
) -> Staged<DeleteAclsResponse> {
    let has_unknown = request.filters.iter().any(|filter| {
        let kinds = [
            filter.resource_type_filter,
            filter.pattern_type_filter,
            filter.operation,
            filter.permission_type,
        ];
        kinds.contains(&0)
    });
    // 0 means "unknown". Apache Kafka can't even read such a request.
    if has_unknown {
        return Staged::Close;
    }
    Staged::pending(async move {
        let count = request.filters.len();
        if !cx.budget.take_each(count, ENTRY_BYTES).await {
            return DeleteAclsResponse::default();
        }
        if cx.node.authorizer.is_none() {
            return refusal(count, ErrorCode::SecurityDisabled, NO_AUTHORIZER);
        }
        let decide = move |image: &MetadataImage| delete_acls(image, &request.filters);
        cx.budget.pause();
        match cx.change(decide).await {
            Ok(filter_results) => DeleteAclsResponse {
                filter_results,
                ..DeleteAclsResponse::default()
            },
            Err(code) => refusal(count, code, None),
        }
    })
}

/// The same error for each of `count` filters.
pub(super) fn refusal(
    count: usize,
    code: ErrorCode,
    error_message: Option<Str>,
) -> DeleteAclsResponse {
    let result = DeleteAclsFilterResult {
        error_code: code.code(),
        error_message,
        matching_acls: Vec::new(),
    };
    DeleteAclsResponse {
        filter_results: vec![result; count],
        ..DeleteAclsResponse::default()
    }
}
