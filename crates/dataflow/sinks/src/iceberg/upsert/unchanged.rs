//! Completes rows with values of the rows that they replace. PostgreSQL leaves a large value out of an update that doesn't change it.
//!
//! Small updates can stand for gigabytes, so the values pass through in batches.

use std::collections::BTreeSet;

use arrow_array::{BooleanArray, RecordBatch, UInt64Array};
use arrow_select::concat::concat_batches;
use arrow_select::take::take_record_batch;
use arrow_select::zip::zip;
use futures::TryStreamExt;
use futures::future::BoxFuture;

use super::{RowKey, UpsertTable, Upserts};
use crate::SinkError;
use crate::iceberg::{Append, scan};
use crate::limits::SCAN_BYTES;

/// A row that lacks values.
pub struct Unchanged {
    /// Its index in the batch.
    pub row: usize,
    /// It must be one of [`Upserts::singles`].
    pub key: RowKey,
    /// The indexes of the columns that keep their values.
    pub columns: Vec<usize>,
}

impl Upserts {
    /// Writes those of `rows` that `unchanged` lists, each with another key.
    pub fn write_completed<'a>(
        &'a mut self,
        keyed: &'a UpsertTable,
        rows: &'a RecordBatch,
        unchanged: &'a [Unchanged],
    ) -> BoxFuture<'a, Result<Vec<Append>, SinkError>> {
        Box::pin(async move {
            let (follower, schema) = (self.follow(keyed).await?, keyed.target.schema()?);
            let columns = unchanged
                .iter()
                .flat_map(|row| &row.columns)
                .copied()
                .collect::<BTreeSet<_>>();
            let ids = Vec::from_iter(
                columns
                    .iter()
                    .filter_map(|at| scan::field_id(schema.field(*at))),
            );
            let place = |key| {
                follower
                    .index
                    .places(key)
                    .next()
                    .expect("the key has a row")
            };
            let mut placed = Vec::from_iter(unchanged.iter().map(|row| (place(row.key), row)));
            placed.sort_unstable_by_key(|(place, _)| *place);
            let (mut appends, mut completed, mut bytes, mut done) = (Vec::new(), Vec::new(), 0, 0);
            for in_file in placed.chunk_by(|(one, _), (next, _)| one.file == next.file) {
                let live = follower.file(in_file[0].0.file);
                let positions = in_file.iter().map(|(place, _)| place.row);
                let mut batches =
                    scan::rows_at(keyed.table(), (&live.file, live.spec_id), &ids, positions)
                        .await?;
                while let Some(stored) = batches.try_next().await? {
                    let part = &placed[done..][..stored.num_rows()];
                    let indexes =
                        UInt64Array::from_iter_values(part.iter().map(|(_, it)| it.row as u64));
                    let mut values = take_record_batch(rows, &indexes)?.columns().to_vec();
                    for (at, old) in columns.iter().zip(stored.columns()) {
                        let is_kept =
                            Vec::from_iter(part.iter().map(|(_, it)| it.columns.contains(at)));
                        values[*at] = zip(&BooleanArray::from(is_kept), old, &values[*at])?;
                    }
                    completed.push(RecordBatch::try_new(schema.clone(), values)?);
                    (bytes, done) = (bytes + stored.get_array_memory_size(), done + part.len());
                    if bytes >= SCAN_BYTES || done == placed.len() {
                        let whole = concat_batches(&schema, &std::mem::take(&mut completed))?;
                        appends.push(keyed.target.clone().write(whole).await?);
                        bytes = 0;
                    }
                }
            }
            assert_eq!(done, placed.len(), "each position has a row");
            Ok(appends)
        })
    }
}
