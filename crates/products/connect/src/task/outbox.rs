//! The records of a task's next transaction. They share one buffer, which is reused.
//!
//! Invariant: if a topic refuses records, the whole transaction is aborted. The next attempt has their dead letters instead, and the same offsets.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bytes::Bytes;
use mainstem_access::{Operation, Resource};
use mainstem_client::{NewRecord, NewTopic, Record};
use mainstem_jobs::{JobLog, LogError, PartitionOffsets};
use mainstem_plugin::{BadRecord, Error};
use mainstem_protocol::batch::{BatchBuilder, BatchOptions};
use mainstem_protocol::{ErrorCode, Str};

use super::letters::{self, Rejection};
use super::probe::{self, Blame, Refusal};
use super::{Task, TaskError, lock};
use crate::limits::{STEP_BYTES, TOPICS_MAX};
use crate::plan::Plan;
use crate::topics::Entry;

/// A refusal that fails the task.
#[derive(Debug, thiserror::Error)]
enum Stuck {
    #[error(
        "{0}. {1} and restart the task, or set errors.tolerance=all to turn such records into dead letters"
    )]
    Intolerable(Refusal, &'static str),
    #[error(
        "{0}. It takes each record, but a batch has several. Raise its max.message.bytes to 262144 or more, and restart the task"
    )]
    Batch(Refusal),
}

/// A record whose parts are in [`Outbox::bytes`].
pub(super) struct Encoded {
    pub(super) partition: Option<i32>,
    pub(super) timestamp: Option<i64>,
    pub(super) key: Option<Range<usize>>,
    pub(super) value: Option<Range<usize>>,
    pub(super) headers: Vec<(Range<usize>, Option<Range<usize>>)>,
}

#[derive(Default)]
pub(super) struct Outbox {
    pub(super) bytes: Vec<u8>,
    records: BTreeMap<Str, Vec<Encoded>>,
    count: usize,
    /// The topics that are known to exist.
    existing: BTreeSet<Str>,
    /// Records that their topics have refused, since the last [`Self::take_refused`].
    refused: usize,
    /// Dead letters of the next transaction that their topic has refused.
    refused_letters: u64,
}

impl Outbox {
    pub(super) fn store(&mut self, bytes: &[u8]) -> Range<usize> {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(bytes);
        start..self.bytes.len()
    }

    pub(super) fn push(&mut self, topic: &str, record: Encoded) {
        self.count += 1;
        match self.records.get_mut(topic) {
            Some(records) => records.push(record),
            None => drop(self.records.insert(topic.into(), vec![record])),
        }
    }

    /// Makes the next commit create a topic, even without a record.
    pub(super) fn include(&mut self, topic: &str) {
        self.records.entry(topic.into()).or_default();
    }

    pub(super) fn memory(&self) -> usize {
        self.bytes.len() + self.count * size_of::<Encoded>()
    }

    pub(super) fn topics(&self) -> impl Iterator<Item = &Str> {
        self.records.keys()
    }

    /// Copies of a topic's records, without the first `skipped`.
    pub(super) fn records_after(
        &self,
        topic: &str,
        skipped: usize,
    ) -> impl Iterator<Item = Record> {
        let found = self.records.get_key_value(topic).into_iter();
        found.flat_map(move |(topic, all)| all[skipped..].iter().map(|it| self.copy(topic, it)))
    }

    pub(super) fn take_refused(&mut self) -> usize {
        std::mem::take(&mut self.refused)
    }

    /// Writes the records and the entries for the topic of offsets in one transaction.
    pub(super) async fn commit(
        &mut self,
        task: &Task,
        log: &mut impl JobLog,
        offsets: &[Entry],
    ) -> Result<(), TaskError> {
        self.commit_at(task, log, offsets).await.map(drop)
    }

    /// The same, but returns the ends of [`JobLog::commit_at`].
    pub(super) async fn commit_at(
        &mut self,
        task: &Task,
        log: &mut impl JobLog,
        offsets: &[Entry],
    ) -> Result<PartitionOffsets, TaskError> {
        let ends = loop {
            self.create_topics(task, log).await?;
            match self.send(task, log, offsets).await {
                Ok(ends) => break ends,
                Err(error) => Box::pin(self.remove_refused(task, log, error)).await?,
            }
        };
        lock(&task.notes).refused_letters += std::mem::take(&mut self.refused_letters);
        self.records.clear();
        self.bytes.clear();
        self.bytes.shrink_to(4 * STEP_BYTES);
        self.count = 0;
        Ok(ends)
    }

    async fn send(
        &self,
        task: &Task,
        log: &mut impl JobLog,
        offsets: &[Entry],
    ) -> Result<PartitionOffsets, LogError> {
        let records = self
            .records
            .iter()
            .flat_map(|(topic, records)| records.iter().map(move |record| (topic, record)));
        let part = |range: &Range<usize>| &self.bytes[range.clone()];
        let headers = records.clone().flat_map(|(_, record)| &record.headers);
        let headers: Vec<_> = headers
            .map(|(name, value)| (part(name), value.as_ref().map(part)))
            .collect();
        let (now, mut headers) = (log.now(), headers.as_slice());
        let records = records.map(|(topic, record)| NewRecord {
            topic,
            partition: record.partition,
            timestamp: record.timestamp.unwrap_or(now),
            key: record.key.as_ref().map(part),
            value: record.value.as_ref().map(part),
            headers: headers
                .split_off(..record.headers.len())
                .unwrap_or_default(),
        });
        let offsets = offsets.iter().map(|it| it.record(&task.names.offsets));
        log.commit_at(records.chain(offsets), &PartitionOffsets::new())
            .await
    }

    /// Changes the records so that the next attempt gets further. Fails if they haven't caused the error, or if that isn't tolerated.
    async fn remove_refused(
        &mut self,
        task: &Task,
        log: &mut impl JobLog,
        error: LogError,
    ) -> Result<(), TaskError> {
        let found = Refusal::of(&error).and_then(|it| Some((self.records.get(&it.place.0)?, it)));
        // If no record has its own time, the clocks of the nodes differ, and that may pass.
        let Some((records, refusal)) = found.filter(|(records, refusal)| {
            refusal.code != ErrorCode::InvalidTimestamp
                || records.iter().any(|record| record.timestamp.is_some())
        }) else {
            return Err(error.into());
        };
        // The transaction may still be open. It has failed, so its commit aborts it and reports the refusal again.
        if let Err(error) = log.commit(std::iter::empty()).await
            && Refusal::of(&error).is_none()
        {
            return Err(error.into());
        }
        if !task.plan.tolerates_errors() {
            let remedy = match refusal.is_for_size() {
                true => "Raise the topic's max.message.bytes",
                false => "Change the topic's rules or the connector's converters",
            };
            return Err(Error::fatal(Stuck::Intolerable(refusal, remedy)).into());
        }
        let now = log.now();
        let build = |range: Range<usize>| self.batch(&records[range], now);
        let mut blame = probe::blame(task, &refusal, records.len(), &build).await?;
        let topic = refusal.place.0.clone();
        let has_letters = task.plan.dead_letters().as_ref() == Some(&topic);
        match (blame.is_empty(), refusal.is_for_size()) {
            (false, _) => {}
            (true, true) if has_letters => {
                let cause = "its batch is larger than the topic's max.message.bytes";
                blame = (0..records.len())
                    .map(|at| (at, cause.to_owned()))
                    .collect();
            }
            (true, true) => return Err(Error::fatal(Stuck::Batch(refusal)).into()),
            // The topic's rules have just changed.
            (true, false) => return Err(Error::retry(refusal).into()),
        }
        self.replace(task, &topic, blame, has_letters);
        Ok(())
    }

    /// Turns blamed records into dead letters, and cuts blamed letters.
    fn replace(&mut self, task: &Task, topic: &Str, mut blame: Blame, has_letters: bool) {
        let records = self.records.remove(topic).unwrap_or_default();
        self.count -= records.len();
        for (index, record) in records.into_iter().enumerate() {
            let Some(cause) = blame.remove(&index) else {
                self.push(topic, record);
                continue;
            };
            let record = self.copy(topic, &record);
            if has_letters {
                let is_first = letters::cut(task, &record, &cause, self);
                self.refused_letters += u64::from(is_first);
                continue;
            }
            self.refused += 1;
            let rejection = Rejection {
                stage: "KAFKA_PRODUCE",
                class: task.plan.connector.class,
                cause: BadRecord::new(format!("the topic refuses the record: {cause}")),
            };
            rejection.tolerate(task, &record, self);
        }
    }

    /// The copy has no timestamp, because that may be what was refused.
    fn copy(&self, topic: &Str, record: &Encoded) -> Record {
        let part = |range: &Range<usize>| Bytes::copy_from_slice(&self.bytes[range.clone()]);
        let headers = record.headers.iter();
        Record {
            topic: topic.clone(),
            partition: -1,
            offset: -1,
            growths: 0,
            timestamp: -1,
            key: record.key.as_ref().map(part),
            value: record.value.as_ref().map(part),
            headers: headers
                .map(|(name, value)| (part(name), value.as_ref().map(part)))
                .collect(),
        }
    }

    fn batch(&self, records: &[Encoded], now: i64) -> BatchBuilder {
        let part = |range: &Range<usize>| &self.bytes[range.clone()];
        let mut batch = BatchBuilder::new(BatchOptions::default());
        for record in records {
            let headers = record.headers.iter();
            let headers = headers.map(|(name, value)| (part(name), value.as_ref().map(part)));
            batch.append(
                record.timestamp.unwrap_or(now),
                record.key.as_ref().map(part),
                record.value.as_ref().map(part),
                &Vec::from_iter(headers),
            );
        }
        batch
    }

    pub(super) async fn create_topics(
        &mut self,
        task: &Task,
        log: &mut impl JobLog,
    ) -> Result<(), TaskError> {
        // The cluster would let records into the topic of offsets, because the task has a grant for it.
        for topic in self.records.keys() {
            task.rights
                .require(Operation::Write, Resource::topic(topic))?;
        }
        for topic in self.records.keys() {
            if self.existing.len() > TOPICS_MAX {
                return Err(TaskError::TooManyTopics);
            }
            if self.existing.insert(topic.clone()) && log.find(topic).await?.is_none() {
                log.create(&new_topic(&task.plan, topic)).await?;
            }
        }
        Ok(())
    }
}

fn new_topic(plan: &Plan, name: &Str) -> NewTopic {
    let mut properties = plan.transport.with_prefix("topic.creation.default.");
    if plan.dead_letters().as_ref() == Some(name) {
        let replicas = plan
            .errors
            .text("errors.deadletterqueue.topic.replication.factor");
        // A dead letter waits for a person, however long that takes.
        let pairs = [
            ("partitions", "1"),
            ("replication.factor", replicas),
            ("retention.ms", "-1"),
        ];
        properties = pairs
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into();
    }
    let mut take = |name| properties.remove(name).filter(|count| count != "-1");
    NewTopic {
        name: name.to_string(),
        partitions: take("partitions").and_then(|count| count.parse().ok()),
        replication_factor: take("replication.factor").and_then(|count| count.parse().ok()),
        configs: properties.into_iter().collect(),
    }
}
