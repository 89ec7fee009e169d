//! `ALTER ... RENAME TO`. Plain views follow the name, and so do materialized views that of a plain one.
//! A materialized view takes its state along, and a topic that has its name.

use std::collections::BTreeMap;

use mainstem_access::Operation;
use mainstem_client::{Cluster, Renewal, when};
use mainstem_dialect::computed::parse;
use mainstem_jobs::{dead_letter_topic, late_topic};
use mainstem_rows::schema::identifier;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{Kind, Name, Statement, with_input, with_name};

use super::drop::is_leftover;
use super::hiding::check_new_name;
use super::output::check_empty;
use super::replace::check_owner;
use super::store::check_free;
use super::{Outcome, Session, missing};
use crate::catalog::definitions::next::{Built, Next, Phase};
use crate::catalog::definitions::{Catalog, Change, Definition, OWN_RESTART};
use crate::catalog::permission::{Refusal, check_new, require_topic, visible};
use crate::jobs::traces;

impl Session {
    pub(super) async fn rename(
        &mut self,
        kind: Kind,
        (name, to): (&Name, &Name),
        if_exists: bool,
    ) -> Result<Outcome, SqlError> {
        let (rights, cluster) = (self.rights.clone(), self.connected().await?.cluster.clone());
        let all = self.connected().await?.definitions.catalog().await?;
        let shown = visible(&rights, all.clone());
        shown.check_readable(&name.text)?;
        let old = match shown.get(&name.text) {
            // PostgreSQL takes ALTER TABLE for views too.
            Some(old) if old.kind == kind || kind == Kind::Table => old,
            Some(old) => {
                return Err(
                    SqlError::new(format!("{} is a {}", name.text, old.kind)).at(name.place)
                );
            }
            None if if_exists => return Ok(Outcome::Done(format!("{} doesn't exist", name.text))),
            None => return Err(missing(name, &shown)),
        };
        let decide = async |all: &Catalog| -> Result<Vec<Change>, SqlError> {
            check_owner(&rights, &name.text, (all, &visible(&rights, all.clone())))?;
            if all.get(&name.text) != Some(old) {
                return Err(SqlError::new(format!(
                    "somebody has changed {} meanwhile",
                    name.text
                )));
            }
            let (mut new, readers) = renamed((&name.text, old), &to.text, all)?;
            if let Some(next) = &mut new.next {
                next.author = rights.caller().map(ToString::to_string);
            }
            check_new(
                &rights,
                (&to.text, &new),
                &all.without(|it| it == name.text),
            )?;
            let changes = [(name.text.clone(), None), (to.text.clone(), Some(new))];
            Ok(changes.into_iter().chain(readers).collect())
        };
        let changes = decide(&all).await.map_err(|error| error.at(to.place))?;
        let new = changes[1]
            .1
            .as_ref()
            .expect("the second change has the new name");
        let hiding = check_new_name(&cluster, &rights, &to.text, new).await?;
        let mut done = format!("renamed {} to {}", name.text, to.text);
        let (from, into) = (Built::of(&name.text, old), Built::of(&to.text, new));
        if old.is_job() {
            let (from, into) = (from.side(old).topics(), into.side(new).topics());
            for topic in from.iter().filter(|it| !into.contains(it)) {
                self.check_movable(&cluster, topic).await?;
            }
        }
        if old.is_job() && from.rows != into.rows {
            self.create_copy(&cluster, (&from, &into), &all).await?;
            done += &format!(", and moved its rows to topic {}", into.rows);
        }
        self.connected().await?.definitions.change(decide).await?;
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
        Ok(Outcome::Done(done))
    }

    /// The switch copies the topic as the user, and then deletes it.
    async fn check_movable(&self, cluster: &Cluster, topic: &str) -> Result<(), SqlError> {
        if cluster.find_topic(topic).await?.is_some() {
            require_topic(&self.rights, Operation::Read, topic)?;
            require_topic(&self.rights, Operation::Delete, topic)?;
        }
        Ok(())
    }

    /// Creates the topic that a view moves to.
    async fn create_copy(
        &self,
        cluster: &Cluster,
        (from, into): (&Built, &Built),
        all: &Catalog,
    ) -> Result<(), SqlError> {
        let user = Cluster::connect(self.options.with_rights(&self.rights)).await?;
        let old = Renewal::plan(cluster, &from.rows, &[]).await?;
        let mut copy =
            old.ok_or_else(|| SqlError::new(format!("topic {} doesn't exist", from.rows)))?;
        if is_leftover(cluster, &into.rows, all).await? {
            require_topic(&self.rights, Operation::Delete, &into.rows)?;
            traces::delete_topic(&user, &into.rows).await?;
        } else if cluster.find_topic(&into.rows).await?.is_some() {
            check_empty(cluster, &into.rows).await?;
            require_topic(&self.rights, Operation::AlterConfigs, &into.rows)?;
        }
        copy.topic.clone_from(&into.rows);
        Ok(copy.apply(cluster, &user).await?)
    }
}

/// The definition under its new name, and the plain views that read it.
fn renamed(
    (name, old): (&str, &Definition),
    to: &str,
    all: &Catalog,
) -> Result<(Definition, Vec<Change>), SqlError> {
    if all.get(to).is_some() {
        return Err(Refusal::Taken {
            name: to.to_owned(),
        }
        .into());
    }
    all.check_settled([name, to].into_iter())?;
    let new = match old.kind {
        _ if old.is_on_flink => return Err(SqlError::new("a view on Flink can't be renamed")),
        Kind::Sink | Kind::Insert => {
            let error = SqlError::new(format!("a {} can't be renamed", old.kind));
            return Err(error.hint("its target knows it by its name"));
        }
        Kind::View => moved((name, old), to, all)?,
        _ => Definition {
            statement: with_name(&old.statement, to, old.schema.as_ref().map(|it| &*it.topic))?,
            is_inferred: false,
            ..old.clone()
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
                found.kind,
                identifier(reader)
            ))
        };
        let is_expanded = (found.kind, old.kind) == (Kind::View, Kind::PlainView);
        if !(found.kind == Kind::PlainView || is_expanded) || found.next.is_some() {
            return Err(refuse("only a plain VIEW can follow this RENAME"));
        }
        let follow = |names: &[String]| {
            Vec::from_iter(
                names
                    .iter()
                    .map(|it| if it == name { to } else { it }.to_owned()),
            )
        };
        let follower = Definition {
            statement: with_input(&found.statement, (name, to), has_jobs)
                .map_err(|it| refuse(&it.message))?,
            reads: follow(&found.reads),
            views: follow(&found.views),
            ..found.clone()
        };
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
    touched.retain(|_| old.has_late_topic);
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
        waits_for: Some(to.to_owned()),
        next: Some(next.into()),
        ..new
    })
}
