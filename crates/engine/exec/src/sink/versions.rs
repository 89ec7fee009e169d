//! Keeps a sink from writing the old version of a row after the new one, if its topic has got more partitions.
//!
//! A target stores no versions. So each start reads them again from the topic, up to its positions.

use std::collections::BTreeMap;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::error::ArrowError;
use mainstem_client::{
    Consumer, ConsumerOptions, Isolation, Record, SharedConnections, StartOffset,
};
use mainstem_jobs::limits::IDLE_WAIT;
use mainstem_jobs::{JobError, LogError, LogTopic, PartitionOffsets, RecordVersion};
use mainstem_protocol::Str;
use mainstem_registry::Registry;
use mainstem_views::decode::RowDecoder;
use mainstem_views::newest::{NewestRows, NewestVersions};
use mainstem_views::registry::job_error;

use super::SinkJob;

/// Belongs to one start.
pub(super) struct SinkVersions<'a> {
    job: &'a SinkJob,
    connections: &'a SharedConnections,
    registry: &'a Registry,
    newest: NewestVersions,
}

impl<'a> SinkVersions<'a> {
    /// `None` if the sink writes every record.
    pub(super) fn new(
        job: &'a SinkJob,
        (connections, registry): (&'a SharedConnections, &'a Registry),
    ) -> Option<Self> {
        (job.from.is_table() && !job.is_history).then(|| Self {
            job,
            connections,
            registry,
            newest: NewestVersions::new(&job.from),
        })
    }

    /// `records` has that of each row.
    pub(super) fn choose<'r>(
        &mut self,
        rows: &RecordBatch,
        records: impl Iterator<Item = &'r Record> + Clone,
    ) -> Result<NewestRows, ArrowError> {
        let versions = records.map(|it| RecordVersion::of(&it.borrowed()));
        self.newest.choose(rows, versions)
    }

    /// Finds the versions of the rows that earlier starts have written.
    pub(super) async fn resume(
        &mut self,
        topics: &BTreeMap<Str, LogTopic>,
        positions: &PartitionOffsets,
    ) -> Result<(), JobError> {
        let Some(topic) = topics.values().find(|it| it.growths > 0) else {
            return Ok(());
        };
        let options = ConsumerOptions {
            isolation: Isolation::ReadCommitted,
            reset: Some(StartOffset::Earliest),
            ..ConsumerOptions::default()
        };
        let cluster = self.connections.connect().await.map_err(LogError::from)?;
        let mut consumer = Consumer::new(&cluster, options);
        let mut decoder = RowDecoder::declared(self.job.rows()).reading(&[]);
        for (place, range) in topic.places().zip(topic.partitions.values()) {
            let end = positions.get(&place).copied().unwrap_or(range.start);
            consumer.clear();
            consumer.seek(&place.0, place.1, range.start);
            while consumer.positions()[&place] < end {
                let mut records = consumer.poll(IDLE_WAIT).await.map_err(LogError::from)?;
                records.retain(|it| it.growths > 0 && it.offset < end);
                let prepared = decoder.prepare(self.registry, &records).await;
                prepared.map_err(job_error)?;
                let noted = self.note(&mut decoder, &records);
                noted.map_err(|error| JobError::Body(Box::new(error)))?;
            }
        }
        Ok(())
    }

    fn note(&mut self, decoder: &mut RowDecoder, records: &[Record]) -> Result<(), ArrowError> {
        let mut origins = Vec::new();
        for record in records {
            let _ = decoder.push(record); // an invalid one has gone to the DLQ
            origins.resize(decoder.rows(), record);
        }
        let rows = decoder.finish()?.rows;
        self.choose(&rows, origins.iter().copied()).map(drop)
    }
}
