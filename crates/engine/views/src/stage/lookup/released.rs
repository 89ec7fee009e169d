//! The record of an event that has waited for its row, and its bytes in the state.

use bytes::Bytes;
use mainstem_client::{BorrowedRecord, Record};
use mainstem_protocol::Str;
use mainstem_rows::codec::{self, Corrupt};

use crate::stage::total::{read_bytes, write_bytes};

/// A record of an earlier step, whose row a join releases in this one.
pub struct ReleasedEvent {
    pub record: Record,
    /// In microseconds.
    pub(crate) event_time: i64,
}

impl ReleasedEvent {
    /// Tickets and places have this number in place of a source.
    pub(crate) const SOURCE: usize = 1 << 30;

    /// Appends a record. The row of an earlier stage may have none.
    pub(super) fn write(record: Option<BorrowedRecord<'_>>, event_time: i64, out: &mut Vec<u8>) {
        write_bytes(record.as_ref().map(|it| it.topic.as_bytes()), out);
        let Some(record) = record else {
            return;
        };
        for number in [
            record.partition.into(),
            record.offset,
            record.timestamp,
            event_time,
        ] {
            codec::write_integer(number.into(), out);
        }
        write_bytes(record.key, out);
        write_bytes(record.value, out);
        for (name, value) in record.headers {
            write_bytes(Some(name), out);
            write_bytes(value.as_deref(), out);
        }
        write_bytes(None, out);
    }

    /// Also returns the rest.
    pub(super) fn read(bytes: &[u8]) -> Result<(Option<Self>, &[u8]), Corrupt> {
        let (topic, mut rest) = read_bytes(bytes)?;
        let Some(topic) = topic else {
            return Ok((None, rest));
        };
        let mut numbers = [0; 4];
        for number in &mut numbers {
            (*number, rest) = codec::read_time(rest)?;
        }
        let [partition, offset, timestamp, event_time] = numbers;
        let mut next = || {
            let (value, after) = read_bytes(rest)?;
            rest = after;
            Ok::<_, Corrupt>(value.map(Bytes::copy_from_slice))
        };
        let (key, value, mut headers) = (next()?, next()?, Vec::new());
        while let Some(name) = next()? {
            headers.push((name, next()?));
        }
        let record = Record {
            topic: Str::from(str::from_utf8(topic).map_err(|_| Corrupt)?),
            partition: partition.try_into().map_err(|_| Corrupt)?,
            offset,
            growths: 0,
            timestamp,
            key,
            value,
            headers,
        };
        Ok((Some(Self { record, event_time }), rest))
    }
}

/// Reads bytes that can't be null, and returns the rest.
pub(super) fn read_present(bytes: &[u8]) -> Result<(&[u8], &[u8]), Corrupt> {
    let (value, rest) = read_bytes(bytes)?;
    Ok((value.ok_or(Corrupt)?, rest))
}
