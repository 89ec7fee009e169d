//! Scans the batch headers of a file.

use std::io;

use bytes::Bytes;
use mainstem_protocol::batch::{BatchError, BatchHeader, HEADER_BYTES};

use crate::disk::DiskFile;
use crate::limits::SCAN_BYTES;

/// A scan of the headers of a `.log` file, from one position to another.
#[derive(Debug)]
pub(crate) struct HeaderScan<'a> {
    file: &'a dyn DiskFile,
    position: u64,
    end: u64,
    /// Bytes to read at a time.
    window: usize,
    buffer: Bytes,
    buffer_start: u64,
}

/// The result of [`HeaderScan::next`].
#[derive(Debug)]
pub(crate) enum Found {
    /// A batch and its position.
    Batch(u64, BatchHeader),
    /// The end of the range.
    End,
    /// The position of bytes that aren't a whole batch.
    Bad(u64, BatchError),
}

impl<'a> HeaderScan<'a> {
    pub(crate) fn new(file: &'a dyn DiskFile, position: u64, end: u64) -> Self {
        Self::with_window(file, position, end, SCAN_BYTES)
    }

    pub(crate) fn with_window(
        file: &'a dyn DiskFile,
        position: u64,
        end: u64,
        window: usize,
    ) -> Self {
        Self {
            file,
            position,
            end,
            window,
            buffer: Bytes::new(),
            buffer_start: position,
        }
    }

    /// A scan whose first bytes were read already. It reads only single headers after them.
    pub(crate) fn with_buffer(
        file: &'a dyn DiskFile,
        position: u64,
        end: u64,
        buffer: Bytes,
    ) -> Self {
        Self {
            buffer,
            ..Self::with_window(file, position, end, HEADER_BYTES)
        }
    }

    /// The next whole batch.
    pub(crate) fn next(&mut self) -> io::Result<Found> {
        match self.next_header()? {
            Found::Batch(position, header) if self.position > self.end => {
                let what = BatchError::Truncated {
                    needed: header.size_in_bytes(),
                    found: to_usize(self.end - position),
                };
                Ok(Found::Bad(position, what))
            }
            found => Ok(found),
        }
    }

    /// Like [`Self::next`], but the end of the last batch may be missing. So readers of later batches can skip a corrupt one.
    pub(crate) fn next_header(&mut self) -> io::Result<Found> {
        let left = to_usize(self.end.saturating_sub(self.position));
        if left == 0 {
            return Ok(Found::End);
        }
        let position = self.position;
        Ok(match self.parse(left)? {
            Ok(header) => {
                self.position += to_u64(header.size_in_bytes());
                Found::Batch(position, header)
            }
            Err(what) => Found::Bad(position, what),
        })
    }

    /// Parses the header at the current position. There are `left` bytes until the end.
    fn parse(&mut self, left: usize) -> io::Result<Result<BatchHeader, BatchError>> {
        if self.buffered(self.position).len() < left.min(HEADER_BYTES) {
            self.buffer = read_exact(self.file, self.position, left.min(self.window))?;
            self.buffer_start = self.position;
        }
        Ok(BatchHeader::parse(self.buffered(self.position)))
    }

    fn buffered(&self, position: u64) -> &[u8] {
        let offset = position.checked_sub(self.buffer_start).map(to_usize);
        let bytes = offset.and_then(|offset| self.buffer.get(offset..));
        bytes.unwrap_or_default()
    }

    /// The bytes that were read from `position` on. From now on, the scan finds only batches that are whole in them.
    pub(crate) fn stay_in_buffer(&mut self, position: u64) -> Bytes {
        let bytes = self.buffer.slice_ref(self.buffered(position));
        self.end = position + to_u64(bytes.len());
        bytes
    }

    /// Reads the batch at `position`, which this scan has just found.
    pub(crate) fn batch(&self, position: u64, header: &BatchHeader) -> io::Result<Bytes> {
        match self.buffered(position).get(..header.size_in_bytes()) {
            Some(batch) => Ok(self.buffer.slice_ref(batch)),
            None => read_exact(self.file, position, header.size_in_bytes()),
        }
    }
}

/// Reads exactly `length` bytes.
pub(crate) fn read_exact(file: &dyn DiskFile, position: u64, length: usize) -> io::Result<Bytes> {
    let mut bytes = Vec::new();
    file.read_to(position, length, &mut bytes)?;
    if bytes.len() < length {
        let what = format!("{length} bytes wanted at {position}, {} there", bytes.len());
        return Err(io::Error::new(io::ErrorKind::UnexpectedEof, what));
    }
    Ok(Bytes::from(bytes))
}

/// A length in memory as a length on disk.
pub(crate) fn to_u64(length: usize) -> u64 {
    u64::try_from(length).unwrap_or(u64::MAX)
}

/// A length on disk as a length in memory.
pub(crate) fn to_usize(length: u64) -> usize {
    usize::try_from(length).unwrap_or(usize::MAX)
}
