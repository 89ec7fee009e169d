//! A materialized view as a job: its query runs on records as they come, and its result goes to a topic.

mod engine;
mod insert;
mod snapshots;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use datafusion::sql::sqlparser::ast;
use mainstem_access::{Grant, Operation, Permissions, Resource};
use mainstem_client::RecordList;
use mainstem_dialect::meaning::{Conventions, Edition};
use mainstem_dialect::memory;
use mainstem_exec::calls::{ServiceOptions, Services};
use mainstem_exec::grants::view_grants;
use mainstem_exec::view_job::run_view;
use mainstem_jobs::{Body, GroupPlan, Job, JobError, JobHost, JobStatus, Relay, RunningGroupGuard};
use mainstem_problem::{Problem, ProblemKind};
use mainstem_protocol::Str;
use mainstem_registry::Registry;
use mainstem_rows::schema::{Format, TopicSchema};
use mainstem_security::Files;
use mainstem_syntax::error::{ErrorClass, SqlError, TextSpan};
use mainstem_syntax::limits::SPAN_DAYS_MAX;
use mainstem_syntax::statement::{
    FunctionService, Name, WithOptions, locate_calls, relations, span,
};
use mainstem_views::body::ViewBody;
use mainstem_views::decode::SchemaWidening;
use mainstem_views::limits::IDLE_TIME;
use mainstem_views::registry::sql_error;

use crate::limits::COMMIT_GROUP_CHARS;
use crate::plan;
use crate::plan::Rules;

/// The definition of a view.
#[derive(Clone, Debug)]
pub(crate) struct View {
    pub(crate) name: String,
    /// The topic that holds the result.
    pub(crate) topic: String,
    format: Format,
    /// The topic for records and rows that can't be processed.
    pub(crate) dead_letters: String,
    /// How long windows stay open after their end, in microseconds.
    pub(crate) lateness: i64,
    /// How long `DISTINCT ON` stores a key, in microseconds. `None`: forever.
    dedupe_within: Option<i64>,
    /// How long joins and distinct aggregates store the rows of a source, in microseconds.
    pub(crate) ttl: Option<i64>,
    /// When a silent partition becomes idle. `None`: never.
    pub(crate) idle: Option<Duration>,
    /// See [`ViewBody::has_idle_timeout`].
    has_idle_timeout: bool,
    pub(crate) query: Box<ast::Query>,
    /// The functions that services compute. Only an `INSERT` has any.
    pub(crate) services: Vec<FunctionService>,
    /// All sources, tables and views that the query can use.
    pub(crate) topics: Arc<BTreeMap<String, TopicSchema>>,
    /// The source or table that gets the result, if it isn't a topic of the view's own.
    pub(crate) into: Option<(Name, TopicSchema)>,
    pub(crate) edition: Edition,
    pub(crate) conventions: Conventions,
    /// See [`Rules::stores_sources`].
    pub(crate) stores_sources: bool,
    /// Set if it runs on Flink.
    pub(crate) flink: Option<engine::OnFlink>,
    /// The pause between two scheduled comparisons.
    pub(crate) reconcile: Option<Duration>,
    /// The option `retention`, as the topic's `retention.ms`.
    pub(crate) retention: Option<i64>,
    /// The option `commit.group`.
    pub(crate) commit_group: Option<String>,
    pub(crate) surroundings: Surroundings,
}

/// What a running view needs to know of other definitions.
#[derive(Clone, Debug, Default)]
pub(crate) struct Surroundings {
    /// See [`ViewBody::wait_for`].
    pub(crate) upstream: BTreeMap<String, Vec<Relay>>,
    /// The topics of the tables that its rows come from, also through other jobs.
    pub(crate) origins: Vec<String>,
    /// Its inputs whose columns nobody has declared.
    pub(crate) guessed: BTreeSet<String>,
    /// See `QueryDetails::has_raw_keys`.
    pub(crate) has_raw_keys: bool,
    /// See [`ViewBody::created_ms`].
    pub(crate) created_ms: Option<i64>,
    /// For a next version: the topic whose subjects get its schemas, and the topics of the replacement, which no ACL of its owner covers.
    pub(crate) beside: Option<(String, Vec<String>)>,
    /// `None` if it commits alone, under its own id.
    pub(crate) group: Option<GroupPlan>,
}

impl View {
    /// Reads the options of a view over `topics`.
    pub(crate) fn new(
        name: &Name,
        query: Box<ast::Query>,
        mut options: WithOptions,
        topics: Arc<BTreeMap<String, TopicSchema>>,
    ) -> Result<Self, SqlError> {
        let topic = Self::topic(name, &mut options);
        let format = options.choose("format", &[("json", Format::Json), ("avro", Format::AVRO)])?;
        let flink = engine::OnFlink::take(&mut options)?;
        let topics = match flink {
            Some(_) => Arc::new(engine::portable(&query, &topics)?),
            None => topics,
        };
        let retention =
            options
                .take("retention")
                .map(|(text, place)| match &*text.to_lowercase() {
                    "forever" => Ok(-1),
                    _ => span(&text, place).map(|micros| micros / 1000),
                });
        let (retention, commit_group) = (retention.transpose()?, commit_group(&mut options)?);
        let view = Self::writing_to(
            (topic, format.unwrap_or(Format::Json)),
            &name.text,
            query,
            options,
            topics,
        )?;
        Ok(Self {
            flink,
            retention,
            commit_group,
            ..view
        })
    }

    /// Reads the options that views and `INSERT INTO` share.
    fn writing_to(
        (topic, format): (String, Format),
        name: &str,
        query: Box<ast::Query>,
        mut options: WithOptions,
        topics: Arc<BTreeMap<String, TopicSchema>>,
    ) -> Result<Self, SqlError> {
        let dead_letters = options.dead_letters(name);
        let lateness = options.span("lateness")?.unwrap_or(0);
        let dedupe_within = options.span("dedupe.within")?;
        let ttl = state_ttl(&mut options)?;
        let timeout = options.take("idle.timeout");
        let has_idle_timeout = timeout.is_some();
        let idle = timeout.map_or(Ok(Some(IDLE_TIME)), idle_time)?;
        let reconcile = mainstem_exec::view_ends::interval(&mut options)?;
        options.finish()?;
        Ok(Self {
            name: name.to_owned(),
            topic,
            format,
            dead_letters,
            lateness,
            dedupe_within,
            ttl,
            idle,
            has_idle_timeout,
            query,
            services: Vec::new(),
            topics,
            into: None,
            flink: None,
            reconcile,
            retention: None,
            commit_group: None,
            surroundings: Surroundings::default(),
            edition: Edition::Correcting,
            conventions: Conventions::new(None),
            stores_sources: false,
        })
    }

    /// Takes the option for the topic of the result.
    pub(crate) fn topic(name: &Name, options: &mut WithOptions) -> String {
        options
            .take("topic")
            .map_or_else(|| name.text.clone(), |(topic, _)| topic)
    }

    /// A query that writes to a source or table. `name` is that of the job.
    pub(crate) fn insert(
        name: &str,
        into: &Name,
        (mut query, services): (Box<ast::Query>, Vec<FunctionService>),
        options: WithOptions,
        topics: Arc<BTreeMap<String, TopicSchema>>,
    ) -> Result<Self, SqlError> {
        let target = topics.get(&into.text).map(TopicSchema::stored);
        let missing = || {
            SqlError::new(format!("there is no source or table \"{}\"", into.text))
                .of(ErrorClass::NoTable)
        };
        let target = target.ok_or_else(|| missing().at(into.place))?;
        if !services.is_empty() {
            locate_calls(&mut query, &|name| {
                topics.get(name).is_some_and(|it| !it.is_table())
            })?;
        }
        let query = insert::aligned(query, &target, &topics, &services)?;
        let view = Self::writing_to(
            (target.topic.clone(), target.format),
            name,
            query,
            options,
            topics,
        )?;
        Ok(Self {
            into: Some((into.clone(), target)),
            services,
            ..view
        })
    }

    /// Takes the conventions of its statement. Flink has its own digits and texts, and computes in UTC.
    pub(crate) fn adopt(&mut self, conventions: &Conventions) -> Result<(), SqlError> {
        self.conventions = match (&self.flink, &conventions.time_zone) {
            (None, _) => conventions.clone(),
            (Some(_), None) => Conventions::default(),
            (Some(_), Some(zone)) => {
                let message = format!("a view on Flink computes in UTC, and not in {zone}");
                return Err(SqlError::new(message).hint("first: SET TIME ZONE 'UTC'"));
            }
        };
        Ok(())
    }

    pub(crate) fn rules(&self) -> Rules {
        // With a timeout, nothing is left to correct. The others need a result that is no TABLE.
        let is_final = self.has_idle_timeout
            || self.retention.is_some()
            || self.into.is_some()
            || self.flink.is_some();
        Rules {
            edition: match is_final {
                true => self.edition.min(Edition::Complete),
                false => self.edition,
            },
            conventions: self.conventions.clone(),
            corrects: false,
            ttl: self.ttl,
            services: self.services.clone(),
            is_insert: self.into.is_some(),
            stores_sources: self.stores_sources,
        }
    }

    /// Plans a new view. If it would have to store all rows of its sources, it does so, provided that `is_loaded` for each.
    pub(crate) fn plan_or_store(
        &mut self,
        is_loaded: &dyn Fn(&str) -> bool,
    ) -> Result<(ViewBody, TopicSchema), SqlError> {
        let refusal = match self.plan() {
            Err(refusal) if self.flink.is_none() && self.ttl.is_none() => refusal,
            planned => return planned,
        };
        let mut sources = relations(&self.query);
        sources.retain(|name| self.topics.get(&name.text).is_some_and(|it| !it.is_table()));
        self.stores_sources = !sources.is_empty() && sources.iter().all(|it| is_loaded(&it.text));
        match self.stores_sources {
            true => self.plan().map_err(|_| refusal),
            false => Err(refusal),
        }
    }

    /// Plans the query. Also returns the schema of its result. Fails if a view can't run it.
    pub(crate) fn plan(&self) -> Result<(ViewBody, TopicSchema), SqlError> {
        let (mut body, mut result) =
            plan::view_by(&self.query, &self.topics, &self.topic, self.rules())?;
        if let Some(FunctionService { name, .. }) = self.services.first() {
            if !body.pipeline.computes_once() {
                let message = format!(
                    "{name} calls a service, so its query can only filter a SOURCE, compute columns and look rows up in tables"
                );
                return Err(SqlError::new(message).hint(
                    "move the rest into a MATERIALIZED VIEW, before this INSERT or after it",
                ));
            }
            // The place of a record only identifies its call.
            for column in &mut body.lineage {
                column
                    .origins
                    .retain(|it| !["_partition", "_offset"].contains(&&*it.column));
            }
        }
        if let Some((name, target)) = &self.into {
            // A declared table has no column for a hidden key.
            if let Some(missing) = body.missing_key.take() {
                return Err(missing);
            }
            let key = insert::fit(&result, target).map_err(|error| error.at(name.place))?;
            body.set_key(key);
        }
        (body.lateness, body.idle) = (self.lateness, self.idle);
        body.has_idle_timeout = self.has_idle_timeout;
        body.dedupe_within = self.dedupe_within;
        self.check_late_topic(&body)?;
        result.format = self.format;
        if self.flink.is_some() {
            if body.pipeline.ticks() && !body.pipeline.uses_wall_clock() {
                let hint = "leave out engine = 'flink', or compare when you read the view";
                return Err(SqlError::new("a view on Flink can't compare with now()").hint(hint));
            }
            // Flink's tasks write side by side, so the rows aren't in the order of their event time.
            (result.watermark, result.follows) = (None, None);
            result
                .closed
                .iter_mut()
                .for_each(|closed| closed.bounds.clear());
        }
        Ok((body, result))
    }

    /// Fails if late records would flow back into the view, or mix with what it writes.
    fn check_late_topic(&self, body: &ViewBody) -> Result<(), SqlError> {
        let job = self.job(body);
        let (late, result) = (job.late_topic(), Str::from(&self.topic));
        let mut used = job
            .tables
            .iter()
            .chain(&job.streams)
            .chain([&result, &job.dead_letters]);
        if body.timing().topics.is_empty() || used.all(|topic| *topic != late) {
            return Ok(());
        }
        let message = format!("the view uses topic {late}, so its late records can't go there");
        Err(SqlError::new(message).hint("give the view another name"))
    }

    pub(crate) fn has_schemas(&self) -> bool {
        self.format == Format::AVRO
    }

    /// Registers the schemas of the result, so that a refusal stops the statement before anything is created.
    pub(crate) async fn register(
        &self,
        body: ViewBody,
        registry: Registry,
    ) -> Result<(), SqlError> {
        let mut body = body.with_registry(registry, self.format);
        body.resolve_schemas(RecordList::EMPTY)
            .await
            .map_err(sql_error)
    }

    /// The view's job. `body` is any plan of its query.
    pub(crate) fn job(&self, body: &ViewBody) -> Job {
        body.job(&self.name, &self.dead_letters)
    }

    /// Keeps the result up to date until the job is stopped. It decodes only with schemas that its owner may read.
    ///
    /// It needs a thread of its own.
    pub(crate) async fn run(
        self,
        (host, registry): (JobHost, Registry),
        (files, owner): (Files, Permissions),
        (status, outgrowth): (Arc<JobStatus>, Option<SchemaWidening>),
    ) -> Result<(), JobError> {
        let watched = status.clone();
        memory::cancel_when(move || watched.is_stopped());
        let planned = self.plan();
        let (mut first, _) = planned.map_err(|error| JobError::Body(Box::new(error)))?;
        let Surroundings {
            upstream,
            origins,
            guessed,
            has_raw_keys,
            created_ms,
            beside,
            group,
        } = &self.surroundings;
        first.wait_for(upstream);
        let doubt = first
            .lasting_doubt
            .as_ref()
            .map(|cause| Problem::new(ProblemKind::SuspectResults, cause).reported_by(&self.name));
        status.set_doubts(doubt.as_slice());
        if let Some(doubt) = self.doubt() {
            status.report(Problem::new(ProblemKind::OldRules, doubt));
        }
        let job = self.job(&first);
        if !snapshots::await_first(&host, (&job, origins), &status).await {
            return Ok(());
        }
        let registry = registry.with_rights(&owner);
        let body = || {
            let planned = self.plan(); // depends on nothing but the query
            let (mut body, _) = planned.expect("the same query was planned before");
            body.wait_for(upstream);
            body.set_guessed(guessed, outgrowth.as_ref());
            body.set_raw_keys(*has_raw_keys);
            body.created_ms = *created_ms;
            body.headers = self
                .into
                .as_ref()
                .map_or(&[], |(_, rows)| mainstem_exec::topics::own_headers(rows));
            if let Some((topic, _)) = beside {
                body.subjects.clone_from(topic);
            }
            body.with_registry(registry.clone(), self.format)
        };
        let own = beside.iter().flat_map(|(_, topics)| topics);
        let own = own.map(|topic| Grant::new(Operation::All, Resource::topic(topic)));
        let state = Grant::new(Operation::All, Resource::topic(&job.state_topic()));
        let membership = group
            .as_ref()
            .map(|group| host.join(group, &owner, own.clone().chain([state]).collect()));
        let membership = membership
            .transpose()
            .map_err(|error| JobError::Body(Box::new(error)))?;
        let grants = view_grants(&job, &first).into_iter().chain(own).collect();
        let mut log = host.log(|all| all.working_for(&owner, grants));
        drop(first);
        let options = self.services.iter().map(ServiceOptions::of);
        let options = options.collect::<Result<Vec<_>, _>>();
        let services = Services {
            job: &self.name,
            options: &options.map_err(|error| JobError::Body(Box::new(error)))?,
            files: &files,
        };
        let group = membership.as_ref().map(RunningGroupGuard::group);
        run_view((&mut log, group), &job, &body, &services, &status).await
    }
}

fn commit_group(options: &mut WithOptions) -> Result<Option<String>, SqlError> {
    let Some((name, place)) = options.take("commit.group") else {
        return Ok(None);
    };
    let is_plain = name
        .bytes()
        .all(|it| it.is_ascii_alphanumeric() || b"._-".contains(&it));
    match is_plain && (1..=COMMIT_GROUP_CHARS).contains(&name.len()) {
        true => Ok(Some(name)),
        false => Err(SqlError::new(format!(
            "commit.group must have 1 to {COMMIT_GROUP_CHARS} letters, digits, dots, hyphens or underscores"
        ))
        .at(place)),
    }
}

fn state_ttl(options: &mut WithOptions) -> Result<Option<i64>, SqlError> {
    let Some((text, place)) = options.take("state.ttl") else {
        return Ok(None);
    };
    match span(&text, place)? {
        // In Flink, 0 means "forever".
        0 => Err(SqlError::new("state.ttl must be longer than 0")
            .hint(format!("the longest is '{SPAN_DAYS_MAX} days'"))
            .at(place)),
        ttl => Ok(Some(ttl)),
    }
}

fn idle_time((text, place): (String, Option<TextSpan>)) -> Result<Option<Duration>, SqlError> {
    if text.eq_ignore_ascii_case("off") {
        return Ok(None);
    }
    let time = Duration::from_micros(span(&text, place)?.unsigned_abs());
    if time < mainstem_jobs::limits::LOOK {
        let hint = "to wait for silent partitions forever: idle.timeout = 'off'";
        return Err(SqlError::new("idle.timeout must be at least 1 second")
            .hint(hint)
            .at(place));
    }
    Ok(Some(time))
}
