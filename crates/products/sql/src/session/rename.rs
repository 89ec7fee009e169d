//! `ALTER ... RENAME TO`. Plain views follow the name, and so do materialized views that of a plain one.
//! A materialized view takes its state along, and a topic that has its name.

use std::collections::BTreeMap;

use mainstem_access::{Operation, Permissions};
use mainstem_client::{Cluster, Renewal, when};
use mainstem_dialect::computed::parse;
use mainstem_exec::handover::HandoverSide;
use mainstem_exec::topics;
use mainstem_jobs::{dead_letter_topic, late_topic};
use mainstem_rows::schema::identifier;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{Name, ObjectKind, Statement, with_input, with_name};

use super::drop::is_leftover;
use super::hiding::check_new_name;
use super::output::{check_empty, deleted_leftover};
use super::replace::check_owner;
use super::store::check_free;
use super::{Session, StatementResult, missing};
use crate::catalog::definitions::next::{Built, Next, Phase};
use crate::catalog::definitions::{Catalog, Change, Definition, OWN_RESTART};
use crate::catalog::permission::{PermissionError, check_new, require_topic, visible};

/// The topic that a dropped view has left under the new name, and the one that takes its place.
struct Displacement {
    id: String,
    copy: Renewal,
}

impl Session {
    pub(super) async fn rename(
        &mut self,
        kind: ObjectKind,
        (name, to): (&Name, &Name),
        if_exists: bool,
    ) -> Result<StatementResult, SqlError> {
        let (rights, cluster) = (self.rights.clone(), self.connected().await?.cluster.clone());
        let all = self.connected().await?.definitions.catalog().await?;
        let shown = visible(&rights, all.clone());
        shown.check_readable(&name.text)?;
        let old = match shown.get(&name.text) {
            // PostgreSQL takes ALTER TABLE for views too.
            Some(old) if old.kind() == kind || kind == ObjectKind::Table => old,
            Some(old) => {
                return Err(
                    SqlError::new(format!("{} is a {}", name.text, old.kind())).at(name.place)
                );
            }
            None if if_exists => {
                return Ok(StatementResult::Done(format!(
                    "{} doesn't exist",
                    name.text
                )));
            }
            None => return Err(missing(name, &shown)),
        };
        let decide = |all: &Catalog| changes(&rights, (&name.text, old), &to.text, all);
        let changes = decide(&all).map_err(|error| error.at(to.place))?;
        let new = changes[1]
            .1
            .as_ref()
            .expect("the second change has the new name");
        let hiding = check_new_name(&cluster, &rights, &to.text, new).await?;
        let mut done = format!("renamed {} to {}", name.text, to.text);
        let (from, into) = (Built::of(&name.text, old), Built::of(&to.text, new));
        if old.is_job() {
            self.check_movable(&cluster, &from.side(old), &into.side(new))
                .await?;
        }
        let (moves, mut displacement) = (old.is_job() && from.rows != into.rows, None);
        if moves {
            displacement = self.create_copy(&cluster, (&from, &into), &all).await?;
            done += &format!(", and moved its rows to topic {}", into.rows);
        }
        let store = async |all: &Catalog| {
            let mut changes = decide(all)?;
            if moves {
                add_displacement(&cluster, (&into.rows, &displacement), all, &mut changes).await?;
            }
            Ok(changes)
        };
        self.connected().await?.definitions.change(store).await?;
        let deleted = displacement.map(|_| deleted_leftover(&into.rows));
        self.warnings.extend(deleted);
        self.audit(
            "sql.rename",
            &name.text,
            Some(&old.statement),
            Some(&new.statement),
        );
        self.warnings.extend(hiding);
        if old.is_job() {
            self.await_switch(&to.text).await?;
            self.jobs.remove(&name.text);
            self.jobs.insert(to.text.clone());
        }
        Ok(StatementResult::Done(done))
    }

    /// The switch copies the topics as the user, and then deletes them.
    async fn check_movable(
        &self,
        cluster: &Cluster,
        from: &HandoverSide,
        to: &HandoverSide,
    ) -> Result<(), SqlError> {
        for topic in from.topics().iter().filter(|it| !to.topics().contains(it)) {
            if cluster.find_topic(topic).await?.is_some() {
                require_topic(&self.rights, Operation::Read, topic)?;
                require_topic(&self.rights, Operation::Delete, topic)?;
            }
        }
        Ok(())
    }

    /// Creates the topic that a view moves to. If a dropped view has left that topic, it only checks, and leaves the rest to the switch.
    async fn create_copy(
        &self,
        cluster: &Cluster,
        (from, into): (&Built, &Built),
        all: &Catalog,
    ) -> Result<Option<Displacement>, SqlError> {
        let user = Cluster::connect(self.options.with_rights(&self.rights)).await?;
        let old = Renewal::plan(cluster, &from.rows, &[]).await?;
        let mut copy =
            old.ok_or_else(|| SqlError::new(format!("topic {} doesn't exist", from.rows)))?;
        copy.topic.clone_from(&into.rows);
        if let Some(found) = cluster.find_topic(&into.rows).await? {
            if is_leftover(cluster, &into.rows, all).await? {
                require_topic(&self.rights, Operation::Delete, &into.rows)?;
                copy.check(&user).await?;
                return Ok(Some(Displacement { id: found.id, copy }));
            }
            check_empty(cluster, &into.rows).await?;
            require_topic(&self.rights, Operation::AlterConfigs, &into.rows)?;
        }
        Ok(copy.apply(cluster, &user).await.map(|()| None)?)
    }
}

/// Removes the old name, stores the new one, and lets the readers follow, in this order.
fn changes(
    rights: &Permissions,
    (name, old): (&str, &Definition),
    to: &str,
    all: &Catalog,
) -> Result<Vec<Change>, SqlError> {
    check_owner(rights, name, (all, &visible(rights, all.clone())))?;
    if all.get(name) != Some(old) {
        let message = format!("somebody has changed {name} meanwhile");
        return Err(SqlError::new(message));
    }
    let (mut new, readers) = renamed((name, old), to, all)?;
    if let Some(next) = &mut new.next {
        next.author = rights.caller().map(ToString::to_string);
    }
    check_new(rights, (to, &new), &all.without(|it| it == name))?;
    let changes = [(name.to_owned(), None), (to.to_owned(), Some(new))];
    Ok(changes.into_iter().chain(readers).collect())
}

/// Tells the switch to delete the rows of a dropped view. Fails if somebody has written to the new topic meanwhile.
async fn add_displacement(
    cluster: &Cluster,
    (topic, displacement): (&str, &Option<Displacement>),
    all: &Catalog,
    changes: &mut [Change],
) -> Result<(), SqlError> {
    let next = changes[1].1.as_mut().and_then(|it| it.next.as_mut());
    match next.zip(displacement.as_ref()) {
        Some((next, Displacement { id, copy })) if is_leftover(cluster, topic, all).await? => {
            topics::check_id(cluster, topic, id).await?;
            (next.displaces, next.renewals) = (Some(id.clone()), vec![copy.clone()]);
            Ok(())
        }
        _ => check_empty(cluster, topic).await,
    }
}

/// The definition under its new name, and the plain views that read it.
fn renamed(
    (name, old): (&str, &Definition),
    to: &str,
    all: &Catalog,
) -> Result<(Definition, Vec<Change>), SqlError> {
    if all.get(to).is_some() {
        return Err(PermissionError::Taken {
            name: to.to_owned(),
        }
        .into());
    }
    all.check_settled([name, to].into_iter())?;
    let new = match old.kind() {
        _ if old.is_on_flink() => return Err(SqlError::new("a view on Flink can't be renamed")),
        ObjectKind::Sink | ObjectKind::Insert => {
            let error = SqlError::new(format!("a {} can't be renamed", old.kind()));
            return Err(error.hint("its target knows it by its name"));
        }
        ObjectKind::View => moved((name, old), to, all)?,
        _ => Definition {
            statement: with_name(&old.statement, to, old.schema.as_ref().map(|it| &*it.topic))?,
            ..old.clone().declared()
        },
    };
    check_free(to, &new, all)?;
    let mut readers = Vec::new();
    // The layout of a job's state has the names in its plan.
    let has_jobs = (all.readers(name).iter()).any(|it| all.get(it).is_some_and(Definition::is_job));
    for (reader, found) in all
        .readers(name)
        .into_iter()
        .filter_map(|it| Some((it, all.get(it)?)))
    {
        let refuse = |cause: &str| {
            SqlError::new(format!("{reader} uses {name}, and {cause}")).hint(format!(
                "first: DROP {} {}",
                found.kind(),
                identifier(reader)
            ))
        };
        let is_expanded = (found.kind(), old.kind()) == (ObjectKind::View, ObjectKind::PlainView);
        if !(found.kind() == ObjectKind::PlainView || is_expanded) || found.next.is_some() {
            return Err(refuse("only a plain VIEW can follow this RENAME"));
        }
        let follow = |names: &[String]| {
            Vec::from_iter(
                names
                    .iter()
                    .map(|it| if it == name { to } else { it }.to_owned()),
            )
        };
        let mut follower = Definition {
            statement: with_input(&found.statement, (name, to), has_jobs)
                .map_err(|it| refuse(&it.message))?,
            reads: follow(&found.reads),
            ..found.clone()
        };
        if let Some(expansion) = follower.expansion_mut() {
            expansion.views = follow(&expansion.views);
        }
        readers.push((reader.to_owned(), Some(follower)));
    }
    Ok((new, readers))
}

/// A materialized view that is about to take over from its old name. It keeps its number, because its readers have higher ones.
fn moved(
    (name, old): (&str, &Definition),
    to: &str,
    all: &Catalog,
) -> Result<Definition, SqlError> {
    let mut new = Definition {
        statement: with_name(&old.statement, to, None)?,
        ..old.clone()
    };
    if let Some(Statement::CreateView { mut options, .. }) =
        parse(&new.statement)?.pop().map(|it| it.statement)
    {
        new.dead_letters = options.dead_letters(to);
        if let Some(rows) = new.schema.as_mut().filter(|_| !options.has("topic")) {
            if rows.format.schema_type().is_some() {
                return Err(SqlError::new(
                    "a view that writes Avro can only be renamed if it names its topic",
                )
                .hint("its records have the schemas of that topic"));
            }
            to.clone_into(&mut rows.topic);
        }
    }
    let (from, into) = (Built::of(name, old), Built::of(to, &new));
    let mut touched = vec![late_topic(name), late_topic(to)];
    touched.retain(|_| old.has_late_topic());
    touched.extend(
        (from.rows != into.rows)
            .then(|| [from.rows.clone(), into.rows.clone()])
            .into_iter()
            .flatten(),
    );
    touched.extend((from.dead_letters != into.dead_letters).then(|| dead_letter_topic(name)));
    for (other, found) in all
        .in_order()
        .into_iter()
        .filter(|(other, _)| *other != name)
    {
        let used = Built::of(other, found);
        if let Some(topic) = touched
            .iter()
            .find(|it| **it == used.rows || **it == used.dead_letters)
        {
            return Err(SqlError::new(format!(
                "another definition uses topic {topic}, so {name} can't move"
            )));
        }
    }
    let number = all.next_number();
    let next = Next {
        phase: Phase::Switching,
        built: Some(from),
        is_drained: true,
        emptied: BTreeMap::from([(into.rows, Vec::new())]),
        ..Next::new(
            (to.to_owned(), number),
            Definition {
                restarts: old.restarts + OWN_RESTART,
                ..new.clone()
            },
            when::now_ms(),
        )
    };
    Ok(Definition {
        next: Some(next.into()),
        ..new
    })
}
