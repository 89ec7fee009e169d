//! Waits until the jobs of a replacement have processed their inputs.
//!
//! The inputs keep growing, so each wait is for the ends of one moment. Views that don't read each other share that moment.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use mainstem_exec::topics;
use mainstem_jobs::TopicPartition;
use mainstem_syntax::error::SqlError;

use super::{GLANCE, Step, Switch, for_each, inputs, levels, views};
use crate::catalog::definitions::Catalog;
use crate::catalog::definitions::next::{Built, Next};
use crate::jobs::report::{JobReport, JobState};
use crate::jobs::subject::Subject;
use crate::jobs::traces;
use crate::limits::{CATCH_UP_TIME, CATCH_UP_TIME_EACH};

/// The ends of a job's inputs. `None` if a topic is missing. Then the job waits for it, and has no rows.
pub(super) type Goal = Option<BTreeMap<TopicPartition, i64>>;

/// What the report of a job must show, beside its offsets.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Proof {
    None,
    Running,
    /// It has also closed the windows that only wait for idle partitions. A report shows that up to a second later.
    Settled,
}

/// How much longer a catch-up takes on Flink, which shows its progress only with checkpoints.
pub(super) fn checkpoint_time(steps: &[Step<'_>], after: &Catalog) -> Duration {
    /// One may be in progress, one has the records, and one has the windows that they close.
    const CHECKPOINTS: u64 = 3;
    let on_flink = views(steps).filter(|(_, next, _)| next.definition.is_on_flink());
    let intervals = on_flink.filter_map(|(name, next, _)| {
        let view = Subject::of((name, &next.definition), after).and_then(Subject::into_view);
        Some(view.ok()?.flink?.interval.unsigned_abs())
    });
    Duration::from_micros(CHECKPOINTS * intervals.sum::<u64>())
}

fn needed_proof((name, _, next): Step<'_>, after: &Catalog) -> Proof {
    let view = Subject::of((name, &next.definition), after).and_then(Subject::into_view);
    let planned = view.and_then(|it| it.plan());
    match !next.definition.is_on_flink() && planned.is_ok_and(|it| it.0.is_timeless()) {
        true => Proof::Running,
        false => Proof::Settled,
    }
}

impl Switch {
    /// Waits until the next versions have processed what their inputs have. Returns false if that took too long, because new input has arrived by then.
    pub(super) async fn catch_up(
        &mut self,
        steps: &[Step<'_>],
        after: &Catalog,
    ) -> Result<bool, SqlError> {
        let mut deadline = Instant::now() + CATCH_UP_TIME + checkpoint_time(steps, after);
        for level in levels(steps, after) {
            deadline += CATCH_UP_TIME_EACH;
            let nexts = level.iter().map(|(step, _)| step.2);
            let goals = self.goals(nexts, steps, after).await?;
            for (&(step, built), goal) in level.iter().zip(&goals) {
                let proof = needed_proof(step, after);
                self.reach((built, step.2), goal, proof).await?;
                topics::wait_until_visible(&self.cluster, &built.rows).await?;
            }
        }
        Ok(Instant::now() <= deadline)
    }

    /// Waits for the other jobs that still fill the inputs of the next versions, unless they stand still.
    pub(super) async fn await_writers(
        &mut self,
        steps: &[Step<'_>],
        after: &Catalog,
    ) -> Result<(), SqlError> {
        let origins = after.origins(views(steps).flat_map(|it| it.1.definition.reads.clone()));
        for (name, job) in after.in_order() {
            // Flink commits its positions only with a checkpoint.
            let is_ours = job.is_job() && !job.is_on_flink();
            if !is_ours || !origins.contains(name) || steps.iter().any(|it| it.0 == name) {
                continue;
            }
            let topics = Vec::from_iter(job.reads.iter().filter_map(|it| after.topic_of(it)));
            let (ends, began) = (traces::ends(&self.cluster, &topics).await?, Instant::now());
            while traces::lag(&self.cluster, name, &ends).await? > 0 {
                let (now, reports) = (self.definitions.catalog().await?, self.reports().await?);
                let stands_still =
                    |it: &JobReport| it.failure().is_some() || it.waits_for_view().is_some();
                let report = reports.get(name);
                if now.get(name).is_none_or(|it| it.is_paused) || report.is_some_and(stands_still) {
                    break;
                }
                pause(began).await;
            }
        }
        Ok(())
    }

    /// The present ends of the inputs of these next versions.
    pub(super) async fn goals<'a>(
        &self,
        nexts: impl Iterator<Item = &'a Next>,
        steps: &[Step<'_>],
        after: &Catalog,
    ) -> Result<Vec<Goal>, SqlError> {
        let goal = async |next: &Next| {
            let inputs = inputs(next, steps, after);
            let ends = traces::ends(&self.cluster, &inputs).await?;
            let is_there = |topic: &&str| ends.keys().any(|(found, _)| **found == **topic);
            Ok(inputs.iter().all(is_there).then_some(ends))
        };
        for_each(nexts, goal).await
    }

    /// Waits until a job has passed these ends.
    pub(super) async fn reach(
        &mut self,
        (built, next): (&Built, &Next),
        goal: &Goal,
        proof: Proof,
    ) -> Result<(), SqlError> {
        let (Some(ends), began) = (goal, Instant::now()) else {
            return match next.definition.is_on_flink() {
                true => Err(SqlError::new(
                    "Flink can't start while an input topic is missing",
                )),
                false => Ok(()),
            };
        };
        let all = ends.values().sum::<i64>().unsigned_abs();
        let proves = |it: &JobReport| {
            (it.run.0, it.state) == (next.definition.number, JobState::Running)
                && (proof == Proof::Running || it.processed >= all)
        };
        loop {
            let is_proven =
                proof == Proof::None || self.reports().await?.get(&built.job).is_some_and(proves);
            if is_proven && traces::lag(&self.cluster, &built.job, ends).await? == 0 {
                return Ok(());
            }
            pause(began).await;
        }
    }
}

async fn pause(began: Instant) {
    tokio::time::sleep((began.elapsed() / 10).clamp(GLANCE.0, GLANCE.1)).await;
}
