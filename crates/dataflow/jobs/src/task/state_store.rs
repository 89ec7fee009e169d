//! The state topic of a job: its state, its progress, its clock, and the counts of its dead letters and late records.
//!
//! The first byte of a key tells the entries of the body from those of the runtime. All of them change in the transaction of a step, so they
//! can't disagree.

mod local;
mod marker;
pub(crate) mod moved;
mod snapshot;
mod spread;
mod taken;

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use mainstem_client::{Epochs, NewRecord, NewTopic, Record};
use mainstem_problem::{Problem, ProblemKind};
use mainstem_protocol::Str;

use self::local::Local;
use self::marker::LocalCopyMarker;
use crate::body::calls::CallUsage;
use crate::clock::progress::{InputPosition, Progress};
use crate::clock::{Clock, EventTime};
use crate::job::{Job, JobError};
use crate::limits::{CAUSE_CHARS, CAUSES_MAX, IDLE_WAIT};
use crate::log::{JobLog, LogError, LogTopic};
use crate::state::JobState;
use crate::state::lines::Lines;
use crate::status::JobStatus;

/// The first byte of a key.
const RUNTIME: u8 = 0;
const BODY: u8 = 1;

const PROGRESS: Lines = Lines {
    key: b"progress",
    words: 3,
};
const CLOCK: Lines = Lines {
    key: b"clock",
    words: 2,
};
const CLOCK_DOUBTS: &[u8] = b"time doubts";
const STAMP: &[u8] = b"stamp";
/// Counts since the job was created.
pub(crate) const LATE: &[u8] = b"late";
pub(crate) const UNMATCHED: &[u8] = b"unmatched";
const LOSS: &[u8] = b"loss";
/// The name of an input that was deleted and created again follows. The value is the id that it had first.
const FIRST_ID: &[u8] = b"first id/";
/// The name of an input follows. The value is a doubt that only a record of that input could raise again.
const DOUBT: &[u8] = b"doubt/";
/// The name of a function follows.
const SPENT: &[u8] = b"calls/";
/// A cause of dead letters follows.
const CAUSE: &[u8] = b"dead letters/";
const OTHER_CAUSES: &str = "other causes";

/// Small segments, so that compaction soon removes the progress of old steps.
const CONFIGS: [(&str, &str); 3] = [
    ("cleanup.policy", "compact"),
    ("segment.bytes", "67108864"),
    ("min.cleanable.dirty.ratio", "0.3"),
];

/// The contents of the state topic.
#[derive(Debug)]
pub(crate) struct StateStore {
    topic: Str,
    /// Where the topic ended when it was read.
    read_end: i64,
    /// About the offsets of the topic since its last snapshot.
    offsets: u64,
    runtime: JobState,
    local: Local,
    pub(crate) state: JobState,
    pub(crate) progress: Progress,
    pub(crate) clock: Clock,
}

impl StateStore {
    /// Reads the state topic to its end. Call it after the claim, so that no transaction is open.
    ///
    /// Creates the topic for a new job. A job that `has_state` isn't new if it has published offsets.
    pub(crate) async fn read(
        log: &mut impl JobLog,
        job: &Job,
        has_state: bool,
        status: &JobStatus,
    ) -> Result<Self, JobError> {
        let name = job.state_topic();
        let mut state_store = Self {
            topic: name.clone(),
            read_end: 0,
            offsets: 0,
            runtime: JobState::default(),
            local: Local::default(),
            state: JobState::default(),
            progress: Progress::default(),
            clock: Clock::at(log.now()),
        };
        let found = log.find(&name).await?;
        let mut ranges = found.iter().flat_map(|topic| topic.partitions.values());
        if has_state && ranges.all(Range::is_empty) {
            let published = log.committed(&job.id()).await?;
            if published.values().any(|next| *next > 0) {
                let (job, topic) = (job.name.clone(), name);
                return Err(JobError::StateLost { job, topic });
            }
        }
        let Some(topic) = found else {
            if !log.create(&moved::new_state_topic(&name)).await? {
                // The broker that was asked didn't know it yet. The next start reads it.
                return Err(LogError::Missing { topic: name }.into());
            }
            return Ok(state_store);
        };
        let (Some(range), 1) = (topic.partitions.get(&0).cloned(), topic.partitions.len()) else {
            return Err(JobError::Partitions {
                topic: name,
                partitions: topic.partitions.len(),
            });
        };
        state_store.read_end = range.end;
        if !state_store.resume(log, &topic, status).await? {
            state_store.replay(log, &topic, None, status).await?;
        }
        if let Some(progress) = PROGRESS.get(&state_store.runtime) {
            let progress = Progress::decode(&progress);
            state_store.progress = progress.ok_or_else(|| state_store.unreadable(range.end))?;
        }
        if let Some(clock) = CLOCK.get(&state_store.runtime) {
            let doubts = state_store.runtime.get(CLOCK_DOUBTS).unwrap_or_default();
            let clock =
                Clock::decode(&clock).and_then(|mut it| it.decode_doubts(doubts).map(|()| it));
            state_store.clock = clock.ok_or_else(|| state_store.unreadable(range.end))?;
        }
        Ok(state_store)
    }

    /// Applies the records from a stamp on, or else from the last snapshot. Returns the offset at which it found that stamp.
    async fn replay(
        &mut self,
        log: &mut impl JobLog,
        topic: &LogTopic,
        stamp: Option<&LocalCopyMarker>,
        status: &JobStatus,
    ) -> Result<Option<i64>, JobError> {
        let (place, range) = ((topic.name.clone(), 0), &topic.partitions[&0]);
        let start = match stamp {
            Some(stamp) => stamp.offset,
            None => snapshot::find(log, topic).await?,
        };
        self.offsets = range.end.abs_diff(start);
        let start = BTreeMap::from([(place.clone(), start)]);
        log.assign(&[(topic.name.clone(), topic.clone())].into(), &start);
        let (stamp, mut found_at) = (stamp.map(|it| Bytes::from(it.encode())), None);
        while log
            .positions()
            .get(&place)
            .is_some_and(|next| *next < range.end)
        {
            for record in log.poll(IDLE_WAIT).await? {
                self.load(&record)?;
                self.local.tail += crate::task::intake::size(&record);
                if stamp.is_some() && record.value == stamp {
                    found_at.get_or_insert(record.offset);
                }
            }
            self.tend_replay(log, status).await?;
        }
        log.assign(&BTreeMap::new(), &BTreeMap::new());
        Ok(found_at)
    }

    /// Fences the group that has written the topic until now. Fails if it has written more since the topic was read.
    pub(crate) async fn fence(&self, log: &mut impl JobLog, group: &Str) -> Result<(), LogError> {
        log.fence(group).await?;
        let found = log.find(&self.topic).await?;
        match found.is_some_and(|it| it.ends().all(|(_, end)| end == self.read_end)) {
            true => Ok(()),
            false => Err(LogError::Moved {
                topic: self.topic.clone(),
            }),
        }
    }

    /// Stores that no group writes the job's topics any more, so that its next owner needn't fence one. No commit may be in doubt.
    pub(crate) async fn release(&mut self, log: &mut impl JobLog) -> Result<(), LogError> {
        self.state.abort();
        self.runtime.abort();
        let stored = PROGRESS
            .get(&self.runtime)
            .and_then(|it| Progress::decode(&it));
        let Some(mut progress) = stored.filter(|it| it.group.is_some()) else {
            return Ok(());
        };
        progress.group = None;
        PROGRESS.put(&mut self.runtime, &progress.encode(), progress.is_split());
        let now = log.now();
        log.commit(self.records(&mut Vec::new(), now)).await
    }

    pub(crate) fn unreadable(&self, offset: i64) -> JobError {
        let topic = self.topic.clone();
        JobError::Unreadable { topic, offset }
    }

    fn load(&mut self, record: &Record) -> Result<(), JobError> {
        let value = record.value.as_deref();
        match record.key.as_deref().and_then(<[u8]>::split_first) {
            Some((&RUNTIME, key)) => self.runtime.load(key, value),
            Some((&BODY, key)) => self.state.load(key, value),
            _ => return Err(self.unreadable(record.offset)),
        }
        Ok(())
    }

    /// Sets the progress of the current step.
    pub(crate) fn set_progress(
        &mut self,
        skipped: u64,
        positions: Vec<InputPosition>,
        epochs: Epochs,
    ) {
        self.progress.epochs = epochs;
        self.progress.skipped = skipped;
        self.progress.positions = positions;
        let is_split = self.progress.is_split();
        PROGRESS.put(&mut self.runtime, &self.progress.encode(), is_split);
        if self.clock.is_used() {
            CLOCK.put(&mut self.runtime, &self.clock.encode(), is_split);
            let doubts = self.clock.encode_doubts();
            let doubts = Some(doubts.as_bytes()).filter(|it| !it.is_empty());
            if self.runtime.get(CLOCK_DOUBTS) != doubts {
                self.runtime.set(CLOCK_DOUBTS, doubts);
            }
        }
    }

    /// Makes a warning about lost records outlast the process, or repeats the stored one.
    pub(crate) fn keep_loss(&mut self, status: &JobStatus) {
        let stored = self.runtime.get(LOSS).map(String::from_utf8_lossy);
        let stored = stored.map(std::borrow::Cow::into_owned);
        match status.keep_loss(stored.as_deref()) {
            kept if kept == stored => {}
            Some(kept) => self.runtime.put(Bytes::from_static(LOSS), kept.into()),
            None => self.runtime.remove(Bytes::from_static(LOSS)),
        }
    }

    /// See [`Output::stored_doubts`](crate::Output::stored_doubts).
    pub(crate) fn keep_doubts(&mut self, doubts: &[(String, Option<String>)]) {
        for (topic, doubt) in doubts {
            let key = [DOUBT, topic.as_bytes()].concat();
            match doubt {
                _ if self.runtime.get(&key) == doubt.as_deref().map(str::as_bytes) => {}
                Some(doubt) => self.runtime.put(key.into(), doubt.clone().into()),
                None => self.runtime.remove(key.into()),
            }
        }
    }

    /// The doubts of `job`, with the stored ones that they lack.
    pub(crate) fn with_doubts(&self, job: &str, mut doubts: Vec<Problem>) -> Vec<Problem> {
        for (_, stored) in self.runtime.scan(DOUBT) {
            let cause = String::from_utf8_lossy(stored);
            let stored = Problem::new(ProblemKind::SuspectResults, cause).reported_by(job);
            if !doubts.contains(&stored) {
                doubts.push(stored);
            }
        }
        doubts
    }

    /// For each input, the id of the earliest topic with its name that the state has records from. Call it before the first commit.
    pub(crate) fn first_ids(
        &mut self,
        topics: &BTreeMap<Str, LogTopic>,
    ) -> BTreeMap<String, String> {
        let mut ids = BTreeMap::new();
        for (name, topic) in topics {
            let key = [FIRST_ID, name.as_bytes()].concat();
            let mut positions = self.progress.positions.iter();
            let gone =
                positions.find(|it| it.topic == *name && it.topic_id != topic.id && it.next > 0);
            if let Some(gone) = gone.filter(|_| self.runtime.get(&key).is_none()) {
                let id = Bytes::copy_from_slice(gone.topic_id.as_bytes());
                self.runtime.put(Bytes::from(key.clone()), id);
            }
            let id = self.runtime.get(&key).unwrap_or(topic.id.as_bytes());
            ids.insert(name.to_string(), String::from_utf8_lossy(id).into_owned());
        }
        ids
    }

    pub(crate) fn spent(&self, function: &str) -> CallUsage {
        let stored = self.runtime.get(&[SPENT, function.as_bytes()].concat());
        let spent = stored.and_then(|text| CallUsage::parse(str::from_utf8(text).ok()?));
        spent.unwrap_or_default()
    }

    /// Commits the count in a transaction of its own, before the step that the calls are for.
    pub(crate) async fn store_spent(
        &mut self,
        log: &mut impl JobLog,
        function: &str,
        spent: CallUsage,
    ) -> Result<(), JobError> {
        let (key, value) = (
            [&[RUNTIME], SPENT, function.as_bytes()].concat(),
            spent.to_string(),
        );
        let record = NewRecord {
            partition: Some(0),
            timestamp: log.now(),
            ..NewRecord::new(&self.topic, Some(&key), Some(value.as_bytes()))
        };
        log.commit([record].into_iter()).await?;
        self.runtime.load(&key[1..], Some(value.as_bytes()));
        Ok(())
    }

    pub(crate) fn total(&self, counter: &[u8]) -> u64 {
        self.runtime.get(counter).map_or(0, number)
    }

    /// Adds records of the current step to a count.
    pub(crate) fn add(&mut self, counter: &'static [u8], records: usize) {
        if records > 0 {
            let count = self.total(counter) + u64::try_from(records).unwrap_or(0);
            self.runtime
                .put(Bytes::from_static(counter), Bytes::from(count.to_string()));
        }
    }

    /// `None` if the job doesn't follow event time.
    pub(crate) fn event_time(&self) -> Option<EventTime> {
        let watermark = self.clock.reported();
        self.clock.is_used().then(|| EventTime {
            watermark: (watermark != Clock::START).then_some(watermark),
            waits_for: self.clock.waits_for().cloned(),
            late: self.total(LATE),
        })
    }

    /// Dead letters by cause.
    pub(crate) fn dead_letters(&self) -> BTreeMap<String, u64> {
        let counts = self.runtime.scan(CAUSE).map(|(key, count)| {
            let cause = key.get(CAUSE.len()..).unwrap_or_default();
            (String::from_utf8_lossy(cause).into_owned(), number(count))
        });
        counts.collect()
    }

    /// Counts dead letters of the current step.
    pub(crate) fn count<'a>(&mut self, causes: impl Iterator<Item = &'a str>) {
        let mut counts = self.dead_letters();
        let mut changed = BTreeMap::new();
        for cause in causes {
            let mut cause: String = cause.chars().take(CAUSE_CHARS).collect();
            if counts.len() >= CAUSES_MAX && !counts.contains_key(&cause) {
                OTHER_CAUSES.clone_into(&mut cause);
            }
            let count = counts.entry(cause.clone()).or_default();
            *count += 1;
            changed.insert(cause, *count);
        }
        for (cause, count) in changed {
            let key = [CAUSE, cause.as_bytes()].concat();
            self.runtime
                .put(Bytes::from(key), Bytes::from(count.to_string()));
        }
    }

    fn changed(&self) -> impl Iterator<Item = (u8, &[u8], Option<&[u8]>)> {
        let tagged = [(BODY, &self.state), (RUNTIME, &self.runtime)];
        tagged.into_iter().flat_map(|(tag, state)| {
            let changed = state.changed(b"");
            changed.map(move |(key, value)| (tag, key, value))
        })
    }

    /// The changes of the current step. `keys` is memory for the keys of the records.
    pub(crate) fn records<'a>(
        &'a self,
        keys: &'a mut Vec<u8>,
        now: i64,
    ) -> impl Iterator<Item = NewRecord<'a>> {
        for (tag, key, _) in self.changed() {
            keys.push(tag);
            keys.extend_from_slice(key);
        }
        let mut rest = keys.as_slice();
        self.changed().map(move |(_, key, value)| {
            let (key, after) = rest.split_at(1 + key.len());
            rest = after;
            NewRecord {
                topic: &self.topic,
                partition: Some(0),
                timestamp: now,
                key: Some(key),
                value,
                headers: &[],
            }
        })
    }

    /// Called once the changes of a step are written.
    pub(crate) fn commit(&mut self) {
        if self.state.committed.is_on_disk() {
            self.local.tail += self.state.changed_bytes() + self.runtime.changed_bytes();
        }
        self.offsets += (self.state.count_changes() + self.runtime.count_changes() + 1) as u64;
        self.state.commit();
        self.runtime.commit();
    }
}

/// The progress, if this record of a state topic has it. A job with many partitions has its positions in other records.
pub(crate) fn progress_in(record: &Record) -> Option<Progress> {
    let key = record.key.as_deref()?.strip_prefix(&[RUNTIME])?;
    Progress::decode(record.value.as_deref().filter(|_| key == PROGRESS.key)?)
}

fn number(text: &[u8]) -> u64 {
    let text = std::str::from_utf8(text).ok();
    text.and_then(|text| text.parse().ok()).unwrap_or(0)
}

/// A topic with one partition.
pub(crate) fn new_topic(name: &str, configs: &[(&str, &str)]) -> NewTopic {
    let configs = configs.iter();
    NewTopic {
        name: name.to_owned(),
        partitions: Some(1),
        replication_factor: None,
        configs: configs
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect(),
    }
}

#[cfg(test)]
mod tests {
    use futures::executor::block_on;

    use super::*;
    use crate::{Faults, MemoryLog};

    /// The old group can commit until it is fenced, and the marker of its last commit can arrive even later.
    #[test]
    fn a_state_that_has_changed_before_the_fence_is_read_again() {
        let (log, job, status) = (
            MemoryLog::default(),
            Job::new("v", &[]),
            JobStatus::default(),
        );
        let (mut client, group) = (log.client(Faults::None), Str::from("old"));
        log.create(&job.state_topic(), 1);
        let state_store = block_on(StateStore::read(&mut client, &job, true, &status)).unwrap();
        block_on(state_store.fence(&mut client, &group)).unwrap();
        log.write(&job.state_topic(), Some(b"\x01key"), Some(b"value"));
        let fenced = block_on(state_store.fence(&mut client, &group));
        assert!(matches!(fenced, Err(LogError::Moved { .. })), "{fenced:?}");
    }
}
