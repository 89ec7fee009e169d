//! Completes change events with the last version of their row. See `docs/adr/0084-rows-from-the-last-version.md`.
//!
//! Example: PostgreSQL reports `UPDATE docs SET views = 2` as the new row without its large `body`, and without an old row. The topic's
//! last record for that key has both. So the event gets its `before` and its `body` from there, and compaction can't drop the only copy.
//!
//! In a table without a key, the last versions also show how many copies of a row exist, and so which of them a change means.
//!
//! Invariant: the local map is a fold of the committed records, and the records of the open step lie on top of it. So it needs no
//! transaction of its own, and it sees what a repair has written. A topic is read only once one of its events lacks something.

mod row;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use mainstem_access::{Operation, Resource};
use mainstem_client::Record as StoredRecord;
use mainstem_jobs::limits::IDLE_WAIT;
use mainstem_jobs::{DiskError, JobLog, LocalMap, LogTopic, PartitionOffsets};
use mainstem_plugin::{CopyNumber, Datum, Error, Part, Record};
use mainstem_protocol::Str;
use xxhash_rust::xxh3::xxh3_64;

use super::outbox::Outbox;
use super::stages::{Failure, Stages};
use super::{Task, TaskError};

/// The second part of a key in the map, after the topic.
const POSITION: u8 = 0;
const ROW: u8 = 1;

pub(super) struct LastVersions<'a> {
    task: &'a Task,
    /// `None` until an event lacks something.
    map: Option<LocalMap>,
    /// The topics that the log reads.
    followed: BTreeMap<Str, LogTopic>,
    /// The topics that this step has read to their ends.
    current: BTreeMap<Arc<str>, OpenRecords>,
}

/// The records of one topic in the outbox.
#[derive(Default)]
struct OpenRecords {
    count: usize,
    by_key: BTreeMap<Vec<u8>, Vec<StoredRecord>>,
}

impl<'a> LastVersions<'a> {
    pub(super) fn new(task: &'a Task) -> Self {
        Self {
            task,
            map: None,
            followed: BTreeMap::new(),
            current: BTreeMap::new(),
        }
    }

    pub(super) fn end_step(&mut self) {
        self.current.clear();
    }

    /// False also for a topic that it doesn't read.
    pub(super) fn has_whole_log(&self, topic: &str) -> bool {
        let found = self.followed.get(topic);
        found.is_some_and(|it| it.partitions.values().all(|range| range.start == 0))
    }

    /// Reads the topics that these records need, up to their ends.
    pub(super) async fn catch_up(
        &mut self,
        log: &mut impl JobLog,
        stages: &mut Stages,
        records: &[Record],
    ) -> Result<(), TaskError> {
        let partial = records
            .iter()
            .filter(|it| it.unsent.is_some() && !self.current.contains_key(&it.topic));
        let mut names = BTreeSet::from_iter(partial.map(|it| &it.topic));
        // After a transform, a topic may have other rows than the source returns.
        let Task { plan, rights, .. } = self.task;
        names.retain(|it| {
            plan.transforms.is_empty() && rights.allows(Operation::Read, Resource::topic(it))
        });
        if names.is_empty() {
            return Ok(());
        }
        let map = match &mut self.map {
            Some(map) => map,
            None => {
                // A recovered cluster can have other records at the same offsets.
                let label = log.recovery().await?.recovered_ms.to_be_bytes();
                self.map.insert(LocalMap::open(
                    self.task.states.as_ref(),
                    &self.task.id.connector,
                    &label,
                ))
            }
        };
        let found = log
            .find_all(&Vec::from_iter(names.iter().map(|it| Str::from(&***it))))
            .await?;
        let ends = PartitionOffsets::from_iter(found.values().flat_map(LogTopic::ends));
        follow(log, map, &mut self.followed, found)?;
        while ends
            .iter()
            .any(|(place, end)| log.positions()[place] < *end)
        {
            let mut moved = PartitionOffsets::new();
            for record in log.poll(IDLE_WAIT).await? {
                apply(map, stages, &self.followed[&record.topic], &record).await?;
                moved.insert((record.topic, record.partition), record.offset + 1);
            }
            for ((topic, index), next) in moved {
                let key = map_key(&self.followed[&topic], POSITION, &index.to_be_bytes());
                map.set(&key, Some(&next.to_be_bytes())).map_err(failure)?;
            }
        }
        self.current.extend(
            names
                .into_iter()
                .map(|it| (it.clone(), OpenRecords::default())),
        );
        Ok(())
    }

    /// Fills in what the record lacks. Returns false if `after` still lacks a value, or if it deletes a copy that the topic lacks.
    pub(super) async fn complete(
        &mut self,
        stages: &mut Stages,
        outbox: &Outbox,
        record: &mut Record,
    ) -> Result<bool, Error> {
        let Some(unsent) = record.unsent.take() else {
            return Ok(true);
        };
        if let Some(wanted) = unsent.copy_number {
            let count = self.count_copies(stages, outbox, record).await?;
            let number = count + u64::from(wanted == CopyNumber::Next);
            row::number(&mut record.key.value, number);
            row::number_rows(&mut record.value, number);
            return Ok(number > 0);
        }
        let key = row::key(unsent.old_key.as_ref().unwrap_or(&record.key));
        Ok(
            match self.find(stages, outbox, &record.topic, &key).await? {
                Some(last) => row::fill(&mut record.value, &unsent, &last),
                None => unsent.unchanged.is_empty(),
            },
        )
    }

    /// The numbers have no gap, so a search by doubling and halving finds the highest.
    async fn count_copies(
        &mut self,
        stages: &mut Stages,
        outbox: &Outbox,
        record: &Record,
    ) -> Result<u64, Error> {
        if !self.current.contains_key(&record.topic) {
            return Err(Error::fatal(format!(
                "the table of {} has no key, so the connector must read that topic, and can't have transforms",
                record.topic
            )));
        }
        self.read_open(stages, outbox, &record.topic).await?;
        let (mut present, mut absent) = (0, None);
        while absent != Some(present + 1) {
            let number = absent.map_or((2 * present).max(1), |it: u64| it.midpoint(present));
            let mut key = record.key.clone();
            row::number(&mut key.value, number);
            let key = row::key(&key);
            let exists = match self.current[&record.topic]
                .by_key
                .get(&key)
                .and_then(|it| it.last())
            {
                Some(last) => {
                    row::encode(&decode(stages, Part::Value, last).await?, &mut Vec::new())
                }
                None => self.committed(&record.topic, &key)?.is_some(),
            };
            match exists {
                true => present = number,
                false => absent = Some(number),
            }
        }
        Ok(present)
    }

    async fn read_open(
        &mut self,
        stages: &mut Stages,
        outbox: &Outbox,
        topic: &str,
    ) -> Result<(), Error> {
        let Some(open) = self.current.get_mut(topic) else {
            return Ok(());
        };
        for record in outbox.records_after(topic, open.count) {
            open.count += 1;
            let key = row::key(&decode(stages, Part::Key, &record).await?);
            open.by_key.entry(key).or_default().push(record);
        }
        Ok(())
    }

    async fn find(
        &mut self,
        stages: &mut Stages,
        outbox: &Outbox,
        topic: &str,
        key: &[u8],
    ) -> Result<Option<Vec<u8>>, Error> {
        self.read_open(stages, outbox, topic).await?;
        let Some(open) = self.current.get(topic) else {
            return Ok(None);
        };
        // Deletes don't count, because a row with a new key continues the one that was just deleted.
        for record in open.by_key.get(key).into_iter().flatten().rev() {
            let mut last = Vec::new();
            if row::encode(&decode(stages, Part::Value, record).await?, &mut last) {
                return Ok(Some(last));
            }
        }
        self.committed(topic, key)
    }

    fn committed(&mut self, topic: &str, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        let (Some(topic), Some(map)) = (self.followed.get(topic), &mut self.map) else {
            return Ok(None);
        };
        let entry = map.get(&map_key(topic, ROW, key)).map_err(failure)?;
        Ok(entry.map(|mut it| it.split_off(ORIGIN_BYTES)))
    }
}

/// An entry begins with the partition and the timestamp of its record.
const ORIGIN_BYTES: usize = 12;

/// Adds topics or partitions to those that the log reads. They continue where the map ends.
fn follow(
    log: &mut impl JobLog,
    map: &mut LocalMap,
    followed: &mut BTreeMap<Str, LogTopic>,
    found: BTreeMap<Str, LogTopic>,
) -> Result<(), Error> {
    let mut added = PartitionOffsets::new();
    for (name, topic) in found {
        let is_same = followed.get(&name).is_some_and(|it| it.id == topic.id);
        for (place, range) in topic.places().zip(topic.partitions.values()) {
            if !is_same || !log.positions().contains_key(&place) {
                let stored = map
                    .get(&map_key(&topic, POSITION, &place.1.to_be_bytes()))
                    .map_err(failure)?;
                let stored = stored
                    .and_then(|it| it.try_into().ok())
                    .map(i64::from_be_bytes);
                let next = stored.filter(|it| (range.start..=range.end).contains(it));
                added.insert(place, next.unwrap_or(range.start));
            }
        }
        followed.insert(name, topic);
    }
    if !added.is_empty() {
        let mut positions = log.positions().clone();
        positions.extend(added);
        log.assign(followed, &positions);
    }
    Ok(())
}

async fn apply(
    map: &mut LocalMap,
    stages: &mut Stages,
    topic: &LogTopic,
    record: &StoredRecord,
) -> Result<(), Error> {
    let key = map_key(
        topic,
        ROW,
        &row::key(&decode(stages, Part::Key, record).await?),
    );
    let mut entry = [
        &record.partition.to_be_bytes()[..],
        &record.timestamp.to_be_bytes(),
    ]
    .concat();
    // A key has records in two partitions if the topic has grown. Only their times have an order.
    if topic.partitions.len() > 1
        && let Some(known) = map.get(&key).map_err(failure)?
        && known[..4] != entry[..4]
        && known[4..ORIGIN_BYTES] > entry[4..]
    {
        return Ok(());
    }
    let has_row = row::encode(&decode(stages, Part::Value, record).await?, &mut entry);
    map.set(&key, has_row.then_some(&entry)).map_err(failure)
}

/// Null for a record that somebody else has written in another format.
async fn decode(stages: &mut Stages, part: Part, record: &StoredRecord) -> Result<Datum, Error> {
    match stages.decode(part, record).await {
        Ok(datum) => Ok(datum),
        Err(Failure::Rejected(_)) => Ok(Datum::default()),
        Err(Failure::Interrupted(error)) => Err(error),
    }
}

fn map_key(topic: &LogTopic, kind: u8, rest: &[u8]) -> Vec<u8> {
    let id = xxh3_64(topic.id.as_bytes()) ^ xxh3_64(topic.name.as_bytes());
    [&id.to_be_bytes()[..], &[kind], rest].concat()
}

#[allow(
    clippy::needless_pass_by_value,
    reason = "it is an argument of `map_err`"
)]
fn failure(error: DiskError) -> Error {
    Error::retry(format!(
        "the last versions of its rows can't be kept on disk: {error}"
    ))
}
