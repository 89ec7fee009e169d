//! What a worker writes to the topic of statuses.

use mainstem_jobs::team::{Team, TeamMember};
use mainstem_jobs::worker::Slots;

use super::slot::{self, Run};
use crate::topics::configs::Configs;
use crate::topics::statuses::{self, Report, State, Statuses};
use crate::topics::{Entry, TaskId};

/// The statuses that differ from what this worker sees.
pub(super) fn news(
    me: &TeamMember,
    slots: &Slots<TaskId, Run>,
    configs: &Configs,
    stored: &Statuses,
    team: &Team,
) -> Vec<Entry> {
    let address = &worker_id(me, team);
    let mut entries = Vec::new();
    for (task, slot) in slots.current() {
        let report = slot::report(slot, address);
        if stored.tasks.get(task) != Some(&report) {
            entries.push(statuses::task(task, Some(&report)));
        }
        let new = slot
            .task
            .take_topics()
            .into_iter()
            .filter(|(topic, _)| !stored.topics(&task.connector).contains(topic.as_str()));
        entries.extend(new.map(|(topic, used_at)| statuses::topic(&topic, task, used_at)));
    }
    // One worker does what concerns no running task.
    let is_first = team
        .workers
        .first()
        .is_some_and(|first| first.id == team.me);
    for (task, report) in &stored.tasks {
        let is_removed = configs
            .get(&task.connector)
            .is_none_or(|definition| task.index >= definition.tasks());
        let is_orphan = team
            .workers
            .iter()
            .all(|worker| worker_id(worker, team) != report.worker_id);
        if is_removed
            && !slots.contains(task)
            && (report.worker_id == *address || (is_orphan && is_first))
        {
            entries.push(statuses::task(task, None));
        }
    }
    if is_first {
        entries.extend(connector_news(configs, stored, address));
    }
    entries
}

/// The statuses that say that no task has a worker.
pub(super) fn unassigned(stored: &Statuses) -> Vec<Entry> {
    let assigned = stored
        .tasks
        .iter()
        .filter(|it| it.1.state != State::Unassigned);
    let entries = assigned.map(|(task, report)| {
        let mut report = report.clone();
        (report.state, report.trace, report.is_warning) = (State::Unassigned, None, false);
        report.problems.clear();
        statuses::task(task, Some(&report))
    });
    entries.collect()
}

/// What statuses call a worker. The API listens on loopback, so workers on different machines may have the same address.
fn worker_id(worker: &TeamMember, team: &Team) -> String {
    let mut others = team.workers.iter().filter(|other| other.id != worker.id);
    match others.any(|other| other.name == worker.name) {
        true => format!("{}@{}", worker.id, worker.name),
        false => worker.name.clone(),
    }
}

/// A connector has no code of its own that runs, so its status follows from what the user wants.
fn connector_news(configs: &Configs, stored: &Statuses, address: &str) -> Vec<Entry> {
    let mut entries = Vec::new();
    for (name, definition) in configs.all() {
        let is_stopping = definition.tasks() == 0 && stored.has_tasks(name);
        let report = Report {
            state: definition.target.into(),
            trace: None,
            is_warning: false,
            problems: Vec::new(),
            reconciled: None,
            worker_id: address.to_owned(),
            generation: definition.generation,
        };
        if !is_stopping && stored.connectors.get(name) != Some(&report) {
            entries.push(statuses::connector(name, Some(&report)));
        }
    }
    for name in stored
        .connectors
        .keys()
        .filter(|name| configs.get(name).is_none() && !stored.has_tasks(name))
    {
        entries.extend(stored.reset_topics(name));
        entries.push(statuses::connector(name, None));
    }
    entries
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn workers_with_the_same_address_get_different_ids() {
        let workers = [("a", "host:1"), ("b", "host:1"), ("c", "host:2")]
            .map(|(id, name)| TeamMember::new(id.to_owned(), name.to_owned(), String::new()));
        let team = Team {
            me: "a".to_owned(),
            generation: None,
            workers: workers.to_vec(),
        };
        assert_eq!(
            workers.map(|worker| worker_id(&worker, &team)),
            ["a@host:1", "b@host:1", "host:2"]
        );
    }
}
