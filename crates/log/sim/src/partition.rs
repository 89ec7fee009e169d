//! What one partition has committed so far, and the invariants of its replicas:
//!
//! - A leader epoch has one leader, in one incarnation.
//! - Replicas are equal below their high watermarks, apart from deleted records.
//! - Each batch of an idempotent producer is committed once and in order, at the offset that was acknowledged.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use mainstem_protocol::Uuid;
use mainstem_protocol::batch::BatchHeader;
use mainstem_storage::Log;

use crate::log_files;
use crate::stop::{Stop, ensure};

#[derive(Debug, Default)]
pub(crate) struct Partition {
    /// A leader has deleted the records below it.
    pub(crate) start: i64,
    pub(crate) end: i64,
    /// By base offset.
    batches: BTreeMap<i64, Bytes>,
    last_epoch: Option<i32>,
    /// The incarnation that led in each epoch.
    leaders: BTreeMap<i32, Uuid>,
    /// The offset of each sequence of the idempotent producer.
    sequences: Vec<i64>,
}

impl Partition {
    pub(crate) fn note_leader(&mut self, epoch: i32, by: Uuid) -> Result<(), Stop> {
        let is_same = *self.leaders.entry(epoch).or_insert(by) == by;
        ensure!(is_same, "two incarnations lead in epoch {epoch}");
        Ok(())
    }

    /// Checks a move of a replica's high watermark. The offsets that are new become committed.
    pub(crate) fn check_replica(&mut self, log: &Log, moved: Range<i64>) -> Result<(), Stop> {
        let (mut next, end) = (moved.start.max(self.start), moved.end.max(self.start));
        ensure!(next <= end, "the committed records from {end} on were cut");
        for (header, batch) in log_files::read(log, next..end)? {
            let offset = header.base_offset;
            ensure!(offset <= next, "the log lacks offset {next}");
            if offset == self.end {
                self.commit(&header, batch.clone())?;
            }
            let is_same = self.batches.get(&offset) == Some(&batch);
            ensure!(is_same, "offset {offset} has two committed batches");
            next = header.next_offset();
        }
        ensure!(next >= end, "the log lacks offset {next}");
        Ok(())
    }

    fn commit(&mut self, header: &BatchHeader, batch: Bytes) -> Result<(), Stop> {
        if header.has_producer() {
            let (found, expected) = (header.base_sequence as usize, self.sequences.len());
            ensure!(
                found == expected,
                "sequence {found} is committed instead of {expected}"
            );
            self.sequences.push(header.base_offset);
        }
        self.batches.insert(header.base_offset, batch);
        (self.end, self.last_epoch) = (header.next_offset(), Some(header.leader_epoch));
        Ok(())
    }

    pub(crate) fn check_acknowledged(&self, sequence: i32, offset: i64) -> Result<(), Stop> {
        let found = self.sequences.get(sequence as usize);
        ensure!(
            found == Some(&offset),
            "sequence {sequence} was acknowledged at {offset}, and is at {found:?}"
        );
        Ok(())
    }

    /// True if everything that is committed is durable in `log`.
    pub(crate) fn is_stored_in(&self, log: &Log) -> bool {
        let is_empty = self.start == self.end;
        log.durable_end() >= self.end
            && (is_empty || log.epochs().epoch_of(self.end - 1) == self.last_epoch)
    }
}
