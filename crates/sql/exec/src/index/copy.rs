//! All rows of an index, as of the end of a transaction.
//!
//! An index moves on while it is copied, and can be in the middle of a transaction. So the copy then gets all records since before it began.

use datafusion::arrow::array::ArrayRef;
use datafusion::common::Result;
use datafusion::execution::memory_pool::MemoryReservation;
use mainstem_client::Cluster;
use mainstem_dialect::limits::{BATCH_ROWS, SLICE_BYTES};
use mainstem_jobs::State;
use mainstem_registry::Registry;
use mainstem_rows::schema::TopicSchema;
use mainstem_stdx::lock;
use mainstem_views::decode::Decoder;

use super::{Index, columns, follow};
use crate::reader::{Reader, failed};

pub(crate) struct Snapshot<'a> {
    schema: &'a TopicSchema,
    rows: State,
}

impl Index {
    /// `None` if the index has ended, or if the copy doesn't fit into the memory for queries.
    pub(crate) async fn snapshot(
        &self,
        cluster: &Cluster,
        registry: &Registry,
        reserved: &MemoryReservation,
    ) -> Result<Option<Snapshot<'_>>> {
        let (schema, positions) = (self.schema(), self.progress.borrow().clone());
        let (Ok(positions), Some(mut rows)) = (positions, self.copy(reserved)) else {
            return Ok(None);
        };
        let reader = Reader::begin(cluster.clone(), &[&schema.topic]).await;
        let (mut reader, mut decoder) =
            (reader.map_err(failed)?, Decoder::declared(schema.clone()));
        reader.seek(&positions);
        while !reader.has_caught_up() {
            let records = reader.poll().await.map_err(failed)?;
            decoder.prepare(registry, &records).await.map_err(failed)?;
            // The index counts those that don't fit.
            let records = records.iter().filter(|it| reader.is_old(it));
            records.for_each(|record| drop(decoder.push(record)));
            follow::store(schema, &decoder.finish()?, &mut rows)?;
            if reserved.try_resize(rows.memory()).is_err() {
                return Ok(None);
            }
        }
        Ok(Some(Snapshot { schema, rows }))
    }

    /// Copies a few rows at a time, because look-ups wait meanwhile.
    fn copy(&self, reserved: &MemoryReservation) -> Option<State> {
        let (mut copy, mut next) = (State::default(), Some(Vec::new()));
        while let Some(start) = next {
            let rows = lock(&self.rows);
            let mut rows = rows.as_ref()?.scan_before_from(&[], &start);
            for (key, value) in rows.by_ref().take(BATCH_ROWS) {
                copy.load(key, Some(value));
            }
            next = rows.next().map(|(key, _)| key.to_vec());
            reserved.try_resize(copy.memory()).ok()?;
        }
        Some(copy)
    }
}

impl Snapshot<'_> {
    /// The declared columns of a few rows at a time.
    pub(crate) fn batches(&self) -> impl Iterator<Item = Result<Vec<ArrayRef>>> + Send {
        let mut next = Some(Vec::new());
        std::iter::from_fn(move || {
            let (start, mut batch, mut bytes) = (next.take()?, Vec::new(), 0);
            for (key, value) in self.rows.scan_before_from(&[], &start) {
                if batch.len() == BATCH_ROWS || bytes >= SLICE_BYTES {
                    next = Some(key.to_vec());
                    break;
                }
                bytes += key.len() + value.len();
                batch.push([key, value].concat());
            }
            let rows = Vec::from_iter(batch.iter().map(Vec::as_slice));
            Some(columns(self.schema, &rows))
        })
    }
}
