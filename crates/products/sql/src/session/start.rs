//! Waits until a worker runs a job, and starts a worker if the cluster lacks one.

use std::time::{Duration, Instant};

use mainstem_jobs::team::WORKERS;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::Name;

use super::{GLANCE, Session, StatementResult, retention};
use crate::catalog::definitions::Definition;
use crate::jobs::abilities::{check_name, is_lacking};
use crate::jobs::report::{JobReport, JobState};
use crate::limits::FLINK_WAIT;

/// How long a worker may take to start a new job. After that, the session starts a worker.
const START: Duration = Duration::from_secs(3);
/// How long to wait for a worker at all. The cluster notices after a few seconds that one has died.
const START_MAX: Duration = Duration::from_secs(20);

impl Session {
    /// Waits until a worker runs a job. If that fails at once, a new job is removed again, so that its statement can be corrected.
    pub(super) async fn started(
        &mut self,
        name: &Name,
        is_new: bool,
    ) -> Result<StatementResult, SqlError> {
        self.jobs.insert(name.text.clone());
        if !self.awaits_start {
            return Ok(StatementResult::Done(format!("{} is defined", name.text)));
        }
        if is_new {
            let catalog = self.catalog().await?;
            let reads = catalog
                .get(&name.text)
                .into_iter()
                .flat_map(|job| &job.reads)
                .map(String::as_str)
                .collect::<Vec<_>>();
            let lost = self.lost_rows(&catalog, &reads).await?;
            self.warnings.extend(lost);
            if catalog
                .get(&name.text)
                .is_some_and(|it| it.stores_sources())
            {
                self.warnings.push(format!(
                    "{} stores every row of its sources, so its state grows with them; for an endless stream, declare a WATERMARK and set state.ttl",
                    name.text
                ));
            }
        }
        let report = self.first_report(&name.text).await?;
        if let Some(cause) = report.failure() {
            let error = SqlError::new(format!("{} has failed: {cause}", name.text)).at(name.place);
            if is_new {
                self.jobs.remove(&name.text);
                self.remove(name).await?;
            }
            return Err(error);
        }
        if let Some(topic) = self.missing_input(&name.text).await? {
            let line = format!(
                "{} waits for topic {topic}, which doesn't exist yet",
                name.text
            );
            return Ok(StatementResult::Done(line));
        }
        let done = if is_new {
            "runs on"
        } else {
            "is unchanged, on"
        };
        let mut line = format!("{} {done} {}", name.text, report.worker);
        if let Some(problem) = &report.problem {
            line += &format!(", but has a problem: {problem}");
        }
        if is_new && let Some(note) = self.retention_note(&name.text).await? {
            line = format!("{line}\n{note}");
        }
        Ok(StatementResult::Done(line))
    }

    /// Starts a worker if the cluster has had none since the replacement of `name` `began`.
    pub(super) async fn provide_worker(
        &mut self,
        name: &str,
        began: Instant,
    ) -> Result<(), SqlError> {
        if began.elapsed() < START || self.worker.is_some() {
            return Ok(());
        }
        let group = self
            .connected()
            .await?
            .cluster
            .describe_group(WORKERS)
            .await?;
        if !is_lacking(&group.map(|it| it.members).unwrap_or_default(), None) {
            return Ok(());
        }
        if self.may_work {
            self.worker = Some(self.start_worker()?);
        } else if began.elapsed() > START_MAX {
            let message = format!("{name} will change as soon as the cluster has a worker");
            return Err(SqlError::new(message).hint("see how it is doing: SHOW JOBS"));
        }
        Ok(())
    }

    /// Says how long a view keeps its rows, unless it has a key.
    pub(super) async fn retention_note(&mut self, name: &str) -> Result<Option<String>, SqlError> {
        let catalog = self.catalog().await?;
        retention::note(&self.connected().await?.cluster, name, &catalog).await
    }

    /// Waits for a report about the current run of a job. Starts a worker if the cluster has none, or if none may use the job's file.
    pub(super) async fn first_report(&mut self, name: &str) -> Result<JobReport, SqlError> {
        let began = Instant::now();
        loop {
            let catalog = self.catalog().await?;
            let run = catalog.get(name).map(Definition::run);
            let file = catalog
                .get(name)
                .and_then(|found| found.file().map(std::path::Path::to_owned));
            let found = self.reports().await?.remove(name);
            let cluster = self.connected().await?.cluster.clone();
            let group = cluster.describe_group(WORKERS).await?;
            let workers = group.map(|group| group.members).unwrap_or_default();
            // The last report of a dead worker stays.
            let is_current = |report: &JobReport| {
                let mut workers = workers.iter();
                Some(report.run) == run
                    && workers.any(|worker| worker.client_id == report.worker_id)
            };
            // Flink plans for seconds before it refuses a query.
            let max_wait = if catalog.get(name).is_some_and(|it| it.is_on_flink()) {
                FLINK_WAIT
            } else {
                START
            };
            let is_settled = |report: &JobReport| {
                report.state != JobState::Starting
                    || report.problem.is_some()
                    || began.elapsed() > max_wait
            };
            match found.filter(is_current) {
                Some(report) if is_settled(&report) => return Ok(report),
                Some(_) => {
                    tokio::time::sleep(GLANCE).await;
                    continue;
                }
                None => {}
            }
            if began.elapsed() > START && is_lacking(&workers, file.as_deref()) {
                let own = file.map_or(Ok(()), |file| check_name(&self.files(), &file));
                match own {
                    Ok(()) if self.may_work && self.worker.is_none() => {
                        self.worker = Some(self.start_worker()?);
                    }
                    // If the cluster has no worker yet, a suitable one may still start.
                    Err(cause) if self.may_work || !workers.is_empty() => {
                        return Ok(JobReport {
                            state: JobState::Failed,
                            problem: Some(cause),
                            ..JobReport::default()
                        });
                    }
                    _ => {}
                }
            }
            if began.elapsed() > START_MAX {
                let message = format!("{name} is created, but no worker has started it yet");
                return Err(SqlError::new(message).hint("see how it is doing: SHOW JOBS"));
            }
            tokio::time::sleep(GLANCE).await;
        }
    }
}
