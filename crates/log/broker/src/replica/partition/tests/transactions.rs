//! Tests when a transaction begins and ends in a partition.

use mainstem_protocol::ErrorCode;
use mainstem_protocol::batch::{BatchBuilder, BatchOptions};
use mainstem_storage::{LogConfig, TransactionStart, Verification};

use super::{HERE, Leadership, append, now, partition, sync};
use crate::config::Durability;
use crate::replica::partition::{Marker, PartitionError};
use crate::runtime::offload::Offload;

const PRODUCER: i64 = 7;

fn verify(partition: &Leadership) -> Verification {
    let start = TransactionStart {
        producer_id: PRODUCER,
        producer_epoch: 0,
        base_sequence: 0,
        adds_partition: false,
    };
    partition
        .begin_verification(&start)
        .expect("a new producer")
}

/// Appends the first batch of a producer.
fn produce(partition: &Leadership, verification: Verification) -> Result<(), PartitionError> {
    let mut builder = BatchBuilder::new(BatchOptions {
        producer_id: PRODUCER,
        producer_epoch: 0,
        base_sequence: 0,
        transactional: true,
        ..BatchOptions::default()
    });
    builder.append(1, None, Some(b"value"), &[]);
    let batch = builder.build().expect("a batch");
    let unpacking = Offload::new(1);
    let produced = partition.append_produced(batch, verification, &unpacking);
    now(produced)
        .expect("a small batch needs no thread")
        .map(drop)
}

fn abort(partition: &Leadership) -> i64 {
    let marker = Marker {
        producer_id: PRODUCER,
        producer_epoch: 0,
        coordinator_epoch: 0,
        is_commit: false,
        transaction_version: 1,
        decided_ms: None,
    };
    partition.append_marker(&marker).expect("appended")
}

/// The high watermark and the last stable offset.
fn visible(partition: &Leadership) -> (i64, i64) {
    let offsets = partition.offsets().expect("online");
    (offsets.high_watermark, offsets.last_stable)
}

#[test]
fn a_transaction_ends_when_its_marker_is_committed() {
    let partition = partition(Durability::Disk, LogConfig::default());
    produce(&partition, verify(&partition)).expect("verified");
    sync(&partition);
    assert_eq!(visible(&partition), (1, 0));
    let offset = abort(&partition);
    let ended = partition.committed(offset, HERE);
    assert_eq!(visible(&partition), (1, 0), "the marker isn't on disk yet");
    sync(&partition);
    assert_eq!(visible(&partition), (2, 2));
    assert_eq!(now(ended), Some(Ok(())));
    assert_eq!(
        partition.appended.volume().records,
        1,
        "a marker is no traffic"
    );
}

#[test]
fn a_marker_and_an_aborted_record_are_not_unread_data() {
    let partition = partition(Durability::Disk, LogConfig::default());
    let unread = |from, end| {
        let unread = partition.unread(from, end).expect("online");
        (unread.records, unread.oldest.map(|it| it.base_offset))
    };
    produce(&partition, verify(&partition)).expect("verified");
    sync(&partition);
    assert_eq!(unread(0, 1), (1, Some(0)));
    abort(&partition);
    sync(&partition);
    assert_eq!([unread(0, 2), unread(1, 2)], [(0, None); 2]);
}

#[test]
fn a_batch_that_was_verified_before_an_abort_is_rejected_after_it() {
    let partition = partition(Durability::Disk, LogConfig::default());
    let verification = verify(&partition);
    abort(&partition);
    let rejected = produce(&partition, verification).expect_err("the transaction has ended");
    assert_eq!(rejected.code(), ErrorCode::InvalidTxnState);
    sync(&partition);
    assert_eq!(visible(&partition), (1, 1));
}

#[test]
fn a_read_fails_if_its_aborted_transactions_were_forgotten_meanwhile() {
    let config = LogConfig {
        segment_bytes: 200,
        ..LogConfig::default()
    };
    let partition = partition(Durability::Disk, config);
    produce(&partition, verify(&partition)).expect("verified");
    let end = abort(&partition);
    append(&partition, &[1; 100]); // in the next segment
    sync(&partition);
    let aborted = |from| {
        let found = partition.find_aborted(from, end, 0);
        let found = found.map_err(|error| error.code())?;
        let aborted = found.expect("nothing was compacted").read();
        Ok(aborted.expect("the index is there").len())
    };
    assert_eq!(aborted(0), Ok(1));
    partition.delete_records(end).expect("committed");
    assert_eq!(aborted(0), Err(ErrorCode::OffsetOutOfRange));
    assert_eq!(aborted(end), Ok(0));
}
