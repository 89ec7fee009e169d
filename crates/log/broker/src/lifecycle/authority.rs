//! The node's [`Authority`]: products ask it about passwords and permissions.

use std::sync::Arc;

use arc_swap::ArcSwap;
use mainstem_access::{
    AuditEvent, Authority, Caller, Login, LoginFuture, Operation, Principal, Resource, SessionStore,
};
use mainstem_metadata::MetadataImage;
use mainstem_stdx::Secret;

use super::sessions::ClusterSessions;
use crate::guard::audit::Audit;
use crate::guard::authorization::Authorizer;
use crate::guard::logins::Passwords;
use crate::node::Node;

/// It doesn't hold the whole node, because the node's directory must be unlocked after a stop.
#[derive(Debug)]
pub(super) struct NodeAuthority {
    metadata: Arc<ArcSwap<MetadataImage>>,
    passwords: Arc<Passwords>,
    audit: Arc<Audit>,
    sessions: Option<Arc<ClusterSessions>>,
    authorizer: Option<Arc<Authorizer>>,
}

impl NodeAuthority {
    pub(super) fn of(node: &Node) -> Self {
        Self {
            metadata: node.metadata.clone(),
            passwords: node.passwords.clone(),
            audit: node.audit.clone(),
            sessions: ClusterSessions::of(&node.deployment).map(Arc::new),
            authorizer: node.authorizer.clone(),
        }
    }
}

impl Authority for NodeAuthority {
    fn log_in<'a>(&'a self, user: &'a str, password: &'a Secret) -> LoginFuture<'a> {
        Box::pin(async move {
            let users = self.metadata.load().users().clone();
            let credential = self.passwords.check(&users, user, password).await?;
            Some(Login {
                principal: Principal::user(user),
                stamp: credential.stamp(),
            })
        })
    }

    fn is_current(&self, login: &Login) -> bool {
        let image = self.metadata.load();
        let mut credentials = image.users().credentials(login.principal.name());
        credentials.any(|credential| credential.stamp() == login.stamp)
    }

    fn allows(&self, caller: &Caller, operation: Operation, resource: Resource<'_>) -> bool {
        let authorizer = self.authorizer.as_ref();
        authorizer.is_none_or(|authorizer| authorizer.allows(caller, operation, resource))
    }

    fn audit(&self, event: AuditEvent) {
        self.audit.record(event);
    }

    fn sessions(&self) -> Option<Arc<dyn SessionStore>> {
        Some(self.sessions.clone()?)
    }
}
