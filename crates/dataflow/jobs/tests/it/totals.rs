//! A job that keeps running totals, and what it must write.

use std::collections::BTreeMap;
use std::convert::Infallible;

use bytes::Bytes;
use mainstem_client::{NewRecord, RecordList};
use mainstem_jobs::{Body, Clock, JobState, MemoryLog, Output};
use mainstem_plugin::BadRecord;
use mainstem_protocol::Str;

/// Adds up numbers by key, and writes each new total. Rejects everything else.
pub(crate) struct Totals;

pub(crate) fn number(value: Option<&[u8]>) -> Option<i64> {
    std::str::from_utf8(value?).ok()?.parse().ok()
}

impl Body for Totals {
    type Error = Infallible;

    fn step(
        &mut self,
        records: &RecordList,
        _: &mut Clock,
        state: &mut JobState,
        output: &mut Output,
    ) -> Result<(), Infallible> {
        for record in records.iter() {
            let (Some(key), Some(added)) = (record.key, number(record.value)) else {
                output.reject(&record, BadRecord::new("not a number"));
                continue;
            };
            let total = number(state.get(key)).unwrap_or(0) + added;
            let total = Bytes::from(total.to_string());
            state.set(key, Some(&total));
            output.write(&NewRecord {
                topic: &Str::from_static("totals"),
                partition: None,
                timestamp: record.timestamp,
                key: Some(key),
                value: Some(&total),
                headers: &[],
            });
        }
        Ok(())
    }
}

/// The numbers of a topic by key, in order.
pub(crate) fn by_key(log: &MemoryLog, topic: &str) -> BTreeMap<Bytes, Vec<i64>> {
    let mut found: BTreeMap<Bytes, Vec<i64>> = BTreeMap::new();
    for record in log.records(topic) {
        if let Some(number) = number(record.value.as_deref()) {
            found.entry(record.key.unwrap()).or_default().push(number);
        }
    }
    found
}

/// Compares the output with the input, added up.
pub(crate) fn check(log: &MemoryLog, context: &str) {
    let mut wanted = by_key(log, "numbers");
    for numbers in wanted.values_mut() {
        let mut total = 0;
        for number in numbers {
            total += *number;
            *number = total;
        }
    }
    assert_eq!(by_key(log, "totals"), wanted, "{context}");
}

/// A log with `count` numbers in 3 partitions, and some other records.
pub(crate) fn log(count: i64) -> MemoryLog {
    let log = MemoryLog::default();
    log.create("numbers", 3);
    log.create("totals", 2);
    write(&log, 0..count);
    log
}

pub(crate) fn write(log: &MemoryLog, numbers: std::ops::Range<i64>) {
    for number in numbers {
        let key = format!("key {}", number % 5);
        let value = match number % 7 {
            6 => "seven".to_owned(),
            _ => number.to_string(),
        };
        log.write("numbers", Some(key.as_bytes()), Some(value.as_bytes()));
    }
}
