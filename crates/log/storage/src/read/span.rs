//! Reads without the log's lock.
//!
//! Under the lock, [`Log::find`] only decides *where* to read, from memory alone. The bytes are read after the lock is released.
//! So a slow disk doesn't block others that need the lock, but it does delay other work on the reader's core (see
//! `docs/adr/0006-reading-without-the-lock.md`).
//!
//! This is safe because the bytes that a reader may see never change. Bytes below the high watermark are never overwritten or
//! truncated, and a file that retention removes or compaction replaces stays readable while it is open. If it is no longer open,
//! the read fails with [`ReadError::Gone`], and the next [`Log::find`] reports the new log start or finds the new file.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use mainstem_protocol::batch::{BatchError, BatchHeader, HEADER_BYTES};

use crate::batch::scan::{Found, HeaderScan, read_exact, to_u64, to_usize};
use crate::disk::DiskFile;
use crate::limits::{QUICK_CHECK_BYTES_MAX, SCAN_BYTES};
use crate::log::{Log, LogError};
use crate::read::check::BatchRun;
use crate::read::{InSegment, LogSlice, ReadError};
use crate::segment::Segment;
use crate::segment::start_position::{NearEnd, StartPosition};
use crate::tail::SegmentFile;

/// What a reader needs of a segment, copied under the log's lock.
#[derive(Debug, Clone)]
pub(crate) struct SegmentView {
    pub(crate) file: Arc<SegmentFile>,
    pub(crate) dir: Arc<Path>,
    pub(crate) base_offset: i64,
    /// End of the last whole batch.
    pub(crate) size: u64,
}

impl SegmentView {
    pub(crate) fn corrupt(&self, position: u64, what: BatchError) -> ReadError {
        ReadError::Corrupt {
            dir: self.dir.display().to_string(),
            segment: self.base_offset,
            position,
            what,
        }
    }

    pub(crate) fn disk_error(&self, error: &io::Error) -> ReadError {
        ReadError::new(&self.dir, self.base_offset, error)
    }

    /// Makes readers check the segment again.
    pub(crate) fn distrust(&self) {
        self.file.distrust(self.size);
    }

    fn read_at(&self, position: u64, length: usize) -> Result<Bytes, ReadError> {
        read_exact(&*self.file, position, length).map_err(|error| self.disk_error(&error))
    }

    /// The batch that a scan found; `None` at the end.
    pub(crate) fn batch(
        &self,
        found: io::Result<Found>,
    ) -> Result<Option<(u64, BatchHeader)>, ReadError> {
        match found.map_err(|error| self.disk_error(&error))? {
            Found::Batch(position, header) => Ok(Some((position, header))),
            Found::End => Ok(None),
            Found::Bad(position, what) => Err(self.corrupt(position, what)),
        }
    }
}

/// Where to read the requested batches.
#[derive(Debug, Clone)]
pub struct BatchSpan {
    pub(crate) view: SegmentView,
    /// At or before the batch that holds `from`. The index may point to a position up to an interval and a batch earlier.
    start: StartPosition,
    pub(crate) near_end: NearEnd,
    slack: usize,
    pub(crate) from: i64,
    pub(crate) limit: i64,
    pub(crate) max_bytes: usize,
    min_one_batch: bool,
    /// The offset after the segment.
    pub(crate) end: i64,
    next_segment: Option<i64>,
}

impl Log {
    /// Finds where to read the batch that holds `from` and the whole batches after it, up to `limit` and about `max_bytes`. With
    /// `min_one_batch`, the first batch is included whatever its size. `None` if there is nothing to read.
    ///
    /// This works even if the log is offline for writing: records below the limit were written before that.
    pub fn find(
        &self,
        from: i64,
        limit: i64,
        max_bytes: usize,
        min_one_batch: bool,
    ) -> Result<Option<BatchSpan>, LogError> {
        self.find_within(self.log_start, from..limit, max_bytes, min_one_batch)
    }

    /// The same, but also below the log start, as long as retention hasn't dropped the segment.
    pub fn find_retained(
        &self,
        offsets: Range<i64>,
        max_bytes: usize,
    ) -> Result<Option<BatchSpan>, LogError> {
        self.find_within(self.first_segment(), offsets, max_bytes, true)
    }

    fn find_within(
        &self,
        log_start: i64,
        Range {
            start: from,
            end: limit,
        }: Range<i64>,
        max_bytes: usize,
        min_one_batch: bool,
    ) -> Result<Option<BatchSpan>, LogError> {
        let log_end = self.log_end();
        if from < log_start || from > log_end {
            return Err(LogError::Range {
                offset: from,
                log_start,
                log_end,
            });
        }
        // Don't read if nothing can be returned: a request that names a partition a million times must not cause a million reads.
        if from >= limit || (max_bytes == 0 && !min_one_batch) {
            return Ok(None);
        }
        let Some((segment, end)) = self.segments.iter_from(from).next() else {
            return Ok(None);
        };
        let interval = usize::try_from(self.config.index_interval_bytes).unwrap_or(usize::MAX);
        let start = segment.position_before(from);
        Ok(Some(BatchSpan {
            view: self.view(segment),
            near_end: segment.near_end(&start, max_bytes, limit),
            start,
            slack: interval.max(HEADER_BYTES).saturating_add(1),
            from,
            limit,
            max_bytes,
            min_one_batch,
            end,
            next_segment: (end < log_end).then_some(end),
        }))
    }

    pub(crate) fn view(&self, segment: &Segment) -> SegmentView {
        SegmentView {
            file: segment.tailed().clone(),
            dir: self.dir.clone(),
            base_offset: segment.base_offset(),
            size: segment.size(),
        }
    }

    /// Makes readers check all batches again. Call it now and then, because bytes that have left the page cache come back from the disk.
    pub fn distrust(&self) {
        for (segment, _) in self.segments.iter() {
            segment.tailed().distrust(segment.size());
        }
    }

    /// Approximate number of bytes between two offsets, from memory alone. It is exact for the latest batches and the log end,
    /// off by an index interval and a batch for slightly older offsets, and an estimate for the rest.
    pub fn bytes_between(&self, from: i64, limit: i64) -> u64 {
        if from >= limit {
            return 0;
        }
        let mut bytes = 0;
        for (segment, end) in self.segments.iter_from(from) {
            if segment.base_offset() > limit {
                break;
            }
            let start = match segment.base_offset() < from {
                true => segment.position_about(from, end),
                false => 0,
            };
            let stop = match limit < end {
                true => segment.position_about(limit, end),
                false => segment.size(),
            };
            bytes += stop.saturating_sub(start);
        }
        bytes
    }
}

impl BatchSpan {
    /// Reads the batches. `None` if everything in this segment is before the requested offset.
    pub fn read(&self) -> Result<Option<LogSlice>, ReadError> {
        let start = self.start()?;
        self.view.file.note_reader(start);
        self.read_from(start)
    }

    /// The position to start at. This may read the index file.
    pub(crate) fn start(&self) -> Result<u64, ReadError> {
        let position = self.start.position();
        position.map_err(|error| self.view.disk_error(&error))
    }

    pub(crate) fn read_from(&self, start: u64) -> Result<Option<LogSlice>, ReadError> {
        let mut scan = self.scan_from(start, self.max_bytes.saturating_add(self.slack));
        let Some((position, first)) = self.skip_to_wanted(&mut scan)? else {
            return Ok(None);
        };
        let (mut length, mut next_offset) = (first.size_in_bytes(), first.next_offset());
        let is_too_large = length > self.max_bytes && !self.min_one_batch;
        if next_offset > self.limit || is_too_large {
            return Ok(Some(LogSlice {
                bytes: Bytes::new(),
                next_offset: self.from,
            }));
        }
        let found = to_usize(self.view.size.saturating_sub(position));
        // Don't allocate memory for a corrupt length that exceeds the segment.
        if length > found {
            let needed = length;
            let what = BatchError::Truncated { needed, found };
            return Err(self.view.corrupt(position, what));
        }
        let mut bytes = scan.stay_in_buffer(position);
        if length > bytes.len() {
            bytes = self.view.read_at(position, length)?;
        }
        while let Ok(Found::Batch(_, header)) = scan.next()
            && self.may_follow(&header, length, next_offset)
        {
            length += header.size_in_bytes();
            next_offset = header.next_offset();
        }
        let (file, size) = (&*self.view.file, self.view.size);
        let sound = self.sound_part(
            BatchRun {
                position,
                length,
                next_offset,
            },
            || HeaderScan::with_buffer(file, position, size, bytes.clone()),
        )?;
        bytes.truncate(sound.length);
        Ok(Some(LogSlice {
            bytes,
            next_offset: sound.next_offset,
        }))
    }

    /// The headers of the batch that holds the requested offset, and of those that [`Self::read`] would return after it.
    pub fn headers(&self) -> Result<Option<Vec<BatchHeader>>, ReadError> {
        let mut scan = self.scan_headers(self.start()?);
        let Some((_, mut last)) = self.skip_to_wanted(&mut scan)? else {
            return Ok(None);
        };
        let (mut headers, mut length) = (vec![last], last.size_in_bytes());
        while length < self.max_bytes
            && let Ok(Found::Batch(_, header)) = scan.next()
            && self.may_follow(&header, length, last.next_offset())
        {
            length += header.size_in_bytes();
            headers.push(header);
            last = header;
        }
        Ok(Some(headers))
    }

    /// Whether reading probably doesn't wait for the disk, and has few bytes to check.
    ///
    /// After a miss in the page cache, the segment is checked again. The system reads ahead, so later reads also get bytes from the disk.
    pub fn is_quick(&self) -> bool {
        let start = match self.start.is_cached().then(|| self.start()) {
            Some(Err(_)) => return true, // reading reports the error
            start => start.and_then(Result::ok),
        };
        if let Some(start) = start {
            let left = to_usize(self.view.size.saturating_sub(start));
            let length = left.min(self.max_bytes.saturating_add(self.slack));
            if self.view.file.is_cached(start, length) {
                let bytes = start..start + to_u64(length);
                return length <= QUICK_CHECK_BYTES_MAX || self.view.file.trusts(&bytes);
            }
        }
        self.view.distrust();
        false
    }

    /// Reads about as much at a time as lies between two index entries.
    pub(crate) fn scan_headers(&self, start: u64) -> HeaderScan<'_> {
        self.scan_from(start, self.slack.min(SCAN_BYTES))
    }

    pub(crate) fn scan_from(&self, start: u64, window: usize) -> HeaderScan<'_> {
        HeaderScan::with_window(&*self.view.file, start, self.view.size, window)
    }

    /// Skips to the batch that holds the requested offset. Returns its position and its header.
    pub(crate) fn skip_to_wanted(
        &self,
        scan: &mut HeaderScan<'_>,
    ) -> Result<Option<(u64, BatchHeader)>, ReadError> {
        let (mut skipped, mut next_offset) = (None, self.view.base_offset);
        let found = loop {
            match self.view.batch(scan.next_header())? {
                Some((position, header)) if header.last_offset() < self.from => {
                    skipped = Some((position, header, next_offset));
                    next_offset = header.next_offset();
                }
                found => break found,
            }
        };
        // Compaction leaves gaps, but so does a corrupt header. The reader would then skip records without an error.
        if found.is_none_or(|(_, header)| header.base_offset > self.from)
            && let Some((position, header, lowest)) = skipped
        {
            // A reader may go on right after a batch whose end is cut off.
            let is_cut_off = position + to_u64(header.size_in_bytes()) > self.view.size;
            if !(is_cut_off && next_offset == self.from && header.last_offset_delta >= 0) {
                self.check_content(scan, position..self.view.size, &header)?;
            }
            self.check_place(position, &header, lowest..self.end)?;
        }
        if let Some((position, header)) = &found {
            self.check_place(*position, header, self.view.base_offset..self.end)?;
        }
        Ok(found)
    }

    /// Whether a batch can be returned after batches of `length` bytes that end before `next_offset`: it must be below the limit and
    /// fit in `max_bytes`.
    pub(crate) fn may_follow(&self, header: &BatchHeader, length: usize, next_offset: i64) -> bool {
        let ascends =
            header.base_offset >= next_offset && header.last_offset() >= header.base_offset;
        let fits = length + header.size_in_bytes() <= self.max_bytes;
        ascends && fits && header.next_offset() <= self.limit
    }
}

impl InSegment for BatchSpan {
    fn next_segment(&self) -> Option<i64> {
        self.next_segment
    }
}
