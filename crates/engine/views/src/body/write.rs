//! The output of a step: the changed rows as records.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use bytes::Bytes;
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::error::ArrowError;
use datafusion::common::HashMap;
use mainstem_client::NewRecord;
use mainstem_jobs::{Output, SmallBytes, Threads};
use mainstem_protocol::Str;
use mainstem_rows::encode::Cells;

use super::origins::Origins;
use super::{BodyError, ViewBody};
use crate::limits::OUTPUT_UNCOUNTED_BYTES;
use crate::pieces::{Room, joined};
use crate::registry::{AvroIds, avro_record};
use crate::stage::{Changes, Tickets};

/// The added rows of a step, as all threads see them.
struct Added<'a> {
    topic: &'a Str,
    rows: RecordBatch,
    keys: RecordBatch,
    avro: Option<AvroIds>,
    /// See [`ViewBody::by_record`].
    order: Vec<(Option<usize>, usize)>,
    origins: Origins<'a>,
    timestamp: i64,
    /// The keys of the removed rows, and whether an added row has each.
    old_keys: HashMap<&'a [u8], AtomicBool>,
}

impl Added<'_> {
    /// Stops if the room runs out. The pieces then have more than it holds.
    fn write(&self, piece: Range<usize>, room: &Room) -> Result<Output, ArrowError> {
        let mut output = Output::with_room(usize::MAX);
        let mut keys = RowEncoder::new(&self.keys, self.avro.and_then(|ids| ids.key))?;
        let mut values = RowEncoder::new(&self.rows, self.avro.map(|ids| ids.value))?;
        let mut counted = output.room();
        for at in piece {
            if counted - output.room() > OUTPUT_UNCOUNTED_BYTES {
                if room.take(counted - output.room()).is_none() {
                    break;
                }
                counted = output.room();
            }
            let (record, row) = self.order.get(at).copied().unwrap_or((None, at));
            let key = (self.keys.num_columns() > 0).then(|| keys.encode(row).unwrap_or_default());
            match values.encode(row) {
                Ok(value) => {
                    if let Some(is_added) = self.old_keys.get(key.unwrap_or_default()) {
                        is_added.store(true, Relaxed);
                    }
                    let from = record.and_then(|at| self.origins.record(at));
                    output.write(&NewRecord {
                        topic: self.topic,
                        partition: from.map(|record| record.partition),
                        timestamp: from.map_or(self.timestamp, |record| record.timestamp),
                        key,
                        value: Some(value),
                        headers: &[],
                    });
                }
                // Such as a timestamp in the year 300,000.
                Err(cause) => {
                    output.reject_row(Bytes::copy_from_slice(key.unwrap_or_default()), cause);
                }
            }
        }
        Ok(output)
    }
}

impl ViewBody {
    pub(super) fn write(
        &self,
        changes: &Changes,
        (origins, timestamp): (Origins<'_>, i64),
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
        output.set_headers(self.headers);
        let (avro, room) = (self.avro, output.room());
        let old_keys = threads.try_map(threads.pieces(removed.num_rows()), |piece| {
            let mut keys = RowEncoder::new(&removed, avro.and_then(|ids| ids.key))?;
            // A key that can't be encoded was never written.
            let encoded = piece.flat_map(|row| keys.encode(row).map(SmallBytes::new));
            Ok::<_, ArrowError>(Vec::from_iter(encoded))
        });
        let old_keys = joined(old_keys?);
        let added = Added {
            topic: &self.topic,
            keys: rows.project(&self.key)?,
            rows,
            avro,
            order: self.by_record(&changes.added, origins),
            origins,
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
                output.write(&NewRecord {
                    topic: &self.topic,
                    partition: None,
                    timestamp,
                    key: Some(key),
                    value: None,
                    headers: &[],
                });
            }
        }
        match output.is_full() {
            true => Err(BodyError::TooLarge { room }),
            false => Ok(()),
        }
    }

    /// If the view keeps partitions: the index of each row's record, and the row. Sorted, because a union or lookup can reorder rows.
    fn by_record(&self, rows: &RecordBatch, origins: Origins<'_>) -> Vec<(Option<usize>, usize)> {
        if self.follows.is_none() {
            return Vec::new();
        }
        let tickets = Tickets::new(rows, Some(self.columns.fields().len()));
        let record = |row| {
            let (source, row) = tickets.origin(row)?;
            origins.number(source, row)
        };
        let mut order: Vec<_> = (0..rows.num_rows()).map(|row| (record(row), row)).collect();
        order.sort_unstable();
        order
    }
}

/// Encodes rows as Avro if there is a schema id, and otherwise as JSON.
struct RowEncoder<'a> {
    rows: &'a RecordBatch,
    id: Option<i32>,
    cells: Cells<'a>,
    json: String,
    avro: Vec<u8>,
}

impl<'a> RowEncoder<'a> {
    fn new(rows: &'a RecordBatch, id: Option<i32>) -> Result<Self, ArrowError> {
        Ok(Self {
            rows,
            id,
            cells: Cells::new(rows)?,
            json: String::new(),
            avro: Vec::new(),
        })
    }

    fn encode(&mut self, row: usize) -> Result<&[u8], ArrowError> {
        if let Some(id) = self.id {
            self.avro = avro_record(id, self.rows, row);
            return Ok(&self.avro);
        }
        self.json.clear();
        self.cells.write_json(row, &mut self.json)?;
        Ok(self.json.as_bytes())
    }
}
