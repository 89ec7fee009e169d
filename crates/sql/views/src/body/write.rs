//! The output of a step: the changed rows as records.

use bytes::{Bytes, BytesMut};
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::error::ArrowError;
use datafusion::common::HashSet;
use mainstem_client::Record;
use mainstem_jobs::{Output, OutputRecord};
use mainstem_rows::encode::Cells;

use super::{BodyError, ViewBody};
use crate::limits::OUTPUT_BUFFER_BYTES;
use crate::registry::avro_record;
use crate::stage::{Changes, Tickets};

impl ViewBody {
    pub(super) fn write(
        &self,
        changes: &Changes,
        records: &[Record],
        timestamp: i64,
        output: &mut Output,
    ) -> Result<(), BodyError> {
        let named = |rows: &RecordBatch| {
            let visible = rows.columns().iter().take(self.columns.fields().len());
            RecordBatch::try_new(self.columns.clone(), visible.cloned().collect())
        };
        let (added, removed) = (named(&changes.added)?, named(&changes.removed)?);
        let room = output.room();
        let write = |output: &mut Output,
                     from: Option<&Record>,
                     key: Option<Bytes>,
                     value: Option<Bytes>| {
            output.write(OutputRecord {
                topic: self.topic.clone(),
                partition: from.map(|record| record.partition),
                timestamp: from.map_or(timestamp, |record| record.timestamp),
                key,
                value,
            });
            match output.is_full() {
                true => Err(BodyError::TooLarge { room }),
                false => Ok(()),
            }
        };
        let (old_keys, new_keys) = (removed.project(&self.key)?, added.project(&self.key)?);
        let key_id = self.avro.and_then(|ids| ids.key);
        let (old_key, mut new_key) = (encoder(&old_keys, key_id)?, encoder(&new_keys, key_id)?);
        // A key that can't be encoded was never written.
        let old_keys: Vec<_> = (0..removed.num_rows()).flat_map(old_key).collect();
        let mut deleted: HashSet<&[u8]> = old_keys.iter().map(|key| &key[..]).collect();
        let mut value = encoder(&added, self.avro.map(|ids| ids.value))?;
        let order = self.by_record(&changes.added);
        output.reserve(added.num_rows());
        for at in 0..added.num_rows() {
            let (record, row) = order.get(at).copied().unwrap_or((None, at));
            let key = (!self.key.is_empty()).then(|| new_key(row).unwrap_or_default());
            match value(row) {
                Ok(value) => {
                    if !deleted.is_empty() {
                        deleted.remove(key.as_deref().unwrap_or_default());
                    }
                    write(
                        output,
                        record.and_then(|at| records.get(at)),
                        key,
                        Some(value),
                    )?;
                }
                // Such as a timestamp in the year 300,000.
                Err(cause) => output.reject_row(key.unwrap_or_default(), cause),
            }
        }
        let mut deleted = old_keys.iter().filter(|key| deleted.contains(&key[..]));
        deleted.try_for_each(|key| write(output, None, Some(key.clone()), None))
    }

    /// If the view keeps partitions: the index of each row's record, and the row. Sorted, because a union or lookup can reorder rows.
    fn by_record(&self, rows: &RecordBatch) -> Vec<(Option<usize>, usize)> {
        if self.follows.is_none() {
            return Vec::new();
        }
        let tickets = Tickets::new(rows, Some(self.columns.fields().len()));
        let record = |row| {
            let (source, row) = tickets.origin(row)?;
            self.origins.get(source)?.get(row).copied()
        };
        let mut order: Vec<_> = (0..rows.num_rows()).map(|row| (record(row), row)).collect();
        order.sort_unstable();
        order
    }
}

/// Encodes a row by its index: as Avro if there is a schema id, otherwise as JSON.
fn encoder(
    rows: &RecordBatch,
    id: Option<i32>,
) -> Result<impl FnMut(usize) -> Result<Bytes, ArrowError>, ArrowError> {
    let cells = Cells::new(rows)?;
    let (mut json, mut shared) = (String::new(), BytesMut::new());
    Ok(move |row| {
        if let Some(id) = id {
            return Ok(avro_record(id, rows, row).into());
        }
        json.clear();
        cells.write_json(row, &mut json)?;
        // A long row could leave much of a buffer unused.
        if json.len() > OUTPUT_BUFFER_BYTES / 8 {
            return Ok(Bytes::copy_from_slice(json.as_bytes()));
        }
        if shared.capacity() < json.len() {
            let all_rows = json.len().saturating_mul(rows.num_rows());
            shared = BytesMut::with_capacity(all_rows.min(OUTPUT_BUFFER_BYTES));
        }
        shared.extend_from_slice(json.as_bytes());
        Ok(shared.split().freeze())
    })
}
