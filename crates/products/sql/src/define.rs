//! Turns a statement into a definition, with every check that needs no cluster. Sessions and scripts share it.

pub(crate) mod disorder;
pub(crate) mod function;
mod inheritance;
pub(crate) mod kept_state;
pub(crate) mod plain_view;
pub(crate) mod proposal;
pub(crate) mod rebuild;

use std::cell::LazyCell;
use std::path::{Path, PathBuf};

use datafusion::sql::sqlparser::ast;
use mainstem_dialect::meaning::{Conventions, Edition};
use mainstem_exec::sink::SinkJob;
use mainstem_jobs::Body;
use mainstem_rows::schema::TopicSchema;
use mainstem_syntax::error::{ErrorClass, SqlError};
use mainstem_syntax::statement::{Name, ObjectKind, WithOptions, same_text};
use mainstem_views::body::ViewBody;

use crate::catalog::definitions::{
    Catalog, Definition, Details, Expansion, InsertDetails, QueryDetails, SinkDetails,
    TopicDetails, ViewDetails,
};
use crate::jobs::flink::{Schemas, Script};
use crate::jobs::stored_sink::stored_sink;
use crate::jobs::view::View;
use crate::plan;
use plain_view::Expanded;

/// A statement that is about to join a catalog.
pub(crate) struct Draft<'a> {
    pub(crate) statement: &'a str,
    /// Paths in the statement are relative to it.
    pub(crate) directory: &'a Path,
    pub(crate) catalog: &'a Catalog,
    pub(crate) conventions: Conventions,
}

/// A planned view or `INSERT`.
pub(crate) struct Query {
    pub(crate) view: View,
    pub(crate) body: ViewBody,
    /// The rows of the topic that it writes.
    pub(crate) result: TopicSchema,
}

impl Draft<'_> {
    pub(crate) fn topic(&self, schema: TopicSchema) -> Definition {
        self.stated(Definition::of_topic(schema, TopicDetails::default()))
    }

    pub(crate) fn view(
        &self,
        name: &Name,
        query: Box<ast::Query>,
        options: WithOptions,
    ) -> Result<(Definition, Query), SqlError> {
        let may_store = |it: &str| self.catalog.is_loaded(it);
        self.view_storing(name, query, (options, Edition::Correcting), &may_store)
    }

    /// `may_store` chooses the sources of which the view may store every row.
    fn view_storing(
        &self,
        name: &Name,
        mut query: Box<ast::Query>,
        (options, edition): (WithOptions, Edition),
        may_store: &dyn Fn(&str) -> bool,
    ) -> Result<(Definition, Query), SqlError> {
        let mut expansion = self.catalog.expand(&mut query)?.expansion;
        expansion.heirs = self.catalog.inherit(&mut query)?;
        let mut view = View::new(name, query, options, self.catalog.topics())?;
        view.edition = edition;
        view.adopt(&self.conventions)?;
        check_topic(name, &view.topic, self.catalog)?;
        let (body, result) = view.plan_or_store(may_store)?;
        let is_on_flink = view.flink.is_some();
        if view.retention.is_some() && result.is_table() {
            let message = "this view has a key, so it keeps each row until its query removes it";
            let hint =
                "leave out retention; to let rows leave: WHERE at > now() - INTERVAL '7' DAY";
            return Err(SqlError::new(message).hint(hint).at(name.place));
        }
        if is_on_flink {
            Script::new(&view, (&body, &result), 0, &Schemas::new())?;
        } else {
            body.check_bounds()?;
        }
        let details = ViewDetails {
            query: query_details(
                expansion,
                (&view, &body),
                result.closed.is_some() && !is_on_flink,
            ),
            is_on_flink,
            stores_sources: view.stores_sources,
            is_switched: false,
            completed_at_ms: None,
            has_retention: view.retention.is_some(),
            commit_group: view.commit_group.clone(),
        };
        let definition = Definition {
            schema: Some(result.clone()),
            dead_letters: view.dead_letters.clone(),
            reads: body.reads(),
            ..self.definition(Details::View(details))
        };
        Ok((definition, Query { view, body, result }))
    }

    /// The name of the job with this statement, or else a free one.
    pub(crate) fn name_of_insert(&self, into: &Name) -> Name {
        let mut jobs = self.catalog.inserts_into(&into.text);
        let running = jobs.find(|(_, job)| same_text(&job.statement, self.statement));
        let running = running.map(|(name, _)| name.to_owned());
        let is_taken = |name: &str| self.catalog.get(name).is_some();
        Name {
            text: running.unwrap_or_else(|| free_insert_name(&into.text, is_taken)),
            place: into.place,
        }
    }

    pub(crate) fn insert(
        &self,
        name: &str,
        into: &Name,
        mut query: Box<ast::Query>,
        options: WithOptions,
    ) -> Result<(Definition, Query), SqlError> {
        let result = self.rows(into)?;
        let Expanded {
            mut expansion,
            services,
        } = self
            .catalog
            .expand_with(&mut query, &self.catalog.functions())?;
        expansion.heirs = self.catalog.inherit(&mut query)?;
        let mut view = View::insert(
            name,
            into,
            (query, services),
            options,
            self.catalog.topics(),
        )?;
        view.adopt(&self.conventions)?;
        let reads = plan::view_by(&view.query, &view.topics, &view.topic, view.rules())?
            .0
            .reads();
        check_target(self.catalog, into, &reads)?;
        let (body, rows) = view.plan()?;
        body.check_bounds()?;
        let details = InsertDetails {
            query: query_details(expansion, (&view, &body), rows.closed.is_some()),
            writes: into.text.clone(),
            calls_services: !view.services.is_empty(),
        };
        let definition = Definition {
            dead_letters: view.dead_letters.clone(),
            reads,
            ..self.definition(Details::Insert(details))
        };
        Ok((definition, Query { view, body, result }))
    }

    pub(crate) fn sink(
        &self,
        name: &Name,
        from: &Name,
        options: WithOptions,
    ) -> Result<(Definition, SinkJob), SqlError> {
        let sink = SinkJob::new(name, self.rows(from)?, options, (self.directory, true))?;
        check_file(name, &sink, self.catalog)?;
        check_alone(name, &sink, self.catalog)?;
        let definition = Definition {
            dead_letters: sink.dead_letters.clone(),
            reads: vec![from.text.clone()],
            ..self.definition(Details::Sink(SinkDetails {
                file: sink.file(),
                verifies_tls: true,
                upserts_keys: true,
                ..SinkDetails::default()
            }))
        };
        Ok((definition, sink))
    }

    fn rows(&self, name: &Name) -> Result<TopicSchema, SqlError> {
        let found = self.catalog.get(&name.text);
        let rows = found.and_then(|found| found.schema.clone());
        rows.ok_or_else(|| unknown(name, self.catalog))
    }

    fn definition(&self, details: Details) -> Definition {
        self.stated(Definition::new(details))
    }

    fn stated(&self, definition: Definition) -> Definition {
        Definition {
            statement: self.statement.to_owned(),
            directory: self.directory.display().to_string(),
            ..definition
        }
    }
}

fn query_details(
    expansion: Expansion,
    (view, body): (&View, &ViewBody),
    is_sorted: bool,
) -> QueryDetails {
    QueryDetails {
        expansion,
        edition: body.edition,
        conventions: view.conventions.clone(),
        is_sorted,
        has_late_topic: !body.timing().topics.is_empty(),
        has_raw_keys: false,
    }
}

pub(crate) fn unknown(name: &Name, catalog: &Catalog) -> SqlError {
    if let Err(error) = catalog.check_readable(&name.text) {
        return error.at(name.place);
    }
    if let Some(found) = catalog.get(&name.text) {
        if found.kind() == ObjectKind::PlainView {
            let error = SqlError::new(format!(
                "{} is a plain VIEW, which stores no rows",
                name.text
            ));
            return error.hint("a MATERIALIZED VIEW does").at(name.place);
        }
        let message = format!(
            "{} is a {}, not a source, table or view",
            name.text,
            found.kind()
        );
        return SqlError::new(message).at(name.place);
    }
    let error = SqlError::new(format!("there is no source or table \"{}\"", name.text))
        .of(ErrorClass::NoTable)
        .at(name.place);
    let names = catalog.in_order().into_iter().map(|(name, _)| name);
    match mainstem_stdx::nearest(&name.text, names) {
        Some(meant) => error.hint(format!("did you mean \"{meant}\"?")),
        None => error.hint(format!(
            "CREATE SOURCE {} (column TYPE, ...) WITH (topic = '...')",
            name.text
        )),
    }
}

/// Fails if a query can't write to this source or table.
pub(crate) fn check_target(
    catalog: &Catalog,
    into: &Name,
    reads: &[String],
) -> Result<(), SqlError> {
    catalog.check_readable(&into.text)?;
    let Some(target) = catalog.get(&into.text) else {
        return Err(unknown(into, catalog));
    };
    let topics = catalog.topics();
    let topic_of = |name: &str| topics.get(name).map(|schema| &schema.topic);
    let topic = topic_of(&into.text);
    let is_written = topic.is_some_and(|topic| {
        catalog
            .over(topic)
            .any(|(_, other)| other.kind() == ObjectKind::View)
    });
    if !matches!(target.kind(), ObjectKind::Source | ObjectKind::Table) || is_written {
        let message = format!("a view writes to {}, so nothing else can", into.text);
        return Err(SqlError::new(message)
            .of(ErrorClass::WrongKind)
            .at(into.place));
    }
    let origins = catalog.origins(reads.to_vec());
    if origins.iter().any(|name| topic_of(name) == topic) {
        let message = format!("the query reads {}, so it would never end", into.text);
        return Err(SqlError::new(message).at(into.place));
    }
    Ok(())
}

fn table_of(definition: &Definition, catalog: &Catalog) -> Option<String> {
    Some(stored_sink(definition, catalog).ok()?.table())
}

/// Fails if a file sink and another sink have one path. Their lines would mix, or damage the other one's database.
fn check_file(name: &Name, sink: &SinkJob, catalog: &Catalog) -> Result<(), SqlError> {
    let Some(file) = sink.file() else {
        return Ok(());
    };
    let path = file.components().collect::<PathBuf>().display().to_string();
    let others = match sink.is_file() {
        true => catalog.in_order(),
        // The table of a file sink is its path.
        false => catalog.sinks_to(&path, table_of).collect(),
    };
    let shares = |(other, definition): &(&str, &Definition)| {
        *other != name.text && definition.file() == Some(&*file)
    };
    match others.into_iter().find(shares) {
        Some((other, _)) => {
            let message = format!("the SINK {other} uses the file {path} already");
            let hint = "choose another one: WITH (path = '...')";
            Err(SqlError::new(message).hint(hint).at(name.place))
        }
        None => Ok(()),
    }
}

/// Fails if another sink writes to the same table. Every row would be there twice, or one would undo what the other does.
fn check_alone(name: &Name, sink: &SinkJob, catalog: &Catalog) -> Result<(), SqlError> {
    let sinks = catalog.sinks_to(&sink.table(), table_of);
    for (other, definition) in sinks {
        if other == name.text {
            continue;
        }
        let stored = stored_sink(definition, catalog);
        if stored.is_ok_and(|stored| stored.has_same_table(sink)) {
            let message = format!("the SINK {other} writes to this table already");
            let hint = "choose another one: WITH (table = '...')";
            return Err(SqlError::new(message).hint(hint).at(name.place));
        }
    }
    Ok(())
}

/// Fails if a job's dead letters would flow back into it, or mix with its result.
pub(crate) fn check_dead_letters(job: &Definition, catalog: &Catalog) -> Result<(), SqlError> {
    if job.is_job() && job.dead_letters.is_empty() {
        let error = SqlError::new("errors.deadletterqueue.topic.name is empty");
        return Err(error.hint("name a topic, or leave the option out"));
    }
    let origins = LazyCell::new(|| catalog.origins(job.reads.clone()));
    let is_used = |name: &str| job.writes() == Some(name) || origins.contains(name);
    let is_own = job
        .schema
        .as_ref()
        .is_some_and(|own| own.topic == job.dead_letters);
    if !is_own
        && !catalog
            .over(&job.dead_letters)
            .any(|(name, _)| is_used(name))
    {
        return Ok(());
    }
    let topic = &job.dead_letters;
    let message = format!("the job uses topic {topic}, so its dead letters can't go there");
    let hint = "choose another one: WITH (errors.deadletterqueue.topic.name = '...')";
    Err(SqlError::new(message).hint(hint))
}

/// Fails if a view would write to the topic of something else.
fn check_topic(name: &Name, topic: &str, catalog: &Catalog) -> Result<(), SqlError> {
    if catalog.over(topic).next().is_none() {
        return Ok(());
    }
    let message = format!("topic {topic} is used by a source or table");
    let hint = "write the view to another topic: WITH (topic = '...')";
    Err(SqlError::new(message).hint(hint).at(name.place))
}

/// The first free one of `insert_into_t`, `insert_into_t_2` and so on.
pub fn free_insert_name(target: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let first = format!("insert_into_{target}");
    let names = (2..).map(|number| format!("{first}_{number}"));
    let mut names = std::iter::once(first.clone()).chain(names);
    names.find(|name| !is_taken(name)).unwrap_or(first)
}
