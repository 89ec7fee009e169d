//! Loads a shard from its partition. Apache Kafka may have written the records.

use std::sync::Arc;

use bytes::Bytes;
use mainstem_coordinator::{Offset, Shard};
use mainstem_protocol::ErrorCode;
use mainstem_protocol::batch::{BatchError, BatchHeader, batches, records};

use super::Machine;
use crate::limits::SHARD_LOAD_RETRY;
use crate::replica::partition::{Leadership, PartitionError};
use crate::runtime::offload::Offload;

/// Bytes read at a time while loading.
const LOAD_BYTES: usize = 1 << 20;
/// The maximum decompressed size of a batch.
const BATCH_BYTES_MAX: usize = 64 << 20;

/// Why a shard cannot be loaded.
#[derive(Debug, thiserror::Error)]
pub(super) enum LoadError<E: std::error::Error> {
    #[error("the leader epoch is over")]
    Deposed,
    #[error(transparent)]
    Read(PartitionError),
    #[error("the end of the log can't be committed: {0}")]
    Uncommitted(ErrorCode),
    #[error("loading was stopped: {0}")]
    Stopped(ErrorCode),
    #[error(transparent)]
    Batch(#[from] BatchError),
    #[error("offset {offset}: {cause}")]
    Record { offset: i64, cause: E },
}

impl<E: std::error::Error> LoadError<E> {
    fn of_read(error: PartitionError) -> Self {
        match error.code() {
            ErrorCode::NotLeaderOrFollower => Self::Deposed,
            _ => Self::Read(error),
        }
    }
}

/// Replays the partition on a blocking thread, because the caller's thread also accepts connections.
pub(super) async fn load<M: Machine>(
    partition: &Leadership,
    threads: &Offload,
    settings: M::Settings,
) -> Result<Shard<M>, LoadError<M::RecordError>> {
    let offsets = partition.offsets().map_err(LoadError::of_read)?;
    // An earlier shard or leader may have appended records that aren't committed yet. They must be loaded too.
    while let Err(code) = partition.committed_on_control(offsets.log_end).await {
        match code {
            ErrorCode::NotEnoughReplicasAfterAppend => tokio::time::sleep(SHARD_LOAD_RETRY).await,
            ErrorCode::NotLeaderOrFollower => return Err(LoadError::Deposed),
            code => return Err(LoadError::Uncommitted(code)),
        }
    }
    let partition = partition.clone();
    // Dropped with this future when the node stops. That ends the replay.
    let waits = Arc::new(());
    let is_waited_for = Arc::downgrade(&waits);
    let replayed = threads.run(move || {
        let goes_on = || is_waited_for.strong_count() > 0;
        replay(&partition, settings, offsets.log_start, goes_on)
    });
    replayed.await.map_err(LoadError::Stopped)?
}

fn replay<M: Machine>(
    partition: &Leadership,
    settings: M::Settings,
    mut from: i64,
    goes_on: impl Fn() -> bool,
) -> Result<Shard<M>, LoadError<M::RecordError>> {
    let mut shard = Shard::new(M::new(settings));
    while goes_on() {
        let (slice, _) = partition
            .read(from, LOAD_BYTES, true)
            .map_err(LoadError::of_read)?;
        if slice.bytes.is_empty() {
            return Ok(shard);
        }
        for found in batches(&slice.bytes) {
            let (header, batch) = found?;
            replay_batch(&mut shard, &header, &batch)?;
        }
        from = slice.next_offset;
    }
    Err(LoadError::Stopped(ErrorCode::NotCoordinator))
}

fn replay_batch<M: Machine>(
    shard: &mut Shard<M>,
    header: &BatchHeader,
    batch: &Bytes,
) -> Result<(), LoadError<M::RecordError>> {
    header.check_crc(batch)?;
    let records = records(header, batch, BATCH_BYTES_MAX)?;
    for record in records.iter() {
        let record = record?;
        let offset = record.offset;
        let decoded = M::decode(&records, &record);
        let decoded = decoded.map_err(|cause| LoadError::Record { offset, cause })?;
        if let Some(decoded) = decoded {
            shard.replay(&decoded, Offset(offset + 1));
        }
    }
    Ok(())
}
