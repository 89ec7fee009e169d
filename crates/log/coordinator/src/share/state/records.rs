//! The records of `__share_group_state`, in Apache Kafka's format.

use bytes::Bytes;
use mainstem_protocol::messages::{
    ShareKey, ShareSnapshotKey, ShareSnapshotValue, ShareUpdateKey, ShareUpdateValue, ShareValue,
    read_share_group_state_response, share_snapshot_value, share_update_value,
    write_share_group_state_request,
};
use mainstem_protocol::{DecodeError, EncodeError};

use crate::limits::{STATE_BATCH_BYTES, STATE_RECORD_BYTES};
use crate::share::{DeliveryState, SharePartition, StateBatch};

const VERSION: i16 = 0;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateRecord {
    pub(super) key: SharePartition,
    pub(super) change: Change,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Change {
    /// Replaces the state.
    Snapshot {
        state_epoch: i32,
        progress: Progress,
    },
    /// Is merged into the state.
    Update(Progress),
    Tombstone,
}

/// The fields that snapshots and updates share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Progress {
    pub(super) snapshot_epoch: i32,
    pub(super) leader_epoch: i32,
    pub(super) start_offset: i64,
    pub(super) delivery_complete_count: i32,
    pub(super) batches: Vec<StateBatch>,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StateRecordError {
    #[error(transparent)]
    Decode(#[from] DecodeError),
    #[error("the delivery state {0} is unknown")]
    DeliveryState(i8),
}

/// Converts between [`Progress`] and the value of either record.
macro_rules! progress {
    (from $value:ident) => {
        Progress {
            snapshot_epoch: $value.snapshot_epoch,
            leader_epoch: $value.leader_epoch,
            start_offset: $value.start_offset,
            delivery_complete_count: $value.delivery_complete_count,
            batches: $value.state_batches.iter().map(TryInto::try_into).collect::<Result<_, _>>()?,
        }
    };
    ($progress:ident into $value:ident { $($others:tt)* }) => {
        ShareValue::$value($value {
            snapshot_epoch: $progress.snapshot_epoch,
            leader_epoch: $progress.leader_epoch,
            start_offset: $progress.start_offset,
            delivery_complete_count: $progress.delivery_complete_count,
            state_batches: $progress.batches.iter().map(Into::into).collect(),
            $($others)*
        })
    };
}

impl StateRecord {
    /// The most bytes that the record takes in a batch.
    pub(super) fn bytes(&self) -> usize {
        let batches = match &self.change {
            Change::Snapshot { progress, .. } | Change::Update(progress) => progress.batches.len(),
            Change::Tombstone => 0,
        };
        STATE_RECORD_BYTES + self.key.group.len() + batches * STATE_BATCH_BYTES
    }

    /// Encodes the key and the value.
    pub fn encode(&self, now_ms: i64) -> Result<(Bytes, Option<Bytes>), EncodeError> {
        let SharePartition {
            group: group_id,
            topic_id,
            partition,
        } = self.key.clone();
        let key: ShareKey = match self.change {
            Change::Update(_) => ShareUpdateKey {
                group_id,
                topic_id,
                partition,
            }
            .into(),
            _ => ShareSnapshotKey {
                group_id,
                topic_id,
                partition,
            }
            .into(),
        };
        let value = match &self.change {
            Change::Snapshot {
                state_epoch,
                progress,
            } => Some(progress!(progress into ShareSnapshotValue {
                state_epoch: *state_epoch,
                create_timestamp: now_ms,
                write_timestamp: now_ms,
            })),
            Change::Update(progress) => Some(progress!(progress into ShareUpdateValue {})),
            Change::Tombstone => None,
        };
        let value = value.map(|value| value.encode_value(VERSION));
        Ok((key.encode_key()?, value.transpose()?))
    }

    /// `None` if the record's type is newer than this build.
    pub fn decode(key: Bytes, value: Option<Bytes>) -> Result<Option<Self>, StateRecordError> {
        let key = match ShareKey::decode_key(key) {
            Err(DecodeError::RecordType { .. }) => return Ok(None),
            key => key?,
        };
        let value = value.map(|value| ShareValue::decode_value(key.kind(), value));
        let change = match value.transpose()? {
            Some(ShareValue::ShareSnapshotValue(value)) => Change::Snapshot {
                state_epoch: value.state_epoch,
                progress: progress!(from value),
            },
            Some(ShareValue::ShareUpdateValue(value)) => Change::Update(progress!(from value)),
            None => Change::Tombstone,
        };
        let (group, topic_id, partition) = match key {
            ShareKey::ShareSnapshotKey(key) => (key.group_id, key.topic_id, key.partition),
            ShareKey::ShareUpdateKey(key) => (key.group_id, key.topic_id, key.partition),
        };
        let key = SharePartition {
            group,
            topic_id,
            partition,
        };
        Ok(Some(Self { key, change }))
    }
}

/// Each message has its own type for a [`StateBatch`].
macro_rules! batches_of {
    ($($message:ident),+) => {$(
        impl From<&StateBatch> for $message::StateBatch {
            fn from(batch: &StateBatch) -> Self {
                Self {
                    first_offset: batch.first,
                    last_offset: batch.last,
                    delivery_state: batch.state.code(),
                    delivery_count: batch.delivery_count,
                }
            }
        }

        impl TryFrom<&$message::StateBatch> for StateBatch {
            type Error = StateRecordError;

            fn try_from(batch: &$message::StateBatch) -> Result<Self, StateRecordError> {
                let state = DeliveryState::from_code(batch.delivery_state);
                Ok(Self {
                    first: batch.first_offset,
                    last: batch.last_offset,
                    state: state.ok_or(StateRecordError::DeliveryState(batch.delivery_state))?,
                    delivery_count: batch.delivery_count,
                })
            }
        }
    )+};
}

batches_of!(
    share_snapshot_value,
    share_update_value,
    read_share_group_state_response,
    write_share_group_state_request
);
