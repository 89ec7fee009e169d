//! `DROP`: removes definitions. The topic of a view stays, and so does everything that sinks have written.
//!
//! Invariant: one change removes all names of a statement, or none. Those with a state or a topic to delete stay, with `dropped_by`, until that is done.
//! So a new job never meets the old state, and the same statement finishes an interrupted one.

use std::time::Instant;

use mainstem_access::Permissions;
use mainstem_client::{ClientError, Cluster};
use mainstem_exec::topics::wait_until_visible;
use mainstem_jobs::Job;
use mainstem_rows::schema::identifier;
use mainstem_syntax::error::{ErrorClass, SqlError};
use mainstem_syntax::statement::{Name, ObjectKind};

use super::declared::unplaced;
use super::jobs::STOP;
use super::{GLANCE, Session, StatementResult, missing};
use crate::catalog::definitions::next::Phase;
use crate::catalog::definitions::{Catalog, Change, Definition, Details, Leftover};
use crate::catalog::permission::{check_drop, visible};
use crate::jobs::report::Reporter;
use crate::jobs::{switch, traces};

/// The optional words of a `DROP`.
#[derive(Clone, Copy)]
pub(super) struct DropWords {
    pub(super) if_exists: bool,
    pub(super) cascades: bool,
    pub(super) deletes_topic: bool,
}

impl Session {
    pub(super) async fn drop(
        &mut self,
        kind: ObjectKind,
        name: &Name,
        words: DropWords,
    ) -> Result<StatementResult, SqlError> {
        let all = self.connected().await?.definitions.catalog().await?;
        let catalog = visible(&self.rights, all.clone());
        catalog.check_readable(&name.text)?;
        let doomed = match catalog.get(&name.text) {
            // PostgreSQL's catalog lists a source as a table.
            Some(found)
                if words.deletes_topic
                    && matches!(found.kind(), ObjectKind::Source | ObjectKind::Table) =>
            {
                let topic = catalog.topic_of(&name.text).unwrap_or(&name.text);
                self.deletable_topic((&name.text, topic), None, &all)
                    .await?
            }
            Some(found) if found.kind() == kind && kind == ObjectKind::Table => {
                Box::pin(self.private_topic(&name.text, &all)).await?
            }
            Some(found) if found.kind() == kind => None,
            Some(found) if kind == ObjectKind::Table && found.own_topic().is_some() => {
                self.own_topic((&name.text, found), &all).await?
            }
            Some(found) => {
                return Err(
                    SqlError::new(format!("{} is a {}", name.text, found.kind()))
                        .of(ErrorClass::WrongKind)
                        .hint(format!("DROP {} {}", found.kind(), name.text))
                        .at(name.place),
                );
            }
            None => {
                let names = unfinished(&self.rights, &name.text, &all)?;
                return match names.is_empty() {
                    false => self.finish_drop((kind, words), &names).await,
                    true => {
                        self.drop_undeclared(kind, name, words, (&all, &catalog))
                            .await
                    }
                };
            }
        };
        let topic_id = doomed.as_ref().map(|it| it.id.as_str());
        let names = match words.cascades {
            true => users_first(&name.text, &all),
            false => vec![name.text.as_str()],
        };
        let rights = self.rights.clone();
        let decide = async |now: &Catalog| {
            let changes = removals(&rights, (&name.text, &names), topic_id, (&all, now));
            changes.map_err(|error| error.at(name.place))
        };
        decide(&all).await?;
        let dropped = Vec::from_iter(names.iter().filter_map(|it| Some((*it, all.get(it)?))));
        for (other, found) in &dropped {
            self.stop_on_flink(other, found).await?;
        }
        self.connected().await?.definitions.change(decide).await?;
        for (other, found) in &dropped {
            self.audit("sql.drop", other, Some(&found.statement), None);
        }
        self.finish_drop((kind, words), &names).await
    }

    /// A name without a definition can be a topic, such as a loaded file.
    async fn drop_undeclared(
        &mut self,
        kind: ObjectKind,
        name: &Name,
        words: DropWords,
        (all, shown): (&Catalog, &Catalog),
    ) -> Result<StatementResult, SqlError> {
        let text = &name.text;
        let is_topic = matches!(kind, ObjectKind::Source | ObjectKind::Table)
            && self.readable_topics().await?.contains(text);
        if is_topic && words.deletes_topic {
            // No definition has an empty name, so each one over the topic counts.
            self.deletable_topic(("", text), None, all).await?;
            return self.delete_topic(text).await.map(StatementResult::Done);
        }
        let remedy = is_topic.then(|| {
            format!(
                "undeclared topic; to delete it with its records: DROP {kind} {} DELETE TOPIC",
                identifier(text)
            )
        });
        match (words.if_exists, remedy) {
            (true, remedy) => {
                self.warnings
                    .extend(remedy.map(|it| format!("{text} stays, because it is an {it}")));
                Ok(StatementResult::Done(format!("{text} doesn't exist")))
            }
            (false, None) => Err(missing(name, shown)),
            (false, Some(remedy)) => Err(missing(name, shown).hint(format!("it is an {remedy}"))),
        }
    }

    /// Deletes what dropped definitions have left, and frees their names.
    async fn finish_drop(
        &mut self,
        (kind, words): (ObjectKind, DropWords),
        names: &[&str],
    ) -> Result<StatementResult, SqlError> {
        let with_topics = kind == ObjectKind::Table || words.deletes_topic;
        let mut lines = Vec::new();
        for &name in names {
            self.jobs.remove(name);
            lines.push(format!("dropped {name}"));
            let all = self.connected().await?.definitions.catalog().await?;
            let Some(found) = dropped(name, &all) else {
                continue;
            };
            self.clean_up(&unplaced(name), found).await?;
            if with_topics && let Some(topic) = self.own_topic((name, found), &all).await? {
                lines.push(
                    match found.kind() == ObjectKind::Table && !words.deletes_topic {
                        true => self.empty_topic(&topic).await?,
                        false => self.delete_topic(&topic.name).await?,
                    },
                );
            }
            self.free_name(name, found).await?;
        }
        Ok(StatementResult::Done(lines.join("\n")))
    }

    /// Removes a definition that nothing else uses. Deletes the state of a job once its worker has stopped it.
    pub(super) async fn remove(&mut self, name: &Name) -> Result<(), SqlError> {
        let rights = self.rights.clone();
        let decide = async |catalog: &Catalog| {
            if let Some(found) = catalog.get(&name.text) {
                check_removable(&rights, (&name.text, found), catalog)
                    .map_err(|error| error.at(name.place))?;
            }
            Ok(catalog.with_unused_sources(vec![(name.text.clone(), None)]))
        };
        let definitions = &mut self.connected().await?.definitions;
        let catalog = definitions.catalog().await?;
        decide(&catalog).await?;
        if let Some(found) = catalog.get(&name.text) {
            self.stop_on_flink(&name.text, found).await?;
        }
        self.connected().await?.definitions.change(decide).await?;
        let Some(found) = catalog.get(&name.text) else {
            return Ok(());
        };
        self.audit("sql.drop", &name.text, Some(&found.statement), None);
        self.clean_up(name, found).await
    }

    async fn clean_up(&mut self, name: &Name, found: &Definition) -> Result<(), SqlError> {
        self.clean_up_after_flink(&name.text, found).await?;
        if let Some(next) = &found.next {
            switch::discard(&self.connected().await?.cluster, &name.text, next).await?;
        }
        if found.is_job() {
            self.remove_state(name).await?;
        }
        if found.kind() == ObjectKind::View {
            let cluster = &self.connected().await?.cluster;
            traces::dismiss_letters(cluster, &name.text, &found.dead_letters).await?;
        }
        Ok(())
    }

    /// Deletes what a removed job has left: its report, its offsets and its state.
    pub(super) async fn remove_state(&mut self, name: &Name) -> Result<(), SqlError> {
        self.await_removal(&name.text).await?;
        Ok(traces::delete_state(&self.connected().await?.cluster, &name.text).await?)
    }

    /// Waits until the worker of a removed job has stopped it.
    pub(super) async fn await_removal(&mut self, job: &str) -> Result<(), SqlError> {
        let began = Instant::now();
        while self.reports().await?.contains_key(job) && began.elapsed() < STOP {
            tokio::time::sleep(GLANCE).await;
        }
        if self.reports().await?.contains_key(job) {
            // Its worker is dead.
            let mut reporter = Reporter::new(&self.connected().await?.cluster);
            reporter.remove(vec![job.to_owned()]).await?;
        }
        Ok(())
    }

    /// For a view, this also stores that its topic has only its rows, so that a new view may take it. Drops the marks of deleted topics.
    async fn free_name(&mut self, name: &str, found: &Definition) -> Result<(), SqlError> {
        let connected = self.connected().await?;
        let (cluster, mut mark) = (&connected.cluster, None);
        if let Some(rows) = found
            .schema
            .as_ref()
            .filter(|_| found.kind() == ObjectKind::View)
        {
            cluster.fence_producer(&Job::new(name, &[]).id()).await?;
            wait_until_visible(cluster, &rows.topic).await?;
            let new = leftover(cluster, &rows.topic).await?.map(Definition::new);
            mark = Some((leftover_key(&rows.topic), new));
        }
        let decide = async |catalog: &Catalog| -> Result<Vec<Change>, SqlError> {
            if dropped(name, catalog) != Some(found) {
                return Ok(Vec::new());
            }
            let topics = cluster.topics().await?;
            let is_gone = |it: &Definition| matches!(&it.details, Details::Leftover(Leftover { id, .. }) if topics.iter().all(|it| it.id != *id));
            let gone = catalog.asides.iter().filter(|(_, it)| is_gone(it));
            let mut changes = Vec::from_iter(gone.map(|(key, _)| (key.clone(), None)));
            changes.push((name.to_owned(), None));
            changes.extend(mark.clone().filter(|(key, _)| catalog.get(key).is_none()));
            Ok(changes)
        };
        connected.definitions.change(decide).await
    }
}

/// The change that drops these names. Each comes before those that it uses, and `root` is the last. `topic_id` is set if its topic goes too.
fn removals(
    rights: &Permissions,
    (root, names): (&str, &[&str]),
    topic_id: Option<&str>,
    (planned, now): (&Catalog, &Catalog),
) -> Result<Vec<Change>, SqlError> {
    let (shown, mut changes) = (visible(rights, now.clone()), Vec::new());
    for (at, &name) in names.iter().enumerate() {
        let Some(found) = now.get(name) else {
            continue;
        };
        if name != root && shown.get(name) != Some(found) {
            return Err(hidden_user(root));
        }
        let rest = now.without(|it| names[..at].contains(&it));
        check_removable(rights, (name, found), &rest)?;
        if planned.get(name).map(|it| it.number) != Some(found.number) {
            let error = SqlError::new(format!("somebody has changed {name} meanwhile"));
            return Err(error.hint("run the statement again"));
        }
        changes.push((name.to_owned(), None));
    }
    let mut changes = now.with_unused_sources(changes);
    for (name, new) in &mut changes {
        let own_topic = topic_id.filter(|_| name == root).map(str::to_owned);
        let found = now
            .get(name)
            .filter(|it| it.is_job() || own_topic.is_some());
        *new = found.map(|it| Definition {
            dropped_by: Some(root.to_owned()),
            ..it.clone().with_own_topic(own_topic)
        });
    }
    Ok(changes)
}

fn dropped<'a>(name: &str, catalog: &'a Catalog) -> Option<&'a Definition> {
    let found = catalog.asides.get(name);
    found.filter(|it| it.dropped_by.is_some())
}

/// The names that an earlier `DROP` of this name hasn't freed yet.
fn unfinished<'a>(
    rights: &Permissions,
    name: &str,
    all: &'a Catalog,
) -> Result<Vec<&'a str>, SqlError> {
    let mut names = Vec::new();
    for (other, found) in &*all.asides {
        if found
            .dropped_by
            .as_ref()
            .is_some_and(|root| root == name || other == name)
        {
            check_drop(rights, name, found)?;
            names.push(other.as_str());
        }
    }
    Ok(names)
}

/// Fails if the `DROP` of this name hasn't finished.
pub(super) fn check_dropped(name: &str, catalog: &Catalog) -> Result<(), SqlError> {
    let Some(found) = dropped(name, catalog) else {
        return Ok(());
    };
    let kind = found
        .own_topic()
        .map_or(found.kind(), |_| ObjectKind::Table);
    let hint = format!("if it was interrupted: DROP {kind} {}", identifier(name));
    Err(SqlError::new(format!("the DROP of {name} hasn't finished")).hint(hint))
}

fn leftover_key(topic: &str) -> String {
    format!("topic {topic}")
}

/// The mark for a topic as it is now.
async fn leftover(cluster: &Cluster, topic: &str) -> Result<Option<Details>, ClientError> {
    let end = super::output::unsealed(cluster, traces::ends(cluster, &[topic]).await?)
        .await
        .values()
        .sum();
    let found = cluster.find_topic(topic).await?;
    Ok(found.map(|it| Details::Leftover(Leftover { id: it.id, end })))
}

/// True if a dropped view has left this topic, and nobody has written to it since.
pub(super) async fn is_leftover(
    cluster: &Cluster,
    topic: &str,
    catalog: &Catalog,
) -> Result<bool, ClientError> {
    match catalog.asides.get(&leftover_key(topic)) {
        Some(mark) => Ok(leftover(cluster, topic).await?.as_ref() == Some(&mark.details)),
        None => Ok(false),
    }
}

/// A name and all that use it, also through others. Each comes before those that it uses.
fn users_first<'a>(name: &str, catalog: &'a Catalog) -> Vec<&'a str> {
    let mut names = Vec::new();
    for (other, found) in catalog.in_order() {
        if other == name || found.uses().any(|used| names.contains(&used)) {
            names.push(other);
        }
    }
    names.reverse();
    names
}

pub(super) fn hidden_user(name: &str) -> SqlError {
    SqlError::new(format!("a job that you may not see uses {name}")).hint("ask an admin")
}

/// Fails without the right, during a replacement, and if another definition reads or writes this one.
fn check_removable(
    rights: &Permissions,
    (name, found): (&str, &Definition),
    catalog: &Catalog,
) -> Result<(), SqlError> {
    check_drop(rights, name, found)?;
    // A switch can't be cancelled, so this is the way out of one that can't end.
    if found
        .next
        .as_ref()
        .is_some_and(|it| it.phase != Phase::Switching)
    {
        catalog.check_settled([name].into_iter())?;
    }
    if catalog.readers(name).is_empty() {
        return Ok(());
    }
    let shown = visible(rights, catalog.clone());
    let reader = shown.readers(name).first().copied();
    let reader = reader.ok_or_else(|| hidden_user(name))?;
    if let Err(error) = shown.check_readable(reader) {
        let message = format!("{reader} uses {name}, and {}", error.message);
        return Err(SqlError { message, ..error });
    }
    let kind = shown
        .get(reader)
        .map_or(ObjectKind::View, |reader| reader.kind());
    Err(SqlError::new(format!("{reader} uses {name}"))
        .of(ErrorClass::HasUsers)
        .hint(format!("first: DROP {kind} {reader}")))
}
