//! ACLs, indexed by pattern and principal. A lookup visits only the patterns that apply to the resource.
//!
//! Invariant: no list in the index is empty, and each list is sorted.

use std::sync::Arc;

use imbl::OrdMap;

use crate::acl::{EVERY_NAME, EVERY_USER};
use crate::{Acl, Caller, PatternType, Resource, ResourceType};

/// The ACLs of one resource type and pattern type, by the name of their pattern.
type ByName = OrdMap<Arc<str>, Arc<Vec<Acl>>>;

/// A clone is O(1). An ACL that was inserted twice must be removed twice: Kafka's log can hold it under two ids.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AclSet(OrdMap<(ResourceType, PatternType), ByName>);

impl AclSet {
    pub fn insert(&mut self, acl: Acl) {
        let pattern = &acl.pattern;
        let names = self
            .0
            .entry((pattern.kind, pattern.pattern_type))
            .or_default();
        let list = Arc::make_mut(names.entry(pattern.name.clone()).or_default());
        list.insert(list.partition_point(|other| *other < acl), acl);
    }

    pub fn remove(&mut self, acl: &Acl) {
        let (section, name) = (
            (acl.pattern.kind, acl.pattern.pattern_type),
            &*acl.pattern.name,
        );
        let Some(names) = self.0.get_mut(&section) else {
            return;
        };
        let Some(list) = names.get_mut(name) else {
            return;
        };
        if let Ok(index) = list.binary_search(acl) {
            Arc::make_mut(list).remove(index);
        }
        if list.is_empty() {
            names.remove(name);
        }
        if names.is_empty() {
            self.0.remove(&section);
        }
    }

    pub fn contains(&self, acl: &Acl) -> bool {
        let pattern = &acl.pattern;
        let names = self.0.get(&(pattern.kind, pattern.pattern_type));
        let list = names.and_then(|names| names.get(&*pattern.name));
        list.is_some_and(|list| list.binary_search(acl).is_ok())
    }

    /// All ACLs, sorted.
    pub fn iter(&self) -> impl Iterator<Item = &Acl> {
        self.0
            .values()
            .flat_map(ByName::values)
            .flat_map(|list| list.iter())
    }

    /// True if any ACL applies to the resource, whatever its principal, host and operation.
    pub fn guards(&self, resource: Resource<'_>) -> bool {
        self.lists_on(resource).next().is_some()
    }

    /// The ACLs that apply to a caller on a resource: those for its name, then for its prefixes from the longest, then for `*`.
    pub(crate) fn on<'a>(
        &'a self,
        resource: Resource<'_>,
        caller: &Caller,
    ) -> impl Iterator<Item = &'a Acl> {
        self.lists_on(resource)
            .flat_map(move |list| for_caller(list, caller))
    }

    /// The ACLs that apply to a caller on any resource of a type.
    pub(crate) fn on_any<'a>(
        &'a self,
        kind: ResourceType,
        caller: &Caller,
    ) -> impl Iterator<Item = &'a Acl> {
        let sections = PatternType::VARIANTS
            .iter()
            .filter_map(move |of| self.0.get(&(kind, *of)));
        sections
            .flat_map(ByName::values)
            .flat_map(move |list| for_caller(list, caller))
    }

    fn lists_on<'a>(&'a self, resource: Resource<'_>) -> impl Iterator<Item = &'a [Acl]> {
        let literals = self.0.get(&(resource.kind, PatternType::Literal));
        let literal = move |name: &str| Some(literals?.get(name)?.as_slice());
        let prefixed = self.0.get(&(resource.kind, PatternType::Prefixed));
        let prefixed = prefixed
            .into_iter()
            .flat_map(move |names| prefixes(names, resource.name));
        literal(resource.name)
            .into_iter()
            .chain(prefixed)
            .chain(literal(EVERY_NAME))
    }
}

impl FromIterator<Acl> for AclSet {
    fn from_iter<I: IntoIterator<Item = Acl>>(acls: I) -> Self {
        let mut set = Self::default();
        acls.into_iter().for_each(|acl| set.insert(acl));
        set
    }
}

fn for_caller<'a>(list: &'a [Acl], caller: &Caller) -> impl Iterator<Item = &'a Acl> {
    let of_principal = move |principal: &str| {
        let start = list.partition_point(|acl| acl.principal.as_str() < principal);
        let end = list.partition_point(|acl| acl.principal.as_str() <= principal);
        &list[start..end]
    };
    let own = of_principal(caller.principal.as_str()).iter();
    own.chain(of_principal(EVERY_USER))
        .filter(|acl| acl.host.matches(caller.address))
}

/// The lists whose key is a prefix of `name`, from the longest.
///
/// Example: the keys are `f`, `fa`, `fb` and `foo`, and the name is `foobar`. The last key up to `foobar` is `foo`, a prefix. The last key up to `fo` is
/// `fb`. It shares only `f`, so the search goes on at `f` and skips `fa`.
fn prefixes<'a>(names: &'a ByName, name: &str) -> impl Iterator<Item = &'a [Acl]> {
    let mut rest = Some(name);
    std::iter::from_fn(move || {
        loop {
            let bound = rest?;
            let (key, list) = names.get_prev(bound)?;
            let pairs = key.chars().zip(bound.chars());
            let shared = pairs
                .take_while(|(a, b)| a == b)
                .map(|(a, _)| a.len_utf8())
                .sum();
            if shared == key.len() {
                rest = key
                    .char_indices()
                    .next_back()
                    .map(|(last, _)| &bound[..last]);
                return Some(list.as_slice());
            }
            rest = Some(&bound[..shared]);
        }
    })
}
