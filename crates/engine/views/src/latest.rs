//! The rows of a TABLE: the last record of each primary key.

mod parts;

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::array::{BooleanArray, RecordBatch};
use datafusion::arrow::compute::interleave_record_batch;
use datafusion::arrow::row::{OwnedRow, RowConverter, SortField};
use datafusion::common::Result;
use datafusion::execution::DiskManager;
use mainstem_client::Record;
use mainstem_jobs::RecordVersion;

use self::parts::Parts;
use crate::decode::{DecodeErrorCause, RowDecoder};
use crate::newest::NewestVersions;
use mainstem_dialect::limits::{BATCH_ROWS, SLICE_BYTES};
use mainstem_dialect::memory::batch_bytes;
use mainstem_rows::schema::TopicSchema;

/// Below this number of dead rows, the live rows aren't copied to reclaim memory.
const DEAD_ROWS_MIN: usize = 4 * BATCH_ROWS;

/// Where a row is: its batch and its index there.
type At = (usize, usize);

/// Collects the latest rows. The whole table is in memory, unless it is spilled.
pub struct LatestRows {
    decoder: RowDecoder,
    /// Those of the decoder's rows.
    versions: Vec<RecordVersion>,
    newest: NewestVersions,
    primary_key: Vec<usize>,
    converter: RowConverter,
    batches: Vec<RecordBatch>,
    /// Rows in the batches, dead ones included.
    stored: usize,
    rows: HashMap<OwnedRow, At>,
    /// Bytes of the batches, and of the records that the decoder has.
    stored_bytes: usize,
    pending_bytes: usize,
    /// Gets all changes after [`Self::spill`].
    spilled: Option<Parts>,
}

pub fn record_bytes(record: &Record) -> usize {
    let parts = record.key.iter().chain(&record.value);
    parts.map(|part| part.len()).sum()
}

impl LatestRows {
    /// `decoder` must be one for this table, with the system columns.
    pub fn new(schema: &TopicSchema, decoder: RowDecoder) -> Result<Self> {
        let key = schema
            .primary_key
            .iter()
            .filter_map(|at| schema.columns.get(*at));
        let fields = key.map(|column| SortField::new(column.column_type.arrow()));
        Ok(Self {
            converter: RowConverter::new(fields.collect())?,
            primary_key: schema.primary_key.clone(),
            decoder,
            versions: Vec::new(),
            newest: NewestVersions::new(schema),
            batches: Vec::new(),
            stored: 0,
            stored_bytes: 0,
            pending_bytes: 0,
            spilled: None,
            rows: HashMap::new(),
        })
    }

    pub fn decoder(&mut self) -> &mut RowDecoder {
        &mut self.decoder
    }

    /// About the memory that the table needs. Its rows are copied when it is finished.
    pub fn bytes(&self) -> usize {
        2 * (self.stored_bytes + self.pending_bytes)
            + self.rows.capacity() * size_of::<(OwnedRow, At)>()
            + self.newest.memory()
    }

    /// The number of rows in memory.
    pub fn keys(&mut self) -> Result<usize> {
        self.close_batch().map(|()| self.rows.len())
    }

    /// Applies a record. The inner error is the cause if the record is broken.
    pub fn push(&mut self, record: &Record) -> Result<Result<(), DecodeErrorCause>> {
        if self.decoder.empties_table(&record.borrowed()) {
            self.decoder.finish()?;
            self.versions.clear();
            (self.batches, self.rows, self.spilled) = Default::default();
            (self.stored, self.stored_bytes, self.pending_bytes) = (0, 0, 0);
            return Ok(Ok(()));
        }
        let pushed = self.decoder.push(record);
        let version = RecordVersion::of(&record.borrowed());
        self.versions.resize(self.decoder.rows(), version);
        self.pending_bytes += record_bytes(record);
        if self.decoder.rows() >= BATCH_ROWS || self.pending_bytes >= SLICE_BYTES {
            self.close_batch()?;
        }
        Ok(pushed)
    }

    /// Moves the rows to temporary files. Later changes go there too.
    pub fn spill(&mut self, disk: &Arc<DiskManager>) -> Result<()> {
        self.close_batch()?;
        for rows in self.take()? {
            if self.spilled.is_none() {
                self.spilled = Some(Parts::new(rows.schema_ref(), disk)?);
            }
            let deleted = vec![false; rows.num_rows()].into();
            self.apply(rows, &deleted)?;
        }
        Ok(())
    }

    /// Returns the table in parts. `reserve` gets the memory that a spilled part needs, while it is read.
    pub fn into_parts(
        mut self,
        reserve: impl Fn(usize) -> Result<()>,
    ) -> Result<impl Iterator<Item = Result<Vec<RecordBatch>>>> {
        self.close_batch()?;
        let (in_memory, spilled) = (self.take(), self.spilled.take());
        let spilled = spilled
            .into_iter()
            .flat_map(|it| it.parts)
            .map(move |part| {
                part.read(|rows, deleted| {
                    self.apply(rows, deleted)?;
                    reserve(self.bytes())
                })?;
                self.take()
            });
        Ok(std::iter::once(in_memory).chain(spilled))
    }

    fn close_batch(&mut self) -> Result<()> {
        let changes = self.decoder.finish()?;
        let newest = (self.newest).choose(&changes.rows, self.versions.iter().copied())?;
        let changes = newest.of(changes)?;
        self.versions.clear();
        self.pending_bytes = 0;
        self.apply(changes.rows, &changes.deleted)
    }

    fn apply(&mut self, rows: RecordBatch, deleted: &BooleanArray) -> Result<()> {
        let key = self.primary_key.iter().map(|at| rows.column(*at).clone());
        let keys = self.converter.convert_columns(&Vec::from_iter(key))?;
        if let Some(parts) = &mut self.spilled {
            return parts.write(&rows, deleted, &keys);
        }
        for (row, key) in keys.iter().enumerate() {
            match deleted.value(row) {
                true => self.rows.remove(&key.owned()),
                false => self.rows.insert(key.owned(), (self.batches.len(), row)),
            };
        }
        self.stored += rows.num_rows();
        self.stored_bytes += batch_bytes(&rows);
        self.batches.push(rows);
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

    /// Takes the rows that are in memory, in the order in which they were written.
    fn take(&mut self) -> Result<Vec<RecordBatch>> {
        self.compact()?;
        (self.rows, self.stored, self.stored_bytes) = Default::default();
        Ok(std::mem::take(&mut self.batches))
    }

    /// Returns the whole table.
    pub fn finish(self) -> Result<Vec<RecordBatch>> {
        let parts: Result<Vec<_>> = self.into_parts(|_| Ok(()))?.collect();
        Ok(parts?.concat())
    }
}

#[cfg(test)]
mod tests;
