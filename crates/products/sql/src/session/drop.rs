//! `DROP`: removes definitions. The topic of a view stays, and so does everything that sinks have written.

use std::time::Instant;

use mainstem_access::Rights;
use mainstem_client::{ClientError, Cluster};
use mainstem_exec::topics::wait_until_visible;
use mainstem_jobs::Job;
use mainstem_syntax::error::{Fault, SqlError};
use mainstem_syntax::statement::{Kind, Name};

use super::jobs::STOP;
use super::{GLANCE, Outcome, Session, missing};
use crate::catalog::definitions::next::Phase;
use crate::catalog::definitions::{Aside, Catalog, Change, Definition};
use crate::catalog::permission::{check_drop, visible};
use crate::jobs::report::Reporter;
use crate::jobs::{switch, traces};

impl Session {
    pub(super) async fn drop(
        &mut self,
        kind: Kind,
        name: &Name,
        (if_exists, cascades): (bool, bool),
    ) -> Result<Outcome, SqlError> {
        let all = self.connected().await?.definitions.catalog().await?;
        let catalog = visible(&self.rights, all.clone());
        catalog.check_readable(&name.text)?;
        let mut own_topic = None;
        match catalog.get(&name.text) {
            Some(found) if found.kind == kind => {}
            Some(found) if kind == Kind::Table && found.own_topic.is_some() => {
                own_topic = self.own_topic(&name.text, &all).await?;
            }
            Some(found) => {
                return Err(SqlError::new(format!("{} is a {}", name.text, found.kind))
                    .of(Fault::WrongKind)
                    .hint(format!("DROP {} {}", found.kind, name.text))
                    .at(name.place));
            }
            None if if_exists => return Ok(Outcome::Done(format!("{} doesn't exist", name.text))),
            None => return Err(missing(name, &catalog)),
        }
        let mut names = vec![name.text.as_str()];
        if cascades {
            names = users_first(&name.text, &all);
            // A refusal comes before the first removal.
            for (at, other) in names.iter().enumerate() {
                let found = catalog.get(other).filter(|it| all.get(other) == Some(it));
                let found = found.ok_or_else(|| hidden_user(&name.text))?;
                check_removable(
                    &self.rights,
                    (other, found),
                    &all.without(|it| names[..at].contains(&it)),
                )?;
            }
        }
        let mut lines = Vec::new();
        for text in names {
            self.remove(&Name {
                text: text.to_owned(),
                place: name.place,
            })
            .await?;
            self.jobs.remove(text);
            if let Some(topic) = all
                .get(text)
                .filter(|it| it.kind == Kind::View)
                .and(all.topic_of(text))
            {
                self.mark_leftover(text, topic).await?;
            }
            lines.push(format!("dropped {text}"));
        }
        if let Some(topic) = own_topic {
            traces::delete_topic(&self.user().await?, &topic).await?;
            lines.push(format!("deleted topic {topic}"));
        }
        Ok(Outcome::Done(lines.join("\n")))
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
        self.clean_up_after_flink(&name.text, found).await?;
        if let Some(next) = &found.next {
            switch::discard(&self.connected().await?.cluster, &name.text, next).await?;
        }
        match found.is_job() {
            true => self.remove_state(name).await,
            false => Ok(()),
        }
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

    /// Stores that a topic has only the rows of a dropped view, so that a new view may take it. Drops the marks of deleted topics.
    async fn mark_leftover(&mut self, view: &str, topic: &str) -> Result<(), SqlError> {
        let connected = self.connected().await?;
        let cluster = &connected.cluster;
        cluster.fence_producer(&Job::new(view, &[]).id()).await?;
        wait_until_visible(cluster, topic).await?;
        let (mark, topics) = (leftover(cluster, topic).await?, cluster.topics().await?);
        let mark = mark.map(|it| Definition {
            aside: Some(it),
            ..Definition::new(Kind::PlainView)
        });
        let decide = async |catalog: &Catalog| -> Result<Vec<Change>, SqlError> {
            let is_gone = |it: &Definition| matches!(&it.aside, Some(Aside::Leftover { id, .. }) if topics.iter().all(|it| it.id != *id));
            let gone = catalog.asides.iter().filter(|(_, it)| is_gone(it));
            let mut changes = Vec::from_iter(gone.map(|(key, _)| (key.clone(), None)));
            if catalog.get(&leftover_key(topic)).is_none() {
                changes.push((leftover_key(topic), mark.clone()));
            }
            Ok(changes)
        };
        connected.definitions.change(decide).await
    }
}

fn leftover_key(topic: &str) -> String {
    format!("topic {topic}")
}

/// The mark for a topic as it is now.
async fn leftover(cluster: &Cluster, topic: &str) -> Result<Option<Aside>, ClientError> {
    let end = super::output::unsealed(cluster, traces::ends(cluster, &[topic]).await?)
        .await
        .values()
        .sum();
    let found = cluster.find_topic(topic).await?;
    Ok(found.map(|it| Aside::Leftover { id: it.id, end }))
}

/// True if a dropped view has left this topic, and nobody has written to it since.
pub(super) async fn is_leftover(
    cluster: &Cluster,
    topic: &str,
    catalog: &Catalog,
) -> Result<bool, ClientError> {
    match catalog.asides.get(&leftover_key(topic)) {
        Some(mark) => Ok(leftover(cluster, topic).await? == mark.aside),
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
    rights: &Rights,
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
    let kind = shown.get(reader).map_or(Kind::View, |reader| reader.kind);
    Err(SqlError::new(format!("{reader} uses {name}"))
        .of(Fault::HasUsers)
        .hint(format!("first: DROP {kind} {reader}")))
}
