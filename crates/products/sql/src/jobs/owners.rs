//! Runs a user's job as that user. See `docs/adr/0025-work-for-an-owner.md`.
//!
//! The cluster enforces the owner's ACLs and quotas. The worker checks the rights, too: it reports which one is missing, and it knows the rules that
//! aren't ACLs.

use std::sync::Arc;

use mainstem_access::{
    AuditEvent, Authority, Caller, Login, LoginFuture, Operation, Permissions, Resource, Surface,
};
use mainstem_stdx::Secret;

use crate::catalog::definitions::next::Role;
use crate::catalog::definitions::{Catalog, Definition};
use crate::catalog::permission::check_job;

/// What a worker knows about the users who own jobs.
#[derive(Clone, Debug, Default)]
pub enum Owners {
    /// The worker runs beside the cluster. It leaves jobs with an owner to the node.
    #[default]
    Unknown,
    /// The worker runs in a node. `None` if the node has no logins, so everybody may do everything.
    OfNode(Option<Arc<dyn Authority>>),
}

impl Owners {
    pub(crate) fn are_known(&self) -> bool {
        matches!(self, Self::OfNode(_))
    }

    /// The rights that a job runs with, or why it must not run now. Audits nothing, because a worker asks ten times a second.
    pub(crate) fn admit(
        &self,
        job: (&str, &Definition),
        catalog: &Catalog,
    ) -> Result<Permissions, String> {
        let job = match job.1.role() {
            // It connects as each step's author when it touches users' topics.
            Some(Role::Switches(..)) => return Ok(Permissions::UNRESTRICTED),
            Some(Role::Builds(view)) => {
                let next = catalog.get(view).and_then(|it| it.next.as_ref());
                (&**view, &next.ok_or("its view is gone")?.definition)
            }
            None => job,
        };
        let rights = self.rights(job.1.owner.as_deref())?;
        check_job(&rights, job, catalog).map_err(|refusal| {
            format!("its owner has lost a right: {refusal}; it continues when the right is back")
        })?;
        Ok(rights)
    }

    /// The rights of a stored user. Work without one has no limits.
    pub(crate) fn rights(&self, owner: Option<&str>) -> Result<Permissions, String> {
        let (owner, authority) = match (owner, self) {
            (None, _) | (_, Self::OfNode(None)) => return Ok(Permissions::UNRESTRICTED),
            (_, Self::Unknown) => return Err("this worker can't act as its owner".to_owned()),
            (Some(owner), Self::OfNode(Some(authority))) => (owner, authority.clone()),
        };
        let owner = Caller::parse(owner).ok_or("its owner can't be read")?;
        Ok(Permissions::of(
            Arc::new(Unaudited(authority)),
            owner,
            Surface::Console,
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
