//! Decides which reports a worker writes. Pure.
//!
//! A new state is written at once. Other news is written once a second, or as soon as the job is idle. But if many jobs have nothing new except
//! their counters, they take turns. The report of the worker's first job then carries the main counters of the others, and readers merge them in.
//! So nobody waits for a job's turn.
//!
//! Invariant: the carried counters of a job are never older than its own report.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{JobReport, TimeReport};
use crate::limits::{FEW_BUSY_JOBS, REPORTS_PER_SECOND};

/// An idle job uses a little processor time. Less than this is no news.
const CPU_NEWS_MS: u64 = 1000;

/// `processed`, `lag`, `read`, `written`, and the seconds from the carrier's last commit to that of this job. An array is shorter than an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counters(u64, u64, u64, u64, Option<i64>);

impl Counters {
    fn new(job: &JobReport, carrier_ms: i64) -> Self {
        let committed = job.committed_at_ms.map(|at| (at - carrier_ms) / 1000);
        Self(job.processed, job.lag, job.read, job.written, committed)
    }

    fn apply(self, job: &mut JobReport, carrier_ms: i64) {
        (job.processed, job.lag, job.read, job.written) = (self.0, self.1, self.2, self.3);
        let committed = self
            .4
            .map(|it| it.saturating_mul(1000).saturating_add(carrier_ms));
        job.committed_at_ms = job.committed_at_ms.max(committed);
    }
}

/// Moves carried counters into the reports of their jobs.
pub(super) fn merge(mut reports: BTreeMap<String, JobReport>) -> BTreeMap<String, JobReport> {
    let carriers = reports.values_mut().filter(|it| !it.others.is_empty());
    let carried = Vec::from_iter(carriers.map(|it| {
        let others = std::mem::take(&mut it.others);
        (
            it.worker_id.clone(),
            it.committed_at_ms.unwrap_or(0),
            others,
        )
    }));
    for (worker, carrier_ms, others) in carried {
        for (name, counters) in others {
            if let Some(job) = reports.get_mut(&name).filter(|it| it.worker_id == worker) {
                counters.apply(job, carrier_ms);
            }
        }
    }
    reports
}

#[derive(Debug, Default)]
pub(super) struct Pace {
    /// The last report that was written for each job, without carried counters, and the number of that write.
    published: BTreeMap<String, (JobReport, u64)>,
    writes: u64,
    /// The reports of the last round. A job whose counters don't change any more is idle.
    seen: BTreeMap<String, JobReport>,
    /// The job whose stored report has the counters of others, and those counters.
    carrier: Option<(String, BTreeMap<String, Counters>)>,
}

impl Pace {
    /// Makes every report news.
    pub(super) fn forget(&mut self) {
        self.published.clear();
    }

    /// The reports to write in this round. `is_tick` is true about once a second.
    pub(super) fn due(
        &mut self,
        reports: BTreeMap<String, JobReport>,
        is_tick: bool,
    ) -> Vec<(String, JobReport)> {
        // Another worker reports on a job that has moved. If the job comes back, even an equal report is news.
        self.published.retain(|name, _| reports.contains_key(name));
        let (mut due, mut waiting) = (Vec::new(), Vec::new());
        let is_ready = |name: &String| {
            is_tick
                || self
                    .seen
                    .get(name)
                    .is_some_and(|it| is_same(it, &reports[name]))
        };
        for (name, report) in &reports {
            match self.published.get(name) {
                Some((old, _)) if is_same(old, report) => {}
                Some((old, turn)) if without_counters(old) == without_counters(report) => {
                    waiting.push((*turn, name));
                }
                Some((old, _))
                    if (old.run, old.state) == (report.run, report.state) && !is_ready(name) => {}
                _ => due.push(name),
            }
        }
        waiting.sort_unstable();
        let mut waiting = Vec::from_iter(waiting.into_iter().map(|(_, name)| name));
        if waiting.len() <= FEW_BUSY_JOBS {
            due.extend(waiting.drain(..).filter(|name| is_ready(name)));
        } else if is_tick {
            due.extend(waiting.drain(..REPORTS_PER_SECOND));
        }
        let mut due = due
            .into_iter()
            .map(|it| (it.clone(), reports[it].clone()))
            .collect::<BTreeMap<_, _>>();
        self.carry(&reports, &waiting, &mut due, is_tick);
        for (name, report) in &due {
            self.writes += 1;
            let own = JobReport {
                others: BTreeMap::new(),
                ..report.clone()
            };
            self.published.insert(name.clone(), (own, self.writes));
        }
        self.seen = reports;
        // The carrier is first, so that no reader applies its old counters to the new run of a job.
        Vec::from_iter(due)
    }

    /// Adds the carrier to the reports that are `due`, if its counters have to change.
    fn carry(
        &mut self,
        reports: &BTreeMap<String, JobReport>,
        waiting: &[&String],
        due: &mut BTreeMap<String, JobReport>,
        is_tick: bool,
    ) {
        let Some((first, own)) = reports.first_key_value() else {
            self.carrier = None;
            return;
        };
        let (old, stored) = self.carrier.take().unwrap_or_default();
        let is_affected = |name: &String| *name == old || stored.contains_key(name);
        if !is_tick && !due.keys().any(is_affected) {
            self.carrier = (!stored.is_empty()).then_some((old, stored));
            return;
        }
        // A job stays until its own report is written, or readers would see older counters again.
        let names = waiting.iter().copied().chain(stored.keys());
        let names = names.filter(|name| *name != first && !due.contains_key(*name));
        let at = own.committed_at_ms.unwrap_or(0);
        let others = names
            .filter_map(|name| Some((name.clone(), Counters::new(reports.get(name)?, at))))
            .collect::<BTreeMap<_, _>>();
        if let Some(report) = reports.get(&old).filter(|_| old != *first) {
            due.insert(old.clone(), report.clone());
        }
        let is_new = others != stored || (old != *first && !others.is_empty());
        if is_new || due.contains_key(first) || waiting.contains(&first) {
            due.insert(
                first.clone(),
                JobReport {
                    others: others.clone(),
                    ..own.clone()
                },
            );
        }
        self.carrier = (!others.is_empty()).then(|| (first.clone(), others));
    }
}

fn is_same(old: &JobReport, new: &JobReport) -> bool {
    let cpu_ms = old.cpu_ms;
    cpu_ms.abs_diff(new.cpu_ms) < CPU_NEWS_MS
        && *old
            == JobReport {
                cpu_ms,
                ..new.clone()
            }
}

/// What doesn't wait for a turn.
fn without_counters(report: &JobReport) -> JobReport {
    let time = |time: &TimeReport| TimeReport {
        watermark_ms: None,
        ..time.clone()
    };
    JobReport {
        read: 0,
        written: 0,
        processed: 0,
        lag: 0,
        delay_ms: 0,
        committed_at_ms: None,
        state_bytes: 0,
        disk_bytes: 0,
        cpu_ms: 0,
        unmatched: report.unmatched.map(|_| 0),
        event_time: report.event_time.as_ref().map(time),
        ..report.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::jobs::report::JobState;

    type Change = fn(&mut Worker);

    #[derive(Default)]
    struct Worker {
        pace: Pace,
        jobs: BTreeMap<String, JobReport>,
        topic: BTreeMap<String, JobReport>,
    }

    impl Worker {
        fn new(jobs: usize) -> Self {
            let jobs = (0..jobs).map(|at| (format!("v{at:03}"), JobReport::default()));
            let mut worker = Self {
                jobs: jobs.collect(),
                ..Self::default()
            };
            worker.round(false);
            worker
        }

        fn work(&mut self) {
            for job in self.jobs.values_mut() {
                job.processed += 1;
                job.state_bytes += 1;
            }
        }

        fn job(&mut self, name: &str) -> &mut JobReport {
            self.jobs.get_mut(name).unwrap()
        }

        /// Returns the number of writes.
        fn round(&mut self, is_tick: bool) -> usize {
            let due = self.pace.due(self.jobs.clone(), is_tick);
            let count = due.len();
            self.topic.extend(due);
            count
        }

        #[track_caller]
        fn assert_fresh(&self) {
            let read = merge(self.topic.clone());
            for (name, job) in &self.jobs {
                let main = |it: &JobReport| (it.run, it.processed, it.problem.clone());
                assert_eq!(main(&read[name]), main(job), "{name}");
            }
        }
    }

    #[test]
    fn few_jobs_write_as_soon_as_they_are_idle() {
        let mut worker = Worker::new(FEW_BUSY_JOBS);
        worker.work();
        assert_eq!([false; 3].map(|it| worker.round(it)), [0, FEW_BUSY_JOBS, 0]);
        worker.job("v001").cpu_ms += 1;
        assert_eq!(worker.round(true), 0);
        assert_eq!(worker.topic["v000"], worker.jobs["v000"]);
    }

    #[test]
    fn many_jobs_take_turns_and_readers_stay_current() {
        let mut worker = Worker::new(200);
        for _ in 0..60 {
            worker.work();
            assert_eq!(worker.round(false) + worker.round(false), 0);
            assert!(worker.round(true) <= REPORTS_PER_SECOND + 1);
            worker.assert_fresh();
        }
        assert!(worker.topic.values().all(|it| it.state_bytes > 0));
        let changes: [(Change, bool); 5] = [
            (
                |it| {
                    *it.job("v100") = JobReport {
                        run: (0, 1),
                        ..JobReport::default()
                    }
                },
                false,
            ),
            (|it| it.job("v000").state = JobState::Paused, false),
            (|it| it.job("v150").problem = Some("slow".to_owned()), true),
            (
                |it| drop(it.jobs.insert("a".to_owned(), JobReport::default())),
                true,
            ),
            (|it| drop((it.jobs.remove("a"), it.topic.remove("a"))), true),
        ];
        for (change, is_tick) in changes {
            change(&mut worker);
            worker.round(is_tick);
            worker.assert_fresh();
        }
        for _ in 0..60 {
            worker.round(true);
            worker.assert_fresh();
        }
        assert_eq!(worker.round(true), 0);
        assert_eq!(worker.topic, worker.jobs);
    }
}
