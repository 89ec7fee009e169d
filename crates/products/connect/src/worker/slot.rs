//! A task on its worker: its thread, and what there is to report.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use mainstem_client::OffsetSpec;
use mainstem_jobs::{ClusterLog, Descriptors, Needs, NoDescriptors, RunningJob, Status};
use mainstem_protocol::Str;
use mainstem_security::Home;
use mainstem_stdx::lock;

use crate::error::lines;
use crate::metrics::TaskMetrics;
use crate::ownership::{Audience, grants, rights_of};
use crate::plan::{Environment, check};
use crate::service::Service;
use crate::task::{Notes, Task, TaskError};
use crate::topics::configs::{Definition, Target};
use crate::topics::statuses::{Report, State};
use crate::topics::{TaskId, Topics};

enum Activity {
    Paused,
    Running {
        job: RunningJob,
        _descriptors: Descriptors,
    },
    /// The task starts when other jobs have ended.
    Waiting(NoDescriptors),
    /// No worker has the files of the task. The text says where they are.
    Away(String),
    /// The system refused a thread.
    Unstarted(std::io::Error),
}

pub(super) struct Slot {
    task: TaskId,
    activity: Activity,
    notes: Arc<Mutex<Notes>>,
    /// The [`Definition::position`] that it has acted on.
    position: i64,
    is_leaving: bool,
}

impl Slot {
    pub(super) fn start(
        service: &Arc<Service>,
        topics: &Arc<Topics>,
        task: TaskId,
        definition: Definition,
    ) -> Self {
        let (topics, generation, position) =
            (topics.clone(), definition.generation, definition.position());
        let work = async move |task: &Task, log: &mut ClusterLog| {
            let is_current = async || {
                topics.configs.reach(OffsetSpec::LastStable).await?;
                Ok(topics.configs.read(|configs| {
                    configs
                        .get(&task.id.connector)
                        .is_some_and(|now| now.generation == generation)
                }))
            };
            task.run(log, is_current).await
        };
        let notes = Arc::<Mutex<Notes>>::default();
        let needs = Needs {
            has_owner: definition.runs_as.is_some(),
            reaches_outside: true,
        };
        let absence = definition.away(&service.site).map(Home::absence);
        let activity = match (definition.target, absence) {
            (Target::Started, Some(absence)) => Activity::Away(absence),
            (Target::Started, None) => match service.host.admit(needs) {
                Ok(descriptors) => {
                    let id = (task.clone(), definition.tasks());
                    let job = spawn(service, id, definition, notes.clone(), work);
                    job.map_or_else(Activity::Unstarted, |job| Activity::Running {
                        job,
                        _descriptors: descriptors,
                    })
                }
                Err(lack) => {
                    tracing::warn!(%task, "{lack}");
                    Activity::Waiting(lack)
                }
            },
            (Target::Paused | Target::Stopped, _) => Activity::Paused,
        };
        Self {
            task,
            activity,
            notes,
            position,
            is_leaving: false,
        }
    }

    fn status(&self) -> Option<&Status> {
        match &self.activity {
            Activity::Running { job, .. } => Some(job.status()),
            _ => None,
        }
    }

    /// Stops the task if it is stale, or isn't this worker's any more. False once the slot can be dropped.
    pub(super) fn follow(&mut self, definition: Option<&Definition>) -> bool {
        if matches!(&self.activity, Activity::Waiting(lack) if lack.is_over()) {
            return false;
        }
        let has_failed = self.state().0 == State::Failed;
        let is_current = |now: &&Definition| {
            now.generation <= self.position
                && !now.restarts(self.task.index, has_failed, self.position)
        };
        match definition.filter(is_current) {
            Some(definition) if !self.is_leaving => self.position = definition.position(),
            _ => {
                self.is_leaving = true;
                self.stop();
            }
        }
        !self.is_leaving || self.status().is_some_and(|status| !status.has_ended())
    }

    pub(super) fn is_leaving(&self) -> bool {
        self.is_leaving
    }

    pub(super) fn stop(&self) {
        if let Some(status) = self.status() {
            status.stop();
        }
    }

    /// Waits for a task that was stopped.
    pub(super) async fn end(&self) {
        if let Some(status) = self.status() {
            status.end().await;
        }
    }

    fn state(&self) -> (State, Option<String>) {
        let status = match &self.activity {
            Activity::Paused => return (State::Paused, None),
            Activity::Unstarted(error) => {
                return (
                    State::Failed,
                    Some(format!("the task got no thread: {error}")),
                );
            }
            Activity::Away(absence) => return (State::Unassigned, Some(absence.clone())),
            Activity::Waiting(lack) => return (State::Failed, Some(lack.to_string())),
            Activity::Running { job, .. } => job.status(),
        };
        match (status.failure(), status.trouble()) {
            (Some(failure), _) => (State::Failed, Some(failure)),
            (None, Some(problem)) => (State::Running, Some(problem)),
            (None, None) if status.has_started() => (State::Running, None),
            (None, None) => (State::Unassigned, None),
        }
    }

    pub(super) fn report(&self, address: &str) -> Report {
        let (state, problem) = self.state();
        let works = state == State::Running && problem.is_none();
        let noted = lock(&self.notes).warning.clone();
        let of_sink = self.status().and_then(Status::doubt);
        let warnings = noted.into_iter().chain(of_sink);
        let warning = warnings.reduce(|all, next| format!("{all}; {next}"));
        let warning = warning.filter(|_| works);
        Report {
            state,
            is_warning: warning.is_some(),
            trace: problem.or(warning),
            worker_id: address.to_owned(),
            generation: self.position,
        }
    }

    pub(super) fn take_topics(&self) -> BTreeMap<Str, i64> {
        std::mem::take(&mut lock(&self.notes).topics)
    }

    pub(super) fn metrics(&self, audience: Audience) -> TaskMetrics {
        let status = self.status();
        let is_up = self.state().0 == State::Running && status.and_then(Status::trouble).is_none();
        let notes = lock(&self.notes);
        TaskMetrics {
            connector: self.task.connector.clone(),
            task: self.task.index,
            is_up,
            read: status.map_or(0, Status::read),
            written: status.map_or(0, Status::written),
            bad_records: notes.bad_records,
            dropped: notes.dropped,
            lag: status.map_or(0, Status::lag),
            committed_at: status.and_then(Status::committed_at),
            audience,
        }
    }
}

/// Starts a thread that checks the configuration and then does the work. A failure ends up in its status, without secrets.
pub(crate) fn spawn(
    service: &Arc<Service>,
    (id, tasks): (TaskId, usize),
    definition: Definition,
    notes: Arc<Mutex<Notes>>,
    work: impl AsyncFnOnce(&Task, &mut ClusterLog) -> Result<(), TaskError> + Send + 'static,
) -> std::io::Result<RunningJob> {
    let (host, service) = (&service.host, service.clone());
    host.start(&id.to_string(), async move |status| {
        let readable = definition
            .check_readable()
            .map_err(|error| error.to_string());
        readable.inspect_err(|cause| tracing::error!(task = %id, "{cause}"))?;
        if let Some(home) = definition.away(&service.site) {
            return Err(format!("its files are in {home}; send the request there"));
        }
        let rights = rights_of(&service.options, &definition).map_err(|error| error.to_string())?;
        let registry = service.options.registry.as_ref();
        let environment = Environment {
            registry_url: registry.map(|registry| registry.url_for(&rights)),
            ..service.environment.clone()
        };
        let checked = check(&environment, &definition.properties);
        let plan = checked.plan.map_err(|problems| lines(&problems))?;
        for warning in checked.warnings {
            tracing::warn!(task = %id, "{warning}");
        }
        let grants = grants(&service.names, &id);
        let mut log = service.host.log(|all| all.working_for(&rights, grants));
        let task = Task {
            id,
            tasks,
            plan,
            rights,
            names: service.names.clone(),
            files: service.environment.files.clone(),
            status,
            notes,
        };
        let done = work(&task, &mut log).await;
        done.map_err(|error| task.describe(&error))
            .inspect_err(|cause| tracing::error!(task = %task.id, "{cause}"))
    })
}
