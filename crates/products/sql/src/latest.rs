//! The rows of a TABLE: the last record of each primary key.

use std::collections::HashMap;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::interleave_record_batch;
use datafusion::arrow::row::{OwnedRow, RowConverter, SortField};
use datafusion::common::Result;
use mainstem_client::Record;

use crate::decode::{Cause, Decoder};
use crate::limits::{BATCH_ROWS, SLICE_BYTES};
use crate::memory::batch_bytes;
use crate::schema::TopicSchema;

/// Below this number of dead rows, the live rows aren't copied to reclaim memory.
const DEAD_ROWS_MIN: usize = 4 * BATCH_ROWS;

/// Where a row is: its batch and its index there.
type At = (usize, usize);

/// Collects the latest rows. The whole table is in memory.
pub(crate) struct Latest {
    decoder: Decoder,
    primary_key: Vec<usize>,
    converter: RowConverter,
    batches: Vec<RecordBatch>,
    /// Rows in the batches, dead ones included.
    stored: usize,
    rows: HashMap<OwnedRow, At>,
    /// Bytes of the batches, and of the records that the decoder has.
    stored_bytes: usize,
    pending_bytes: usize,
}

pub(crate) fn record_bytes(record: &Record) -> usize {
    let parts = record.key.iter().chain(&record.value);
    parts.map(|part| part.len()).sum()
}

impl Latest {
    pub(crate) fn new(schema: TopicSchema) -> Result<Self> {
        let key = schema
            .primary_key
            .iter()
            .filter_map(|at| schema.columns.get(*at));
        let fields = key.map(|column| SortField::new(column.column_type.arrow()));
        Ok(Self {
            converter: RowConverter::new(fields.collect())?,
            primary_key: schema.primary_key.clone(),
            decoder: Decoder::new(schema),
            batches: Vec::new(),
            stored: 0,
            stored_bytes: 0,
            pending_bytes: 0,
            rows: HashMap::new(),
        })
    }

    pub(crate) fn decoder(&mut self) -> &mut Decoder {
        &mut self.decoder
    }

    /// About the memory that the table needs. Its rows are copied when it is finished.
    pub(crate) fn bytes(&self) -> usize {
        2 * (self.stored_bytes + self.pending_bytes)
            + self.rows.capacity() * size_of::<(OwnedRow, At)>()
    }

    /// Applies a record. The inner error is the cause if the record is broken.
    pub(crate) fn push(&mut self, record: &Record) -> Result<Result<(), Cause>> {
        let pushed = self.decoder.push(record);
        self.pending_bytes += record_bytes(record);
        if self.decoder.rows() >= BATCH_ROWS || self.pending_bytes >= SLICE_BYTES {
            self.close_batch()?;
        }
        Ok(pushed)
    }

    fn close_batch(&mut self) -> Result<()> {
        let changes = self.decoder.finish()?;
        let key = self
            .primary_key
            .iter()
            .map(|at| changes.rows.column(*at).clone())
            .collect::<Vec<_>>();
        for (row, key) in self.converter.convert_columns(&key)?.iter().enumerate() {
            match changes.deleted.value(row) {
                true => self.rows.remove(&key.owned()),
                false => self.rows.insert(key.owned(), (self.batches.len(), row)),
            };
        }
        self.stored += changes.rows.num_rows();
        self.stored_bytes += batch_bytes(&changes.rows);
        self.pending_bytes = 0;
        self.batches.push(changes.rows);
        if self.stored > 2 * self.rows.len() + DEAD_ROWS_MIN {
            self.compact()?;
        }
        Ok(())
    }

    /// Copies the live rows to new batches, in the order in which they were written.
    fn compact(&mut self) -> Result<()> {
        let mut places: Vec<&mut At> = self.rows.values_mut().collect();
        places.sort_unstable();
        let old: Vec<&RecordBatch> = self.batches.iter().collect();
        let mut batches = Vec::new();
        for chunk in places.chunks(BATCH_ROWS) {
            let chunk: Vec<At> = chunk.iter().map(|at| **at).collect();
            batches.push(interleave_record_batch(&old, &chunk)?);
        }
        for (row, at) in places.into_iter().enumerate() {
            *at = (row / BATCH_ROWS, row % BATCH_ROWS);
        }
        self.stored = self.rows.len();
        self.stored_bytes = batches.iter().map(batch_bytes).sum();
        self.batches = batches;
        Ok(())
    }

    /// Returns the table, in the order in which its rows were written.
    pub(crate) fn finish(mut self) -> Result<Vec<RecordBatch>> {
        self.close_batch()?;
        self.compact()?;
        Ok(self.batches)
    }
}

#[cfg(test)]
mod tests;
