//! One `.log` file with its two indexes.
//!
//! Invariants:
//! - `size` is the end of the last whole batch.
//! - Index entries point at batches below `size`.
//! - `max_timestamp` covers every batch.
//!
//! As in Apache Kafka, an entry of the offset index has the *last* offset of a batch, and the position where that batch starts.

mod cut;
pub(crate) mod gap;
pub(crate) mod index;
mod lookup;
pub(crate) mod offset_index;
pub(crate) mod segments;
pub(crate) mod start_position;
pub(crate) mod successor;
pub(crate) mod time_index;
pub(crate) mod time_repair;

use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use mainstem_protocol::batch::{BatchHeader, HEADER_BYTES};

use crate::LogConfig;
use crate::batch::scan::{Found, HeaderScan, to_u64};
use crate::batch::timestamps::{lacks_max_timestamp, max_timestamp};
use crate::disk::{Disk, DiskFile, remove_if_there};
use crate::limits::{RECENT_BATCHES, SEGMENT_BYTES_MAX};
use crate::segment::index::Entry;
use crate::segment::offset_index::{OffsetEntry, OffsetIndex};
use crate::segment::time_index::{TimeEntry, TimeIndex};
use crate::tail::SegmentFile;

pub(crate) fn file_name(base_offset: i64, extension: &str) -> String {
    format!("{base_offset:020}.{extension}")
}

#[derive(Debug)]
pub(crate) struct Segment {
    base_offset: i64,
    file: Arc<SegmentFile>,
    size: u64,
    offsets: OffsetIndex,
    times: TimeIndex,
    /// Highest timestamp, or -1 if no batch has one. The next field is the last offset of its batch.
    max_timestamp: i64,
    max_timestamp_offset: i64,
    /// Highest timestamp of the first batch. `segment.ms` counts from it.
    first_timestamp: Option<i64>,
    /// True if the header of the first batch lacks it.
    lacks_first_timestamp: bool,
    created_ms: i64,
    /// Time of the first write, if this process did it.
    first_write_ms: Option<i64>,
    /// Time of the last write. Retention uses it when no batch has a timestamp.
    modified_ms: i64,
    bytes_since_entry: u64,
    /// Base offset and position of the latest batches.
    recent: VecDeque<(i64, u64)>,
}

impl Segment {
    /// Creates an empty segment. Its name is durable only after the directory was synced.
    pub(crate) fn create(
        disk: &dyn Disk,
        dir: &Path,
        base_offset: i64,
        now_ms: i64,
    ) -> io::Result<Self> {
        let [log, index, time_index, _] = paths(dir, base_offset);
        Self::create_at(disk, [&log, &index, &time_index], base_offset, now_ms)
    }

    /// Creates an empty segment with these paths of the `.log`, `.index` and `.timeindex` files.
    pub(crate) fn create_at(
        disk: &dyn Disk,
        [log, index, time_index]: [&Path; 3],
        base_offset: i64,
        now_ms: i64,
    ) -> io::Result<Self> {
        let file = SegmentFile::open(disk, log, true)?;
        file.set_length(0)?;
        Ok(Self {
            base_offset,
            file,
            size: 0,
            offsets: OffsetIndex::create(disk, index)?,
            times: TimeIndex::create(disk, time_index)?,
            max_timestamp: -1,
            max_timestamp_offset: -1,
            first_timestamp: None,
            lacks_first_timestamp: false,
            created_ms: now_ms,
            first_write_ms: None,
            modified_ms: now_ms,
            bytes_since_entry: 0,
            recent: VecDeque::new(),
        })
    }

    /// Opens a segment that was closed cleanly. `None` if an index is missing or doesn't fit, so the indexes must be rebuilt.
    pub(crate) fn open(
        disk: &dyn Disk,
        dir: &Path,
        base_offset: i64,
        now_ms: i64,
    ) -> io::Result<Option<Self>> {
        let file = SegmentFile::open(disk, &dir.join(file_name(base_offset, "log")), false)?;
        let (size, modified_ms) = (file.length()?, file.modified_ms()?);
        file.distrust(size);
        let index_path = dir.join(file_name(base_offset, "index"));
        let Some(offsets) = OffsetIndex::load(disk, &index_path)? else {
            return Ok(None);
        };
        let last = offsets.last();
        if last.is_some_and(|last| u64::from(last.position) >= size) {
            return Ok(None);
        }
        let time_path = dir.join(file_name(base_offset, "timeindex"));
        let Some(times) = TimeIndex::load(disk, &time_path)? else {
            return Ok(None);
        };
        let first = match HeaderScan::with_window(&*file, 0, size, HEADER_BYTES).next()? {
            Found::Batch(_, header) => Some(header),
            _ => None,
        };
        let first_timestamp = first.map(|header| header.max_timestamp);
        let (max_timestamp, relative) = match (times.last(), first_timestamp) {
            (Some(last), _) => (last.timestamp, last.offset),
            // The time index is empty if no batch has a timestamp. Otherwise its entries were lost.
            (None, None | Some(-1)) => (-1, 0),
            (None, Some(_)) => return Ok(None),
        };
        Ok(Some(Self {
            base_offset,
            file,
            size,
            offsets,
            times,
            max_timestamp,
            max_timestamp_offset: base_offset + i64::from(relative),
            first_timestamp,
            lacks_first_timestamp: first.as_ref().is_some_and(lacks_max_timestamp),
            created_ms: now_ms,
            first_write_ms: None,
            modified_ms,
            bytes_since_entry: 0,
            recent: VecDeque::new(),
        }))
    }

    /// Opens a `.log` file with empty indexes, which the caller fills with [`Self::note`]. Also returns the length of the file.
    pub(crate) fn open_bare(
        disk: &dyn Disk,
        dir: &Path,
        base_offset: i64,
        now_ms: i64,
    ) -> io::Result<(Self, u64)> {
        let file = SegmentFile::open(disk, &dir.join(file_name(base_offset, "log")), false)?;
        let (length, modified_ms) = (file.length()?, file.modified_ms()?);
        file.distrust(length);
        let segment = Self {
            base_offset,
            file,
            size: 0,
            offsets: OffsetIndex::create(disk, &dir.join(file_name(base_offset, "index")))?,
            times: TimeIndex::create(disk, &dir.join(file_name(base_offset, "timeindex")))?,
            max_timestamp: -1,
            max_timestamp_offset: -1,
            first_timestamp: None,
            lacks_first_timestamp: false,
            created_ms: now_ms,
            first_write_ms: None,
            modified_ms,
            bytes_since_entry: 0,
            recent: VecDeque::new(),
        };
        Ok((segment, length))
    }

    pub(crate) fn base_offset(&self) -> i64 {
        self.base_offset
    }

    /// End of the last whole batch.
    pub(crate) fn size(&self) -> u64 {
        self.size
    }

    /// Highest timestamp, or -1 if no batch has one.
    pub(crate) fn max_timestamp(&self) -> i64 {
        self.max_timestamp
    }

    /// The time that `max.compaction.lag.ms` counts from: the timestamp of the first batch, unless it was written earlier. `None` without batches.
    pub(crate) fn oldest_ms(&self) -> Option<i64> {
        let written_ms = self.first_write_ms.unwrap_or(self.modified_ms);
        self.first_timestamp.map(|first| match first {
            ..=0 => written_ms,
            first => first.min(written_ms),
        })
    }

    /// Time of the first write, or an estimate if another process did it. `None` without batches.
    pub(crate) fn first_write_ms(&self) -> Option<i64> {
        self.oldest_ms()
            .map(|oldest| self.first_write_ms.unwrap_or(oldest))
    }

    /// Time of the last write.
    pub(crate) fn modified_ms(&self) -> i64 {
        self.modified_ms
    }

    /// Sets the time of the last write to that of the segments which this one replaces.
    pub(crate) fn set_modified_ms(&mut self, modified_ms: i64) -> io::Result<()> {
        self.modified_ms = modified_ms;
        self.file.set_modified_ms(modified_ms)
    }

    /// Size of the larger index.
    pub(crate) fn index_bytes(&self) -> usize {
        self.offsets.bytes().max(self.times.bytes())
    }

    /// The `.log` file.
    pub(crate) fn file(&self) -> Arc<dyn DiskFile> {
        self.file.clone()
    }

    /// The same, for callers that know of its tail.
    pub(crate) fn tailed(&self) -> &Arc<SegmentFile> {
        &self.file
    }

    /// The `.log`, `.index` and `.timeindex` files.
    pub(crate) fn files(&self) -> [Arc<dyn DiskFile>; 3] {
        [
            self.file(),
            self.offsets.file.clone(),
            self.times.file.clone(),
        ]
    }

    /// Scans the batch headers from a position on.
    pub(crate) fn scan_from(&self, position: u64) -> HeaderScan<'_> {
        HeaderScan::new(&*self.file, position, self.size)
    }

    /// True if the batch of `header` must go into a new segment.
    pub(crate) fn is_full_for(
        &self,
        header: &BatchHeader,
        config: &LogConfig,
        now_ms: i64,
        jitter_seed: u32,
    ) -> bool {
        if self.size == 0 {
            return false;
        }
        let limit = config.segment_bytes.min(SEGMENT_BYTES_MAX);
        if self.size + to_u64(header.size_in_bytes()) > limit {
            return true;
        }
        if header.last_offset() - self.base_offset > i64::from(i32::MAX) {
            return true;
        }
        let waited = match self.first_timestamp {
            Some(first) if first >= 0 && header.max_timestamp >= 0 => {
                header.max_timestamp.saturating_sub(first)
            }
            _ => now_ms.saturating_sub(self.created_ms),
        };
        if waited
            > config
                .segment_age_max()
                .saturating_sub(config.segment_jitter_of(jitter_seed, self.base_offset))
        {
            return true;
        }
        self.offsets.bytes() + OffsetEntry::BYTES > config.segment_index_bytes
            || self.times.bytes() + TimeEntry::BYTES > config.segment_index_bytes
    }

    /// Appends a batch that consists of `head` and `tail`. Returns what [`SegmentFile::append`] does.
    pub(crate) fn append(
        &mut self,
        header: &BatchHeader,
        head: &[u8],
        tail: &[u8],
        interval: u64,
        now_ms: i64,
    ) -> io::Result<bool> {
        self.make_room()?;
        let highest = max_timestamp(header, || Ok([head, tail].concat().into()))?;
        let ends_tail = self.file.append(self.size, head, tail)?;
        self.modified_ms = now_ms;
        if self.size == 0 {
            self.first_write_ms = Some(now_ms);
        }
        self.note(header, highest, interval);
        Ok(ends_tail)
    }

    /// Appends several batches with one write.
    pub(crate) fn append_all(
        &mut self,
        headers: &[BatchHeader],
        bytes: &[u8],
        interval: u64,
    ) -> io::Result<()> {
        self.file.write_at(self.size, bytes, &[])?;
        let mut rest = bytes;
        for header in headers {
            let batch = rest.split_off(..header.size_in_bytes()).unwrap_or_default();
            let highest = max_timestamp(header, || Ok(Bytes::copy_from_slice(batch)))?;
            self.make_room()?;
            self.note(header, highest, interval);
        }
        Ok(())
    }

    /// Moves index entries to the files when too many are in memory. Call it before each batch.
    pub(crate) fn make_room(&mut self) -> io::Result<()> {
        self.offsets.make_room()?;
        self.times.make_room()
    }

    /// Adds the batch at position `size` to the indexes and bounds, and advances `size`. `highest` is its [`max_timestamp`].
    pub(crate) fn note(&mut self, header: &BatchHeader, highest: i64, index_interval_bytes: u64) {
        // A bare header still has the timestamp of records that compaction removed.
        if highest > self.max_timestamp && header.record_count > 0 {
            self.max_timestamp = highest;
            self.max_timestamp_offset = header.last_offset();
        }
        if self.bytes_since_entry > index_interval_bytes {
            self.offsets.push(OffsetEntry {
                offset: self.relative(header.last_offset()),
                position: u32::try_from(self.size).unwrap_or(u32::MAX),
            });
            self.note_max_timestamp();
            self.bytes_since_entry = 0;
        }
        if self.first_timestamp.is_none() {
            self.first_timestamp = Some(header.max_timestamp);
            self.lacks_first_timestamp = lacks_max_timestamp(header);
        }
        if self.recent.len() == RECENT_BATCHES {
            self.recent.pop_front();
        }
        self.recent.push_back((header.base_offset, self.size));
        let size = to_u64(header.size_in_bytes());
        self.bytes_since_entry += size;
        self.size += size;
    }

    /// `offset` relative to the base offset, clamped to what an index entry can hold.
    fn relative(&self, offset: i64) -> u32 {
        let relative = offset.saturating_sub(self.base_offset);
        u32::try_from(relative.max(0)).unwrap_or(u32::MAX)
    }

    /// The time that retention counts from: the highest timestamp, or the last write if no batch has one.
    pub(crate) fn newest_ms(&self) -> i64 {
        match self.max_timestamp {
            -1 => self.modified_ms,
            // Before the repair of its time index, the last write may have counted. A repair must not make records expire.
            timestamp if self.lacks_first_timestamp => timestamp.max(self.modified_ms),
            timestamp => timestamp,
        }
    }

    fn note_max_timestamp(&mut self) {
        if self.max_timestamp >= 0 {
            self.times.push(TimeEntry {
                timestamp: self.max_timestamp,
                offset: self.relative(self.max_timestamp_offset),
            });
        }
    }

    /// Writes the indexes to their files. The last entry of the time index has the segment's highest timestamp.
    pub(crate) fn store_indexes(&mut self) -> io::Result<()> {
        self.note_max_timestamp();
        self.offsets.store()?;
        self.times.store()
    }

    /// Frees the memory of the indexes when another segment becomes active. They must be stored first.
    pub(crate) fn close(&mut self) {
        self.file.want_tail(None);
        self.offsets.close();
        self.times.close();
        self.recent = VecDeque::new();
    }

    /// Removes the bytes after the last whole batch from the file.
    pub(crate) fn cut_torn_end(&self) -> io::Result<()> {
        self.file.set_length(self.size)
    }

    /// Counts the rest of a corrupt file as part of the segment, so that reading it returns an error.
    pub(crate) fn keep_damaged(&mut self, length: u64) {
        self.size = length;
    }

    #[cfg(test)]
    pub(crate) fn entries_in_memory(&self) -> usize {
        self.offsets.entries_in_memory() + self.times.entries_in_memory()
    }
}

/// The base offset and the extension of a log's file. `None` for other files.
pub(crate) fn parse_name(name: &str) -> Option<(i64, &str)> {
    let (stem, extension) = name.split_once('.')?;
    let base = stem.parse().ok().filter(|_| stem.len() == 20)?;
    Some((base, extension))
}

/// The paths of a segment's files. The last one (`.txnindex`) exists only if transactions were aborted in the segment.
pub(crate) fn paths(dir: &Path, base_offset: i64) -> [PathBuf; 4] {
    ["log", "index", "timeindex", "txnindex"]
        .map(|extension| dir.join(file_name(base_offset, extension)))
}

/// Removes those files of a segment that exist.
pub(crate) fn remove_files(disk: &dyn Disk, dir: &Path, base_offset: i64) -> io::Result<()> {
    let paths = paths(dir, base_offset);
    paths
        .iter()
        .try_for_each(|path| remove_if_there(disk, path))
}
