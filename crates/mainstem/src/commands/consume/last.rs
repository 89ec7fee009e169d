//! Finds the newest records of a topic across all partitions.

use std::collections::VecDeque;

use mainstem_client::{Consumer, OffsetSpec, Record};

use super::WAIT;
use super::source::Source;
use crate::failure::Failure;

/// A record, and the time to sort it by.
type Timed = (i64, Record);

/// Returns the last `count` records, ordered by time. Records of one partition keep their order.
pub(super) async fn last(source: &Source, count: usize) -> Result<Vec<Record>, Failure> {
    let ends = source.ends().await?;
    let starts = source.offsets(OffsetSpec::Earliest).await?;
    let mut newest = Vec::new();
    for (place, end) in ends {
        let start = starts.get(&place).copied().unwrap_or(0);
        let tail = tail(source, place.1, (start, end), count).await?;
        newest = merge(newest, tail, count);
    }
    Ok(newest.into_iter().map(|(_, record)| record).collect())
}

/// Merges two lists and keeps the last `count` records. Sort times never decrease within a partition, so its records keep their order.
fn merge(mut newest: Vec<Timed>, tail: VecDeque<Record>, count: usize) -> Vec<Timed> {
    let mut latest = i64::MIN;
    newest.extend(tail.into_iter().map(|record| {
        latest = latest.max(record.timestamp);
        (latest, record)
    }));
    newest.sort_by_key(|(time, _)| *time); // stable
    newest.drain(..newest.len().saturating_sub(count));
    newest
}

/// The last `count` records of a partition. Compaction and transactions leave offsets without records, so this may read further back than `count`.
async fn tail(
    source: &Source,
    partition: i32,
    (start, end): (i64, i64),
    count: usize,
) -> Result<VecDeque<Record>, Failure> {
    let place = (source.topic.clone(), partition);
    let mut back = i64::try_from(count).unwrap_or(i64::MAX);
    loop {
        let from = end.saturating_sub(back).max(start);
        let mut consumer = Consumer::new(&source.cluster, source.reading());
        consumer.seek(&source.topic, partition, from);
        let mut found = VecDeque::new();
        while consumer.positions().get(&place).is_some_and(|at| *at < end) {
            let records = match consumer.poll(WAIT).await {
                Ok(records) => records,
                Err(error) => {
                    source.recover(error.into()).await?;
                    continue;
                }
            };
            found.extend(records.into_iter().filter(|record| record.offset < end));
            found.drain(..found.len().saturating_sub(count));
        }
        if found.len() >= count || from == start {
            return Ok(found);
        }
        back = back.saturating_mul(4);
    }
}

#[cfg(test)]
mod tests {
    //! How partitions are merged.

    use mainstem_protocol::Str;

    use super::*;

    #[test]
    fn the_newest_records_keep_the_order_of_their_partition() {
        let tail = |partition, times: &[i64]| -> VecDeque<Record> {
            let record = |(offset, timestamp): (i64, &i64)| Record {
                topic: Str::from("t"),
                partition,
                offset,
                timestamp: *timestamp,
                key: None,
                value: None,
                headers: Vec::new(),
            };
            (0..).zip(times).map(record).collect()
        };
        let check = |count: usize, expected: &[(i32, i64)]| {
            let newest = merge(Vec::new(), tail(0, &[10, 30, 20]), count);
            let newest = merge(newest, tail(1, &[15, 25, 40]), count);
            let found: Vec<_> = newest
                .iter()
                .map(|(_, record)| (record.partition, record.offset))
                .collect();
            assert_eq!(found, expected, "{count}");
        };
        check(9, &[(0, 0), (1, 0), (1, 1), (0, 1), (0, 2), (1, 2)]);
        check(3, &[(0, 1), (0, 2), (1, 2)]);
        check(1, &[(1, 2)]);
        check(0, &[]);
    }
}
