//! Definitions as values, for callers that compare a script with a cluster.

use std::collections::BTreeMap;
use std::path::PathBuf;

use mainstem_dialect::computed::parse;
use mainstem_rows::schema::TopicSchema;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{Name, ObjectKind, Statement, same_text};
use serde::{Deserialize, Serialize};

use super::Session;
use super::output::check_creatable;
use super::store::check_free;
use super::trial::trial_of;
use crate::catalog::definitions::trial::FlinkTrial;
use crate::catalog::definitions::{Catalog, Definition, Details};
use crate::catalog::permission::{PermissionError, is_admin, require_admin};
use crate::define::check_dead_letters;
use crate::script::Planned;

/// A definition of a script or a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Defined {
    pub name: String,
    pub kind: ObjectKind,
    /// The statement. It may contain a password.
    pub text: String,
    /// `None` for an `INSERT` and a sink.
    pub schema: Option<TopicSchema>,
    pub reads: Vec<String>,
    /// The target of an `INSERT`.
    pub writes: Option<String>,
}

impl Defined {
    /// A function. Its name ends with `()`.
    pub fn function((name, text): (&String, &String)) -> Self {
        Self {
            name: name.clone(),
            kind: ObjectKind::PlainView,
            text: text.clone(),
            schema: None,
            reads: Vec::new(),
            writes: None,
        }
    }

    /// The source of a database.
    pub fn database(source: (&String, &String)) -> Self {
        Self {
            kind: ObjectKind::Source,
            ..Self::function(source)
        }
    }

    pub fn is_database(&self) -> bool {
        self.kind == ObjectKind::Source && self.schema.is_none()
    }

    /// True for the source of a database, if this is the topic of one of its tables.
    pub fn captures(&self, topic: &str) -> bool {
        self.is_database() && topic.split_once('.').is_some_and(|it| it.0 == self.name)
    }

    pub fn is_function(&self) -> bool {
        self.kind == ObjectKind::PlainView && self.name.ends_with("()")
    }

    /// Ignores white space and comments.
    pub fn is_same(&self, other: &Self) -> bool {
        match self.is_job() || self.schema.is_none() {
            true => self.kind == other.kind && same_text(&self.text, &other.text),
            false => {
                (&self.name, self.kind, &self.schema) == (&other.name, other.kind, &other.schema)
            }
        }
    }

    pub fn is_job(&self) -> bool {
        !matches!(
            self.kind,
            ObjectKind::Source | ObjectKind::Table | ObjectKind::PlainView
        )
    }

    pub fn topic(&self) -> Option<&str> {
        Some(&self.schema.as_ref()?.topic)
    }

    /// The names that it reads or writes.
    pub fn uses(&self) -> impl Iterator<Item = &str> {
        self.reads.iter().chain(&self.writes).map(String::as_str)
    }

    /// An option of a sink.
    pub fn option(&self, name: &'static str) -> Option<String> {
        match parse(&self.text).ok()?.pop()?.statement {
            Statement::CreateSink { mut options, .. } => {
                let (value, _) = options.take(name)?;
                let is_alias = name == "connector" && value.eq_ignore_ascii_case("postgresql");
                Some(if is_alias {
                    "postgres".to_owned()
                } else {
                    value
                })
            }
            _ => None,
        }
    }
}

impl From<&Planned> for Defined {
    fn from(planned: &Planned) -> Self {
        Self {
            name: planned.name.clone(),
            kind: planned.kind,
            text: planned.text.clone(),
            schema: planned.schema.clone(),
            reads: planned.reads.clone(),
            writes: planned.writes.clone(),
        }
    }
}

impl Session {
    /// The cluster's functions and databases, and then its other definitions in the order of their creation. It creates no topic.
    pub async fn defined(&mut self) -> Result<Vec<Defined>, SqlError> {
        let catalog = self.catalog().await?;
        let all = catalog
            .in_order()
            .into_iter()
            .map(|(name, stored)| Defined {
                name: name.to_owned(),
                kind: stored.kind(),
                text: stored.statement.clone(),
                schema: stored.schema.clone(),
                reads: stored.reads.clone(),
                writes: stored.writes().map(str::to_owned),
            });
        let functions = catalog
            .asides
            .iter()
            .filter(|(_, it)| it.details == Details::Function);
        let functions = functions.map(|(key, it)| Defined::function((key, &it.statement)));
        let databases = catalog
            .connectors()
            .filter(|(_, it)| it.kind() == ObjectKind::Source && is_admin(&self.rights));
        let databases = databases.map(|(name, it)| Defined::database((name, &it.statement)));
        Ok(functions.chain(databases).chain(all).collect())
    }

    /// Fails if one of these names has a definition that this release can't read.
    pub async fn check_readable(&mut self, names: &[&str]) -> Result<(), SqlError> {
        let catalog = self.catalog().await?;
        names
            .iter()
            .try_for_each(|name| catalog.check_readable(name))
    }

    /// Where the relative paths of each sink start.
    pub async fn sink_directories(&mut self) -> Result<BTreeMap<String, PathBuf>, SqlError> {
        let catalog = self.catalog().await?;
        let jobs = catalog.jobs().into_iter();
        let sinks = jobs.filter(|(_, job)| job.kind() == ObjectKind::Sink);
        Ok(sinks
            .map(|(name, sink)| (name.to_owned(), PathBuf::from(&sink.directory)))
            .collect())
    }

    /// The sinks whose targets still have rows from before a replacement. Only their definitions know which.
    pub async fn following_sinks(&mut self) -> Result<Vec<String>, SqlError> {
        let catalog = self.catalog().await?;
        let all = catalog.in_order().into_iter();
        let following = all.filter(|it| it.1.sink().is_some_and(|it| !it.earlier.is_empty()));
        Ok(following.map(|it| it.0.to_owned()).collect())
    }

    /// Checks that the `new` definitions can be created in this order, once the `removed` ones are gone. It writes nothing.
    ///
    /// Returns the views that only Flink can check.
    pub async fn check_definable(
        &mut self,
        removed: &[&str],
        new: &[&Defined],
    ) -> Result<Vec<FlinkTrial>, SqlError> {
        let mut catalog = self.catalog().await?.without(|it| removed.contains(&it));
        self.add_drafts(&mut catalog, new).await
    }

    /// The same, and adds them to a catalog in memory.
    pub(super) async fn add_drafts(
        &mut self,
        catalog: &mut Catalog,
        new: &[&Defined],
    ) -> Result<Vec<FlinkTrial>, SqlError> {
        let cluster = self.connected().await?.cluster.clone();
        let mut trials = Vec::new();
        for new in new.iter().filter(|it| !it.is_database()) {
            if new.is_function() {
                let function = Definition::function(new.text.clone());
                catalog.asides_mut().insert(new.name.clone(), function);
                continue;
            }
            let (draft, name) = (self.draft(&new.text, catalog), unplaced(&new.name));
            let definition = match new.schema.clone().filter(|_| !new.is_job()) {
                Some(schema) => draft.topic(schema),
                None => match parse(&new.text)?.pop().map(|it| it.statement) {
                    Some(Statement::CreateView { query, options, .. }) => {
                        let (definition, query) = draft.view(&name, query, options)?;
                        check_creatable(&cluster, &query).await?;
                        trials.extend(trial_of(&definition, &query.view));
                        definition
                    }
                    Some(Statement::Insert {
                        into,
                        query,
                        options,
                    }) => draft.insert(&new.name, &into, query, options)?.0,
                    Some(Statement::CreateSink { from, options, .. }) => {
                        draft.sink(&name, &from, options)?.0
                    }
                    _ => return Err(SqlError::new(format!("{} isn't a job", new.name))),
                },
            };
            check_dead_letters(&definition, catalog)?;
            check_free(&new.name, &definition, catalog)?;
            catalog.append(name.text, definition);
        }
        Ok(trials)
    }

    /// Creates a definition. A source or table gets the planned columns, even if the registry has a newer schema.
    pub async fn define(&mut self, new: &Defined) -> Result<(), SqlError> {
        if let Some(schema) = new.schema.clone().filter(|_| !new.is_job()) {
            return self
                .create_topic_schema(&unplaced(&new.name), schema, new.text.clone())
                .await
                .map(drop);
        }
        for parsed in parse(&new.text)? {
            match &parsed.statement {
                Statement::CreateFunction(function) => {
                    self.create_function(function, parsed.text.clone(), true)
                        .await?
                }
                _ => self.run(parsed).await?,
            };
        }
        Ok(())
    }

    /// Like `DROP`, but it also completes a removal that was interrupted.
    pub async fn undefine(&mut self, name: &str) -> Result<(), SqlError> {
        if let Some(function) = name.strip_suffix("()") {
            return self
                .drop_function(&unplaced(function), true)
                .await
                .map(drop);
        }
        let catalog = self.catalog().await?;
        match catalog.get(name) {
            Some(_) => self.remove(&unplaced(name)).await,
            None if catalog.is_database(name) => {
                require_admin(&self.rights, PermissionError::Database)?;
                Box::pin(self.drop_connector(name, false)).await.map(drop)
            }
            None => {
                let refusal = PermissionError::NotOwner {
                    name: name.to_owned(),
                };
                require_admin(&self.rights, refusal)?;
                self.remove_state(&unplaced(name)).await
            }
        }
    }
}

pub(super) fn unplaced(name: &str) -> Name {
    Name {
        text: name.to_owned(),
        place: None,
    }
}
