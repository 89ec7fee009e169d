//! The output of a step: the changed rows as records.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use bytes::{Bytes, BytesMut};
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::error::ArrowError;
use datafusion::common::HashMap;
use mainstem_client::Record;
use mainstem_jobs::{Output, OutputRecord, Threads};
use mainstem_protocol::Str;
use mainstem_rows::encode::Cells;

use super::{BodyError, ViewBody};
use crate::limits::OUTPUT_BUFFER_BYTES;
use crate::pieces::{Room, joined};
use crate::registry::{AvroIds, avro_record};
use crate::stage::{Changes, Tickets};

/// The added rows of a step, as all threads see them.
struct Added<'a> {
    topic: &'a str,
    rows: RecordBatch,
    keys: RecordBatch,
    avro: Option<AvroIds>,
    /// See [`ViewBody::by_record`].
    order: Vec<(Option<usize>, usize)>,
    records: &'a [Record],
    timestamp: i64,
    /// The keys of the removed rows, and whether an added row has each.
    old_keys: HashMap<&'a [u8], AtomicBool>,
}

impl Added<'_> {
    /// Stops if the room runs out. The pieces then have more than it holds.
    fn write(&self, piece: Range<usize>, room: &Room) -> Result<Output, ArrowError> {
        // Threads would fight over the count of references to one name.
        let (topic, mut output) = (Str::copy_from(self.topic), Output::with_room(usize::MAX));
        let mut key = encoder(&self.keys, self.avro.and_then(|ids| ids.key))?;
        let mut value = encoder(&self.rows, self.avro.map(|ids| ids.value))?;
        let mut counted = output.room();
        output.reserve(piece.len());
        for at in piece {
            if counted - output.room() > OUTPUT_BUFFER_BYTES {
                if room.take(counted - output.room()).is_none() {
                    break;
                }
                counted = output.room();
            }
            let (record, row) = self.order.get(at).copied().unwrap_or((None, at));
            let key = (self.keys.num_columns() > 0).then(|| key(row).unwrap_or_default());
            match value(row) {
                Ok(value) => {
                    if let Some(is_added) = self.old_keys.get(key.as_deref().unwrap_or_default()) {
                        is_added.store(true, Relaxed);
                    }
                    let from = record.and_then(|at| self.records.get(at));
                    output.write(OutputRecord {
                        topic: topic.clone(),
                        partition: from.map(|record| record.partition),
                        timestamp: from.map_or(self.timestamp, |record| record.timestamp),
                        key,
                        value: Some(value),
                    });
                }
                // Such as a timestamp in the year 300,000.
                Err(cause) => output.reject_row(key.unwrap_or_default(), cause),
            }
        }
        Ok(output)
    }
}

impl ViewBody {
    pub(super) fn write(
        &self,
        changes: &Changes,
        (records, timestamp): (&[Record], i64),
        threads: Threads,
        output: &mut Output,
    ) -> Result<(), BodyError> {
        let named = |rows: &RecordBatch| {
            let visible = rows.columns().iter().take(self.columns.fields().len());
            RecordBatch::try_new(self.columns.clone(), visible.cloned().collect())
        };
        let (rows, removed) = (
            named(&changes.added)?,
            named(&changes.removed)?.project(&self.key)?,
        );
        let (avro, room) = (self.avro, output.room());
        let old_keys = threads.try_map(threads.pieces(removed.num_rows()), |piece| {
            // A key that can't be encoded was never written.
            encoder(&removed, avro.and_then(|ids| ids.key))
                .map(|key| Vec::from_iter(piece.flat_map(key)))
        });
        let old_keys = joined(old_keys?);
        let added = Added {
            topic: &self.topic,
            keys: rows.project(&self.key)?,
            rows,
            avro,
            order: self.by_record(&changes.added),
            records,
            timestamp,
            old_keys: old_keys
                .iter()
                .map(|key| (&key[..], AtomicBool::new(false)))
                .collect(),
        };
        let (count, shared) = (added.rows.num_rows(), Room::new(room));
        let pieces = threads.try_map(threads.pieces(count), |piece| match shared.take(0) {
            Some(()) => added.write(piece, &shared),
            None => Ok(Output::default()),
        })?;
        pieces.into_iter().for_each(|piece| output.append(piece));
        if added
            .old_keys
            .values()
            .any(|is_added| !is_added.load(Relaxed))
        {
            for key in old_keys
                .iter()
                .filter(|key| !added.old_keys[&key[..]].load(Relaxed))
            {
                output.write(OutputRecord {
                    topic: self.topic.clone(),
                    partition: None,
                    timestamp,
                    key: Some(key.clone()),
                    value: None,
                });
            }
        }
        match output.is_full() {
            true => Err(BodyError::TooLarge { room }),
            false => Ok(()),
        }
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
