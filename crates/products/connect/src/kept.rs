//! Connectors that the nodes keep by themselves, because the cluster's metadata or a SQL statement asks for them.
//!
//! Invariant: every node does this, and they never fight. A connector has the offset of its last change in the log that asks for it, and a node that hasn't
//! reached that offset leaves it alone.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_access::{Caller, Permissions};
use mainstem_jobs::redrive::RedriveProgress;
use mainstem_plugin::Properties;
use mainstem_problem::Problem;
use mainstem_stdx::lock;

use crate::captures::Capture;
use crate::error::RequestError;
use crate::metrics::TaskMetrics;
use crate::plan::options::{KEPT_AT, SQL_AT, SQL_DISCARD};
use crate::redrives::Stored;
use crate::service::Service;
use crate::topics::configs::{self, Configs, Target};
use crate::topics::statuses::State;
use crate::topics::{Entry, TaskId};
use crate::update::{Update, plan};

/// The options of a kept connector.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeptConnector {
    /// The metadata decides these.
    pub fixed: Properties,
    /// It decides these too, so they are removed unless `fixed` has them.
    pub optional: &'static [&'static str],
    /// An administrator may change these, and add others.
    pub defaults: Properties,
    /// The caller whose rights it has. `None`: the node's.
    pub owner: Option<String>,
    /// Applies when its options change. `None` leaves that to the API.
    pub is_paused: Option<bool>,
}

/// The log that asks for connectors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeclaredIn {
    Metadata,
    /// A statement decides all options.
    Sql,
}

impl DeclaredIn {
    fn marker(self) -> &'static str {
        match self {
            Self::Metadata => KEPT_AT,
            Self::Sql => SQL_AT,
        }
    }
}

/// All connectors that a log asks for at an offset, by their names.
#[derive(Clone, Debug)]
pub struct DeclaredConnectors {
    pub declared_in: DeclaredIn,
    pub offset: i64,
    pub connectors: BTreeMap<String, KeptConnector>,
}

/// How the task of a kept connector is doing.
pub struct KeptTask {
    pub state: KeptState,
    /// Why it has failed or retries, or its warning.
    pub trace: Option<String>,
    pub problems: Vec<Problem>,
    pub metrics: TaskMetrics,
    pub reconciled: Option<mainstem_jobs::reconcile::ReconcileOutcome>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeptState {
    Starting,
    Running,
    Retrying,
    Paused,
    Failed,
}

#[derive(Debug, PartialEq, Eq)]
enum Step {
    Store(Properties),
    Delete,
    /// A user's connector has the name.
    Taken,
}

impl DeclaredConnectors {
    fn step(&self, name: &str, stored: Option<&Properties>) -> Option<Step> {
        let (wanted, marker) = (self.connectors.get(name), self.declared_in.marker());
        if let Some(stored) = stored {
            match stored.get(marker).and_then(|at| at.parse::<i64>().ok()) {
                None => return wanted.map(|_| Step::Taken),
                Some(at) if at > self.offset => return None,
                Some(_) if wanted.is_none() => return Some(Step::Delete),
                Some(_) => {}
            }
        }
        let mut properties = wanted?.defaults.clone();
        properties.extend(stored.cloned().unwrap_or_default());
        properties.retain(|name, _| {
            self.declared_in != DeclaredIn::Sql || name == "name" || name == marker
        });
        for name in wanted?.optional {
            properties.remove(*name);
        }
        properties.extend(wanted?.fixed.clone());
        if stored == Some(&properties) {
            return None;
        }
        properties.insert("name".to_owned(), name.to_owned());
        properties.insert(marker.to_owned(), self.offset.to_string());
        Some(Step::Store(properties))
    }

    /// The records that make the stored connectors the wanted ones, and the names that users have taken.
    fn decide(&self, service: &Service, configs: &Configs) -> (Vec<Entry>, Vec<String>) {
        let stored = configs.all().map(|(name, _)| name);
        let names: BTreeSet<_> = stored.chain(self.connectors.keys()).collect();
        let (mut entries, mut taken) = (Vec::new(), Vec::new());
        for name in names {
            let stored = configs.get(name);
            match (self.step(name, stored.map(|it| &it.properties)), stored) {
                (Some(Step::Store(properties)), _) => {
                    let wanted = &self.connectors[name];
                    // Its table may be production's.
                    let is_held = service.options.is_drill && stored.is_none();
                    entries.extend(match is_held.then_some(true).or(wanted.is_paused) {
                        Some(true) => Some(configs::target(name, Target::Paused)),
                        Some(false) => Some(configs::target(name, Target::Started)),
                        None => None,
                    });
                    let owner = wanted.owner.as_deref().and_then(Caller::parse);
                    let mut update = Update::check(service, name, properties.clone(), None);
                    update.iter_mut().for_each(|it| it.owner.clone_from(&owner));
                    entries.extend(match update.and_then(|it| it.entries(service, configs)) {
                        Ok(valid) => valid,
                        // No caller waits for the cause, so one task reports it.
                        Err(_) => {
                            let local = stored.and_then(|it| it.local.as_ref());
                            let connector =
                                configs::connector(name, &properties, owner.as_ref(), local);
                            [connector]
                                .into_iter()
                                .chain(configs::tasks(name, &properties, 1))
                                .collect()
                        }
                    });
                }
                (Some(Step::Delete), Some(stored)) => {
                    entries.extend(configs::deletion(name, stored));
                }
                (Some(Step::Taken), _) => taken.push(name.clone()),
                _ => {}
            }
        }
        (entries, taken)
    }

    /// Returns the names that users have taken.
    pub(crate) async fn store(&self, service: &Service) -> Result<Vec<String>, RequestError> {
        let topics = match service.current_topics().await? {
            Some(topics) => topics,
            None if self.connectors.is_empty() => return Ok(Vec::new()),
            None => {
                await_takeover(service).await?;
                service.create_topics().await?
            }
        };
        let (entries, taken) = topics.configs.read(|configs| self.decide(service, configs));
        // A change fences the other workers' changes, even if it is empty.
        if entries.is_empty() {
            return Ok(taken);
        }
        await_takeover(service).await?;
        // Before the task starts, because whoever has waited for that relies on the note of the first snapshot.
        for both in topics
            .configs
            .read(|configs| self.captures(service, configs))
        {
            Capture::follow(both, &Permissions::UNRESTRICTED).await;
        }
        topics
            .change(|configs| Ok(self.decide(service, configs).0))
            .await?;
        Ok(taken)
    }

    /// The capture sources that are about to be created or deleted, each before and after that.
    fn captures(&self, service: &Service, configs: &Configs) -> Vec<[Option<Capture>; 2]> {
        let mut changes = Vec::new();
        for (name, stored) in configs.all() {
            if self.step(name, Some(&stored.properties)) == Some(Step::Delete) {
                changes.push([Capture::of(service, name, &stored.properties), None]);
            }
        }
        let is_new = |name: &&String| {
            (configs.get(name)).is_none_or(|it| it.properties.contains_key(SQL_DISCARD))
        };
        for name in self.connectors.keys().filter(is_new) {
            if let Some(Step::Store(properties)) = self.step(name, None)
                && !properties.contains_key(SQL_DISCARD)
            {
                changes.push([None, Capture::of(service, name, &properties)]);
            }
        }
        changes
    }

    /// The first tasks of these connectors that run on this worker, with their present options.
    pub(crate) async fn tasks(&self, service: &Service) -> Result<Vec<KeptTask>, RequestError> {
        let Some(topics) = service.topics().await? else {
            return Ok(Vec::new());
        };
        let own = lock(&service.metrics).clone();
        let task = |metrics: TaskMetrics| {
            let name = &metrics.connector;
            let stored = topics.configs.read(|it| it.get(name).cloned())?;
            let wanted = &self.connectors.get(name)?.fixed;
            let is_current = metrics.task == 0
                && metrics.position >= stored.generation
                && (wanted.iter()).all(|(name, value)| stored.properties.get(name) == Some(value));
            let id = TaskId::new(name, 0);
            let mut report = topics.statuses.read(|it| it.current(&id, &stored));
            // The status goes through a topic, so it can be older than the end of a snapshot, for which a statement waits.
            if let (State::Running, None, Some(warning)) =
                (report.state, &report.trace, &metrics.warning)
            {
                (report.trace, report.is_warning) = (mainstem_problem::describe([warning]), true);
                report.problems.push(warning.clone());
            }
            is_current.then(|| KeptTask {
                state: match report.state {
                    State::Failed => KeptState::Failed,
                    State::Paused | State::Stopped => KeptState::Paused,
                    _ if report.trace.is_some() && !report.is_warning => KeptState::Retrying,
                    State::Running => KeptState::Running,
                    State::Unassigned | State::Restarting => KeptState::Starting,
                },
                trace: report.trace,
                problems: report.problems,
                reconciled: report.reconciled,
                metrics,
            })
        };
        Ok(own.into_iter().filter_map(task).collect())
    }
}

/// A standby gets its connectors from its source. This fails after it has taken over, because the caller's list is old by then.
async fn await_takeover(service: &Service) -> Result<(), RequestError> {
    let cluster = service.cluster().await?;
    if cluster.recovery().await?.is_some_and(|it| it.is_standby) {
        service.host.until_standby(cluster, false).await;
        return Err(RequestError::Interrupted(service.names.configs.to_string()));
    }
    Ok(())
}

/// 0 for a connector that is gone or invalid.
pub(crate) async fn waiting_letters(
    service: &Service,
    connector: &str,
) -> Result<u64, RequestError> {
    let Some(topics) = service.topics().await? else {
        return Ok(0);
    };
    let stored = topics.configs.read(|it| it.get(connector).cloned());
    let Some(plan) = stored.and_then(|it| plan(service, &it.properties).ok()) else {
        return Ok(0);
    };
    match Stored::open(&topics, connector, &plan).await? {
        Some((mailbox, stored)) => Ok(mailbox.waiting(&stored.read().await?).await?),
        None => Ok(0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn properties(text: &str) -> Properties {
        let text = text.replace('@', &format!("{KEPT_AT}="));
        let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
        pairs
            .map(|(name, value)| (name.into(), value.into()))
            .collect()
    }

    #[test]
    fn only_current_metadata_changes_a_kept_connector() {
        let wanted = KeptConnector {
            fixed: properties("mode=new"),
            optional: &["types"],
            defaults: properties("lake=here"),
            owner: None,
            is_paused: None,
        };
        let kept = DeclaredConnectors {
            declared_in: DeclaredIn::Metadata,
            offset: 5,
            connectors: [("a".to_owned(), wanted)].into(),
        };
        let store = |text| Some(Step::Store(properties(text)));
        for (name, stored, step) in [
            ("a", None, store("name=a mode=new lake=here @5")),
            ("a", Some("mode=new lake=there @3"), None),
            (
                "a",
                Some("mode=old lake=there types=int x=1 @3"),
                store("name=a mode=new lake=there x=1 @5"),
            ),
            ("a", Some("mode=newer lake=here @6"), None),
            ("a", Some("mode=old"), Some(Step::Taken)),
            ("b", Some("mode=old @3"), Some(Step::Delete)),
            ("b", Some("mode=old @6"), None),
            ("b", Some("mode=old"), None),
        ] {
            assert_eq!(
                kept.step(name, stored.map(properties).as_ref()),
                step,
                "{name} {stored:?}"
            );
        }
    }
}
