//! The messages between a node and its child, as lines of JSON. Both run the same program, so there are no versions.

use std::collections::BTreeSet;
use std::sync::Mutex;

use mainstem_access::{
    AuditAction, AuditEvent, Authority, Caller, Operation, Resource, ResourceType, Surface,
};
use mainstem_stdx::lock;
use serde::{Deserialize, Serialize};

use crate::blame::Strikes;

/// The node's first message.
#[derive(Serialize, Deserialize)]
pub(crate) struct Start<Settings> {
    pub(crate) settings: Settings,
    pub(crate) has_logins: bool,
    /// `None` before the first crash.
    pub(crate) strikes: Option<Strikes>,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum ToChild {
    Allowed(bool),
    MetadataChanged,
    Stop,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum ToNode<Status> {
    /// The child accepts connections.
    Ready,
    /// The only message that gets a response.
    Allows(String, Access),
    Audit(Audited),
    Computing(String, bool),
    Status(Status),
}

pub(crate) fn line(message: &impl Serialize) -> std::io::Result<Vec<u8>> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    Ok(line)
}

/// An operation on a resource, with Kafka's codes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Access(i8, i8, String);

impl Access {
    pub(crate) fn new(operation: Operation, resource: Resource<'_>) -> Self {
        Self(
            operation.code(),
            resource.kind.code(),
            resource.name.to_owned(),
        )
    }

    fn decode(&self) -> Option<(Operation, Resource<'_>)> {
        let (kind, name) = (ResourceType::from_code(self.1)?, &self.2);
        Some((Operation::from_code(self.0)?, Resource { kind, name }))
    }

    pub(crate) fn is_allowed(&self, caller: &str, authority: &dyn Authority) -> bool {
        let asked = Caller::parse(caller).zip(self.decode());
        asked.is_some_and(|(caller, (operation, resource))| {
            authority.allows(&caller, operation, resource)
        })
    }
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Surface")]
pub(crate) enum SurfaceName {
    Kafka,
    Console,
    Registry,
    Connect,
    Ingest,
    Psql,
    Catalog,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Audited {
    caller: String,
    #[serde(with = "SurfaceName")]
    surface: Surface,
    action: Action,
}

#[derive(Serialize, Deserialize)]
enum Action {
    Denied(Access),
    Changed(String, String, [Option<String>; 2]),
    Viewed(String),
}

impl Audited {
    /// `None` for logins, which only the node checks.
    pub(crate) fn new(event: AuditEvent) -> Option<Self> {
        let action = match event.action {
            AuditAction::LoggedIn { .. } | AuditAction::LoginFailed { .. } => return None,
            AuditAction::Denied {
                operation,
                kind,
                name,
            } => Action::Denied(Access(operation.code(), kind.code(), name)),
            AuditAction::Changed {
                what,
                name,
                before,
                after,
            } => Action::Changed(what.to_owned(), name, [before, after]),
            AuditAction::Viewed { topic } => Action::Viewed(topic),
        };
        Some(Self {
            caller: event.caller.to_string(),
            surface: event.surface,
            action,
        })
    }

    pub(crate) fn decode(self) -> Option<AuditEvent> {
        let action = match self.action {
            Action::Denied(access) => {
                let (operation, Resource { kind, .. }) = access.decode()?;
                AuditAction::Denied {
                    operation,
                    kind,
                    name: access.2,
                }
            }
            Action::Changed(what, name, [before, after]) => AuditAction::Changed {
                what: constant(what),
                name,
                before,
                after,
            },
            Action::Viewed(topic) => AuditAction::Viewed { topic },
        };
        Some(AuditEvent {
            caller: Caller::parse(&self.caller)?,
            surface: self.surface,
            action,
        })
    }
}

/// Each text was a constant in the child, so only a few are ever leaked.
fn constant(text: String) -> &'static str {
    static SEEN: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());
    let mut seen = lock(&SEEN);
    let constant = seen
        .get(text.as_str())
        .copied()
        .unwrap_or_else(|| text.leak());
    seen.insert(constant);
    constant
}
