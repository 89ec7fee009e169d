//! Follows the jobs of a cluster for an observer. It creates no topic and no group.

use std::collections::BTreeMap;

use futures::future::BoxFuture;
use mainstem_client::Cluster;
use mainstem_exec::secret::hide_passwords;
use mainstem_exec::sink::Destination;
use mainstem_jobs::team::WORKERS;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::ObjectKind;

use crate::catalog::definitions::{Definition, Definitions};
use crate::jobs::report::{JobReport, read_reports};
use crate::jobs::stored_sink::stored_sink;

/// A job's definition and its current report, without passwords.
#[derive(Clone, Debug)]
pub struct WatchedJob {
    pub name: String,
    pub kind: ObjectKind,
    pub sql: String,
    /// The topics that it reads.
    pub inputs: Vec<String>,
    /// Those of them that are tables, with their primary keys.
    pub tables: BTreeMap<String, Vec<String>>,
    /// `None` if this version can't read the definition.
    pub destination: Option<Destination>,
    pub dead_letters: String,
    pub is_paused: bool,
    /// `None` unless a live worker runs this definition.
    pub report: Option<JobReport>,
    /// Dead letters by cause. They outlive the worker that reported them.
    pub causes: BTreeMap<String, u64>,
}

/// Keeps the definitions and reports in memory, and fetches only their changes.
#[derive(Debug)]
pub struct JobWatch {
    cluster: Cluster,
    definitions: Definitions,
    reports: Option<mainstem_client::LogTable>,
}

impl JobWatch {
    pub fn new(cluster: &Cluster) -> Self {
        Self {
            cluster: cluster.clone(),
            definitions: Definitions::new(cluster.clone()),
            reports: None,
        }
    }

    /// All jobs, in the order of their creation.
    pub fn jobs(&mut self) -> BoxFuture<'_, Result<Vec<WatchedJob>, SqlError>> {
        Box::pin(async move {
            let catalog = self.definitions.catalog().await?;
            if catalog.jobs().is_empty() {
                return Ok(Vec::new());
            }
            let mut reports = read_reports(&self.cluster, &mut self.reports).await?;
            // Looking for a group creates `__consumer_offsets`. A worker that has reported has created it already.
            let group = if reports.is_empty() {
                None
            } else {
                self.cluster.describe_group(WORKERS).await?
            };
            let workers = group.map(|group| group.members).unwrap_or_default();
            let is_alive = |report: &JobReport| {
                workers
                    .iter()
                    .any(|worker| worker.client_id == report.worker_id)
            };
            let topic = |name: &str| catalog.topic_of(name).map(str::to_owned);
            let watched = |(name, definition): (&str, &Definition)| {
                let last = reports
                    .remove(name)
                    .filter(|report| report.run.0 == definition.number);
                let causes = last.as_ref().map(|report| report.dead_letters.clone());
                let current =
                    last.filter(|report| report.run == definition.run() && is_alive(report));
                let current = JobReport::of_unreadable(name, definition).or(current);
                WatchedJob {
                    name: name.to_owned(),
                    kind: definition.kind(),
                    sql: hide_passwords(&definition.statement),
                    inputs: definition
                        .reads
                        .iter()
                        .filter_map(|name| topic(name))
                        .collect(),
                    tables: catalog.tables_of(definition),
                    destination: match definition.kind() {
                        ObjectKind::Sink => stored_sink(definition, &catalog)
                            .ok()
                            .map(|sink| sink.destination()),
                        _ => topic(definition.writes().unwrap_or(name)).map(Destination::Topic),
                    },
                    dead_letters: definition.dead_letters.clone(),
                    is_paused: definition.is_paused,
                    report: current.map(|report| JobReport {
                        problem: report.problem.as_deref().map(hide_passwords),
                        problems: report
                            .problems
                            .iter()
                            .map(|it| it.clone().hiding(&hide_passwords))
                            .collect(),
                        ..report
                    }),
                    causes: causes.unwrap_or_default(),
                }
            };
            Ok(catalog.jobs().into_iter().map(watched).collect())
        })
    }
}
