//! The notes about a capture source that its task can't publish. See [`mainstem_jobs::points::notes`].
//!
//! The note of a first snapshot must be there when the request that creates the connector returns. Otherwise the next statement could
//! create a view that looks rows up in a table that is still empty.

use futures::future::BoxFuture;
use mainstem_access::{Operation, Permissions, Resource};
use mainstem_client::SharedConnections;
use mainstem_jobs::points::{CommitPointEntry, Points, catch_up, notes};
use mainstem_plugin::{Config, FarEnd, Properties};
use mainstem_protocol::Str;

use crate::plan::classes;
use crate::service::Service;
use crate::topics::TaskId;
use crate::update::plan;

/// The name that stands for all topics of a capture source.
pub(crate) fn pattern(config: &Config) -> Option<Str> {
    let (prefix, delimiter) = (config.get("topic.prefix")?, config.text("topic.delimiter"));
    Some(notes::pattern(&format!("{prefix}{delimiter}")))
}

/// A capture source, as a request sees it.
pub(crate) struct Capture {
    name: String,
    /// `None` if its configuration isn't valid any more.
    pattern: Option<Str>,
    /// The writer of its commit points.
    writer: Str,
    /// Its own, because a request runs on another runtime than the tasks.
    points: Points,
}

impl Capture {
    /// `None` for any other connector.
    pub(crate) fn of(service: &Service, name: &str, properties: &Properties) -> Option<Self> {
        let class = properties.get("connector.class")?;
        let class = classes::connector(service.environment.connectors, class)?;
        let FarEnd::Captured(_) = (service.options.extras)(class).far_end? else {
            return None;
        };
        let plan = plan(service, properties).ok();
        Some(Self {
            name: name.to_owned(),
            pattern: plan.and_then(|it| pattern(&it.config)),
            writer: service.names.transactional_id(&TaskId::new(name, 0)),
            points: Points::new(SharedConnections::new(service.options.cluster.clone())),
        })
    }

    /// The task's entries that have a note.
    pub(crate) async fn drifts(&self) -> Vec<(Str, CommitPointEntry)> {
        self.entries(&self.writer, |it| it.note.is_some()).await
    }

    fn entries<'a>(
        &'a self,
        writer: &'a str,
        is_wanted: fn(&CommitPointEntry) -> bool,
    ) -> BoxFuture<'a, Vec<(Str, CommitPointEntry)>> {
        Box::pin(async move {
            if let Err(error) = self.points.sync().await {
                tracing::warn!(connector = self.name, %error, "can't read the notes about its topics");
            }
            let index = self.points.index();
            let index = index.borrow();
            let wanted = index.topics_of(writer).filter(|it| is_wanted(&it.1.entry));
            wanted
                .map(|it| (it.0.clone(), it.1.entry.clone()))
                .collect()
        })
    }

    /// Tells the task that a comparison has found no difference. `drifts` are from before it began.
    pub(crate) async fn verify(&self, mut drifts: Vec<(Str, CommitPointEntry)>) {
        for (_, entry) in &mut drifts {
            *entry = notes::entry(entry.note.take());
        }
        self.publish(notes::VERIFIER, &drifts).await;
    }

    /// Call it after a user with `rights` has created, changed or deleted a connector.
    pub(crate) fn follow(
        [before, after]: [Option<Self>; 2],
        rights: &Permissions,
    ) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if (before.as_ref().zip(after.as_ref()))
                .is_some_and(|(old, new)| old.pattern == new.pattern)
            {
                return;
            }
            if let Some(old) = before {
                let mut snapshots = old.entries(notes::SNAPSHOTS, |it| it.note.is_some()).await;
                snapshots.retain(|(_, entry)| entry.note.as_deref() == Some(&old.name));
                let mut left = old
                    .entries(&old.writer, |it| it.note.is_some() || it.is_partial)
                    .await;
                for (_, entry) in left.iter_mut().filter(|it| it.1.is_partial) {
                    // Readers ignore an earlier run, so a task that is still stopping can't take this back.
                    (entry.run, entry.is_gone) = (entry.run + 1, true);
                }
                let answered = old.points.index().borrow().answered(&old.writer);
                if let Some((run, _)) = answered.filter(|_| after.is_none()) {
                    let (writer, gone) = catch_up::answer(&old.writer, run + 1, None, None);
                    old.publish(&writer, &gone).await;
                }
                for (writer, mut ended) in [(notes::SNAPSHOTS, snapshots), (&old.writer, left)] {
                    for (_, entry) in &mut ended {
                        entry.note = None;
                    }
                    old.publish(writer, &ended).await;
                }
            }
            // The note holds back the views of all users, so it needs the right to write every topic with the prefix.
            if let Some(
                new @ Self {
                    pattern: Some(pattern),
                    ..
                },
            ) = &after
                && rights.allows(Operation::Write, Resource::topic(pattern))
            {
                let begun = [(pattern.clone(), notes::entry(Some((&new.name).into())))];
                new.publish(notes::SNAPSHOTS, &begun).await;
            }
        })
    }

    /// The request has taken effect, so it must not fail now.
    async fn publish(&self, writer: &str, entries: &[(Str, CommitPointEntry)]) {
        if !entries.is_empty()
            && let Err(error) = self.points.publish(writer, entries).await
        {
            tracing::warn!(connector = self.name, %error, "can't tell the readers of its topics");
        }
    }
}
