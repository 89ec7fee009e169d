//! The sinks of SQL: their [`OffsetStore`] is the state topic of their job.
//!
//! The job's progress has the positions up to which dead letters are written. So after a crash before the sink's commit, no letter is written again.
//!
//! Some records are refused only when the sink stores them, such as by a constraint of a database. The state has an entry for each of them until
//! the sink's position has passed it. It also has the positions of a sink that can't keep them, such as a cache.

use std::collections::BTreeMap;

use bytes::Bytes;
use mainstem_client::{Record, RecordList};
use mainstem_plugin::BadRecord;
use mainstem_protocol::Str;

use super::book::{Moment, OffsetStore};
use super::copy::Copying;
use super::extent::CommitRange;
use super::{JobSink, StoredWithRows, failure};
use crate::body::output::{Output, Rejected};
use crate::clock::progress::{InputPosition, Stored};
use crate::job::{Job, JobError};
use crate::log::{JobLog, LogTopic, TopicPartition};
use crate::status::JobStatus;
use crate::task::inputs::Inputs;
use crate::task::intake::Intake;
use crate::task::session::Session;
use crate::task::state_store::StateStore;
use crate::task::{self, Claimed, Work};

/// Starts the key of a position in the state. A topic id and a partition follow.
const NEXT: &str = "next ";

/// Copies records to a sink until the job is finished or stopped, or fails for good. `sink` makes a new sink for each start.
pub async fn run_sink<L: JobLog, S: JobSink>(
    log: &mut L,
    job: &Job,
    mut sink: impl FnMut() -> S,
    status: &JobStatus,
) -> Result<(), JobError> {
    let work = || Start {
        job: &job.name,
        sink: sink(),
    };
    task::run(log, job, work, status).await
}

struct Start<'a, S> {
    job: &'a Str,
    sink: S,
}

impl<L: JobLog, S: JobSink> Work<L> for Start<'_, S> {
    const HAS_STATE: bool = false;

    async fn claim(
        &mut self,
        topics: &BTreeMap<Str, LogTopic>,
        state_store: &StateStore,
    ) -> Result<Claimed, JobError> {
        let read = &state_store.progress.positions;
        let is_replaced = |old: &&InputPosition| {
            let topic = topics.get(&old.topic);
            topic.is_some_and(|topic| topic.id != old.topic_id)
        };
        if self.sink.keeps() != StoredWithRows::Topic
            && let Some(old) = read.iter().find(is_replaced)
        {
            let (job, topic) = (self.job.clone(), old.topic.clone());
            return Err(JobError::CopyOutdated { job, topic });
        }
        let claimed = self.sink.claim(topics).await;
        let claimed = claimed.map_err(|error| failure::<S, _>(self.job, error))?;
        if state_store.progress.worker == 0 && claimed.is_empty() {
            let checked = self.sink.check_empty().await;
            checked.map_err(|error| failure::<S, _>(self.job, error))?;
        }
        let mut positions = match self.sink.keeps() {
            StoredWithRows::Topic | StoredWithRows::Positions => claimed,
            StoredWithRows::Nothing => kept_positions(state_store)?,
        };
        let begun = self.sink.begin(&mut positions).await;
        begun.map_err(|error| failure::<S, _>(self.job, error))?;
        Ok(Claimed {
            positions,
            least: Stored::new(read),
        })
    }

    async fn run(
        &mut self,
        log: &mut L,
        session: &mut Session<'_>,
        intake: Intake<'_>,
    ) -> Result<(), JobError> {
        let (status, inputs) = (session.status, &session.inputs);
        status.note_started();
        let resumed = self.sink.resume(inputs.topics(), inputs.positions());
        status.unless_stopped(resumed).await.transpose()?;
        let book = InState {
            session,
            has_positions: self.sink.keeps() == StoredWithRows::Nothing,
            letters: Vec::new(),
            has_new_ranges: false,
        };
        let mut copying = Copying::new(self.job, status, &mut self.sink, book);
        copying.intake = intake;
        copying.run(log).await
    }
}

struct InState<'a, 'b> {
    session: &'a mut Session<'b>,
    has_positions: bool,
    letters: Vec<Rejected>,
    /// True if an extent with taken offsets isn't written yet.
    has_new_ranges: bool,
}

impl OffsetStore for InState<'_, '_> {
    type Error = JobError;
    type Cause = BadRecord;
    const COUNTS_LETTERS: bool = true;

    fn inputs(&mut self) -> &mut Inputs {
        &mut self.session.inputs
    }

    async fn look(&mut self, log: &mut impl JobLog) -> Result<bool, JobError> {
        let inputs = &mut self.session.inputs;
        let claimed = inputs.positions().len();
        inputs.look(log).await?;
        match inputs.positions().len() == claimed {
            true => Ok(true),
            false => Err(JobError::NewPartitions),
        }
    }

    fn reject(
        &mut self,
        record: &Record,
        cause: BadRecord,
        moment: Moment,
    ) -> Result<(), JobError> {
        let Session {
            inputs,
            state_store,
            least,
            ..
        } = &mut *self.session;
        let topic = &inputs.topics()[&record.topic];
        let is_new = match moment {
            Moment::Add => {
                let written = least.next(topic, record.partition);
                written.is_none_or(|written| record.offset >= written)
            }
            Moment::Commit => {
                let key = format!("{} {} {}", topic.id, record.partition, record.offset);
                let is_new = state_store.state.get(key.as_bytes()).is_none();
                state_store.state.put(key.into(), Bytes::new());
                is_new
            }
        };
        if is_new {
            let record = record.clone();
            self.letters.push(Rejected::Record { record, cause });
        }
        Ok(())
    }

    fn extent(&self, place: &TopicPartition) -> Option<CommitRange> {
        let stored = self
            .session
            .state_store
            .state
            .get(self.extent_key(place).as_bytes())?;
        CommitRange::parse(str::from_utf8(stored).ok()?)
    }

    fn set_extent(&mut self, place: &TopicPartition, extent: CommitRange) {
        let key = self.extent_key(place);
        self.has_new_ranges |= !extent.taken_after.is_empty();
        self.session
            .state_store
            .state
            .put(key.into(), extent.to_string().into());
    }

    async fn write_letters(
        &mut self,
        log: &mut impl JobLog,
        must_prove: bool,
    ) -> Result<(), JobError> {
        // The sink may be dropped, and its state topic deleted. The next start reads the pending records again.
        if self.session.status.is_stopped() {
            return Err(JobError::Stopped);
        }
        if std::mem::take(&mut self.has_new_ranges)
            || !self.letters.is_empty()
            || (must_prove && self.has_positions)
        {
            let letters = std::mem::take(&mut self.letters);
            self.session
                .commit(log, &letters.into(), RecordList::EMPTY)
                .await?;
        }
        Ok(())
    }

    async fn write_epochs(
        &mut self,
        log: &mut impl JobLog,
        _: &BTreeMap<TopicPartition, i64>,
    ) -> Result<(), JobError> {
        self.session
            .commit(log, &Output::default(), RecordList::EMPTY)
            .await
    }

    async fn store(
        &mut self,
        log: &mut impl JobLog,
        stored: &BTreeMap<TopicPartition, i64>,
    ) -> Result<(), JobError> {
        let (topics, state) = (
            self.session.inputs.topics(),
            &mut self.session.state_store.state,
        );
        let is_passed = |key: &&[u8]| {
            let refused = refused_record(key, topics);
            let is_ahead =
                |(place, offset): (TopicPartition, i64)| stored.get(&place) <= Some(&offset);
            !key.starts_with(NEXT.as_bytes()) && !refused.is_some_and(is_ahead)
        };
        // The next transaction stores this. Until then, the entries have no effect.
        let passed = state.scan(b"").map(|(key, _)| key).filter(is_passed);
        for key in passed.map(Bytes::copy_from_slice).collect::<Vec<_>>() {
            state.remove(key);
        }
        let mut has_moved = false;
        for ((topic, partition), next) in stored.iter().filter(|_| self.has_positions) {
            let (key, next) = (key_of(&topics[topic].id, *partition), next.to_string());
            if state.get(key.as_bytes()) != Some(next.as_bytes()) {
                state.put(key.into(), next.into());
                has_moved = true;
            }
        }
        if has_moved {
            self.session
                .commit(log, &Output::default(), RecordList::EMPTY)
                .await?;
        }
        Ok(())
    }

    async fn publish(
        &mut self,
        log: &mut impl JobLog,
        stored: &BTreeMap<TopicPartition, i64>,
        is_awaited: bool,
    ) -> Result<bool, JobError> {
        let Session { group, status, .. } = &mut *self.session;
        Ok(group.publish(log, stored, is_awaited, status).await)
    }
}

impl InState<'_, '_> {
    fn extent_key(&self, (topic, partition): &TopicPartition) -> String {
        key_of(&self.session.inputs.topics()[topic].id, *partition) + " extent"
    }
}

fn key_of(topic_id: &str, partition: i32) -> String {
    format!("{NEXT}{topic_id} {partition}")
}

/// The positions of a sink that keeps none.
fn kept_positions(state_store: &StateStore) -> Result<Vec<InputPosition>, JobError> {
    let mut positions = Vec::new();
    for read in &state_store.progress.positions {
        let key = key_of(&read.topic_id, read.partition);
        if let Some(next) = state_store.state.get(key.as_bytes()) {
            let next = str::from_utf8(next).ok().and_then(|next| next.parse().ok());
            positions.push(InputPosition {
                next: next.ok_or_else(|| state_store.unreadable(0))?,
                ..read.clone()
            });
        }
    }
    Ok(positions)
}

/// The partition and the offset in the entry of a refused record. `None` if it belongs to an earlier topic.
fn refused_record(key: &[u8], topics: &BTreeMap<Str, LogTopic>) -> Option<(TopicPartition, i64)> {
    let mut words = str::from_utf8(key).ok()?.split(' ');
    let id = words.next()?;
    let topic = topics.values().find(|topic| *topic.id == *id)?;
    let place = (topic.name.clone(), words.next()?.parse().ok()?);
    Some((place, words.next()?.parse().ok()?))
}
