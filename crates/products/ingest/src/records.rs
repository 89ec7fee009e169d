//! The records of one request, and how they are cut into batches.
//!
//! Records are ranges of two buffers, so none needs an allocation. For plain JSON, the buffer of the values is the body itself.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;

use mainstem_client::SendError;
use mainstem_protocol::batch::{BatchBuilder, HEADER_BYTES};
use mainstem_protocol::hash::partition_of_key;
use mainstem_protocol::{ErrorCode, Str};

use crate::limits::{
    BATCH_BYTES_MAX, REASONS_MAX, RECORDS_BYTES_MAX, RECORDS_MAX, STICKY_MS, STORED_BYTES_MAX,
};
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
    stored_bytes: usize,
    pub(crate) rejections: Rejections,
}

/// The records of a request that are at fault themselves.
#[derive(Default)]
pub(crate) struct Rejections {
    pub(crate) count: usize,
    /// The first that were found, by the index of their record.
    pub(crate) reasons: BTreeMap<usize, Refusal>,
    /// True if other records were saved by replacing invalid Unicode.
    pub(crate) has_changed_text: bool,
}

impl Rejections {
    pub(crate) fn add(&mut self, index: usize, reason: impl FnOnce() -> Refusal) {
        self.count += 1;
        if self.reasons.len() < REASONS_MAX {
            self.reasons.insert(index, reason());
        }
    }

    pub(crate) fn first(&self) -> Option<&Refusal> {
        self.reasons.values().next()
    }
}

#[derive(Default)]
pub(crate) struct Entry {
    pub(crate) key: Option<Range<usize>>,
    pub(crate) value: Option<Range<usize>>,
    /// The end of the value, which other records share.
    pub(crate) tail: Range<usize>,
    pub(crate) partition: Option<i32>,
    pub(crate) is_rejected: bool,
}

impl Entry {
    fn bytes(&self) -> usize {
        let length = |range: &Option<Range<usize>>| range.as_ref().map_or(0, Range::len);
        length(&self.key) + length(&self.value) + self.tail.len()
    }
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
        self.stored_bytes += entry.bytes();
        self.entries.push(entry);
        Refusal::unless_within(
            self.stored_bytes,
            STORED_BYTES_MAX,
            "bytes of keys and values to store",
        )?;
        Refusal::unless_within(self.count(), RECORDS_MAX, "records")?;
        Refusal::unless_within(
            self.keys.len() + self.values.len(),
            RECORDS_BYTES_MAX,
            "bytes of keys and values",
        )
    }

    /// Adds a record that can't be read. It keeps its place, so that indexes are those of the caller.
    pub(crate) fn reject(&mut self, reason: impl FnOnce(usize) -> Refusal) -> Result<(), Refusal> {
        let index = self.count();
        self.rejections.add(index, || reason(index));
        self.push(Entry {
            is_rejected: true,
            ..Entry::default()
        })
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

    pub(crate) fn value(&self, index: usize) -> Option<Cow<'_, [u8]>> {
        let entry = &self.entries[index];
        let head = &self.values[entry.value.clone()?];
        Some(match &self.values[entry.tail.clone()] {
            [] => head.into(),
            tail => [head, tail].concat().into(),
        })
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

    /// The runs of each partition, in order. Rejects the records that the topic has no place for.
    pub(crate) fn cut(&mut self, topic: &Topic, now_ms: i64) -> Vec<Vec<Run>> {
        let count = topic.partitions;
        let of_key = |key: &[u8]| partition_of_key(key, count.unsigned_abs()).cast_signed();
        let sticky = of_key(&(now_ms / STICKY_MS).to_be_bytes());
        let mut partitions = BTreeMap::<i32, Vec<Run>>::new();
        for (index, entry) in self.entries.iter().enumerate() {
            if entry.is_rejected {
                continue;
            }
            let partition = entry
                .partition
                .unwrap_or_else(|| self.key(index).map_or(sticky, of_key));
            if !(0..count).contains(&partition) {
                self.rejections
                    .add(index, || Refusal::NoPartition { partition, count });
                continue;
            }
            let bytes = RECORD_OVERHEAD_BYTES + entry.bytes();
            if HEADER_BYTES + bytes > topic.message_bytes_max {
                self.rejections.add(index, || Refusal::RecordTooLarge {
                    index,
                    bytes: HEADER_BYTES + bytes,
                    limit: topic.message_bytes_max,
                });
                continue;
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
        partitions.into_values().collect()
    }
}

impl Run {
    pub(crate) fn append_to(&self, batch: &mut BatchBuilder, records: &Records, now_ms: i64) {
        for &index in &self.indexes {
            batch.append(
                now_ms,
                records.key(index),
                records.value(index).as_deref(),
                &[],
            );
        }
    }

    /// The records that the broker blames, with the reasons. For a batch with only this run: the broker counts the records of the batch, but the
    /// caller those of the request.
    pub(crate) fn blamed<'a>(&self, error: &'a SendError) -> BTreeMap<usize, &'a str> {
        let SendError::Rejected {
            records,
            message,
            code,
            ..
        } = error
        else {
            return BTreeMap::new();
        };
        let named = records
            .iter()
            .filter(|_| *code != ErrorCode::InvalidTimestamp);
        named
            .filter_map(|record| {
                let index = self.indexes.get(usize::try_from(record.index).ok()?)?;
                Some((*index, record.message.as_ref().unwrap_or(message).as_str()))
            })
            .collect()
    }

    pub(crate) fn explain(&self, error: SendError) -> Refusal {
        match self.blamed(&error).pop_first() {
            Some((index, reason)) => Refusal::rejected(index, reason),
            None => error.into(),
        }
    }
}
