//! CreateAcls (key 30).

use mainstem_metadata::MetadataImage;
use mainstem_metadata::control::create_acls;
use mainstem_protocol::messages::create_acls_response::AclCreationResult;
use mainstem_protocol::messages::{CreateAclsRequest, CreateAclsResponse};
use mainstem_protocol::{ErrorCode, Str};

use crate::handlers::context::{RequestContext, Staged};
use crate::runtime::clock::random_uuid;

/// Memory for one result of the response.
const ENTRY_BYTES: usize = 256;
pub(super) const NO_AUTHORIZER: Option<Str> =
    Some(Str::from_static("No Authorizer is configured."));

pub(crate) async fn handle(
    cx: RequestContext,
    request: CreateAclsRequest,
) -> Staged<CreateAclsResponse> {
    let has_unknown = request.creations.iter().any(|acl| {
        let kinds = [
            acl.resource_type,
            acl.resource_pattern_type,
            acl.operation,
            acl.permission_type,
        ];
        kinds.contains(&0)
    });
    // 0 means "unknown". Apache Kafka can't even read such a request.
    if has_unknown {
        return Staged::Close;
    }
    Staged::pending(async move {
        let count = request.creations.len();
        if !cx.budget.take_each(count, ENTRY_BYTES).await {
            return CreateAclsResponse::default();
        }
        if cx.node.authorizer.is_none() {
            return refusal(count, ErrorCode::SecurityDisabled, NO_AUTHORIZER);
        }
        let decide =
            move |image: &MetadataImage| create_acls(image, &request.creations, &mut random_uuid);
        cx.budget.pause();
        match cx.change(decide).await {
            Ok(results) => CreateAclsResponse {
                results,
                ..CreateAclsResponse::default()
            },
            Err(code) => refusal(count, code, None),
        }
    })
}

/// The same error for each of `count` creations.
pub(super) fn refusal(
    count: usize,
    code: ErrorCode,
    error_message: Option<Str>,
) -> CreateAclsResponse {
    let result = AclCreationResult {
        error_code: code.code(),
        error_message,
    };
    CreateAclsResponse {
        results: vec![result; count],
        ..CreateAclsResponse::default()
    }
}
