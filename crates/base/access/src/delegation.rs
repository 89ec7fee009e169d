//! The node at work for a caller. See `docs/adr/0025-work-for-an-owner.md`.
//!
//! Invariant: only the node's own products can state a delegation, because only they have the password of the own listener.

use std::fmt;

use crate::{Caller, Operation, Resource, ResourceType};

/// A right that the node lends to one of its connections, such as a job's right to its state topic. It wins over every ACL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    operation: Operation,
    kind: ResourceType,
    /// Never a pattern: `*` is only a name.
    name: String,
}

impl Grant {
    pub fn new(operation: Operation, resource: Resource<'_>) -> Self {
        Self {
            operation,
            kind: resource.kind,
            name: resource.name.to_owned(),
        }
    }

    /// The name of its resource.
    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn covers(&self, operation: Operation, resource: Resource<'_>) -> bool {
        (self.operation == operation || self.operation == Operation::All)
            && self.kind == resource.kind
            && self.name == resource.name
    }

    /// Returns the grant at the start of the text, and the rest.
    fn parse(text: &str) -> Option<(Self, &str)> {
        let mut parts = text.splitn(4, ',');
        let operation = Operation::from_code(parts.next()?.parse().ok()?)?;
        let kind = ResourceType::from_code(parts.next()?.parse().ok()?)?;
        let length = parts.next()?.parse().ok()?;
        let (name, rest) = parts.next()?.split_at_checked(length)?;
        Some((Self::new(operation, Resource { kind, name }), rest))
    }
}

/// A connection has the permissions and quotas of the caller, and also the grants.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delegation {
    pub caller: Caller,
    pub grants: Vec<Grant>,
}

impl Delegation {
    /// Reads the form that `Display` writes.
    pub fn parse(mut text: &str) -> Option<Self> {
        let mut grants = Vec::new();
        while let Some(next) = text.strip_prefix('+') {
            let (grant, rest) = Grant::parse(next)?;
            grants.push(grant);
            text = rest;
        }
        let caller = Caller::parse(text)?;
        Some(Self { caller, grants })
    }
}

/// `+3,2,6,ordersUser:alice@10.0.0.5`. Users choose names, so each has its length instead of a delimiter.
impl fmt::Display for Delegation {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for grant in &self.grants {
            let (operation, kind, name) = (grant.operation.code(), grant.kind.code(), &grant.name);
            write!(out, "+{operation},{kind},{},{name}", name.len())?;
        }
        self.caller.fmt(out)
    }
}
