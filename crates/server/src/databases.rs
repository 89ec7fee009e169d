//! Runs the connectors that SQL statements declare, and reports on them as on jobs. See `docs/adr/0066-a-database-as-one-object.md`.

use std::collections::BTreeMap;
use std::convert::Infallible;

use mainstem_client::ClusterOptions;
use mainstem_connect::{
    Connect, DeclaredConnectors, DeclaredIn, KeptConnector, KeptState, KeptTask, SQL_DISCARD,
};
use mainstem_jobs::worker::Lost;
use mainstem_problem::{Problem, ProblemKind, describe};
use mainstem_sql::{
    ConnectorWatch, DEFINITIONS, DeclaredConnector, JobReport, JobState, TopicWatch, WorkerOptions,
};

use crate::limits::{DATABASES_LOOK, TABLES_CHECK};

/// Follows the definitions for one worker of Connect.
pub(crate) struct Databases {
    cluster: ClusterOptions,
    topics: TopicWatch,
    /// The id and the name of the worker.
    worker: (String, String),
}

impl Databases {
    pub(crate) fn new(worker: &WorkerOptions) -> Self {
        Self {
            cluster: worker.cluster.clone(),
            topics: worker.topics.clone(),
            worker: (format!("{} connect", worker.id), worker.name.clone()),
        }
    }

    pub(crate) async fn keep(self, connect: &Connect) -> Infallible {
        loop {
            self.topics.until_it_may_exist(DEFINITIONS).await;
            let Err(error) = self.follow(connect).await;
            tracing::debug!(%error, "can't follow the connectors of SQL statements");
            tokio::time::sleep(5 * DATABASES_LOOK).await;
        }
    }

    /// Without connectors, it wakes only when a definition changes.
    async fn follow(&self, connect: &Connect) -> Result<Infallible, Lost> {
        let mut watch = ConnectorWatch::open(self.cluster.clone()).await?;
        let mut stored = None;
        // For each connector: the bad records of its task, and the unresolved DLQ records at that time.
        let mut letters = BTreeMap::<String, (u64, u64)>::default();
        loop {
            let (offset, declared) = watch.declared().await?;
            let connectors = declared.iter().map(|it| (it.name.clone(), connector(it)));
            let kept = DeclaredConnectors {
                declared_in: DeclaredIn::Sql,
                offset,
                connectors: connectors.collect(),
            };
            // Somebody may free a name.
            let is_due = |(old, _, at): &(BTreeMap<_, _>, Vec<_>, tokio::time::Instant)| {
                *old != kept.connectors || (!old.is_empty() && at.elapsed() > TABLES_CHECK)
            };
            if stored.as_ref().is_none_or(is_due) {
                let taken = connect.keep(&kept).await?;
                letters.clear();
                stored = Some((kept.connectors.clone(), taken, tokio::time::Instant::now()));
            }
            if declared.is_empty() {
                watch.changed(offset).await?;
                continue;
            }
            let (tasks, mut reports) = (connect.kept_tasks(&kept).await?, BTreeMap::new());
            for it in &declared {
                let task = tasks.iter().find(|task| task.metrics.connector == it.name);
                let is_taken = stored.iter().any(|(_, taken, _)| taken.contains(&it.name));
                let Some(bad) = task
                    .map(|it| it.metrics.bad_records)
                    .or(is_taken.then_some(0))
                else {
                    continue;
                };
                if letters.get(&it.name).is_none_or(|known| known.0 != bad) {
                    letters.insert(
                        it.name.clone(),
                        (bad, connect.waiting_letters(&it.name).await?),
                    );
                }
                reports.insert(it.name.clone(), self.report(it, task, letters[&it.name].1));
            }
            watch.publish(reports).await?;
            tokio::time::sleep(DATABASES_LOOK).await;
        }
    }

    /// Without a task, another connector has its name.
    fn report(
        &self,
        declared: &DeclaredConnector,
        task: Option<&KeptTask>,
        waiting: u64,
    ) -> JobReport {
        let (worker_id, worker) = self.worker.clone();
        let report = JobReport {
            worker_id,
            worker,
            run: declared.run,
            ..JobReport::default()
        };
        let Some(KeptTask {
            state,
            trace,
            problems,
            metrics,
            reconciled,
        }) = task
        else {
            return JobReport {
                state: JobState::Failed,
                problem: Some("a connector of Connect's API has this name".to_owned()),
                ..report
            };
        };
        if declared.obstacle.is_some() {
            return JobReport {
                state: JobState::Failed,
                problem: declared.obstacle.clone(),
                ..report
            };
        }
        let name = &declared.name;
        let letters = (waiting > 0).then(|| {
            let cause = format!(
                "dead letters wait in connect-dlq.{name}: {waiting}; see mainstem redrive {name}"
            );
            Problem::new(ProblemKind::DeadLetters, cause)
        });
        let texts = trace.clone().into_iter().chain(describe(&letters));
        JobReport {
            state: match state {
                // Before its first commit, a source hasn't described its tables.
                KeptState::Running if declared.is_source && !metrics.has_committed => {
                    JobState::Starting
                }
                KeptState::Starting => JobState::Starting,
                KeptState::Running => JobState::Running,
                KeptState::Retrying => JobState::Retrying,
                KeptState::Paused => JobState::Paused,
                KeptState::Failed => JobState::Failed,
            },
            problem: texts.reduce(|all, next| format!("{all}; {next}")),
            problems: problems.iter().cloned().chain(letters).collect(),
            read: metrics.read,
            written: metrics.written,
            lag: metrics.lag,
            snapshot: metrics.snapshot.clone(),
            reconciled: reconciled.clone(),
            ..report
        }
    }
}

fn connector(declared: &DeclaredConnector) -> KeptConnector {
    let mut fixed = declared.properties.clone();
    // Another value starts the task again.
    let ((number, restarts), is_paused) = (declared.run, declared.is_paused);
    let run = format!("{number} {restarts} {is_paused}");
    fixed.insert("mainstem.sql.run".to_owned(), run);
    fixed.extend((declared.is_dropped).then(|| (SQL_DISCARD.to_owned(), "true".to_owned())));
    KeptConnector {
        fixed,
        optional: &[],
        defaults: BTreeMap::new(),
        owner: declared.owner.clone(),
        is_paused: Some(is_paused),
    }
}
