//! Appending a batch.

use std::io;
use std::sync::Arc;

use mainstem_protocol::ErrorCode;
use mainstem_protocol::batch::{BatchHeader, HEADER_BYTES, patch_base_offset, patch_leader_epoch};

use crate::disk::DiskFile;
use crate::log::{Log, LogError};
use crate::producers::{ProducerError, SequenceCheck};
use crate::validate::ValidBatch;
use crate::verification::{TransactionStart, Verification};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Appended {
    /// Offset of its first record.
    pub first: i64,
    /// Offset of its last record.
    pub last: i64,
    /// The time that the node assigned, if the topic uses `LogAppendTime`. For a duplicate, the timestamp of the stored batch.
    pub append_time_ms: Option<i64>,
    /// True if the batch was in the log already, so nothing was written.
    pub duplicate: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    /// It breaks a rule for producers or transactions.
    #[error(transparent)]
    Producer(#[from] ProducerError),
    /// The log is offline, or writing the batch failed.
    #[error(transparent)]
    Log(#[from] LogError),
}

impl AppendError {
    /// Apache Kafka's error code.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Producer(error) => error.code(),
            Self::Log(error) => error.code(),
        }
    }
}

impl Log {
    /// Appends a batch as the partition's leader: checks the producer's sequence, assigns offsets and writes to the page cache.
    pub fn append_as_leader(
        &mut self,
        batch: &ValidBatch,
        leader_epoch: i32,
        now_ms: i64,
    ) -> Result<Appended, AppendError> {
        if let Some(stored) = self.find_duplicate(batch)? {
            return Ok(stored);
        }
        let mut header = batch.header;
        header.base_offset = self.log_end();
        header.leader_epoch = leader_epoch;
        let mut head = [0u8; HEADER_BYTES];
        let (old_head, tail) = batch.bytes.split_at(HEADER_BYTES.min(batch.bytes.len()));
        head.copy_from_slice(old_head);
        patch_base_offset(&mut head, header.base_offset);
        patch_leader_epoch(&mut head, leader_epoch);
        self.write(&header, (&head, tail), now_ms)
            .map_err(|error| self.handle_io_error(&error))?;
        self.epochs.assign(leader_epoch, header.base_offset);
        if let Some(ended) = self.producers.note(&header, batch.marker) {
            let segment = self.segments.active().base_offset();
            self.transactions.end(segment, &ended);
        }
        Ok(Appended {
            first: header.base_offset,
            last: header.last_offset(),
            append_time_ms: batch.append_time_ms,
            duplicate: false,
        })
    }

    /// Checks the producer of a batch without appending it. Returns the result of the first append if the batch is a retry.
    pub fn find_duplicate(&self, batch: &ValidBatch) -> Result<Option<Appended>, AppendError> {
        self.check_online()?;
        if batch.header.has_producer()
            && let SequenceCheck::Duplicate(sent) = self.producers.check(batch)?
        {
            return Ok(Some(Appended {
                first: sent.first_offset(),
                last: sent.last_offset,
                // As in Apache Kafka, this is the timestamp of the stored batch, whether the client or the node set it.
                append_time_ms: Some(sent.timestamp),
                duplicate: true,
            }));
        }
        Ok(None)
    }

    /// Decides whether the transaction coordinator must be asked before a transactional batch is appended:
    /// - [`Verification::Open`]: no, the partition has an open transaction of this producer in this epoch.
    /// - [`Verification::Token`]: yes. Append the batch with this token if the coordinator agrees.
    /// - [`Verification::NotNeeded`]: no, verification is turned off.
    pub fn begin_verification(
        &mut self,
        start: &TransactionStart,
        now_ms: i64,
    ) -> Result<Verification, ProducerError> {
        if !start.adds_partition && !self.config.verify_transactions {
            return Ok(Verification::NotNeeded);
        }
        self.producers.begin_verification(start, now_ms)
    }

    /// Writes the `.txnindex` file of the active segment, which closes. Returns the file if there is one.
    pub(crate) fn store_aborted(&mut self) -> io::Result<Option<Arc<dyn DiskFile>>> {
        let segment = self.segments.active().base_offset();
        self.transactions.store(&*self.disk, &self.dir, segment)
    }

    fn write(
        &mut self,
        header: &BatchHeader,
        parts: (&[u8], &[u8]),
        now_ms: i64,
    ) -> io::Result<()> {
        if self.segments.must_roll_for(header, &self.config, now_ms) {
            let aborted = self.store_aborted()?;
            let producers = self.producers.snapshot();
            self.segments.roll(&producers, aborted, now_ms)?;
        }
        if header.attributes.is_control() {
            let segment = self.segments.active().base_offset();
            self.transactions
                .make_room(&*self.disk, &self.dir, segment)?;
        }
        let interval = self.config.index_interval_bytes;
        self.segments.append(header, parts, interval, now_ms)
    }
}
