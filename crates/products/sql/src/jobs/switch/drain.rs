//! Stops the old jobs, and then the new ones.
//!
//! Invariant: each new job has read at least what the old one has, and all rows of the new ones before it.

use std::time::{Duration, Instant};

use mainstem_exec::snapshot::{LastEpoch, last_epoch_of};
use mainstem_exec::topics;
use mainstem_jobs::{Job, fence_job};
use mainstem_syntax::error::SqlError;

use super::catch_up::Proof;
use super::{GLANCE, Step, Switch, for_each, inputs, views};
use crate::catalog::definitions::Catalog;
use crate::catalog::definitions::next::{Next, Phase};
use crate::jobs::report::{JobReport, JobState};
use crate::jobs::{flink, traces};
use crate::limits::FLINK_OPERATION;

/// How long a worker may take to stop a job. After that, it is only fenced.
const STOP: Duration = Duration::from_secs(5);

impl Switch {
    /// Returns false if the new jobs must run again, because they have stopped at different inputs.
    pub(super) async fn drain(
        &mut self,
        steps: &[Step<'_>],
        after: &Catalog,
    ) -> Result<bool, SqlError> {
        let jobs = steps.iter().filter(|(_, old, _)| old.is_job());
        // The job in the state of a drill is production's.
        let (on_flink, own): (Vec<&Step<'_>>, _) =
            jobs.partition(|(_, old, _)| old.is_on_flink() && !old.is_held);
        let own = own.iter().map(|(name, old, _)| (*name, Some(old.run())));
        self.stop(&Vec::from_iter(own)).await?;
        for (name, old, _) in on_flink {
            self.stop_on_flink(name, old.run()).await?;
        }
        let can_end_together =
            |next: &Next| next.definition.is_grouped() && (next.ends_together || !next.is_drained);
        if views(steps).all(|(_, next, _)| can_end_together(next))
            && let Some(has_ended) = self.end_together(steps, after).await?
        {
            return Ok(has_ended);
        }
        self.end_in_order(steps, after).await.map(|()| true)
    }

    async fn mark(&mut self, change: impl Fn(&str, &mut Next)) -> Result<(), SqlError> {
        self.change(Phase::Draining, |name, old| {
            let mut new = old.clone();
            new.next.iter_mut().for_each(|next| change(name, next));
            new
        })
        .await
    }

    /// Stops the new jobs after one epoch, so that their rows are right for one prefix of the input. `None` if they have no exact epoch.
    async fn end_together(
        &mut self,
        steps: &[Step<'_>],
        after: &Catalog,
    ) -> Result<Option<bool>, SqlError> {
        let nexts = views(steps).map(|it| it.1);
        let goals = self.goals(nexts, steps, after).await?;
        let running = views(steps).zip(&goals).filter(|it| it.1.is_some());
        let rows = Vec::from_iter(running.map(|((.., built), _)| &*built.rows));
        if rows.is_empty() {
            return Ok(None);
        }
        if views(steps).any(|(_, next, _)| !next.ends_together) {
            for ((_, next, built), goal) in views(steps).zip(goals) {
                self.reach((built, next), &goal, Proof::None).await?;
            }
            self.mark(|_, next| next.ends_together = true).await?;
        }
        let mut is_drained = views(steps).all(|(_, next, _)| next.is_drained);
        while !is_drained {
            match last_epoch_of((&self.cluster, &self.options), &rows).await? {
                LastEpoch::Exact => {
                    self.mark(|_, next| next.is_drained = true).await?;
                    is_drained = true;
                }
                LastEpoch::Pending => tokio::time::sleep(GLANCE.0).await,
                LastEpoch::Inexact => {
                    self.mark(|_, next| next.ends_together = false).await?;
                    return Ok(None);
                }
            }
        }
        self.stop_next_jobs(steps).await?;
        for (.., built) in views(steps) {
            topics::wait_until_visible(&self.cluster, &built.rows).await?;
        }
        // If one job has started again, the group has chosen another last epoch, and some may have stopped before it.
        let ending = last_epoch_of((&self.cluster, &self.options), &rows).await?;
        Ok(Some(ending == LastEpoch::Exact))
    }

    /// Stops one new job after the other, in the order of their dependencies.
    async fn end_in_order(&mut self, steps: &[Step<'_>], after: &Catalog) -> Result<(), SqlError> {
        let nexts = views(steps).map(|it| it.1);
        let goals = self.goals(nexts, steps, after).await?;
        // An outer join needs the views before it to reach its events.
        for ((_, next, built), goal) in views(steps).zip(&goals).filter(|it| !it.0.1.is_drained) {
            self.reach((built, next), goal, Proof::None).await?;
        }
        for ((name, next, built), mut goal) in views(steps).zip(goals) {
            if !next.is_drained {
                let mut own = inputs(next, steps, after);
                own.retain(|topic| views(steps).any(|(.., it)| it.rows == *topic));
                let own = traces::ends(&self.cluster, &own).await?;
                goal.iter_mut().for_each(|goal| goal.extend(own.clone()));
                self.reach((built, next), &goal, Proof::None).await?;
                self.mark(|other, next| next.is_drained |= other == name)
                    .await?;
            }
            if !next.definition.is_on_flink() {
                self.stop(&[(&built.job, None)]).await?;
            } else if !self
                .stop_on_flink(&built.job, next.definition.run())
                .await?
                .is_saved()
            {
                let message =
                    format!("Flink couldn't stop the new version of {name} with a savepoint");
                return Err(SqlError::new(message));
            }
            topics::wait_until_visible(&self.cluster, &built.rows).await?;
        }
        Ok(())
    }

    pub(super) async fn stop_next_jobs(&mut self, steps: &[Step<'_>]) -> Result<(), SqlError> {
        let jobs = views(steps).map(|(.., built)| (&*built.job, None));
        self.stop(&Vec::from_iter(jobs)).await
    }

    /// Waits until the workers have stopped some jobs, and keeps their last steps from being committed. A held job comes with the run that it reports.
    pub(super) async fn stop(
        &mut self,
        jobs: &[(&str, Option<(u64, u64)>)],
    ) -> Result<(), SqlError> {
        let began = Instant::now();
        while began.elapsed() < STOP {
            let reports = self.reports().await?;
            let mut all = jobs.iter();
            if all.all(|(job, run)| reports.get(*job).is_none_or(|it| Some(it.run) == *run)) {
                break;
            }
            tokio::time::sleep(GLANCE.0).await;
        }
        let fence = async |job: &str| Ok(fence_job(&self.cluster, &Job::new(job, &[])).await?);
        for_each(jobs.iter().map(|it| it.0), fence).await.map(drop)
    }

    /// Waits until the paused supervisor with this `run` has stopped its job on Flink.
    async fn stop_on_flink(
        &mut self,
        job: &str,
        run: (u64, u64),
    ) -> Result<flink::Course, SqlError> {
        let began = Instant::now();
        let rests = |it: &JobReport| {
            it.run == run && matches!(it.state, JobState::Paused | JobState::Failed)
        };
        while began.elapsed() < STOP && !self.reports().await?.get(job).is_some_and(rests) {
            tokio::time::sleep(GLANCE.0).await;
        }
        flink::await_rest(&self.cluster, job, FLINK_OPERATION).await
    }
}
