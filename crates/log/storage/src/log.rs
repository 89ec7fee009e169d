//! The log of one partition: its segments and their state.
//!
//! Invariants:
//! - `log_start <= durable_end <= log_end`, and `log_end` is the next offset to write.
//! - `flushed_end <= durable_end`. The batches between them are durable only in the journal, or are deleted.
//! - After a failed write or sync, the log is offline: every later change fails, and nothing is retried. [`Failure`] says what still
//!   works. A full disk is the exception: the torn write is cut off, and the log accepts writes again once there is room.

pub(crate) mod expiry;
pub(crate) mod leader_epochs;

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use mainstem_protocol::ErrorCode;

use crate::LogConfig;
use crate::batch::mark::Mark;
use crate::disk::unsynced::Unsynced;
use crate::disk::{Disk, is_disk_full, is_no_descriptor};
use crate::journal::Link;
use crate::log::expiry::Expiry;
use crate::log::leader_epochs::LeaderEpochs;
use crate::producers::transactions::Transactions;
use crate::producers::{Landmarks, ProducerEntry, Producers};
use crate::segment::segments::Segments;
use crate::tail::Heat;

/// The log of one partition.
#[derive(Debug)]
pub struct Log {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) dir: Arc<Path>,
    pub(crate) config: LogConfig,
    pub(crate) segments: Segments,
    pub(crate) log_start: i64,
    pub(crate) durable: Mark,
    pub(crate) flushed_end: i64,
    /// See [`Mark::bytes`].
    pub(crate) appended_bytes: u64,
    /// Those of them that tickets have taken.
    pub(crate) ticketed_bytes: u64,
    pub(crate) journal: Option<Link>,
    /// `None` if the log never gets a tail.
    pub(crate) heat: Option<Heat>,
    /// True if a batch is neither in the journal nor in a ticket.
    pub(crate) has_bypassed: bool,
    pub(crate) producers: Producers,
    pub(crate) landmarks: Landmarks,
    pub(crate) transactions: Transactions,
    pub(crate) epochs: LeaderEpochs,
    /// Everything below this offset was compacted.
    pub(crate) compacted_to: i64,
    /// When the next tombstone or marker below it can go. It is 0 until a pass has seen them.
    pub(crate) tombstones_expire_ms: i64,
    pub(crate) expiry: Expiry,
    /// The offset of the latest file of [`crate::recovery::cuts`], when the log was opened.
    pub(crate) cut_at: Option<i64>,
    pub(crate) damaged_at: Option<i64>,
    /// How often the log was truncated or restarted. Offsets are used again afterwards, so an earlier sync or compaction pass
    /// doesn't apply to them. A pass reads this without the log's lock.
    pub(crate) truncations: Arc<AtomicU64>,
    /// What the tickets in flight have taken. A truncation syncs it in their place.
    pub(crate) taken: Vec<Weak<Unsynced>>,
    /// The worst failure so far, and its cause.
    pub(crate) failure: Option<(Failure, String)>,
}

/// What failed, from the mildest to the worst. A log that failed stays offline until it is opened again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Failure {
    /// A write. Nothing more is written, but earlier records can be synced and read.
    Write,
    /// A sync. Nothing more is synced either, because the page cache reports a lost write only once. Durable records can be read.
    Sync,
    /// The code panicked while it changed the log. The state in memory may be wrong, so the owner must not even read.
    Panic,
}

/// Why an operation on a log failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LogError {
    /// A write or sync failed earlier.
    #[error("the log in {dir} is offline: {cause}")]
    Offline { dir: String, cause: String },
    /// A read or write failed.
    #[error("{dir}: {cause}")]
    Disk { dir: String, cause: String },
    /// No file descriptor was left to open a file. Nothing was written, so the caller can retry.
    #[error("{dir}: {cause}")]
    NoDescriptor { dir: String, cause: String },
    /// The disk is full. Nothing was written, so the caller can retry.
    #[error("the disk is full: {dir}: {cause}")]
    DiskFull { dir: String, cause: String },
    #[error("offset {offset} is not between {log_start} and {log_end}")]
    Range {
        offset: i64,
        /// First offset kept.
        log_start: i64,
        /// Next offset to write.
        log_end: i64,
    },
}

impl LogError {
    /// Apache Kafka's error code.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Offline { .. }
            | Self::Disk { .. }
            | Self::NoDescriptor { .. }
            | Self::DiskFull { .. } => ErrorCode::KafkaStorageError,
            Self::Range { .. } => ErrorCode::OffsetOutOfRange,
        }
    }
}

impl Log {
    /// First offset kept.
    pub fn log_start(&self) -> i64 {
        self.log_start
    }

    /// Next offset to write.
    pub fn log_end(&self) -> i64 {
        self.segments.end()
    }

    /// Everything below this offset is on stable storage: in the log's own files, or in the journal.
    pub fn durable_end(&self) -> i64 {
        self.durable.offset
    }

    /// Everything below this offset is durable in the log's own files, with their names and indexes. It is the recovery point.
    pub fn flushed_end(&self) -> i64 {
        self.flushed_end
    }

    /// The log start that a checkpoint may have. Recovery raises a short log's end to it, and a replay would then skip batches.
    pub fn storable_start(&self) -> i64 {
        match self.journal {
            Some(_) => self.log_start.min(self.flushed_end),
            None => self.log_start,
        }
    }

    pub(crate) fn end_mark(&self) -> Mark {
        Mark {
            offset: self.log_end(),
            bytes: self.appended_bytes,
        }
    }

    pub(crate) fn on_flushed(&mut self, end: Mark) {
        self.flushed_end = self.flushed_end.max(end.offset);
        self.durable.raise_to(end);
        if let Some(link) = &self.journal {
            link.release(self.flushed_end);
        }
        self.count_journaled();
    }

    /// Moves the durable end over the synced copies that follow it.
    pub(crate) fn count_journaled(&mut self) {
        if let Some(link) = &mut self.journal
            && let Some(end) = link.take_durable(self.durable.offset)
        {
            self.durable.raise_to(end);
        }
    }

    pub fn dir(&self) -> &Path {
        &self.dir
    }

    pub fn config(&self) -> &LogConfig {
        &self.config
    }

    pub fn set_config(&mut self, config: LogConfig) {
        self.config = config;
    }

    /// Size of all segments in bytes.
    pub fn size_bytes(&self) -> u64 {
        self.segments.size_bytes()
    }

    pub fn epochs(&self) -> &LeaderEpochs {
        &self.epochs
    }

    /// Leader epoch of the last batch. `None` if the log is empty.
    pub fn last_batch_epoch(&self) -> Option<i32> {
        let last = self.log_end() - 1;
        self.epochs
            .epoch_of(last)
            .filter(|_| last >= self.log_start)
    }

    /// Number of truncations and restarts since the log was opened. If it changes during a read above the high watermark, the
    /// bytes may be mixed.
    pub fn truncations(&self) -> u64 {
        self.truncations.load(Ordering::Acquire)
    }

    /// Grows whenever offsets at or after the log start lose their records, or get others. It starts at 0 when the log is opened.
    pub fn rewrites(&self) -> u64 {
        self.truncations() + self.segments.replacements
    }

    /// Starts a leader epoch at the log end, so that lookups find it before it has a batch.
    pub fn begin_epoch(&mut self, epoch: i32) {
        self.epochs.begin(epoch, self.log_end());
    }

    /// Producers with their latest batches.
    pub fn producers(&self) -> impl Iterator<Item = (i64, &ProducerEntry)> {
        self.producers.iter()
    }

    pub fn producer(&self, id: i64) -> Option<&ProducerEntry> {
        self.producers.get(id)
    }

    /// Base offset of the first segment.
    pub fn first_segment(&self) -> i64 {
        self.segments.first_base()
    }

    pub fn segment_count(&self) -> usize {
        self.segments.count()
    }

    pub(crate) fn check_online(&self) -> Result<(), LogError> {
        match &self.failure {
            None => Ok(()),
            Some((_, cause)) => Err(LogError::Offline {
                dir: self.dir.display().to_string(),
                cause: cause.clone(),
            }),
        }
    }

    /// The worst failure so far. `None` while the log is online.
    pub fn failure(&self) -> Option<Failure> {
        self.failure.as_ref().map(|(failure, _)| *failure)
    }

    /// Takes the log offline until it is opened again.
    pub fn fail(&mut self, failure: Failure, cause: &dyn std::fmt::Display) -> LogError {
        let mut cause = cause.to_string();
        if failure == Failure::Sync
            && let Some(link) = &self.journal
            && let Err(error) = link.distrust()
        {
            cause += &format!(
                "; the journal can't record that, so reboot before the next start: {error}"
            );
        }
        if self.failure() < Some(failure) {
            self.failure = Some((failure, cause.clone()));
        }
        LogError::Disk {
            dir: self.dir.display().to_string(),
            cause,
        }
    }

    /// Handles an I/O error: the log goes offline, unless the disk is full or no file descriptor was left.
    pub(crate) fn handle_io_error(&mut self, error: &io::Error) -> LogError {
        let (dir, cause) = (self.dir.display().to_string(), error.to_string());
        if is_no_descriptor(error) {
            return LogError::NoDescriptor { dir, cause };
        }
        if !is_disk_full(error) {
            return self.fail(Failure::Write, error);
        }
        match self.segments.undo_write() {
            Ok(()) => LogError::DiskFull { dir, cause },
            Err(error) => self.fail(Failure::Write, &error),
        }
    }

    /// Drops producers that were idle for `producer.id.expiration.ms`.
    pub fn expire_producers(&mut self, now_ms: i64) {
        self.producers
            .expire(now_ms.saturating_sub(self.config.producer_id_expiration_ms));
    }
}
