//! A log in memory, for tests of jobs and for dry runs. It needs no Tokio runtime.
//!
//! As in a real log, markers take offsets, and so do aborted records. So a position can be after the last visible record. With faults, markers
//! arrive one by one, and a failed transaction holds back readers until it times out or is fenced. Time passes only when somebody calls, or when all clients wait.

mod alarm;
mod client;
mod faults;
mod partition;
mod producers;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use mainstem_client::cut::MarkerKind;
use mainstem_client::{NewRecord, Record};
use mainstem_protocol::Str;
use mainstem_protocol::hash::partition_of_key;
use mainstem_stdx::lock;
use tokio::sync::watch;

use crate::log::TopicPartition;
use crate::points::PointIndex;
use partition::Partition;

pub use client::MemoryClient;
pub use faults::Faults;

/// 2026-01-01, in milliseconds since 1970.
const BEGIN: i64 = 1_767_225_600_000;

#[derive(Debug)]
struct StoredTopic {
    id: u64,
    growths: u16,
    partitions: Vec<Partition>,
}

/// The marker of a transaction, before it is written.
#[derive(Debug)]
struct Marker {
    id: Str,
    place: TopicPartition,
    /// The offset of the transaction's first record.
    first: i64,
    /// By [`Contents::elapsed`].
    due: i64,
    /// The producer id and the outcome, for a [producer](producers) that publishes no commit points.
    producer: Option<(i64, Option<MarkerKind>)>,
}

#[derive(Debug)]
struct Contents {
    now: i64,
    /// The same without [`MemoryLog::rewind`].
    elapsed: i64,
    /// When the waits of clients end, by that clock.
    alarms: Vec<i64>,
    /// Counts the records of all topics.
    appended: u64,
    transactions: u64,
    markers: Vec<Marker>,
    topics: BTreeMap<Str, StoredTopic>,
    /// Counts the topics that were created.
    ids: u64,
    /// The number of claims of each transactional id.
    claims: BTreeMap<Str, u64>,
    groups: BTreeMap<Str, BTreeMap<TopicPartition, i64>>,
    is_throttled: bool,
    /// The topics that take no records.
    refusing: BTreeSet<Str>,
    points: watch::Sender<PointIndex>,
}

/// A log in memory. Clones share its contents.
#[derive(Clone, Debug)]
pub struct MemoryLog {
    contents: Arc<Mutex<Contents>>,
}

impl Default for MemoryLog {
    fn default() -> Self {
        let contents = Contents {
            now: BEGIN,
            elapsed: 0,
            alarms: Vec::new(),
            appended: 0,
            transactions: 0,
            markers: Vec::new(),
            topics: BTreeMap::new(),
            ids: 0,
            claims: BTreeMap::new(),
            groups: BTreeMap::new(),
            is_throttled: false,
            refusing: BTreeSet::new(),
            points: watch::Sender::default(),
        };
        Self {
            contents: Arc::new(Mutex::new(contents)),
        }
    }
}

impl MemoryLog {
    fn contents(&self) -> MutexGuard<'_, Contents> {
        lock(&self.contents)
    }

    /// A client for one worker.
    pub fn client(&self, faults: Faults) -> MemoryClient {
        MemoryClient::new(self.clone(), faults)
    }

    /// Creates a topic, or adds partitions to it.
    pub fn create(&self, topic: &str, partitions: usize) {
        self.contents().create(&Str::from(topic), partitions);
    }

    /// Gives a topic one more partition.
    pub fn add_partition(&self, topic: &str) {
        let mut contents = self.contents();
        if let Some(count) = contents.topics.get(topic).map(|it| it.partitions.len()) {
            contents.create(&Str::from(topic), count + 1);
        }
    }

    /// Deletes a topic.
    pub fn delete(&self, topic: &str) {
        let mut contents = self.contents();
        contents.topics.remove(topic);
        contents.markers.retain(|it| it.place.0 != topic);
    }

    /// Writes a record without a transaction. The hash of its key chooses the partition. Panics if the topic doesn't exist.
    pub fn write(&self, topic: &str, key: Option<&[u8]>, value: Option<&[u8]>) {
        let topic = Str::from(topic);
        let timestamp = self.contents().now;
        self.append(&NewRecord {
            timestamp,
            ..NewRecord::new(&topic, key, value)
        });
    }

    /// The same for any record.
    pub fn append(&self, record: &NewRecord<'_>) {
        let mut contents = self.contents();
        let place = contents.place(record).expect("the topic exists");
        contents.append(place, record, true);
    }

    /// How many transactions have ended.
    pub fn transactions(&self) -> u64 {
        self.contents().transactions
    }

    /// The visible records of a topic, by partition and offset.
    pub fn records(&self, topic: &str) -> Vec<Record> {
        let contents = self.contents();
        let topic = contents.topics.get(topic).into_iter();
        let partitions = topic.flat_map(|topic| &topic.partitions);
        partitions
            .flat_map(|partition| partition.read(0..partition.end(), usize::MAX).0)
            .collect()
    }

    /// Deletes the records of a partition before an offset, as retention does.
    pub fn delete_before(&self, topic: &str, partition: usize, offset: i64) {
        if let Some(topic) = self.contents().topics.get_mut(topic)
            && let Some(partition) = topic.partitions.get_mut(partition)
        {
            partition.delete_before(offset);
        }
    }

    /// Keeps only the last record of each key.
    pub fn compact(&self, topic: &str) {
        if let Some(topic) = self.contents().topics.get_mut(topic) {
            topic.partitions.iter_mut().for_each(Partition::compact);
        }
    }

    /// Leaves every reader with only the last entry of each commit point, as a process has them that starts after compaction.
    pub fn compact_points(&self) {
        self.contents()
            .points
            .send_modify(|index| *index = index.compacted());
    }

    /// Makes every commit wait that has a record for this topic, or ends that.
    pub fn refuse(&self, topic: &str, refuses: bool) {
        let refusing = &mut self.contents().refusing;
        match refuses {
            true => refusing.insert(topic.into()),
            false => refusing.remove(topic),
        };
    }

    /// The committed offsets of a consumer group.
    pub fn committed(&self, group: &str) -> BTreeMap<TopicPartition, i64> {
        let contents = self.contents();
        contents.groups.get(group).cloned().unwrap_or_default()
    }

    /// Fences the owner of a transactional id, as when the id expires.
    pub fn fence(&self, id: &str) {
        self.contents().claim(&Str::from(id));
    }

    /// Makes all clients wait for their quota, or ends that.
    pub fn throttle(&self, is_throttled: bool) {
        self.contents().is_throttled = is_throttled;
    }

    /// Sets the clock back, as a time server may.
    pub fn rewind(&self, time: Duration) {
        self.contents().now -= crate::clock::ms(time);
    }

    /// Lets time pass.
    pub fn advance(&self, time: Duration) {
        self.contents().advance(time);
    }
}

impl Contents {
    fn advance(&mut self, time: Duration) {
        let time = i64::try_from(time.as_millis()).unwrap_or(0);
        (self.now, self.elapsed) = (self.now + time, self.elapsed + time);
        let elapsed = self.elapsed;
        self.write_markers(|it| it.due <= elapsed);
    }

    fn write_markers(&mut self, is_due: impl Fn(&Marker) -> bool) {
        for marker in Vec::from_iter(self.markers.extract_if(.., |it| is_due(it))) {
            self.appended += 1;
            if let Some(partition) = self.partition(&marker.place) {
                if let Some((producer, kind)) = marker.producer {
                    partition.note_transactional(producer, kind);
                }
                partition.push(None);
            }
        }
    }

    /// Ends the transaction of an id, and returns the number of the new claim.
    fn claim(&mut self, id: &Str) -> u64 {
        self.write_markers(|it| it.id == *id);
        let claims = self.claims.entry(id.clone()).or_default();
        *claims += 1;
        *claims
    }

    /// The last stable offset.
    fn stable_end(&mut self, place: &TopicPartition) -> Option<i64> {
        let open = self.markers.iter().filter(|it| it.place == *place);
        let first = open.map(|it| it.first).min();
        Some(first.unwrap_or(self.partition(place)?.end()))
    }

    fn create(&mut self, topic: &Str, partitions: usize) {
        if !self.topics.contains_key(topic) {
            self.ids += 1;
        }
        let id = self.ids;
        let topic = self.topics.entry(topic.clone()).or_insert(StoredTopic {
            id,
            growths: 0,
            partitions: Vec::new(),
        });
        topic.growths += u16::from((1..partitions).contains(&topic.partitions.len()));
        while topic.partitions.len() < partitions {
            topic.partitions.push(Partition::default());
        }
    }

    /// The partition of a record. `None` if it doesn't exist.
    fn place(&self, record: &NewRecord<'_>) -> Option<TopicPartition> {
        let topic = self.topics.get(record.topic)?;
        let count = u32::try_from(topic.partitions.len()).unwrap_or(u32::MAX);
        let hashed = record
            .key
            .map_or(0, |key| partition_of_key(key, count).cast_signed());
        let partition = record.partition.unwrap_or(hashed);
        let is_known = usize::try_from(partition).is_ok_and(|index| index < topic.partitions.len());
        is_known.then(|| (record.topic.clone(), partition))
    }

    fn partition(&mut self, (topic, partition): &TopicPartition) -> Option<&mut Partition> {
        let topic = self.topics.get_mut(topic)?;
        topic.partitions.get_mut(usize::try_from(*partition).ok()?)
    }

    /// Appends a record. It takes an offset also if it isn't visible.
    fn append(&mut self, place: TopicPartition, record: &NewRecord<'_>, is_visible: bool) {
        self.appended += 1;
        let growths = self.topics.get(&place.0).map_or(0, |it| it.growths);
        let Some(partition) = self.partition(&place) else {
            return;
        };
        let headers = record.headers.iter().map(|(name, value)| {
            let value = value.map(Bytes::copy_from_slice);
            (Bytes::copy_from_slice(name), value)
        });
        let record = is_visible.then(|| Record {
            topic: place.0,
            partition: place.1,
            offset: partition.end(),
            growths,
            timestamp: record.timestamp,
            key: record.key.map(Bytes::copy_from_slice),
            value: record.value.map(Bytes::copy_from_slice),
            headers: headers.collect(),
        });
        partition.push(record);
    }
}
