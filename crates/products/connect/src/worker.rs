//! A worker follows the configurations and its team, runs its share of the tasks, and reports on them.
//!
//! It compares what should be with what is, again and again. So a missed event or a stale status corrects itself.

mod slot;

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::{Arc, Weak};

use mainstem_client::{ClientError, GroupError};
use mainstem_jobs::workers::{Seat, Team, Worker as Member};
use mainstem_stdx::{Backoff, lock};

use crate::abilities::{self, Abilities};
use crate::error::RequestError;
use crate::limits::{IDLE_TICK, RECONNECT_MAX, RETRY_FIRST};
use crate::loggers::Logger;
use crate::ownership::Audience;
use crate::service::Service;
use crate::topics::configs::{self, Configs};
use crate::topics::statuses::{self, Report, Statuses};
use crate::topics::{Entry, TaskId, Topics};
use slot::Slot;
pub(crate) use slot::spawn;

/// Why a worker lost touch with the cluster.
#[derive(Debug, thiserror::Error)]
enum Lost {
    #[error(transparent)]
    Topics(#[from] RequestError),
    #[error(transparent)]
    Request(#[from] ClientError),
    #[error(transparent)]
    Group(#[from] GroupError),
}

pub(crate) struct Worker {
    service: Arc<Service>,
    seat: Option<Seat>,
    /// The topics that the slots were started from. Their positions mean nothing in others.
    topics: Weak<Topics>,
    slots: BTreeMap<TaskId, Slot>,
}

impl Worker {
    pub(crate) fn new(service: Arc<Service>) -> Self {
        Self {
            service,
            seat: None,
            topics: Weak::new(),
            slots: BTreeMap::new(),
        }
    }

    pub(crate) async fn run(&mut self) -> Infallible {
        let mut backoff = Backoff::new(RETRY_FIRST, RECONNECT_MAX);
        let mut last_error = String::new();
        loop {
            if let Err(error) = self.work().await {
                if std::mem::replace(&mut last_error, error.to_string()) != last_error {
                    tracing::warn!(%error, "the worker for connectors lost touch with the cluster, and keeps trying");
                }
                tokio::time::sleep(backoff.next(0)).await;
                continue;
            }
            self.leave().await;
            tokio::select! {
                () = self.service.created.notified() => {}
                () = tokio::time::sleep(IDLE_TICK) => {}
            }
        }
    }

    /// Ends all tasks, then leaves the team.
    pub(crate) async fn leave(&mut self) {
        self.slots.values().for_each(Slot::stop);
        for slot in self.slots.values() {
            slot.end().await;
        }
        self.slots.clear();
        lock(&self.service.metrics).clear();
        if let Some(mut seat) = self.seat.take() {
            // If the cluster doesn't respond, the others notice after the session.
            let _ = tokio::time::timeout(RECONNECT_MAX, seat.leave()).await;
        }
    }

    /// Works as long as the topics exist and are ours.
    async fn work(&mut self) -> Result<(), Lost> {
        let Some(topics) = self.service.topics().await? else {
            self.leave().await;
            let Service { options, names, .. } = &*self.service;
            options.topics.until_it_may_exist(&names.configs).await;
            return Ok(());
        };
        if self.topics.as_ptr() != Arc::as_ptr(&topics) {
            self.leave().await;
            self.topics = Arc::downgrade(&topics);
        }
        tokio::select! {
            followed = self.follow(&topics) => followed,
            () = topics.lost() => Ok(()),
        }
    }

    async fn follow(&mut self, topics: &Arc<Topics>) -> Result<(), Lost> {
        let mut changes = topics.configs.changes();
        while !topics.configs.read(Configs::are_ours) {
            self.leave().await;
            if changes.changed().await.is_err() {
                return Ok(());
            }
        }
        let (me, group) = (self.service.member(), &topics.names.group);
        // A new group forms slowly. Without other workers, there is nothing to wait for. But the nodes of a cluster all come at once.
        let others = topics.cluster.describe_group(group).await?;
        let is_first = others.is_none_or(|group| group.members.is_empty());
        let is_alone = is_first && !self.service.site.is_in_cluster();
        let mut team = is_alone.then(|| Team::alone(&me));
        self.seat = Some(Seat::take(
            &topics.cluster,
            group,
            &me,
            self.service.options.keeps_seat,
        ));
        // Levels from before the start don't apply, as in Kafka Connect.
        let mut loggers = topics.configs.read(|configs| configs.loggers.clone());
        while topics.configs.read(Configs::are_ours) {
            topics
                .configs
                .read(|configs| self.follow_loggers(configs, &mut loggers));
            let is_quiet = match &team {
                Some(team) => self.reconcile(topics, team).await?,
                None => true,
            };
            let seat = self.seat.as_mut().expect("it was taken before the loop");
            tokio::select! {
                next = seat.next() => team = Some(next?),
                changed = changes.changed() => if changed.is_err() { return Ok(()) },
                () = self.service.host.rest(is_quiet) => {}
            }
        }
        tracing::warn!(
            "Apache Kafka Connect has written to topic {}, so this worker stops its connectors. To run both, use --connect-topics PREFIX; to take them back, stop it and resume any connector",
            topics.names.configs
        );
        Ok(())
    }

    fn follow_loggers(&self, configs: &Configs, seen: &mut BTreeMap<String, (i64, String)>) {
        for (name, record) in &configs.loggers {
            if seen.insert(name.clone(), record.clone()).as_ref() != Some(record)
                && let Ok(logger) = Logger::parse(name, &record.1)
            {
                lock(&self.service.loggers).set(name, logger);
            }
        }
    }

    /// Returns true if there was nothing to report, and no task is about to end.
    async fn reconcile(&mut self, topics: &Arc<Topics>, team: &Team) -> Result<bool, RequestError> {
        let mine = topics.configs.read(|configs| {
            let mine = share(configs, team);
            // A slot stays until its thread has ended, so a task never runs twice on one worker.
            self.slots.retain(|task, slot| {
                slot.follow(configs.get(&task.connector).filter(|_| mine.contains(task)))
            });
            mine
        });
        for task in mine {
            if !self.slots.contains_key(&task) {
                self.start(topics, task).await?;
            }
        }
        *lock(&self.service.metrics) = topics.configs.read(|configs| {
            let metrics = self
                .slots
                .iter()
                .filter_map(|(TaskId { connector, .. }, slot)| {
                    Some(slot.metrics(Audience::of(topics, connector, configs.get(connector)?)))
                });
            metrics.collect()
        });
        let entries = topics.configs.read(|configs| {
            topics
                .statuses
                .read(|statuses| self.news(configs, statuses, team))
        });
        topics.report(&entries).await?;
        Ok(entries.is_empty() && !self.slots.values().any(Slot::is_leaving))
    }

    async fn start(&mut self, topics: &Arc<Topics>, task: TaskId) -> Result<(), RequestError> {
        let name = &task.connector;
        let definition = topics.configs.read(|configs| configs.get(name).cloned());
        let Some(definition) = definition.filter(|definition| task.index < definition.tasks())
        else {
            return Ok(());
        };
        // With another number of tasks, their shares change. So a task must fence more than its own predecessor (KIP-618).
        if definition.check_readable().is_ok() && definition.unfenced_tasks != definition.tasks() {
            topics.fence(name, definition.unfenced_tasks).await?;
            let is_current = |configs: &Configs| {
                configs
                    .get(name)
                    .is_some_and(|now| now.generation == definition.generation)
            };
            topics
                .change(|configs| {
                    Ok(is_current(configs)
                        .then(|| configs::fenced(name, definition.tasks()))
                        .into_iter()
                        .collect())
                })
                .await?;
        }
        self.slots.insert(
            task.clone(),
            Slot::start(&self.service, topics, task, definition),
        );
        Ok(())
    }

    /// The statuses that differ from what this worker sees.
    fn news(&self, configs: &Configs, stored: &Statuses, team: &Team) -> Vec<Entry> {
        let address = &worker_id(&self.service.member(), team);
        let mut entries = Vec::new();
        for (task, slot) in self.slots.iter().filter(|(_, slot)| !slot.is_leaving()) {
            let report = slot.report(address);
            if stored.tasks.get(task) != Some(&report) {
                entries.push(statuses::task(task, Some(&report)));
            }
            let new = slot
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
                && !self.slots.contains_key(task)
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
}

/// What statuses call a worker. The API listens on loopback, so workers on different machines may have the same address.
fn worker_id(worker: &Member, team: &Team) -> String {
    let mut others = team.workers.iter().filter(|other| other.id != worker.id);
    match others.any(|other| other.name == worker.name) {
        true => format!("{}@{}", worker.id, worker.name),
        false => worker.name.clone(),
    }
}

/// The tasks of this worker.
fn share(configs: &Configs, team: &Team) -> BTreeSet<TaskId> {
    let tasks = configs.all().flat_map(|(name, definition)| {
        (0..definition.tasks()).map(|index| TaskId::new(name, index))
    });
    let mut tasks: BTreeMap<String, TaskId> = tasks.map(|task| (task.to_string(), task)).collect();
    let names: Vec<String> = tasks.keys().cloned().collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let all: Vec<Abilities> = team.workers.iter().map(Abilities::of).collect();
    let suits = |worker: usize, name: &str| {
        let definition = tasks
            .get(name)
            .and_then(|task| configs.get(&task.connector));
        definition.is_none_or(|definition| abilities::suits(&all, worker, definition))
    };
    team.mine(&names, suits)
        .into_iter()
        .filter_map(|name| tasks.remove(name))
        .collect()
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
        let workers =
            [("a", "host:1"), ("b", "host:1"), ("c", "host:2")].map(|(id, name)| Member {
                id: id.to_owned(),
                name: name.to_owned(),
                abilities: String::new(),
            });
        let team = Team {
            me: "a".to_owned(),
            workers: workers.to_vec(),
        };
        assert_eq!(
            workers.map(|worker| worker_id(&worker, &team)),
            ["a@host:1", "b@host:1", "host:2"]
        );
    }
}
