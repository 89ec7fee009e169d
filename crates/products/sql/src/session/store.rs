//! Stores a new definition with its inferred sources, if its name is free and the user has the rights.

use std::sync::OnceLock;

use mainstem_access::Permissions;
use mainstem_dialect::meaning::syntax_warnings;
use mainstem_syntax::error::{ErrorClass, SqlError};
use mainstem_syntax::statement::{Name, ObjectKind};

use super::Session;
use super::drop::check_dropped;
use super::hiding::check_new_name;
use super::undeclared::{Inferred, Inputs};
use crate::catalog::definitions::{Catalog, Change, Definition, Definitions, Unfinished};
use crate::catalog::permission::{PermissionError, check_drop, check_new, visible};
use crate::define::{Draft, Query, check_dead_letters};

impl Session {
    /// Stores a definition unless the same one exists. Returns false if it does.
    pub(super) async fn create(
        &mut self,
        name: &Name,
        (statement, inputs): (&str, Inputs<'_>),
        same: impl Fn(&Definition) -> bool,
        new: impl Fn(Draft<'_>) -> Result<(Definition, Option<Query>), SqlError>,
    ) -> Result<bool, SqlError> {
        let cluster = self.connected().await?.cluster.clone();
        let mut definitions = Definitions::new(cluster.clone());
        let mut all = definitions.catalog().await?;
        let mut shown = visible(&self.rights, all.clone());
        if exists(name, &same, (&all, &shown))? {
            return Box::pin(self.resume_creation((name, statement), &all, new)).await;
        }
        // A topic of this name here would keep the source's from following.
        if cluster.recovery().await?.is_some_and(|it| it.is_standby) {
            return Err(
                SqlError::new("this cluster is a standby").hint("run the statement at its source")
            );
        }
        let mut captured = Vec::from_iter(inputs.names().into_iter().map(|it| it.text));
        captured.retain(|it| all.database_of(it).is_some());
        if !captured.is_empty() {
            Box::pin(self.add_new_columns(&captured, &shown)).await?;
            all = definitions.catalog().await?;
            shown = visible(&self.rights, all.clone());
        }
        if let Inputs::Query(query) = inputs {
            self.warnings.extend(syntax_warnings(query));
        }
        let inferred = self.infer(inputs, &shown).await?;
        check_not_inferred(name, &inferred)?;
        let shown = inferred.added_to(shown);
        // Errors of the planner name tables and columns, so it first sees only what the user may.
        // A trial takes too long for the change below, which excludes other writers.
        if self.rights.caller().is_some() || !all.asides.is_empty() {
            let planned = new(self.draft(statement, &shown))?;
            let mut all = all;
            new_sources(&self.rights, &inferred, &mut all)?;
            check_new(&self.rights, (&name.text, &planned.0), &all)?;
            Box::pin(self.try_for_leftover(planned, &all)).await?;
        }
        let (hiding, mut leftover) = (OnceLock::new(), None);
        let decide = async |all: &Catalog| -> Result<Vec<Change>, SqlError> {
            leftover = None;
            if exists(name, &same, (all, &visible(&self.rights, all.clone())))? {
                return Ok(Vec::new());
            }
            let all = &mut all.clone();
            let mut changes = new_sources(&self.rights, &inferred, all)?;
            let (mut definition, query) = new(self.draft(statement, all))?;
            definition.number = all.next_number();
            definition.owner = self.rights.caller().map(ToString::to_string);
            check_new(&self.rights, (&name.text, &definition), all)?;
            let warning = check_new_name(&cluster, &self.rights, &name.text, &definition).await?;
            hiding.get_or_init(|| warning);
            check_dead_letters(&definition, all).map_err(|error| error.at(name.place))?;
            check_free(&name.text, &definition, all).map_err(|error| error.at(name.place))?;
            if let Some(query) = query
                && let Some(query) = self.prepare(&cluster, query, all).await?
            {
                definition.unfinished = Some(Unfinished::Create(name.text.clone()));
                leftover = Some((definition.number, query));
            }
            changes.push((name.text.clone(), Some(definition)));
            Ok(changes)
        };
        definitions.change(decide).await?;
        for (name, source) in &inferred.sources {
            self.audit("sql.create", name, None, Some(&source.statement));
        }
        self.warnings.extend(inferred.warnings);
        self.warnings.extend(hiding.into_inner().flatten());
        self.audit("sql.create", &name.text, None, Some(statement));
        if let Some(leftover) = leftover {
            Box::pin(self.take_leftover(name, leftover)).await?;
        }
        Ok(true)
    }

    /// Finishes the statement of a view that was interrupted before it had its topic. Returns false for any other definition.
    async fn resume_creation(
        &mut self,
        (name, statement): (&Name, &str),
        all: &Catalog,
        new: impl Fn(Draft<'_>) -> Result<(Definition, Option<Query>), SqlError>,
    ) -> Result<bool, SqlError> {
        let Some(held) = all.get(&name.text).filter(|it| it.awaits_leftover()) else {
            return Ok(false);
        };
        check_drop(&self.rights, &name.text, held)?;
        let others = all.without(|it| it == name.text);
        let plan = |session: &Self| new(session.draft(statement, &others));
        self.try_for_leftover(plan(self)?, &others).await?;
        if let (_, Some(query)) = plan(self)? {
            self.take_leftover(name, (held.number, query)).await?;
        }
        Ok(true)
    }

    pub(super) fn draft<'a>(&'a self, statement: &'a str, catalog: &'a Catalog) -> Draft<'a> {
        Draft {
            statement,
            directory: &self.directory,
            catalog,
            conventions: self.conventions(),
        }
    }
}

fn check_not_inferred(name: &Name, inferred: &Inferred) -> Result<(), SqlError> {
    if inferred.sources.iter().all(|(it, _)| *it != name.text) {
        return Ok(());
    }
    let message = format!("{} is the name of the topic that it reads", name.text);
    Err(SqlError::new(message)
        .hint("choose another name")
        .at(name.place))
}

/// Adds the inferred sources that the catalog lacks, and returns the changes that store them.
pub(super) fn new_sources(
    rights: &Permissions,
    inferred: &Inferred,
    all: &mut Catalog,
) -> Result<Vec<Change>, SqlError> {
    let mut changes = Vec::new();
    all.heirs.clone_from(&inferred.heirs);
    for (name, source) in &inferred.sources {
        if all.get(name).is_none() {
            check_dropped(name, all)?;
            check_new(rights, (name, source), all)?;
            let owner = rights.caller().map(ToString::to_string);
            all.append(
                name.clone(),
                Definition {
                    owner,
                    ..source.clone()
                },
            );
            changes.push((name.clone(), all.get(name).cloned()));
        } else if all.topic_of(name) != Some(name) {
            return Err(PermissionError::Taken { name: name.clone() }.into());
        }
    }
    Ok(changes)
}

/// Fails if a function has the name, or if a replacement would miss the new definition.
pub(super) fn check_free(name: &str, new: &Definition, all: &Catalog) -> Result<(), SqlError> {
    check_dropped(name, all)?;
    if all.asides.contains_key(name) {
        let name = name.to_owned();
        return Err(PermissionError::Taken { name }.into());
    }
    let writers = new.schema.iter().flat_map(|it| all.writers(&it.topic));
    all.check_settled(
        new.uses()
            .chain([name])
            .chain(writers.map(|(name, _)| name)),
    )
}

/// Whether the same definition exists. Fails if another one has its name.
fn exists(
    name: &Name,
    same: impl Fn(&Definition) -> bool,
    (all, shown): (&Catalog, &Catalog),
) -> Result<bool, SqlError> {
    let readable = shown.check_readable(&name.text);
    readable.map_err(|error| error.at(name.place))?;
    match shown.get(&name.text) {
        Some(old) if same(old) => Ok(true),
        Some(old) => {
            let message = format!("\"{}\" exists with another definition", name.text);
            let mut hint = format!("DROP {} {} first", old.kind(), name.text);
            if !matches!(old.kind(), ObjectKind::Sink | ObjectKind::Insert) {
                hint += ", or write CREATE OR REPLACE";
            }
            Err(SqlError::new(message)
                .of(ErrorClass::TableExists)
                .hint(hint)
                .at(name.place))
        }
        None if all.get(&name.text).is_some() => {
            let taken = PermissionError::Taken {
                name: name.text.clone(),
            };
            Err(SqlError::from(taken).at(name.place))
        }
        None => Ok(false),
    }
}
