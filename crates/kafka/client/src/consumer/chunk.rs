//! Fetched batches of one partition, decoded when the caller takes them.
//!
//! Filters as Apache Kafka's consumer does: control batches are never handed out, and a `read_committed` consumer skips the batches of
//! aborted transactions.

use std::collections::BTreeSet;

use bytes::Bytes;
use mainstem_protocol::batch::{
    BatchError, BatchHeader, ControlKind, Records, batches, control_kind, records,
};
use mainstem_protocol::messages::fetch_response::AbortedTransaction;

use super::{Isolation, PackedRecords, Place};
use crate::limits::UNPACK_BYTES_MAX;

/// Fetched batches that aren't handed out yet.
#[derive(Debug)]
pub(crate) struct Chunk {
    pub(super) place: Place,
    /// The next offset to hand out.
    pub(crate) position: i64,
    bytes: Bytes,
    /// Aborted transactions that start later, in the order of their first offsets.
    aborted: Vec<AbortedTransaction>,
    /// Producers inside an aborted transaction.
    aborting: BTreeSet<i64>,
    isolation: Isolation,
}

impl Chunk {
    pub(crate) fn new(
        place: Place,
        position: i64,
        bytes: Bytes,
        mut aborted: Vec<AbortedTransaction>,
        isolation: Isolation,
    ) -> Self {
        aborted.sort_by_key(|transaction| std::cmp::Reverse(transaction.first_offset));
        Self {
            place,
            position,
            bytes,
            aborted,
            aborting: BTreeSet::new(),
            isolation,
        }
    }

    /// Bytes that are left.
    pub(super) fn len(&self) -> usize {
        self.bytes.len()
    }

    /// The records that are left, according to the headers of their batches.
    pub(super) fn count_records(&self) -> usize {
        let headers = batches(&self.bytes).map_while(Result::ok);
        let counts = headers.map(|(header, _)| usize::try_from(header.record_count).unwrap_or(0));
        counts.sum()
    }

    /// Decodes the next batch. Returns its header, or `None` if there is no batch.
    pub(crate) fn next_batch(
        &mut self,
        found: &mut PackedRecords,
        bytes_max: usize,
    ) -> Result<Option<BatchHeader>, BatchError> {
        let before = found.count();
        // The batch is read as a whole or not at all.
        self.advance(|chunk, header, batch| {
            // The batch can start before the position.
            found.push_batch(
                &records(header, batch, bytes_max)?,
                chunk.position..i64::MAX,
                bytes_max,
            )
        })
        .inspect_err(|_| found.truncate(before))
    }

    /// Like [`Self::next_batch`], but only unpacks the batch. Returns its size.
    pub(super) fn next_unpacked(
        &mut self,
        found: &mut Vec<Records>,
        bytes_max: usize,
    ) -> Result<Option<usize>, BatchError> {
        let mut size = 0;
        let header = self.advance(|_, header, batch| {
            let unpacked = records(header, batch, bytes_max)?;
            size = unpacked.payload().len();
            found.push(unpacked);
            Ok(())
        })?;
        Ok(header.map(|it| size.max(it.size_in_bytes())))
    }

    /// Like [`Self::next_batch`], but only counts the records. It unpacks the batch only to set `oldest`, the timestamp of the first record.
    ///
    /// The count may be too high for a compacted batch that starts before the position.
    pub(super) fn peek_batch(
        &mut self,
        oldest: &mut Option<i64>,
    ) -> Result<Option<(BatchHeader, i64)>, BatchError> {
        let mut count = 0;
        let header = self.advance(|chunk, header, batch| {
            if oldest.is_none() {
                for record in records(header, batch, UNPACK_BYTES_MAX)?.iter() {
                    let record = record?;
                    if record.offset >= chunk.position {
                        *oldest = Some(record.timestamp);
                        break;
                    }
                }
            }
            if oldest.is_some() {
                let offsets = header.next_offset().saturating_sub(chunk.position);
                count = offsets.min(header.record_count.into()).max(0);
            }
            Ok(())
        })?;
        Ok(header.map(|header| (header, count)))
    }

    /// Moves past the next batch, and reads it if it is visible.
    fn advance(
        &mut self,
        read: impl FnOnce(&Self, &BatchHeader, &Bytes) -> Result<(), BatchError>,
    ) -> Result<Option<BatchHeader>, BatchError> {
        let Some(next) = batches(&self.bytes).next() else {
            return Ok(None);
        };
        let (header, batch) = next?;
        header.check_crc(&batch)?;
        if self.is_visible(&header, &batch)? {
            read(self, &header, &batch)?;
        }
        self.position = self.position.max(header.next_offset());
        self.bytes = self.bytes.slice(batch.len()..);
        Ok(Some(header))
    }

    /// Whether the records of a batch are handed out.
    fn is_visible(&mut self, header: &BatchHeader, batch: &Bytes) -> Result<bool, BatchError> {
        if self.isolation == Isolation::ReadUncommitted || !header.has_producer() {
            return Ok(!header.attributes.is_control());
        }
        while let Some(next) = self.aborted.last()
            && next.first_offset <= header.last_offset()
        {
            self.aborting.insert(next.producer_id);
            self.aborted.pop();
        }
        if header.attributes.is_control() {
            let unpacked = records(header, batch, UNPACK_BYTES_MAX)?;
            let marker = unpacked.iter().next().transpose()?;
            if marker.as_ref().and_then(control_kind) == Some(ControlKind::Abort) {
                self.aborting.remove(&header.producer_id);
            }
            return Ok(false);
        }
        let is_aborted =
            header.attributes.is_transactional() && self.aborting.contains(&header.producer_id);
        Ok(!is_aborted)
    }
}
