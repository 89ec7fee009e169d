//! Batches that are sent straight from their file: the system moves them from the page cache to the socket, without a copy in our
//! memory.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::AsFd;

use mainstem_protocol::batch::{BatchHeader, HEADER_BYTES};

use crate::batch::scan::{Found, to_u64, to_usize};
use crate::disk::{DiskFile, SystemFile};
use crate::limits::{CHECK_BYTES, SEND_BATCHES_SCANNED, SEND_BYTES_MIN, TAIL_ENTRY_BYTES_MAX};
use crate::read::check::BatchRun;
use crate::read::span::BatchSpan;
use crate::read::{LogSlice, ReadError};

/// Whole batches in a file. The file stays open as long as this value lives, even if retention removes it.
#[derive(Debug, Clone)]
pub struct StoredBatches {
    file: SystemFile,
    position: u64,
    length: usize,
    next_offset: i64,
    first_header: BatchHeader,
}

/// The result of [`BatchSpan::find_or_read`].
#[derive(Debug, Clone)]
pub enum FoundBatches {
    /// In memory.
    Read(LogSlice),
    /// Still in their file.
    Stored(StoredBatches),
}

impl StoredBatches {
    /// Total size in bytes.
    pub fn len(&self) -> usize {
        self.length
    }

    /// Next offset after the last batch.
    pub fn next_offset(&self) -> i64 {
        self.next_offset
    }

    /// The header of the first batch.
    pub fn first_header(&self) -> BatchHeader {
        self.first_header
    }

    /// Some of the batches. The caller has found their bytes by reading their headers.
    pub fn part(&self, bytes: Range<usize>, first_header: BatchHeader, next_offset: i64) -> Self {
        assert!(bytes.end <= self.length, "the part lies within the batches");
        Self {
            file: self.file.clone(),
            position: self.position + to_u64(bytes.start),
            length: bytes.len(),
            next_offset,
            first_header,
        }
    }

    /// True if there are no bytes.
    pub fn is_empty(&self) -> bool {
        self.length == 0
    }

    /// Reads the batches into the page cache, so that sending them doesn't wait for the disk.
    pub fn load(&self) -> io::Result<()> {
        // On Linux, sending them nowhere copies nothing. Without a descriptor, the real sending waits instead.
        let Ok(nowhere) = File::options().write(true).open("/dev/null") else {
            return Ok(());
        };
        let mut done = 0;
        while done < self.length {
            done += self.send(done, &nowhere)?;
        }
        Ok(())
    }

    /// Fills `into` with the bytes after the first `skipped`.
    pub fn read_at(&self, skipped: usize, into: &mut [u8]) -> io::Result<()> {
        assert!(
            skipped + into.len() <= self.length,
            "the bytes are part of the batches"
        );
        let mut done = 0;
        while let Some(rest) = into.get_mut(done..).filter(|rest| !rest.is_empty()) {
            match rustix::io::pread(&self.file, rest, self.position + to_u64(skipped + done))? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                read => done += read,
            }
        }
        Ok(())
    }

    /// Sends the bytes after the first `sent`, as many as the socket takes now. Returns how many it took.
    pub fn send(&self, sent: usize, socket: impl AsFd) -> io::Result<usize> {
        let position = self.position + to_u64(sent);
        let left = self.length.saturating_sub(sent);
        let moved =
            mainstem_os::system().send_file(socket.as_fd(), self.file.as_fd(), position, left)?;
        match moved {
            // Bytes below the high watermark never disappear, so another program has truncated the file.
            0 if left > 0 => Err(io::ErrorKind::UnexpectedEof.into()),
            moved => Ok(moved),
        }
    }
}

impl BatchSpan {
    /// Finds the batches without reading them if that is cheaper, and reads them otherwise. `None` as for [`Self::read`].
    pub fn find_or_read(&self) -> Result<Option<FoundBatches>, ReadError> {
        let start = self.start()?;
        self.view.file.note_reader(start);
        let mut in_file = self.clone();
        in_file.view.size = self.view.size.min(self.view.file.tail_start());
        if let Some(stored) = in_file.find_stored(start)? {
            return Ok(Some(FoundBatches::Stored(stored)));
        }
        let mut read = self.clone();
        if start < in_file.view.size && in_file.view.size < self.view.size {
            read.max_bytes = self.max_bytes.min(TAIL_ENTRY_BYTES_MAX);
        }
        Ok(read.read_from(start)?.map(FoundBatches::Read))
    }

    /// The batches in their file. `None` if they are few, or if the system can't send from the file.
    fn find_stored(&self, start: u64) -> Result<Option<StoredBatches>, ReadError> {
        let left = to_usize(self.view.size.saturating_sub(start));
        if left.min(self.max_bytes) < SEND_BYTES_MIN {
            return Ok(None);
        }
        let file = self.view.file.system_file();
        let Some(file) = file.map_err(|error| self.view.disk_error(&error))? else {
            return Ok(None);
        };
        let mut scan = self.scan_headers(start);
        // Reading reports an invalid batch.
        let Ok(Some((position, first_header))) = self.skip_to_wanted(&mut scan) else {
            return Ok(None);
        };
        let end = self.find_end(position, &first_header);
        let (length, next_offset) = end.map_err(|error| self.view.disk_error(&error))?;
        if length < SEND_BYTES_MIN {
            return Ok(None);
        }
        let window = CHECK_BYTES.min(length) + HEADER_BYTES;
        let run = BatchRun {
            position,
            length,
            next_offset,
        };
        let sound = self.sound_part(run, || self.scan_from(position, window))?;
        Ok(Some(StoredBatches {
            file,
            position,
            length: sound.length,
            next_offset: sound.next_offset,
            first_header,
        }))
    }

    /// The size of the batches to return from `position` on, and the next offset after them.
    fn find_end(&self, position: u64, first: &BatchHeader) -> io::Result<(usize, i64)> {
        let (mut length, mut next_offset) = (0, first.base_offset);
        let mut scan = self.scan_headers(position);
        if first.size_in_bytes() < self.max_bytes / SEND_BATCHES_SCANNED {
            let most = position
                .saturating_add(to_u64(self.max_bytes))
                .min(self.view.size);
            let near_end = self.near_end.position(most)?;
            // An index is only a hint, so the batch must confirm it.
            if (position..=most).contains(&near_end)
                && let Found::Batch(_, header) = self.scan_headers(near_end).next()?
                && (next_offset..self.limit).contains(&header.base_offset)
            {
                (length, next_offset) = (to_usize(near_end - position), header.base_offset);
                scan = self.scan_headers(near_end);
            }
        }
        while let Found::Batch(_, header) = scan.next()?
            && self.may_follow(&header, length, next_offset)
        {
            length += header.size_in_bytes();
            next_offset = header.next_offset();
        }
        Ok((length, next_offset))
    }
}
