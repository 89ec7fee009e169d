//! Transactions in a partition: the first batch may need the coordinator's agreement, and a marker ends them.

use mainstem_protocol::batch::{BatchRejection, ControlKind, transaction_marker};
use mainstem_storage::{
    AppendError, InvalidBatch, ProducerEntry, TransactionStart, Verification, validate_internal,
};

use super::{Leadership, PartitionError};
use crate::runtime::clock::now_ms;

/// What decides whether a batch of a coordinator may be appended, besides the batch itself.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Conditions {
    /// See [`Marker::transaction_version`].
    pub(crate) transaction_version: i8,
    /// Whether transactional records may begin a transaction in the partition.
    pub(crate) verification: Verification,
}

impl Default for Conditions {
    fn default() -> Self {
        Self {
            transaction_version: 0,
            verification: Verification::NotNeeded,
        }
    }
}

/// The end of a producer's transaction, as its coordinator decided.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Marker {
    pub(crate) producer_id: i64,
    pub(crate) producer_epoch: i16,
    /// A partition rejects the markers of coordinators that were replaced.
    pub(crate) coordinator_epoch: i32,
    pub(crate) is_commit: bool,
    /// Decides which producer epochs are valid. With version 2, the marker has a higher epoch than the transaction's batches.
    pub(crate) transaction_version: i8,
    /// The marker's timestamp. It is the same in all partitions, so readers can match the parts of a transaction (ADR 88).
    /// `None` if the sender doesn't state it.
    pub(crate) decided_ms: Option<i64>,
}

/// WriteTxnMarkers has no field for [`Marker::decided_ms`], so it follows this prefix in the name of a topic without partitions. No real topic
/// has such a name, and a node that doesn't expect the entry writes nothing for it.
pub(crate) const DECIDED_PREFIX: &str = "@";

impl Leadership {
    /// Appends a marker. The transaction has ended once everything below the returned offset is committed: see [`Self::committed`].
    ///
    /// If this fails, the coordinator can append the marker again later.
    pub(crate) fn append_marker(&self, marker: &Marker) -> Result<i64, PartitionError> {
        if self.check_open().is_err() {
            // The transaction has no record here, and the producer with its id is one of the source.
            return Ok(0);
        }
        let kind = match marker.is_commit {
            true => ControlKind::Commit,
            false => ControlKind::Abort,
        };
        let now_ms = now_ms();
        let producer = (marker.producer_id, marker.producer_epoch);
        let timestamp = marker.decided_ms.unwrap_or(now_ms);
        let batch = transaction_marker(producer, kind, marker.coordinator_epoch, timestamp)
            .map_err(|error| InvalidBatch::from(BatchRejection::from(error)))?;
        let batch = validate_internal(batch, marker.transaction_version)?;
        let (appended, _) = self.append(&batch, now_ms)?;
        Ok(appended.last + 1)
    }

    /// The coordinator epoch that the partition knows for a producer. `None` if no transaction is open that this marker can end.
    pub(crate) fn coordinator_of_open_transaction(
        &self,
        marker: &Marker,
    ) -> Result<Option<i32>, PartitionError> {
        self.with(|state| {
            let found = state.local.log.producer(marker.producer_id);
            let is_open = |entry: &&ProducerEntry| {
                entry.open_transaction.is_some() && entry.epoch <= marker.producer_epoch
            };
            Ok(found.filter(is_open).map(|entry| entry.coordinator_epoch))
        })
    }

    /// Decides whether the transaction coordinator must be asked before a transactional batch is appended. See
    /// [`Log::begin_verification`](mainstem_storage::Log::begin_verification).
    pub(crate) fn begin_verification(
        &self,
        start: &TransactionStart,
    ) -> Result<Verification, PartitionError> {
        self.with(|state| {
            self.check_open()?;
            let begun = state.local.log.begin_verification(start, now_ms());
            Ok(begun.map_err(AppendError::from)?)
        })
    }
}
