//! Records that wait for their commit. Their keys and values share blocks, so a record allocates nothing.

use std::ops::Range;

use bytes::Bytes;
use mainstem_client::{BorrowedRecord, HeaderSlices, NewRecord, PackedRecords};
use mainstem_protocol::Str;
use mainstem_protocol::hash::partition_of_key;

use crate::limits::WRITE_BLOCK_BYTES;

/// Records in order. They all have the same headers.
#[derive(Debug, Default)]
pub(crate) struct WriteBuffer {
    pub(crate) headers: HeaderSlices<'static>,
    blocks: Vec<Block>,
}

/// Consecutive records of one topic.
#[derive(Debug)]
struct Block {
    topic: Str,
    bytes: Vec<u8>,
    entries: Vec<Entry>,
}

#[derive(Debug)]
struct Entry {
    partition: Option<i32>,
    timestamp: i64,
    key: Option<Range<u32>>,
    value: Option<Range<u32>>,
}

impl Entry {
    #[inline]
    fn record<'a>(&self, topic: &'a Str, bytes: &'a [u8]) -> NewRecord<'a> {
        let part = |it: &Range<u32>| &bytes[it.start as usize..it.end as usize];
        NewRecord {
            topic,
            partition: self.partition,
            timestamp: self.timestamp,
            key: self.key.as_ref().map(part),
            value: self.value.as_ref().map(part),
            headers: &[],
        }
    }
}

/// The bytes of its key and value.
#[inline]
pub(crate) fn content_bytes(record: &NewRecord<'_>) -> usize {
    record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len)
}

impl WriteBuffer {
    pub(crate) fn push(&mut self, record: &NewRecord<'_>) {
        let fits = |it: &Block| {
            let (topic, wanted) = (it.topic.as_bytes(), record.topic.as_bytes());
            it.bytes.len() + content_bytes(record) <= WRITE_BLOCK_BYTES
                && (std::ptr::eq(topic, wanted) || topic == wanted)
        };
        if !self.blocks.last().is_some_and(fits) {
            self.begin_block(record);
        }
        let Block { bytes, entries, .. } = self.blocks.last_mut().expect("there is one");
        let mut store = |part: &[u8]| {
            bytes.extend_from_slice(part);
            (bytes.len() - part.len()) as u32..bytes.len() as u32
        };
        entries.push(Entry {
            partition: record.partition,
            timestamp: record.timestamp,
            key: record.key.map(&mut store),
            value: record.value.map(&mut store),
        });
    }

    /// The first block of a topic starts small, because most commits are.
    #[cold]
    fn begin_block(&mut self, first: &NewRecord<'_>) {
        let bytes = content_bytes(first);
        assert!(u32::try_from(bytes).is_ok(), "a record has less than 4 GiB");
        let full = self.blocks.last().filter(|it| it.topic == *first.topic);
        self.blocks.push(Block {
            topic: first.topic.clone(),
            bytes: Vec::with_capacity(full.map_or(0, |_| WRITE_BLOCK_BYTES).max(bytes)),
            entries: Vec::with_capacity(full.map_or(0, |it| it.entries.len() * 9 / 8)),
        });
    }

    pub(crate) fn append(&mut self, other: Self) {
        self.blocks.extend(other.blocks);
    }

    pub(crate) fn count(&self) -> usize {
        self.blocks.iter().map(|it| it.entries.len()).sum()
    }

    pub(crate) fn memory(&self) -> usize {
        let blocks = self.blocks.iter();
        blocks
            .map(|it| it.bytes.len() + size_of_val(&it.entries[..]))
            .sum()
    }

    /// A topic may come several times.
    pub(crate) fn topics(&self) -> impl Iterator<Item = &Str> {
        self.blocks.iter().map(|it| &it.topic)
    }

    #[inline]
    pub(crate) fn iter(&self) -> impl Iterator<Item = NewRecord<'_>> {
        self.blocks.iter().flat_map(|block| {
            let entries = block.entries.iter();
            entries.map(|it| NewRecord {
                headers: self.headers,
                ..it.record(&block.topic, &block.bytes)
            })
        })
    }

    /// Gives each record with a key its partition among the first `count`.
    pub(crate) fn spread(&mut self, count: u32) {
        for block in &mut self.blocks {
            for entry in &mut block.entries {
                let key = entry.record(&block.topic, &block.bytes).key;
                let hashed = || key.map(|key| partition_of_key(key, count).cast_signed());
                entry.partition = entry.partition.or_else(hashed);
            }
        }
    }

    /// Takes the records, and chooses their partitions as a producer does. Returns them as a consumer gets them, but without offsets.
    ///
    /// Records without a key go to the partition that `turn` picks. `None` if one is for another topic, or names a partition beyond `count`.
    pub(crate) fn route(
        &mut self,
        topic: &Str,
        count: u32,
        turn: u64,
    ) -> Option<Vec<PackedRecords>> {
        let sticky = u32::try_from(turn.checked_rem(count.into())?).ok()?;
        let mut counts = vec![0; count as usize];
        for block in &mut self.blocks {
            if block.topic != *topic {
                return None;
            }
            for entry in &mut block.entries {
                let key = entry.record(topic, &block.bytes).key;
                let hashed = || key.map_or(sticky, |key| partition_of_key(key, count));
                let partition = entry.partition.unwrap_or_else(|| hashed().cast_signed());
                *counts.get_mut(partition.cast_unsigned() as usize)? += 1;
                entry.partition = Some(partition);
            }
        }
        let empty =
            |(partition, count)| PackedRecords::with_capacity((topic.clone(), partition), count);
        let mut routed = Vec::from_iter((0..).zip(counts).map(empty));
        for block in std::mem::take(&mut self.blocks) {
            let bytes = Bytes::from(block.bytes);
            for new in block.entries.iter().map(|it| it.record(topic, &bytes)) {
                let record = BorrowedRecord {
                    topic,
                    partition: new.partition.expect("it was just chosen"),
                    offset: 0,
                    growths: 0,
                    timestamp: new.timestamp,
                    key: new.key,
                    value: new.value,
                    headers: &[],
                };
                routed[record.partition.cast_unsigned() as usize].push(&bytes, &record);
            }
        }
        Some(routed)
    }
}
