//! How a worker starts the jobs of SQL, limits their memory, and reports on them.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use futures::FutureExt;
use mainstem_access::{Caller, Permissions, Principal};
use mainstem_dialect::memory;
use mainstem_exec::secret::{check_secret, hide_passwords};
use mainstem_exec::sink::SinkJob;
use mainstem_jobs::limits::RESTART;
use mainstem_jobs::worker::{Activity, Slot, Slots};
use mainstem_jobs::{DescriptorNeeds, GroupPlan, JobError, JobHost, JobStatus, RunningJob};
use mainstem_problem::{Problem, ProblemKind};
use mainstem_protocol::Str;
use mainstem_registry::Registry;
use mainstem_security::{Files, Site};

use super::excess::{Held, excess};
use super::launch::Launch;
use super::states::States;
use super::{WorkerOptions, homes};
use crate::catalog::definitions::next::Role;
use crate::catalog::definitions::{Catalog, Definition};
use crate::jobs::flink::{NOT_CONNECTED, Supervisor};
use crate::jobs::growing::{Growth, Widen};
use crate::jobs::reconcile::{Comparison, sharer, uncopied};
use crate::jobs::report::{JobReport, JobState};
use crate::jobs::subject::Subject;
use crate::jobs::switch;
use crate::jobs::upstream::UpstreamTopics;

/// What the jobs of one worker share.
pub(super) struct Context {
    pub(super) options: WorkerOptions,
    widen: Widen,
    pub(super) host: JobHost,
    pub(super) site: Site,
    /// One for all jobs, because it has connections and a copy of every schema.
    registry: Registry,
    pub(super) states: States,
    record_memory: u64,
}

/// One start of a job.
pub(super) struct Run {
    definition: Definition,
    /// The id of its group.
    pub(super) group: Option<Str>,
    /// Why its owner's rights kept it from starting.
    objection: Option<String>,
    /// Set by the job's thread.
    interruption: Arc<OnceLock<(JobInterruption, Instant)>>,
    is_failure_logged: bool,
    /// The topics that its rows come from, also through other jobs.
    origins: Vec<String>,
}

/// Why a job has ended, although its definition may still be right for this worker. If so, the worker starts it again.
enum JobInterruption {
    /// Two workers may disagree about a job for a moment.
    TakenOver,
    /// The cluster has refused the owner. The right may be back before the worker checks it.
    Denied,
    /// The jobs together held too many records.
    Crowded,
}

impl JobInterruption {
    fn of(error: &JobError, is_owned: bool) -> Option<Self> {
        match error {
            JobError::TakenOver { .. } => Some(Self::TakenOver),
            JobError::Log(error) if is_owned && error.is_denied() => Some(Self::Denied),
            _ => None,
        }
    }
}

impl Run {
    /// Whether this is still what the definition asks for.
    fn is_current(&self, definition: &Definition) -> bool {
        let is_due = self
            .interruption
            .get()
            .is_some_and(|(_, at)| at.elapsed() > RESTART.1);
        self.definition.run() == definition.run()
            && self.definition.unreadable() == definition.unreadable()
            && self.definition.home() == definition.home()
            && self.definition.is_held == definition.is_held
            && self.definition.is_leaving_flink() == definition.is_leaving_flink()
            && !is_due
    }

    fn is_taken(&self) -> bool {
        matches!(
            self.interruption.get(),
            Some((JobInterruption::TakenOver, _))
        )
    }
}

impl Context {
    pub(super) fn new(options: WorkerOptions, widen: Widen) -> Self {
        let site = options.site.clone();
        Self {
            host: JobHost::new(options.cluster.clone(), options.topics.clone()),
            site: site.unwrap_or_else(|| Site::read(&options.files)),
            registry: Registry::new(options.cluster.clone()),
            states: States::new(&options),
            record_memory: memory::for_records(),
            widen,
            options,
        }
    }

    /// False if the owner has lost a right since the start, or has got it back.
    pub(super) fn has_same_rights(&self, name: &str, run: &Run, catalog: &Catalog) -> bool {
        let owner = self.options.owners.admit((name, &run.definition), catalog);
        owner.err() == run.objection
    }

    pub(super) fn start(
        &self,
        job @ (_, definition): (&str, &Definition),
        catalog: &Catalog,
        group: Option<Str>,
    ) -> Slot<Run> {
        let owner = self.options.owners.admit(job, catalog);
        let descriptors = self.host.admit(DescriptorNeeds {
            has_owner: owner.as_ref().is_ok_and(|owner| owner.caller().is_some()),
            reaches_outside: definition.reaches_outside(),
        });
        let task = Run {
            definition: definition.clone(),
            group,
            objection: owner.as_ref().err().cloned(),
            interruption: Arc::default(),
            is_failure_logged: false,
            origins: Vec::from_iter(catalog.origin_rows(job.0).iter().map(|it| it.topic.clone())),
        };
        let home = homes::check(&self.site, definition);
        let hold = definition.hold().filter(|_| !definition.is_leaving_flink());
        let activity = match (hold.map_or(home, Err), owner, &descriptors) {
            _ if definition.is_held => Activity::Paused,
            (Err(absence), owner, _) => Activity::Away(owner.err().unwrap_or(absence)),
            (_, _, Ok(_)) if definition.is_on_flink() => supervise(self, job, catalog, &task),
            (_, Err(objection), _) => Activity::Failed(objection),
            (_, _, Err(lack)) => Activity::Failed(lack.to_string()),
            (_, Ok(owner), _) => spawn(self, job, catalog, owner, &task)
                .map_or_else(Activity::Failed, Activity::Started),
        };
        let mut slot = Slot {
            task,
            activity,
            descriptors,
        };
        set_paused(&mut slot, definition);
        slot
    }

    /// What a job runs, and in which group.
    fn subject(
        &self,
        job: (&str, &Definition),
        catalog: &Catalog,
        run: &Run,
    ) -> Result<Subject, String> {
        let mut subject = Subject::of(job, catalog).map_err(|error| error.message)?;
        if let Subject::View(view) = &mut subject {
            let commit_pause = self.options.commit_interval;
            view.surroundings.group = run.group.clone().map(|id| GroupPlan { id, commit_pause });
        }
        Ok(subject)
    }

    /// Moves states to disk if all together exceed their limit, or else fails their jobs. Otherwise the system would kill the whole process.
    pub(super) fn limit_states(&self, slots: &Slots<String, Run>) {
        if let Some(space) = &self.states.space {
            let all = || slots.current().filter_map(|(_, slot)| slot.status());
            space.set_used_memory(all().map(JobStatus::state_bytes).sum());
            let crowded = over_limit(slots, JobStatus::state_bytes, space.memory());
            return all().for_each(|status| {
                status.set_crowded(crowded.iter().any(|it| std::ptr::eq(it.job.1, status)));
            });
        }
        let limit = self.states.memory;
        for Held { job, bytes, .. } in over_limit(slots, JobStatus::state_bytes, limit) {
            let (own, limit, worker) = (bytes >> 20, limit >> 20, &self.options.name);
            job.1.fail(format!(
                "its state has reached {own} MiB, and {worker} has {limit} MiB for all jobs; \
                 nothing is lost: raise --state-memory, allow a disk with --state-dir and --state-disk, or add a worker, then RESTART the job"
            ));
        }
    }

    /// Ends jobs if all together hold too many records. They start again later, unless they wouldn't fit alone.
    pub(super) fn limit_records(&self, slots: &Slots<String, Run>) {
        let limit = self.record_memory;
        for Held { job, bytes, .. } in over_limit(slots, JobStatus::record_bytes, limit) {
            let (run, status) = job;
            let remedy = if bytes <= limit {
                run.interruption
                    .get_or_init(|| (JobInterruption::Crowded, Instant::now()));
                "it starts again by itself"
            } else {
                "run it on a machine with more memory, then RESTART the job"
            };
            let (own, limit, worker) = (bytes >> 20, limit >> 20, &self.options.name);
            status.fail(format!(
                "it holds {own} MiB of records, and {worker} has {limit} MiB for those of all jobs; nothing is lost: {remedy}"
            ));
        }
    }

    pub(super) fn reports(&self, slots: &Slots<String, Run>) -> BTreeMap<String, JobReport> {
        let worker = (self.options.id.clone(), self.options.name.clone());
        let jobs = slots.current().filter(|(_, slot)| !slot.task.is_taken());
        let points = self.host.points().index();
        let points = points.borrow();
        let with_drift = |(name, slot): (&String, &Slot<Run>)| {
            let mut report = report(&worker, slot);
            let mut origins = slot.task.origins.iter().take_while(|_| points.has_notes());
            if let Some(drift) = origins.find_map(|it| points.drift(it))
                && report.state != JobState::Failed
            {
                let others = report.problem.map(|it| it + "; ");
                report.problem = Some(others.unwrap_or_default() + &drift.cause);
                report.problems.push(drift);
            }
            (name.clone(), report)
        };
        jobs.map(with_drift).collect()
    }
}

/// Pauses or resumes a job. Returns false if it has to start again instead.
pub(super) fn update(slot: &mut Slot<Run>, definition: &Definition) -> bool {
    let is_current = slot.task.is_current(definition);
    if is_current {
        set_paused(slot, definition);
    }
    is_current
}

/// A paused job keeps its thread and its state.
fn set_paused(slot: &mut Slot<Run>, definition: &Definition) {
    let is_paused = definition.is_paused || definition.is_leaving_flink();
    slot.task.definition.is_paused = is_paused;
    match slot.status() {
        Some(status) if is_paused => status.pause(),
        Some(status) => status.resume(),
        None => {}
    }
}

fn report(worker: &(String, String), slot: &Slot<Run>) -> JobReport {
    let definition = &slot.task.definition;
    let (state, problem) = match &slot.activity {
        Activity::Started(job) => return JobReport::new(worker, definition, job.status()),
        Activity::Paused => (JobState::Paused, None),
        Activity::Away(cause) if definition.is_paused || definition.waits_for().is_some() => {
            (JobState::Paused, Some(cause))
        }
        Activity::Away(cause) => (JobState::Retrying, Some(cause)),
        Activity::Failed(cause) => (JobState::Failed, Some(cause)),
    };
    let absence = problem.filter(|_| state == JobState::Retrying);
    JobReport {
        state,
        problem: problem.cloned(),
        problems: Vec::from_iter(absence.map(|cause| Problem::new(ProblemKind::NoWorker, cause))),
        ..JobReport::new(worker, definition, &JobStatus::default())
    }
}

/// Logs each failure once, unless the worker retries by itself. A report is gone after RESTART, but the log keeps the cause.
pub(super) fn log_failures(slots: &mut Slots<String, Run>, reports: &BTreeMap<String, JobReport>) {
    for (job, slot) in slots.current_mut() {
        if let Some(cause) = reports.get(job).and_then(JobReport::failure)
            && slot.task.interruption.get().is_none()
            && !std::mem::replace(&mut slot.task.is_failure_logged, true)
        {
            let cause = hide_passwords(cause);
            tracing::error!(
                ?job,
                ?cause,
                "a job has failed; fix the cause, then RESTART it in SQL"
            );
        }
    }
}

/// The jobs that must end, so that what the others hold fits into `limit`.
fn over_limit(
    slots: &Slots<String, Run>,
    bytes: fn(&JobStatus) -> u64,
    limit: u64,
) -> Vec<Held<(&Run, &JobStatus)>> {
    let held = slots.current().filter_map(|(_, slot)| {
        let status = slot.status()?;
        status.failure().is_none().then(|| Held {
            job: (&slot.task, status),
            owner: principal(&slot.task.definition),
            bytes: bytes(status),
        })
    });
    excess(held.collect(), limit)
}

/// The owner of a job, without the address that it came from.
fn principal(definition: &Definition) -> Option<Principal> {
    Some(Caller::parse(definition.owner.as_deref()?)?.principal)
}

/// Starts the supervisor of a view on Flink. It starts despite an objection, because only it can stop Flink's job.
fn supervise(
    context: &Context,
    job @ (name, definition): (&str, &Definition),
    catalog: &Catalog,
    run: &Run,
) -> Activity {
    let Some(flink) = context.options.flink.clone() else {
        return Activity::Away(NOT_CONNECTED.to_owned());
    };
    let views = Subject::of(job, catalog).and_then(|subject| {
        let successor = match definition.role() {
            Some(Role::Builds(view)) => Some(Subject::successor(view, catalog)?),
            _ => None,
        };
        Ok((subject.into_view()?, successor))
    });
    let (view, successor) = match views {
        Ok(both) => both,
        Err(error) => return Activity::Failed(error.message),
    };
    let supervisor = Supervisor {
        view,
        successor,
        number: definition.number,
        flink,
        cluster: context.options.cluster.clone(),
        objection: run.objection.clone(),
    };
    let interruption = run.interruption.clone();
    let launch = match Launch::new(context, name, definition) {
        Ok(launch) => launch,
        Err(cause) => return Activity::Failed(cause),
    };
    let started = launch.start(name, move |status| async move {
        let ended = supervisor.run(status).await;
        if let Err(JobError::TakenOver { .. }) = ended {
            interruption.get_or_init(|| (JobInterruption::TakenOver, Instant::now()));
        }
        ended
    });
    started.map_or_else(
        |error| Activity::Failed(error.to_string()),
        Activity::Started,
    )
}

/// Starts a job from its statement.
fn spawn(
    context: &Context,
    (name, definition): (&str, &Definition),
    catalog: &Catalog,
    owner: Permissions,
    run: &Run,
) -> Result<RunningJob, String> {
    if let Some(Role::Switches(root, number)) = definition.role().cloned() {
        let cluster = context.options.cluster.clone();
        let owners = context.options.owners.clone();
        let run = move |status| switch::run(cluster, owners, (root, number), status);
        let started = Launch::new(context, name, definition)?.start(name, run);
        return started.map_err(|error| error.to_string());
    }
    let (host, registry, files) = (&context.host, &context.registry, &context.options.files);
    let subject = context.subject((name, definition), catalog, run)?;
    let comparison = Comparison {
        name: name.to_owned(),
        subject: subject.clone(),
        cluster: context.options.cluster.clone(),
        rights: owner.clone(),
        files: files.clone(),
        sharer: sharer(name, catalog),
        uncopied: uncopied(definition, catalog),
    };
    let (shared, is_owned) = ((host.clone(), registry.clone()), owner.caller().is_some());
    let interruption = run.interruption.clone();
    let noted = move |ended: Result<(), JobError>| {
        if let Err(error) = &ended
            && let Some(cause) = JobInterruption::of(error, is_owned)
        {
            interruption.get_or_init(|| (cause, Instant::now()));
        }
        ended
    };
    let share = memory::for_steps(owner.caller().map(|it| &it.principal));
    let launch = Launch::new(context, name, definition)?;
    let (space, is_next) = (context.states.space.clone(), definition.role().is_some());
    let limit = move |status: &JobStatus| {
        status.set_watched(is_next);
        status.limit_steps(share);
        if let Some(space) = space {
            status.set_space(space);
        }
    };
    let growth = Growth::of(definition, catalog, &context.options.cluster, context.widen);
    let (files, stored) = (files.clone(), definition.clone());
    let started = match subject {
        Subject::View(view) => launch.start(name, move |status| async move {
            limit(&status);
            comparison.schedule(&status, &stored);
            let start = |outgrowth| {
                let (reach, own) = ((files.clone(), owner.clone()), (status.clone(), outgrowth));
                view.clone().run(shared.clone(), reach, own).boxed_local()
            };
            noted(growth.run(&status, &start).await)
        }),
        Subject::Sink(mut sink) => {
            let upstream = check_sink(&sink, &files, definition, catalog)?;
            launch.start(name, move |status| async move {
                let reading = Box::pin(upstream.tables(&comparison.cluster));
                match status.unless_stopped(reading).await {
                    Some(tables) => sink.upstream = tables,
                    None => return Ok(()),
                }
                comparison.schedule(&status, &stored);
                let start = |outgrowth| {
                    let mut sink = sink.clone();
                    sink.outgrowth = outgrowth;
                    sink.run(shared.clone(), files.clone(), owner.clone(), status.clone())
                };
                noted(growth.run(&status, &start).await)
            })
        }
    };
    started.map_err(|error| error.to_string())
}

/// Fails if this worker may not use the sink's files. Returns the topics of the tables that the sink must avoid.
fn check_sink(
    sink: &SinkJob,
    files: &Files,
    definition: &Definition,
    catalog: &Catalog,
) -> Result<UpstreamTopics, String> {
    if let Some(path) = sink.file() {
        files.permit_path(&path)?;
    }
    let mut secrets = sink.secrets().into_iter();
    secrets.try_for_each(|secret| check_secret(files, &secret))?;
    Ok(match sink.has_database_server() {
        true => UpstreamTopics::of(&Vec::from_iter(definition.reads.iter().cloned()), catalog),
        false => UpstreamTopics::default(),
    })
}
