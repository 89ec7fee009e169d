//! Collects SQL jobs, and computes rates from the counters in their reports.

use std::collections::BTreeMap;
use std::time::Duration;

use mainstem_client::Cluster;
use mainstem_sql::{
    self as sql, Destination, Guarantee, JobReport, JobWatch, ObjectKind, SqlError, WatchedJob,
};

use crate::model::{
    Job, JobDeadLetters, JobEventTime, JobGuarantee, JobInput, JobKind, JobOutput, JobState,
};
use crate::slope::RecordRates;

/// Collects the jobs of one cluster.
#[derive(Debug)]
pub struct JobCollector {
    watch: JobWatch,
    readings: BTreeMap<String, Readings>,
}

impl JobCollector {
    pub fn new(cluster: &Cluster) -> Self {
        Self {
            watch: JobWatch::new(cluster),
            readings: BTreeMap::new(),
        }
    }

    /// Rates are known from the second call on. The figures of each input belong to the job's group, and stay `None` here.
    pub async fn collect(&mut self, at_ms: i64) -> Result<Vec<Job>, SqlError> {
        let watched = self.watch.jobs().await?;
        let mut before = std::mem::take(&mut self.readings);
        let jobs = watched.into_iter().map(|job| {
            let rates = job.report.as_ref().map(|report| {
                let readings = before.remove(&job.name).unwrap_or_default();
                self.readings
                    .entry(job.name.clone())
                    .or_insert(readings)
                    .add(at_ms, report)
            });
            describe(job, rates.unwrap_or_default(), at_ms)
        });
        Ok(jobs.collect())
    }
}

/// Recent counters of one run of a job: read, written, dead letters and late records.
#[derive(Debug, Default)]
struct Readings {
    run: (String, (u64, u64)),
    rates: RecordRates<4>,
}

impl Readings {
    /// Returns the rate of each counter.
    #[allow(clippy::cast_precision_loss, reason = "rates are estimates")]
    fn add(&mut self, at_ms: i64, report: &JobReport) -> [Option<f64>; 4] {
        let letters = report
            .dead_letters
            .values()
            .copied()
            .fold(0, u64::saturating_add);
        let late = report.event_time.as_ref().map_or(0, |time| time.late);
        let now = [report.read, report.written, letters, late];
        let run = (report.worker_id.clone(), report.run);
        if run != self.run {
            (self.run, self.rates) = (run, RecordRates::default());
        }
        // A job restores its count of dead letters when it starts, which may take retries. Those aren't new.
        if matches!(
            report.state,
            sql::JobState::Starting | sql::JobState::Retrying
        ) {
            return [None; 4];
        }
        self.rates.add(at_ms, now.map(|count| Some(count as f64)))
    }
}

fn seconds(millis: u64) -> f64 {
    Duration::from_millis(millis).as_secs_f64()
}

fn guarantee_of(job: &WatchedJob) -> JobGuarantee {
    let guarantee = match job.destination {
        Some(Destination::Table { guarantee, .. }) => guarantee,
        _ => Guarantee::ExactlyOnce,
    };
    let reason = match (job.kind, guarantee) {
        (_, Guarantee::AtLeastOnce) => "The target may get a row twice after a crash.",
        (_, Guarantee::EffectivelyOnce) => "A crash may repeat a write, with the same result.",
        (ObjectKind::Sink, _) => "The target stores the rows and their offsets in one commit.",
        _ => "Results, state and offsets are committed in one transaction.",
    };
    JobGuarantee {
        is_exactly_once: guarantee == Guarantee::ExactlyOnce,
        reason: reason.to_owned(),
    }
}

fn describe(job: WatchedJob, rates: [Option<f64>; 4], at_ms: i64) -> Job {
    let [read_rate, write_rate, letter_rate, late_rate] = rates;
    let report = job.report.as_ref();
    let committed = report.and_then(|report| report.committed_at_ms);
    let input = |topic| JobInput {
        primary_key: job.tables.get(&topic).cloned(),
        topic,
        rate: None,
        lag: None,
        behind_seconds: None,
    };
    let guarantee = guarantee_of(&job);
    let time = report.and_then(|report| report.event_time.as_ref());
    Job {
        group: mainstem_jobs::Job::new(&job.name, &[]).id().to_string(),
        event_time: time.map(|time| JobEventTime {
            watermark_ms: time.watermark_ms,
            waits_for: time.awaited(),
            late: time.late,
            late_rate,
            late_topic: mainstem_jobs::late_topic(&job.name),
        }),
        name: job.name,
        kind: match job.kind {
            ObjectKind::Sink => JobKind::Sink,
            ObjectKind::Insert => JobKind::Insert,
            _ => JobKind::View,
        },
        inputs: job.inputs.into_iter().map(input).collect(),
        output: job.destination.map(|destination| match destination {
            Destination::Topic(topic) => JobOutput::Topic { topic },
            Destination::Table { system, table, .. } => JobOutput::External {
                system: system.to_owned(),
                target: table,
            },
        }),
        state: match report.map(|report| report.state) {
            Some(sql::JobState::Starting) => JobState::Starting,
            Some(sql::JobState::Running) => JobState::Running,
            Some(sql::JobState::Retrying) => JobState::Retrying,
            Some(sql::JobState::Paused) => JobState::Paused,
            Some(sql::JobState::Failed) => JobState::Failed,
            None if job.is_paused => JobState::Paused,
            None => JobState::Unassigned,
        },
        worker: report.map(|report| report.worker.clone()),
        read_rate,
        write_rate,
        lag: report.map(|report| report.lag),
        delay_seconds: committed.and(report).map(|report| seconds(report.delay_ms)),
        commit_age_seconds: committed.map(|time| seconds(at_ms.abs_diff(time.min(at_ms)))),
        state_bytes: report.map(|report| report.state_bytes),
        guarantee,
        dead_letters: JobDeadLetters {
            topic: job.dead_letters,
            by_cause: job.causes,
            rate: letter_rate,
            waiting: None,
        },
        problem: report.and_then(|report| report.problem.clone()),
        problems: report.map(|it| it.problems.clone()).unwrap_or_default(),
        reconciled: report
            .and_then(|report| report.reconciled.clone())
            .map(Into::into),
        sql: job.sql,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_cover_a_window_of_one_run() {
        let mut readings = Readings::default();
        for (at_ms, restarts, read, expected) in [
            (0, 0, 100, None),
            (2_000, 0, 300, Some(100.0)),
            (60_000, 0, 300, Some(0.0)),
            (61_000, 0, 5, None),
            (62_000, 1, 900, None),
            (63_000, 1, 910, Some(10.0)),
        ] {
            let report = JobReport {
                read,
                run: (1, restarts),
                state: sql::JobState::Running,
                ..JobReport::default()
            };
            assert_eq!(readings.add(at_ms, &report)[0], expected, "at {at_ms}");
        }
    }
}
