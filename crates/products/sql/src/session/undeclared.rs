//! Topics that no source describes. A query infers their columns each time. A definition stores them as a source, so that they never change below it.

use std::collections::BTreeSet;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::sql::sqlparser::ast;
use futures::future::LocalBoxFuture;
use mainstem_access::Operation;
use mainstem_dialect::computed::parse;
use mainstem_rows::schema::{Format, TopicSchema, identifier, named, quoted};
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{
    Name, ObjectKind, Parsed, Statement, generated, missing_columns, relations,
};
use mainstem_views::registry::derive;

use super::sample::Sample;
use super::undeclared_hints::{check_spelling, doubts};
use super::{Session, retention};
use crate::catalog::definitions::{Catalog, Definition, Heirs, TopicDetails};
use crate::catalog::permission::allows_topic;

/// A query that reads only sources, tables and materialized views of its catalog.
pub(super) struct Resolved {
    pub(super) query: Box<ast::Query>,
    pub(super) catalog: Catalog,
    pub(super) warnings: Vec<String>,
    /// See [`Inferred::typed_topics`].
    pub(super) typed_topics: Vec<String>,
}

/// Sources for undeclared topics.
#[derive(Default)]
pub(super) struct Inferred {
    pub(super) sources: Vec<(String, Definition)>,
    pub(super) warnings: Vec<String>,
    /// The topics whose column types come from a loaded file.
    pub(super) typed_topics: Vec<String>,
    pub(super) heirs: Heirs,
}

/// What a statement reads.
#[derive(Clone, Copy)]
pub(super) enum Inputs<'a> {
    None,
    Name(&'a Name),
    Query(&'a ast::Query),
}

impl Inputs<'_> {
    pub(super) fn names(self) -> Vec<Name> {
        match self {
            Self::None => Vec::new(),
            Self::Name(name) => vec![name.clone()],
            Self::Query(query) => relations(query),
        }
    }
}

impl Inferred {
    fn heir_names(&self) -> Vec<Name> {
        let all = BTreeSet::from_iter(self.heirs.values().flatten().cloned());
        all.into_iter()
            .map(|text| Name { text, place: None })
            .collect()
    }

    /// Adds the sources whose names are free, in memory only.
    pub(super) fn added_to(&self, mut catalog: Catalog) -> Catalog {
        catalog.heirs.extend(self.heirs.clone());
        for (name, source) in &self.sources {
            if catalog.get(name).is_none() {
                catalog.append(name.clone(), source.clone());
            }
        }
        catalog
    }
}

impl Session {
    /// Expands plain views, and adds undeclared topics. It sends no request if the query has neither.
    pub(super) async fn resolve(
        &mut self,
        mut query: Box<ast::Query>,
        mut catalog: Catalog,
    ) -> Result<Resolved, SqlError> {
        let views = catalog.expand(&mut query)?.expansion.views;
        let mut inferred = self.infer(Inputs::Query(&query), &catalog).await?;
        // The columns that were stored for somebody's view must not hide newer records from a query.
        for name in relations(&query).into_iter().chain(inferred.heir_names()) {
            if let Some(stored) = catalog.get(&name.text).filter(|it| it.is_inferred()) {
                let outdated = stored.missing_columns(&name.text);
                let rest = catalog.without(|other| other == name.text);
                let only = self.infer_names(vec![name], Inputs::Query(&query), &rest);
                // The stored ones still serve if the topic is empty now.
                if let Ok(new) = only.await
                    && !new.sources.is_empty()
                {
                    catalog = new.added_to(rest);
                    inferred.warnings.retain(|it| Some(it) != outdated.as_ref());
                    inferred.warnings.extend(new.warnings);
                    inferred.typed_topics.extend(new.typed_topics);
                }
            }
        }
        inferred
            .warnings
            .extend(self.hidden_topics(views, &catalog).await?);
        let catalog = inferred.added_to(catalog);
        catalog.inherit(&mut query)?;
        Ok(Resolved {
            query,
            catalog,
            warnings: inferred.warnings,
            typed_topics: inferred.typed_topics,
        })
    }

    /// Everything that the user can query. An undeclared topic has no kind.
    pub async fn relations(&mut self) -> Result<Vec<(String, Option<ObjectKind>)>, SqlError> {
        let catalog = self.catalog().await?;
        let mut topics = self.readable_topics().await?;
        topics.retain(|topic| catalog.get(topic).is_none());
        let mut declared = catalog.in_order();
        declared
            .retain(|(_, found)| found.schema.is_some() || found.kind() == ObjectKind::PlainView);
        let declared = declared
            .into_iter()
            .map(|(name, found)| (name.to_owned(), Some(found.kind())));
        Ok(declared
            .chain(topics.into_iter().map(|topic| (topic, None)))
            .collect())
    }

    /// The columns of `SELECT * FROM name`.
    pub fn columns<'a>(
        &'a mut self,
        name: &'a str,
    ) -> LocalBoxFuture<'a, Result<SchemaRef, SqlError>> {
        Box::pin(async move {
            let all = generated(&format!("SELECT * FROM {}", quoted(name)))?;
            self.columns_of(all).await
        })
    }

    pub(super) fn columns_of(
        &mut self,
        query: Box<ast::Query>,
    ) -> LocalBoxFuture<'_, Result<SchemaRef, SqlError>> {
        Box::pin(async move {
            let catalog = self.catalog().await?;
            let Resolved { query, catalog, .. } = self.resolve(query, catalog).await?;
            catalog.columns_of(&query)
        })
    }

    pub(super) async fn readable_topics(&mut self) -> Result<Vec<String>, SqlError> {
        let mut topics = self.connected().await?.cluster.topics().await?;
        topics.retain(|it| {
            !it.counts_as_internal() && allows_topic(&self.rights, Operation::Read, &it.name)
        });
        let mut names: Vec<String> = topics.into_iter().map(|topic| topic.name).collect();
        names.sort();
        Ok(names)
    }

    /// To the user, a topic that they may not read doesn't exist. The planner reports unknown names, unless there is a better hint.
    pub(super) async fn infer(
        &mut self,
        inputs: Inputs<'_>,
        catalog: &Catalog,
    ) -> Result<Inferred, SqlError> {
        let mut names = inputs.names();
        let texts = names.iter().map(|name| name.text.clone()).collect();
        let stored = names
            .iter()
            .filter_map(|it| catalog.get(&it.text)?.missing_columns(&it.text));
        let stored = Vec::from_iter(stored);
        let mut read = BTreeSet::new();
        for name in names.iter().filter(|_| matches!(inputs, Inputs::Query(_))) {
            let plain = catalog
                .get(&name.text)
                .filter(|it| it.kind() == ObjectKind::PlainView);
            let inner = plain
                .into_iter()
                .flat_map(|it| it.views())
                .filter_map(|it| catalog.get(it));
            read.extend(
                plain
                    .into_iter()
                    .chain(inner)
                    .flat_map(|it| it.reads.clone()),
            );
            read.insert(name.text.clone());
        }
        let heirs = Box::pin(self.heirs_of(&read, catalog)).await?;
        for text in heirs.values().flatten().cloned() {
            if names.iter().all(|it| it.text != text) {
                names.push(Name { text, place: None });
            }
        }
        let mut inferred = self.infer_names(names, inputs, catalog).await?;
        inferred.heirs = heirs;
        inferred.warnings.extend(stored);
        inferred
            .warnings
            .extend(self.hidden_topics(texts, catalog).await?);
        Ok(inferred)
    }

    async fn infer_names(
        &mut self,
        mut names: Vec<Name>,
        inputs: Inputs<'_>,
        catalog: &Catalog,
    ) -> Result<Inferred, SqlError> {
        names.retain(|name| catalog.get(&name.text).is_none());
        let mut inferred = Inferred::default();
        if names.is_empty() {
            return Ok(inferred);
        }
        let topics = self.readable_topics().await?;
        let cluster = self.connected().await?.cluster.clone();
        for name in names {
            if !topics.contains(&name.text) {
                check_spelling(&name, &topics, catalog)?;
                continue;
            }
            if let Some(table) = Box::pin(self.captured(&name.text, catalog)).await? {
                inferred.warnings.extend(table.missing_columns(&name.text));
                inferred.sources.push((name.text, table));
                continue;
            }
            let sample = self.sample(&name.text).await?;
            let found = self.source_for(&name.text, &sample).await;
            let (source, rows) = found.map_err(|error| SqlError {
                place: name.place,
                ..error
            })?;
            if !rows.is_table() && retention::compacts(&cluster, &name.text).await? {
                inferred.warnings.push(format!(
                    "topic {} is compacted, and old versions of a row count as rows here; for the newest of each key, declare a TABLE with a PRIMARY KEY",
                    name.text
                ));
            }
            if let (Inputs::Query(query), Format::Json | Format::Csv { .. }) = (inputs, rows.format)
            {
                inferred.warnings.extend(doubts(query, &rows, &sample));
            }
            if !sample.survey.fields().is_empty() {
                inferred.typed_topics.push(name.text.clone());
            }
            inferred.warnings.extend(source.missing_columns(&name.text));
            inferred.sources.push((name.text, source));
        }
        Ok(inferred)
    }

    /// The source that declares a topic under its own name, and its rows.
    async fn source_for(
        &self,
        topic: &str,
        sample: &Sample,
    ) -> Result<(Definition, TopicSchema), SqlError> {
        let unknown = || {
            SqlError::new(format!(
                "topic {topic} has no schema and no records that show its columns"
            ))
            .hint(format!(
                "CREATE SOURCE {} (column TYPE, ...)",
                identifier(topic)
            ))
        };
        let proposed = self.proposal(topic, topic, Format::Json, sample).await?;
        let proposed = proposed.ok_or_else(unknown)?;
        if !proposed.is_key_known {
            let error = SqlError::new(format!(
                "topic {topic} has changes of rows, so it needs a TABLE"
            ));
            return Err(error.hint(proposed.hint()));
        }
        let parsed = parse(&proposed.statement)?.pop().ok_or_else(unknown)?;
        let rows = self.rows_of(parsed.statement).await?;
        let rows = rows.ok_or_else(unknown)?;
        let details = TopicDetails {
            is_inferred: true,
            left_out: proposed.left_out,
            ..TopicDetails::default()
        };
        let source = Definition {
            statement: parsed.text,
            ..Definition::of_topic(rows.clone(), details)
        };
        Ok((source, rows))
    }

    /// Completes a `CREATE TABLE` that has only a primary key with the columns that a query of its topic gets.
    pub(super) async fn add_columns(&mut self, parsed: &mut Parsed) -> Result<(), SqlError> {
        let Parsed {
            statement, text, ..
        } = match parsed {
            Parsed {
                statement: Statement::Replace { create, .. },
                ..
            } => &mut **create,
            plain => plain,
        };
        let Statement::CreateWithKey { name, topic, key } = statement.clone() else {
            return Ok(());
        };
        self.connected().await?;
        let (_, rows) = self.source_for(&topic, &self.sample(&topic).await?).await?;
        if rows.format != Format::Json {
            return Err(self.propose(&name, &topic, Format::Json).await?);
        }
        let key = key.iter().map(|part| {
            let column = named(&rows.columns, &part.text, |it| &it.name);
            identifier(column.map_or(&part.text, |it| &it.name))
        });
        *text = format!(
            "CREATE TABLE {} ({}, PRIMARY KEY ({})) WITH (topic = '{topic}')",
            identifier(&name.text),
            rows.declarations().join(", "),
            Vec::from_iter(key).join(", ")
        );
        // The user hasn't seen this text, so its places mean nothing.
        let place = name.place;
        let mut whole = parse(text).map_err(|error| SqlError { place, ..error })?;
        let Some(Statement::CreateTopic { schema, .. }) = whole.pop().map(|it| it.statement) else {
            return Err(missing_columns(&name));
        };
        *statement = Statement::CreateTopic { name, schema };
        Ok(())
    }

    /// The rows that a `CREATE SOURCE` or `CREATE TABLE` declares.
    pub(super) async fn rows_of(
        &self,
        statement: Statement,
    ) -> Result<Option<TopicSchema>, SqlError> {
        Ok(match statement {
            Statement::CreateTopic { schema, .. } => Some(schema),
            Statement::CreateFromRegistry {
                schema,
                key,
                watermark,
                is_typed,
                ..
            } => {
                crate::catalog::permission::check_rows(&self.rights, &schema.topic)?;
                Some(derive(&self.registry(), schema, key, watermark, is_typed).await?)
            }
            _ => None,
        })
    }
}
