//! The topics that a job reads, and its positions in them.
//!
//! Invariant: a stream is read only after every table was read to the end that it had at the start. So lookups find what was there.
//! If other jobs still fill the tables of a new job, the ends count that they have when those jobs have caught up.

mod overrides;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use mainstem_client::cut::PartitionRanges;
use mainstem_client::{BorrowedRecord, Record, RecordList};
use mainstem_problem::{Problem, ProblemKind, Subject};
use mainstem_protocol::Str;

pub use self::overrides::PositionOverride;
use crate::clock::ms;
use crate::clock::progress::{InputPosition, Stored};
use crate::job::{Job, JobError};
use crate::limits::LOOK;
use crate::log::{JobLog, LogError, LogTopic, PartitionOffsets, TopicPartition};
use crate::status::JobStatus;
use crate::task::overlap::Overlap;

/// Log ends that are to be reached.
#[derive(Debug, Default)]
struct Ends(BTreeMap<TopicPartition, i64>);

impl Ends {
    fn of(topics: &BTreeMap<Str, LogTopic>) -> Self {
        Self(topics.values().flat_map(LogTopic::ends).collect())
    }

    fn of_tables(topics: &BTreeMap<Str, LogTopic>, tables: &[Str]) -> Self {
        let mut ends = Self::of(topics);
        ends.0.retain(|place, _| tables.contains(&place.0));
        ends
    }

    /// True if the positions are at the ends, or after them.
    ///
    /// This compares positions, not records: the last offsets may belong to transaction markers.
    fn are_reached(&mut self, positions: &BTreeMap<TopicPartition, i64>) -> bool {
        self.0
            .retain(|place, end| positions.get(place).is_some_and(|next| next < end));
        self.0.is_empty()
    }
}

/// Where a job has left off.
pub(crate) struct Left<'a> {
    pub(crate) positions: &'a [InputPosition],
    pub(crate) skipped: u64,
    /// See [`JobLog::rejoin`].
    pub(crate) ends: &'a BTreeMap<TopicPartition, i64>,
    /// The offsets of the job's group, if a position is before the start of its log. See [`PositionOverride::unconfirmed_gap`].
    pub(crate) published: &'a PartitionOffsets,
}

/// The topics that a job reads, and its positions in them.
#[derive(Debug)]
pub struct Inputs {
    tables: Vec<Str>,
    topics: BTreeMap<Str, LogTopic>,
    positions: BTreeMap<TopicPartition, i64>,
    skipped: u64,
    /// The ends of the tables at the start. Streams wait until they are reached.
    tables_read: Ends,
    is_waiting: bool,
    /// The tables will get further records that streams must wait for.
    is_held: bool,
    /// The ends at the last request to catch up.
    caught_up: Ends,
    looked_at: i64,
    paused: BTreeSet<TopicPartition>,
    /// The positions that have gone back, because the log lacks their records. A sink clears this once it has stored them.
    pub falls: Vec<PositionOverride>,
    pub(crate) overlap: Overlap,
}

impl Inputs {
    /// Finds the topics that a job reads.
    pub(crate) async fn find(
        log: &mut impl JobLog,
        job: &Job,
    ) -> Result<BTreeMap<Str, LogTopic>, JobError> {
        find(log, &[&job.tables[..], &job.streams].concat()).await
    }

    /// Reads streams at these positions, one for each partition of `topics`.
    pub fn at(
        log: &mut impl JobLog,
        topics: BTreeMap<Str, LogTopic>,
        positions: BTreeMap<TopicPartition, i64>,
    ) -> Self {
        let inputs = Self {
            positions,
            ..Self::unread(topics, log.now())
        };
        inputs.assign(log);
        inputs
    }

    fn unread(topics: BTreeMap<Str, LogTopic>, now: i64) -> Self {
        Self {
            tables: Vec::new(),
            positions: BTreeMap::new(),
            skipped: 0,
            tables_read: Ends::default(),
            is_waiting: false,
            is_held: false,
            caught_up: Ends::of(&topics),
            looked_at: now,
            paused: BTreeSet::new(),
            falls: Vec::new(),
            overlap: Overlap::default(),
            topics,
        }
    }

    /// Continues where the job's last step ended. Fails if records were deleted since, unless a user has agreed to skip them.
    ///
    /// Fails if a table that was read is another one now: the state has its rows, and no record will ever delete them.
    pub(crate) fn open(
        log: &mut impl JobLog,
        job: &Job,
        topics: BTreeMap<Str, LogTopic>,
        left: &Left<'_>,
        status: &JobStatus,
    ) -> Result<Self, JobError> {
        let (stored, skipped) = (left.positions, left.skipped);
        let tables_read = Ends::of_tables(&topics, &job.tables);
        let mut inputs = Self {
            tables: job.tables.clone(),
            skipped,
            tables_read,
            is_waiting: true,
            ..Self::unread(topics, log.now())
        };
        inputs.overlap.tables.extend(job.tables.iter().cloned());
        let known = Stored::new(stored);
        for topic in inputs.topics.values() {
            let is_other =
                |old: &&InputPosition| old.topic == topic.name && old.topic_id != topic.id;
            let replaced = stored.iter().filter(is_other);
            let was_read = replaced.clone().any(|old| old.next > 0);
            if was_read && job.tables.contains(&topic.name) {
                let (job, topic) = (job.name.clone(), topic.name.clone());
                return Err(JobError::TableReplaced { job, topic });
            }
            if replaced.count() > 0 {
                let cause = format!(
                    "topic {} was deleted and created again; {} reads it from its start",
                    topic.name, job.name
                );
                let problem = Problem::new(ProblemKind::InputReplaced, cause);
                status.report(problem.about(Subject::topic(&topic.name)));
            }
            for (partition, range) in &topic.partitions {
                let place = (topic.name.clone(), *partition);
                // A sink stores no position before its first row, but its group has one.
                let published = left.published.get(&place).copied();
                let lost = published.filter(|it| (0..range.start).contains(it));
                let mut next = known
                    .next(topic, *partition)
                    .or(lost)
                    .unwrap_or(range.start);
                if let Some(jump) =
                    PositionOverride::of(&place, range, next, left.ends.get(&place).copied())
                {
                    if let Some(gap) = jump.unconfirmed_gap(left.published) {
                        let job = job.name.clone();
                        return Err(JobError::Overtaken { job, gap });
                    }
                    inputs.skipped += (jump.next - next).max(0).unsigned_abs();
                    let loss = Problem::new(ProblemKind::RecordsLost, jump.warning.clone());
                    status.report(loss.reported_by(&job.name));
                    next = jump.next;
                    inputs
                        .falls
                        .extend(Some(jump).filter(PositionOverride::goes_back));
                }
                inputs.positions.insert(place, next);
            }
        }
        status.set_skipped(inputs.skipped);
        inputs.assign(log);
        inputs.advance(log);
        Ok(inputs)
    }

    fn assign(&self, log: &mut impl JobLog) {
        let mut positions = self.positions.clone();
        positions.retain(|place, _| !self.is_waiting || self.tables.contains(&place.0));
        log.assign(&self.topics, &positions);
    }

    /// Takes the positions of the log. Begins with the streams once the tables are read.
    pub(crate) fn advance(&mut self, log: &mut impl JobLog) {
        for (place, next) in log.positions() {
            if let Some(position) = self.positions.get_mut(place) {
                *position = self.overlap.position(place, *next);
            }
        }
        if self.is_waiting && !self.is_held && self.tables_read.are_reached(&self.positions) {
            self.is_waiting = false;
            self.assign(log);
        }
    }

    /// Call it before reading for a cut, once all records so far are processed.
    pub(crate) fn aim_at_cut(&mut self, cut: (&PartitionOffsets, &PartitionRanges)) {
        self.overlap.aim(&self.positions, cut);
    }

    /// Lets the streams wait for [`Self::release`], unless the job has read some of their records. Call it before the first poll.
    pub(crate) fn hold(&mut self, log: &mut impl JobLog) -> bool {
        let is_unread = |((topic, partition), next): (&TopicPartition, &i64)| {
            self.tables.contains(topic) || *next <= self.topics[topic].partitions[partition].start
        };
        if self.tables.len() < self.topics.len() && self.positions.iter().all(is_unread) {
            (self.is_waiting, self.is_held) = (true, true);
            self.assign(log);
        }
        self.is_held
    }

    /// Lets the streams wait only for the ends that the tables have now.
    pub(crate) async fn release(&mut self, log: &mut impl JobLog) -> Result<(), JobError> {
        self.look(log).await?;
        self.tables_read = Ends::of_tables(&self.topics, &self.tables);
        self.is_held = false;
        // If the tables are read already, no further turn comes that would begin with the streams.
        self.advance(log);
        Ok(())
    }

    /// Moves the positions back before these records, until the next [`Self::advance`].
    pub(crate) fn hold_back(&mut self, unprocessed: &[Record]) {
        let held = self
            .progress(&mut unprocessed.iter().map(Record::borrowed))
            .into_iter();
        self.positions
            .extend(held.map(|it| ((it.topic, it.partition), it.next)));
    }

    /// Makes the job read these records of streams again.
    pub(crate) fn put_back(&mut self, log: &mut impl JobLog, unprocessed: &RecordList) {
        self.overlap.put_back(self.taken(unprocessed));
        let before = self.progress(&mut unprocessed.firsts()).into_iter();
        (self.positions).extend(before.map(|it| ((it.topic, it.partition), it.next)));
        self.assign(log);
    }

    /// The offsets that the job has taken after its positions, without `unprocessed` records.
    pub(crate) fn taken(&self, unprocessed: &RecordList) -> PartitionRanges {
        self.overlap.taken(|place| {
            let mut firsts = unprocessed.firsts();
            let first = firsts.find(|it| (it.topic, it.partition) == (&place.0, place.1));
            let end = first.map_or(i64::MAX, |it| it.offset);
            self.positions[place].min(end)..end
        })
    }

    /// Moves the positions back to these limits, until the next [`Self::advance`].
    pub(crate) fn limit_to<'a>(
        &mut self,
        limits: impl Iterator<Item = (&'a TopicPartition, &'a i64)>,
    ) {
        for (place, limit) in limits {
            if let Some(position) = self.positions.get_mut(place) {
                *position = *limit.min(position);
            }
        }
    }

    /// Pauses these partitions of streams, and resumes all others.
    pub(crate) fn pause(&mut self, log: &mut impl JobLog, places: BTreeSet<TopicPartition>) {
        if self.is_waiting {
            return;
        }
        for place in self.paused.symmetric_difference(&places) {
            log.set_paused(place, places.contains(place));
        }
        self.paused = places;
    }

    /// Looks for new partitions and log ends.
    pub(crate) async fn look(&mut self, log: &mut impl JobLog) -> Result<(), JobError> {
        self.looked_at = log.now();
        let mut has_new = false;
        let all = find(log, &Vec::from_iter(self.topics.keys().cloned())).await?;
        for ((name, topic), found) in self.topics.iter_mut().zip(all.into_values()) {
            if found.id != topic.id {
                let topic = name.clone();
                return Err(LogError::Replaced { topic }.into());
            }
            for (partition, range) in &found.partitions {
                let place = (name.clone(), *partition);
                if let Entry::Vacant(new) = self.positions.entry(place) {
                    new.insert(range.start);
                    has_new = true;
                }
            }
            *topic = found;
        }
        if has_new {
            self.assign(log);
        }
        Ok(())
    }

    /// Takes the log ends from a look of the caller. False if that found other partitions.
    pub fn update(&mut self, log: &impl JobLog, found: BTreeMap<Str, LogTopic>) -> bool {
        let is_same = LogTopic::are_same(&self.topics, &found);
        if is_same {
            (self.topics, self.looked_at) = (found, log.now());
        }
        is_same
    }

    /// True if it is time for another look.
    pub(crate) fn is_stale(&self, log: &impl JobLog) -> bool {
        (log.now() - self.looked_at).abs() >= ms(LOOK)
    }

    /// When the inputs were looked at.
    pub(crate) fn looked_at(&self) -> i64 {
        self.looked_at
    }

    /// Makes [`Self::have_caught_up`] refer to the records of the last look.
    pub(crate) fn aim(&mut self) {
        self.caught_up = Ends::of(&self.topics);
    }

    /// True once everything is read that existed at the start, or at the last [`Self::aim`].
    pub(crate) fn have_caught_up(&mut self) -> bool {
        self.caught_up.are_reached(&self.positions)
    }

    /// Offsets that still exist and aren't read yet, as far as known.
    pub(crate) fn lag(&self) -> u64 {
        let lags = self.positions.iter().map(|((topic, partition), next)| {
            let topic = self.topics.get(topic);
            let range = topic.and_then(|topic| topic.partitions.get(partition));
            range.map_or(0, |range| {
                (range.end - range.start.max(*next)).max(0).unsigned_abs()
            })
        });
        lags.sum()
    }

    pub(crate) fn topics(&self) -> &BTreeMap<Str, LogTopic> {
        &self.topics
    }

    pub(crate) fn positions(&self) -> &BTreeMap<TopicPartition, i64> {
        &self.positions
    }

    /// Records that were deleted before the job could read them.
    pub(crate) fn skipped(&self) -> u64 {
        self.skipped
    }

    /// The positions before `unprocessed` records, with the ids of their topics.
    pub(crate) fn progress(
        &self,
        unprocessed: &mut dyn Iterator<Item = BorrowedRecord<'_>>,
    ) -> Vec<InputPosition> {
        let mut first: BTreeMap<(&Str, i32), i64> = BTreeMap::new();
        for record in unprocessed {
            let place = (record.topic, record.partition);
            first.entry(place).or_insert(record.offset);
        }
        let positions = self.positions.iter().map(|((topic, partition), next)| {
            let found = self.topics.get(topic);
            InputPosition {
                topic_id: found.map(|found| found.id.clone()).unwrap_or_default(),
                topic: topic.clone(),
                partition: *partition,
                next: (first.get(&(topic, *partition))).map_or(*next, |first| *first.min(next)),
            }
        });
        positions.collect()
    }
}

/// Fails if a topic is missing.
async fn find(log: &mut impl JobLog, names: &[Str]) -> Result<BTreeMap<Str, LogTopic>, JobError> {
    let found = log.find_all(names).await?;
    match names
        .iter()
        .find(|name| !found.contains_key(*name))
        .cloned()
    {
        Some(topic) => Err(LogError::Missing { topic }.into()),
        None => Ok(found),
    }
}
