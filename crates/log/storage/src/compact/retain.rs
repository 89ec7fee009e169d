//! Decides which records of a batch stay. The rules are those of Apache Kafka's `Cleaner` (KIP-98, KIP-534), with one addition: the last
//! batch of a segment always stays, at least as a bare header. So compaction leaves no gaps between segments, which recovery would
//! mistake for lost data.
//!
//! Tombstones from after an addition of partitions never expire, because another partition may still have the value that they delete.

use std::collections::BTreeMap;

use bytes::Bytes;
use mainstem_protocol::batch::{
    BatchError, BatchHeader, RecordRef, growths_of, records, retain_records,
};

use super::key_map::KeyMap;
use super::open_transactions::OpenTransactions;
use crate::limits::{TOMBSTONE_RETRY_MS, UNPACK_BYTES_MAX};
use crate::log::Log;
use crate::log::expiry::Expiry;

/// The information that the producer state needs from a producer's batches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LastBatch {
    /// Its last data batch, which ends at this offset and has the last sequence.
    Data(i64),
    /// Only markers, in this epoch.
    Markers(i16),
}

/// The rules of one pass.
#[derive(Debug)]
pub(super) struct Rules {
    pub(super) now_ms: i64,
    pub(super) delete_retention_ms: i64,
    pub(super) expiry: Expiry,
    pub(super) record_bytes_max: usize,
    pub(super) producers: BTreeMap<i64, LastBatch>,
}

/// The rest of a batch after compaction.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Retained {
    Nothing,
    /// The batch stays unchanged.
    Whole,
    /// A smaller batch, or one with a delete horizon.
    Part(Bytes),
}

/// Why a batch can't be compacted.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadBatch {
    #[error(transparent)]
    Invalid(#[from] BatchError),
    #[error(
        "the record at offset {offset} has {bytes} bytes, more than max.decompressed.message.bytes = {limit}"
    )]
    LargeRecord {
        offset: i64,
        bytes: usize,
        limit: usize,
    },
}

impl Rules {
    pub(super) fn of(log: &Log, now_ms: i64) -> Self {
        let last_batch = |entry: &crate::ProducerEntry| match entry.batches.back() {
            Some(batch) => LastBatch::Data(batch.last_offset),
            None => LastBatch::Markers(entry.epoch),
        };
        let producers = log.producers();
        Self {
            now_ms,
            delete_retention_ms: log.config.delete_retention_ms,
            expiry: log.expiry,
            record_bytes_max: log.config.max_decompressed_message_bytes,
            producers: producers
                .map(|(id, entry)| (id, last_batch(entry)))
                .collect(),
        }
    }

    /// Decides what stays of a batch. `mapped_end` is the offset after the last record that the map has seen. If `is_last`, the batch
    /// ends a segment.
    pub(super) fn retain(
        &self,
        (header, batch): (&BatchHeader, &Bytes),
        is_last: bool,
        transactions: &mut OpenTransactions,
        (map, mapped_end): (&KeyMap, i64),
    ) -> Result<Retained, BadBatch> {
        let is_control = header.attributes.is_control();
        let is_useless = match is_control {
            true => transactions.meet_control(header, batch)?,
            false => transactions.meet_data(header),
        };
        let horizon = header.delete_horizon_ms();
        let is_past_horizon = self.is_past_horizon(header);
        let drops_all = is_useless && (!is_control || is_past_horizon);
        let keeps_header = is_last || self.is_last_of_producer(header);
        if drops_all && !keeps_header {
            return Ok(Retained::Nothing);
        }
        let stays = |record: &RecordRef<'_>| {
            if is_control || record.offset >= mapped_end {
                return true;
            }
            let Some(key) = record.key else {
                return false;
            };
            let is_latest = map.get(key).is_none_or(|latest| record.offset >= latest);
            is_latest && (record.value.is_some() || !is_past_horizon)
        };
        let all = records(header, batch, UNPACK_BYTES_MAX)?;
        let mut kept = Vec::new();
        if !drops_all {
            for record in all.iter() {
                let record = self.check_size(record?)?;
                if stays(&record) {
                    kept.push(record);
                }
            }
        }
        if kept.is_empty() && !keeps_header {
            return Ok(Retained::Nothing);
        }
        // If the map hasn't seen a tombstone, the records that it deletes are still there, and consumers must see it after them. So its
        // time begins with a later pass. In Apache Kafka it begins now.
        let is_mapped = header.last_offset() < mapped_end;
        let may_expire = is_mapped && growths_of(header.leader_epoch) == 0;
        let has_tombstone = may_expire && kept.iter().any(|record| record.value.is_none());
        let needs_horizon = match kept.is_empty() {
            true => false,
            false => horizon.is_none() && (has_tombstone || (is_control && is_useless)),
        };
        let is_whole = usize::try_from(header.record_count) == Ok(kept.len());
        if is_whole && !needs_horizon {
            return Ok(Retained::Whole);
        }
        let new_horizon = self.now_ms.saturating_add(self.delete_retention_ms);
        let horizon = horizon.or(needs_horizon.then_some(new_horizon));
        Ok(Retained::Part(retain_records(header, &kept, horizon)?))
    }

    fn is_past_horizon(&self, header: &BatchHeader) -> bool {
        header.delete_horizon_ms().is_some_and(|horizon| {
            let marked_ms = horizon.saturating_sub(self.delete_retention_ms);
            horizon <= self.now_ms && self.expiry.allows(header.last_offset(), marked_ms)
        })
    }

    /// When a later pass may remove the tombstones or the marker of a batch that this pass has kept. `None` if it has none.
    pub(super) fn expires_ms(&self, kept: &BatchHeader) -> Option<i64> {
        let horizon = kept.delete_horizon_ms()?;
        // With `delete.retention.ms=0`, this pass has just set the horizon.
        if horizon >= self.now_ms {
            return Some(horizon.saturating_add(1));
        }
        (!self.is_past_horizon(kept)).then(|| self.now_ms.saturating_add(TOMBSTONE_RETRY_MS))
    }

    /// Calls `see` with the key and the offset of each record that has a key, until it returns false.
    pub(super) fn each_key(
        &self,
        header: &BatchHeader,
        batch: &Bytes,
        mut see: impl FnMut(&[u8], i64) -> bool,
    ) -> Result<(), BadBatch> {
        for record in records(header, batch, UNPACK_BYTES_MAX)?.iter() {
            let record = self.check_size(record?)?;
            if let Some(key) = record.key
                && !see(key, record.offset)
            {
                break;
            }
        }
        Ok(())
    }

    fn check_size<'a>(&self, record: RecordRef<'a>) -> Result<RecordRef<'a>, BadBatch> {
        let (bytes, limit) = (record.size_in_bytes(), self.record_bytes_max);
        let offset = record.offset;
        match bytes > limit {
            true => Err(BadBatch::LargeRecord {
                offset,
                bytes,
                limit,
            }),
            false => Ok(record),
        }
    }

    fn is_last_of_producer(&self, header: &BatchHeader) -> bool {
        match self.producers.get(&header.producer_id) {
            Some(LastBatch::Data(last_offset)) => header.last_offset() == *last_offset,
            Some(LastBatch::Markers(epoch)) => {
                header.attributes.is_control() && header.producer_epoch == *epoch
            }
            None => false,
        }
    }
}
