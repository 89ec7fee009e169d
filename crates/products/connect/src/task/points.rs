//! The commit points of a source with transactions. See [`mainstem_jobs::points`].
//!
//! An epoch ends with each commit that ends between two transactions of the source. A source without records sends nothing.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_access::{Operation, Permissions, Resource};
use mainstem_jobs::points::{Accuracy, CommitPointEntry, PointWriter, TopicVersion, notes};
use mainstem_jobs::{JobLog, LogError, PartitionOffsets};
use mainstem_protocol::Str;

use super::catch_up::CatchUpAnswers;
use super::drifts::Drifts;
use super::since;
use crate::limits::ENDS_AGE;

/// A topic of the source.
struct Written {
    id: Str,
    /// By partition, with the parts of an unfinished epoch.
    ends: Vec<i64>,
    /// `None` if the task has started inside the epoch that is still unfinished.
    version: Option<TopicVersion>,
}

pub(super) struct SourcePoints {
    writer: PointWriter,
    topics: BTreeMap<Str, Written>,
    /// The topics that this start has written. If one of them is replaced, the next commit fails.
    used: BTreeSet<Str>,
    epoch: u64,
    is_partial: bool,
    looked_at: i64,
    pub(super) drifts: Drifts,
    pub(super) answers: CatchUpAnswers,
}

impl SourcePoints {
    /// Takes over the topics of earlier runs. `is_inside` is true if the source continues inside a transaction.
    pub(super) async fn start(
        log: &mut impl JobLog,
        id: Str,
        (is_inside, drifts): (bool, Drifts),
    ) -> Result<Self, LogError> {
        let writer = PointWriter::start(log, id.clone()).await?;
        let mut points = Self {
            answers: CatchUpAnswers::new(log, id.clone(), writer.run()),
            writer,
            topics: BTreeMap::new(),
            used: BTreeSet::new(),
            epoch: 0,
            is_partial: is_inside,
            looked_at: log.now(),
            drifts,
        };
        let index = log.points();
        let earlier = Vec::from_iter(index.borrow().topics_of(&id).map(|it| it.0.clone()));
        points.look(log, &earlier).await?;
        for topic in points.topics.values_mut().filter(|_| is_inside) {
            topic.version = None;
        }
        points.publish(log).await?;
        Ok(points)
    }

    /// Call it before a commit. `topics` exist, and get its records. `is_inside` is true if it ends inside a transaction.
    pub(super) async fn announce(
        &mut self,
        log: &mut impl JobLog,
        topics: &[Str],
        is_inside: bool,
    ) -> Result<(), LogError> {
        let Some(first) = topics.first() else {
            return Ok(());
        };
        let new = topics.iter().filter(|it| self.used.insert((*it).clone()));
        let new = Vec::from_iter(new.cloned());
        let is_due = !new.is_empty()
            || (is_inside && !self.is_partial)
            || self.writer.published(first, log.now()).is_none();
        self.is_partial |= is_inside;
        self.look(log, &new).await?;
        if is_due {
            self.publish(log).await?;
        }
        Ok(())
    }

    /// Call it after that commit, with what [`JobLog::commit_at`] has returned.
    pub(super) async fn note_commit(
        &mut self,
        log: &mut impl JobLog,
        (topics, ends): (&[Str], &PartitionOffsets),
        is_inside: bool,
    ) -> Result<(), LogError> {
        if topics.is_empty() && !self.is_partial {
            return Ok(());
        }
        for ((topic, partition), end) in ends {
            if let Some(topic) = self.topics.get_mut(topic) {
                // The marker takes an offset, too.
                topic.raise(*partition, end + 1);
            }
        }
        // A broker reports no offset for a batch that it already has.
        let reported = ends.keys().map(|place| &place.0).collect::<BTreeSet<_>>();
        let unknown = Vec::from_iter(topics.iter().filter(|it| !reported.contains(it)).cloned());
        self.look(log, &unknown).await?;
        if is_inside {
            // This also tells readers that the source still works.
            return self.publish(log).await;
        }
        self.end_epoch(log).await?;
        if since(log, self.looked_at) >= ENDS_AGE {
            // A repair or a redrive may have written to a topic that gets no further record.
            self.looked_at = log.now();
            let all = Vec::from_iter(self.topics.keys().cloned());
            self.look(log, &all).await?;
            self.end_epoch(log).await?;
        }
        Ok(())
    }

    /// Publishes the notes, after [`Self::drifts`] has changed.
    pub(super) async fn note_drifts(
        &mut self,
        log: &mut impl JobLog,
        rights: &Permissions,
    ) -> Result<(), LogError> {
        let new = self.drifts.topics().filter(|it| {
            !self.topics.contains_key(*it) && rights.allows(Operation::Write, Resource::topic(it))
        });
        self.look(log, &Vec::from_iter(new.cloned())).await?;
        self.publish(log).await
    }

    /// The topics, by their names in the source, that a comparison has found equal since their last drift.
    pub(super) fn verified(&self, log: &impl JobLog) -> Vec<String> {
        (self.drifts).verified(&log.points().borrow(), self.writer.run())
    }

    /// Ends the note that Connect has published with the connector's creation. Call it between two transactions of the source.
    pub(super) async fn end_snapshot(
        &self,
        log: &mut impl JobLog,
        pattern: &Str,
    ) -> Result<(), LogError> {
        if log
            .points()
            .borrow()
            .note(notes::SNAPSHOTS, pattern)
            .is_none()
        {
            return Ok(());
        }
        let ended = [(pattern.clone(), notes::entry(None))];
        log.publish_point(&notes::SNAPSHOTS.into(), &ended).await
    }

    async fn end_epoch(&mut self, log: &mut impl JobLog) -> Result<(), LogError> {
        (self.epoch, self.is_partial) = (self.epoch + 1, false);
        for topic in self.topics.values_mut() {
            if topic
                .version
                .as_ref()
                .is_none_or(|it| it.ends != topic.ends)
            {
                topic.version = Some(version(self.epoch, topic.ends.clone()));
            }
        }
        self.publish(log).await
    }

    /// Finds the log ends of some topics. A new topic has had its present records in all epochs so far.
    async fn look(&mut self, log: &mut impl JobLog, names: &[Str]) -> Result<(), LogError> {
        if names.is_empty() {
            return Ok(());
        }
        let mut found = log.find_all(names).await?;
        for name in names {
            let old = self.topics.remove(name);
            let Some(topic) = found.remove(name) else {
                self.used.remove(name);
                continue;
            };
            let mut written = old.filter(|it| it.id == topic.id).unwrap_or_else(|| {
                let ends = Vec::from_iter(topic.partitions.values().map(|it| it.end));
                Written {
                    id: topic.id.clone(),
                    version: Some(version(0, ends.clone())),
                    ends,
                }
            });
            for ((_, partition), end) in topic.ends() {
                written.raise(partition, end);
            }
            self.topics.insert(topic.name, written);
        }
        Ok(())
    }

    async fn publish(&mut self, log: &mut impl JobLog) -> Result<(), LogError> {
        let entries = self.topics.iter().map(|(name, topic)| {
            let entry = CommitPointEntry {
                run: self.writer.run(),
                topic_id: topic.id.clone(),
                is_partial: self.is_partial,
                note: self.drifts.note(name, self.writer.run()),
                version: topic.version.clone(),
                ..CommitPointEntry::default()
            };
            (name.clone(), entry)
        });
        let entries = entries.collect::<BTreeMap<_, _>>();
        self.writer.publish(log, entries).await
    }
}

impl Written {
    /// An end never falls. A look may come before the last marker is written.
    fn raise(&mut self, partition: i32, end: i64) {
        let at = usize::try_from(partition).unwrap_or(0);
        self.ends.resize(self.ends.len().max(at + 1), 0);
        self.ends[at] = self.ends[at].max(end);
    }
}

fn version(since: u64, ends: Vec<i64>) -> TopicVersion {
    TopicVersion {
        since,
        until: None,
        ends,
        beyond: BTreeMap::new(),
        accuracy: Accuracy::Exact,
    }
}
