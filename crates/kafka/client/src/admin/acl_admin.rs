//! Administration of ACLs (KIP-140).

use mainstem_access::{
    Acl, AclFilter, AclHost, Operation, Pattern, PatternType, Permission, Principal, ResourceType,
};
use mainstem_protocol::messages::create_acls_request::AclCreation;
use mainstem_protocol::messages::delete_acls_request::DeleteAclsFilter;
use mainstem_protocol::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use mainstem_protocol::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};
use mainstem_protocol::{ErrorCode, Str};

use crate::admin::check;
use crate::{ClientError, Cluster};

const WHAT: &str = "ACLs";

impl Cluster {
    /// The ACLs that a filter selects, sorted. Fails with `SECURITY_DISABLED` if the cluster has no authorizer.
    pub async fn acls(&self, filter: &AclFilter) -> Result<Vec<Acl>, ClientError> {
        let filter = wire_filter(filter);
        let request = DescribeAclsRequest {
            resource_type_filter: filter.resource_type_filter,
            resource_name_filter: filter.resource_name_filter,
            pattern_type_filter: filter.pattern_type_filter,
            principal_filter: filter.principal_filter,
            host_filter: filter.host_filter,
            operation: filter.operation,
            permission_type: filter.permission_type,
        };
        let response = self.ask_any(request).await?;
        check(WHAT, response.error_code, response.error_message.as_ref())?;
        let resources = response.resources.iter();
        let acls = resources.flat_map(|on| on.acls.iter().map(move |entry| acl(on, entry)));
        // Leaving out a DENY would make a list look more permissive than it is.
        let unknown = || {
            let message = "an ACL has a type or an operation that this client doesn't know";
            ClientError::refused(WHAT, ErrorCode::UnsupportedVersion, Some(message))
        };
        let mut acls = acls.collect::<Option<Vec<_>>>().ok_or_else(unknown)?;
        acls.sort();
        Ok(acls)
    }

    /// Like [`Self::acls`], but `None` if the cluster has no authorizer.
    pub async fn acls_if_any(&self, filter: &AclFilter) -> Result<Option<Vec<Acl>>, ClientError> {
        match self.acls(filter).await {
            Err(error) if error.code() == Some(ErrorCode::SecurityDisabled) => Ok(None),
            other => other.map(Some),
        }
    }

    /// Creates ACLs in one request. Those that exist stay as they are.
    pub async fn create_acls(&self, acls: &[Acl]) -> Result<(), ClientError> {
        let creations = acls.iter().map(|acl| AclCreation {
            resource_type: acl.pattern.kind.code(),
            resource_name: Str::from(&*acl.pattern.name),
            resource_pattern_type: acl.pattern.pattern_type.code(),
            principal: Str::from(acl.principal.as_str()),
            host: Str::from(acl.host.as_str()),
            operation: acl.operation.code(),
            permission_type: acl.permission.code(),
        });
        let creations = creations.collect();
        let request = |_| CreateAclsRequest { creations };
        let response = self.controller().await?.ask(request).await?;
        let mut results = response.results.iter();
        results.try_for_each(|one| check(WHAT, one.error_code, one.error_message.as_ref()))
    }

    /// Deletes exactly these ACLs, in one request.
    pub async fn delete_acls(&self, acls: &[Acl]) -> Result<(), ClientError> {
        let filters = acls.iter().map(|acl| wire_filter(&AclFilter::exactly(acl)));
        let filters = filters.collect();
        let request = |_| DeleteAclsRequest { filters };
        let response = self.controller().await?.ask(request).await?;
        for result in &response.filter_results {
            check(WHAT, result.error_code, result.error_message.as_ref())?;
            for matched in &result.matching_acls {
                check(WHAT, matched.error_code, matched.error_message.as_ref())?;
            }
        }
        Ok(())
    }
}

fn wire_filter(filter: &AclFilter) -> DeleteAclsFilter {
    DeleteAclsFilter {
        resource_type_filter: filter.kind.map_or(AclFilter::ANY, ResourceType::code),
        resource_name_filter: filter.name.as_ref().map(Str::from),
        pattern_type_filter: filter.pattern.code(),
        principal_filter: filter.principal.as_ref().map(Str::from),
        host_filter: filter.host.as_ref().map(Str::from),
        operation: filter.operation.map_or(AclFilter::ANY, Operation::code),
        permission_type: filter.permission.map_or(AclFilter::ANY, Permission::code),
    }
}

fn acl(on: &DescribeAclsResource, entry: &AclDescription) -> Option<Acl> {
    Some(Acl {
        pattern: Pattern::new(
            ResourceType::from_code(on.resource_type)?,
            PatternType::from_code(on.pattern_type)?,
            &on.resource_name,
        ),
        principal: Principal::stored(&entry.principal),
        host: AclHost::new(&entry.host),
        operation: Operation::from_code(entry.operation)?,
        permission: Permission::from_code(entry.permission_type)?,
    })
}
