//! State that isn't in the log. Apache Kafka keeps it only in memory, too.
//!
//! Invariant: `endings` has only transactions in `Prepare`.

use imbl::{OrdMap, OrdSet};
use mainstem_protocol::Str;

use super::state::TopicPartition;
use super::{PartitionsRequest, TransactionVersion};
use crate::RequestId;

/// Soft state of the machine.
#[derive(Clone, Debug, Default)]
pub struct Soft {
    pub(super) coordinator_epoch: i32,
    pub(super) level: TransactionVersion,
    /// The epoch that a producer had before the current one. A client that missed the response to InitProducerId sends it again.
    pub(super) last_epochs: OrdMap<Str, i16>,
    pub(super) endings: OrdMap<Str, Ending>,
}

/// A transaction whose markers are being written.
#[derive(Clone, Debug)]
pub(super) struct Ending {
    /// See `TransactionJob::WriteMarkers`.
    pub(super) attempt: u64,
    /// The partitions without a marker.
    pub(super) unmarked: OrdSet<TopicPartition>,
    /// Those of them whose marker failed. No job works on them.
    pub(super) failed: OrdSet<TopicPartition>,
    /// How often markers were written again.
    pub(super) retries: u32,
    /// Begins the next transaction as soon as this one is complete.
    pub(super) next: Option<Addition>,
}

/// A request that adds partitions to a transaction.
#[derive(Clone, Debug)]
pub(super) struct Addition {
    pub(super) id: RequestId,
    pub(super) request: PartitionsRequest,
    pub(super) version: TransactionVersion,
}
