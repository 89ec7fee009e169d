//! The topic of statuses: what each connector and task does, and which topics they have used.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_client::Record;
use mainstem_jobs::reconcile::ReconcileOutcome;
use mainstem_problem::Problem;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::configs::{Definition, Target};
use super::{Entry, Fold, TaskId, parse};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub(crate) enum State {
    #[default]
    Unassigned,
    Running,
    Paused,
    Failed,
    Restarting,
    Stopped,
}

impl From<Target> for State {
    fn from(target: Target) -> Self {
        match target {
            Target::Started => Self::Running,
            Target::Paused => Self::Paused,
            Target::Stopped => Self::Stopped,
        }
    }
}

/// What a worker reports about a connector or a task.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Report {
    pub(crate) state: State,
    /// Why it failed. A running task has one while it retries or warns.
    pub(crate) trace: Option<String>,
    /// The trace is only a warning: the task works. Kafka Connect doesn't have this field, and ignores it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_warning: bool,
    /// The problems of a running task, which the trace sums up. Kafka Connect ignores this field too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) problems: Vec<Problem>,
    /// The last scheduled comparison. Kafka Connect ignores this field too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) reconciled: Option<ReconcileOutcome>,
    pub(crate) worker_id: String,
    /// The [`Definition::position`] that the worker has acted on.
    pub(crate) generation: i64,
}

#[derive(Debug, Default)]
pub(crate) struct Statuses {
    pub(crate) connectors: BTreeMap<String, Report>,
    pub(crate) tasks: BTreeMap<TaskId, Report>,
    /// By connector.
    topics: BTreeMap<String, BTreeSet<String>>,
}

impl Statuses {
    /// The status to show. A report from before the last change doesn't count, so an old failure never looks new.
    pub(crate) fn current(&self, task: &TaskId, definition: &Definition) -> Report {
        let report = self.tasks.get(task).cloned().unwrap_or_default();
        let state = if report.generation < definition.generation {
            State::Unassigned
        } else if definition.restarts(task.index, report.state == State::Failed, report.generation)
        {
            State::Restarting
        } else {
            return report;
        };
        Report {
            state,
            trace: None,
            is_warning: false,
            problems: Vec::new(),
            ..report
        }
    }

    pub(crate) fn has_tasks(&self, connector: &str) -> bool {
        self.tasks.keys().any(|task| task.connector == connector)
    }

    pub(crate) fn topics(&self, connector: &str) -> &BTreeSet<String> {
        static NONE: BTreeSet<String> = BTreeSet::new();
        self.topics.get(connector).unwrap_or(&NONE)
    }

    /// Tombstones for the topics that a connector has used.
    pub(crate) fn reset_topics(&self, connector: &str) -> Vec<Entry> {
        self.topics(connector)
            .iter()
            .map(|topic| Entry::new(topic_key(topic, connector), None))
            .collect()
    }
}

impl Fold for Statuses {
    fn apply(&mut self, record: &Record) {
        fn set<K: Ord>(reports: &mut BTreeMap<K, Report>, key: K, value: serde_json::Value) {
            match serde_json::from_value(value) {
                Ok(report) => reports.insert(key, report),
                Err(_) => reports.remove(&key),
            };
        }
        let Some((key, value)) = parse(record) else {
            return;
        };
        if let Some(name) = key.strip_prefix("status-connector-") {
            set(&mut self.connectors, name.to_owned(), value);
        } else if let Some(task) = key.strip_prefix("status-task-").and_then(TaskId::parse) {
            set(&mut self.tasks, task, value);
        } else if let Some((topic, name)) = key
            .strip_prefix("status-topic-")
            .and_then(|rest| rest.split_once(":connector-"))
        {
            let topics = self.topics.entry(name.to_owned()).or_default();
            match value.is_null() {
                true => topics.remove(topic),
                false => topics.insert(topic.to_owned()),
            };
        }
    }
}

pub(crate) fn connector(name: &str, report: Option<&Report>) -> Entry {
    Entry::new(
        format!("status-connector-{name}"),
        report.map(|report| json!(report)),
    )
}

pub(crate) fn task(task: &TaskId, report: Option<&Report>) -> Entry {
    Entry::new(
        format!("status-task-{task}"),
        report.map(|report| json!(report)),
    )
}

pub(crate) fn topic(topic: &str, task: &TaskId, used_at: i64) -> Entry {
    let value = json!({"topic": {"name": topic, "connector": task.connector, "task": task.index, "discoverTimestamp": used_at}});
    Entry::new(topic_key(topic, &task.connector), Some(value))
}

fn topic_key(topic: &str, connector: &str) -> String {
    format!("status-topic-{topic}:connector-{connector}")
}
