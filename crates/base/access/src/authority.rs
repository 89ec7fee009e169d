//! How products ask the node about passwords and permissions, without depending on the node.

use std::fmt::Debug;
use std::pin::Pin;
use std::sync::Arc;

use mainstem_stdx::Secret;

use crate::{AuditEvent, Caller, Operation, Principal, Resource, SessionStore};

/// A successful password check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Login {
    pub principal: Principal,
    /// Identifies the credential that was used. It changes with the password, and doesn't reveal it.
    pub stamp: [u8; 32],
}

/// Resolves to `None` if the user or the password is wrong.
pub type LoginFuture<'a> = Pin<Box<dyn Future<Output = Option<Login>> + Send + 'a>>;

/// A node's users, ACLs and audit log. Every response reflects the current metadata.
pub trait Authority: Debug + Send + Sync {
    /// Checks a password. An unknown user takes as long as a wrong password. The caller writes the audit event.
    fn log_in<'a>(&'a self, user: &'a str, password: &'a Secret) -> LoginFuture<'a>;

    /// Returns false once the user is deleted or has another password.
    fn is_current(&self, login: &Login) -> bool;

    /// Doesn't write an audit event.
    fn allows(&self, caller: &Caller, operation: Operation, resource: Resource<'_>) -> bool;

    /// Never waits.
    fn audit(&self, event: AuditEvent);

    /// `None` outside a cluster. Sessions then stay in the process.
    fn sessions(&self) -> Option<Arc<dyn SessionStore>> {
        None
    }
}
