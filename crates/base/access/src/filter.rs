//! Selects ACLs to describe or delete.

use crate::{Acl, Operation, PatternType, Permission, Resource, ResourceType};

/// How a filter compares its name with the pattern of an ACL.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PatternFilter {
    /// The same name, with any pattern type.
    #[default]
    Any,
    /// Every pattern that applies to the name, including prefixes and `*`.
    Match,
    /// The same name and this pattern type.
    Exact(PatternType),
}

impl PatternFilter {
    const MATCH: i8 = 2;

    pub fn from_code(code: i8) -> Option<Self> {
        match code {
            AclFilter::ANY => Some(Self::Any),
            Self::MATCH => Some(Self::Match),
            _ => PatternType::from_code(code).map(Self::Exact),
        }
    }

    pub fn code(self) -> i8 {
        match self {
            Self::Any => AclFilter::ANY,
            Self::Match => Self::MATCH,
            Self::Exact(pattern_type) => pattern_type.code(),
        }
    }
}

/// `None` matches everything, so the default selects all ACLs. Principals and hosts are compared as text: `User:*` selects only `User:*`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AclFilter {
    pub kind: Option<ResourceType>,
    pub name: Option<String>,
    pub pattern: PatternFilter,
    pub principal: Option<String>,
    pub host: Option<String>,
    pub operation: Option<Operation>,
    pub permission: Option<Permission>,
}

impl AclFilter {
    /// The wire code of `ANY` for resource types, pattern types, operations and permissions.
    pub const ANY: i8 = 1;

    /// Selects one ACL.
    pub fn exactly(acl: &Acl) -> Self {
        Self {
            kind: Some(acl.pattern.kind),
            name: Some(acl.pattern.name.to_string()),
            pattern: PatternFilter::Exact(acl.pattern.pattern_type),
            principal: Some(acl.principal.to_string()),
            host: Some(acl.host.to_string()),
            operation: Some(acl.operation),
            permission: Some(acl.permission),
        }
    }

    pub fn matches(&self, acl: &Acl) -> bool {
        let is_same =
            |wanted: &Option<String>, text| wanted.as_deref().is_none_or(|wanted| wanted == text);
        let kind = acl.pattern.kind;
        let has_pattern = match self.pattern {
            PatternFilter::Any => is_same(&self.name, &*acl.pattern.name),
            PatternFilter::Exact(wanted) => {
                wanted == acl.pattern.pattern_type && is_same(&self.name, &*acl.pattern.name)
            }
            PatternFilter::Match => {
                let name = self.name.as_deref();
                name.is_none_or(|name| acl.pattern.matches(Resource { kind, name }))
            }
        };
        has_pattern
            && self.kind.is_none_or(|wanted| wanted == kind)
            && is_same(&self.principal, acl.principal.as_str())
            && is_same(&self.host, acl.host.as_str())
            && self.operation.is_none_or(|wanted| wanted == acl.operation)
            && self
                .permission
                .is_none_or(|wanted| wanted == acl.permission)
    }
}
