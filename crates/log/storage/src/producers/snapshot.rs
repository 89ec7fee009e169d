//! The format of a producer snapshot.
//!
//! The name of a `.snapshot` file is the offset up to which it is valid. Its content:
//!
//! | bytes | field |
//! |---|---|
//! | 2 | version, 1 |
//! | 4 | CRC-32C of the rest |
//! | 4 | number of entries |
//! | 46 each | producer id 8, epoch 2, last sequence 4, last offset 8, offset delta 4, timestamp 8, coordinator epoch 4, open transaction 8 |
//!
//! The last field is the first offset of the producer's open transaction.

use std::collections::VecDeque;

use super::{ProducerEntry, Producers, SentBatch};

const SNAPSHOT_VERSION: i16 = 1;
const SNAPSHOT_HEAD_BYTES: usize = 10;
const SNAPSHOT_ENTRY_BYTES: usize = 46;

const _: () = assert!(SNAPSHOT_ENTRY_BYTES == 8 + 2 + 4 + 8 + 4 + 8 + 4 + 8);

impl Producers {
    /// Encodes a snapshot. Like Apache Kafka's, it has only the last batch of each producer.
    pub(crate) fn snapshot(&self) -> Vec<u8> {
        let count = i32::try_from(self.entries.len()).unwrap_or(i32::MAX);
        let mut body = count.to_be_bytes().to_vec();
        for (id, entry) in &self.entries {
            let last = entry.batches.back().copied().unwrap_or(SentBatch {
                last_sequence: -1,
                last_offset: -1,
                offset_delta: 0,
                timestamp: entry.last_timestamp,
            });
            body.extend_from_slice(&id.to_be_bytes());
            body.extend_from_slice(&entry.epoch.to_be_bytes());
            body.extend_from_slice(&last.last_sequence.to_be_bytes());
            body.extend_from_slice(&last.last_offset.to_be_bytes());
            body.extend_from_slice(&last.offset_delta.to_be_bytes());
            body.extend_from_slice(&entry.last_timestamp.to_be_bytes());
            body.extend_from_slice(&entry.coordinator_epoch.to_be_bytes());
            body.extend_from_slice(&entry.open_transaction.unwrap_or(-1).to_be_bytes());
        }
        let mut bytes = SNAPSHOT_VERSION.to_be_bytes().to_vec();
        bytes.extend_from_slice(&crc32c::crc32c(&body).to_be_bytes());
        bytes.extend_from_slice(&body);
        bytes
    }

    /// Decodes a snapshot. `None` if the bytes aren't one.
    pub(crate) fn from_snapshot(bytes: &[u8]) -> Option<Self> {
        let (_, body) = split(bytes).filter(|(version, _)| *version == SNAPSHOT_VERSION)?;
        let (count, mut entries) = body.split_first_chunk::<4>()?;
        let count = usize::try_from(i32::from_be_bytes(*count)).ok()?;
        if bytes.len() != SNAPSHOT_HEAD_BYTES + count.checked_mul(SNAPSHOT_ENTRY_BYTES)? {
            return None;
        }
        let mut producers = Self::default();
        while let Some((entry, rest)) = entries.split_first_chunk::<SNAPSHOT_ENTRY_BYTES>() {
            let (id, entry) = read_entry(entry)?;
            producers.open.extend(entry.open_transaction);
            producers.entries.insert(id, entry);
            entries = rest;
        }
        Some(producers)
    }
}

/// The version of an intact snapshot that is newer than this build.
pub(super) fn newer_version(bytes: &[u8]) -> Option<i16> {
    let (version, body) = split(bytes)?;
    // The checksum of no bytes is 0, so it proves nothing.
    (version > SNAPSHOT_VERSION && !body.is_empty()).then_some(version)
}

/// The version, and the bytes after the checksum. `None` if the checksum is wrong.
fn split(bytes: &[u8]) -> Option<(i16, &[u8])> {
    let (version, rest) = bytes.split_first_chunk::<2>()?;
    let (crc, body) = rest.split_first_chunk::<4>()?;
    let is_intact = u32::from_be_bytes(*crc) == crc32c::crc32c(body);
    is_intact.then_some((i16::from_be_bytes(*version), body))
}

fn read_entry(mut bytes: &[u8]) -> Option<(i64, ProducerEntry)> {
    fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
        let (head, rest) = bytes.split_first_chunk::<N>()?;
        *bytes = rest;
        Some(*head)
    }
    let id = i64::from_be_bytes(take(&mut bytes)?);
    let epoch = i16::from_be_bytes(take(&mut bytes)?);
    let last_sequence = i32::from_be_bytes(take(&mut bytes)?);
    let last_offset = i64::from_be_bytes(take(&mut bytes)?);
    let offset_delta = i32::from_be_bytes(take(&mut bytes)?);
    let last_timestamp = i64::from_be_bytes(take(&mut bytes)?);
    let coordinator_epoch = i32::from_be_bytes(take(&mut bytes)?);
    let open = i64::from_be_bytes(take(&mut bytes)?);
    let mut batches = VecDeque::new();
    if last_offset >= 0 {
        batches.push_back(SentBatch {
            last_sequence,
            last_offset,
            offset_delta,
            timestamp: last_timestamp,
        });
    }
    let open_transaction = (open >= 0).then_some(open);
    Some((
        id,
        ProducerEntry {
            epoch,
            batches,
            coordinator_epoch,
            open_transaction,
            last_timestamp,
        },
    ))
}
