//! `SELECT`: finds a catalog and topics that belong together, and says why rows may be old or missing.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use datafusion::sql::sqlparser::ast;
use mainstem_access::{AuditAction, Operation};
use mainstem_client::when;
use mainstem_dialect::meaning::Conventions;
use mainstem_dialect::meaning::syntax_warnings;
use mainstem_dialect::zone::session_zone;
use mainstem_exec::changes;
use mainstem_exec::result::Rows;
use mainstem_exec::snapshot::QuerySnapshot;
use mainstem_jobs::redrive::{DeadLetterOwner, waiting};
use mainstem_rows::schema::TopicSchema;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::planner_error::explain;
use mainstem_syntax::statement::{Emit, ObjectKind};

use super::undeclared::Resolved;
use super::undeclared_hints::{left_out, with_way_to_text};
use super::write::MARKERS;
use super::{GLANCE, Session, lakes, named_in, retention};
use crate::catalog::definitions::next::{Next, Phase};
use crate::catalog::definitions::{Catalog, Definition};
use crate::catalog::permission::{allows_topic, is_admin, require_topic};
use crate::jobs::report::{JobReport, JobState};
use crate::jobs::traces;
use crate::limits::{QUIET_SWITCH, SWITCH_WAIT_MAX};
use crate::query;

const HIDDEN_PROBLEM: &str = "the rows may be old or incomplete, because a job that computes them is behind, is paused or has a problem; its owner or an admin sees the cause";

impl Session {
    /// Warnings about those of these names that are tables, and whose topics forget rows.
    pub(super) async fn lost_rows(
        &mut self,
        catalog: &Catalog,
        names: &[&str],
    ) -> Result<Vec<String>, SqlError> {
        let (topics, mut warnings) = (catalog.topics(), Vec::new());
        for (name, rows) in names.iter().filter_map(|name| topics.get_key_value(*name)) {
            let registry = self.registry();
            let sources = (&self.connected().await?.cluster, &registry);
            let is_declared = catalog
                .get(name)
                .is_some_and(|it| it.kind() == ObjectKind::Table);
            warnings.extend(retention::has_lost(sources, name, rows, is_declared).await?);
        }
        Ok(warnings)
    }

    /// Those of a new view or job.
    pub(super) fn conventions(&self) -> Conventions {
        Conventions::new(session_zone(self.time_zone.as_deref()).ok().flatten())
    }

    pub(super) async fn query(&mut self, query: Box<ast::Query>) -> Result<Rows, SqlError> {
        let began = Instant::now();
        loop {
            if let Some(rows) = self.try_query(query.clone()).await? {
                return Ok(rows);
            }
            if began.elapsed() > SWITCH_WAIT_MAX {
                let error = SqlError::new(
                    "a view that the query reads is still getting the rows of its new version",
                );
                return Err(error.hint("see how it is doing: SHOW JOBS"));
            }
            tokio::time::sleep((began.elapsed() / 10).clamp(GLANCE, 25 * GLANCE)).await;
        }
    }

    /// `None` if a view has been replaced meanwhile, or is just between its versions.
    async fn try_query(&mut self, query: Box<ast::Query>) -> Result<Option<Rows>, SqlError> {
        let catalog = self.catalog().await?;
        let Resolved {
            query,
            catalog,
            mut warnings,
            typed_topics,
        } = self.resolve(query, catalog).await?;
        let read = named_in(&query, &catalog);
        read.iter().try_for_each(|it| catalog.check_readable(it))?;
        warnings.extend(self.begin_reading(&catalog, &read).await?);
        warnings.extend(self.unseen_writes(&catalog, &read));
        let snapshot = Box::pin(self.choose_ends(&query, &catalog, &read)).await?;
        let (Some(mut snapshot), Some(ids)) = (snapshot, self.pin(&catalog, &read).await?) else {
            return Ok(None);
        };
        let has_snapshot =
            snapshot.warning.is_none() && ids.keys().all(|it| snapshot.has_point(it));
        warnings.extend(snapshot.warning.take());
        warnings.extend(self.source_warnings((&catalog, &read), &snapshot).await?);
        warnings.extend(self.column_warnings(&catalog, &read, Some(&query)).await?);
        warnings.extend(syntax_warnings(&query));
        // However the query spells a name, the planner finds only what the user may read.
        let all = catalog.topics();
        let topics = self.readable_of(read.iter().filter_map(|it| all.get_key_value(*it)));
        let lakes = lakes::open((&catalog, &read), &query, &self.rights, &self.readable).await?;
        let user = (&self.options, &self.rights);
        let (lease, zone) = (self.lease.clone(), session_zone(self.time_zone.as_deref())?);
        let rows = match Emit::of(&query) {
            Some(_) => {
                let readable = self.readable_of(all.iter());
                let plan = |tap| {
                    crate::plan::tapped_view(&query, &readable, (tap, Conventions::new(zone)))
                };
                changes::start(&plan, Emit::limit(&query), user, lease)
            }
            None => {
                let typed = typed_topics.clone();
                let notes = query::Notes {
                    ids,
                    snapshot,
                    uncommitted: self.uncommitted(),
                    connection: self.queries.clone(),
                    hint: Box::new(move |error| with_way_to_text(error, &typed)),
                    has_raw_keys: false,
                };
                let how = (lease, self.has_caches, zone);
                query::start(query, &topics, lakes, user, how, notes).await
            }
        };
        let mut rows = rows.map_err(|error| {
            let readable = self.readable_of(all.iter());
            let names = Vec::from_iter(readable.keys().map(String::as_str));
            with_way_to_text(explain(&error, &names), &typed_topics)
        })?;
        warnings.append(&mut rows.warnings);
        Ok(Some(Rows {
            warnings,
            has_snapshot,
            ..rows
        }))
    }

    /// See [`Self::snapshot`].
    async fn choose_ends(
        &mut self,
        query: &ast::Query,
        catalog: &Catalog,
        names: &[&str],
    ) -> Result<Option<QuerySnapshot>, SqlError> {
        if Emit::of(query).is_some() {
            return Ok(Some(QuerySnapshot::default()));
        }
        if !query.locks.is_empty() && self.transaction.is_some() {
            self.lock_rows(catalog, names).await?;
        }
        // The search can wait for a view for long, and commits shouldn't wait with it.
        let has_view = (names.iter()).any(|it| catalog.get(it).is_some_and(Definition::is_job));
        let topics = names.iter().filter_map(|it| catalog.topic_of(it));
        let _markers = MARKERS.shared(topics.filter(|_| !has_view).collect()).await;
        self.snapshot(catalog, names).await
    }

    /// Those that the user may read.
    fn readable_of<'a>(
        &self,
        topics: impl Iterator<Item = (&'a String, &'a TopicSchema)>,
    ) -> BTreeMap<String, TopicSchema> {
        let allowed = topics.filter(|it| allows_topic(&self.rights, Operation::Read, &it.1.topic));
        allowed
            .map(|(name, rows)| (name.clone(), rows.clone()))
            .collect()
    }

    /// The ids of the topics of these names, if a view may write them. `None` unless `catalog` describes those topics, and they have their rows.
    pub(super) async fn pin(
        &mut self,
        catalog: &Catalog,
        names: &[&str],
    ) -> Result<Option<BTreeMap<String, String>>, SqlError> {
        let (sees_all, mut ids) = (is_admin(&self.rights), BTreeMap::new());
        let is_of_view = |topic: &&str| !sees_all || catalog.over(topic).any(|(_, it)| it.is_job());
        let topics = Vec::from_iter(
            names
                .iter()
                .filter_map(|it| catalog.topic_of(it))
                .filter(is_of_view),
        );
        if topics.is_empty() {
            return Ok(Some(ids));
        }
        let connected = self.connected().await?;
        for topic in &topics {
            let found = connected.cluster.find_topic(topic).await?;
            ids.extend(found.map(|it| (it.name, it.id)));
        }
        // A switch stores its phase before it touches a topic.
        let now = connected.definitions.catalog().await?;
        let is_same = |name: &&str| {
            let declared = catalog.get(name).filter(|it| !it.is_inferred());
            declared.is_none_or(|old| now.get(name).is_some_and(|new| new.number == old.number))
        };
        let mut nexts = topics
            .iter()
            .flat_map(|it| now.over(it))
            .filter_map(|(_, it)| it.next.as_ref());
        // A switch hands its views over one by one.
        let is_torn =
            |it: &Next| it.hides_rows() || (names.len() > 1 && it.phase == Phase::Switching);
        Ok((names.iter().all(is_same) && !nexts.any(|it| is_torn(it))).then_some(ids))
    }

    /// Checks and audits the right to read these names. Returns why their rows may be old or incomplete.
    pub(super) async fn begin_reading(
        &mut self,
        catalog: &Catalog,
        names: &[&str],
    ) -> Result<Vec<String>, SqlError> {
        for topic in names.iter().filter_map(|name| catalog.topic_of(name)) {
            require_topic(&self.rights, Operation::Read, topic)?;
            let topic = topic.to_owned();
            self.rights.audit(AuditAction::Viewed { topic });
        }
        let mut warnings = self.lost_rows(catalog, names).await?;
        let jobs = catalog.origins(names.iter().copied().map(str::to_owned));
        if self.waits {
            self.wait_for(&jobs).await?;
        }
        warnings.extend(self.stale(catalog, &jobs).await?);
        if !is_admin(&self.rights) && Box::pin(self.has_hidden_problem(catalog, &jobs)).await? {
            warnings.push(HIDDEN_PROBLEM.to_owned());
        }
        for name in &jobs {
            warnings.extend(
                retention::shortfall(&self.connected().await?.cluster, name, catalog).await?,
            );
        }
        Ok(warnings)
    }

    /// True if there is such a warning about a job that computes these names, and that the user may not see.
    async fn has_hidden_problem(
        &mut self,
        shown: &Catalog,
        names: &BTreeSet<String>,
    ) -> Result<bool, SqlError> {
        let all = self.connected().await?.definitions.catalog().await?;
        let mut hidden = all.origins(names.iter().cloned());
        hidden.retain(|it| !names.contains(it) || !shown.get(it).is_some_and(Definition::is_job));
        Ok(!self.stale(&all, &hidden).await?.is_empty())
    }

    /// Warnings about jobs that don't work, so their results are old, and about those that lack rows or doubt their input.
    async fn stale(
        &mut self,
        catalog: &Catalog,
        names: &BTreeSet<String>,
    ) -> Result<Vec<String>, SqlError> {
        let is_job = |name: &&String| catalog.get(name).is_some_and(Definition::is_job);
        if !names.iter().any(|name| is_job(&name)) {
            return Ok(Vec::new());
        }
        let (reports, cluster) = (
            self.reports_of(names).await?,
            self.connected().await?.cluster.clone(),
        );
        let (mut gaps, mut filling) = (BTreeMap::new(), BTreeMap::new());
        for (name, job) in names
            .iter()
            .filter_map(|name| Some((name, catalog.get(name)?)))
        {
            let report = reports.get(name).filter(|it| it.run == job.run());
            if !self.waits && job.is_job() && job.hold().is_none() && is_filling(job, report) {
                let inputs = Vec::from_iter(job.reads.iter().filter_map(|it| catalog.topic_of(it)));
                if traces::lag(&cluster, name, &traces::ends(&cluster, &inputs).await?).await? > 0 {
                    filling.insert(name, format!("{name} hasn't caught up with its inputs yet, so it may lack rows; mainstem sql --wait waits for it"));
                }
            }
            let has_letters = reports
                .get(name)
                .is_some_and(|it| it.dead_letters.values().any(|count| *count > 0));
            // If the count can't be had, the letters may still wait.
            if has_letters
                && !matches!(
                    waiting(&cluster, DeadLetterOwner::Job(name), &job.dead_letters).await,
                    Ok(0)
                )
            {
                let topic = &job.dead_letters;
                let general = format!(
                    "{name} may be missing rows, because records failed and are in the DLQ topic {topic}; fix the cause, then: mainstem redrive {name}"
                );
                gaps.insert(
                    name,
                    left_out(name, catalog, &reports[name]).unwrap_or(general),
                );
            }
        }
        let warning = |name: &String| {
            let job = catalog.get(name)?;
            let old = stillness(name, job, reports.get(name));
            let report = reports.get(name).filter(|it| it.run == job.run());
            let doubts = report
                .into_iter()
                .flat_map(|it| [it.loss().map(ToString::to_string), it.doubt()]);
            let all = filling
                .get(name)
                .into_iter()
                .chain(gaps.get(name))
                .cloned()
                .chain(doubts.flatten());
            old.or_else(|| all.reduce(|all, next| format!("{all}; {next}")))
        };
        Ok(names.iter().filter(is_job).filter_map(warning).collect())
    }
}

/// True if a job may not have processed the records that were there at its start. After a switch, those are only the ones of the last moment.
fn is_filling(job: &Definition, report: Option<&JobReport>) -> bool {
    let completed_at_ms = job.view().and_then(|it| it.completed_at_ms);
    completed_at_ms.is_none_or(is_long_ago)
        && report.is_none_or(|it| it.is_filling || it.state == JobState::Starting)
}

fn is_long_ago(time_ms: i64) -> bool {
    u128::from(when::now_ms().abs_diff(time_ms)) > QUIET_SWITCH.as_millis()
}

/// Why a job stands still.
fn stillness(name: &str, job: &Definition, report: Option<&JobReport>) -> Option<String> {
    match (job.hold(), &job.next) {
        (Some(cause), None) => return Some(format!("{name} may lack rows, because {cause}")),
        (Some(cause), Some(next)) => {
            let is_slow = is_long_ago(next.since_ms);
            return is_slow.then(|| format!("the rows of {name} may be old, because {cause}"));
        }
        (None, _) => {}
    }
    // The pause of a switch that has just ended is in the report of the old version.
    let report = report.filter(|it| it.run.0 == job.number)?;
    match (report.state, report.failure()) {
        (_, Some(cause)) => Some(format!("{name} has failed, so its rows are old: {cause}")),
        (JobState::Paused, _) if job.is_paused => {
            Some(format!("{name} is paused, so its rows may be old"))
        }
        (JobState::Retrying, _) => Some(format!("{name} is retrying, so its rows may be old")),
        _ => None,
    }
}
