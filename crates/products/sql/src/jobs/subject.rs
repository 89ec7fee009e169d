//! Turns a stored definition into the view or the sink that it runs.

use std::collections::BTreeMap;
use std::sync::Arc;

use mainstem_exec::sink::SinkJob;
use mainstem_jobs::{Job, Relay, late_topic};
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{FunctionService, Statement};

use super::stored_sink::stored_sink;
use super::view::View;
use crate::catalog::definitions::next::Role;
use crate::catalog::definitions::trial::TrialNames;
use crate::catalog::definitions::{Catalog, Definition};

#[derive(Clone)]
pub(crate) enum Subject {
    View(Box<View>),
    Sink(Box<SinkJob>),
}

impl Subject {
    /// What a stored job runs.
    pub(crate) fn of(
        job @ (name, definition): (&str, &Definition),
        catalog: &Catalog,
    ) -> Result<Self, SqlError> {
        if let Some(Role::Builds(view)) = definition.role() {
            return Self::next_version(view, catalog);
        }
        if let Some(trial) = definition.trial() {
            let mut view = Self::of((name, &trial.definition), catalog)?.into_view()?;
            let own = TrialNames::of_job(name);
            (view.name, view.topic, view.dead_letters) = (own.job, own.rows, own.dead_letters);
            (view.topics, view.reconcile) = (Arc::new(trial.inputs.clone()), None);
            return Ok(Self::View(view.into()));
        }
        let (statement, services) = expanded(job, catalog)?;
        let mut view = match statement {
            Some(Statement::CreateView {
                name,
                query,
                options,
            }) => View::new(&name, query, options, catalog.topics())?,
            Some(Statement::Insert {
                into,
                query,
                options,
            }) => View::insert(name, &into, (query, services), options, catalog.topics())?,
            Some(Statement::CreateSink { .. }) => {
                return Ok(Self::Sink(stored_sink(definition, catalog)?.into()));
            }
            _ => return Err(SqlError::new("this isn't a view or a sink")),
        };
        if let Some(query) = definition.query() {
            (view.edition, view.surroundings.has_raw_keys) = (query.edition, query.has_raw_keys);
            view.conventions = query.conventions.clone();
        }
        view.stores_sources = definition.stores_sources();
        view.surroundings.created_ms = Some((definition.number / 1000).cast_signed());
        for input in &definition.reads {
            let tables = catalog
                .origin_rows(input)
                .into_iter()
                .filter(|it| it.is_table());
            (view.surroundings.origins).extend(tables.map(|it| it.topic.clone()));
            if let Some(topic) = catalog.topic_of(input) {
                view.surroundings
                    .upstream
                    .insert(topic.to_owned(), catalog.upstream(topic));
            }
            if catalog.get(input).is_some_and(|it| it.is_inferred()) {
                view.surroundings.guessed.insert(input.clone());
            }
        }
        Ok(Self::View(view.into()))
    }

    pub(crate) fn into_view(self) -> Result<View, SqlError> {
        match self {
            Self::View(view) => Ok(*view),
            Self::Sink(_) => Err(SqlError::new("this isn't a view")),
        }
    }

    /// A view as it will run after its replacement.
    pub(crate) fn successor(name: &str, catalog: &Catalog) -> Result<View, SqlError> {
        let next = catalog.get(name).and_then(|it| it.next.as_ref());
        let next = next.ok_or_else(|| SqlError::new(format!("{name} has no next version")))?;
        Self::of((name, &next.definition), &catalog.after(&next.root.0))?.into_view()
    }

    /// The next version of a view. It reads and writes the topics of the next versions, and has the same state as it will have later.
    fn next_version(name: &str, catalog: &Catalog) -> Result<Self, SqlError> {
        let missing = || SqlError::new(format!("{name} has no next version"));
        let next = catalog
            .get(name)
            .and_then(|it| it.next.as_ref())
            .ok_or_else(missing)?;
        let (after, own) = (
            catalog.after(&next.root.0),
            next.built.clone().ok_or_else(missing)?,
        );
        let mut view = Self::of((name, &next.definition), &after)?.into_view()?;
        let mut granted = vec![own.rows.clone(), own.dead_letters.clone()];
        granted.extend(
            next.definition
                .has_late_topic()
                .then(|| late_topic(&own.job)),
        );
        let (mut topics, mut ids) = (BTreeMap::new(), BTreeMap::new());
        for (other, _, next) in catalog.replaced(&next.root.0) {
            if let (Some(built), Some(topic)) = (&next.built, after.topic_of(other)) {
                topics.insert(topic, built.rows.clone());
                ids.insert(Job::new(other, &[]).id(), Job::new(&built.job, &[]).id());
            }
        }
        let moved = |topic: &str| topics.get(topic).map_or(topic, String::as_str).to_owned();
        for rows in Arc::make_mut(&mut view.topics).values_mut() {
            rows.topic = moved(&rows.topic);
        }
        for (topic, mut relays) in std::mem::take(&mut view.surroundings.upstream) {
            for Relay { id, input } in &mut relays {
                (*id, *input) = (ids.get(id).unwrap_or(id).clone(), moved(input).into());
            }
            granted.extend(topics.get(&*topic).cloned());
            view.surroundings.upstream.insert(moved(&topic), relays);
        }
        let topic = std::mem::replace(&mut view.topic, own.rows);
        let subjects = if next.renews_subjects {
            view.topic.clone()
        } else {
            topic
        };
        view.surroundings.beside = Some((subjects, granted));
        (view.name, view.dead_letters, view.reconcile) = (own.job, own.dead_letters, None);
        Ok(Self::View(view.into()))
    }
}

/// The statement of a job, with the plain views that it reads. Also returns the services that it calls.
fn expanded(
    (name, definition): (&str, &Definition),
    catalog: &Catalog,
) -> Result<(Option<Statement>, Vec<FunctionService>), SqlError> {
    catalog.check_runnable(name)?;
    let parsed = mainstem_dialect::computed::parse(&definition.statement)?;
    let mut statement = parsed.into_iter().next().map(|parsed| parsed.statement);
    let mut services = Vec::new();
    if let Some(Statement::CreateView { query, .. } | Statement::Insert { query, .. }) =
        &mut statement
    {
        let functions = definition.functions().iter();
        services = catalog
            .expand_with(
                query,
                &functions.map(|(name, it)| (&**name, &**it)).collect(),
            )?
            .services;
        catalog.inherit_from(query, definition.heirs())?;
    }
    Ok((statement, services))
}
