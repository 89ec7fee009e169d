//! SQL views and sinks. No field may contain a secret.

use std::collections::BTreeMap;
use std::time::Duration;

use mainstem_problem::Problem;

use schemars::JsonSchema;
use serde::Serialize;

use super::{Flaws, Reconciled};
use crate::Metric;

/// A view, an `INSERT` or a sink that a worker keeps running.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
pub struct Job {
    pub name: String,
    pub kind: JobKind,
    pub inputs: Vec<JobInput>,
    /// Null if this version can't read the definition.
    pub output: Option<JobOutput>,
    /// The consumer group that has its offsets.
    pub group: String,
    /// Records of all inputs that it hasn't processed yet.
    pub lag: Option<u64>,
    pub state: JobState,
    /// Where it runs.
    pub worker: Option<String>,
    /// Records read per second.
    pub read_rate: Option<f64>,
    /// Records written per second.
    pub write_rate: Option<f64>,
    /// How old a record was when its result was committed.
    pub delay_seconds: Option<f64>,
    /// The time since the last commit.
    pub commit_age_seconds: Option<f64>,
    /// The memory that its state uses.
    pub state_bytes: Option<u64>,
    pub guarantee: JobGuarantee,
    pub dead_letters: JobDeadLetters,
    /// Null if its query doesn't need watermarks.
    pub event_time: Option<JobEventTime>,
    /// Why it failed, or the last problem that needs attention.
    pub problem: Option<String>,
    /// The same as data, without a failure.
    #[serde(skip)]
    pub problems: Vec<Problem>,
    /// Null unless `reconcile.interval` has led to a comparison.
    pub reconciled: Option<Reconciled>,
    /// Its statement, without passwords.
    pub sql: String,
}

/// The statement that created a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum JobKind {
    View,
    Insert,
    Sink,
}

/// What a job does now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum JobState {
    /// No live worker runs it. The last report of a dead worker doesn't count.
    Unassigned,
    /// It reads its state, or connects to the system that it writes to.
    Starting,
    Running,
    /// It waits for something that is down, slow or missing, and continues by itself.
    Retrying,
    Paused,
    Failed,
}

/// A topic that a job reads.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
pub struct JobInput {
    pub topic: String,
    /// Null unless the job reads it as a table.
    pub primary_key: Option<Vec<String>>,
    /// Records read per second.
    pub rate: Option<f64>,
    /// Records that the job hasn't processed yet.
    pub lag: Option<u64>,
    /// The age of the oldest of them.
    pub behind_seconds: Option<f64>,
}

/// Where a job writes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum JobOutput {
    Topic {
        topic: String,
    },
    /// Another system, such as `iceberg` with the target `demo.orders`.
    External {
        system: String,
        target: String,
    },
}

/// What a crash does to a job's output.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct JobGuarantee {
    /// False if a record can take effect twice.
    pub is_exactly_once: bool,
    pub reason: String,
}

/// The records that a job couldn't process.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
pub struct JobDeadLetters {
    pub topic: String,
    /// Counts since the job was created.
    pub by_cause: BTreeMap<String, u64>,
    /// New dead letters per second.
    pub rate: Option<f64>,
    /// Those that are neither redriven nor dismissed.
    pub waiting: Option<u64>,
}

/// Where a job is in event time.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
pub struct JobEventTime {
    /// In milliseconds since 1970. Null until each partition has an event or is idle.
    pub watermark_ms: Option<i64>,
    /// The partition that holds the watermark back, such as `orders-3`.
    pub waits_for: Option<String>,
    /// Late records since the job was created.
    pub late: u64,
    /// New late records per second.
    pub late_rate: Option<f64>,
    /// It is created with the first late record.
    pub late_topic: String,
}

impl Job {
    /// The primary key of a table that it reads.
    pub fn row_key(&self, topic: &str) -> Option<Vec<String>> {
        let mut inputs = self.inputs.iter().filter(|it| it.topic == topic);
        inputs.find_map(|it| it.primary_key.clone())
    }

    pub fn flaws(&self) -> Flaws {
        Flaws {
            differences: self.reconciled.as_ref().map(|it| it.differences),
            has_warning: self.state == JobState::Running && self.problem.is_some(),
            letters_waiting: self.dead_letters.waiting,
        }
    }

    /// The figures for time series and alerts. A starting or retrying job counts as down. Its target may never respond.
    pub fn samples(&self, at_ms: i64) -> impl Iterator<Item = (Metric, &str, f64)> {
        let is_up = matches!(self.state, JobState::Running | JobState::Paused);
        let time = self.event_time.as_ref();
        let watermark = time.and_then(|time| time.watermark_ms);
        let age = watermark.map(|time| Duration::from_millis(at_ms.abs_diff(time.min(at_ms))));
        let [differences, unchecked, problem, letters] = self.flaws().figures();
        [
            (Metric::JobUp, Some(f64::from(is_up))),
            (Metric::JobDifferences, differences),
            (Metric::JobUnchecked, unchecked),
            (Metric::JobProblem, problem),
            (Metric::JobLettersWaiting, letters),
            (Metric::JobDeadLetters, self.dead_letters.rate),
            (Metric::JobLateRecords, time.and_then(|time| time.late_rate)),
            (Metric::JobWatermarkAge, age.map(|age| age.as_secs_f64())),
        ]
        .into_iter()
        .filter_map(|(metric, value)| Some((metric, self.name.as_str(), value?)))
    }
}
