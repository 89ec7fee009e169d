//! The records of one request, and how they are cut into batches.
//!
//! Records are ranges of two buffers, so none needs an allocation. For plain JSON, the buffer of the values is the body itself.

use std::collections::BTreeMap;
use std::ops::Range;

use mainstem_client::SendError;
use mainstem_protocol::batch::{BatchBuilder, HEADER_BYTES};
use mainstem_protocol::hash::partition_of_key;
use mainstem_protocol::{ErrorCode, Str};

use crate::limits::{BATCH_BYTES_MAX, RECORDS_BYTES_MAX, RECORDS_MAX, STICKY_MS};
use crate::refusal::Refusal;

/// The most that a batch adds to a key and a value.
const RECORD_OVERHEAD_BYTES: usize = 20;

pub(crate) struct Topic {
    pub(crate) name: Str,
    pub(crate) id: String,
    pub(crate) partitions: i32,
    pub(crate) message_bytes_max: usize,
}

impl Topic {
    /// Bytes of records that may share a batch.
    pub(crate) fn batch_room(&self) -> usize {
        self.message_bytes_max
            .min(BATCH_BYTES_MAX)
            .saturating_sub(HEADER_BYTES)
    }
}

#[derive(Default)]
pub(crate) struct Records {
    pub(crate) keys: Vec<u8>,
    pub(crate) values: Vec<u8>,
    entries: Vec<Entry>,
}

pub(crate) struct Entry {
    pub(crate) key: Option<Range<usize>>,
    pub(crate) value: Option<Range<usize>>,
    pub(crate) partition: Option<i32>,
}

/// Records of one request that go into the same batch.
pub(crate) struct Run {
    pub(crate) partition: i32,
    /// Their indexes in the request.
    pub(crate) indexes: Vec<usize>,
    pub(crate) bytes: usize,
}

impl Records {
    #[inline]
    pub(crate) fn push(&mut self, entry: Entry) -> Result<(), Refusal> {
        self.entries.push(entry);
        Refusal::unless_within(self.count(), RECORDS_MAX, "records")?;
        Refusal::unless_within(
            self.keys.len() + self.values.len(),
            RECORDS_BYTES_MAX,
            "bytes of keys and values",
        )
    }

    pub(crate) fn count(&self) -> usize {
        self.entries.len()
    }

    pub(crate) fn memory(&self) -> usize {
        self.keys.len() + self.values.len() + size_of_val(&self.entries[..])
    }

    pub(crate) fn key(&self, index: usize) -> Option<&[u8]> {
        self.entries[index]
            .key
            .clone()
            .map(|range| &self.keys[range])
    }

    pub(crate) fn value(&self, index: usize) -> Option<&[u8]> {
        self.entries[index]
            .value
            .clone()
            .map(|range| &self.values[range])
    }

    /// The partition that the caller has chosen.
    pub(crate) fn partition(&self, index: usize) -> Option<i32> {
        self.entries[index].partition
    }

    /// Sets the partition of all records that have none.
    pub(crate) fn default_to(&mut self, partition: i32) {
        for entry in &mut self.entries {
            entry.partition.get_or_insert(partition);
        }
    }

    /// The runs of each partition, in order.
    pub(crate) fn cut(&self, topic: &Topic, now_ms: i64) -> Result<Vec<Vec<Run>>, Refusal> {
        let count = topic.partitions;
        let of_key = |key: &[u8]| partition_of_key(key, count.unsigned_abs()).cast_signed();
        let sticky = of_key(&(now_ms / STICKY_MS).to_be_bytes());
        let mut partitions = BTreeMap::<i32, Vec<Run>>::new();
        for (index, entry) in self.entries.iter().enumerate() {
            let partition = entry
                .partition
                .unwrap_or_else(|| self.key(index).map_or(sticky, of_key));
            if !(0..count).contains(&partition) {
                return Err(Refusal::NoPartition { partition, count });
            }
            let length = |range: &Option<Range<usize>>| range.as_ref().map_or(0, Range::len);
            let bytes = RECORD_OVERHEAD_BYTES + length(&entry.key) + length(&entry.value);
            if HEADER_BYTES + bytes > topic.message_bytes_max {
                return Err(Refusal::RecordTooLarge {
                    index,
                    bytes: HEADER_BYTES + bytes,
                    limit: topic.message_bytes_max,
                });
            }
            let runs = partitions.entry(partition).or_default();
            match runs.last_mut() {
                Some(run) if run.bytes + bytes <= topic.batch_room() => {
                    run.indexes.push(index);
                    run.bytes += bytes;
                }
                _ => runs.push(Run {
                    partition,
                    indexes: vec![index],
                    bytes,
                }),
            }
        }
        Ok(partitions.into_values().collect())
    }
}

impl Run {
    pub(crate) fn append_to(&self, batch: &mut BatchBuilder, records: &Records, now_ms: i64) {
        for &index in &self.indexes {
            batch.append(now_ms, records.key(index), records.value(index), &[]);
        }
    }

    /// For a batch with only this run. The broker counts the records of the batch, but the caller those of the request.
    pub(crate) fn explain(&self, error: SendError) -> Refusal {
        if let SendError::Rejected {
            records, message, ..
        } = &error
            && error.code() != Some(ErrorCode::InvalidTimestamp)
            && let Some(first) = records.first()
            && let Some(&index) = usize::try_from(first.index)
                .ok()
                .and_then(|at| self.indexes.get(at))
        {
            let reason = first.message.as_ref().unwrap_or(message).clone();
            return Refusal::Rejected { index, reason };
        }
        error.into()
    }
}
