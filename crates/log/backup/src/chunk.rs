//! Downloads one chunk, and serves reads from it.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use mainstem_protocol::batch::{BatchError, BatchHeader, Records, batches, records};
use mainstem_storage::limits::{UNPACK_BYTES_MAX, UNPACK_BYTES_MIN, UNPACK_FACTOR};
use mainstem_storage::{
    AbortedTransaction, KeepSearching, LogSlice, TimestampedOffset, batch_max_timestamp,
};

use crate::error::BucketError;
use crate::key_prefix::KeyPrefix;
use crate::manifest::Manifest;
use crate::remote_segment::{ChunkSummary, RemoteSegment, Step};

/// Where a chunk is.
#[derive(Clone, Debug)]
pub struct Located {
    name: String,
    position: u64,
    pub extent: ChunkSummary,
    crc: u32,
    /// Those whose marker is in a later chunk.
    aborted: Vec<(i64, i64, i64)>,
}

/// The content of a chunk.
#[derive(Debug)]
pub struct ChunkBatches {
    pub bytes: Bytes,
    /// The next offset and the next position after each batch.
    ends: Vec<(i64, usize)>,
    aborted: Vec<(i64, i64, i64)>,
}

impl RemoteSegment {
    pub fn chunks(&self) -> impl Iterator<Item = Located> + Send {
        self.chunks.iter().scan(0, |next, &(extent, crc)| {
            let aborted = self
                .aborted
                .iter()
                .filter(|(_, first, marker)| *first < extent.end && extent.end <= *marker);
            Some(Located {
                name: self.object.name.clone(),
                position: std::mem::replace(next, *next + extent.bytes),
                extent,
                crc,
                aborted: aborted.copied().collect(),
            })
        })
    }
}

impl Located {
    /// A key for a cache. A later list can know of more aborted transactions in the same bytes.
    pub fn identity(&self) -> String {
        format!("{} {} {}", self.name, self.extent.end, self.aborted.len())
    }

    pub async fn download(self, key_prefix: &KeyPrefix) -> Result<ChunkBatches, BucketError> {
        let bytes = key_prefix
            .get_part(
                &self.name,
                Some(self.position..self.position + self.extent.bytes),
                self.crc,
            )
            .await?;
        self.unpack(key_prefix, bytes)
    }

    pub(crate) fn unpack(
        self,
        key_prefix: &KeyPrefix,
        mut bytes: Bytes,
    ) -> Result<ChunkBatches, BucketError> {
        let damaged = |cause| BucketError::damaged(&key_prefix.key(&self.name), cause);
        let (mut ends, mut length, mut aborted, mut open) =
            (Vec::new(), 0, Vec::new(), BTreeMap::new());
        for found in batches(&bytes) {
            let (header, batch) = found.map_err(damaged)?;
            let (producer, offset) = (header.producer_id, header.base_offset);
            // After a rewind, the batches beyond the end still tell how the transactions before it have ended.
            if offset < self.extent.end {
                length += batch.len();
                ends.push((header.next_offset(), length));
            }
            match Step::of(&header, &batch).map_err(damaged)? {
                Some(Step::Write) => _ = open.entry(producer).or_insert(offset),
                Some(Step::Commit) => _ = open.remove(&producer),
                Some(Step::Abort) => aborted.extend(
                    open.remove(&producer)
                        .map(|first| (producer, first, offset)),
                ),
                None => {}
            }
        }
        bytes.truncate(length);
        aborted.extend(self.aborted);
        Ok(ChunkBatches {
            bytes,
            ends,
            aborted,
        })
    }
}

impl ChunkBatches {
    /// The offset after its last batch.
    pub fn end(&self) -> i64 {
        self.ends.last().map_or(0, |it| it.0)
    }

    /// The whole batches with these offsets, as far as they fit.
    pub fn read(&self, offsets: Range<i64>, max_bytes: usize, min_one_batch: bool) -> LogSlice {
        let (before, rest) = self
            .ends
            .split_at(self.ends.partition_point(|it| it.0 <= offsets.start));
        let start = before.last().map_or(0, |it| it.1);
        let count = rest.partition_point(|it| it.0 <= offsets.end && it.1 - start <= max_bytes);
        let last = rest
            .iter()
            .take(count.max(min_one_batch.into()))
            .next_back();
        let (next_offset, end) = last.copied().unwrap_or((offsets.start, start));
        LogSlice {
            bytes: self.bytes.slice(start..end),
            next_offset,
        }
    }

    /// The aborted transactions with records at these offsets.
    pub fn aborted(&self, offsets: Range<i64>) -> Vec<AbortedTransaction> {
        let found = self
            .aborted
            .iter()
            .filter(|(_, first, marker)| *first < offsets.end && *marker >= offsets.start);
        let found = found.map(
            |&(producer_id, first_offset, last_offset)| AbortedTransaction {
                producer_id,
                first_offset,
                last_offset,
                last_stable: first_offset,
            },
        );
        found.collect()
    }

    /// The batches from `from` on, without markers, and without the transactions that are aborted, or open at the end of `list`.
    pub fn committed(
        &self,
        from: i64,
        list: &Manifest,
    ) -> impl Iterator<Item = Result<Records, BatchError>> {
        let open = list
            .open
            .iter()
            .map(|(producer, first)| (*producer, *first, i64::MAX));
        let hidden = self
            .aborted
            .iter()
            .copied()
            .chain(open)
            .map(|(producer, first, marker)| ((producer, marker), first))
            .collect::<BTreeMap<_, _>>();
        let is_hidden = move |header: &BatchHeader| {
            let (producer, offset) = (header.producer_id, header.base_offset);
            let next = hidden
                .range((producer, offset)..=(producer, i64::MAX))
                .next();
            header.attributes.is_control() || next.is_some_and(|(_, first)| *first <= offset)
        };
        let all = batches(&self.read(from..i64::MAX, usize::MAX, false).bytes).flatten();
        all.filter(move |it| !is_hidden(&it.0))
            .map(|(header, batch)| records(&header, &batch, UNPACK_BYTES_MAX))
    }

    /// The highest timestamp of the batches with these offsets, or -1.
    pub fn max_timestamp(&self, offsets: Range<i64>) -> i64 {
        let found = batches(&self.read(offsets, usize::MAX, false).bytes).flatten();
        found
            .map(|(header, batch)| batch_max_timestamp(&header, &batch))
            .max()
            .unwrap_or(-1)
    }

    /// The first record at these offsets whose timestamp is `timestamp` or later. `None` also if the search was cancelled.
    pub fn find_time(
        &self,
        offsets: Range<i64>,
        timestamp: i64,
        goes_on: KeepSearching<'_>,
    ) -> Result<Option<TimestampedOffset>, BatchError> {
        for found in batches(&self.read(offsets.clone(), usize::MAX, false).bytes) {
            let (header, batch) = found?;
            if !goes_on() || batch_max_timestamp(&header, &batch) < timestamp {
                continue;
            }
            let limit = batch
                .len()
                .saturating_mul(UNPACK_FACTOR)
                .clamp(UNPACK_BYTES_MIN, UNPACK_BYTES_MAX);
            for record in records(&header, &batch, limit)?.iter() {
                let record = record?;
                if record.timestamp >= timestamp && offsets.contains(&record.offset) {
                    return Ok(Some(TimestampedOffset {
                        timestamp: record.timestamp,
                        offset: record.offset,
                        leader_epoch: header.leader_epoch,
                    }));
                }
            }
        }
        Ok(None)
    }
}
