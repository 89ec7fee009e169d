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

mod catch_up;
mod checks;
mod drain;
mod refills;
mod subjects;
mod takeover;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt};
use mainstem_client::{Cluster, ClusterOptions, LogTable, when};
use mainstem_exec::topics;
use mainstem_jobs::{JobStatus, grow_topic};
use mainstem_problem::{Problem, ProblemKind};
use mainstem_syntax::error::SqlError;

use super::owners::Owners;
use super::report::{JobReport, read_reports};
use crate::catalog::definitions::next::{Built, Next, Phase, Shortfall};
use crate::catalog::definitions::{Catalog, Change, Definition, Definitions};
use crate::limits::{DRAIN_TIME_MAX, FLINK_OPERATION, HOLD_TIME_MAX, SWITCHED_AT_ONCE};
use catch_up::checkpoint_time;
pub(crate) use subjects::delete_subjects;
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

/// The views among the steps, so that each reads only views of earlier levels.
fn levels<'a>(steps: &[Step<'a>], after: &Catalog) -> Vec<Vec<(Step<'a>, &'a Built)>> {
    let mut levels = Vec::<Vec<(Step<'_>, &Built)>>::new();
    for &step @ (_, _, next) in steps {
        let Some(built) = &next.built else {
            continue;
        };
        let read = inputs(next, steps, after);
        let has_input =
            |level: &Vec<(_, &Built)>| level.iter().any(|it| read.contains(&&*it.1.rows));
        let at = levels.iter().rposition(has_input).map_or(0, |it| it + 1);
        match levels.get_mut(at) {
            Some(level) => level.push((step, built)),
            None => levels.push(vec![(step, built)]),
        }
    }
    levels
}

/// Does the same for several views at a time, because most of its time is spent waiting for the cluster. The results keep their order.
async fn for_each<T, R>(
    items: impl IntoIterator<Item = T>,
    work: impl AsyncFn(T) -> Result<R, SqlError>,
) -> Result<Vec<R>, SqlError> {
    let all = futures::stream::iter(items).map(|item| work(item));
    all.buffered(SWITCHED_AT_ONCE).try_collect().await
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
                self.prepare_subjects(steps).await?;
                for step in steps.iter().filter(|it| it.2.keeps_state) {
                    self.seed(*step, before, after).await?;
                }
                self.enter(phase, Phase::Building).await?;
            }
            Phase::Building => {
                if self.catch_up(steps, after).await? && self.check_rows(steps, after).await? {
                    // Without the rights, the old version isn't even paused.
                    self.renewals(steps, after).await?;
                    self.check_subjects(steps, after).await?;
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
                    Ok(Ok(Some(renewals))) => {
                        if let Err(error) = self.commit(steps, &renewals).await {
                            self.enter(phase, Phase::Building).await?;
                            return Err(error);
                        }
                    }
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

    async fn reports(&mut self) -> Result<BTreeMap<String, JobReport>, SqlError> {
        read_reports(&self.cluster, &mut self.reports).await
    }

    /// Gives each next version an empty topic with the partitions of the view's own.
    async fn prepare(&self, steps: &[Step<'_>]) -> Result<(), SqlError> {
        const OF_SOURCE: [(&str, &str); 3] = [
            ("cleanup.policy", "delete"),
            ("retention.ms", "-1"),
            ("retention.bytes", "-1"),
        ];
        let cluster = &self.cluster;
        let prepare = async |(name, next, built): (&str, &Next, &Built)| {
            discard(cluster, name, next).await?;
            let view = &next.definition;
            let settings: &[_] = match view.schema.as_ref().is_some_and(|it| it.is_table()) {
                true => &topics::OF_TABLE,
                false => &OF_SOURCE,
            };
            topics::create_topic(cluster, &built.rows, settings).await?;
            let own = topics::places(cluster, &Built::of(name, view).rows).await?;
            let topic = topics::find(cluster, &built.rows).await?;
            Ok(grow_topic(cluster, &topic, own.len()).await.map(drop)?)
        };
        for_each(views(steps), prepare).await.map(drop)
    }
}
