//! What a job has while it runs: its state topic, its inputs, and one way to commit.

use std::collections::BTreeSet;

use mainstem_client::RecordList;
use mainstem_protocol::Str;

use crate::body::output::{Output, Rejected};
use crate::clock::Timing;
use crate::clock::progress::{InputPosition, Stored};
use crate::clock::upstream::Upstream;
use crate::dlq::letters::{Letter, copy, headers_of};
use crate::job::{Job, JobError};
use crate::log::JobLog;
use crate::status::JobStatus;
use crate::task::consumer_group::ConsumerGroup;
use crate::task::inputs::Inputs;
use crate::task::state_store::moved::new_side_topic;
use crate::task::state_store::{LATE, StateStore, UNMATCHED};

/// What a job has while it runs.
#[derive(Debug)]
pub(crate) struct Session<'a> {
    pub(crate) job: &'a Job,
    pub(crate) status: &'a JobStatus,
    pub(crate) state_store: StateStore,
    pub(crate) inputs: Inputs,
    pub(crate) upstream: Upstream,
    /// What the stored positions must not fall below. Empty, unless a sink keeps the real ones.
    pub(crate) least: Stored,
    pub(crate) group: ConsumerGroup,
    /// When the last transaction ended.
    pub(crate) committed_at: i64,
    /// The topics for dead letters and late records, once they exist.
    side_topics: BTreeSet<Str>,
}

impl<'a> Session<'a> {
    pub(crate) fn new(
        job: &'a Job,
        status: &'a JobStatus,
        state_store: StateStore,
        mut inputs: Inputs,
        least: Stored,
    ) -> Self {
        let mut taken = state_store.taken(inputs.topics());
        taken.retain(|place, _| inputs.falls.iter().all(|it| it.place != *place));
        inputs.overlap.resume(taken);
        status.set_dead_letters(state_store.dead_letters());
        Self {
            job,
            status,
            state_store,
            inputs,
            least,
            group: ConsumerGroup::new(job.id()),
            upstream: Upstream::default(),
            committed_at: 0,
            side_topics: BTreeSet::new(),
        }
    }

    /// Continues with the stored clock. Call it before the first commit.
    pub(crate) fn start_clock(&mut self, timing: Timing, now: i64) {
        let (stored, topics) = (
            Stored::new(&self.state_store.progress.positions),
            self.inputs.topics(),
        );
        let is_same = |name: &Str| {
            topics
                .get(name)
                .is_some_and(|topic| stored.next(topic, 0).is_some())
        };
        self.state_store.clock.retain(is_same);
        self.upstream = Upstream::new(timing.relays.clone());
        self.state_store.clock.set_timing(timing);
        self.survey(now, RecordList::EMPTY);
    }

    /// Sets the clock for a step that ends before the `unprocessed` records.
    pub(crate) fn survey(&mut self, now: i64, unprocessed: &RecordList) {
        let positions = match self.state_store.clock.is_used() {
            true => self.inputs.progress(&mut unprocessed.firsts()),
            false => Vec::new(),
        };
        self.survey_at(now, positions);
    }

    /// The same for a step that ends at these positions.
    pub(crate) fn survey_at(&mut self, now: i64, positions: Vec<InputPosition>) {
        let looked_at = self.inputs.looked_at().min(self.upstream.complete_at());
        let ends = (self.inputs.topics(), looked_at);
        self.state_store.clock.survey(now, ends, positions);
    }

    /// Tells other workers that this one runs the job now.
    pub(crate) async fn introduce(&mut self, log: &mut impl JobLog) -> Result<(), JobError> {
        self.state_store.progress.worker += 1;
        self.commit(log, &Output::default(), RecordList::EMPTY)
            .await
    }

    /// Commits dead letters, late records, the clock, the changes of the state and the positions in one transaction. Records that are `unprocessed` will be read
    /// again after a crash.
    pub(crate) async fn commit(
        &mut self,
        log: &mut impl JobLog,
        output: &Output,
        unprocessed: &RecordList,
    ) -> Result<(), JobError> {
        self.write(log, output, unprocessed).await?;
        self.note_committed(log.now(), output);
        Ok(())
    }

    /// The first half of [`Self::commit`]. A view passes its results to its group before, and then the transaction may still be open.
    ///
    /// The state can take the changes anyway, because a job whose commit fails reads its state again.
    pub(crate) async fn write(
        &mut self,
        log: &mut impl JobLog,
        output: &Output,
        unprocessed: &RecordList,
    ) -> Result<(), JobError> {
        let (rejected, late) = (output.rejected(), output.late());
        let late_topic = self.job.late_topic();
        if !late.is_empty() {
            self.create_side_topic(log, &late_topic).await?;
        }
        self.state_store.add(LATE, late.len());
        self.state_store.add(UNMATCHED, output.unmatched);
        if !rejected.is_empty() {
            self.create_side_topic(log, &self.job.dead_letters).await?;
            self.state_store.count(rejected.iter().map(Rejected::cause));
        }
        let mut positions = self.inputs.progress(&mut unprocessed.firsts());
        for position in &mut positions {
            if let Some(topic) = self.inputs.topics().get(&position.topic)
                && let Some(least) = self.least.next(topic, position.partition)
            {
                position.next = position.next.max(least);
            }
        }
        self.state_store
            .set_progress(self.inputs.skipped(), positions, log.epochs());
        let taken = self.inputs.taken(unprocessed);
        self.state_store.set_taken(self.inputs.topics(), &taken);
        let now = log.now();
        let letters: Vec<Letter<'_>> = rejected.iter().map(Letter::new).collect();
        let topics = self.inputs.topics();
        let headers = letters
            .iter()
            .map(|letter| letter.headers(self.job, topics));
        let headers: Vec<_> = headers.collect();
        let letters = letters.iter().zip(&headers);
        let letters = letters.map(|(letter, headers)| letter.record(self.job, headers, now));
        let late: Vec<_> = late
            .iter()
            .map(|record| (record, headers_of(record)))
            .collect();
        let late = late
            .iter()
            .map(|(record, headers)| copy(record, headers, &late_topic));
        let records = letters.chain(late);
        let mut keys = Vec::new();
        let records = records.chain(self.state_store.records(&mut keys, now));
        log.commit(records).await?;
        self.state_store.commit();
        Ok(())
    }

    /// The second half.
    pub(crate) fn note_committed(&mut self, now: i64, output: &Output) {
        self.status.set_event_time(self.state_store.event_time());
        self.status.set_unmatched(self.state_store.total(UNMATCHED));
        self.status.set_state_bytes(self.state_store.state.memory());
        self.committed_at = now;
        if !output.rejected().is_empty() {
            self.status
                .set_dead_letters(self.state_store.dead_letters());
        }
    }

    async fn create_side_topic(
        &mut self,
        log: &mut impl JobLog,
        topic: &Str,
    ) -> Result<(), JobError> {
        if !self.side_topics.contains(topic) && log.find(topic).await?.is_none() {
            log.create(&new_side_topic(topic)).await?;
        }
        self.side_topics.insert(topic.clone());
        Ok(())
    }
}
