//! Runs statements. Definitions are stored in the cluster, and workers run the views and sinks.
//!
//! If the cluster has no worker, the session starts one. Then views and sinks run as long as the session.

mod beside;
mod column_warnings;
mod connectors;
mod create;
mod declared;
mod drivers;
mod drop;
mod flink;
mod functions;
mod hiding;
mod jobs;
mod keep_states;
mod keyless;
mod lakes;
mod lookup;
mod outgrown;
mod output;
mod passwords;
mod propose;
mod read;
mod reconcile;
mod redefine;
mod rename;
mod repair;
mod replace;
mod retention;
mod sample;
mod shorthands;
mod show;
mod snapshot;
mod spellings;
mod start;
mod store;
mod table_as;
mod trash;
mod trial;
mod truncate;
mod undeclared;
mod undeclared_hints;
mod upgrade;
pub(crate) mod values;
mod widen;
mod write;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::time::Duration;

use datafusion::error::DataFusionError;
use datafusion::sql::sqlparser::ast;
use mainstem_access::{AuditAction, Permissions};
use mainstem_client::{Cluster, ClusterOptions, LogTable};
use mainstem_security::Files;
use serde_json::Value;

use crate::catalog::definitions::{Catalog, Definitions};
use crate::catalog::permission;
use crate::define::unknown;
use crate::jobs::report::JobReport;
use crate::jobs::worker::SqlWorker;
pub use declared::Defined;
pub use drivers::Relation;
use drop::DropWords;
use futures::future::LocalBoxFuture;
use mainstem_exec::result::Rows;
use mainstem_exec::secret::hide_passwords;
use mainstem_exec::shared::QueryConnection;
use mainstem_exec::topics::places;
use mainstem_syntax::error::{ErrorClass, SqlError};
use mainstem_syntax::planner_error::explain;
use mainstem_syntax::statement::{Name, ObjectKind, Parsed, Statement, normal};
use mainstem_syntax::walk;
pub use redefine::{DefinitionChange, ReplaceEffect, ReplacedDefinition};
pub use write::{CopyBatch, Savepoint, Transaction};

/// How often to check the progress of a job.
const GLANCE: Duration = Duration::from_millis(10);

/// The result of a statement.
pub enum StatementResult {
    /// A confirmation to print.
    Done(String),
    /// A small table, such as the result of `SHOW JOBS`.
    Listing(&'static [&'static str], Vec<Vec<Value>>),
    /// Rows that arrive while the query runs.
    Rows(Rows),
}

/// A view or sink, with its newest report. `None` if no worker has started it yet.
#[derive(Clone, Debug)]
pub struct JobListing {
    pub name: String,
    pub kind: ObjectKind,
    /// The topic for what it can't process.
    pub dead_letters: String,
    /// The topic for its late records.
    pub late: String,
    pub report: Option<JobReport>,
}

/// What a session needs once a statement uses the cluster.
struct Connected {
    cluster: Cluster,
    definitions: Definitions,
    /// `None` while no worker has reported anything.
    reports: Option<LogTable>,
}

/// A connection to the definitions of a cluster.
pub struct Session {
    /// The process's own login. It reads and writes the definitions.
    options: ClusterOptions,
    /// Limits what the session's user sees and does.
    rights: Permissions,
    /// Paths in statements are relative to it.
    directory: PathBuf,
    /// Where queries may read lakes.
    readable: Files,
    connected: Option<Connected>,
    /// See [`Self::user`].
    user: Option<Cluster>,
    queries: QueryConnection,
    /// What the last statement has inserted into. Drivers send thousands of rows one by one.
    inserting: Option<write::Inserting>,
    /// While it is set, changes of rows wait there for [`Self::commit`]. All other changes take effect at once.
    pub transaction: Option<Transaction>,
    committer: Option<write::Committer>,
    /// True during a commit. A caller that stops waiting then doesn't learn its outcome, and readers may wait for its timeout.
    pub is_committing: tokio::sync::watch::Sender<bool>,
    /// The views and sinks that this session has created or found unchanged.
    jobs: BTreeSet<String>,
    worker: Option<SqlWorker>,
    /// Whether queries build indexes, and keep decoded columns and plans. That pays only in a process that stays.
    pub has_caches: bool,
    checked: BTreeMap<String, lookup::Checked>,
    changed_rows: usize,
    /// Whether the running statement has `CONFIRMED` or `FORCE`.
    is_confirmed: bool,
    /// Whether a person can answer a question. Only then does a `CREATE` ask before it deletes a dropped view's rows that it can't compute
    /// again. Programs rely on `DROP` and `CREATE` to succeed.
    pub is_interactive: bool,
    /// See [`Self::take_warnings`].
    warnings: Vec<String>,
    /// Whether the session may run views and sinks itself if the cluster has no worker.
    pub may_work: bool,
    /// Whether a new sink with `refill` may empty its table.
    pub may_refill: bool,
    /// Whether queries wait until their views have processed everything.
    pub waits: bool,
    /// Whether `CREATE` waits until a worker has started the job.
    pub awaits_start: bool,
    /// The zone of its queries, writes and new views, as [`crate::zone_name`] accepts it. `None` is UTC.
    pub time_zone: Option<String>,
    /// Each query keeps a copy, which can outlive the session.
    pub lease: mainstem_exec::result::Lease,
}

impl Session {
    /// Creates a session. It connects when a statement needs it.
    pub fn new(options: ClusterOptions, directory: PathBuf) -> Self {
        Self {
            options,
            rights: Permissions::UNRESTRICTED,
            directory,
            readable: Files::Anywhere,
            connected: None,
            user: None,
            queries: QueryConnection::default(),
            inserting: None,
            transaction: None,
            committer: None,
            is_committing: tokio::sync::watch::Sender::new(false),
            jobs: BTreeSet::new(),
            worker: None,
            has_caches: false,
            checked: BTreeMap::new(),
            warnings: Vec::new(),
            changed_rows: 0,
            is_confirmed: false,
            is_interactive: false,
            may_work: true,
            may_refill: true,
            waits: false,
            awaits_start: true,
            time_zone: None,
            lease: std::sync::Arc::new(()),
        }
    }

    /// A session for a user of a node. It starts no worker, because its jobs would end with the session.
    pub fn for_user(
        options: ClusterOptions,
        directory: PathBuf,
        readable: Files,
        rights: Permissions,
    ) -> Self {
        Self {
            rights,
            readable,
            may_work: false,
            has_caches: true,
            ..Self::new(options, directory)
        }
    }

    /// Runs a statement.
    pub fn run(
        &mut self,
        mut parsed: Parsed,
    ) -> LocalBoxFuture<'_, Result<StatementResult, SqlError>> {
        Box::pin(async move {
            self.warnings.clear();
            if !matches!(parsed.statement, Statement::InsertValues { .. }) {
                self.inserting = None;
            }
            if let Statement::Query(query) = &parsed.statement
                && let Some(rows) = self.look_up(query).await?
            {
                return Ok(StatementResult::Rows(rows));
            }
            // The next lookup must see what this statement writes or reads.
            self.checked.clear();
            if let Some(outcome) = Box::pin(self.apply_modifiers(&parsed)).await? {
                return Ok(outcome);
            }
            if let Statement::Replace { create, .. } = &parsed.statement
                && let Statement::CreateSink { name, .. } = &create.statement
            {
                match Box::pin(self.replace_passwords(name, &create.text)).await? {
                    Some(outcome) => return Ok(outcome),
                    None => parsed = (**create).clone(),
                }
            }
            let for_connector = self.run_for_connector(&parsed.statement, &parsed.text);
            if let Some(outcome) = Box::pin(for_connector).await? {
                return Ok(outcome);
            }
            Box::pin(self.add_columns(&mut parsed)).await?;
            self.is_confirmed = matches!(
                parsed.statement,
                Statement::Replace {
                    consent: Some(_),
                    ..
                }
            );
            let Statement::Replace { create, consent } = parsed.statement else {
                return Box::pin(self.dispatch(parsed)).await;
            };
            if let Statement::CreateFunction(function) = &create.statement {
                return Box::pin(self.create_function(function, create.text, true)).await;
            }
            Box::pin(self.add_columns_for_successor(&create)).await?;
            match Box::pin(self.replace(&create, consent, None)).await? {
                Some(outcome) => Ok(outcome),
                None => Box::pin(self.dispatch(*create)).await,
            }
        })
    }

    #[expect(clippy::too_many_lines, reason = "one arm for each statement")]
    async fn dispatch(&mut self, parsed: Parsed) -> Result<StatementResult, SqlError> {
        let (place, text) = (parsed.place, parsed.text);
        match parsed.statement {
            Statement::CreateTopic { name, schema } => {
                self.create_topic_schema(&name, schema, text).await
            }
            Statement::CreateFromRegistry {
                name,
                schema,
                key,
                watermark,
                is_typed,
            } => {
                self.create_from_registry(&name, (schema, key, is_typed), watermark, text)
                    .await
            }
            Statement::CreateWithoutColumns {
                name,
                topic,
                format,
            } => Err(self.propose(&name, &topic, format).await?),
            Statement::CreateView {
                name,
                query,
                options,
            } => {
                let created = self.create_view(&name, (query, options), text).await;
                created.map_err(|error| error.at(place))
            }
            Statement::Insert {
                into,
                query,
                options,
            } => {
                let created = self.insert(&into, (query, options), text).await;
                created.map_err(|error| error.at(place))
            }
            Statement::CreateSink {
                name,
                from,
                options,
            } => self.create_sink(&name, (from, options), text).await,
            Statement::CreatePlainView { name, query } => {
                self.create_plain_view(&name, query, text).await
            }
            Statement::Replace { .. } => unreachable!("`run` has unwrapped it"),
            Statement::CreateCapture { .. } => unreachable!("`run` has created it"),
            Statement::CreateWithKey { .. } => unreachable!("`run` has added its columns"),
            Statement::InsertValues {
                into,
                columns,
                rows,
            } => self.insert_values(&into, &columns, &rows).await,
            Statement::Delete { from, rows } => self.delete(&from, &rows).await,
            Statement::Update {
                table,
                columns,
                rows,
            } => self.update(&table, &columns, &rows).await,
            Statement::AddColumn { name, column } => {
                Box::pin(self.add_column(&name, &column)).await
            }
            Statement::Truncate { from, rows } => Box::pin(self.truncate(&from, &rows)).await,
            Statement::Query(query) => Ok(StatementResult::Rows(self.query(query).await?)),
            Statement::Explain(query) => self.explain_query(query).await,
            Statement::ExplainView {
                name,
                query,
                options,
            } => self.explain_view(&name, query, options).await,
            Statement::CreateFunction(function) => {
                self.create_function(&function, text, false).await
            }
            Statement::DropFunction { name, if_exists } => {
                self.drop_function(&name, if_exists).await
            }
            Statement::ShowFunctions => self.show_functions().await,
            Statement::Rename {
                kind,
                name,
                to,
                if_exists,
            } => self.rename(kind, (&name, &to), if_exists).await,
            Statement::Rebuild { name, consent } => {
                Box::pin(self.rebuild_any(&name, consent)).await
            }
            Statement::ChangeOwner { name, user } => self.delegate_sink(&name, &user).await,
            Statement::Cancel(name) => self.cancel(&name).await,
            Statement::ShowTables(kind) => self.show_tables(kind).await,
            Statement::ShowTopics => self.show_topics().await,
            Statement::ShowJobs => self.show_jobs().await,
            Statement::ShowCreate(name) => self.show_create(&name).await,
            Statement::Describe(name) => self.describe(&name).await,
            Statement::DescribeQuery(query) => self.describe_query(query).await,
            Statement::Control(control, name) => self.control(control, &name).await,
            Statement::Drop {
                kind,
                name,
                if_exists,
                cascades,
                deletes_topic,
            } => {
                let words = DropWords {
                    if_exists,
                    cascades,
                    deletes_topic,
                };
                let outcome = self.drop(kind, &name, words).await?;
                self.discard_dropped_writes().await.map(|()| outcome)
            }
        }
    }

    /// Returns the outcome of a `CREATE` that has nothing to do.
    async fn apply_modifiers(
        &mut self,
        parsed: &Parsed,
    ) -> Result<Option<StatementResult>, SqlError> {
        if parsed.modifiers.is_temporary {
            let warning = "TEMPORARY has no effect: the definition stays until you DROP it";
            self.warnings.push(warning.to_owned());
        }
        if !parsed.modifiers.if_not_exists {
            return Ok(None);
        }
        let catalog = self.catalog().await?;
        let name = match &parsed.statement {
            Statement::CreateFunction(it) => {
                Some(&it.name).filter(|it| catalog.functions().contains_key(&*it.text))
            }
            // A declaration takes the place of guessed columns.
            other => other.created().filter(|it| {
                let found = catalog.get(&it.text).or(catalog.connector(&it.text));
                found.is_some_and(|it| !it.is_inferred())
            }),
        };
        let Some(Name { text, .. }) = name else {
            return Ok(None);
        };
        self.jobs.insert(text.clone());
        Ok(Some(StatementResult::Done(format!(
            "{text} exists already"
        ))))
    }

    /// The warnings of the last statement, if its outcome is a confirmation.
    pub fn take_warnings(&mut self) -> Vec<String> {
        std::mem::take(&mut self.warnings)
    }

    async fn connected(&mut self) -> Result<&mut Connected, SqlError> {
        match &mut self.connected {
            Some(connected) => Ok(connected),
            none => {
                let cluster = Cluster::connect(self.options.clone()).await?;
                Ok(none.insert(Connected {
                    definitions: Definitions::new(cluster.clone()),
                    cluster,
                    reports: None,
                }))
            }
        }
    }

    /// The definitions that the user may see. Everything that reaches the user comes from here.
    async fn catalog(&mut self) -> Result<Catalog, SqlError> {
        let all = self.connected().await?.definitions.catalog().await?;
        Ok(permission::visible(&self.rights, all))
    }

    /// Records a change in the audit log.
    fn audit(&self, what: &'static str, name: &str, before: Option<&str>, after: Option<&str>) {
        self.rights.audit(AuditAction::Changed {
            what,
            name: name.to_owned(),
            before: before.map(hide_passwords),
            after: after.map(hide_passwords),
        });
    }

    /// Converts an error that occurred while a query's rows were read.
    pub fn explain(&self, error: &DataFusionError) -> SqlError {
        explain(error, &[])
    }
}

/// For statements that work with anything.
fn missing(name: &Name, catalog: &Catalog) -> SqlError {
    let error = SqlError::new(format!("there is no \"{}\"", name.text))
        .of(ErrorClass::NoTable)
        .at(name.place);
    let names = catalog.in_order().into_iter().map(|(name, _)| name);
    match mainstem_stdx::nearest(&name.text, names) {
        Some(meant) => error.hint(format!("did you mean \"{meant}\"?")),
        None => error.hint("SHOW TABLES and SHOW JOBS list what there is"),
    }
}

/// Fails if a query reads a name whose definition this release can't read.
fn check_inputs(query: &ast::Query, catalog: &Catalog) -> Result<(), SqlError> {
    let mut names = named_in(query, catalog).into_iter();
    names.try_for_each(|name| catalog.check_readable(name))
}

/// The definitions that a query may read, in the order of their creation.
fn named_in<'a>(query: &ast::Query, catalog: &'a Catalog) -> Vec<&'a str> {
    let mut found = BTreeSet::new();
    let _ = walk::relations(query, |relation| {
        let last = relation.0.last().and_then(|part| part.as_ident());
        let entry = last.and_then(|ident| catalog.entry(&normal(ident.clone())));
        found.extend(entry.map(|(name, it)| (it.number, name)));
        ControlFlow::<()>::Continue(())
    });
    found.into_iter().map(|(_, name)| name).collect()
}
