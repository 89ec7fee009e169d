//! `CREATE`: turns each kind of statement into a definition, and words its outcome.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use datafusion::sql::sqlparser::ast;
use mainstem_exec::secret::hide_sure_passwords;
use mainstem_plugin::Guarantee;
use mainstem_registry::Registry;
use mainstem_rows::schema::TopicSchema;
use mainstem_security::Site;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{
    Name, SERVERS_OPTION, WatermarkClause, WithOptions, kind_of, same_text,
};
use mainstem_views::registry::derive;

use super::undeclared::Inputs;
use super::undeclared_hints::with_later_columns;
use super::{Session, StatementResult, check_inputs, retention};
use crate::catalog::definitions::migration::with_nested_text;
use crate::catalog::definitions::{Catalog, Change, Definition};
use crate::catalog::permission::{PermissionError, check_drop, check_rows, require_admin, visible};
use crate::define::disorder::Disorder;
use crate::define::{Draft, free_insert_name};

const REPEATED_ROWS: &str = "a row can arrive twice here, after a crash or if you create the sink again; in a history, its copies have the same _partition and _offset";
const STORED_PASSWORD: &str = "everybody who can read the cluster can read this password; ${env:MAINSTEM_DB_PASSWORD} in its place keeps it on the worker";

impl Session {
    /// Creating something again with the same definition changes nothing, so a script can run twice.
    pub(super) async fn create_topic_schema(
        &mut self,
        name: &Name,
        schema: TopicSchema,
        statement: String,
    ) -> Result<StatementResult, SqlError> {
        let kind = kind_of(&schema);
        let same = |old: &Definition| old.kind() == kind && old.schema.as_ref() == Some(&schema);
        let cluster = self.connected().await?.cluster.clone();
        let new = |draft: Draft<'_>| Ok((draft.topic(schema.clone()), None));
        let created = self
            .create(name, (&statement, Inputs::None), same, new)
            .await?;
        if !created {
            self.adopt(name).await?;
        }
        let topic = &schema.topic;
        if statement.contains(SERVERS_OPTION) {
            self.warnings.push(format!(
                "{SERVERS_OPTION} has no effect: SQL reads topic {topic} of its own cluster"
            ));
        }
        let exists = cluster.find_topic(topic).await?.is_some();
        let note = match exists {
            true => String::new(),
            false if schema.is_table() => format!(
                ", which doesn't exist yet\nINSERT creates it compacted; before another producer writes, run: mainstem topic create {topic} --set cleanup.policy=compact"
            ),
            false => ", which doesn't exist yet".to_owned(),
        };
        let registry = self.registry();
        let loss = retention::will_lose((&cluster, &registry), &name.text, &schema, exists);
        self.warnings.extend(loss.await?);
        if created && exists && schema.is_table() && self.catalog().await?.over(topic).count() == 1
        {
            self.warnings
                .extend(retention::old_rows(&cluster, &name.text, topic).await?);
        }
        let done = StatementResult::Done(match created {
            true => format!("created {} over topic {topic}{note}", name.text),
            false => format!("{} is unchanged", name.text),
        });
        self.warn_of_disorder(name, done).await
    }

    /// Warns of a password that is stored as text. That happens on other brokers, unless the user has given a key.
    pub(super) async fn password_note(
        &mut self,
        statement: &str,
    ) -> Result<Option<&'static str>, SqlError> {
        let cluster = &self.connected().await?.cluster;
        let is_exposed = hide_sure_passwords(statement) != statement
            && !cluster.is_mainstem().await?
            && cluster.sealing_keys().await?.is_empty();
        Ok(is_exposed.then_some(STORED_PASSWORD))
    }

    /// An inferred source stays once somebody has declared it.
    async fn adopt(&mut self, name: &Name) -> Result<(), SqlError> {
        let rights = self.rights.clone();
        let decide = async |all: &Catalog| -> Result<Vec<Change>, SqlError> {
            let Some(old) = all.get(&name.text).filter(|old| old.is_inferred()) else {
                return Ok(Vec::new());
            };
            check_drop(&rights, &name.text, old)?;
            Ok(vec![(name.text.clone(), Some(old.clone().declared()))])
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
    ) -> Result<StatementResult, SqlError> {
        let same = |old: &Definition| same_text(&old.statement, &statement);
        let new = |draft: Draft<'_>| {
            check_inputs(&query, draft.catalog)?;
            Ok((draft.plain_view(query.clone())?, None))
        };
        let created = self.create(name, (&statement, Inputs::Query(&query)), same, new);
        Ok(StatementResult::Done(match created.await? {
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
    ) -> Result<StatementResult, SqlError> {
        check_rows(&self.rights, &schema.topic)?;
        let catalog = self.catalog().await?;
        // Without the option `nested`, an existing source keeps its choice.
        let texts = [Some(statement.clone()), with_nested_text(&statement)];
        let old = catalog.get(&name.text).filter(|old| {
            texts
                .iter()
                .flatten()
                .any(|it| same_text(&old.statement, it))
        });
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
        Registry::for_statement(self.options.clone()).with_rights(&self.rights)
    }

    pub(super) async fn create_view(
        &mut self,
        name: &Name,
        (query, options): (Box<ast::Query>, WithOptions),
        statement: String,
    ) -> Result<StatementResult, SqlError> {
        let same = |old: &Definition| same_text(&old.statement, &statement);
        let new = |draft: Draft<'_>| {
            check_inputs(&query, draft.catalog)?;
            let catalog = draft.catalog;
            let planned = draft.view(name, query.clone(), options.clone());
            let (definition, query) =
                planned.map_err(|error| with_later_columns(error, &query, catalog))?;
            Ok((definition, Some(query)))
        };
        let created = self
            .create(name, (&statement, Inputs::Query(&query)), same, new)
            .await?;
        let started = self.started(name, created).await?;
        if created {
            Box::pin(self.warn_of_spellings(&name.text, &query)).await?;
            let (catalog, cluster) = (
                self.catalog().await?,
                self.connected().await?.cluster.clone(),
            );
            let partial = Box::pin(retention::copied_in_part(&cluster, &name.text, &catalog));
            self.warnings.extend(partial.await?);
        }
        Ok(started)
    }

    /// Starts a job that writes to a source or table. It is called `insert_into_` and the target's name; the next one gets a number.
    pub(super) async fn insert(
        &mut self,
        into: &Name,
        (query, options): (Box<ast::Query>, WithOptions),
        statement: String,
    ) -> Result<StatementResult, SqlError> {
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
        let hidden = self.hidden_topics(vec![into.text.clone()], &shown).await?;
        self.warnings.extend(hidden);
        let started = self.started(&name, created).await?;
        self.warn_of_disorder(&name, started).await
    }

    /// Adds a warning if this source or job is part of a [`Disorder`].
    async fn warn_of_disorder(
        &mut self,
        name: &Name,
        mut outcome: StatementResult,
    ) -> Result<StatementResult, SqlError> {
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
        if let (StatementResult::Done(text), Some(own)) = (&mut outcome, own) {
            *text = format!("{text}\nwarning: {}; {}", own.cause(), Disorder::REMEDY);
        }
        Ok(outcome)
    }

    pub(super) async fn create_sink(
        &mut self,
        name: &Name,
        (from, options): (Name, WithOptions),
        statement: String,
    ) -> Result<StatementResult, SqlError> {
        require_admin(&self.rights, PermissionError::Sink)?;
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
            if let Some(sink) = definition.sink_mut() {
                sink.refills_from.clone_from(&refills_from);
                let near = |file| Site::id_above(file).or((!is_lone).then(String::new));
                sink.near = sink.file.as_deref().and_then(near);
            }
            Ok((definition, None))
        };
        let created = self
            .create(name, (&statement, Inputs::Name(&from)), same, new)
            .await?;
        let started = self.started(name, created).await?;
        let notes = [
            self.password_note(&statement).await?,
            may_repeat.into_inner().then_some(REPEATED_ROWS),
        ];
        let notes = notes.into_iter().flatten();
        Ok(match started {
            StatementResult::Done(line) => {
                StatementResult::Done(notes.fold(line, |all, note| all + "\n" + note))
            }
            started => started,
        })
    }
}
