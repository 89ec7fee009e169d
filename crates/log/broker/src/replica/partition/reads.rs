//! Reads a partition. The lock is held to find the position of an offset, but never while reading the disk.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use mainstem_protocol::batch::{BatchHeader, TimestampType};
use mainstem_protocol::{RecordBatches, Stored};
use mainstem_storage::{
    AbortedSpan, AbortedTransaction, BatchSpan, FoundBatches, KeepSearching, LogError, LogSlice,
    ReadError, TimeSpan, TimestampedOffset, search_segments,
};

use super::{Offsets, Partition, PartitionError, State, offsets_of};
use crate::limits::SEARCHES_MAX;

/// Which records a client may read (`isolation.level`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Isolation {
    /// `read_uncommitted`: every record below the high watermark.
    Uncommitted,
    /// `read_committed`: records before the first open transaction. The client skips aborted ones.
    Committed,
}

impl Isolation {
    /// Converts the value in a request.
    pub(crate) fn from_level(level: i8) -> Self {
        match level {
            1 => Self::Committed,
            _ => Self::Uncommitted,
        }
    }

    /// The first offset that the client can't read yet.
    pub(crate) fn end(self, offsets: &Offsets) -> i64 {
        match self {
            Self::Uncommitted => offsets.high_watermark,
            Self::Committed => offsets.last_stable,
        }
    }
}

/// What to read: the isolation level, the first offset, the maximum number of bytes, and whether to return one batch even if it's larger.
pub(crate) type Wanted = (Isolation, i64, usize, bool);

/// Whether a read may wait for the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ForDisk {
    /// For callers on a core, where waiting would delay other connections.
    Never,
    /// For callers on a blocking thread.
    Waits,
}

/// The result of a read for a Fetch response.
#[derive(Debug)]
pub(crate) struct FetchedBatches {
    pub(crate) records: RecordBatches,
    pub(crate) next_offset: i64,
    /// The timestamp of the first record, unless it is a marker.
    pub(crate) written_ms: Option<i64>,
    /// The aborted transactions among the records. `None` unless the client reads with `read_committed`.
    pub(crate) aborted: Option<Vec<AbortedTransaction>>,
    pub(crate) offsets: Offsets,
}

impl Partition {
    /// Reads committed batches from `from` on.
    pub(crate) fn read(
        &self,
        from: i64,
        max_bytes: usize,
        min_one_batch: bool,
    ) -> Result<(LogSlice, Offsets), PartitionError> {
        let wanted = (Isolation::Uncommitted, from, max_bytes, min_one_batch);
        let (slice, offsets) = self.search(wanted, BatchSpan::read)?;
        let nothing = LogSlice {
            bytes: Bytes::new(),
            next_offset: from,
        };
        Ok((slice.unwrap_or(nothing), offsets))
    }

    /// Like [`Self::read`], but for a Fetch response: it respects the isolation level and lists the aborted transactions. Large batches stay in their
    /// file, and the socket sends them from there.
    ///
    /// Returns `None` if the read would wait for the disk and `waits` is [`ForDisk::Never`].
    pub(crate) fn batches(
        &self,
        wanted: Wanted,
        waits: ForDisk,
    ) -> Result<Option<FetchedBatches>, PartitionError> {
        let (isolation, from, ..) = wanted;
        let swaps = self.swaps.load(Ordering::Acquire);
        let read = |span: &BatchSpan| match waits {
            ForDisk::Never if !span.is_quick() => Ok(Some(None)),
            _ => Ok(span.find_or_read()?.map(Some)),
        };
        let (found, offsets) = self.search(wanted, read)?;
        let found = match found {
            Some(None) => return Ok(None),
            found => found.flatten(),
        };
        let (records, next_offset, first) = match found {
            None => (RecordBatches::default(), from, None),
            Some(FoundBatches::Read(slice)) => {
                let first = BatchHeader::parse(&slice.bytes).ok();
                (slice.bytes.into(), slice.next_offset, first)
            }
            Some(FoundBatches::Stored(batches)) => {
                if waits == ForDisk::Waits {
                    batches.load().map_err(PartitionError::Load)?;
                }
                let (next_offset, first) = (batches.next_offset(), batches.first_header());
                let stored = Stored::new(batches.len(), Arc::new(batches));
                (RecordBatches::Stored(stored), next_offset, Some(first))
            }
        };
        let aborted = match isolation {
            Isolation::Uncommitted => None,
            Isolation::Committed => {
                let find = || self.find_aborted(from, next_offset, swaps);
                let Some(span) = find()? else {
                    // The old segment may have aborted records whose transactions compaction has just removed.
                    return self.batches(wanted, waits);
                };
                if waits == ForDisk::Never && !span.is_cached() {
                    return Ok(None);
                }
                match span.read() {
                    Err(ReadError::Gone { .. }) if find()?.is_none() => {
                        return self.batches(wanted, waits);
                    }
                    aborted => Some(aborted?),
                }
            }
        };
        let first = first.filter(|header| !header.attributes.is_control());
        Ok(Some(FetchedBatches {
            records,
            next_offset,
            written_ms: first.as_ref().map(written_ms),
            aborted,
            offsets,
        }))
    }

    /// Finds the aborted transactions among records that were just read. `None` if compaction has replaced segments since there were `swaps`.
    ///
    /// Fails if the log start has passed `from` meanwhile: the lists of aborted transactions leave the log with their segments, so the client would
    /// take their records for committed ones.
    pub(super) fn find_aborted(
        &self,
        from: i64,
        next_offset: i64,
        swaps: u64,
    ) -> Result<Option<AbortedSpan>, PartitionError> {
        self.with(|state| {
            in_range(state, from)?;
            let is_current = self.swaps.load(Ordering::Acquire) == swaps;
            Ok(is_current.then(|| state.local.log.find_aborted(from, next_offset)))
        })
    }

    /// Finds the position of `from` under the lock, then reads without the lock.
    pub(super) fn search<T>(
        &self,
        (isolation, from, max_bytes, min_one_batch): Wanted,
        read: impl Fn(&BatchSpan) -> Result<Option<T>, ReadError>,
    ) -> Result<(Option<T>, Offsets), PartitionError> {
        let mut offsets = Offsets::default();
        let mut find = |wanted| {
            self.with(|state| {
                offsets = in_range(state, from)?;
                let limit = isolation.end(&offsets);
                let span = state
                    .local
                    .log
                    .find(wanted, limit, max_bytes, min_one_batch);
                Ok(span?)
            })
        };
        let read = |span: &BatchSpan, _| read(span).map_err(|error| self.explain(from, error));
        let found = again_if_gone(|| search_segments(from, &mut find, read))?;
        Ok((found, offsets))
    }

    /// About how many bytes can be read from `from` on, without reading them. This is compared with `fetch.min.bytes`.
    pub(crate) fn available(
        self: &Arc<Self>,
        isolation: Isolation,
        from: i64,
    ) -> Result<u64, PartitionError> {
        let local = self.with(|state| {
            let end = isolation.end(&in_range(state, from)?);
            Ok(state.local.log.bytes_between(from, end.max(from)))
        });
        match local {
            Err(PartitionError::Tiered(_)) if self.is_downloaded(from) => Ok(u32::MAX.into()),
            Err(PartitionError::Tiered(_)) => Ok(0),
            local => local,
        }
    }

    pub(crate) fn offsets(&self) -> Result<Offsets, PartitionError> {
        self.with(|state| Ok(offsets_of(state)))
    }

    /// The first local record at or after a timestamp.
    pub(crate) fn offset_by_time(
        &self,
        timestamp: i64,
        keep_searching: KeepSearching<'_>,
    ) -> Result<Option<TimestampedOffset>, PartitionError> {
        let start = self.offsets()?.local_start;
        let mut limit = 0;
        let mut find = |from| {
            self.with(|state| {
                limit = state.local.replica.high_watermark();
                // Retention may have moved the log start.
                let from = state.local.log.log_start().max(from);
                Ok(state.local.log.find_time(timestamp, from, limit))
            })
        };
        let search = |span: &TimeSpan, from| {
            let found = span.search(keep_searching);
            found.map_err(|error| self.explain(from, error))
        };
        let found = again_if_gone(|| search_segments(start, &mut find, search))?;
        Ok(found.filter(|found| found.offset < limit))
    }

    pub(crate) fn offset_of_max_timestamp(
        &self,
        keep_searching: KeepSearching<'_>,
    ) -> Result<Option<TimestampedOffset>, PartitionError> {
        again_if_gone(|| {
            let span = self.with(|state| {
                Ok(state
                    .local
                    .log
                    .find_max_timestamp(state.local.replica.high_watermark()))
            })?;
            Ok(span.search(keep_searching)?)
        })
    }

    pub(crate) fn epoch_of(&self, offset: i64) -> Option<i32> {
        self.with(|state| Ok(state.local.log.epochs().epoch_of(offset)))
            .ok()
            .flatten()
    }

    /// Converts the error of a failed read. If retention deleted the file meanwhile, the offset is out of range.
    fn explain(&self, from: i64, error: ReadError) -> PartitionError {
        self.suspect_after(from, &error);
        match self.offsets() {
            Ok(offsets) if from < offsets.log_start => out_of_range(from, offsets),
            Ok(offsets) if from < offsets.local_start => {
                PartitionError::Tiered(offsets.local_start)
            }
            _ => error.into(),
        }
    }
}

/// The timestamp of the first record of a batch.
pub(crate) fn written_ms(header: &BatchHeader) -> i64 {
    match header.attributes.timestamp_type() {
        TimestampType::CreateTime => header.base_timestamp,
        TimestampType::LogAppendTime => header.max_timestamp,
    }
}

/// Repeats a search if compaction replaced a segment before it was read. Each repetition needs another swap, so there are few.
pub(super) fn again_if_gone<T>(
    mut search: impl FnMut() -> Result<T, PartitionError>,
) -> Result<T, PartitionError> {
    for _ in 1..SEARCHES_MAX {
        match search() {
            Err(PartitionError::Read(ReadError::Gone { .. })) => {}
            found => return found,
        }
    }
    search()
}

fn out_of_range(offset: i64, offsets: Offsets) -> PartitionError {
    let Offsets {
        log_start, log_end, ..
    } = offsets;
    PartitionError::Log(LogError::Range {
        offset,
        log_start,
        log_end,
    })
}

/// Offsets between the high watermark and the log end are valid, although nothing can be read there yet. With `acks=1`, for example, a client may
/// fetch the offset after its own record before that record is committed.
pub(super) fn in_range(state: &State, from: i64) -> Result<Offsets, PartitionError> {
    let offsets = offsets_of(state);
    match from > offsets.log_end || from < offsets.log_start {
        true => Err(out_of_range(from, offsets)),
        false if from < offsets.local_start => Err(PartitionError::Tiered(offsets.local_start)),
        false => Ok(offsets),
    }
}
