//! Control batches: one record for the log itself, such as a transaction marker.
//!
//! Key: int16 version 0, int16 type. Value: the message of that type.

use bytes::Bytes;

use super::{BatchBuilder, BatchError, BatchOptions, RecordRef};

/// Types of control records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i16)]
pub enum ControlKind {
    /// A transaction was aborted.
    Abort = 0,
    /// A transaction was committed.
    Commit = 1,
    /// A quorum has a new leader.
    LeaderChange = 2,
    /// A snapshot starts.
    SnapshotHeader = 3,
    /// A snapshot ends.
    SnapshotFooter = 4,
    /// The feature level of the quorum.
    KraftVersion = 5,
    /// The voters of the quorum.
    KraftVoters = 6,
    /// The offsets of its batch were skipped. Apache Kafka doesn't have it, and clients ignore an unknown type.
    Seal = 0x4d00,
}

impl ControlKind {
    const ALL: [Self; 8] = [
        Self::Abort,
        Self::Commit,
        Self::LeaderChange,
        Self::SnapshotHeader,
        Self::SnapshotFooter,
        Self::KraftVersion,
        Self::KraftVoters,
        Self::Seal,
    ];
}

/// Builds a control batch with one record.
pub fn control_batch(
    options: BatchOptions,
    kind: ControlKind,
    timestamp: i64,
    value: &[u8],
) -> Result<Bytes, BatchError> {
    let mut builder = BatchBuilder::new(BatchOptions {
        control: true,
        ..options
    });
    let [high, low] = (kind as i16).to_be_bytes();
    builder.append(timestamp, Some(&[0, 0, high, low]), Some(value), &[]);
    builder.build()
}

/// Builds the marker that ends a producer's transaction in a partition: [`ControlKind::Commit`] or [`ControlKind::Abort`].
///
/// Its value is an `EndTxnMarker`: int16 version 0, int32 coordinator epoch.
pub fn transaction_marker(
    (producer_id, producer_epoch): (i64, i16),
    kind: ControlKind,
    coordinator_epoch: i32,
    timestamp: i64,
) -> Result<Bytes, BatchError> {
    let options = BatchOptions {
        producer_id,
        producer_epoch,
        transactional: true,
        ..BatchOptions::default()
    };
    let [a, b, c, d] = coordinator_epoch.to_be_bytes();
    control_batch(options, kind, timestamp, &[0, 0, a, b, c, d])
}

/// The offsets that a restore or a failover skips by default, and at most.
pub const SEAL_OFFSETS: i32 = 1 << 30;

/// Builds a batch that spans so many offsets. Its one record has the last of them, so every client moves past it.
pub fn seal(
    base_offset: i64,
    offsets: i32,
    leader_epoch: i32,
    timestamp: i64,
) -> Result<Bytes, BatchError> {
    let options = BatchOptions {
        base_offset,
        leader_epoch,
        ..BatchOptions::default()
    };
    seal_with(options, offsets, timestamp)
}

/// Builds the seal that ends a mirror. See [`super::BatchHeader::clears_producers`].
pub fn mirror_seal(base_offset: i64, offsets: i32, timestamp: i64) -> Result<Bytes, BatchError> {
    let options = BatchOptions {
        base_offset,
        producer_epoch: i16::MAX,
        ..BatchOptions::default()
    };
    seal_with(options, offsets, timestamp)
}

fn seal_with(options: BatchOptions, offsets: i32, timestamp: i64) -> Result<Bytes, BatchError> {
    let mut builder = BatchBuilder::new(BatchOptions {
        control: true,
        ..options
    });
    let [high, low] = (ControlKind::Seal as i16).to_be_bytes();
    // Some clients read every control record's value as a marker.
    builder.append_at(
        offsets - 1,
        timestamp,
        Some(&[0, 0, high, low]),
        Some(&[0; 6]),
        &[],
    );
    builder.build()
}

/// The type of a control record; `None` if it is unknown.
pub fn control_kind(record: &RecordRef<'_>) -> Option<ControlKind> {
    let kind = record.key?.get(2..4)?.first_chunk::<2>()?;
    let kind = i16::from_be_bytes(*kind);
    ControlKind::ALL
        .into_iter()
        .find(|known| *known as i16 == kind)
}
