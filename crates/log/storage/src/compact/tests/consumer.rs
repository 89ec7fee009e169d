//! Reads a log as Kafka's clients do: batch by batch, and without aborted records.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_protocol::batch::{ControlKind, batches, control_kind, records};

use super::history::Random;
use crate::Log;

/// A record that a consumer got.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Read {
    pub(super) offset: i64,
    pub(super) timestamp: i64,
    pub(super) key: u64,
    pub(super) value: Option<u64>,
}

fn number(bytes: &[u8]) -> u64 {
    u64::from_be_bytes(bytes.try_into().unwrap())
}

/// Reads from `from` to `upto`. With `read_committed`, skips what the list of aborted transactions says.
pub(super) fn read(log: &Log, from: i64, upto: i64, read_committed: bool) -> Vec<Read> {
    let mut random = Random(from.cast_unsigned());
    let (mut found, mut next) = (Vec::new(), from);
    while next < upto {
        let bytes_max = usize::try_from(random.below(2_000)).unwrap();
        let slice = log.read(next, upto, bytes_max, true).unwrap();
        assert!(slice.next_offset > next, "nothing to read at {next}");
        let mut aborted = log.aborted_between(next, slice.next_offset).unwrap();
        aborted.sort_by_key(|transaction| transaction.first_offset);
        let (mut aborted, mut skipped) = (aborted.into_iter().peekable(), BTreeSet::new());
        for batch in batches(&slice.bytes) {
            let (header, batch) = batch.unwrap();
            header.check_crc(&batch).unwrap();
            let all = records(&header, &batch, 1 << 20).unwrap();
            while let Some(transaction) =
                aborted.next_if(|aborted| aborted.first_offset <= header.last_offset())
            {
                skipped.insert(transaction.producer_id);
            }
            if header.attributes.is_control() {
                let marker = all.iter().next();
                if marker.and_then(|marker| control_kind(&marker.unwrap()))
                    == Some(ControlKind::Abort)
                {
                    skipped.remove(&header.producer_id);
                }
                continue;
            }
            let is_aborted =
                header.attributes.is_transactional() && skipped.contains(&header.producer_id);
            if read_committed && is_aborted {
                continue;
            }
            for record in all.iter() {
                let record = record.unwrap();
                if record.offset >= next {
                    found.push(Read {
                        offset: record.offset,
                        timestamp: record.timestamp,
                        key: number(record.key.unwrap()),
                        value: record.value.map(number),
                    });
                }
            }
        }
        next = slice.next_offset;
    }
    found
}

/// The last value of each key; `None` for a tombstone.
pub(super) fn latest(records: &[Read]) -> BTreeMap<u64, Option<u64>> {
    let records = records.iter();
    records.map(|record| (record.key, record.value)).collect()
}
