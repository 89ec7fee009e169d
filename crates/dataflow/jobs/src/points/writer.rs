//! Publishes the commit points of one writer. A point has only the entries that have changed.

use std::collections::BTreeMap;

use mainstem_protocol::Str;

use super::CommitPointEntry;
use crate::clock::ms;
use crate::limits::{ANNOUNCEMENT_AGE, FULL_POINT_AGE, QUIET_WAIT};
use crate::log::{JobLog, LogError};

/// One run of a writer.
#[derive(Debug)]
pub struct PointWriter {
    id: Str,
    run: i64,
    published: BTreeMap<Str, CommitPointEntry>,
    /// When all entries were last published.
    full_at: i64,
}

impl PointWriter {
    /// Call it after the claim of the writer's transactional id.
    pub async fn start(log: &mut impl JobLog, id: Str) -> Result<Self, LogError> {
        log.sync_points().await?;
        let points = log.points();
        let last = (points.borrow().topics_of(&id).map(|(_, it)| it.entry.run)).max();
        Ok(Self {
            // The clock of the previous worker may be ahead.
            run: log.now().max(last.unwrap_or(0) + 1),
            id,
            published: BTreeMap::new(),
            full_at: log.now(),
        })
    }

    /// See [`CommitPointEntry::run`].
    pub fn run(&self) -> i64 {
        self.run
    }

    /// The entry that readers have for a topic. If there is none, publish one before the next commit.
    pub fn published(&self, topic: &str, now: i64) -> Option<&CommitPointEntry> {
        let is_kept = (now - self.full_at).abs() < ms(ANNOUNCEMENT_AGE);
        self.published.get(topic).filter(|_| is_kept)
    }

    /// Publishes the entries that have changed. `entries` are those of all topics of the writer.
    pub async fn publish(
        &mut self,
        log: &mut impl JobLog,
        mut entries: BTreeMap<Str, CommitPointEntry>,
    ) -> Result<(), LogError> {
        for (topic, entry) in entries.iter_mut().filter(|it| it.1.version.is_none()) {
            let own = self
                .published
                .get(topic)
                .filter(|it| it.topic_id == entry.topic_id);
            // The index may still lack what this run has just published.
            let own = own.and_then(|it| Some((it.run, it.version.clone()?)));
            let last = own.or_else(|| {
                log.points()
                    .borrow()
                    .last_version(topic, &entry.topic_id)
                    .cloned()
            });
            // The clock of another writer may be ahead.
            entry.earlier =
                last.map(|(run, it)| (if run > self.run { self.run - 1 } else { run }, it));
        }
        let is_new =
            |(topic, entry): &(&Str, &CommitPointEntry)| self.published.get(*topic) != Some(entry);
        let age = (log.now() - self.full_at).abs();
        // Readers report a writer that is silent in the middle of an epoch.
        let is_full = match entries.values().any(|it| it.is_partial) {
            true => age >= ms(QUIET_WAIT),
            false if entries.iter().any(|it| is_new(&it)) => age >= ms(FULL_POINT_AGE),
            false => age >= ms(ANNOUNCEMENT_AGE),
        };
        let changed = entries.iter().filter(|it| is_full || is_new(it));
        let changed = Vec::from_iter(changed.map(|(topic, it)| (topic.clone(), it.clone())));
        if !changed.is_empty() {
            log.publish_point(&self.id, &changed).await?;
        }
        if is_full {
            self.full_at = log.now();
        }
        self.published = entries;
        Ok(())
    }
}
