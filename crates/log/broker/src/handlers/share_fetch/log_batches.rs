//! The batches that a ShareFetch has read, by their headers. No batch is unpacked, and large ones stay in their file.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use mainstem_protocol::batch::{BatchHeader, HEADER_BYTES};
use mainstem_protocol::{ErrorCode, RecordBatches, Stored};
use mainstem_storage::StoredBatches;

use crate::groups::queues::ReadSizes;
use crate::replica::partition::FetchedBatches;

/// If batches are smaller than this, one copy of all is cheaper than a system call for each header.
const SMALL_BATCH_BYTES: usize = 2048;
/// More than this is never copied.
const COPY_BYTES_MAX: usize = 2 * 1024 * 1024;

pub(super) struct LogBatches {
    place: Place,
    batches: Vec<Batch>,
}

enum Place {
    Memory(Bytes),
    File(StoredBatches),
}

struct Batch {
    header: BatchHeader,
    bytes: Range<usize>,
    /// Only for `read_committed`. A marker isn't aborted: as in Apache Kafka, the client acknowledges it as a gap.
    is_aborted: bool,
}

impl LogBatches {
    /// Stops after the batch that reaches `end`.
    pub(super) fn new(fetched: &FetchedBatches, end: i64) -> Result<Self, ErrorCode> {
        let place = Place::of(&fetched.records).ok_or(ErrorCode::KafkaStorageError)?;
        let aborted = fetched.aborted.iter().flatten();
        let aborted: BTreeMap<_, _> = aborted
            .map(|it| ((it.producer_id, it.first_offset), it.last_offset))
            .collect();
        let (mut batches, mut at) = (Vec::new(), 0);
        while at < fetched.records.len() {
            let header = place.header(at)?;
            let bytes = at..at + header.size_in_bytes();
            if bytes.end > fetched.records.len() || header.last_offset_delta < 0 {
                return Err(ErrorCode::CorruptMessage);
            }
            let (producer, offset) = (header.producer_id, header.base_offset);
            let mut begun = aborted.range((producer, i64::MIN)..=(producer, offset));
            let is_aborted = header.attributes.is_transactional()
                && begun
                    .next_back()
                    .is_some_and(|(_, marker)| offset < *marker);
            // A seal has far too many offsets to be acknowledged.
            let is_aborted =
                is_aborted || (header.attributes.is_control() && !header.has_producer());
            at = bytes.end;
            batches.push(Batch {
                header,
                bytes,
                is_aborted,
            });
            if header.next_offset() >= end {
                break;
            }
        }
        let mut pairs = batches.iter().zip(batches.iter().skip(1));
        match pairs.all(|(a, b)| a.header.next_offset() <= b.header.base_offset) {
            true => Ok(Self { place, batches }),
            false => Err(ErrorCode::CorruptMessage),
        }
    }

    /// `None` if there is no batch.
    pub(super) fn sizes(&self) -> Option<ReadSizes> {
        let bytes = self.batches.last()?.bytes.end;
        let deltas = self.batches.iter().map(|it| it.header.last_offset_delta);
        let records = deltas.map(|delta| usize::try_from(delta).unwrap_or(0) + 1);
        Some(ReadSizes {
            record_bytes: bytes.div_ceil(records.sum()),
            batch_bytes: bytes / self.batches.len(),
        })
    }

    pub(super) fn memory_bytes(&self) -> usize {
        match &self.place {
            Place::Memory(bytes) => bytes.len(),
            Place::File(_) => 0,
        }
    }

    /// The offsets of each batch, from `from` on.
    pub(super) fn offsets(&self, from: i64) -> impl Iterator<Item = Range<i64>> {
        let headers = self.batches.iter().map(|it| &it.header);
        let ranges = headers.map(move |it| it.base_offset.max(from)..it.next_offset());
        ranges.filter(|range| !range.is_empty())
    }

    /// The offsets from `from` on that are aborted, or lie between batches.
    pub(super) fn holes(&self, mut from: i64) -> impl Iterator<Item = Range<i64>> {
        let holes = self.batches.iter().map(move |batch| {
            let start = std::mem::replace(&mut from, batch.header.next_offset());
            match batch.is_aborted {
                true => start..from,
                false => start..batch.header.base_offset,
            }
        });
        holes.filter(|hole| !hole.is_empty())
    }

    /// The whole batches that hold these offsets.
    pub(super) fn covering(&self, offsets: &Range<i64>) -> Option<RecordBatches> {
        let holding = |offset| {
            let at = self
                .batches
                .partition_point(|it| it.header.next_offset() <= offset);
            self.batches.get(at)
        };
        let (first, last) = (holding(offsets.start)?, holding(offsets.end - 1)?);
        let range = first.bytes.start..last.bytes.end;
        Some(match &self.place {
            // A slice would keep the whole buffer alive, and only its own length counts as the response's memory.
            Place::Memory(bytes) if range.len() < bytes.len() / 2 => {
                Bytes::copy_from_slice(&bytes[range]).into()
            }
            Place::Memory(bytes) => bytes.slice(range).into(),
            Place::File(file) => {
                let part = file.part(range, first.header, last.header.next_offset());
                RecordBatches::Stored(Stored::new(part.len(), Arc::new(part)))
            }
        })
    }
}

impl Place {
    fn of(records: &RecordBatches) -> Option<Self> {
        let file: &StoredBatches = match records {
            RecordBatches::Memory(bytes) => return Some(Self::Memory(bytes.clone())),
            RecordBatches::Stored(stored) => stored.place()?,
        };
        if file.first_header().size_in_bytes() >= SMALL_BATCH_BYTES || file.len() > COPY_BYTES_MAX {
            return Some(Self::File(file.clone()));
        }
        let mut bytes = vec![0; file.len()];
        file.read_at(0, &mut bytes).ok()?;
        Some(Self::Memory(bytes.into()))
    }

    fn header(&self, at: usize) -> Result<BatchHeader, ErrorCode> {
        let parsed = match self {
            Self::Memory(bytes) => BatchHeader::parse(&bytes[at..]),
            Self::File(file) if at == 0 => Ok(file.first_header()),
            Self::File(file) => {
                let bytes = &mut [0; HEADER_BYTES][..HEADER_BYTES.min(file.len() - at)];
                file.read_at(at, bytes)
                    .map_err(|_| ErrorCode::KafkaStorageError)?;
                BatchHeader::parse(bytes)
            }
        };
        parsed.map_err(|_| ErrorCode::CorruptMessage)
    }
}
