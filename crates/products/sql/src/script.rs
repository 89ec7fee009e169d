//! Plans a set of statements without a cluster, with the same checks as a session.

mod order;
mod rehearsal;
mod rows;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use mainstem_dialect::now::run_now;
use mainstem_exec::sink::Destination;
use mainstem_registry::Registry;
use mainstem_rows::schema::{Column, TopicSchema};
use mainstem_schema::Schema;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::planner_error::explain;
use mainstem_syntax::statement::{FunctionDefinition, Name, ObjectKind, Parsed, Statement};
use mainstem_views::planned::{ColumnLineage, Explained};
use mainstem_views::registry::derive;

use crate::catalog::definitions::{Catalog, Definition, Details};
use crate::define::disorder::Disorder;
use crate::define::function::{check_alone, key};
use crate::define::{Draft, Query, check_dead_letters};
use crate::jobs::connector_options::properties;
use crate::jobs::view::View;
use crate::plan::trace_computed;
pub use rehearsal::{InjectedFault, ScriptSimulation, SimulationSetup};
pub use rows::{TextRow, event_time, normalize, read_time, text_row};

/// Definitions that fit together.
#[derive(Clone, Debug)]
pub struct Script {
    definitions: Vec<Planned>,
    /// The index of each definition, by name.
    indexes: BTreeMap<String, usize>,
    /// Their `topics` are left empty, because the catalog would have to copy them for each new definition.
    views: Vec<View>,
    /// The statements of the functions, by their keys.
    functions: BTreeMap<String, String>,
    /// The same for the sources of databases. Their tables are unknown here, so a script declares those that it reads.
    databases: BTreeMap<String, String>,
    catalog: Catalog,
    registry: Registry,
}

/// A source, table, view, `INSERT` or sink of a script.
#[derive(Clone, Debug)]
pub struct Planned {
    /// The position of its statement in the input of [`Script::plan`].
    pub index: usize,
    pub name: String,
    pub kind: ObjectKind,
    pub text: String,
    pub parsed: Parsed,
    /// The sources, tables and views that it reads.
    pub reads: Vec<String>,
    /// The source or table that an `INSERT` writes to.
    pub writes: Option<String>,
    /// `None` for an `INSERT` and a sink.
    pub schema: Option<TopicSchema>,
    /// The topic for what a job can't process.
    pub dead_letters: Option<String>,
    /// The table that a sink writes.
    pub destination: Option<Destination>,
    /// The stages of a view or an `INSERT`.
    pub explained: Vec<Explained>,
    /// The origins of the columns of a view or an `INSERT`, or of computed columns.
    pub lineage: Vec<ColumnLineage>,
}

/// Why a statement of a script can't run.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{error}")]
pub struct ScriptError {
    /// The position of the statement in the input of [`Script::plan`].
    pub index: usize,
    pub error: SqlError,
}

impl Default for Script {
    fn default() -> Self {
        Self {
            definitions: Vec::new(),
            indexes: BTreeMap::new(),
            views: Vec::new(),
            functions: BTreeMap::new(),
            databases: BTreeMap::new(),
            catalog: Catalog::default(),
            registry: Registry::in_memory(),
        }
    }
}

impl Script {
    /// Its views and `INSERT`s, ready to be planned.
    pub(crate) fn views(&self) -> impl Iterator<Item = View> {
        self.views.iter().cloned().map(|mut view| {
            view.topics = self.catalog.topics();
            view
        })
    }

    /// Plans statements that come in any order. `schemas` stands in for the registry, by subject.
    ///
    /// A statement that uses a failed one is skipped, so each mistake gives one error.
    pub fn plan(
        statements: Vec<Parsed>,
        schemas: &BTreeMap<String, Arc<Schema>>,
    ) -> Result<Self, Vec<ScriptError>> {
        let mut script = Self::default();
        for (subject, schema) in schemas {
            let registered =
                script
                    .registry
                    .register(subject, schema.schema_type(), schema.canonical(), &[]);
            // Only a statement that needs the subject fails.
            if let Err(error) = run_now(registered) {
                tracing::warn!(%error, "subject {subject} has no schema");
            }
        }
        let needs = order::needs(&statements);
        let sorted = order::sort(&statements, &needs).map_err(|error| vec![error])?;
        let mut statements: BTreeMap<_, _> = statements.into_iter().enumerate().collect();
        let (mut errors, mut failed) = (Vec::new(), BTreeSet::new());
        for (index, parsed) in sorted.iter().filter_map(|at| statements.remove_entry(at)) {
            if needs[index].iter().any(|need| failed.contains(need)) {
                failed.insert(index);
            } else if let Err(error) = script.add(index, &parsed) {
                failed.insert(index);
                errors.push(ScriptError {
                    index,
                    error: error.at(parsed.place),
                });
            }
        }
        errors.sort_by_key(|error| error.index);
        match errors.is_empty() {
            true => Ok(script),
            false => Err(errors),
        }
    }

    /// Each definition comes after those that it uses.
    pub fn definitions(&self) -> &[Planned] {
        &self.definitions
    }

    pub fn get(&self, name: &str) -> Option<&Planned> {
        self.definitions.get(*self.indexes.get(name)?)
    }

    /// The sources, tables and views over a topic.
    pub fn over(&self, topic: &str) -> impl Iterator<Item = &Planned> + use<'_> {
        self.catalog
            .over(topic)
            .filter_map(|(name, _)| self.get(name))
    }

    /// Whether a view or an `INSERT` writes to a topic.
    pub fn writes(&self, topic: &str) -> bool {
        self.catalog.writers(topic).next().is_some()
    }

    /// The given schemas, and those of views that write Avro.
    pub fn registry(&self) -> &Registry {
        &self.registry
    }

    /// The watermarks that don't hold in a replay. `partitions` counts the partitions of a topic.
    pub fn disorder(&self, partitions: impl Fn(&str) -> usize) -> Vec<Disorder> {
        Disorder::find(&self.catalog, partitions)
    }

    /// The names of the functions, with `()` at their ends, and their statements.
    pub fn functions(&self) -> &BTreeMap<String, String> {
        &self.functions
    }

    pub fn databases(&self) -> &BTreeMap<String, String> {
        &self.databases
    }

    fn add_database(&mut self, name: &Name, text: &str) -> Result<(), SqlError> {
        let source = Definition {
            statement: text.to_owned(),
            ..Definition::new(Details::Connector {
                is_source: true,
                is_dropped: false,
                rebuilds: None,
                has_exact_types: true,
            })
        };
        properties(&name.text, &source)?;
        match self.databases.insert(name.text.clone(), source.statement) {
            Some(_) => Err(defined_twice(name)),
            None => Ok(()),
        }
    }

    fn add_function(&mut self, function: &FunctionDefinition, text: &str) -> Result<(), SqlError> {
        if function.service.is_none() {
            let error = SqlError::new("a pipeline can have only a FUNCTION with LANGUAGE HTTP");
            return Err(error.hint("write its expression in the query"));
        }
        check_alone(function)?;
        let key = key(&function.name);
        if self
            .functions
            .insert(key.clone(), text.to_owned())
            .is_some()
        {
            return Err(defined_twice(&function.name));
        }
        self.catalog
            .asides_mut()
            .insert(key, Definition::function(text.to_owned()));
        Ok(())
    }

    fn add(&mut self, index: usize, parsed: &Parsed) -> Result<(), SqlError> {
        if let Statement::CreateFunction(function) = &parsed.statement {
            return self.add_function(function, &parsed.text);
        }
        let draft = Draft {
            conventions: mainstem_dialect::meaning::Conventions::new(None),
            statement: &parsed.text,
            directory: Path::new(""),
            catalog: &self.catalog,
        };
        let name = new_name(&draft, &parsed.statement)?;
        let mut destination = None;
        let with_query = |(definition, query)| (definition, Some(query));
        let (definition, query) = match parsed.statement.clone() {
            Statement::CreateTopic { schema, .. } => (draft.topic(schema), None),
            Statement::CreateFromRegistry {
                schema,
                key,
                watermark,
                is_typed,
                ..
            } => (
                draft.topic(run_now(derive(
                    &self.registry,
                    schema,
                    key,
                    watermark,
                    is_typed,
                ))?),
                None,
            ),
            Statement::CreateWithoutColumns { .. } | Statement::CreateWithKey { .. } => {
                return Err(mainstem_syntax::statement::missing_columns(&name));
            }
            Statement::CreateCapture { .. } => return self.add_database(&name, &parsed.text),
            Statement::CreateView { query, options, .. } => {
                with_query(draft.view(&name, query, options)?)
            }
            Statement::Insert {
                into,
                query,
                options,
            } => with_query(draft.insert(&name.text, &into, query, options)?),
            Statement::CreateSink { from, options, .. } => {
                let (definition, sink) = draft.sink(&name, &from, options)?;
                destination = Some(sink.destination());
                (definition, None)
            }
            _ => return Err(defines_nothing()),
        };
        check_dead_letters(&definition, &self.catalog)?;
        let mut planned = Planned::new(index, &name, parsed, &definition);
        planned.destination = destination;
        if let Some(Query { mut view, body, .. }) = query {
            planned.explained = body.explain().to_vec();
            planned.lineage.clone_from(&body.lineage);
            run_now(view.register(body, self.registry.clone()))?;
            view.topics = Arc::default();
            self.views.push(view);
        } else if let Some(rows) = &definition.schema {
            planned.lineage =
                trace_computed(&name.text, rows).map_err(|error| explain(&error, &[]))?;
        }
        self.indexes
            .insert(name.text.clone(), self.definitions.len());
        self.definitions.push(planned);
        self.catalog.push(name.text, definition);
        Ok(())
    }
}

impl Planned {
    fn new(index: usize, name: &Name, parsed: &Parsed, definition: &Definition) -> Self {
        Self {
            index,
            name: name.text.clone(),
            kind: definition.kind(),
            text: parsed.text.clone(),
            parsed: parsed.clone(),
            reads: definition.reads.clone(),
            writes: definition.writes().map(str::to_owned),
            schema: definition.schema.clone(),
            dead_letters: definition.is_job().then(|| definition.dead_letters.clone()),
            destination: None,
            explained: Vec::new(),
            lineage: Vec::new(),
        }
    }

    /// The topic with the rows of a source, table or view.
    pub fn topic(&self) -> Option<&str> {
        self.schema.as_ref().map(|schema| schema.topic.as_str())
    }

    pub fn columns(&self) -> &[Column] {
        self.schema.as_ref().map_or(&[], TopicSchema::shown)
    }

    /// The columns of the primary key. Empty if rows are only added.
    pub fn key(&self) -> Vec<&str> {
        let key = self.schema.iter().flat_map(|schema| &schema.primary_key);
        let columns = key.filter_map(|at| self.schema.as_ref()?.columns.get(*at));
        columns.map(|column| column.name.as_str()).collect()
    }
}

fn new_name(draft: &Draft<'_>, statement: &Statement) -> Result<Name, SqlError> {
    let name = match statement {
        Statement::Insert { into, .. } => draft.name_of_insert(into),
        Statement::Replace { .. } => {
            return Err(
                SqlError::new("a pipeline replaces what has changed by itself")
                    .hint("leave out OR REPLACE"),
            );
        }
        Statement::CreatePlainView { .. } => {
            return Err(SqlError::new("a pipeline can't have a plain VIEW yet")
                .hint("use a MATERIALIZED VIEW, or WITH in the query that reads it"));
        }
        other => other.created().ok_or_else(defines_nothing)?.clone(),
    };
    if draft.catalog.get(&name.text).is_some() {
        return Err(defined_twice(&name));
    }
    Ok(name)
}

fn defined_twice(name: &Name) -> SqlError {
    let error = SqlError::new(format!("\"{}\" is defined twice", name.text));
    error.hint("remove or rename one of the two").at(name.place)
}

fn defines_nothing() -> SqlError {
    SqlError::new("this statement defines nothing")
        .hint("use only CREATE and INSERT INTO here; run other statements with mainstem sql")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::DECLARED;

    #[test]
    fn a_view_is_planned_with_only_the_tables_that_it_reads() {
        let pair = |at| {
            format!(
                "CREATE MATERIALIZED VIEW v{at} AS SELECT a FROM s{at}; CREATE SOURCE s{at} (a INT);"
            )
        };
        let statements =
            mainstem_dialect::computed::parse(&(0..10).map(pair).collect::<String>()).unwrap();
        DECLARED.set(0);
        let script = Script::plan(statements, &BTreeMap::new()).unwrap();
        assert_eq!(DECLARED.get(), 10);
        assert!(script.writes("v9") && !script.writes("s9"));
    }

    #[test]
    fn an_insert_with_now_is_refused_with_a_remedy_that_works() {
        let plan = |time: &str| {
            let text = format!(
                "CREATE SOURCE a (n INT); CREATE SOURCE b (n INT, seen TIMESTAMP); INSERT INTO b SELECT n, {time} AS seen FROM a"
            );
            let statements = mainstem_dialect::computed::parse(&text).unwrap();
            Script::plan(statements, &BTreeMap::new())
        };
        let error = plan("now()").unwrap_err().remove(0).error;
        assert!(error.message.contains("INSERT INTO"), "{}", error.message);
        assert!(error.hint.unwrap().contains("PROCTIME()"));
        plan("PROCTIME()").unwrap();
    }
}
