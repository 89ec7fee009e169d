//! The jobs on one worker: it starts, stops and limits them, and reports on them.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::thread::JoinHandle;
use std::time::Instant;

use mainstem_access::{Caller, Principal, Rights};
use mainstem_jobs::workers::Team;
use mainstem_jobs::{Descriptors, Host, JobError, Needs, NoDescriptors, RunningJob, Status};
use mainstem_registry::Registry;
use mainstem_security::{Files, Site};

use super::excess::{Held, excess};
use super::{RETRY, WorkerOptions, homes};
use crate::abilities::{self, Abilities};
use crate::definitions::{Catalog, Definition};
use crate::error::SqlError;
use crate::memory;
use crate::owners::Owners;
use crate::report::{JobState, Report};
use crate::secret::{check_secret, hide_passwords};
use crate::sink::SinkJob;
use crate::statement::{self, Kind, Statement};
use crate::view::View;

/// The jobs of this worker.
pub(super) struct Jobs {
    /// The id and the name of this worker.
    worker: (String, String),
    host: Host,
    /// One for all jobs, because it has connections and a copy of every schema.
    registry: Registry,
    files: Files,
    pub(super) site: Site,
    owners: Owners,
    running: BTreeMap<String, Running>,
    /// Jobs that may still be in their last step.
    stopping: Vec<(String, JoinHandle<()>)>,
}

struct Running {
    definition: Definition,
    /// An error if it couldn't start.
    job: Result<RunningJob, String>,
    /// Why its owner's rights kept it from starting.
    objection: Option<String>,
    /// An error if the job waits for file descriptors.
    descriptors: Result<Descriptors, NoDescriptors>,
    /// Set by the job's thread.
    setback: Arc<OnceLock<(Setback, Instant)>>,
    is_failure_logged: bool,
}

/// Why a job has ended, although its definition may still be right for this worker. If so, the worker starts it again.
enum Setback {
    /// Two workers may disagree about a job for a moment.
    TakenOver,
    /// The cluster has refused the owner. The right may be back before the worker checks it.
    Denied,
    /// The jobs together held too many records.
    Crowded,
}

impl Running {
    /// Whether this is still what the definition asks for.
    fn is_current(&self, definition: &Definition) -> bool {
        let is_due = self
            .setback
            .get()
            .is_some_and(|(_, at)| at.elapsed() > RETRY.1);
        self.definition.run() == definition.run()
            && self.definition.unreadable == definition.unreadable
            && self.definition.home == definition.home
            && !is_due
    }

    fn is_taken(&self) -> bool {
        matches!(self.setback.get(), Some((Setback::TakenOver, _)))
    }
}

impl Jobs {
    pub(super) fn new(options: &WorkerOptions) -> Self {
        Self {
            worker: (options.id.clone(), options.name.clone()),
            host: Host::new(options.cluster.clone(), options.topics.clone()),
            registry: Registry::new(options.cluster.clone()),
            files: options.files.clone(),
            site: options
                .site
                .clone()
                .unwrap_or_else(|| Site::read(&options.files)),
            owners: options.owners.clone(),
            running: BTreeMap::new(),
            stopping: Vec::new(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.running.is_empty() && self.stopping.is_empty()
    }

    /// See [`Host::rest`].
    pub(super) async fn rest(&self, is_quiet: bool) {
        self.host.rest(is_quiet && self.stopping.is_empty()).await;
    }

    /// Ends the jobs whose owners have lost a right, or have got it back. [`Self::adapt`] then starts them, or reports why not.
    pub(super) fn check_owners(&mut self, catalog: &Catalog) {
        let changed = self.running.extract_if(.., |name, running| {
            self.owners
                .admit((name, &running.definition), catalog)
                .err()
                != running.objection
        });
        self.stopping.extend(changed.map(stop));
    }

    /// Starts, stops, pauses and resumes jobs, so that this worker runs what belongs to it.
    ///
    /// Returns the sinks that can't start before their home is stored.
    pub(super) fn adapt(&mut self, catalog: &Catalog, team: &Team) -> Vec<String> {
        let mut wanted = share(catalog, team);
        let homeless = wanted.extract_if(.., |_, job| homes::missing(&self.site, job).is_some());
        let homeless = homeless.map(|(name, _)| name.to_owned()).collect();
        // Before any job ends, so that one that starts again gets its descriptors back.
        self.running.retain(|_, running| {
            !running
                .descriptors
                .as_ref()
                .is_err_and(NoDescriptors::is_over)
        });
        let ended = self.running.extract_if(.., |name, running| {
            let definition = wanted.get(name.as_str());
            definition.is_none_or(|definition| !running.is_current(definition))
        });
        self.stopping.extend(ended.map(stop));
        for (name, definition) in wanted {
            let running = self.running.entry(name.to_owned()).or_insert_with(|| {
                let setback = Arc::new(OnceLock::new());
                let owner = self.owners.admit((name, definition), catalog);
                let worker = (&self.host, &self.registry, &self.files);
                let descriptors = self.host.admit(Needs {
                    has_owner: owner.as_ref().is_ok_and(|owner| owner.caller().is_some()),
                    reaches_outside: definition.kind == Kind::Sink,
                });
                Running {
                    definition: definition.clone(),
                    objection: owner.as_ref().err().cloned(),
                    job: owner.and_then(|owner| {
                        homes::check(&self.site, definition)?;
                        descriptors.as_ref().map_err(ToString::to_string)?;
                        start((name, definition), catalog, worker, owner, setback.clone())
                    }),
                    descriptors,
                    setback,
                    is_failure_logged: false,
                }
            });
            if let Ok(job) = &running.job {
                match definition.is_paused {
                    true => job.status().pause(),
                    false => job.status().resume(),
                }
            }
            running.definition.is_paused = definition.is_paused;
        }
        homeless
    }

    /// The jobs that must end, so that what the others hold fits into `limit`.
    fn excess(&self, bytes: fn(&Status) -> u64, limit: u64) -> Vec<Held<(&Running, &Status)>> {
        let held = self.running.values().filter_map(|running| {
            let status: &Status = running.job.as_ref().ok()?.status();
            status.failure().is_none().then(|| Held {
                job: (running, status),
                owner: principal(&running.definition),
                bytes: bytes(status),
            })
        });
        excess(held.collect(), limit)
    }

    /// Fails jobs if all states together exceed `limit`. Otherwise the system would kill the whole process.
    pub(super) fn limit_states(&self, limit: u64) {
        for Held { job, bytes, .. } in self.excess(Status::state_bytes, limit) {
            let (own, limit, worker) = (bytes >> 20, limit >> 20, &self.worker.1);
            job.1.fail(format!(
                "its state has reached {own} MiB, and {worker} has {limit} MiB for all jobs; \
                 nothing is lost: raise --state-memory or add a worker, then RESTART the job"
            ));
        }
    }

    /// Ends jobs if all together hold more records than `limit`. They start again later, unless they wouldn't fit alone.
    pub(super) fn limit_records(&self, limit: u64) {
        for Held { job, bytes, .. } in self.excess(Status::record_bytes, limit) {
            let (running, status) = job;
            let remedy = if bytes <= limit {
                running
                    .setback
                    .get_or_init(|| (Setback::Crowded, Instant::now()));
                "it starts again by itself"
            } else {
                "run it on a machine with more memory, then RESTART the job"
            };
            let (own, limit, worker) = (bytes >> 20, limit >> 20, &self.worker.1);
            status.fail(format!(
                "it holds {own} MiB of records, and {worker} has {limit} MiB for those of all jobs; nothing is lost: {remedy}"
            ));
        }
    }

    /// Logs each failure once, unless the worker retries by itself. A report is gone after RESTART, but the log keeps the cause.
    pub(super) fn log_failures(&mut self, reports: &BTreeMap<String, Report>) {
        for (job, running) in &mut self.running {
            if let Some(cause) = reports.get(job).and_then(Report::failure)
                && running.setback.get().is_none()
                && !std::mem::replace(&mut running.is_failure_logged, true)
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

    /// Jobs that have stopped since the last call, and whose definitions are gone.
    pub(super) fn take_removed(&mut self, catalog: &Catalog) -> Vec<String> {
        let stopped = self
            .stopping
            .extract_if(.., |(_, stopping)| stopping.is_finished());
        let removed = stopped.filter(|(name, _)| catalog.get(name).is_none());
        removed.map(|(name, _)| name).collect()
    }

    pub(super) fn reports(&self) -> BTreeMap<String, Report> {
        let jobs = self.running.iter();
        let jobs = jobs.filter(|(_, running)| !running.is_taken());
        let report = |(name, running): (&String, &Running)| {
            let report = match &running.job {
                Ok(job) => Report::new(&self.worker, &running.definition, job.status()),
                Err(cause) => {
                    let status = Status::default();
                    let state = match homes::check(&self.site, &running.definition) {
                        Ok(()) => JobState::Failed,
                        Err(_) if running.definition.is_paused => JobState::Paused,
                        Err(_) => JobState::Retrying,
                    };
                    Report {
                        state,
                        problem: Some(cause.clone()),
                        ..Report::new(&self.worker, &running.definition, &status)
                    }
                }
            };
            (name.clone(), report)
        };
        jobs.map(report).collect()
    }
}

impl Drop for Jobs {
    /// Stops all jobs together. Otherwise each would wait for the one before it.
    fn drop(&mut self) {
        for running in self.running.values() {
            if let Ok(job) = &running.job {
                job.status().stop();
            }
        }
    }
}

/// The jobs that belong to this worker.
fn share<'a>(catalog: &'a Catalog, team: &Team) -> BTreeMap<&'a str, &'a Definition> {
    let jobs = catalog.jobs();
    let names: Vec<&str> = jobs.iter().map(|(name, _)| *name).collect();
    let all: Vec<Abilities> = team.workers.iter().map(Abilities::of).collect();
    let ids: Vec<&str> = team.workers.iter().map(|it| it.id.as_str()).collect();
    let suited: BTreeMap<&str, Vec<usize>> = jobs
        .iter()
        .map(|(name, job)| (*name, abilities::suited(&all, &ids, job)))
        .collect();
    let mine = team.mine(&names, |worker, job| {
        suited.get(job).is_some_and(|all| all.contains(&worker))
    });
    jobs.into_iter()
        .filter(|(name, _)| mine.contains(name))
        .collect()
}

/// The owner of a job, without the address that it came from.
fn principal(definition: &Definition) -> Option<Principal> {
    Some(Caller::parse(definition.owner.as_deref()?)?.principal)
}

/// A job's last step may take a while. If the job starts again meanwhile, that fences it.
fn stop((name, running): (String, Running)) -> (String, JoinHandle<()>) {
    let job = running.job; // its descriptors are free at once, for that start
    (name, std::thread::spawn(move || drop(job)))
}

/// Starts a job from its statement.
fn start(
    (name, definition): (&str, &Definition),
    catalog: &Catalog,
    (host, registry, files): (&Host, &Registry, &Files),
    owner: Rights,
    setback: Arc<OnceLock<(Setback, Instant)>>,
) -> Result<RunningJob, String> {
    let explain = |error: SqlError| error.message;
    catalog.check_runnable(name).map_err(explain)?;
    let parsed = statement::parse(&definition.statement).map_err(explain)?;
    let statement = parsed.into_iter().next().map(|parsed| parsed.statement);
    let (shared, is_owned) = ((host.clone(), registry.clone()), owner.caller().is_some());
    let noted = move |ended: Result<(), JobError>| {
        let cause = match &ended {
            Err(JobError::TakenOver { .. }) => Setback::TakenOver,
            Err(JobError::Log(error)) if is_owned && error.is_denied() => Setback::Denied,
            _ => return ended,
        };
        setback.get_or_init(|| (cause, Instant::now()));
        ended
    };
    let share = memory::for_steps(owner.caller().map(|it| &it.principal));
    let started = match statement {
        Some(Statement::CreateView {
            name: view,
            query,
            options,
        }) => {
            let mut view = View::new(&view, query, options, catalog.topics()).map_err(explain)?;
            view.edition = definition.edition;
            host.start(name, move |status| async move {
                status.limit_steps(share);
                noted(view.run(shared, owner, status).await)
            })
        }
        Some(Statement::Insert {
            into,
            query,
            options,
        }) => {
            let view = View::insert(name, &into, query, options, catalog.topics());
            let mut view = view.map_err(explain)?;
            view.edition = definition.edition;
            host.start(name, move |status| async move {
                status.limit_steps(share);
                noted(view.run(shared, owner, status).await)
            })
        }
        Some(Statement::CreateSink { .. }) => {
            let sink = SinkJob::stored(definition, catalog).map_err(explain)?;
            if let Some(path) = sink.file() {
                files.permit_path(&path)?;
            }
            let mut secrets = sink.secrets().into_iter();
            secrets.try_for_each(|secret| check_secret(files, &secret))?;
            let files = files.clone();
            host.start(name, move |status| async move {
                noted(sink.run(shared, files, owner, status).await)
            })
        }
        _ => return Err("this isn't a view or a sink".to_owned()),
    };
    started.map_err(|error| error.to_string())
}
