//! DescribeAcls (key 29).

use mainstem_access::{Acl, AclFilter};
use mainstem_metadata::control::read_acl_filter;
use mainstem_protocol::messages::delete_acls_request::DeleteAclsFilter;
use mainstem_protocol::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use mainstem_protocol::messages::{DescribeAclsRequest, DescribeAclsResponse};
use mainstem_protocol::{ErrorCode, Str};

use crate::handlers::context::{RequestContext, Staged};

/// Memory for one ACL of the response, besides its strings.
const ENTRY_BYTES: usize = 256;

pub(crate) async fn handle(
    cx: RequestContext,
    request: DescribeAclsRequest,
) -> Staged<DescribeAclsResponse> {
    let kinds = [
        request.resource_type_filter,
        request.pattern_type_filter,
        request.operation,
        request.permission_type,
    ];
    // 0 means "unknown" and isn't allowed. Apache Kafka can't even read such a request.
    if kinds.contains(&0) {
        return Staged::Close;
    }
    if cx.node.authorizer.is_none() {
        return Staged::Ready(DescribeAclsResponse {
            error_code: ErrorCode::SecurityDisabled.code(),
            error_message: Some(Str::from_static(
                "No Authorizer is configured on the broker",
            )),
            ..DescribeAclsResponse::default()
        });
    }
    let filter = read_acl_filter(&DeleteAclsFilter {
        resource_type_filter: request.resource_type_filter,
        resource_name_filter: request.resource_name_filter,
        pattern_type_filter: request.pattern_type_filter,
        principal_filter: request.principal_filter,
        host_filter: request.host_filter,
        operation: request.operation,
        permission_type: request.permission_type,
    });
    match filter {
        Ok(filter) => Staged::pending(async move { describe(&cx, &filter).await }),
        // No ACL has an unknown code.
        Err(_) => Staged::Ready(DescribeAclsResponse::default()),
    }
}

async fn describe(cx: &RequestContext, filter: &AclFilter) -> DescribeAclsResponse {
    let acls = cx.node.metadata.load().acls().clone();
    let selected: Vec<_> = acls
        .index()
        .iter()
        .filter(|acl| filter.matches(acl))
        .collect();
    let mut response = DescribeAclsResponse::default();
    for acls in selected.chunk_by(|a, b| a.pattern == b.pattern) {
        if !cx
            .budget
            .take(acls.iter().copied().map(entry_bytes).sum())
            .await
        {
            break;
        }
        let pattern = &acls[0].pattern;
        response.resources.push(DescribeAclsResource {
            resource_type: pattern.kind.code(),
            resource_name: Str::from(&*pattern.name),
            pattern_type: pattern.pattern_type.code(),
            acls: acls.iter().copied().map(description).collect(),
        });
    }
    response
}

fn entry_bytes(acl: &Acl) -> usize {
    ENTRY_BYTES
        + 2 * (acl.pattern.name.len() + acl.principal.as_str().len() + acl.host.as_str().len())
}

fn description(acl: &Acl) -> AclDescription {
    AclDescription {
        principal: Str::from(acl.principal.as_str()),
        host: Str::from(acl.host.as_str()),
        operation: acl.operation.code(),
        permission_type: acl.permission.code(),
    }
}
