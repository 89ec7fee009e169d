//! A task on its worker: its thread, and what there is to report.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use mainstem_client::OffsetSpec;
use mainstem_jobs::recheck::{self, ReconcileSchedule};
use mainstem_jobs::reconcile::{self, ReconcileRequest};
use mainstem_jobs::worker::{Activity, Slot};
use mainstem_jobs::{ClusterLog, DescriptorNeeds, Descriptors, JobStatus, RunningJob};
use mainstem_problem::{Problem, ProblemKind, describe};
use mainstem_protocol::Str;
use mainstem_stdx::lock;

use crate::error::lines;
use crate::metrics::TaskMetrics;
use crate::ownership::{Audience, grants, rights_of};
use crate::plan::check;
use crate::plan::options::{RECONCILE_INTERVAL, SQL_REBUILD};
use crate::service::Service;
use crate::task::reconcile::Comparison;
use crate::task::{Notes, Task, TaskError, repairs};
use crate::topics::configs::{Definition, Target};
use crate::topics::statuses::{Report, State};
use crate::topics::{TaskId, Topics};

/// One start of a task.
pub(crate) struct Run {
    notes: Arc<Mutex<Notes>>,
    /// The [`Definition::position`] that it has acted on.
    position: i64,
}

impl Run {
    pub(super) fn take_topics(&self) -> BTreeMap<Str, i64> {
        std::mem::take(&mut lock(&self.notes).topics)
    }
}

pub(super) fn start(
    service: &Arc<Service>,
    topics: &Arc<Topics>,
    task: &TaskId,
    definition: Definition,
) -> Slot<Run> {
    let (topics, generation, position) =
        (topics.clone(), definition.generation, definition.position());
    let comparison = Comparison {
        service: service.clone(),
        topics: topics.clone(),
        name: task.connector.clone(),
        definition: definition.clone(),
        only: None,
    };
    let work = async move |task: &Task, log: &mut ClusterLog| {
        schedule(task, comparison);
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
    let needs = DescriptorNeeds {
        has_owner: definition.runs_as.is_some(),
        reaches_outside: true,
    };
    let absence = service.away(&definition).map(|home| home.absence());
    let mut descriptors = Ok(Descriptors::default());
    let activity = match (definition.target, absence) {
        (Target::Started, Some(absence)) => Activity::Away(absence),
        (Target::Started, None) => {
            descriptors = service.host.admit(needs);
            if let Err(lack) = &descriptors {
                tracing::warn!(%task, "{lack}");
                Activity::Failed(lack.to_string())
            } else {
                let id = (task.clone(), definition.tasks());
                match spawn(service, id, definition, notes.clone(), work) {
                    Ok(job) => Activity::Started(job),
                    Err(error) => Activity::Failed(format!("the task got no thread: {error}")),
                }
            }
        }
        (Target::Paused | Target::Stopped, _) => Activity::Paused,
    };
    Slot {
        task: Run { notes, position },
        activity,
        descriptors,
    }
}

/// The first task compares the ends for all of them.
fn schedule(task: &Task, comparison: Comparison) {
    if task.plan.discards() {
        return;
    }
    if task.plan.may_drift() && task.id.index == 0 {
        repairs::schedule(task, comparison.clone());
    }
    if task.id.index > 0 {
        return;
    }
    let rebuild = task.plan.common.get(SQL_REBUILD).map(|table| {
        let comparison = Comparison {
            only: Some(table.to_owned()).filter(|it| it != "*"),
            ..comparison.clone()
        };
        recheck::with(comparison, async |own: Comparison| {
            Some(reconcile::rebuild(async |request| own.run(None, request).await).await)
        })
    });
    let compare = recheck::with(comparison, async |own: Comparison| {
        Some(own.run(None, &ReconcileRequest::default()).await)
    });
    let millis: u64 = task.plan.common.number(RECONCILE_INTERVAL);
    let scheduled = (millis > 0).then(|| (Duration::from_millis(millis), compare));
    let has_inputs = matches!(
        task.plan.connector.direction,
        mainstem_plugin::Direction::Sink(_)
    );
    recheck::schedule(
        &task.id.connector,
        &task.status,
        ReconcileSchedule {
            rebuild,
            has_inputs,
            scheduled,
        },
    );
}

/// Returns false if the configuration has changed, or the user has asked for a restart.
pub(super) fn update(task: &TaskId, slot: &mut Slot<Run>, now: &Definition) -> bool {
    let has_failed = state(slot).0 == State::Failed;
    let since = std::mem::replace(&mut slot.task.position, now.position());
    now.generation <= since && !now.restarts(task.index, has_failed, since)
}

fn state(slot: &Slot<Run>) -> (State, Option<String>) {
    let status = match &slot.activity {
        Activity::Paused => return (State::Paused, None),
        Activity::Away(absence) => return (State::Unassigned, Some(absence.clone())),
        Activity::Failed(cause) => return (State::Failed, Some(cause.clone())),
        Activity::Started(job) => job.status(),
    };
    match (status.failure(), status.trouble()) {
        (Some(failure), _) => (State::Failed, Some(failure)),
        (None, Some(problem)) => (State::Running, Some(problem)),
        (None, None) if status.has_started() => (State::Running, None),
        (None, None) => (State::Unassigned, None),
    }
}

pub(super) fn report(slot: &Slot<Run>, address: &str) -> Report {
    let (state, problem) = state(slot);
    let works = state == State::Running && problem.is_none();
    let noted = lock(&slot.task.notes).warning.clone();
    let refused = lock(&slot.task.notes).refused_letters;
    let of_letters = (refused > 0).then(|| format!("dead letters that are cut or left out, because their topic refuses them: {refused}; raise its max.message.bytes, or remove its contract"));
    let of_letters = of_letters.map(|cause| Problem::new(ProblemKind::ConnectorWarning, cause));
    let of_job = slot.status().map(JobStatus::problems).unwrap_or_default();
    let doubts = of_job.iter().filter(|it| it.kind.is_doubt());
    let warning = describe(noted.iter().chain(doubts).chain(&of_letters));
    let warning = warning.filter(|_| works);
    let problems = match state {
        State::Running => noted.into_iter().chain(of_job).chain(of_letters).collect(),
        _ => Vec::new(),
    };
    Report {
        state,
        is_warning: warning.is_some(),
        trace: problem.or(warning),
        problems,
        reconciled: slot.status().and_then(JobStatus::reconciled),
        worker_id: address.to_owned(),
        generation: slot.task.position,
    }
}

pub(super) fn metrics(task: &TaskId, slot: &Slot<Run>, audience: Audience) -> TaskMetrics {
    let status = slot.status();
    let is_up = state(slot).0 == State::Running && status.and_then(JobStatus::trouble).is_none();
    let notes = lock(&slot.task.notes);
    TaskMetrics {
        connector: task.connector.clone(),
        task: task.index,
        is_up,
        read: status.map_or(0, JobStatus::read),
        written: status.map_or(0, JobStatus::written),
        bad_records: notes.bad_records,
        dropped: notes.dropped,
        lag: status.map_or(0, JobStatus::lag),
        committed_at: status.and_then(JobStatus::committed_at),
        snapshot: notes.snapshot.clone(),
        has_committed: notes.has_committed,
        warning: notes.warning.clone(),
        position: slot.task.position,
        audience,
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
        if definition.secrets == crate::topics::configs::StoredSecrets::Unavailable {
            return Err(crate::upkeep::MISSING_KEY.to_owned());
        }
        if let Some(home) = service.away(&definition) {
            return Err(format!("its files are in {home}; send the request there"));
        }
        let rights = rights_of(&service.options, &definition).map_err(|error| error.to_string())?;
        let environment = service.environment_for(&rights);
        let checked = check(&environment, &definition.properties);
        let mut plan = checked.plan.map_err(|problems| lines(&problems))?;
        plan.config.verifies_tls = definition.verifies_tls;
        for warning in checked.warnings {
            tracing::warn!(task = %id, "{warning}");
        }
        let grants = grants(&service.names, &id);
        let cluster = service.options.cluster.working_for(&rights, grants.clone());
        let mut log = service.host.log(|all| all.working_for(&rights, grants));
        let extras = (service.options.extras)(plan.connector);
        let task = Task {
            is_drill: service.options.is_drill,
            states: service.options.states.clone(),
            release: extras
                .discard
                .filter(|_| plan.discards())
                .or(extras.release),
            delete: extras.delete,
            id,
            tasks,
            run: definition.position(),
            plan,
            rights,
            cluster,
            names: service.names.clone(),
            files: service.environment.files.clone(),
            status,
            notes,
            answers: Mutex::default(),
        };
        let done = work(&task, &mut log).await;
        done.map_err(|error| task.describe(&error))
            .inspect_err(|cause| tracing::error!(task = %task.id, "{cause}"))
    })
}
