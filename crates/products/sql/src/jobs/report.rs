//! What workers tell about their jobs, in a compacted topic. Sessions, dashboards and alerts read it.

mod pace;
mod previous;

use std::collections::{BTreeMap, BTreeSet};

use mainstem_access::own_names;
use mainstem_client::stored::{FormatVersion, field};
use mainstem_client::{
    ClientError, Cluster, Deliveries, LogTable, NewRecord, Producer, ProducerOptions,
};
use mainstem_exec::topics::create_topic;
use mainstem_jobs::reconcile::ReconcileOutcome;
use mainstem_jobs::{EventTime, JobStatus};
use mainstem_problem::{Problem, ProblemKind, describe};
use mainstem_protocol::Str;
use mainstem_syntax::error::SqlError;
use serde::{Deserialize, Serialize};

use self::pace::{Counters, Pace};
use crate::catalog::definitions::{Catalog, Definition, unreadable};

/// The topic with the newest report of each job.
pub(crate) const REPORTS: &str = own_names::REPORTS_TOPIC;

const VERSION: FormatVersion = FormatVersion(1);

/// Small segments: the active one isn't compacted, and every reader starts with the first record.
const CONFIGS: [(&str, &str); 3] = [
    ("cleanup.policy", "compact"),
    ("segment.bytes", "1048576"),
    ("min.cleanable.dirty.ratio", "0.1"),
];

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum JobState {
    /// It reads its state, or connects to the system that it writes to.
    #[default]
    Starting,
    Running,
    /// It waits for something that is down, slow or missing, and continues by itself.
    Retrying,
    Paused,
    Failed,
}

impl std::fmt::Display for JobState {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(match self {
            Self::Starting => "starting",
            Self::Running => "running",
            Self::Retrying => "retrying",
            Self::Paused => "paused",
            Self::Failed => "failed",
        })
    }
}

/// How a job is doing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobReport {
    /// The id of its worker, and where that runs.
    pub worker_id: String,
    pub worker: String,
    /// The number of its definition, and how often it was restarted.
    pub run: (u64, u64),
    pub state: JobState,
    /// Records read and written since it started.
    pub read: u64,
    pub written: u64,
    /// The sum of the next offsets of its partitions.
    pub processed: u64,
    /// Records that it hasn't processed yet.
    pub lag: u64,
    /// How old a record was when its result was committed, in milliseconds.
    pub delay_ms: u64,
    /// When its last step was committed, in milliseconds since 1970.
    pub committed_at_ms: Option<i64>,
    /// The memory that its state uses.
    pub state_bytes: u64,
    /// The size of its state on the disk of its worker.
    #[serde(default)]
    pub disk_bytes: u64,
    /// The processor time of its threads since it started.
    #[serde(default)]
    pub cpu_ms: u64,
    /// Rows for which a lookup join has found no row, since the job was created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unmatched: Option<u64>,
    /// Dead letters by cause, since the job was created.
    pub dead_letters: BTreeMap<String, u64>,
    /// `None` if its query doesn't need watermarks.
    pub event_time: Option<TimeReport>,
    /// Why it failed, or the last problem that needs attention.
    pub problem: Option<String>,
    /// Everything that is wrong, except a failure. Code decides by these, and `problem` is for people.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<Problem>,
    /// True until a view has processed the records that were there at its start.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_filling: bool,
    /// How far the source of a database is with a snapshot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<String>,
    /// The last scheduled comparison of its ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reconciled: Option<ReconcileOutcome>,
    /// See [`JobStatus::input_ids`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub input_ids: BTreeMap<String, String>,
    /// Only in the topic: the counters of this worker's jobs whose own reports are out of date. See [`pace`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub others: BTreeMap<String, Counters>,
}

/// Where a job is in event time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimeReport {
    /// In milliseconds since 1970. `None` until each partition has an event or is idle.
    pub watermark_ms: Option<i64>,
    /// The topic and partition that hold the watermark back while others are ahead.
    pub waits_for: Option<(String, i32)>,
    /// Late records since the job was created.
    pub late: u64,
}

impl TimeReport {
    fn new(time: EventTime) -> Self {
        Self {
            watermark_ms: time.watermark.map(|micros| micros.div_euclid(1000)),
            waits_for: time
                .waits_for
                .map(|(topic, index)| (topic.to_string(), index)),
            late: time.late,
        }
    }

    /// The partition that the job waits for, such as `orders-3`.
    pub fn awaited(&self) -> Option<String> {
        let (topic, index) = self.waits_for.as_ref()?;
        Some(format!("{topic}-{index}"))
    }
}

impl JobReport {
    /// Why the job has failed.
    pub fn failure(&self) -> Option<&str> {
        let problem = self.problem.as_deref();
        problem.filter(|_| self.state == JobState::Failed)
    }

    /// The text of the newest interruption without its remedy, or else that of the report.
    pub(crate) fn hindrance(&self) -> Option<String> {
        let interruption = self.problems.iter().rfind(|it| it.is_interruption());
        interruption
            .map(Problem::headline)
            .or_else(|| self.problem.clone())
    }

    /// The newest warning about records that it has missed.
    pub(crate) fn loss(&self) -> Option<&Problem> {
        self.problems
            .iter()
            .rfind(|it| it.kind == ProblemKind::RecordsLost)
    }

    /// Why its rows may be wrong.
    pub(crate) fn doubt(&self) -> Option<String> {
        describe(self.problems.iter().filter(|it| it.kind.is_doubt()))
    }

    /// Set while it stays at its last right point, because a view before it stands still.
    pub(crate) fn waits_for_view(&self) -> Option<&Problem> {
        self.problems
            .iter()
            .find(|it| it.kind == ProblemKind::WaitsForView)
    }

    /// True if a migration has interrupted the snapshot of a source. It continues by itself, so no statement fails for that.
    pub(crate) fn waits_for_migration(&self) -> bool {
        let interruption = self.problems.iter().rfind(|it| it.is_interruption());
        interruption.is_some_and(|it| it.kind == ProblemKind::WaitsForMigration)
    }

    /// Why a connector doesn't work with its new definition.
    pub(crate) fn failed_start(&self) -> Option<&str> {
        let is_stuck = self.state == JobState::Retrying && !self.waits_for_migration();
        let cause = self.problem.as_deref().filter(|_| is_stuck);
        cause.or(self.failure())
    }

    /// The failure of a definition that this release can't read. It needs no worker.
    pub(crate) fn of_unreadable(name: &str, definition: &Definition) -> Option<Self> {
        Some(Self {
            run: definition.run(),
            state: JobState::Failed,
            problem: Some(unreadable(name, definition.unreadable()?).message),
            ..Self::default()
        })
    }

    /// Reads a stored report. An unreadable one counts as a failure, so that nobody waits for it.
    pub(crate) fn decode(stored: &[u8]) -> Self {
        let report = VERSION
            .decode(stored)
            .map(|report| previous::with_problems(report, stored));
        report.unwrap_or_else(|cause| Self {
            worker_id: field(stored, "worker_id"),
            worker: field(stored, "worker"),
            run: field(stored, "run"),
            state: JobState::Failed,
            problem: Some(format!("its report in {REPORTS} can't be read: {cause}")),
            ..Self::default()
        })
    }

    pub(crate) fn new(
        (worker_id, worker): &(String, String),
        definition: &Definition,
        status: &JobStatus,
    ) -> Self {
        let failure = status.failure();
        let state = match (&failure, status.is_paused()) {
            (Some(_), _) => JobState::Failed,
            (None, true) => JobState::Paused,
            (None, false) if status.is_retrying() => JobState::Retrying,
            (None, false) if status.has_started() => JobState::Running,
            (None, false) => JobState::Starting,
        };
        Self {
            worker_id: worker_id.clone(),
            worker: worker.clone(),
            run: definition.run(),
            state,
            read: status.read(),
            written: status.written(),
            processed: status.processed(),
            lag: status.lag(),
            delay_ms: u64::try_from(status.delay().as_millis()).unwrap_or(u64::MAX),
            committed_at_ms: status.committed_at(),
            state_bytes: status.state_bytes(),
            disk_bytes: status.disk_bytes(),
            cpu_ms: status.cpu_ms(),
            unmatched: Some(status.unmatched()).filter(|it| *it > 0),
            dead_letters: status.dead_letters(),
            event_time: status.event_time().map(TimeReport::new),
            problem: failure.or_else(|| status.open_problem()),
            problems: status.problems(),
            is_filling: status.is_filling(),
            snapshot: None,
            reconciled: status.reconciled(),
            input_ids: status.input_ids(),
            others: BTreeMap::new(),
        }
    }
}

/// Opens `table` as soon as the topic exists.
pub(crate) async fn open_reports<'a>(
    cluster: &Cluster,
    table: &'a mut Option<LogTable>,
) -> Result<Option<&'a LogTable>, SqlError> {
    if table.is_none() && cluster.find_topic(REPORTS).await?.is_some() {
        let opened = LogTable::open(cluster, REPORTS).await;
        *table = Some(opened.map_err(|error| SqlError::new(error.to_string()))?);
    }
    Ok(table.as_ref())
}

/// The newest reports of all jobs.
pub(crate) async fn read_reports(
    cluster: &Cluster,
    table: &mut Option<LogTable>,
) -> Result<BTreeMap<String, JobReport>, SqlError> {
    let Some(table) = open_reports(cluster, table).await? else {
        return Ok(BTreeMap::new());
    };
    Ok(table.read(|entries| {
        let reports = entries.iter().filter_map(|(name, report)| {
            let name = std::str::from_utf8(name).ok()?.to_owned();
            Some((name, JobReport::decode(report)))
        });
        pace::merge(reports.collect())
    }))
}

/// True if a job before this one is paused or has failed, so that only a person can end a wait for it.
pub(crate) fn stands_still(
    all: &Catalog,
    job: &Definition,
    reports: &BTreeMap<String, JobReport>,
) -> bool {
    all.origins(job.reads.clone()).iter().any(|name| {
        all.get(name).is_some_and(|it| it.is_paused)
            || reports.get(name).and_then(JobReport::failure).is_some()
    })
}

/// Pairs of a view and an input topic that was deleted and created again after the view had read it.
pub type ReplacedInputs = BTreeSet<(String, String)>;

pub async fn replaced_inputs(cluster: &Cluster) -> Result<ReplacedInputs, SqlError> {
    let (reports, mut replaced) = (read_reports(cluster, &mut None).await?, BTreeSet::new());
    let topics = cluster.lineages().await?.into_iter();
    let ids = topics
        .map(|it| (it.name, it.id))
        .collect::<BTreeMap<_, _>>();
    for (job, report) in reports {
        for (topic, first) in report.input_ids {
            if ids.get(&topic).is_some_and(|now| *now != first) {
                replaced.insert((job.clone(), topic));
            }
        }
    }
    Ok(replaced)
}

/// Publishes the reports of a worker.
pub(crate) struct Reporter {
    cluster: Cluster,
    producer: Producer,
    pace: Pace,
    topic_exists: bool,
}

impl Reporter {
    pub(crate) fn new(cluster: &Cluster) -> Self {
        Self {
            cluster: cluster.clone(),
            producer: Producer::new(cluster, ProducerOptions::default()),
            pace: Pace::default(),
            topic_exists: false,
        }
    }

    /// Writes the reports that have changed. While a job works, its counters are only written `with_counters`.
    pub(crate) async fn publish(
        &mut self,
        reports: BTreeMap<String, JobReport>,
        with_counters: bool,
    ) -> Result<(), ClientError> {
        let topic = Str::from_static(REPORTS);
        let mut deliveries = Deliveries::default();
        for (name, report) in self.pace.due(reports, with_counters) {
            if !self.topic_exists {
                create_topic(&self.cluster, REPORTS, &CONFIGS).await?;
                self.topic_exists = true;
            }
            let value = VERSION
                .encode(&previous::StoredReport::new(&report))
                .unwrap_or_default(); // all keys are text
            let record = NewRecord::new(&topic, Some(name.as_bytes()), Some(&value));
            deliveries.push(self.producer.send(record).await?);
        }
        Ok(deliveries.settle().await?)
    }

    /// Makes every report news.
    pub(crate) fn forget(&mut self) {
        self.pace.forget();
    }

    /// Removes the reports of jobs that don't exist any more.
    pub(crate) async fn remove(&mut self, names: Vec<String>) -> Result<(), ClientError> {
        let topic = Str::from_static(REPORTS);
        let mut deliveries = Deliveries::default();
        for name in names {
            let record = NewRecord::new(&topic, Some(name.as_bytes()), None);
            deliveries.push(self.producer.send(record).await?);
        }
        Ok(deliveries.settle().await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_newer_report_is_a_failure_of_its_run() {
        let report = JobReport::decode(br#"{"version":2,"worker_id":"w","run":[7,1]}"#);
        assert_eq!((report.worker_id.as_str(), report.run), ("w", (7, 1)));
        let failure = report.failure().expect("failed");
        assert!(failure.contains("format version 2"), "{failure}");
    }
}
