//! Connect's part of a [`Worker`]. It has work only while the topics exist and Apache's workers don't use them.

mod news;
mod slot;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use mainstem_client::Cluster;
use mainstem_jobs::team::Team;
use mainstem_jobs::worker::{
    Definitions, Joining, Lost, NextRound, Product, RestartDelay, Slot, Slots, Worker,
};
use mainstem_stdx::lock;
use tokio::sync::watch;

use crate::abilities::{self, Abilities};
use crate::error::RequestError;
use crate::limits::IDLE_TICK;
use crate::loggers::Logger;
use crate::ownership::Audience;
use crate::service::Service;
use crate::topics::configs::{self, Configs};
use crate::topics::{Folded, TaskId, Topics};
use news::{news, unassigned};
use slot::Run;
pub(crate) use slot::spawn;

pub(crate) struct Connectors {
    service: Arc<Service>,
    /// The topics that the tasks were started from. Their positions mean nothing in others.
    topics: Option<Arc<Topics>>,
}

impl Connectors {
    pub(crate) fn worker(service: Arc<Service>) -> Worker<Self> {
        let joining = Joining {
            group: service.names.group.clone(),
            me: service.member(),
            keeps_membership: service.options.keeps_membership,
            is_in_cluster: service.site.is_in_cluster(),
        };
        let host = service.host.clone();
        Worker::new(
            Self {
                service,
                topics: None,
            },
            host,
            joining,
        )
    }
}

impl Product for Connectors {
    type Id = TaskId;
    type Task = Run;
    type Definitions = Following;

    const JOBS: &str = "connectors";
    const HANDOVER: RestartDelay = RestartDelay::AfterEnd;

    async fn open(&mut self) -> Result<Option<Following>, Lost> {
        self.topics = match &self.topics {
            Some(known) => {
                let topics = self.service.topics().await?;
                topics.filter(|now| Arc::ptr_eq(now, known) && now.configs.read(Configs::are_ours))
            }
            None => Some(wait_for_topics(&self.service).await?),
        };
        Ok(self.topics.clone().map(|topics| Following {
            service: self.service.clone(),
            changes: topics.configs.changes(),
            // Levels from before the start don't apply, as in Kafka Connect.
            loggers: topics.configs.read(|configs| configs.loggers.clone()),
            topics,
        }))
    }

    async fn withdrawn(&self) {
        if let Some(topics) = &self.topics {
            topics.lost().await;
        }
    }

    fn close(&mut self) {
        self.topics = None;
        lock(&self.service.metrics).clear();
    }
}

/// Waits until the topics exist and are ours.
async fn wait_for_topics(service: &Service) -> Result<Arc<Topics>, RequestError> {
    let Service { options, names, .. } = service;
    loop {
        match service.topics().await? {
            Some(topics) if become_ours(&topics).await => return Ok(topics),
            Some(_) => {}
            None => options.topics.until_it_may_exist(&names.configs).await,
        }
        let _ = tokio::time::timeout(IDLE_TICK, service.created.notified()).await; // another worker may create them
    }
}

/// Returns false if the topics are lost first.
async fn become_ours(topics: &Topics) -> bool {
    let mut changes = topics.configs.changes();
    while !topics.configs.read(Configs::are_ours) {
        tokio::select! {
            changed = changes.changed() => if changed.is_err() { return false },
            () = topics.lost() => return false,
        }
    }
    true
}

/// The configurations, while the worker follows them.
pub(crate) struct Following {
    service: Arc<Service>,
    topics: Arc<Topics>,
    changes: watch::Receiver<Folded<Configs>>,
    /// The [`Configs::loggers`] of the last round.
    loggers: BTreeMap<String, (i64, String)>,
}

impl Following {
    fn set_loggers(&mut self) {
        self.topics.configs.read(|configs| {
            for (name, record) in &configs.loggers {
                if self.loggers.insert(name.clone(), record.clone()).as_ref() != Some(record)
                    && let Ok(logger) = Logger::parse(name, &record.1)
                {
                    lock(&self.service.loggers).set(name, logger);
                }
            }
        });
    }

    fn set_metrics(&self, slots: &Slots<TaskId, Run>) {
        let all = slots
            .current()
            .chain(slots.stopping())
            .collect::<BTreeMap<_, _>>();
        *lock(&self.service.metrics) = self.topics.configs.read(|configs| {
            let metrics = all.into_iter().filter_map(|(task, slot)| {
                let name = &task.connector;
                let audience = Audience::of(&self.topics, name, configs.get(name)?);
                Some(slot::metrics(task, slot, audience))
            });
            metrics.collect()
        });
    }
}

impl Definitions for Following {
    type Id = TaskId;
    type Task = Run;

    fn cluster(&self) -> &Cluster {
        &self.topics.cluster
    }

    fn begin_round(&mut self) -> bool {
        if !self.topics.configs.read(Configs::are_ours) {
            tracing::warn!(
                "Apache Kafka Connect has written to topic {}, so this worker stops its connectors. To run both, use --connect-topics PREFIX; to take them back, stop it and resume any connector",
                self.topics.names.configs
            );
            return false;
        }
        self.set_loggers();
        // An error means that the reader of the topic has ended.
        self.changes.has_changed().is_ok()
    }

    fn share(&self, team: &Team) -> BTreeSet<TaskId> {
        self.topics
            .configs
            .read(|configs| share(&self.service, configs, team))
    }

    fn update(&self, task: &TaskId, slot: &mut Slot<Run>) -> bool {
        self.topics.configs.read(|configs| {
            let definition = configs.get(&task.connector);
            definition.is_some_and(|definition| slot::update(task, slot, definition))
        })
    }

    async fn start(&mut self, task: &TaskId) -> Result<Option<Slot<Run>>, Lost> {
        let (name, topics) = (&task.connector, &self.topics);
        let definition = topics.configs.read(|configs| configs.get(name).cloned());
        let Some(definition) = definition.filter(|definition| task.index < definition.tasks())
        else {
            return Ok(None);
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
        Ok(Some(slot::start(&self.service, topics, task, definition)))
    }

    async fn report(
        &mut self,
        slots: &mut Slots<TaskId, Run>,
        team: Option<&Team>,
    ) -> Result<NextRound, Lost> {
        let Some(team) = team else {
            return Ok(NextRound::OnActivity);
        };
        self.set_metrics(slots);
        let (me, statuses) = (self.service.member(), &self.topics.statuses);
        let entries = self
            .topics
            .configs
            .read(|configs| statuses.read(|stored| news(&me, slots, configs, stored, team)));
        self.topics.report(&entries).await?;
        // Even a worker without tasks keeps looking, because it corrects stale statuses.
        Ok(match entries.is_empty() {
            true => NextRound::OnActivity,
            false => NextRound::Soon,
        })
    }

    async fn report_standby(&mut self) -> Result<(), Lost> {
        let entries = self.topics.statuses.read(unassigned);
        Ok(self.topics.report(&entries).await?)
    }

    async fn changed(&mut self) -> Result<(), Lost> {
        let _ = self.changes.changed().await; // `begin_round` gets the same error
        Ok(())
    }
}

/// The tasks of this worker.
fn share(service: &Service, configs: &Configs, team: &Team) -> BTreeSet<TaskId> {
    let tasks = configs.all().flat_map(|(name, definition)| {
        (0..definition.tasks()).map(|index| TaskId::new(name, index))
    });
    let mut tasks: BTreeMap<String, TaskId> = tasks.map(|task| (task.to_string(), task)).collect();
    let names: Vec<String> = tasks.keys().cloned().collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let all: Vec<Abilities> = team.workers.iter().map(Abilities::of).collect();
    let homes = configs
        .all()
        .map(|(name, it)| (name, (it, service.home_of(it))))
        .collect::<BTreeMap<_, _>>();
    let suits = |worker: usize, name: &str| {
        let found = tasks.get(name).and_then(|task| homes.get(&task.connector));
        found.is_none_or(|(definition, home)| {
            abilities::suits(&all, worker, definition, home.as_ref())
        })
    };
    team.mine(&names, suits)
        .into_iter()
        .filter_map(|name| tasks.remove(name))
        .collect()
}
