//! Steps for connectors and alert rules. Both are replaced as a whole.

use std::collections::BTreeSet;

use serde::Serialize;
use serde_json::json;

use super::Planner;
use crate::deploy::manifest::ResourceKind::{self, Alert, Connector};
use crate::deploy::step::{Action, Operation};
use crate::deploy::writer::Output;

impl Planner<'_> {
    pub(super) fn remove_services(&mut self) {
        for name in self.applied.claimed(Alert) {
            if self.cluster.alerts.contains_key(name) && !self.wanted.alerts.contains_key(name) {
                self.step(Action::Delete, Alert.noun(), name, Operation::DeleteAlert);
            }
        }
        for name in self.applied.claimed(Connector) {
            if self.cluster.connectors.contains_key(name)
                && !self.wanted.connectors.contains_key(name)
            {
                self.step(
                    Action::Delete,
                    Connector.noun(),
                    name,
                    Operation::DeleteConnector,
                );
            }
        }
    }

    /// Adds the steps for the capture sources, or those for all other connectors.
    pub(super) fn put_connectors(&mut self, captures: bool) {
        for (name, new) in &self.wanted.connectors {
            if new.contains_key("database.hostname") != captures {
                continue;
            }
            let changed = self
                .cluster
                .connectors
                .get(name)
                .map(|old| changed_keys(old, new));
            if changed.is_none() {
                self.check_successor(Connector.noun(), name, &Output::of_connector(new));
            }
            self.put(
                Connector,
                name,
                changed,
                Operation::PutConnector(new.clone()),
            );
        }
    }

    pub(super) fn put_alerts(&mut self) {
        for (name, new) in &self.wanted.alerts {
            let changed = self
                .cluster
                .alerts
                .get(name)
                .map(|old| changed_keys(old, new));
            self.put(
                Alert,
                name,
                changed,
                Operation::PutAlert(Box::new(new.clone())),
            );
        }
    }

    /// `changed` is `None` if the resource doesn't exist.
    fn put(
        &mut self,
        kind: ResourceKind,
        name: &str,
        changed: Option<Vec<String>>,
        operation: Operation,
    ) {
        match changed {
            None => {
                self.step(Action::Create, kind.noun(), name, operation);
            }
            Some(keys) if !self.owns(kind, name) => self.adopt(kind.noun(), name, keys.is_empty()),
            Some(keys) if keys.is_empty() => {}
            Some(keys) => *self.step(Action::Change, kind.noun(), name, operation) = keys,
        }
    }
}

/// Leaves out the values, because they may be secrets.
fn changed_keys<T: Serialize>(old: &T, new: &T) -> Vec<String> {
    let (old, new) = (json!(old), json!(new));
    let objects = old.as_object().into_iter().chain(new.as_object());
    let keys: BTreeSet<_> = objects.flat_map(|object| object.keys()).collect();
    keys.into_iter()
        .filter(|key| old[key] != new[key])
        .map(|key| format!("{key} changes"))
        .collect()
}
