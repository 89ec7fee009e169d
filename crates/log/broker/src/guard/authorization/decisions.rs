//! The decisions for the caller of one connection, cached until the ACLs change.
//!
//! Invariant: the cache uses at most [`DECISION_CACHE_BYTES_MAX`]. Once it's full, further resources are evaluated each time.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};

use mainstem_access::{Caller, Grant, Operation, Resource, ResourceType};
use mainstem_metadata::Acls;
use mainstem_stdx::lock;

use super::Authorizer;
use crate::limits::DECISION_CACHE_BYTES_MAX;

/// Memory for one decision, besides its name.
const ENTRY_BYTES: usize = 64;

#[derive(Debug)]
pub(super) struct Decisions {
    pub(super) authorizer: Arc<Authorizer>,
    pub(super) caller: Caller,
    /// Sorted by name, because a group of views has thousands.
    pub(super) grants: Vec<Grant>,
    cache: Mutex<Cache>,
}

#[derive(Debug, Default)]
struct Cache {
    /// The ACLs that decided. The weak pointer keeps their address from being reused.
    acls: Weak<Acls>,
    decided: HashMap<(Operation, ResourceType), HashMap<Box<str>, bool>>,
    bytes: usize,
}

impl Decisions {
    pub(super) fn new(authorizer: Arc<Authorizer>, caller: Caller, mut grants: Vec<Grant>) -> Self {
        grants.sort_by(|a, b| a.name().cmp(b.name()));
        Self {
            authorizer,
            caller,
            grants,
            cache: Mutex::default(),
        }
    }

    pub(super) fn is_granted(&self, operation: Operation, resource: Resource<'_>) -> bool {
        let first = self.grants.partition_point(|it| it.name() < resource.name);
        let rest = self.grants.iter().skip(first);
        rest.take_while(|grant| grant.name() == resource.name)
            .any(|grant| grant.covers(operation, resource))
    }

    pub(super) fn allows(&self, operation: Operation, resource: Resource<'_>) -> bool {
        let image = self.authorizer.metadata.load();
        let acls = image.acls();
        let cache = &mut *lock(&self.cache);
        if !std::ptr::eq(cache.acls.as_ptr(), Arc::as_ptr(acls)) {
            *cache = Cache {
                acls: Arc::downgrade(acls),
                ..Cache::default()
            };
        }
        let by_name = cache.decided.entry((operation, resource.kind)).or_default();
        if let Some(is_allowed) = by_name.get(resource.name) {
            return *is_allowed;
        }
        let policy = &self.authorizer.policy;
        let is_allowed = self.is_granted(operation, resource)
            || policy
                .decide(acls.index(), &self.caller, operation, resource)
                .is_allowed();
        let bytes = cache.bytes + ENTRY_BYTES + resource.name.len();
        if bytes <= DECISION_CACHE_BYTES_MAX {
            cache.bytes = bytes;
            by_name.insert(resource.name.into(), is_allowed);
        }
        is_allowed
    }
}
