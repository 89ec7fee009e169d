//! Starts, follows and cancels a replacement that builds the new versions beside the old ones. A job does the rest: see [`crate::jobs::switch`].

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use mainstem_client::{Cluster, OffsetSpec, when};
use mainstem_rows::schema::TopicSchema;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{Name, ReplaceConsent};

use super::replace::{changed_settings, check_inputs_unchanged};
use super::store::new_sources;
use super::undeclared::Inferred;
use super::{GLANCE, Session, StatementResult, missing, places, retention};
use crate::catalog::definitions::next::{Built, Next, Phase, Shortfall, switch_job};
use crate::catalog::definitions::{Catalog, Change, Definition};
use crate::catalog::permission::{PermissionError, check_drop};
use crate::define::rebuild::{StateUse, Step};
use crate::jobs::report::{JobReport, JobState, ReplacedInputs, replaced_inputs, stands_still};
use crate::jobs::{flink, switch};
use crate::limits::{BLOCKER_TIME_MAX, FLINK_FIRST_CONTACT};

/// When a replacement first had a blocker, and when last. Retries make a blocker come and go, so only a long pause resets this.
#[derive(Default)]
struct Hindered(Option<(Instant, Instant)>);

impl Hindered {
    /// Notes a blocker, and returns for how long there have been some.
    fn note(&mut self) -> Duration {
        let now = Instant::now();
        let recent = self.0.filter(|(_, last)| now - *last < BLOCKER_TIME_MAX);
        let first = recent.map_or(now, |(first, _)| first);
        self.0 = Some((first, now));
        now - first
    }
}

/// Who starts a replacement. That decides which losses stop it before the switch.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Initiator {
    Statement(ReplaceConsent),
    /// It keeps the old dead letters, because its plan doesn't list them.
    Pipeline(ReplaceConsent),
    /// The old version stands before the record that needs wider columns, so their dead letters can't be compared.
    Widening,
}

impl Initiator {
    /// See [`Next::renews_subjects`]. A pipeline owns the subjects of its views.
    pub(super) fn renews_subjects(self, step: &Step) -> bool {
        matches!(self, Self::Pipeline(_)) && step.changes_avro_columns()
    }
}

impl Session {
    /// Stores the next versions.
    pub(super) async fn build_beside(
        &mut self,
        name: &str,
        steps: Vec<Step>,
        (all, inferred): (&Catalog, &Inferred),
        initiator: Initiator,
    ) -> Result<(), SqlError> {
        let (cluster, mut nexts) = (self.connected().await?.cluster.clone(), Vec::new());
        let known = inferred.added_to(all.clone());
        for step in &steps {
            nexts.push(next_of(&cluster, (name, initiator), step, (&steps, &known)).await?);
            // A view that keeps its topic must not get other settings before the switch.
            let is_new = step.result().is_none()
                || cluster
                    .find_topic(&Built::of("", &step.new).rows)
                    .await?
                    .is_none();
            if let Some(query) = step.query.as_ref().filter(|_| is_new) {
                self.create_result(&cluster, query).await?;
            }
        }
        let rights = self.rights.clone();
        let decide = async |catalog: &Catalog| -> Result<Vec<Change>, SqlError> {
            check_inputs_unchanged(name, &steps, (all, catalog))?;
            let jobs = nexts
                .iter()
                .filter_map(|it| Some(it.built.as_ref()?.job.clone()));
            if let Some(name) = jobs
                .chain([switch_job(name)])
                .find(|it| catalog.get(it).is_some())
            {
                return Err(SqlError::from(PermissionError::Taken { name })
                    .hint("a replacement needs that name for a job, so RENAME what has it"));
            }
            let mut after = catalog.clone();
            let mut changes = new_sources(&rights, inferred, &mut after)?;
            let first = after.next_number();
            for ((step, next), number) in steps.iter().zip(&nexts).zip(first..) {
                let mut next = next.clone();
                (next.root.1, next.definition.number) = (first, number);
                let old = catalog.get(&step.name).unwrap_or(&step.old);
                changes.push((step.name.clone(), Some(old.with_next(Some(next)))));
            }
            Ok(changes)
        };
        self.connected().await?.definitions.change(decide).await?;
        self.audit_steps(&steps);
        Ok(())
    }

    /// Waits for the end of the replacement of this name, and returns the confirmation.
    pub(super) async fn await_new_version(&mut self, name: &str) -> Result<String, SqlError> {
        let jobs = self.await_switch(name).await?;
        self.confirm_replaced(name, jobs).await
    }

    /// Returns the jobs that have new definitions now. If a next version fails, this cancels the replacement.
    pub(super) async fn await_switch(&mut self, root: &str) -> Result<Vec<String>, SqlError> {
        let (began, mut first, mut hindered) = (Instant::now(), None, Hindered::default());
        loop {
            let all = self.connected().await?.definitions.catalog().await?;
            let steps = all.replaced(root);
            let Some((.., next)) = steps.first() else {
                return switched(root, &all, first);
            };
            let names = steps.iter().map(|(name, ..)| (*name).to_owned());
            first.get_or_insert((next.definition.number, names.collect()));
            if next.is_cancelled {
                let error =
                    SqlError::new(format!("somebody is cancelling the replacement of {root}"));
                return Err(error.hint(format!("if that was interrupted: CANCEL {root}")));
            }
            let reports = self.reports().await?;
            let blocker = blocker(root, &steps, &reports);
            let duration = blocker.as_ref().map_or(Duration::ZERO, |_| hindered.note());
            for (name, _, next) in &steps {
                if let Some(cause) = self.failure_of(next, &reports, duration).await? {
                    self.abandon(root).await?;
                    let error =
                        SqlError::new(format!("the new version of {name} has failed: {cause}"));
                    return Err(error.hint("nothing has changed, and the old version runs on"));
                }
            }
            if let Some(error) = objection(root, &steps) {
                self.abandon(root).await?;
                return Err(error);
            }
            let blocker = blocker.filter(|_| duration > BLOCKER_TIME_MAX);
            if let Some(cause) = blocker
                .map(str::to_owned)
                .or_else(|| failed_input(&all, &steps, &reports))
            {
                let error = SqlError::new(format!("{root} isn't replaced yet: {cause}"));
                return Err(error.hint("it continues once that is repaired; see SHOW JOBS"));
            }
            self.provide_worker(root, began).await?;
            tokio::time::sleep((began.elapsed() / 20).clamp(GLANCE, 25 * GLANCE)).await;
        }
    }

    /// Why a next version won't catch up. One that Flink has never accepted has nothing to lose, so it gets only a short time to retry.
    async fn failure_of(
        &mut self,
        next: &Next,
        reports: &BTreeMap<String, JobReport>,
        hindered: Duration,
    ) -> Result<Option<String>, SqlError> {
        let Some((built, report)) = next.built.as_ref().zip(report_of(next, reports)) else {
            return Ok(None);
        };
        let is_unanswered = next.definition.is_on_flink()
            && report.state == JobState::Retrying
            && hindered > FLINK_FIRST_CONTACT
            && flink::is_untried(&self.connected().await?.cluster, &built.job).await?;
        let failure = report.failure().map(str::to_owned);
        Ok(failure.or(report.hindrance().filter(|_| is_unanswered)))
    }

    pub(super) async fn cancel(&mut self, name: &Name) -> Result<StatementResult, SqlError> {
        let catalog = self.catalog().await?;
        let found = catalog
            .get(&name.text)
            .ok_or_else(|| missing(name, &catalog))?;
        let Some(next) = &found.next else {
            let error = SqlError::new(format!("{} isn't being replaced", name.text));
            return Err(error.hint("to stop a job: PAUSE").at(name.place));
        };
        self.abandon(&next.root.0).await?;
        self.audit("sql.cancel", &next.root.0, None, None);
        Ok(StatementResult::Done(format!(
            "cancelled the replacement of {}",
            next.root.0
        )))
    }

    /// Ends a replacement with the old versions, and deletes the new ones.
    pub(super) async fn abandon(&mut self, root: &str) -> Result<(), SqlError> {
        let rights = self.rights.clone();
        let end = |catalog: &Catalog, is_final: bool| -> Result<Vec<Change>, SqlError> {
            let mut changes = Vec::new();
            for (name, old, next) in catalog.replaced(root) {
                check_drop(&rights, root, &next.definition)?;
                if next.phase == Phase::Switching {
                    return Err(SqlError::new(format!(
                        "{root} is switching to its new version already"
                    )));
                }
                let phase = (!is_final).then(|| next.phase.min(Phase::Building));
                let mut old = old.in_phase(phase, when::now_ms());
                old.next.iter_mut().for_each(|it| it.is_cancelled = true);
                changes.push((name.to_owned(), Some(old)));
            }
            match changes.is_empty() {
                true => Err(SqlError::new(format!(
                    "the replacement of {root} has ended already"
                ))),
                false => Ok(catalog.with_unused_sources(changes)),
            }
        };
        let before = self.connected().await?.definitions.catalog().await?;
        end(&before, true)?;
        let mut on_flink = before.replaced(root);
        // The job in the state of a drill is production's.
        on_flink.retain(|(_, old, next)| next.definition.is_on_flink() && !old.is_held);
        if !on_flink.is_empty() {
            let pause = async |catalog: &Catalog| end(catalog, false);
            self.connected().await?.definitions.change(pause).await?;
        }
        for built in on_flink.iter().filter_map(|(.., next)| next.built.as_ref()) {
            self.await_pause_on_flink(&built.job).await?;
        }
        let remove = async |catalog: &Catalog| end(catalog, true);
        self.connected().await?.definitions.change(remove).await?;
        self.await_removal(&switch_job(root)).await?;
        for (name, _, next) in before.replaced(root) {
            if let Some(built) = &next.built {
                self.await_removal(&built.job).await?;
                switch::discard(&self.connected().await?.cluster, name, next).await?;
                if next.renews_subjects {
                    switch::delete_subjects(&self.registry(), &built.rows).await?;
                }
            }
        }
        Ok(())
    }
}

/// The next version of one step. Its numbers are set when it is stored.
async fn next_of(
    cluster: &Cluster,
    (root, initiator): (&str, Initiator),
    step: &Step,
    (steps, all): (&[Step], &Catalog),
) -> Result<Next, SqlError> {
    let mut sides = step.side_topics(all);
    sides.retain(|_| !matches!(initiator, Initiator::Pipeline(_)));
    let mut emptied = sides
        .into_iter()
        .map(|topic| (topic, Vec::new()))
        .collect::<BTreeMap<_, _>>();
    if let Some(topic) = step.renewed() {
        emptied.insert(topic.to_owned(), changed_settings(cluster, step).await?);
    }
    let (must_process_all, must_read_all) = match initiator {
        _ if step.query.is_none() => (false, false),
        Initiator::Statement(ReplaceConsent::Force)
        | Initiator::Pipeline(ReplaceConsent::Force) => (false, false),
        Initiator::Statement(ReplaceConsent::Confirmed)
        | Initiator::Pipeline(ReplaceConsent::Confirmed) => {
            let expired = losses(cluster, step, (steps, all), &ReplacedInputs::new()).await?;
            (true, expired.is_empty())
        }
        Initiator::Widening => (false, true),
    };
    Ok(Next {
        built: step.query.as_ref().map(|_| Built::beside(&step.name)),
        emptied,
        refills: step.refill.is_some(),
        author: step.author.clone(),
        starts_anew: step.starts_anew,
        keeps_state: step.keeps_state(),
        may_recompute: step.state == StateUse::SavesWork,
        renews_subjects: initiator.renews_subjects(step),
        must_process_all,
        must_read_all,
        ..Next::new((root.to_owned(), 0), step.new.clone(), when::now_ms())
    })
}

/// The error for a replacement that the switch has stopped. It asks for consent, unless the view would have no rows at all.
fn objection(root: &str, steps: &[(&str, &Definition, &Next)]) -> Option<SqlError> {
    let (error, next) = (steps.iter()).find_map(|it| Some((it.2.objection(it.0)?, it.2)))?;
    if next.shortfall == Some(Shortfall::Empty) {
        let hint = "the old version runs on; run the query as a SELECT to see the cause";
        return Some(error.hint(hint));
    }
    if let Some(Shortfall::State { .. }) = next.shortfall {
        return Some(error.hint("the old version runs on; add the new query under another name"));
    }
    let own = steps.iter().find(|(name, ..)| *name == root);
    Some(SqlError {
        confirmed: own.map(|it| {
            ReplaceConsent::Force
                .added_to(&it.2.definition.statement)
                .into()
        }),
        ..error.hint("the old version runs on; to accept that, write CREATE OR REPLACE FORCE")
    })
}

fn report_of<'a>(next: &Next, reports: &'a BTreeMap<String, JobReport>) -> Option<&'a JobReport> {
    let report = reports.get(&next.built.as_ref()?.job);
    report.filter(|it| it.run == next.definition.run())
}

/// The problem of the switch, or of a job on Flink that it waits for.
fn blocker<'a>(
    root: &str,
    steps: &[(&str, &Definition, &Next)],
    reports: &'a BTreeMap<String, JobReport>,
) -> Option<&'a str> {
    let on_flink = steps.iter().flat_map(|(name, old, next)| {
        let new = report_of(next, reports).filter(|_| next.definition.is_on_flink());
        let old = reports.get(*name).filter(|_| old.is_leaving_flink());
        new.into_iter().chain(old)
    });
    let mut all = on_flink.filter(|it| it.state != JobState::Running);
    let switch = reports.get(&switch_job(root));
    let switch = switch.filter(|it| it.state == JobState::Retrying);
    all.find_map(|it| it.problem.as_deref())
        .or_else(|| switch?.problem.as_deref())
}

/// The problem of a next version that waits for a failed or paused view.
fn failed_input(
    all: &Catalog,
    steps: &[(&str, &Definition, &Next)],
    reports: &BTreeMap<String, JobReport>,
) -> Option<String> {
    steps.iter().find_map(|(.., next)| {
        let waits = report_of(next, reports)?.waits_for_view()?;
        stands_still(all, &next.definition, reports).then(|| waits.to_string())
    })
}

/// The rows that a name has after the steps.
pub(super) fn new_rows<'a>(
    name: &str,
    steps: &'a [Step],
    all: &'a Catalog,
) -> Option<&'a TopicSchema> {
    let own = steps.iter().find(|it| it.name == name);
    own.map(|it| &it.new).or(all.get(name))?.schema.as_ref()
}

/// True if one of the steps computes this topic.
pub(super) fn is_built(topic: &str, steps: &[Step]) -> bool {
    let mut queries = steps.iter().filter_map(|it| it.query.as_ref());
    queries.any(|it| it.result.topic == topic)
}

/// What a job that starts over can't read again, as items of the confirmation.
pub(super) async fn losses(
    cluster: &Cluster,
    step: &Step,
    (steps, all): (&[Step], &Catalog),
    replaced: &ReplacedInputs,
) -> Result<Vec<String>, SqlError> {
    let (name, mut losses) = (&step.name, Vec::new());
    for rows in step
        .new
        .reads
        .iter()
        .filter_map(|it| new_rows(it, steps, all))
    {
        let (topic, places) = (&rows.topic, places(cluster, &rows.topic).await?);
        if places.is_empty() || is_built(topic, steps) {
            continue;
        }
        let starts = cluster.offsets(&places, OffsetSpec::Earliest).await?;
        let is_replaced = replaced.contains(&(name.clone(), topic.clone()));
        let expired: i64 = starts.values().sum();
        if is_replaced || expired > 0 {
            let ends = cluster.offsets(&places, OffsetSpec::Latest).await?;
            let mut total: i64 = ends.values().sum();
            for (place, end) in &ends {
                let start = starts.get(place).copied().unwrap_or(*end);
                total -= cluster.sealed(place, start..*end).await;
            }
            let amount = match is_replaced {
                true => "it was deleted and created again".to_owned(),
                false => format!("the first {expired} of its {total} offsets"),
            };
            losses.push(format!(
                "lose what {name} got from records that topic {topic} no longer has: {amount}"
            ));
        } else if !rows.is_table() && retention::compacts(cluster, topic).await? {
            // Compaction doesn't move the start, so nothing shows whether it has removed records.
            losses.push(format!(
                "lose what {name} got from records that compaction may have removed from topic {topic}"
            ));
        }
    }
    Ok(losses)
}

/// The inputs from which a new version can't get all rows, as items of the confirmation.
pub(super) async fn gaps(
    cluster: &Cluster,
    steps: &[Step],
    all: &Catalog,
) -> Result<Vec<String>, SqlError> {
    let (mut gaps, own) = (Vec::new(), |name: &str| {
        steps.iter().find(|it| it.name == name)
    });
    let replaced = replaced_inputs(cluster).await?;
    for step in steps
        .iter()
        .filter(|it| it.starts_over() && !it.keeps_state())
    {
        gaps.extend(losses(cluster, step, (steps, all), &replaced).await?);
    }
    for step in steps.iter().filter(|it| it.query.is_some()) {
        let name = &step.name;
        for input in &step.new.reads {
            let definition = own(input).map(|it| &it.new).or(all.get(input));
            let source = definition.filter(|it| !it.is_job());
            if let Some(rows) = source.and_then(|it| it.schema.as_ref())
                && cluster.find_topic(&rows.topic).await?.is_none()
            {
                let topic = &rows.topic;
                gaps.push(format!(
                    "build {name} without any rows of {input}, because topic {topic} doesn't exist"
                ));
            }
        }
        let others = step.new.reads.iter().filter(|it| own(it).is_none());
        let paused = |it: &&String| all.get(it).is_some_and(|it| it.is_paused);
        for job in all.origins(others.cloned()).iter().filter(paused) {
            gaps.push(format!(
                "build {name} from rows that may be old or missing, because {job} is paused"
            ));
        }
    }
    Ok(gaps)
}

/// The jobs of a replacement that has ended. `first` has the new number of its root and its names, if the session has seen it.
fn switched(
    root: &str,
    all: &Catalog,
    first: Option<(u64, Vec<String>)>,
) -> Result<Vec<String>, SqlError> {
    let (number, mut names) = first.unwrap_or_default();
    if all.get(root).is_none_or(|it| it.number < number) {
        return Err(SqlError::new(format!(
            "somebody has cancelled the replacement of {root}"
        )));
    }
    names.retain(|name| all.get(name).is_some_and(Definition::is_job));
    Ok(names)
}
