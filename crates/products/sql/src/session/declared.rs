//! Definitions as values, for callers that compare a script with a cluster.

use std::collections::BTreeMap;
use std::path::PathBuf;

use mainstem_dialect::computed::parse;
use mainstem_rows::schema::TopicSchema;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{Kind, Name, Statement, same_text};
use serde::{Deserialize, Serialize};

use super::Session;
use crate::catalog::definitions::Aside;
use crate::catalog::permission::{Refusal, require_admin};
use crate::script::Planned;

/// A definition of a script or a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Defined {
    pub name: String,
    pub kind: Kind,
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
            kind: Kind::PlainView,
            text: text.clone(),
            schema: None,
            reads: Vec::new(),
            writes: None,
        }
    }

    pub fn is_function(&self) -> bool {
        self.kind == Kind::PlainView && self.name.ends_with("()")
    }

    /// Ignores white space and comments.
    pub fn is_same(&self, other: &Self) -> bool {
        match self.is_job() || self.is_function() {
            true => self.kind == other.kind && same_text(&self.text, &other.text),
            false => {
                (&self.name, self.kind, &self.schema) == (&other.name, other.kind, &other.schema)
            }
        }
    }

    pub fn is_job(&self) -> bool {
        !matches!(self.kind, Kind::Source | Kind::Table | Kind::PlainView)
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
    /// The cluster's functions, and then its other definitions in the order of their creation. It creates no topic.
    pub async fn defined(&mut self) -> Result<Vec<Defined>, SqlError> {
        let catalog = self.catalog().await?;
        let all = catalog
            .in_order()
            .into_iter()
            .map(|(name, stored)| Defined {
                name: name.to_owned(),
                kind: stored.kind,
                text: stored.statement.clone(),
                schema: stored.schema.clone(),
                reads: stored.reads.clone(),
                writes: stored.writes.clone(),
            });
        let functions = catalog
            .asides
            .iter()
            .filter(|(_, it)| it.aside == Some(Aside::Function));
        let functions = functions.map(|(key, it)| Defined::function((key, &it.statement)));
        Ok(functions.chain(all).collect())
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
        let sinks = jobs.filter(|(_, job)| job.kind == Kind::Sink);
        Ok(sinks
            .map(|(name, sink)| (name.to_owned(), PathBuf::from(&sink.directory)))
            .collect())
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
        match self.catalog().await?.get(name) {
            Some(_) => self.remove(&unplaced(name)).await,
            None => {
                let refusal = Refusal::NotOwner {
                    name: name.to_owned(),
                };
                require_admin(&self.rights, refusal)?;
                self.remove_state(&unplaced(name)).await
            }
        }
    }
}

fn unplaced(name: &str) -> Name {
    Name {
        text: name.to_owned(),
        place: None,
    }
}
