//! The replacement protocol: it takes `CREATE OR REPLACE` through its [phases](Phase). See `docs/adr/0054-replacing-a-view.md`.
//!
//! The rule: the new version of a view is computed in topics of its own, while the old version keeps serving. Once it has caught up, both stop,
//! and one transaction writes the difference to the view's topics. Until that phase begins, a timeout or `CANCEL` lets the old version continue.
//!
//! The reason: readers know a view by its topic, and a topic can't be renamed. A replacement in place would leave the view empty or partial for
//! the whole backfill.
//!
//! Example: `totals` has `ann 10` and `bob 5`, and its new query leaves out refunds. The new version arrives at `ann 12` and `bob 5`. The switch
//! writes only `ann 12`, with the new state and positions.
//!
//! The protocol runs as a job, so it outlasts its session and its worker. Each phase can be repeated from its start, so after a crash it continues
//! with the stored phase. It reads, writes and deletes users' topics only with the permissions of the statement's author.

mod checks;
mod drain;
mod takeover;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use mainstem_client::{Cluster, ClusterOptions, LogTable, when};
use mainstem_exec::topics;
use mainstem_jobs::{JobStatus, TopicPartition, grow_topic};
use mainstem_problem::{Problem, ProblemKind};
use mainstem_syntax::error::SqlError;

use super::owners::Owners;
use super::report::{JobReport, JobState, read_reports};
use super::subject::Subject;
use super::traces;
use crate::catalog::definitions::next::{Built, Next, Phase, Shortfall};
use crate::catalog::definitions::{Catalog, Change, Definition, Definitions};
use crate::limits::{CATCH_UP_TIME, DRAIN_TIME_MAX, FLINK_OPERATION, HOLD_TIME_MAX};
pub(crate) use takeover::discard;

/// The pause after an error.
const RETRY: Duration = Duration::from_secs(1);
/// The shortest and the longest pause between two looks at a job.
const GLANCE: (Duration, Duration) = (Duration::from_millis(20), Duration::from_millis(500));

/// The name of a definition, its old version, and its next one.
type Step<'a> = (&'a str, &'a Definition, &'a Next);

pub(crate) async fn run(
    options: ClusterOptions,
    owners: Owners,
    root: (String, u64),
    status: Arc<JobStatus>,
) -> Result<(), SqlError> {
    status.note_started();
    let attempt = async || {
        let cluster = Cluster::connect(options.clone()).await?;
        let mut switch = Switch {
            definitions: Definitions::new(cluster.clone()),
            cluster,
            options: options.clone(),
            owners: owners.clone(),
            reports: None,
            root: root.clone(),
        };
        while switch.advance().await? {
            status.recover();
        }
        Ok::<_, SqlError>(())
    };
    while let Some(Err(error)) = status.unless_stopped(Box::pin(attempt())).await {
        status.report(Problem::new(ProblemKind::SwitchBlocked, error.message));
        status.unless_stopped(tokio::time::sleep(RETRY)).await;
    }
    // The worker stops the job when it sees the new definitions.
    status.stopped().await;
    Ok(())
}

struct Switch {
    cluster: Cluster,
    options: ClusterOptions,
    owners: Owners,
    definitions: Definitions,
    reports: Option<LogTable>,
    root: (String, u64),
}

fn steps<'a>(catalog: &'a Catalog, root: &(String, u64)) -> Vec<Step<'a>> {
    let mut steps = catalog.replaced(&root.0);
    steps.retain(|(.., next)| next.root == *root && !next.is_cancelled);
    steps
}

/// The views among the steps, with the jobs that build them.
fn views<'a>(steps: &'a [Step<'a>]) -> impl Iterator<Item = (&'a str, &'a Next, &'a Built)> {
    (steps.iter()).filter_map(|(name, _, next)| Some((*name, *next, next.built.as_ref()?)))
}

/// The topics that the job of a next version reads.
fn inputs<'a>(next: &'a Next, steps: &'a [Step<'a>], after: &'a Catalog) -> Vec<&'a str> {
    let topics = next
        .definition
        .reads
        .iter()
        .filter_map(|it| after.topic_of(it));
    let moved = topics.map(|topic| {
        let writer = views(steps).find(|(name, ..)| after.topic_of(name) == Some(topic));
        writer.map_or(topic, |(.., built)| &built.rows)
    });
    moved.collect()
}

/// How much longer a catch-up takes on Flink, which shows its progress only with checkpoints.
fn checkpoint_time(steps: &[Step<'_>], after: &Catalog) -> Duration {
    /// One may be in progress, one has the records, and one has the windows that they close.
    const CHECKPOINTS: u64 = 3;
    let on_flink = views(steps).filter(|(_, next, _)| next.definition.is_on_flink());
    let intervals = on_flink.filter_map(|(name, next, _)| {
        let view = Subject::of((name, &next.definition), after).and_then(Subject::into_view);
        Some(view.ok()?.flink?.interval.unsigned_abs())
    });
    Duration::from_micros(CHECKPOINTS * intervals.sum::<u64>())
}

impl Switch {
    /// Completes the stored phase. Returns false once the replacement has ended.
    async fn advance(&mut self) -> Result<bool, SqlError> {
        let catalog = self.definitions.catalog().await?;
        let (steps, after) = (steps(&catalog, &self.root), catalog.after(&self.root.0));
        let Some(phase) = steps.first().map(|(.., next)| next.phase) else {
            return Ok(false);
        };
        if let Some(error) = steps.iter().find_map(|it| it.2.objection(it.0)) {
            return Err(error);
        }
        let held = steps
            .iter()
            .find(|it| it.2.keeps_state && phase < Phase::Draining);
        let completed = Box::pin(self.complete(phase, &steps, (&catalog, &after)));
        let Some((name, _, next)) = held else {
            return completed.await.map(|()| true);
        };
        // The input of a held view goes on expiring.
        let spent = Duration::from_millis(when::now_ms().abs_diff(next.since_ms));
        match tokio::time::timeout(HOLD_TIME_MAX.saturating_sub(spent), completed).await {
            Ok(done) => done?,
            Err(_) => {
                let cause = format!(
                    "that has paused it for {} minutes",
                    HOLD_TIME_MAX.as_secs() / 60
                );
                self.give_up((name, phase), Shortfall::State { cause })
                    .await?;
            }
        }
        Ok(true)
    }

    async fn complete(
        &mut self,
        phase: Phase,
        steps: &[Step<'_>],
        (before, after): (&Catalog, &Catalog),
    ) -> Result<(), SqlError> {
        match phase {
            Phase::Preparing => {
                self.await_writers(steps, after).await?;
                self.prepare(steps).await?;
                for step in steps.iter().filter(|it| it.2.keeps_state) {
                    self.seed(*step, before, after).await?;
                }
                self.enter(phase, Phase::Building).await?;
            }
            Phase::Building => {
                let began = Instant::now();
                self.catch_up(steps, after).await?;
                if began.elapsed() <= CATCH_UP_TIME + checkpoint_time(steps, after)
                    && self.check_rows(steps, after).await?
                {
                    // Without the rights, the old version isn't even paused.
                    self.renewals(steps, after).await?;
                    self.enter(phase, Phase::Draining).await?;
                }
            }
            Phase::Draining => {
                let has_savepoint =
                    |(_, old, next): &Step<'_>| old.is_on_flink() || next.definition.is_on_flink();
                let limit = match steps.iter().any(has_savepoint) {
                    true => DRAIN_TIME_MAX + checkpoint_time(steps, after) + FLINK_OPERATION,
                    false => DRAIN_TIME_MAX,
                };
                let drained = async {
                    match self.drain(steps, after).await? {
                        true => self.renewals(steps, after).await.map(Some),
                        false => Ok(None),
                    }
                };
                match tokio::time::timeout(limit, drained).await {
                    Ok(Ok(Some(renewals))) => self.commit(steps, &renewals).await?,
                    // The old version must not stand still for long.
                    ended => {
                        self.enter(phase, Phase::Building).await?;
                        ended.ok().transpose()?;
                    }
                }
            }
            Phase::Switching => self.switch(steps, after).await?,
        }
        Ok(())
    }

    /// Stores a change of each definition, unless the replacement has left this phase.
    async fn change(
        &mut self,
        phase: Phase,
        new: impl Fn(&str, &Definition) -> Definition,
    ) -> Result<(), SqlError> {
        let root = &self.root;
        let decide = async |catalog: &Catalog| -> Result<Vec<Change>, SqlError> {
            let steps = steps(catalog, root)
                .into_iter()
                .filter(|it| it.2.phase == phase);
            Ok(steps
                .map(|(name, old, _)| (name.to_owned(), Some(new(name, old))))
                .collect())
        };
        self.definitions.change(decide).await
    }

    async fn enter(&mut self, from: Phase, to: Phase) -> Result<(), SqlError> {
        let now = when::now_ms();
        self.change(from, |_, old| old.in_phase(Some(to), now))
            .await
    }

    async fn report(&mut self, job: &str) -> Result<Option<JobReport>, SqlError> {
        Ok(read_reports(&self.cluster, &mut self.reports)
            .await?
            .remove(job))
    }

    /// Gives each next version an empty topic with the partitions of the view's own.
    async fn prepare(&self, steps: &[Step<'_>]) -> Result<(), SqlError> {
        let cluster = &self.cluster;
        for (name, next, built) in views(steps) {
            discard(cluster, name, next).await?;
            let own = Built::of(name, &next.definition).rows;
            let settings: &[_] = match next
                .definition
                .schema
                .as_ref()
                .is_some_and(|it| it.is_table())
            {
                true => &topics::OF_TABLE,
                false => &[
                    ("cleanup.policy", "delete"),
                    ("retention.ms", "-1"),
                    ("retention.bytes", "-1"),
                ],
            };
            topics::create_topic(cluster, &built.rows, settings).await?;
            let partitions = topics::places(cluster, &own).await?.len();
            grow_topic(
                cluster,
                &topics::find(cluster, &built.rows).await?,
                partitions,
            )
            .await?;
        }
        Ok(())
    }

    /// Waits until one next version after the other has processed what its inputs have.
    async fn catch_up(&mut self, steps: &[Step<'_>], after: &Catalog) -> Result<(), SqlError> {
        for (_, next, built) in views(steps) {
            let ends = self.ends(&inputs(next, steps, after)).await?;
            self.reach((built, next), &ends, true).await?;
            topics::wait_until_visible(&self.cluster, &built.rows).await?;
        }
        Ok(())
    }

    /// Waits for the other jobs that still fill the inputs of the next versions, unless they stand still.
    async fn await_writers(&mut self, steps: &[Step<'_>], after: &Catalog) -> Result<(), SqlError> {
        let origins = after.origins(views(steps).flat_map(|it| it.1.definition.reads.clone()));
        for (name, job) in after.in_order() {
            // Flink commits its positions only with a checkpoint.
            let is_ours = job.is_job() && !job.is_on_flink();
            if !is_ours || !origins.contains(name) || steps.iter().any(|it| it.0 == name) {
                continue;
            }
            let topics = Vec::from_iter(job.reads.iter().filter_map(|it| after.topic_of(it)));
            let ends = traces::ends(&self.cluster, &topics).await?;
            while traces::lag(&self.cluster, name, &ends).await? > 0 {
                let (now, report) = (self.definitions.catalog().await?, self.report(name).await?);
                if now.get(name).is_none_or(|it| it.is_paused)
                    || report
                        .is_some_and(|it| it.failure().is_some() || it.waits_for_view().is_some())
                {
                    break;
                }
                tokio::time::sleep(GLANCE.1).await;
            }
        }
        Ok(())
    }

    /// `None` if a topic is missing. Then the job waits for it, and has no rows.
    async fn ends(
        &self,
        inputs: &[&str],
    ) -> Result<Option<BTreeMap<TopicPartition, i64>>, SqlError> {
        let ends = traces::ends(&self.cluster, inputs).await?;
        let is_there = |topic: &&str| ends.keys().any(|(found, _)| **found == **topic);
        Ok(inputs.iter().all(is_there).then_some(ends))
    }

    /// Waits until a job has passed these ends. If it must `settle`, it has also closed the windows that only wait for idle partitions.
    async fn reach(
        &mut self,
        (built, next): (&Built, &Next),
        ends: &Option<BTreeMap<TopicPartition, i64>>,
        settles: bool,
    ) -> Result<(), SqlError> {
        let (Some(ends), began) = (ends, Instant::now()) else {
            return match next.definition.is_on_flink() {
                true => Err(SqlError::new(
                    "Flink can't start while an input topic is missing",
                )),
                false => Ok(()),
            };
        };
        let all = ends.values().sum::<i64>().unsigned_abs();
        loop {
            let report = self.report(&built.job).await?;
            let report = report.filter(|it| it.run.0 == next.definition.number);
            let is_settled =
                report.is_some_and(|it| it.state == JobState::Running && it.processed >= all);
            if (is_settled || !settles) && traces::lag(&self.cluster, &built.job, ends).await? == 0
            {
                return Ok(());
            }
            tokio::time::sleep((began.elapsed() / 10).clamp(GLANCE.0, GLANCE.1)).await;
        }
    }
}
