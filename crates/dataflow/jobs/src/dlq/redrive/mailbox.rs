//! Reads a fixed part of a topic of dead letters.

use std::collections::BTreeMap;

use mainstem_client::{
    ClientError, Cluster, Consumer, ConsumerOptions, Isolation, OffsetSpec, ReadError, Record,
    StartOffset, TopicDetail,
};
use mainstem_protocol::Str;

use super::{DeadLetterOwner, Envelope};
use crate::limits::{EXCUSED_MAX, LETTERS_POLL};
use crate::log::TopicPartition;
use crate::reconcile::{ResolvedDeadLetters, cleanup_policy};

/// An offset for each partition of a topic.
pub type Marks = BTreeMap<i32, i64>;

/// In stored progress, this stands for a partition. Its value counts the letters that a redrive has passed because they can't go back.
pub const STRANDED: i32 = -1;

/// A topic of dead letters, as it was when it was opened.
#[derive(Debug)]
pub struct Mailbox {
    pub topic_id: String,
    pub starts: Marks,
    pub ends: Marks,
    pub(super) cluster: Cluster,
    /// The client that opened it. It reads the keys of the origins, which a caller may not.
    pub(super) reader: Cluster,
    row_keys: BTreeMap<String, Vec<String>>,
    /// True if the node reports throttle times, but doesn't enforce them.
    pub(super) paces_itself: bool,
    topic: Str,
    existing: BTreeMap<String, TopicDetail>,
}

impl Mailbox {
    /// `None` if the topic doesn't exist.
    pub async fn open(cluster: &Cluster, topic: &str) -> Result<Option<Self>, ClientError> {
        let all = cluster.lineages().await?.into_iter();
        let existing = all
            .map(|topic| (topic.name.clone(), topic))
            .collect::<BTreeMap<_, _>>();
        let Some(found) = existing.get(topic) else {
            return Ok(None);
        };
        let places: Vec<TopicPartition> = found
            .partitions
            .iter()
            .map(|partition| (topic.into(), partition.index))
            .collect();
        Ok(Some(Self {
            topic_id: found.id.clone(),
            starts: marks(&cluster.offsets(&places, OffsetSpec::Earliest).await?),
            ends: marks(&cluster.offsets(&places, OffsetSpec::LastStable).await?),
            cluster: cluster.clone(),
            reader: cluster.clone(),
            row_keys: BTreeMap::new(),
            paces_itself: false,
            topic: topic.into(),
            existing,
        }))
    }

    /// Reads and redrives through a client that works for a caller with grants, so within that caller's quotas.
    pub fn charge_to(&mut self, cluster: Cluster) {
        (self.cluster, self.paces_itself) = (cluster, true);
    }

    /// Leaves out the letters from these offsets on, and the partitions without an offset.
    pub fn end_at(&mut self, until: &Marks) {
        for (partition, end) in &mut self.ends {
            *end = until.get(partition).map_or(0, |until| *until.min(end));
        }
    }

    /// Keeps only some topics as origins, and returns them. Whoever writes a letter chooses its origin.
    pub fn limit_origins(&mut self, keeps: impl Fn(&str) -> bool) -> impl Iterator<Item = &str> {
        self.existing.retain(|topic, _| keeps(topic));
        self.existing.keys().map(String::as_str)
    }

    /// Names the origins in which a record replaces the earlier ones of its row, with the fields that name a row. Compacted topics count anyway.
    pub fn mark_keyed(&mut self, row_key: impl Fn(&str) -> Option<Vec<String>>) {
        let topics = self.existing.keys();
        self.row_keys
            .extend(topics.filter_map(|topic| Some((topic.clone(), row_key(topic)?))));
    }

    /// `compacted` caches the settings of topics.
    pub(super) async fn row_key(
        &self,
        topic: &Str,
        compacted: &mut BTreeMap<Str, bool>,
    ) -> Option<Vec<String>> {
        if !compacted.contains_key(topic) {
            let policy = cleanup_policy(&self.reader, topic).await;
            compacted.insert(
                topic.clone(),
                policy.is_some_and(|it| it.contains("compact")),
            );
        }
        // Compaction would delete the newer record, whatever its fields are.
        match compacted[topic] {
            true => Some(Vec::new()),
            false => self.row_keys.get(topic.as_str()).cloned(),
        }
    }

    /// Where the last `count` offsets of each partition begin.
    pub async fn last(&self, count: i64) -> Marks {
        let mut marks = self.ends.clone();
        for (partition, mark) in &mut marks {
            *mark = self
                .reader
                .before_seals(&(self.topic.clone(), *partition), *mark - count)
                .await;
        }
        marks
    }

    /// Counts the stranded letters, and those of any owner after these offsets.
    pub async fn waiting(&self, from: &Marks) -> Result<u64, ClientError> {
        let mut letters = from.get(&STRANDED).map_or(0, |count| count.unsigned_abs());
        for (partition, start) in &self.starts {
            let start = *from.get(partition).map_or(start, |from| from.max(start));
            let end = self.ends.get(partition).copied().unwrap_or(start);
            letters += self
                .reader
                .unread(&self.topic, *partition, start..end)
                .await?
                .records;
        }
        Ok(letters)
    }

    /// The records of an owner's letters before these offsets.
    pub async fn excused(
        &mut self,
        owner: DeadLetterOwner<'_>,
        until: &Marks,
    ) -> Result<ResolvedDeadLetters, ReadError> {
        self.end_at(until);
        let (mut reading, mut excused) = (self.read(&Marks::new()), ResolvedDeadLetters::new());
        while excused.len() < EXCUSED_MAX
            && let Some(letters) = reading.next().await?
        {
            let own = letters
                .iter()
                .map(Envelope::of)
                .filter(|it| it.owner == Some(owner));
            excused.extend(own.filter_map(|it| Some((self.origin(&it)?, it.offset?))));
        }
        Ok(excused)
    }

    /// Where a letter goes back to. `None` if it names no partition, or its topic was deleted.
    pub fn origin(&self, envelope: &Envelope) -> Option<TopicPartition> {
        let (topic, index) = (self.existing.get(envelope.topic?)?, envelope.partition?);
        let exists = envelope.topic_id.is_none_or(|id| id == topic.id)
            && topic
                .partitions
                .iter()
                .any(|partition| partition.index == index);
        exists.then(|| (Str::from(&topic.name), index))
    }

    pub fn read(&self, from: &Marks) -> DlqScan<'_> {
        let options = ConsumerOptions {
            isolation: Isolation::ReadCommitted,
            reset: Some(StartOffset::Earliest),
            ..ConsumerOptions::default()
        };
        let mut consumer = Consumer::new(&self.cluster, options);
        for (partition, start) in &self.starts {
            let start = from.get(partition).map_or(start, |from| from.max(start));
            if Some(start) < self.ends.get(partition) {
                consumer.seek(&self.topic, *partition, *start);
            }
        }
        DlqScan {
            consumer,
            ends: &self.ends,
        }
    }
}

fn marks(offsets: &BTreeMap<TopicPartition, i64>) -> Marks {
    offsets
        .iter()
        .map(|((_, partition), offset)| (*partition, *offset))
        .collect()
}

/// One pass over a mailbox.
#[derive(Debug)]
pub struct DlqScan<'a> {
    consumer: Consumer,
    ends: &'a Marks,
}

impl DlqScan<'_> {
    /// The next letters, or `None` at the end.
    pub async fn next(&mut self) -> Result<Option<Vec<Record>>, ReadError> {
        if self.has_ended() {
            return Ok(None);
        }
        let mut letters = self.consumer.poll(LETTERS_POLL).await?;
        letters.retain(|letter| Some(&letter.offset) < self.ends.get(&letter.partition));
        Ok(Some(letters))
    }

    /// The next offsets, for the partitions that had something to read.
    pub fn reached(&self) -> Marks {
        let positions = self.consumer.positions().iter();
        positions
            .filter_map(|((_, partition), next)| {
                Some((*partition, *next.min(self.ends.get(partition)?)))
            })
            .collect()
    }

    pub fn has_ended(&self) -> bool {
        self.reached()
            .iter()
            .all(|(partition, next)| Some(next) == self.ends.get(partition))
    }
}
