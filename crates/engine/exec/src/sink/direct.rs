//! One start of a sink to a database or a lake on disk. Its rows stay in Arrow until the writer gets them.

use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use datafusion::arrow::array::{AsArray, BooleanArray};
use datafusion::arrow::compute::{filter, filter_record_batch};
use mainstem_client::{Record, SharedConnections};
use mainstem_jobs::{InputPosition, JobError, LogTopic, PartitionOffsets, Partitions, Refused};
use mainstem_plugin::BadRecord;
use mainstem_protocol::Str;
use mainstem_registry::Registry;
use mainstem_security::Files;
use mainstem_sinks::{Changes, RefusedRow, SinkError, TopicTable};
use mainstem_views::decode::RowDecoder;
use mainstem_views::limits::BATCH_BYTES;
use mainstem_views::registry::job_error;

use super::earlier::Difference;
use super::versions::SinkVersions;
use super::{SinkJob, last_records, warning};
use crate::limits::{REFILL_BYTES_MAX, REFILL_ROWS_MAX, SINK_ROWS_MAX};

pub(super) struct Direct<'a> {
    job: &'a SinkJob,
    connections: &'a SharedConnections,
    registry: &'a Registry,
    files: &'a Files,
    decoder: RowDecoder,
    versions: Option<SinkVersions<'a>>,
    /// The records of the rows that aren't stored yet.
    records: Vec<Record>,
    /// The rows of a commit that was refused.
    changes: Option<Changes>,
    /// True if a truncate event has come since the last write.
    is_truncated: bool,
    /// `None` before the claim.
    target: Option<TopicTable>,
    partitions: Partitions,
    /// See [`Difference::unchanged`].
    unchanged: HashSet<(i32, i64)>,
    /// The records of those that were left out since the last commit.
    skipped: usize,
}

impl<'a> Direct<'a> {
    pub(super) fn new(
        job: &'a SinkJob,
        (connections, registry): (&'a SharedConnections, &'a Registry),
        files: &'a Files,
    ) -> Self {
        Self {
            job,
            connections,
            registry,
            files,
            decoder: job.decoder(),
            versions: SinkVersions::new(job, (connections, registry)),
            records: Vec::new(),
            changes: None,
            is_truncated: false,
            target: None,
            partitions: Partitions::default(),
            unchanged: HashSet::new(),
            skipped: 0,
        }
    }

    fn is_refilling(&self) -> bool {
        self.target.as_ref().is_some_and(TopicTable::is_refilling)
    }

    /// False if the last record before each position deletes a row, or is invalid. Then the table may rightly be empty. `None` if they can't be read.
    async fn ends_with_row(&self, topic: &LogTopic, positions: &[InputPosition]) -> Option<bool> {
        let records = last_records::before(self.connections, topic, positions).await?;
        let mut decoder = self.job.decoder();
        decoder.prepare(self.registry, &records).await.ok()?;
        for record in &records {
            let _ = decoder.push(record); // an invalid one has gone to the DLQ
        }
        Some(decoder.finish().ok()?.deleted.false_count() > 0)
    }

    /// Without positions, it writes a part.
    async fn store(
        &mut self,
        positions: Option<&[InputPosition]>,
    ) -> Result<Vec<Refused>, SinkError> {
        let Some(target) = &mut self.target else {
            return Ok(Vec::new()); // there is no topic to copy
        };
        if std::mem::take(&mut self.is_truncated) {
            target.truncate().await?;
        }
        let changes = match self.changes.take() {
            Some(changes) => changes,
            None => {
                let mut changes = self.decoder.finish()?;
                if let Some(versions) = &mut self.versions {
                    let newest = versions.choose(&changes.rows, self.records.iter())?;
                    newest.retain(&mut self.records);
                    changes = newest.of(changes)?;
                }
                self.job.visible(changes)?
            }
        };
        let stored = match positions.map(|it| self.partitions.to_sink(it)) {
            Some(positions) => target.commit(&changes, &positions).await,
            None => target.write_part(&changes).await,
        };
        match stored {
            Err(SinkError::Refused { rows }) => self.leave_out(rows, changes),
            done => {
                done?;
                self.records.clear();
                Ok(Vec::new())
            }
        }
    }

    /// Leaves out rows that can't be stored. Returns their records.
    fn leave_out(
        &mut self,
        rows: Vec<RefusedRow>,
        changes: Changes,
    ) -> Result<Vec<Refused>, SinkError> {
        let mut is_kept = vec![true; changes.rows.num_rows()];
        let mut refused = Vec::new();
        for RefusedRow { row, cause } in rows {
            if let (Some(is_kept), Some(record)) = (is_kept.get_mut(row), self.records.get(row)) {
                *is_kept = false;
                refused.push((record.clone(), BadRecord::new(cause)));
            }
        }
        let mut kept = is_kept.iter();
        self.records
            .retain(|_| kept.next().is_none_or(|is_kept| *is_kept));
        let is_kept = BooleanArray::from(is_kept);
        self.changes = Some(Changes {
            rows: filter_record_batch(&changes.rows, &is_kept)?,
            deleted: filter(&changes.deleted, &is_kept)?.as_boolean().clone(),
        });
        Ok(refused)
    }
}

impl mainstem_jobs::JobSink for Direct<'_> {
    type Error = SinkError;

    async fn claim(
        &mut self,
        topics: &BTreeMap<Str, LogTopic>,
    ) -> Result<Vec<InputPosition>, SinkError> {
        let Some(topic) = topics.values().next() else {
            return Ok(Vec::new());
        };
        self.partitions = Partitions::of(topics);
        let (at, job) = (
            self.job.table_at(self.files)?,
            self.job.copy_job(topic.id.to_string()),
        );
        let target = self
            .target
            .insert(TopicTable::new(at, job, self.job.layout()));
        let mut is_empty = topic.partitions.values().all(|it| it.start == it.end);
        if self.job.has_earlier(&topic.id) {
            let read =
                Difference::read((self.connections, self.registry, self.files), self.job).await;
            let mut difference = read.map_err(|error| SinkError::Input {
                is_retriable: matches!(error, mainstem_plugin::Error::Retry(_)),
                cause: error.to_string(),
            })?;
            target.set_refill(self.job.refill(&mut difference)?);
            (is_empty, self.unchanged) = (difference.ends.is_empty(), difference.unchanged);
        }
        let stored = target.claim(&self.partitions.list()).await?;
        self.decoder.is_ordered = self.job.applies_truncates()
            && topic.partitions.len() == 1
            && target.may_truncate().await?;
        let mut stored = self.partitions.to_job(&stored);
        if target.is_emptied() && self.job.is_repair_due() {
            target.accept_emptiness();
            stored.clear();
        }
        if target.may_be_emptied_by_input()
            && self.ends_with_row(topic, &stored).await == Some(false)
        {
            self.target
                .iter_mut()
                .for_each(TopicTable::accept_emptiness);
        }
        // No record would bring a commit.
        if self.is_refilling() && is_empty {
            self.commit(&[]).await?;
        }
        Ok(stored)
    }

    async fn check_empty(&mut self) -> Result<(), SinkError> {
        match &mut self.target {
            Some(target) if !self.job.keeps_rows => target.check_first_copy().await,
            _ => Ok(()),
        }
    }

    async fn resume(
        &mut self,
        topics: &BTreeMap<Str, LogTopic>,
        positions: &PartitionOffsets,
    ) -> Result<(), JobError> {
        match &mut self.versions {
            Some(versions) => versions.resume(topics, positions).await,
            None => Ok(()),
        }
    }

    async fn prepare(&mut self, records: &[Record]) -> Result<(), JobError> {
        self.decoder
            .prepare(self.registry, records)
            .await
            .map_err(job_error)
    }

    fn add(&mut self, records: &[Record]) -> Result<Vec<(usize, BadRecord)>, SinkError> {
        let mut rejected = Vec::new();
        for (at, record) in records.iter().enumerate() {
            if self.unchanged.remove(&(record.partition, record.offset)) {
                self.skipped += 1;
                continue;
            }
            if self.decoder.empties_table(&record.borrowed()) {
                self.decoder.finish()?;
                self.records.clear();
                self.is_truncated = true;
                continue;
            }
            match self.decoder.push(record) {
                Ok(()) => self.records.resize(self.decoder.rows(), record.clone()),
                Err(cause) => rejected.push((at, cause.into())),
            }
        }
        self.decoder.check_width()?;
        Ok(rejected)
    }

    fn is_due(&self, since: Duration) -> bool {
        since >= self.job.interval
            || self.decoder.rows() >= SINK_ROWS_MAX
            || self.decoder.bytes() >= BATCH_BYTES
    }

    fn awaits_end(&self) -> bool {
        self.is_refilling()
            && self.decoder.rows() < REFILL_ROWS_MAX
            && self.decoder.bytes() < REFILL_BYTES_MAX
    }

    async fn commit(&mut self, positions: &[InputPosition]) -> Result<Vec<Refused>, SinkError> {
        self.store(Some(positions)).await
    }

    fn takes_parts(&self) -> bool {
        self.job.lake().is_none()
    }

    fn upserts(&self) -> bool {
        self.job.from.is_table() && !self.job.is_history
    }

    async fn write_part(&mut self) -> Result<Vec<Refused>, SinkError> {
        self.store(None).await
    }

    fn take_dropped(&mut self) -> usize {
        std::mem::take(&mut self.skipped)
    }

    fn warning(&self) -> Option<String> {
        warning(
            &self.decoder,
            self.target.as_ref().and_then(TopicTable::warning),
        )
    }

    fn unreachable(error: &SinkError) -> Option<&str> {
        error.unreachable()
    }

    fn is_fenced(error: &SinkError) -> bool {
        matches!(error, SinkError::Fenced { .. })
    }

    fn is_retriable(error: &SinkError) -> bool {
        error.is_retriable()
    }
}
