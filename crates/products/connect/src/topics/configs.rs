//! The topic of configurations: which connectors exist, and what the user wants them to do.
//!
//! Tasks run from the connector's own record, so half of an update can't take effect. The records of single tasks are only written, for
//! Apache's workers. Offsets serve as a clock: a task is stale if a record that concerns it came after its start.

use std::collections::BTreeMap;

use mainstem_access::Caller;
use mainstem_client::Record;
use mainstem_client::stored::StoredValueError;
use mainstem_plugin::Properties;
use mainstem_security::Home;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::secrets::SEALED;
use super::{Entry, Fold, TaskId, check_version, parse};
use crate::error::RequestError;
use crate::limits::TASKS_MAX;

/// Tells our records from those of Apache's workers, which ignore headers.
pub(crate) const OUR_HEADER: &[u8] = b"mainstem";
/// A field of a connector's record. See [`Definition::verifies_tls`].
const VERIFIES_TLS: &str = "verifies_tls";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Owner {
    #[default]
    Nobody,
    Mainstem,
    Apache,
}

/// What the user wants a connector to do.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Target {
    #[default]
    Started,
    Paused,
    Stopped,
}

/// Which tasks a restart concerns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Restart {
    All,
    Failed,
    Task(usize),
}

/// The machine of a cluster that has a connector's files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Local {
    /// The path that the home was chosen for.
    pub(crate) path: String,
    pub(crate) home: Home,
}

/// How the passwords of a connector are stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum StoredSecrets {
    /// As text, if it has any.
    #[default]
    Plain,
    Encrypted,
    /// With a key that the cluster lacks. Its properties have masks.
    Unavailable,
}

/// Everything that the topic has about one name.
#[derive(Clone, Debug, Default)]
pub(crate) struct Definition {
    /// Empty if the connector doesn't exist. After compaction, its other records may come first.
    pub(crate) properties: Properties,
    /// The text of the caller who wrote the properties. `None` without logins.
    pub(crate) runs_as: Option<String>,
    pub(crate) local: Option<Local>,
    pub(crate) secrets: StoredSecrets,
    /// False if release 0.5 or Apache's workers have created it, and the certificate of its database has never passed a check.
    pub(crate) verifies_tls: bool,
    pub(crate) target: Target,
    /// The offset after the last change of the above, or of the number of tasks.
    pub(crate) generation: i64,
    committed_tasks: usize,
    /// How many tasks have had a record of their own.
    stored_tasks: usize,
    /// How many tasks may have open transactions.
    pub(crate) unfenced_tasks: usize,
    /// The offset after the last restart of each kind.
    restarts: BTreeMap<Restart, i64>,
    /// The keys whose latest record this release can't read.
    unreadable: BTreeMap<String, StoredValueError>,
}

impl Definition {
    /// Fails if this release can't read one of its records. The connector then neither runs nor changes.
    pub(crate) fn check_readable(&self) -> Result<(), RequestError> {
        match self.unreadable.clone().into_iter().next() {
            Some((key, cause)) => Err(RequestError::Unreadable { key, cause }),
            None => Ok(()),
        }
    }

    pub(crate) fn tasks(&self) -> usize {
        match self.target {
            Target::Stopped => 0,
            _ => self.committed_tasks.clamp(1, TASKS_MAX),
        }
    }

    /// True if the user asked for a restart of a task after the offset `since`.
    pub(crate) fn restarts(&self, task: usize, has_failed: bool, since: i64) -> bool {
        let was_asked = |restart| self.restarts.get(&restart).is_some_and(|at| *at > since);
        was_asked(Restart::All)
            || was_asked(Restart::Task(task))
            || (has_failed && was_asked(Restart::Failed))
    }

    /// The offset after the last record that concerns the tasks.
    pub(crate) fn position(&self) -> i64 {
        self.restarts
            .values()
            .copied()
            .fold(self.generation, i64::max)
    }
}

#[derive(Debug, Default)]
pub(crate) struct Configs {
    definitions: BTreeMap<String, Definition>,
    /// The level of each logger that was set for all workers, after the offset of its record.
    pub(crate) loggers: BTreeMap<String, (i64, String)>,
    /// Who wrote the last record, and so runs the connectors.
    pub(crate) owner: Owner,
}

impl Configs {
    pub(crate) fn are_ours(&self) -> bool {
        self.owner == Owner::Mainstem
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Definition> {
        self.definitions
            .get(name)
            .filter(|found| !found.properties.is_empty())
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = (&String, &Definition)> {
        self.definitions
            .iter()
            .filter(|(_, found)| !found.properties.is_empty())
    }

    /// Fails if the entry would change a connector with an unreadable record.
    pub(super) fn check_change(&self, entry: &Entry) -> Result<(), RequestError> {
        let found = defined_by(&entry.key).and_then(|name| self.definitions.get(name));
        found.map_or(Ok(()), Definition::check_readable)
    }

    /// Marks the record of a connector, unless that one exists, and doesn't verify certificates yet.
    pub(super) fn demand_tls(&self, entry: &mut Entry) {
        let name = entry.key.strip_prefix("connector-");
        if name.is_some_and(|name| self.get(name).is_none_or(|it| it.verifies_tls)) {
            mark_verified(entry);
        }
    }

    /// Notes whether a record that defines a connector is readable. Returns false if it isn't.
    fn admit(&mut self, record: &Record) -> bool {
        let key = String::from_utf8_lossy(record.key.as_deref().unwrap_or_default());
        let Some(name) = defined_by(&key) else {
            return true;
        };
        let Err(cause) = check_record(&key, record) else {
            self.of(name).unreadable.remove(&*key);
            return true;
        };
        let definition = self.changing(name, record.offset + 1);
        definition.unreadable.insert(key.to_string(), cause);
        if key.starts_with("connector-") {
            // Its name stays taken.
            definition.properties = [("name".to_owned(), name.to_owned())].into();
            definition.runs_as = None;
            definition.local = None;
        }
        false
    }

    fn of(&mut self, name: &str) -> &mut Definition {
        self.definitions.entry(name.to_owned()).or_default()
    }

    fn changing(&mut self, name: &str, next: i64) -> &mut Definition {
        let definition = self.of(name);
        definition.generation = next;
        definition
    }
}

impl Fold for Configs {
    const HAS_SECRETS: bool = true;

    fn apply(&mut self, record: &Record) {
        let is_ours = record.headers.iter().any(|(name, _)| name == OUR_HEADER);
        let Some((key, value)) = self.admit(record).then(|| parse(record)).flatten() else {
            if is_ours {
                self.owner = Owner::Mainstem;
            }
            return;
        };
        self.owner = if is_ours {
            Owner::Mainstem
        } else {
            Owner::Apache
        };
        let next = record.offset + 1;
        let count = |field: &str| {
            value[field]
                .as_u64()
                .and_then(|count| usize::try_from(count).ok())
                .unwrap_or(0)
                .min(TASKS_MAX)
        };
        if let Some(name) = key.strip_prefix("connector-") {
            let pairs = value["properties"].as_object().into_iter().flatten();
            let pairs =
                pairs.filter_map(|(name, value)| Some((name.clone(), value.as_str()?.to_owned())));
            let definition = self.changing(name, next);
            definition.properties = pairs.collect();
            definition.runs_as = value["owner"].as_str().map(str::to_owned);
            definition.local = Local::deserialize(&value["local"]).ok();
            definition.verifies_tls = value[VERIFIES_TLS] == true;
            definition.secrets = match value[SEALED] {
                serde_json::Value::Null => StoredSecrets::Plain,
                serde_json::Value::Bool(_) => StoredSecrets::Encrypted,
                _ => StoredSecrets::Unavailable,
            };
        } else if let Some(task) = key.strip_prefix("task-").and_then(TaskId::parse) {
            let stored = &mut self.of(&task.connector).stored_tasks;
            *stored = (task.index.min(TASKS_MAX) + 1).max(*stored);
        } else if let Some(name) = key.strip_prefix("commit-") {
            self.changing(name, next).committed_tasks = count("tasks");
        } else if let Some(name) = key.strip_prefix("target-state-") {
            self.changing(name, next).target =
                match value["state.v2"].as_str().or(value["state"].as_str()) {
                    Some("PAUSED") => Target::Paused,
                    Some("STOPPED") => Target::Stopped,
                    _ => Target::Started,
                };
        } else if let Some(name) = key.strip_prefix("tasks-fencing-") {
            self.of(name).unfenced_tasks = count("task-count");
        } else if let Some(name) = key.strip_prefix("restart-connector-") {
            let restart = if value["only-failed"] == true {
                Restart::Failed
            } else {
                Restart::All
            };
            self.of(name).restarts.insert(restart, next);
        } else if let Some(task) = key.strip_prefix("restart-task-").and_then(TaskId::parse) {
            self.of(&task.connector)
                .restarts
                .insert(Restart::Task(task.index), next);
        } else if let (Some(logger), Some(level)) =
            (key.strip_prefix("logger-cluster-"), value["level"].as_str())
        {
            self.loggers
                .insert(logger.to_owned(), (next, level.to_owned()));
        }
    }
}

/// The connector whose properties, number of tasks or target state a key has.
fn defined_by(key: &str) -> Option<&str> {
    let mut prefixes = ["connector-", "commit-", "target-state-"].into_iter();
    prefixes.find_map(|prefix| key.strip_prefix(prefix))
}

fn check_record(key: &str, record: &Record) -> Result<(), StoredValueError> {
    let Some(value) = &record.value else {
        return Ok(());
    };
    check_version(record)?;
    let value: serde_json::Value = serde_json::from_slice(value)?;
    let state = value["state.v2"].as_str().or(value["state"].as_str());
    let cause = match state {
        _ if value.is_null() => return Ok(()),
        _ if key.starts_with("connector-") && !value["properties"].is_object() => {
            "it has no properties".to_owned()
        }
        None | Some("STARTED" | "PAUSED" | "STOPPED") => return Ok(()),
        Some(state) => format!("it has the target state {state:?}"),
    };
    Err(StoredValueError::Unknown { cause })
}

/// Apache's workers ignore the owner and the home.
pub(crate) fn connector(
    name: &str,
    properties: &Properties,
    owner: Option<&Caller>,
    local: Option<&Local>,
) -> Entry {
    let mut value = json!({"properties": properties});
    if let Some(local) = local {
        value["local"] = json!(local);
    }
    if let Some(owner) = owner {
        value["owner"] = owner.to_string().into();
    }
    Entry::new(format!("connector-{name}"), Some(value))
}

/// Makes the connector of this record verify the certificate of its database by default.
pub(crate) fn mark_verified(entry: &mut Entry) {
    let value = entry
        .value
        .as_deref()
        .map(serde_json::from_str::<serde_json::Value>);
    if let Some(Ok(mut value)) = value {
        value[VERIFIES_TLS] = true.into();
        entry.value = Some(value.to_string());
    }
}

/// Every record that has the properties of a connector, as it is now. The connector's own is the first.
pub(crate) fn restated(name: &str, definition: &Definition) -> Vec<Entry> {
    let (properties, owner) = (
        &definition.properties,
        definition.runs_as.as_deref().and_then(Caller::parse),
    );
    let mut entries = vec![connector(
        name,
        properties,
        owner.as_ref(),
        definition.local.as_ref(),
    )];
    // Tasks that it once had have left records too.
    let mut all = tasks(
        name,
        properties,
        definition.stored_tasks.max(definition.committed_tasks),
    );
    all.pop();
    entries.extend(
        all.into_iter()
            .chain(tasks(name, properties, definition.committed_tasks).pop()),
    );
    entries
}

/// The configurations of the tasks, and the record that makes them count.
pub(crate) fn tasks(name: &str, properties: &Properties, count: usize) -> Vec<Entry> {
    let task = |index| {
        Entry::new(
            format!("task-{name}-{index}"),
            Some(json!({"properties": properties})),
        )
    };
    let commit = Entry::new(format!("commit-{name}"), Some(json!({"tasks": count})));
    (0..count).map(task).chain([commit]).collect()
}

pub(crate) fn target(name: &str, target: Target) -> Entry {
    // Workers before Kafka 3.5 know only the first field, and can't stop a connector.
    let (old, new) = match target {
        Target::Started => ("STARTED", "STARTED"),
        Target::Paused => ("PAUSED", "PAUSED"),
        Target::Stopped => ("PAUSED", "STOPPED"),
    };
    Entry::new(
        format!("target-state-{name}"),
        Some(json!({"state": old, "state.v2": new})),
    )
}

pub(crate) fn deletion(name: &str, definition: &Definition) -> Vec<Entry> {
    // Compaction removes the tombstones. This record stays, so the last one is still ours.
    let mut entries = tasks(name, &Properties::new(), 0);
    entries.extend(
        ["connector", "target-state"].map(|kind| Entry::new(format!("{kind}-{name}"), None)),
    );
    // They may hold passwords. Apache's workers accept these tombstones only after the connector's.
    entries.extend(
        (0..definition.stored_tasks).map(|index| Entry::new(format!("task-{name}-{index}"), None)),
    );
    entries
}

pub(crate) fn fenced(name: &str, tasks: usize) -> Entry {
    Entry::new(
        format!("tasks-fencing-{name}"),
        Some(json!({"task-count": tasks})),
    )
}

pub(crate) fn restart(name: &str, restart: Restart) -> Entry {
    match restart {
        // Apache's workers forward this request by HTTP instead. They skip the record.
        Restart::Task(index) => Entry::new(format!("restart-task-{name}-{index}"), Some(json!({}))),
        _ => Entry::new(
            format!("restart-connector-{name}"),
            Some(json!({"include-tasks": true, "only-failed": restart == Restart::Failed})),
        ),
    }
}

pub(crate) fn logger(name: &str, level: &str) -> Entry {
    Entry::new(
        format!("logger-cluster-{name}"),
        Some(json!({"level": level})),
    )
}
