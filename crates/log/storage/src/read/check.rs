//! Checks batches before a reader gets them, so that no batch is served that is corrupt on disk.
//!
//! A batch is sound if its checksum matches, and if its offsets fit between those of its neighbours: no checksum covers the base offset. If two
//! batches overlap, either may be the corrupt one, so neither is served. A read ends before the first corrupt batch, and fails if it begins there.
//!
//! Small reads are always checked. Large ones skip the check if their file [trusts](crate::tail::SegmentFile::trusts) the bytes.

use std::io;
use std::ops::Range;

use mainstem_protocol::batch::{BatchError, BatchHeader};

use crate::batch::scan::{Found, HeaderScan, to_u64, to_usize};
use crate::limits::SEND_BYTES_MIN;
use crate::read::ReadError;
use crate::read::span::BatchSpan;

/// Consecutive whole batches in a segment.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BatchRun {
    pub(crate) position: u64,
    pub(crate) length: usize,
    /// Next offset after the last batch.
    pub(crate) next_offset: i64,
}

impl BatchRun {
    fn bytes(&self) -> Range<u64> {
        self.position..self.position + to_u64(self.length)
    }
}

impl BatchSpan {
    /// The sound batches at the start of `run`. `scan` returns a scan from there on.
    pub(crate) fn sound_part<'a>(
        &self,
        run: BatchRun,
        scan: impl FnOnce() -> HeaderScan<'a>,
    ) -> Result<BatchRun, ReadError> {
        let is_large = run.length >= SEND_BYTES_MIN;
        if is_large && self.view.file.trusts(&run.bytes()) {
            return Ok(run);
        }
        let (mut scan, mut sound) = (scan(), BatchRun { length: 0, ..run });
        let mut found = scan.next_header();
        while sound.length < run.length {
            match self.check_found(&mut scan, found, run.bytes().end) {
                Ok((header, following)) => {
                    sound.length += header.size_in_bytes();
                    (sound.next_offset, found) = (header.next_offset(), following);
                }
                Err(error) if sound.length == 0 => {
                    self.view.distrust();
                    return Err(error);
                }
                Err(_) => break,
            }
        }
        if is_large {
            self.view.file.trust(sound.bytes());
        }
        Ok(sound)
    }

    /// Checks the batch that `scan` has just found, which must end by the position `end`. Returns its header, and what follows it.
    fn check_found(
        &self,
        scan: &mut HeaderScan<'_>,
        found: io::Result<Found>,
        end: u64,
    ) -> Result<(BatchHeader, io::Result<Found>), ReadError> {
        let Some((position, header)) = self.view.batch(found)? else {
            return Err(self.view.disk_error(&io::ErrorKind::UnexpectedEof.into()));
        };
        self.check_content(scan, position..end, &header)?;
        let following = scan.next_header();
        let limit = match &following {
            Ok(Found::Batch(_, next)) => next.base_offset.min(self.end),
            _ => self.end,
        };
        self.check_place(position, &header, self.view.base_offset..limit)?;
        Ok((header, following))
    }

    /// Checks the length and the checksum of the batch at the start of `room`.
    pub(crate) fn check_content(
        &self,
        scan: &HeaderScan<'_>,
        room: Range<u64>,
        header: &BatchHeader,
    ) -> Result<(), ReadError> {
        let corrupt = |what| self.view.corrupt(room.start, what);
        let (needed, found) = (header.size_in_bytes(), to_usize(room.end - room.start));
        if needed > found {
            return Err(corrupt(BatchError::Truncated { needed, found }));
        }
        let batch = scan.batch(room.start, header);
        let batch = batch.map_err(|error| self.view.disk_error(&error))?;
        header.check_crc(&batch).map_err(corrupt)
    }

    /// Checks that a batch has no other offsets than these.
    pub(crate) fn check_place(
        &self,
        position: u64,
        header: &BatchHeader,
        offsets: Range<i64>,
    ) -> Result<(), ReadError> {
        let base_offset = header.base_offset;
        match offsets.start <= base_offset && header.next_offset() <= offsets.end {
            true => Ok(()),
            false => Err((self.view).corrupt(position, BatchError::Misplaced { base_offset })),
        }
    }
}
