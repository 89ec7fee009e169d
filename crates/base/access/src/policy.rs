//! Decides whether a caller may do something, with the semantics of Apache Kafka's `StandardAuthorizer`.
//!
//! There are two more rules. Only an admin, or an ACL with its exact name, may change an internal topic. And the ACLs of a topic also decide
//! on the copies of its old rows, and on the transactional ids that load it.

use std::collections::BTreeSet;
use std::fmt;

use crate::own_names::{is_internal, loaded_by, original_of};
use crate::{
    Acl, AclSet, Caller, Operation, PatternType, Permission, Principal, Resource, ResourceType,
};

/// The rule that decided. The variants are in the order of precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuthorizationRule<'a> {
    SuperUser,
    DeniedBy(&'a Acl),
    /// It changes an internal topic, and only a wildcard, a prefix or the default would allow that.
    OnlyForAdmins,
    AllowedBy(&'a Acl),
    /// The resource has no ACL for anybody, so `allow.everyone.if.no.acl.found` decided.
    NoAclFound {
        is_allowed: bool,
    },
    /// The resource has ACLs, but none allows this.
    NotGranted,
}

impl AuthorizationRule<'_> {
    pub fn is_allowed(self) -> bool {
        match self {
            Self::SuperUser | Self::AllowedBy(_) => true,
            Self::NoAclFound { is_allowed } => is_allowed,
            Self::DeniedBy(_) | Self::OnlyForAdmins | Self::NotGranted => false,
        }
    }
}

/// The reason, without the outcome.
impl fmt::Display for AuthorizationRule<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SuperUser => out.write_str("the principal is in super.users"),
            Self::DeniedBy(acl) | Self::AllowedBy(acl) => acl.fmt(out),
            Self::NoAclFound { is_allowed } => write!(
                out,
                "the resource has no ACL, and allow.everyone.if.no.acl.found is {is_allowed}"
            ),
            Self::OnlyForAdmins => out.write_str(
                "a change of an internal topic needs ALTER on the cluster, or an ACL with the topic's name",
            ),
            Self::NotGranted => out.write_str("no ACL allows it"),
        }
    }
}

/// The properties that decide together with the ACLs. [`Principal::node`] is always a super user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuthorizerPolicy {
    pub super_users: BTreeSet<Principal>,
    /// `allow.everyone.if.no.acl.found`
    pub allows_if_no_acl: bool,
}

impl AuthorizerPolicy {
    /// Reads `super.users`. Semicolons separate them, because the names of certificates contain commas.
    /// The error is the first entry that isn't a principal.
    pub fn parse_super_users(text: &str) -> Result<BTreeSet<Principal>, &str> {
        let entries = text
            .split(';')
            .map(str::trim)
            .filter(|entry| !entry.is_empty());
        entries
            .map(|entry| Principal::parse(entry).ok_or(entry))
            .collect()
    }

    pub fn is_super_user(&self, principal: &Principal) -> bool {
        principal.is_node() || self.super_users.contains(principal)
    }

    pub fn decide<'a>(
        &self,
        acls: &'a AclSet,
        caller: &Caller,
        operation: Operation,
        resource: Resource<'_>,
    ) -> AuthorizationRule<'a> {
        if self.is_super_user(&caller.principal) {
            return AuthorizationRule::SuperUser;
        }
        let topic = match resource.kind {
            ResourceType::Topic => original_of(resource.name),
            ResourceType::TransactionalId => loaded_by(resource.name),
            _ => None,
        };
        let resource = topic.map_or(resource, Resource::topic);
        let (mut allowed_by, mut is_named) = (None, false);
        for acl in acls
            .on(resource, caller)
            .filter(|acl| acl.covers(operation))
        {
            match acl.permission {
                Permission::Deny => return AuthorizationRule::DeniedBy(acl),
                Permission::Allow => allowed_by = allowed_by.or(Some(acl)),
            }
            is_named |= *acl.pattern.name == *resource.name;
        }
        let verdict = match allowed_by {
            Some(acl) => AuthorizationRule::AllowedBy(acl),
            None if acls.guards(resource) => AuthorizationRule::NotGranted,
            None => AuthorizationRule::NoAclFound {
                is_allowed: self.allows_if_no_acl,
            },
        };
        match verdict.is_allowed() && !is_named && self.withholds(acls, caller, operation, resource)
        {
            true => AuthorizationRule::OnlyForAdmins,
            false => verdict,
        }
    }

    /// True if this changes an internal topic, and the caller is no admin. A right on the cluster doesn't allow that either.
    ///
    /// A DENY in the roles wouldn't do: users keep the ACLs that they got before a topic was invented.
    pub fn withholds(
        &self,
        acls: &AclSet,
        caller: &Caller,
        operation: Operation,
        resource: Resource<'_>,
    ) -> bool {
        use Operation::{Alter, AlterConfigs, Create, Delete, Write};
        resource.kind == ResourceType::Topic
            && matches!(operation, Write | Create | Delete | Alter | AlterConfigs)
            && is_internal(resource.name)
            && !self
                .decide(acls, caller, Alter, Resource::CLUSTER)
                .is_allowed()
    }

    /// True if the caller may perform the operation on at least one resource of a type (KIP-679). No operation is implied.
    pub fn allows_any(
        &self,
        acls: &AclSet,
        caller: &Caller,
        operation: Operation,
        kind: ResourceType,
    ) -> bool {
        // Apache Kafka first tries this name. That covers super users and `allow.everyone.if.no.acl.found`.
        let probe = Resource {
            kind,
            name: "hardcode",
        };
        if self.decide(acls, caller, operation, probe).is_allowed() {
            return true;
        }
        let is = |acl: &Acl, permission| acl.permission == permission && acl.names(operation);
        let mut allowing = acls
            .on_any(kind, caller)
            .filter(|acl| is(acl, Permission::Allow));
        allowing.any(
            |Acl {
                 pattern: allowed, ..
             }| {
                let resource = Resource {
                    kind,
                    name: &allowed.name,
                };
                let mut denying = acls
                    .on(resource, caller)
                    .filter(|acl| is(acl, Permission::Deny));
                // A DENY of one name never covers a prefix, and only `*` covers `*`.
                !denying.any(
                    |Acl {
                         pattern: denied, ..
                     }| match denied.pattern_type {
                        PatternType::Literal => denied.is_wildcard() || denied == allowed,
                        PatternType::Prefixed => !allowed.is_wildcard(),
                    },
                )
            },
        )
    }
}
