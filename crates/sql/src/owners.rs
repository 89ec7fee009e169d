//! Whether a worker may run a job that a user has created. The job runs with the worker's login, so the worker checks the owner's rights.

use std::sync::Arc;

use mainstem_access::{
    AuditEvent, Authority, Caller, Login, LoginFuture, Operation, Resource, Rights, Surface,
};
use mainstem_stdx::Secret;

use crate::definitions::{Catalog, Definition};
use crate::permission::check_job;

/// What a worker knows about the users who own jobs.
#[derive(Clone, Debug)]
pub enum Owners {
    /// The worker runs beside the cluster. It leaves jobs with an owner to the node.
    Unknown,
    /// The worker runs in a node. `None` if the node has no logins, so everybody may do everything.
    OfNode(Option<Arc<dyn Authority>>),
}

impl Owners {
    pub(crate) fn are_known(&self) -> bool {
        matches!(self, Self::OfNode(_))
    }

    /// Why the job must not run now. Audits nothing, because a worker asks ten times a second.
    pub(crate) fn objection(&self, job: (&str, &Definition), catalog: &Catalog) -> Option<String> {
        let owner = job.1.owner.as_deref()?;
        let authority = match self {
            Self::Unknown => return Some("this worker can't check its owner's rights".to_owned()),
            Self::OfNode(authority) => authority.clone()?,
        };
        let Some(owner) = Caller::parse(owner) else {
            return Some("its owner can't be read".to_owned());
        };
        let rights = Rights::of(Arc::new(Unaudited(authority)), owner, Surface::Console);
        let refusal = check_job(&rights, job, catalog).err()?;
        Some(format!(
            "its owner has lost a right: {refusal}; it continues when the right is back"
        ))
    }
}

#[derive(Debug)]
struct Unaudited(Arc<dyn Authority>);

impl Authority for Unaudited {
    fn log_in<'a>(&'a self, user: &'a str, password: &'a Secret) -> LoginFuture<'a> {
        self.0.log_in(user, password)
    }

    fn is_current(&self, login: &Login) -> bool {
        self.0.is_current(login)
    }

    fn allows(&self, caller: &Caller, operation: Operation, resource: Resource<'_>) -> bool {
        self.0.allows(caller, operation, resource)
    }

    fn audit(&self, _: AuditEvent) {}
}
