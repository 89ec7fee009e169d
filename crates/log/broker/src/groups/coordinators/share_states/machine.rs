//! Runs the share coordinator: its records are in `__share_group_state`.

use bytes::Bytes;
use mainstem_access::own_names::SHARE_STATE_TOPIC;
use mainstem_coordinator::Offset;
use mainstem_coordinator::share::state::{
    StateInput, StateJob, StateRecord, StateRecordError, StoredStates,
};
use mainstem_metadata::MetadataImage;
use mainstem_protocol::ErrorCode;
use mainstem_protocol::batch::{BatchBuilder, BatchOptions, RecordRef, Records};

use crate::groups::coordinators::{EncodeError, Machine, ShardInputs};

impl Machine for StoredStates {
    const TOPIC: &'static str = SHARE_STATE_TOPIC;
    const CONTENT: &'static str = "share-partitions";

    type Settings = usize;
    type Tools = ();
    type RecordError = StateRecordError;

    fn new(updates_per_snapshot: usize) -> Self {
        Self::new(updates_per_snapshot)
    }

    fn check(_: &StateInput, _: &usize) -> Result<(), ErrorCode> {
        Ok(())
    }

    fn after_loading(&self, _: &MetadataImage, _leader_epoch: i32) -> Vec<StateInput> {
        vec![StateInput::Loaded, StateInput::TopicsRemoved]
    }

    fn encode(
        records: &[StateRecord],
        leader_epoch: i32,
        now_ms: i64,
    ) -> Result<Bytes, EncodeError> {
        let mut builder = BatchBuilder::new(BatchOptions {
            leader_epoch,
            ..BatchOptions::default()
        });
        for record in records {
            let (key, value) = record.encode(now_ms)?;
            builder.append(now_ms, Some(&key), value.as_deref(), &[]);
        }
        Ok(builder.build()?)
    }

    fn decode(
        batch: &Records,
        record: &RecordRef<'_>,
    ) -> Result<Option<StateRecord>, StateRecordError> {
        if batch.header().attributes.is_control() {
            return Ok(None);
        }
        let key = Bytes::copy_from_slice(record.key.unwrap_or_default());
        StateRecord::decode(key, record.value.map(Bytes::copy_from_slice))
    }

    /// The new log start offset needs no checkpoint of its own: a longer log loads to the same states.
    async fn run_job(job: StateJob, (): (), shard: ShardInputs<Self>) {
        let partition = &shard.partition;
        let done = match job {
            StateJob::FindHighWatermark => partition.offsets().map(|offsets| {
                shard.send(StateInput::HighWatermark(Offset(offsets.high_watermark)));
            }),
            StateJob::DeleteBefore(Offset(offset)) => partition.delete_records(offset).map(drop),
        };
        if let Err(error) = done
            && error.code() != ErrorCode::NotLeaderOrFollower
        {
            tracing::warn!(topic = SHARE_STATE_TOPIC, partition = partition.index, %error, "can't delete old records");
        }
    }
}
