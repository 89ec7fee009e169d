//! What the audit log records.
//!
//! Invariant: an event never contains a secret.

use crate::{Caller, Operation, ResourceType};

/// Where a request arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Surface {
    Kafka,
    Console,
    Registry,
    Connect,
    Ingest,
    Psql,
    Catalog,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AuditEvent {
    /// After a failed login, this is who the client claimed to be.
    pub caller: Caller,
    pub surface: Surface,
    pub action: AuditAction,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AuditAction {
    /// `mechanism` is, for example, `SCRAM-SHA-512`, `certificate` or `password`.
    LoggedIn {
        mechanism: &'static str,
    },
    LoginFailed {
        mechanism: &'static str,
    },
    Denied {
        operation: Operation,
        kind: ResourceType,
        name: String,
    },
    /// An administrative change. `what` is, for example, `topic.create`, and `name` is the name of the topic.
    Changed {
        what: &'static str,
        name: String,
        before: Option<String>,
        after: Option<String>,
    },
    /// Records were shown to a person.
    Viewed {
        topic: String,
    },
}
