//! Writes records as batches and snapshots (KIP-630).

use bytes::Bytes;
use mainstem_protocol::EncodeError;
use mainstem_protocol::batch::{BatchBuilder, BatchOptions, ControlKind, control_batch};
use mainstem_protocol::messages::{
    KRaftVersionRecord, LeaderChangeMessage, MetadataRecord, SnapshotFooterRecord,
    SnapshotHeaderRecord, VotersRecord, leader_change_message,
};
use mainstem_protocol::records::encode_plain;

use super::{RECORDS_PER_BATCH, SnapshotId, StreamError, Voters};
use crate::image::written_version;

/// Encodes the values of records. Fails if any of them can't be encoded.
pub fn encode_records(records: &[MetadataRecord]) -> Result<Vec<Bytes>, EncodeError> {
    let values = records.iter();
    let values = values.map(|record| record.encode_value(written_version(record)));
    values.collect()
}

/// One batch of encoded records. `options` has its offset and epoch.
pub fn record_batch(
    options: BatchOptions,
    now_ms: i64,
    values: &[Bytes],
) -> Result<Bytes, StreamError> {
    let mut builder = BatchBuilder::new(options);
    for value in values {
        builder.append(now_ms, None, Some(value), &[]);
    }
    Ok(builder.build()?)
}

/// The batch that starts an epoch. It always has version 0, whatever the quorum's version, as in Apache Kafka.
pub fn leader_change(
    options: BatchOptions,
    now_ms: i64,
    leader_id: i32,
    voters: &[i32],
) -> Result<Bytes, StreamError> {
    let voters = voters.iter().map(|id| leader_change_message::Voter {
        voter_id: *id,
        ..Default::default()
    });
    let voters: Vec<_> = voters.collect();
    let message = LeaderChangeMessage {
        version: 0,
        leader_id,
        voters: voters.clone(),
        granting_voters: voters,
    };
    let value = encode_plain(&message, 0)?;
    Ok(control_batch(
        options,
        ControlKind::LeaderChange,
        now_ms,
        &value,
    )?)
}

/// A snapshot of the voters and of an image, which is given as records. `last_ms` is when its last record was appended.
pub fn encode_snapshot(
    id: SnapshotId,
    last_ms: i64,
    now_ms: i64,
    quorum: &Voters,
    records: &[MetadataRecord],
) -> Result<Vec<u8>, StreamError> {
    let options = |base_offset| BatchOptions {
        base_offset,
        leader_epoch: id.epoch,
        ..BatchOptions::default()
    };
    let mut next = 0;
    let mut bytes = Vec::new();
    for (kind, value) in head(last_ms, quorum)? {
        bytes.extend_from_slice(&control_batch(options(next), kind, now_ms, &value)?);
        next += 1;
    }
    for some in records.chunks(RECORDS_PER_BATCH) {
        bytes.extend_from_slice(&record_batch(
            options(next),
            now_ms,
            &encode_records(some)?,
        )?);
        next += i64::try_from(some.len()).expect("a batch is small");
    }
    let footer = encode_plain(&SnapshotFooterRecord { version: 0 }, 0)?;
    let last = control_batch(options(next), ControlKind::SnapshotFooter, now_ms, &footer)?;
    bytes.extend_from_slice(&last);
    Ok(bytes)
}

/// The control records at the start of a snapshot: the header, and the voters if the log lists them.
fn head(last_ms: i64, quorum: &Voters) -> Result<Vec<(ControlKind, Bytes)>, StreamError> {
    let header = SnapshotHeaderRecord {
        version: 0,
        last_contained_log_timestamp: last_ms,
    };
    let mut head = vec![(ControlKind::SnapshotHeader, encode_plain(&header, 0)?)];
    if quorum.kraft_version > 0 {
        let version = KRaftVersionRecord {
            version: 0,
            k_raft_version: quorum.kraft_version,
        };
        let voters = VotersRecord {
            version: 0,
            voters: quorum.voters.clone(),
        };
        head.push((ControlKind::KraftVersion, encode_plain(&version, 0)?));
        head.push((ControlKind::KraftVoters, encode_plain(&voters, 0)?));
    }
    Ok(head)
}
