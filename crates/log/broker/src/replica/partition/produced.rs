//! Validates batches from clients and reports which records were rejected (KIP-467).

use std::fmt;
use std::sync::PoisonError;

use bytes::Bytes;
use mainstem_protocol::batch::{BadRecords, BatchRejection, RecordFault};
use mainstem_protocol::{ErrorCode, Str};
use mainstem_storage::{
    Appended, InvalidBatch, LogConfig, ValidBatch, Verification, is_validation_costly,
    validate_produced, validate_within,
};

use super::{Leadership, PartitionError};
use crate::limits::{CORE_UNPACK_BYTES, CORE_VALIDATION_BYTES};
use crate::runtime::clock::now_ms;
use crate::runtime::offload::Offload;
use crate::runtime::tasks::spawn_blocking;

impl Leadership {
    /// Validates and appends a batch from a client. `verification` says whether a transactional batch may begin a transaction here.
    pub(crate) async fn append_produced(
        &self,
        records: Bytes,
        verification: Verification,
        unpacking: &Offload,
    ) -> Result<(Appended, i64), PartitionError> {
        let now_ms = now_ms();
        let batch = self.validate(records, now_ms, unpacking).await?;
        self.append_after_roll(&batch.verified(verification), now_ms)
            .await
    }

    /// Like [`Self::append`], but a blocking thread creates the files of a new segment. Meanwhile only appends to this partition wait.
    pub(crate) async fn append_after_roll(
        &self,
        batch: &ValidBatch,
        now_ms: i64,
    ) -> Result<(Appended, i64), PartitionError> {
        let successor =
            match self.append_unless(batch, now_ms, |log| log.begin_roll_for(batch, now_ms))? {
                Ok(appended) => return Ok(appended),
                Err(successor) => successor,
            };
        let partition = self.clone();
        let prepare = move || {
            // After a deletion, the names may belong to a new topic.
            let _deletion_waits = partition
                .files
                .read()
                .unwrap_or_else(PoisonError::into_inner);
            let _watched = partition.queue.watch.begin();
            if !partition.lock().removed {
                successor.prepare(now_ms);
            }
        };
        spawn_blocking(prepare)
            .await
            .map_err(|_| PartitionError::Offline)?;
        self.append(batch, now_ms)
    }

    /// Validates most batches on the core. Large batches that need decompression or compression would block it, so they go to a blocking thread.
    pub(crate) async fn validate(
        &self,
        records: Bytes,
        now_ms: i64,
        unpacking: &Offload,
    ) -> Result<ValidBatch, PartitionError> {
        let config = self.config.load_full();
        let is_small = records.len() <= CORE_VALIDATION_BYTES;
        if is_small || !is_validation_costly(&records, &config) {
            let valid = validate_within(records.clone(), &config, now_ms, CORE_UNPACK_BYTES);
            match valid {
                Err(invalid) if invalid.is_unpacked_too_large() => {}
                valid => {
                    return valid.map_err(|invalid| self.refuse_batch(invalid, &config, now_ms));
                }
            }
        }
        let of_thread = config.clone();
        let validated = unpacking.run(move || validate_produced(records, &of_thread, now_ms));
        let validated = validated.await;
        let valid = validated.map_err(|_| PartitionError::NotValidated)?;
        valid.map_err(|invalid| self.refuse_batch(invalid, &config, now_ms))
    }

    fn refuse_batch(
        &self,
        invalid: InvalidBatch,
        config: &LogConfig,
        now_ms: i64,
    ) -> PartitionError {
        let code = invalid.code();
        match invalid {
            InvalidBatch::Batch(BatchRejection::Records(bad)) => {
                PartitionError::Records(Box::new(RejectedRecords {
                    topic: self.topic.clone(),
                    partition: self.index,
                    earliest: now_ms.wrapping_sub(config.timestamp_before_max_ms),
                    latest: now_ms.wrapping_add(config.timestamp_after_max_ms),
                    code,
                    bad,
                }))
            }
            invalid => invalid.into(),
        }
    }
}

/// Records of a batch that break a rule of the topic. Uses Apache Kafka's wording, because people search the web for it.
#[derive(Debug)]
pub(crate) struct RejectedRecords {
    topic: Str,
    partition: i32,
    /// The timestamps that the topic accepts.
    earliest: i64,
    latest: i64,
    code: ErrorCode,
    bad: BadRecords,
}

impl RejectedRecords {
    pub(crate) fn code(&self) -> ErrorCode {
        self.code
    }

    /// The index of each bad record in the batch, with the reason.
    pub(crate) fn reasons(&self) -> impl Iterator<Item = (i32, String)> {
        let first = self.bad.first.iter();
        first.map(|record| (record.index, self.reason(record.fault)))
    }

    fn reason(&self, fault: RecordFault) -> String {
        match fault {
            RecordFault::NoKey => format!(
                "Compacted topic cannot accept message without key in topic partition {}-{}",
                self.topic, self.partition
            ),
            RecordFault::Timestamp { timestamp, offset } => format!(
                "Timestamp {timestamp} of message with offset {offset} is out of range. The timestamp should be within [{}, {}]",
                self.earliest, self.latest
            ),
            RecordFault::AppendTime {
                timestamp,
                offset,
                sizes,
            } => {
                // Kafka writes null as -1 bytes in compressed batches, and as 0 in others.
                let (kind, [key, value]) = match self.bad.is_compressed {
                    true => ("PartialDefaultRecord", sizes),
                    false => ("DefaultRecord", sizes.map(|size| size.max(0))),
                };
                format!(
                    "Invalid timestamp type in message {kind}(offset={offset}, timestamp={timestamp}, key={key} bytes, value={value} bytes). Producer should not set timestamp type to LogAppendTime."
                )
            }
        }
    }
}

impl fmt::Display for RejectedRecords {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.bad.has_timestamp {
            return f.write_str("One or more records have been rejected due to invalid timestamp");
        }
        let first = self.reasons().take(3);
        let first = first
            .map(|(index, reason)| format!("RecordError(batchIndex={index}, message='{reason}')"));
        write!(
            f,
            "One or more records have been rejected due to {} record errors in total, and only showing the first three errors at most: [{}]",
            self.bad.count,
            first.collect::<Vec<_>>().join(", ")
        )
    }
}
