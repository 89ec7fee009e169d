//! One start of a sink that writes through a connector.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use mainstem_client::Record;
use mainstem_jobs::{JobError, Keeps, Position, Refused, Topic};
use mainstem_plugin::{self as plugin, Commit, Context, Direction, Error, Origin, Partition};
use mainstem_protocol::Str;
use mainstem_registry::Registry;
use mainstem_security::Files;
use mainstem_security::redact::Secrets;

use super::plan::{Plan, System, renamed};
use super::records::Records;
use crate::decode::Decoder;
use crate::limits::{BATCH_BYTES, SINK_CAUSE_CHARS, SINK_ROWS_MAX};
use crate::registry::job_error;

/// What stays the same between the starts.
pub(super) struct Connection<'a> {
    /// The name under which the target stores positions.
    pub(super) id: Str,
    pub(super) plan: &'a Plan,
    pub(super) records: Records,
    pub(super) interval: Duration,
    pub(super) registry: &'a Registry,
    pub(super) files: &'a Files,
}

pub(super) struct Connected<'a> {
    to: &'a Connection<'a>,
    decoder: Decoder,
    secrets: Secrets,
    /// `None` before the claim.
    sink: Option<Box<dyn plugin::Sink>>,
    /// By their numbers, because a sink reads one topic.
    partitions: BTreeMap<i32, Arc<Partition>>,
    /// What the connector got since the last commit, in case it refuses some.
    pending: Vec<Record>,
    pending_bytes: usize,
    held: Vec<Position>,
}

impl<'a> Connected<'a> {
    pub(super) fn new(to: &'a Connection<'a>, decoder: Decoder) -> Self {
        Self {
            to,
            decoder,
            secrets: Secrets::default(),
            sink: None,
            partitions: BTreeMap::new(),
            pending: Vec::new(),
            pending_bytes: 0,
            held: Vec::new(),
        }
    }

    async fn open(&mut self) -> Result<Vec<plugin::Position>, Error> {
        let (plan, files) = (self.to.plan, self.to.files);
        let Direction::Sink(start) = plan.system.connector().direction else {
            unreachable!("the alias of a source doesn't end with -sink");
        };
        let context = Context {
            files: files.clone(),
            ..Context::single(&self.to.id, plan.resolve(files, &mut self.secrets)?)
        };
        let partitions: Vec<_> = self.partitions.values().cloned().collect();
        self.sink
            .insert(start(context).await?)
            .claim(&partitions)
            .await
    }

    fn put(&mut self, record: &Record, row: plugin::Record) -> Result<(), plugin::BadRecord> {
        let origin = Origin {
            partition: self.partitions[&record.partition].clone(),
            offset: record.offset,
        };
        let row = plugin::Record {
            partition: Some(record.partition),
            offset: Some(record.offset),
            timestamp: (record.timestamp >= 0).then_some(record.timestamp),
            ..row
        };
        self.sink.as_mut().expect(CLAIMED).put(origin, row)?;
        self.pending_bytes += record.size();
        self.pending.push(record.clone());
        Ok(())
    }

    fn hide(&self, cause: &impl ToString) -> String {
        self.secrets.hide(&cause.to_string(), SINK_CAUSE_CHARS)
    }

    fn without_secrets(&self, error: Error) -> Error {
        match error {
            Error::Retry(cause) => Error::retry(self.hide(&cause)),
            Error::Fatal(cause) => Error::fatal(self.hide(&cause)),
            Error::Config(problem) => Error::fatal(self.hide(&renamed(problem))),
            Error::Fenced => Error::Fenced,
        }
    }
}

const CLAIMED: &str = "a job claims its sink first";

impl mainstem_jobs::Sink for Connected<'_> {
    type Error = Error;

    fn keeps(&self) -> Keeps {
        match self.to.plan.system {
            System::Rest => Keeps::Positions,
            System::Redis | System::Search | System::S3 | System::File => Keeps::Nothing,
        }
    }

    async fn claim(&mut self, topics: &BTreeMap<Str, Topic>) -> Result<Vec<Position>, Error> {
        for topic in topics.values() {
            for &index in topic.partitions.keys() {
                let partition = Partition {
                    topic: topic.name.as_str().into(),
                    topic_id: topic.id.as_str().into(),
                    index,
                };
                self.partitions.insert(index, partition.into());
            }
        }
        let kept = self.open().await;
        let kept = kept.map_err(|error| self.without_secrets(error))?;
        Ok(kept.iter().map(position).collect())
    }

    async fn prepare(&mut self, records: &[Record]) -> Result<(), JobError> {
        let prepared = self.decoder.prepare(self.to.registry, records).await;
        prepared.map_err(job_error)
    }

    fn add(&mut self, records: &[Record]) -> Result<Vec<(usize, String)>, Error> {
        let (mut rows, mut rejected) = (Vec::new(), Vec::new());
        for (at, record) in records.iter().enumerate() {
            match self.decoder.push(record) {
                Ok(()) => rows.push((at, record)),
                Err(cause) => rejected.push((at, cause.to_string())),
            }
        }
        let changes = self.decoder.finish().map_err(Error::fatal)?;
        for (row, (at, record)) in rows.into_iter().enumerate() {
            let row = self.to.records.record(&changes, row);
            if let Err(cause) = row.and_then(|row| self.put(record, row)) {
                rejected.push((at, self.hide(&cause)));
            }
        }
        rejected.sort_by_key(|(at, _)| *at);
        Ok(rejected)
    }

    fn is_due(&self, since: Duration) -> bool {
        since >= self.to.interval
            || self.pending.len() >= SINK_ROWS_MAX
            || self.pending_bytes >= BATCH_BYTES
    }

    async fn commit(&mut self, positions: &[Position]) -> Result<Vec<Refused>, Error> {
        let positions = positions.iter().map(|position| plugin::Position {
            partition: self.partitions[&position.partition].clone(),
            next: position.next,
        });
        let positions: Vec<_> = positions.collect();
        let committed = self.sink.as_mut().expect(CLAIMED).commit(&positions).await;
        self.held = match committed.map_err(|error| self.without_secrets(error))? {
            Commit::Stored => Vec::new(),
            Commit::Holding(held) => held.iter().map(position).collect(),
            Commit::Refused(refused) => {
                let place = |record: &Record| (record.partition, record.offset);
                self.pending.sort_by_key(place);
                let found = refused.iter().map(|(origin, cause)| {
                    let wanted = (origin.partition.index, origin.offset);
                    let at = self.pending.binary_search_by_key(&wanted, place);
                    let at =
                        at.expect("a connector refuses only what it got since its last commit");
                    (self.pending[at].clone(), self.hide(cause))
                });
                return Ok(found.collect());
            }
        };
        (self.pending, self.pending_bytes) = (Vec::new(), 0);
        Ok(Vec::new())
    }

    fn held(&self) -> &[Position] {
        &self.held
    }

    fn is_retriable(error: &Error) -> bool {
        matches!(error, Error::Retry(_))
    }

    fn is_fenced(error: &Error) -> bool {
        matches!(error, Error::Fenced)
    }
}

fn position(kept: &plugin::Position) -> Position {
    Position {
        topic_id: Str::from(&*kept.partition.topic_id),
        topic: Str::from(&*kept.partition.topic),
        partition: kept.partition.index,
        next: kept.next,
    }
}
