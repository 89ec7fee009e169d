//! `CREATE`: checks a definition, stores it, and waits until its job runs.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use datafusion::sql::sqlparser::ast;
use mainstem_client::{ClientError, Cluster, OffsetSpec};
use mainstem_jobs::Job;
use mainstem_jobs::workers::WORKERS;
use mainstem_registry::Registry;

use super::{GLANCE, Outcome, Session, places, unknown};
use crate::abilities::is_lacking;
use crate::body::ViewBody;
use crate::definitions::{Catalog, Change, Definition, Definitions};
use crate::error::SqlError;
use crate::registry::derive;
use crate::report::{JobState, Report};
use crate::schema::TopicSchema;
use crate::secret::hide_passwords;
use crate::sink::SinkJob;
use crate::statement::{Kind, Name, Options, same_text};
use crate::topics::{self, create_topic};
use crate::view::View;

/// How long a worker may take to start a new job. After that, the session starts a worker.
const START: Duration = Duration::from_secs(3);
/// How long to wait for a worker at all. The cluster notices after a few seconds that one has died.
const START_MAX: Duration = Duration::from_secs(20);

const STORED_PASSWORD: &str = "everybody who can read the cluster can read this password; ${env:MAINSTEM_DB_PASSWORD} in its place keeps it on the worker";

impl Session {
    /// Creating something again with the same definition changes nothing, so a script can run twice.
    pub(super) async fn create_topic_schema(
        &mut self,
        name: &Name,
        schema: TopicSchema,
        statement: String,
    ) -> Result<Outcome, SqlError> {
        let kind = match schema.is_table() {
            true => Kind::Table,
            false => Kind::Source,
        };
        let same = |old: &Definition| old.kind == kind && old.schema.as_ref() == Some(&schema);
        let cluster = self.connected().await?.cluster.clone();
        let new = async |_: &Catalog| {
            Ok(Definition {
                schema: Some(schema.clone()),
                ..self.definition(kind, statement.clone())
            })
        };
        let created = create(Definitions::new(cluster.clone()), name, same, new).await?;
        let topic = &schema.topic;
        let note = match cluster.find_topic(topic).await? {
            Some(_) => "",
            None => ", which doesn't exist yet",
        };
        Ok(Outcome::Done(match created {
            true => format!("created {} over topic {topic}{note}", name.text),
            false => format!("{} is unchanged", name.text),
        }))
    }

    /// Takes the columns from the registry. They stay as they are if the statement runs again after the schema has changed.
    pub(super) async fn create_from_registry(
        &mut self,
        name: &Name,
        (schema, key): (TopicSchema, Option<Vec<String>>),
        statement: String,
    ) -> Result<Outcome, SqlError> {
        let catalog = self.catalog().await?;
        let old = catalog
            .get(&name.text)
            .filter(|old| same_text(&old.statement, &statement));
        let schema = match old.and_then(|old| old.schema.clone()) {
            Some(schema) => schema,
            None => {
                let derived = derive(&Registry::new(self.options.clone()), schema, key).await;
                derived.map_err(|error| error.at(name.place))?
            }
        };
        self.create_topic_schema(name, schema, statement).await
    }

    /// A definition without rows and inputs. Its number is set when it is stored.
    pub(super) fn definition(&self, kind: Kind, statement: String) -> Definition {
        Definition {
            number: 0,
            kind,
            statement,
            directory: self.directory.display().to_string(),
            schema: None,
            reads: Vec::new(),
            writes: None,
            file: None,
            dead_letters: String::new(),
            is_paused: false,
            restarts: 0,
        }
    }

    pub(super) async fn create_view(
        &mut self,
        name: &Name,
        (query, options): (Box<ast::Query>, Options),
        statement: String,
    ) -> Result<Outcome, SqlError> {
        let cluster = self.connected().await?.cluster.clone();
        let same = |old: &Definition| same_text(&old.statement, &statement);
        let new = async |catalog: &Catalog| {
            let topics = catalog.topics();
            let view = View::new(name, query.clone(), options.clone(), topics.clone())?;
            check_topic(name, &view.topic, &topics)?;
            let (body, result) = view.plan()?;
            let job = view.job(&body);
            for input in job.tables.iter().chain(&job.streams) {
                topics::find(&cluster, input).await?;
            }
            check_own(&cluster, &job, &result.topic).await?;
            let reads = body.reads();
            view.register(body, &self.options).await?;
            create_output(&cluster, &result).await?;
            Ok(Definition {
                schema: Some(result),
                dead_letters: view.dead_letters.clone(),
                reads,
                ..self.definition(Kind::View, statement.clone())
            })
        };
        let definitions = Definitions::new(cluster.clone());
        let created = create(definitions, name, same, new).await?;
        self.started(name, created).await
    }

    /// Starts a job that writes to a source or table. It is called `insert_into_` and the target's name; the next one gets a number.
    pub(super) async fn insert(
        &mut self,
        into: &Name,
        (query, options): (Box<ast::Query>, Options),
        statement: String,
    ) -> Result<Outcome, SqlError> {
        let cluster = self.connected().await?.cluster.clone();
        let catalog = self.catalog().await?;
        let same = |old: &Definition| same_text(&old.statement, &statement);
        let first = format!("insert_into_{}", into.text);
        let names = (2..).map(|number| format!("{first}_{number}"));
        let mut names = std::iter::once(first.clone()).chain(names);
        let running = catalog.jobs().into_iter().find(|(_, job)| same(job));
        let running = running.map(|(name, _)| name.to_owned());
        let name = running.or_else(|| names.find(|name| catalog.get(name).is_none()));
        let name = Name {
            text: name.unwrap_or(first),
            place: into.place,
        };
        let new = async |catalog: &Catalog| {
            let topics = catalog.topics();
            let target = topics.get(&into.text).cloned();
            let target = target.ok_or_else(|| unknown(into, catalog))?;
            let view = View::insert(&name.text, into, query.clone(), options.clone(), topics)?;
            let reads = ViewBody::new(&query, &view.topics, &view.topic)?.0.reads();
            check_target(catalog, into, &reads)?;
            let (body, _) = view.plan()?;
            let job = view.job(&body);
            for input in job.tables.iter().chain(&job.streams) {
                topics::find(&cluster, input).await?;
            }
            view.register(body, &self.options).await?;
            create_output(&cluster, &target).await?;
            Ok(Definition {
                dead_letters: view.dead_letters.clone(),
                reads,
                writes: Some(into.text.clone()),
                ..self.definition(Kind::Insert, statement.clone())
            })
        };
        let definitions = Definitions::new(cluster.clone());
        let created = create(definitions, &name, same, new).await?;
        self.started(&name, created).await
    }

    pub(super) async fn create_sink(
        &mut self,
        name: &Name,
        (from, options): (Name, Options),
        statement: String,
    ) -> Result<Outcome, SqlError> {
        let directory = self.directory.display().to_string();
        let same =
            |old: &Definition| same_text(&old.statement, &statement) && old.directory == directory;
        let new = async |catalog: &Catalog| {
            let source = catalog.topics().remove(&from.text);
            let source = source.ok_or_else(|| unknown(&from, catalog))?;
            let sink = SinkJob::new(name, source, options.clone(), &self.directory)?;
            check_alone(name, &sink, catalog)?;
            Ok(Definition {
                file: sink.file().map(Path::to_owned),
                dead_letters: sink.dead_letters,
                reads: vec![from.text.clone()],
                ..self.definition(Kind::Sink, statement.clone())
            })
        };
        let definitions = Definitions::new(Cluster::connect(self.options.clone()).await?);
        let created = create(definitions, name, same, new).await?;
        let started = self.started(name, created).await?;
        Ok(match started {
            Outcome::Done(line) if hide_passwords(&statement) != statement => {
                Outcome::Done(format!("{line}\n{STORED_PASSWORD}"))
            }
            started => started,
        })
    }

    /// Waits until a worker runs a job. If that fails at once, a new job is removed again, so that its statement can be corrected.
    pub(super) async fn started(&mut self, name: &Name, is_new: bool) -> Result<Outcome, SqlError> {
        self.jobs.insert(name.text.clone());
        let report = self.first_report(&name.text).await?;
        if let Some(cause) = report.failure() {
            let error = SqlError::new(format!("{} has failed: {cause}", name.text)).at(name.place);
            if is_new {
                self.jobs.remove(&name.text);
                self.remove(name).await?;
            }
            return Err(error);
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

    /// Waits for a report about the current run of a job. Starts a worker if the cluster has none, or if none may write the job's file.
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
                let own = file.map_or(Ok(()), |file| self.files().check(&file));
                match own {
                    Ok(()) if self.may_work && self.worker.is_none() => {
                        self.worker = Some(self.start_worker()?);
                    }
                    // Without any worker, one may still come that may write there.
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

/// Stores a definition unless the same one exists. Returns false if it does.
async fn create(
    mut definitions: Definitions,
    name: &Name,
    same: impl Fn(&Definition) -> bool,
    new: impl AsyncFn(&Catalog) -> Result<Definition, SqlError>,
) -> Result<bool, SqlError> {
    if definitions
        .catalog()
        .await?
        .get(&name.text)
        .is_some_and(&same)
    {
        return Ok(false);
    }
    let decide = async |catalog: &Catalog| -> Result<Vec<Change>, SqlError> {
        match catalog.get(&name.text) {
            Some(old) if same(old) => return Ok(Vec::new()),
            Some(old) => {
                let message = format!("\"{}\" exists with another definition", name.text);
                let hint = format!("DROP {} {} first", old.kind, name.text);
                return Err(SqlError::new(message).hint(hint).at(name.place));
            }
            None => {}
        }
        let definition = Definition {
            number: catalog.next_number(),
            ..new(catalog).await?
        };
        check_dead_letters(&definition, catalog).map_err(|error| error.at(name.place))?;
        Ok(vec![(name.text.clone(), Some(definition))])
    };
    definitions.change(decide).await?;
    Ok(true)
}

/// Fails if a query can't write to this source or table.
fn check_target(catalog: &Catalog, into: &Name, reads: &[String]) -> Result<(), SqlError> {
    let Some(target) = catalog.get(&into.text) else {
        return Err(unknown(into, catalog));
    };
    let topics = catalog.topics();
    let topic_of = |name: &str| topics.get(name).map(|schema| &schema.topic);
    let topic = topic_of(&into.text);
    let mut views = catalog.jobs().into_iter();
    let is_written = views.any(|(name, job)| job.kind == Kind::View && topic_of(name) == topic);
    if !matches!(target.kind, Kind::Source | Kind::Table) || is_written {
        let message = format!("a view writes to {}, so nothing else can", into.text);
        return Err(SqlError::new(message).at(into.place));
    }
    let origins = catalog.origins(reads.to_vec());
    if origins.iter().any(|name| topic_of(name) == topic) {
        let message = format!("the query reads {}, so it would never end", into.text);
        return Err(SqlError::new(message).at(into.place));
    }
    Ok(())
}

/// Fails if another sink writes to the same table. Every row would be there twice, or one would undo what the other does.
fn check_alone(name: &Name, sink: &SinkJob, catalog: &Catalog) -> Result<(), SqlError> {
    for (other, definition) in catalog.jobs() {
        if definition.kind != Kind::Sink || other == name.text {
            continue;
        }
        let stored = SinkJob::stored(definition, catalog);
        if stored.is_ok_and(|stored| stored.has_same_table(sink)) {
            let message = format!("the SINK {other} writes to this table already");
            let hint = "choose another one: WITH (table = '...')";
            return Err(SqlError::new(message).hint(hint).at(name.place));
        }
    }
    Ok(())
}

/// Fails if a job's dead letters would flow back into it, or mix with its result.
fn check_dead_letters(job: &Definition, catalog: &Catalog) -> Result<(), SqlError> {
    let topics = catalog.topics();
    let origins = catalog.origins(job.reads.clone());
    let names = origins.iter().chain(&job.writes);
    let mut used = names.filter_map(|name| topics.get(name)).chain(&job.schema);
    if !used.any(|schema| schema.topic == job.dead_letters) {
        return Ok(());
    }
    let topic = &job.dead_letters;
    let message = format!("the job uses topic {topic}, so its dead letters can't go there");
    let hint = "choose another one: WITH (errors.deadletterqueue.topic.name = '...')";
    Err(SqlError::new(message).hint(hint))
}

/// Creates the topic for a result, because a reader may start before the first row. A table's rows must never expire.
async fn create_output(cluster: &Cluster, rows: &TopicSchema) -> Result<(), ClientError> {
    let policy = if rows.is_table() { "compact" } else { "delete" };
    create_topic(cluster, &rows.topic, &[("cleanup.policy", policy)]).await
}

/// Fails if a view would write to the topic of something else.
fn check_topic(
    name: &Name,
    topic: &str,
    topics: &BTreeMap<String, TopicSchema>,
) -> Result<(), SqlError> {
    if topics.values().all(|schema| schema.topic != topic) {
        return Ok(());
    }
    let message = format!("topic {topic} is used by a source or table");
    let hint = "write the view to another topic: WITH (topic = '...')";
    Err(SqlError::new(message).hint(hint).at(name.place))
}

/// Fails if a new view would write to a topic that has records already.
async fn check_own(cluster: &Cluster, job: &Job, topic: &str) -> Result<(), SqlError> {
    let is_known = cluster.find_topic(&job.state_topic()).await?.is_some();
    if is_known || !has_records(cluster, topic).await? {
        return Ok(());
    }
    let message = format!("topic {topic} has records already, perhaps of an earlier view");
    let hint = format!(
        "delete it: mainstem topic delete {topic}; or write to another one: WITH (topic = '...')"
    );
    Err(SqlError::new(message).hint(hint))
}

async fn has_records(cluster: &Cluster, topic: &str) -> Result<bool, ClientError> {
    let places = places(cluster, topic).await?;
    let start = cluster.offsets(&places, OffsetSpec::Earliest).await?;
    let end = cluster.offsets(&places, OffsetSpec::Latest).await?;
    Ok(start != end)
}
