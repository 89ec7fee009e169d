//! The records of a task's next transaction. They share one buffer, which is reused.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use mainstem_access::{Operation, Resource};
use mainstem_client::{NewRecord, NewTopic};
use mainstem_jobs::Log;
use mainstem_protocol::Str;

use super::{Task, TaskError};
use crate::limits::{STEP_BYTES, TOPICS_MAX};
use crate::plan::Plan;
use crate::topics::Entry;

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

    pub(super) fn is_full(&self) -> bool {
        self.bytes.len() + self.count * size_of::<Encoded>() >= STEP_BYTES
    }

    pub(super) fn topics(&self) -> impl Iterator<Item = &Str> {
        self.records.keys()
    }

    /// Writes the records and the entries for the topic of offsets in one transaction.
    pub(super) async fn commit(
        &mut self,
        task: &Task,
        log: &mut impl Log,
        offsets: &[Entry],
    ) -> Result<(), TaskError> {
        // The cluster would let records into the topic of offsets, because the task has a grant for it.
        for topic in self.records.keys() {
            task.rights
                .require(Operation::Write, Resource::topic(topic))?;
        }
        self.create_topics(task, log).await?;
        let records = std::mem::take(&mut self.records);
        let records = records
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
        log.commit(
            records.chain(
                offsets
                    .iter()
                    .map(|entry| entry.record(&task.names.offsets)),
            ),
        )
        .await?;
        self.bytes.clear();
        self.bytes.shrink_to(4 * STEP_BYTES);
        self.count = 0;
        Ok(())
    }

    async fn create_topics(&mut self, task: &Task, log: &mut impl Log) -> Result<(), TaskError> {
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
