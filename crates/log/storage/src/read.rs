//! The results of reads, and reads for a caller that owns the log. See [`crate::span`] for reads without the log's lock.

mod check;
pub(crate) mod file_batches;
pub(crate) mod read_committed;
pub mod span;
pub(crate) mod time_span;

use std::io;
use std::path::Path;

use bytes::Bytes;
use mainstem_protocol::ErrorCode;
use mainstem_protocol::batch::BatchError;

use crate::log::{Log, LogError};

/// Consecutive whole batches. The first may start before the requested offset.
#[derive(Debug, Clone, Default)]
pub struct LogSlice {
    pub bytes: Bytes,
    /// Next offset after the last batch, or the requested offset if there are no batches.
    pub next_offset: i64,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// The log can't be read, or doesn't hold the offset.
    #[error(transparent)]
    Log(#[from] LogError),
    /// A batch on disk is corrupt.
    #[error("{dir}, segment {segment}, byte {position}: {what}")]
    Corrupt {
        dir: String,
        /// Base offset of the segment.
        segment: i64,
        /// Position in the `.log` file.
        position: u64,
        what: BatchError,
    },
    /// Retention removed the segment after it was found, or compaction replaced it. Searching again finds where its records are now.
    #[error("{dir}, segment {segment}: the file is gone")]
    Gone {
        dir: String,
        /// Base offset of the segment.
        segment: i64,
    },
    /// The search was cancelled: it took too long, or the client no longer waits for the result.
    #[error("the search was cancelled")]
    Abandoned,
}

impl ReadError {
    /// Converts the error of a read in a file of a segment.
    pub(crate) fn new(dir: &Path, segment: i64, error: &io::Error) -> Self {
        let dir = dir.display().to_string();
        if error.kind() == io::ErrorKind::NotFound {
            return Self::Gone { dir, segment };
        }
        let cause = error.to_string();
        LogError::Disk { dir, cause }.into()
    }

    /// Apache Kafka's error code.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Log(error) => error.code(),
            Self::Corrupt { .. } => ErrorCode::CorruptMessage,
            Self::Gone { .. } => ErrorCode::KafkaStorageError,
            Self::Abandoned => ErrorCode::RequestTimedOut,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimestampedOffset {
    pub timestamp: i64,
    pub offset: i64,
    pub leader_epoch: i32,
}

/// What to read in one segment, found under the log's lock.
pub trait InSegment {
    /// Base offset of the next segment, if there is one.
    fn next_segment(&self) -> Option<i64>;
}

/// Searches a log segment by segment until something is found.
///
/// `find` returns what to read at or after an offset. Only this needs the log's lock. `read` also gets that offset.
pub fn search_segments<S: InSegment, T, E>(
    mut from: i64,
    mut find: impl FnMut(i64) -> Result<Option<S>, E>,
    read: impl Fn(&S, i64) -> Result<Option<T>, E>,
) -> Result<Option<T>, E> {
    while let Some(span) = find(from)? {
        match (read(&span, from)?, span.next_segment()) {
            (None, Some(next)) => from = next,
            (found, _) => return Ok(found),
        }
    }
    Ok(None)
}

impl Log {
    /// Reads whole batches, see [`Self::find`].
    pub fn read(
        &self,
        from: i64,
        limit: i64,
        max_bytes: usize,
        min_one_batch: bool,
    ) -> Result<LogSlice, ReadError> {
        let find = |from| Ok(self.find(from, limit, max_bytes, min_one_batch)?);
        let found = search_segments(from, find, |span, _| span.read())?;
        Ok(found.unwrap_or(LogSlice {
            bytes: Bytes::new(),
            next_offset: from,
        }))
    }

    /// The first record below `limit` whose timestamp is `timestamp` or later.
    pub fn offset_by_time(
        &self,
        timestamp: i64,
        limit: i64,
    ) -> Result<Option<TimestampedOffset>, ReadError> {
        let find = |from| Ok(self.find_time(timestamp, from, limit));
        let found = search_segments(self.log_start, find, |span, _| span.search(&|| true))?;
        Ok(found.filter(|found| found.offset < limit))
    }

    /// The first record with the highest timestamp below `limit` (KIP-734).
    pub fn offset_of_max_timestamp(
        &self,
        limit: i64,
    ) -> Result<Option<TimestampedOffset>, ReadError> {
        self.find_max_timestamp(limit).search(&|| true)
    }
}
