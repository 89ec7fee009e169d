//! A remote segment is an object with consecutive batches, byte for byte. It consists of chunks, which readers download singly.

use bytes::Bytes;
use mainstem_protocol::batch::{
    BatchError, BatchHeader, ControlKind, batches, control_kind, records,
};
use mainstem_storage::limits::MARKER_BYTES_MAX;
use mainstem_storage::{batch_max_timestamp, lacks_max_timestamp};
use serde::{Deserialize, Serialize};

use crate::key_prefix::ObjectRef;
use crate::limits::CHUNK_BYTES;

/// What searches need to know of a chunk, a remote segment or a page. It starts where the one before ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChunkSummary {
    pub end: i64,
    pub bytes: u64,
    /// -1 if no record has one.
    pub max_timestamp: i64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RemoteSegment {
    pub(crate) object: ObjectRef,
    /// The leader epoch of its first batch.
    pub(crate) epoch: i32,
    /// When that batch was uploaded.
    pub(crate) begun_ms: i64,
    /// Each with its CRC-32C. After a rewind, the object has batches beyond the end of the last one.
    pub(crate) chunks: Vec<(ChunkSummary, u32)>,
    /// The producer, first offset and marker of the aborted transactions that span chunks. A chunk itself shows the others.
    pub(crate) aborted: Vec<(i64, i64, i64)>,
    /// True if a batch has its highest timestamp only in its records.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) lacks_times: bool,
}

/// What a batch does to its producer's transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Write,
    Commit,
    Abort,
}

/// What a list needs of the batches of a new remote segment.
#[derive(Debug, Default)]
pub(crate) struct Scan {
    pub(crate) epoch: i32,
    pub(crate) chunks: Vec<(ChunkSummary, u32)>,
    /// With the producer and the offset.
    pub(crate) steps: Vec<(Step, i64, i64)>,
    /// True if compaction has removed records.
    pub(crate) has_gaps: bool,
    pub(crate) lacks_times: bool,
}

impl ChunkSummary {
    pub(crate) const EMPTY: Self = Self {
        end: 0,
        bytes: 0,
        max_timestamp: -1,
    };

    pub(crate) fn then(self, next: Self) -> Self {
        Self {
            end: next.end,
            bytes: self.bytes + next.bytes,
            max_timestamp: self.max_timestamp.max(next.max_timestamp),
        }
    }
}

impl RemoteSegment {
    pub fn extent(&self) -> ChunkSummary {
        self.chunks
            .iter()
            .map(|it| it.0)
            .fold(ChunkSummary::EMPTY, ChunkSummary::then)
    }
}

impl Step {
    pub(crate) fn of(header: &BatchHeader, batch: &Bytes) -> Result<Option<Self>, BatchError> {
        if !header.attributes.is_transactional() {
            return Ok(None);
        }
        if !header.attributes.is_control() {
            return Ok((header.record_count > 0).then_some(Self::Write));
        }
        let records = records(header, batch, MARKER_BYTES_MAX)?;
        let marker = records.iter().next().transpose()?;
        Ok(Some(match marker.as_ref().and_then(control_kind) {
            Some(ControlKind::Abort) => Self::Abort,
            _ => Self::Commit,
        }))
    }
}

impl Scan {
    /// Checks every batch, so that damage on a disk doesn't reach the bucket. The list has those below `from` already.
    pub(crate) fn of(body: &Bytes, from: i64) -> Result<Self, BatchError> {
        let (mut scan, mut extents) = (Self::default(), Vec::<ChunkSummary>::new());
        scan.epoch = BatchHeader::parse(body)?.leader_epoch;
        for found in batches(body) {
            let (header, batch) = found?;
            header.check_crc(&batch)?;
            if header.next_offset() > from {
                let expected = extents.last().map_or(from, |it| it.end);
                scan.has_gaps |= header.next_offset() - expected > header.record_count.into();
                let step = Step::of(&header, &batch)?;
                scan.steps
                    .extend(step.map(|it| (it, header.producer_id, header.base_offset)));
            }
            scan.lacks_times |= lacks_max_timestamp(&header);
            let own = ChunkSummary {
                end: header.next_offset(),
                bytes: batch.len() as u64,
                max_timestamp: batch_max_timestamp(&header, &batch).max(-1),
            };
            match extents.last_mut() {
                Some(last) if last.bytes + own.bytes <= CHUNK_BYTES as u64 => {
                    *last = last.then(own);
                }
                _ => extents.push(own),
            }
        }
        let mut rest = body.clone();
        let summed = extents
            .into_iter()
            .map(|it| (it, crc32c::crc32c(&rest.split_to(it.bytes as usize))));
        scan.chunks = summed.collect();
        Ok(scan)
    }

    /// The checksum of the whole remote segment.
    pub(crate) fn crc(&self) -> u32 {
        (self.chunks.iter()).fold(0, |sum, (extent, crc)| {
            crc32c::crc32c_combine(sum, *crc, extent.bytes as usize)
        })
    }
}
