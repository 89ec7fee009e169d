//! What a job has while it runs: its state topic, its inputs, and one way to commit.

use mainstem_client::{NewRecord, Record};

use crate::inputs::Inputs;
use crate::job::{Job, JobError};
use crate::ledger::{Ledger, new_topic};
use crate::letters::Letter;
use crate::log::Log;
use crate::output::{OutputRecord, Rejected};
use crate::progress::{Position, next};
use crate::status::Status;

/// What a job has while it runs.
#[derive(Debug)]
pub(crate) struct Session<'a> {
    pub(crate) job: &'a Job,
    pub(crate) status: &'a Status,
    pub(crate) ledger: Ledger,
    pub(crate) inputs: Inputs,
    /// What the stored positions must not fall below. Empty, unless a sink keeps the real ones.
    pub(crate) least: Vec<Position>,
    /// When the last transaction ended.
    pub(crate) committed_at: i64,
    has_letters_topic: bool,
}

impl<'a> Session<'a> {
    pub(crate) fn new(
        job: &'a Job,
        status: &'a Status,
        ledger: Ledger,
        inputs: Inputs,
        least: Vec<Position>,
    ) -> Self {
        status.set_dead_letters(ledger.dead_letters());
        Self {
            job,
            status,
            ledger,
            inputs,
            least,
            committed_at: 0,
            has_letters_topic: false,
        }
    }

    /// Tells other workers that this one runs the job now.
    pub(crate) async fn introduce(&mut self, log: &mut impl Log) -> Result<(), JobError> {
        self.ledger.progress.worker += 1;
        self.commit(log, (&[], &[]), &[]).await
    }

    /// Commits records, dead letters, the changes of the state and the positions in one transaction. Records that are `unprocessed` will be read
    /// again after a crash.
    pub(crate) async fn commit(
        &mut self,
        log: &mut impl Log,
        (records, rejected): (&[OutputRecord], &[Rejected]),
        unprocessed: &[Record],
    ) -> Result<(), JobError> {
        if !rejected.is_empty() {
            self.create_letters_topic(log).await?;
            self.ledger.count(rejected.iter().map(Rejected::cause));
        }
        let mut positions = self.inputs.progress(unprocessed);
        for position in &mut positions {
            if let Some(topic) = self.inputs.topics().get(&position.topic)
                && let Some(least) = next(&self.least, topic, position.partition)
            {
                position.next = position.next.max(least);
            }
        }
        self.ledger.set_progress(self.inputs.skipped(), positions);
        let now = log.now();
        let letters: Vec<Letter<'_>> = rejected.iter().map(Letter::new).collect();
        let topics = self.inputs.topics();
        let headers = letters
            .iter()
            .map(|letter| letter.headers(self.job, topics));
        let headers: Vec<_> = headers.collect();
        let letters = letters.iter().zip(&headers);
        let letters = letters.map(|(letter, headers)| letter.record(self.job, headers, now));
        let records = records.iter().map(NewRecord::from).chain(letters);
        let mut keys = Vec::new();
        let records = records.chain(self.ledger.records(&mut keys, now));
        log.commit(records).await?;
        self.ledger.commit();
        self.status.set_state_bytes(self.ledger.state.memory());
        self.committed_at = log.now();
        if !rejected.is_empty() {
            self.status.set_dead_letters(self.ledger.dead_letters());
        }
        Ok(())
    }

    async fn create_letters_topic(&mut self, log: &mut impl Log) -> Result<(), JobError> {
        let topic = &self.job.dead_letters;
        if !self.has_letters_topic && log.find(topic).await?.is_none() {
            let topic = new_topic(topic, &[("retention.ms", "-1")]);
            log.create(&topic).await?;
        }
        self.has_letters_topic = true;
        Ok(())
    }
}
