//! `CREATE`: checks a definition, stores it, and waits until its job runs.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use std::time::{Duration, Instant};

use datafusion::sql::sqlparser::ast;
use mainstem_access::Rights;
use mainstem_client::{ClientError, Cluster, OffsetSpec};
use mainstem_jobs::team::WORKERS;
use mainstem_jobs::{Body, grow_topic};
use mainstem_plugin::Guarantee;
use mainstem_protocol::ErrorCode;
use mainstem_registry::Registry;
use mainstem_security::Site;

use super::undeclared::{Inferred, Inputs};
use super::{GLANCE, Outcome, Session, check_inputs, places, retention};
use crate::abilities::{check_name, is_lacking};
use crate::define::{Draft, Query, check_dead_letters, free_insert_name};
use crate::definitions::{Catalog, Change, Definition, Definitions};
use crate::disorder::Disorder;
use crate::error::SqlError;
use crate::meaning::cautions;
use crate::permission::{
    Refusal, check_drop, check_new, check_rows, is_admin, require_admin, visible,
};
use crate::registry::derive;
use crate::report::{JobState, Report};
use crate::schema::TopicSchema;
use crate::secret::hide_passwords;
use crate::statement::{Kind, Name, Options, WatermarkClause, kind_of, same_text};
use crate::topics::{self, create_topic};

/// How long a worker may take to start a new job. After that, the session starts a worker.
const START: Duration = Duration::from_secs(3);
/// How long to wait for a worker at all. The cluster notices after a few seconds that one has died.
const START_MAX: Duration = Duration::from_secs(20);

const REPEATED_ROWS: &str = "a row can arrive twice here, after a crash or if you create the sink again; its copies have the same _partition and _offset";
const STORED_PASSWORD: &str = "everybody who can read the cluster can read this password; ${env:MAINSTEM_DB_PASSWORD} in its place keeps it on the worker";

impl Session {
    /// Creating something again with the same definition changes nothing, so a script can run twice.
    pub(super) async fn create_topic_schema(
        &mut self,
        name: &Name,
        schema: TopicSchema,
        statement: String,
    ) -> Result<Outcome, SqlError> {
        let kind = kind_of(&schema);
        let same = |old: &Definition| old.kind == kind && old.schema.as_ref() == Some(&schema);
        let cluster = self.connected().await?.cluster.clone();
        let new = |draft: Draft<'_>| Ok((draft.topic(schema.clone()), None));
        let created = self
            .create(name, (&statement, Inputs::None), same, new)
            .await?;
        if !created {
            self.adopt(name).await?;
        }
        let topic = &schema.topic;
        let exists = cluster.find_topic(topic).await?.is_some();
        let note = if exists {
            ""
        } else {
            ", which doesn't exist yet"
        };
        let registry = self.registry();
        let loss = retention::will_lose((&cluster, &registry), &name.text, &schema, exists);
        self.warnings.extend(loss.await?);
        let done = Outcome::Done(match created {
            true => format!("created {} over topic {topic}{note}", name.text),
            false => format!("{} is unchanged", name.text),
        });
        self.warn_of_disorder(name, done).await
    }

    /// An inferred source stays once somebody has declared it.
    async fn adopt(&mut self, name: &Name) -> Result<(), SqlError> {
        let rights = self.rights.clone();
        let decide = async |all: &Catalog| -> Result<Vec<Change>, SqlError> {
            let Some(old) = all.get(&name.text).filter(|old| old.is_inferred) else {
                return Ok(Vec::new());
            };
            check_drop(&rights, &name.text, old)?;
            Ok(vec![(
                name.text.clone(),
                Some(Definition {
                    is_inferred: false,
                    ..old.clone()
                }),
            )])
        };
        let definitions = &mut self.connected().await?.definitions;
        match decide(&definitions.catalog().await?).await {
            Ok(changes) if !changes.is_empty() => definitions.change(decide).await,
            _ => Ok(()),
        }
    }

    pub(super) async fn create_plain_view(
        &mut self,
        name: &Name,
        query: Box<ast::Query>,
        statement: String,
    ) -> Result<Outcome, SqlError> {
        let same = |old: &Definition| same_text(&old.statement, &statement);
        let new = |draft: Draft<'_>| {
            check_inputs(&query, draft.catalog)?;
            Ok((draft.plain_view(query.clone())?, None))
        };
        let created = self.create(name, (&statement, Inputs::Query(&query)), same, new);
        Ok(Outcome::Done(match created.await? {
            true => format!("created {}", name.text),
            false => format!("{} is unchanged", name.text),
        }))
    }

    /// Takes the columns from the registry. They stay as they are if the statement runs again after the schema has changed.
    pub(super) async fn create_from_registry(
        &mut self,
        name: &Name,
        (schema, key, is_typed): (TopicSchema, Option<Vec<String>>, bool),
        watermark: Option<WatermarkClause>,
        statement: String,
    ) -> Result<Outcome, SqlError> {
        check_rows(&self.rights, &schema.topic)?;
        let catalog = self.catalog().await?;
        let old = catalog
            .get(&name.text)
            .filter(|old| same_text(&old.statement, &statement));
        let schema = match old.and_then(|old| old.schema.clone()) {
            Some(schema) => schema,
            None => {
                let derived = derive(&self.registry(), schema, key, watermark, is_typed).await;
                derived.map_err(|error| error.at(name.place))?
            }
        };
        self.create_topic_schema(name, schema, statement).await
    }

    pub(super) fn registry(&self) -> Registry {
        Registry::new(self.options.clone()).with_rights(&self.rights)
    }

    fn draft<'a>(&'a self, statement: &'a str, catalog: &'a Catalog) -> Draft<'a> {
        Draft {
            statement,
            directory: &self.directory,
            catalog,
        }
    }

    pub(super) async fn create_view(
        &mut self,
        name: &Name,
        (query, options): (Box<ast::Query>, Options),
        statement: String,
    ) -> Result<Outcome, SqlError> {
        let same = |old: &Definition| same_text(&old.statement, &statement);
        let new = |draft: Draft<'_>| {
            check_inputs(&query, draft.catalog)?;
            let (definition, query) = draft.view(name, query.clone(), options.clone())?;
            Ok((definition, Some(query)))
        };
        let created = self
            .create(name, (&statement, Inputs::Query(&query)), same, new)
            .await?;
        self.started(name, created).await
    }

    /// Starts a job that writes to a source or table. It is called `insert_into_` and the target's name; the next one gets a number.
    pub(super) async fn insert(
        &mut self,
        into: &Name,
        (query, options): (Box<ast::Query>, Options),
        statement: String,
    ) -> Result<Outcome, SqlError> {
        let all = self.connected().await?.definitions.catalog().await?;
        let shown = visible(&self.rights, all.clone());
        let same = |old: &Definition| same_text(&old.statement, &statement);
        let mut name = self.draft(&statement, &shown).name_of_insert(into);
        if shown.get(&name.text).is_none() {
            name.text = free_insert_name(&into.text, |name| all.get(name).is_some());
        }
        let new = |draft: Draft<'_>| {
            check_inputs(&query, draft.catalog)?;
            let (definition, query) =
                draft.insert(&name.text, into, query.clone(), options.clone())?;
            Ok((definition, Some(query)))
        };
        let created = self
            .create(&name, (&statement, Inputs::Query(&query)), same, new)
            .await?;
        let started = self.started(&name, created).await?;
        self.warn_of_disorder(&name, started).await
    }

    /// Stores a definition unless the same one exists. Returns false if it does.
    async fn create(
        &mut self,
        name: &Name,
        (statement, inputs): (&str, Inputs<'_>),
        same: impl Fn(&Definition) -> bool,
        new: impl Fn(Draft<'_>) -> Result<(Definition, Option<Query>), SqlError>,
    ) -> Result<bool, SqlError> {
        let cluster = self.connected().await?.cluster.clone();
        let mut definitions = Definitions::new(cluster.clone());
        let all = definitions.catalog().await?;
        let shown = visible(&self.rights, all.clone());
        if exists(name, &same, (&all, &shown))? {
            return Ok(false);
        }
        if let Inputs::Query(query) = inputs {
            self.warnings.extend(cautions(query));
        }
        let inferred = self.infer(inputs, &shown).await?;
        if inferred
            .sources
            .iter()
            .any(|(source, _)| *source == name.text)
        {
            let error = SqlError::new(format!(
                "{} is the name of the topic that it reads",
                name.text
            ));
            return Err(error.hint("choose another name").at(name.place));
        }
        let shown = inferred.added_to(shown);
        // Errors of the planner name tables and columns, so it first sees only what the user may.
        if self.rights.caller().is_some() {
            let (definition, _) = new(self.draft(statement, &shown))?;
            let mut all = all;
            new_sources(&self.rights, &inferred, &mut all)?;
            check_new(&self.rights, (&name.text, &definition), &all)?;
        }
        let decide = async |all: &Catalog| -> Result<Vec<Change>, SqlError> {
            if exists(name, &same, (all, &visible(&self.rights, all.clone())))? {
                return Ok(Vec::new());
            }
            let all = &mut all.clone();
            let mut changes = new_sources(&self.rights, &inferred, all)?;
            let (mut definition, query) = new(self.draft(statement, all))?;
            definition.number = all.next_number();
            definition.owner = self.rights.caller().map(ToString::to_string);
            check_new(&self.rights, (&name.text, &definition), all)?;
            check_dead_letters(&definition, all).map_err(|error| error.at(name.place))?;
            if let Some(query) = query {
                self.prepare(&cluster, query).await?;
            }
            changes.push((name.text.clone(), Some(definition)));
            Ok(changes)
        };
        definitions.change(decide).await?;
        for (name, source) in &inferred.sources {
            self.audit("sql.create", name, None, Some(&source.statement));
        }
        self.warnings.extend(inferred.warnings);
        self.audit("sql.create", &name.text, None, Some(statement));
        Ok(true)
    }

    /// Checks the result of a query, and creates its schemas and its topic.
    async fn prepare(&self, cluster: &Cluster, query: Query) -> Result<(), SqlError> {
        let Query { view, body, result } = &query;
        let job = view.job(body);
        let has_state = cluster.find_topic(&job.state_topic()).await?.is_some();
        // The new job would go on with the rows in that state, whoever may read them.
        if !is_admin(&self.rights) && has_state {
            return Err(Refusal::Taken {
                name: view.name.clone(),
            }
            .into());
        }
        if view.into.is_none() && !has_state {
            check_empty(cluster, &result.topic).await?;
        }
        self.create_result(cluster, query).await
    }

    pub(super) async fn create_result(
        &self,
        cluster: &Cluster,
        query: Query,
    ) -> Result<(), SqlError> {
        let Query { view, body, result } = query;
        let same = body.same_partitions();
        view.register(body, self.registry()).await?;
        let user = Cluster::connect(self.options.with_rights(&self.rights)).await?;
        create_output(&user, &result).await?;
        // The job does this too, but a reader that starts before it must wait for all partitions.
        if let Some(same) = same {
            let partitions = match topics::find(cluster, &same.input).await {
                Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => 1,
                found => found?.partitions.len(),
            };
            grow_topic(
                cluster,
                &topics::find(cluster, &same.output).await?,
                partitions,
            )
            .await?;
        }
        Ok(())
    }

    /// Adds a warning if this source or job is part of a [`Disorder`].
    async fn warn_of_disorder(
        &mut self,
        name: &Name,
        mut outcome: Outcome,
    ) -> Result<Outcome, SqlError> {
        let catalog = self.catalog().await?;
        // Most catalogs have no candidate, and need no request.
        if Disorder::find(&catalog, |_| usize::MAX).is_empty() {
            return Ok(outcome);
        }
        let topics = self.connected().await?.cluster.topics().await?;
        let partitions = |name: &str| {
            let found = topics.iter().find(|topic| topic.name == name);
            found.map_or(1, |topic| topic.partitions.len())
        };
        let mut found = Disorder::find(&catalog, partitions).into_iter();
        let own =
            found.find(|found| found.source == name.text || found.writers.contains(&name.text));
        if let (Outcome::Done(text), Some(own)) = (&mut outcome, own) {
            *text = format!("{text}\nwarning: {}; {}", own.cause(), Disorder::REMEDY);
        }
        Ok(outcome)
    }

    pub(super) async fn create_sink(
        &mut self,
        name: &Name,
        (from, options): (Name, Options),
        statement: String,
    ) -> Result<Outcome, SqlError> {
        require_admin(&self.rights, Refusal::Sink)?;
        let directory = self.directory.display().to_string();
        let same =
            |old: &Definition| same_text(&old.statement, &statement) && old.directory == directory;
        let catalog = self.catalog().await?;
        let topic = catalog.topic_of(&from.text).unwrap_or(&from.text);
        let topics = self.connected().await?.cluster.topics().await?;
        let found = topics
            .into_iter()
            .find(|found| found.name == topic && self.may_refill);
        let refills_from = found.map(|topic| topic.id);
        let is_lone = self.connected().await?.cluster.is_lone();
        let may_repeat = AtomicBool::new(false);
        let new = |draft: Draft<'_>| {
            let (mut definition, sink) = draft.sink(name, &from, options.clone())?;
            may_repeat.store(sink.guarantee() == Guarantee::AtLeastOnce, Relaxed);
            definition.refills_from.clone_from(&refills_from);
            let near = |file| Site::id_above(file).or((!is_lone).then(String::new));
            definition.near = definition.file.as_deref().and_then(near);
            Ok((definition, None))
        };
        let created = self
            .create(name, (&statement, Inputs::Name(&from)), same, new)
            .await?;
        let started = self.started(name, created).await?;
        let notes = [
            (hide_passwords(&statement) != statement).then_some(STORED_PASSWORD),
            may_repeat.into_inner().then_some(REPEATED_ROWS),
        ];
        let notes = notes.into_iter().flatten();
        Ok(match started {
            Outcome::Done(line) => Outcome::Done(notes.fold(line, |all, note| all + "\n" + note)),
            started => started,
        })
    }

    /// Waits until a worker runs a job. If that fails at once, a new job is removed again, so that its statement can be corrected.
    pub(super) async fn started(&mut self, name: &Name, is_new: bool) -> Result<Outcome, SqlError> {
        self.jobs.insert(name.text.clone());
        if !self.awaits_start {
            return Ok(Outcome::Done(format!("{} is defined", name.text)));
        }
        if is_new {
            let catalog = self.catalog().await?;
            let reads = catalog
                .get(&name.text)
                .into_iter()
                .flat_map(|job| &job.reads)
                .map(String::as_str)
                .collect::<Vec<_>>();
            let lost = self.lost_rows(&catalog, &reads).await?;
            self.warnings.extend(lost);
        }
        let report = self.first_report(&name.text).await?;
        if let Some(cause) = report.failure() {
            let error = SqlError::new(format!("{} has failed: {cause}", name.text)).at(name.place);
            if is_new {
                self.jobs.remove(&name.text);
                self.remove(name).await?;
            }
            return Err(error);
        }
        if let Some(topic) = self.missing_input(&name.text).await? {
            let line = format!(
                "{} waits for topic {topic}, which doesn't exist yet",
                name.text
            );
            return Ok(Outcome::Done(line));
        }
        let done = if is_new {
            "runs on"
        } else {
            "is unchanged, on"
        };
        let mut line = format!("{} {done} {}", name.text, report.worker);
        if let Some(problem) = &report.problem {
            line += &format!(", but has a problem: {problem}");
        }
        Ok(Outcome::Done(line))
    }

    /// Waits for a report about the current run of a job. Starts a worker if the cluster has none, or if none may use the job's file.
    pub(super) async fn first_report(&mut self, name: &str) -> Result<Report, SqlError> {
        let began = Instant::now();
        loop {
            let catalog = self.catalog().await?;
            let run = catalog.get(name).map(Definition::run);
            let file = catalog.get(name).and_then(|found| found.file.clone());
            let found = self.reports().await?.remove(name);
            let cluster = self.connected().await?.cluster.clone();
            let group = cluster.describe_group(WORKERS).await?;
            let workers = group.map(|group| group.members).unwrap_or_default();
            // The last report of a dead worker stays.
            let is_current = |report: &Report| {
                let mut workers = workers.iter();
                Some(report.run) == run
                    && workers.any(|worker| worker.client_id == report.worker_id)
            };
            let is_settled = |report: &Report| {
                report.state != JobState::Starting
                    || report.problem.is_some()
                    || began.elapsed() > START
            };
            match found.filter(is_current) {
                Some(report) if is_settled(&report) => return Ok(report),
                Some(_) => {
                    tokio::time::sleep(GLANCE).await;
                    continue;
                }
                None => {}
            }
            if began.elapsed() > START && is_lacking(&workers, file.as_deref()) {
                let own = file.map_or(Ok(()), |file| check_name(&self.files(), &file));
                match own {
                    Ok(()) if self.may_work && self.worker.is_none() => {
                        self.worker = Some(self.start_worker()?);
                    }
                    // If the cluster has no worker yet, a suitable one may still start.
                    Err(cause) if self.may_work || !workers.is_empty() => {
                        return Ok(Report {
                            state: JobState::Failed,
                            problem: Some(cause),
                            ..Report::default()
                        });
                    }
                    _ => {}
                }
            }
            if began.elapsed() > START_MAX {
                let message = format!("{name} is created, but no worker has started it yet");
                return Err(SqlError::new(message).hint("see how it is doing: SHOW JOBS"));
            }
            tokio::time::sleep(GLANCE).await;
        }
    }
}

/// Adds the inferred sources that the catalog lacks, and returns the changes that store them.
pub(super) fn new_sources(
    rights: &Rights,
    inferred: &Inferred,
    all: &mut Catalog,
) -> Result<Vec<Change>, SqlError> {
    let mut changes = Vec::new();
    for (name, source) in &inferred.sources {
        if all.get(name).is_none() {
            check_new(rights, (name, source), all)?;
            let owner = rights.caller().map(ToString::to_string);
            all.append(
                name.clone(),
                Definition {
                    owner,
                    ..source.clone()
                },
            );
            changes.push((name.clone(), all.get(name).cloned()));
        } else if all.topic_of(name) != Some(name) {
            return Err(Refusal::Taken { name: name.clone() }.into());
        }
    }
    Ok(changes)
}

/// Whether the same definition exists. Fails if another one has its name.
fn exists(
    name: &Name,
    same: impl Fn(&Definition) -> bool,
    (all, shown): (&Catalog, &Catalog),
) -> Result<bool, SqlError> {
    let readable = shown.check_readable(&name.text);
    readable.map_err(|error| error.at(name.place))?;
    match shown.get(&name.text) {
        Some(old) if same(old) => Ok(true),
        Some(old) => {
            let message = format!("\"{}\" exists with another definition", name.text);
            let mut hint = format!("DROP {} {} first", old.kind, name.text);
            if !matches!(old.kind, Kind::Sink | Kind::Insert) {
                hint += ", or write CREATE OR REPLACE";
            }
            Err(SqlError::new(message).hint(hint).at(name.place))
        }
        None if all.get(&name.text).is_some() => {
            let taken = Refusal::Taken {
                name: name.text.clone(),
            };
            Err(SqlError::from(taken).at(name.place))
        }
        None => Ok(false),
    }
}

/// Creates the topic for a result, because a reader may start before the first row.
pub(super) async fn create_output(
    cluster: &Cluster,
    rows: &TopicSchema,
) -> Result<(), ClientError> {
    let policy = topics::policy(rows);
    create_topic(cluster, &rows.topic, &[("cleanup.policy", policy)]).await
}

/// Fails if a new view would write to a topic that has records already.
pub(super) async fn check_empty(cluster: &Cluster, topic: &str) -> Result<(), SqlError> {
    if !has_records(cluster, topic).await? {
        return Ok(());
    }
    let message = format!("topic {topic} has records already, perhaps of an earlier view");
    let hint = format!(
        "delete it: mainstem topic delete {topic}   ·   or write to another one: WITH (topic = '...')"
    );
    Err(SqlError::new(message).hint(hint))
}

pub(super) async fn has_records(cluster: &Cluster, topic: &str) -> Result<bool, ClientError> {
    let places = places(cluster, topic).await?;
    let start = cluster.offsets(&places, OffsetSpec::Earliest).await?;
    let end = cluster.offsets(&places, OffsetSpec::Latest).await?;
    Ok(start != end)
}
