//! Finds the newest records of a topic across all partitions.
//!
//! [`Search`] decides what to read, and does no I/O. It reads many partitions in each round, as long as their records fit into memory.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use mainstem_client::{Consumer, OffsetSpec, Record};

use super::WAIT;
use super::source::{PartitionOffsets, Source};
use crate::failure::Failure;
use crate::limits::{LAST_BYTES, LAST_PARTITIONS};

/// The end of one partition.
struct Tail {
    partition: i32,
    start: i64,
    end: i64,
    /// How many offsets to read. Compaction and transactions leave offsets without records, so that may be more than the count.
    back: i64,
    /// The offsets that restores have skipped among them. They don't count.
    sealed: i64,
    /// The last records that were read.
    found: VecDeque<Record>,
}

struct Search {
    count: usize,
    waiting: VecDeque<Tail>,
    reading: BTreeMap<i32, Tail>,
    /// The most partitions in a round.
    width: usize,
    /// By time, partition and offset.
    newest: BTreeMap<(i64, i32, i64), Record>,
}

/// Returns the last `count` records, ordered by time. Records of one partition keep their order.
pub(super) async fn last(
    source: &Source,
    ends: &PartitionOffsets,
    count: usize,
) -> Result<Vec<Record>, Failure> {
    let starts = source.offsets(OffsetSpec::Earliest).await?;
    let mut search = Search::new(&starts, ends, count);
    while !search.waiting.is_empty() {
        for tail in search
            .waiting
            .iter_mut()
            .take(search.width)
            .filter(|it| it.back as usize > count)
        {
            let (place, first) = ((source.topic.clone(), tail.partition), tail.first_offset());
            tail.sealed += first - source.cluster.before_seals(&place, first).await;
        }
        // The previous round's consumer may still wait for a fetch at the ends of its partitions.
        let mut consumer = Consumer::new(&source.cluster, source.reading());
        for (partition, offset) in search.begin_round() {
            consumer.seek(&source.topic, partition, offset);
        }
        while !search.reading.is_empty() {
            match consumer.poll(WAIT).await {
                Ok(records) => {
                    for partition in search.take(records, consumer.positions(), LAST_BYTES) {
                        consumer.unassign(&source.topic, partition);
                    }
                }
                Err(error) => source.recover(error.into()).await?,
            }
        }
    }
    Ok(search.newest.into_values().collect())
}

impl Tail {
    fn first_offset(&self) -> i64 {
        (self.end - self.sealed)
            .saturating_sub(self.back)
            .max(self.start)
    }

    fn bytes(&self) -> usize {
        self.found.iter().map(Record::size).sum()
    }
}

impl Search {
    fn new(starts: &PartitionOffsets, ends: &PartitionOffsets, count: usize) -> Self {
        let tails = ends.iter().map(|(place, end)| Tail {
            partition: place.1,
            start: starts.get(place).copied().unwrap_or(0),
            end: *end,
            back: i64::try_from(count).unwrap_or(i64::MAX),
            sealed: 0,
            found: VecDeque::new(),
        });
        Self {
            count,
            waiting: tails
                .filter(|tail| tail.first_offset() < tail.end)
                .collect(),
            reading: BTreeMap::new(),
            width: LAST_PARTITIONS,
            newest: BTreeMap::new(),
        }
    }

    /// The partitions to read next, and from where.
    fn begin_round(&mut self) -> Vec<(i32, i64)> {
        let tails = self.waiting.drain(..self.width.min(self.waiting.len()));
        self.reading = tails.map(|tail| (tail.partition, tail)).collect();
        let tails = self.reading.values();
        tails
            .map(|tail| (tail.partition, tail.first_offset()))
            .collect()
    }

    /// Takes the result of a poll. Returns the partitions that leave the round. Several unfinished ones may hold at most `room` bytes.
    fn take(
        &mut self,
        records: Vec<Record>,
        positions: &PartitionOffsets,
        room: usize,
    ) -> Vec<i32> {
        for record in records {
            let tail = self.reading.get_mut(&record.partition);
            if let Some(tail) = tail.filter(|tail| record.offset < tail.end) {
                tail.found.push_back(detached(record));
                if tail.found.len() > self.count {
                    tail.found.pop_front();
                }
            }
        }
        let mut leaving = Vec::new();
        for ((_, partition), position) in positions {
            if self
                .reading
                .get(partition)
                .is_some_and(|tail| *position >= tail.end)
                && let Some(tail) = self.reading.remove(partition)
            {
                self.finish(tail);
                leaving.push(*partition);
            }
        }
        let mut bytes: usize = self.reading.values().map(Tail::bytes).sum();
        while bytes > room
            && self.reading.len() > 1
            && let Some((partition, mut tail)) = self.reading.pop_last()
        {
            bytes -= tail.bytes();
            tail.found = VecDeque::new();
            self.waiting.push_back(tail);
            self.width = self.reading.len();
            leaving.push(partition);
        }
        leaving
    }

    /// Merges a partition that was read to its end, or reads further back in a later round.
    fn finish(&mut self, mut tail: Tail) {
        let found = std::mem::take(&mut tail.found);
        if found.len() < self.count && tail.first_offset() > tail.start {
            tail.back = tail.back.saturating_mul(4);
            return self.waiting.push_back(tail);
        }
        // Sort times never decrease within a partition, so its records keep their order.
        let mut time = i64::MIN;
        for record in found {
            time = time.max(record.timestamp);
            self.newest
                .insert((time, record.partition, record.offset), record);
            if self.newest.len() > self.count {
                self.newest.pop_first();
            }
        }
    }
}

/// A copy that doesn't keep the whole response in memory.
fn detached(mut record: Record) -> Record {
    let headers = record.headers.iter_mut();
    let headers = headers.flat_map(|(name, value)| std::iter::once(name).chain(value));
    for bytes in headers.chain(&mut record.key).chain(&mut record.value) {
        *bytes = Bytes::copy_from_slice(bytes);
    }
    record
}

#[cfg(test)]
mod tests {
    //! How partitions are read and merged.

    use mainstem_protocol::Str;

    use super::*;

    /// The timestamp at each offset of a partition. `None` is an offset without a record.
    type Log = Vec<Option<i64>>;

    /// Each poll reads one offset of each partition. Returns the partitions and offsets of the result, and the number of rounds.
    fn search(logs: &[Log], count: usize, room: usize) -> (Vec<(i32, i64)>, usize) {
        let place = |partition| (Str::from("t"), partition);
        let ends = (0..)
            .zip(logs)
            .map(|(at, log)| (place(at), log.len().try_into().unwrap()));
        let mut search = Search::new(&PartitionOffsets::new(), &ends.collect(), count);
        let mut rounds = 0;
        while !search.waiting.is_empty() {
            rounds += 1;
            let starts = search.begin_round().into_iter();
            let mut positions: PartitionOffsets =
                starts.map(|(at, offset)| (place(at), offset)).collect();
            while !search.reading.is_empty() {
                let records = positions
                    .iter_mut()
                    .filter_map(|((topic, partition), next)| {
                        let offset = std::mem::replace(next, *next + 1);
                        let log = &logs[usize::try_from(*partition).unwrap()];
                        Some(Record {
                            topic: topic.clone(),
                            partition: *partition,
                            offset,
                            growths: 0,
                            timestamp: log[usize::try_from(offset).unwrap()]?,
                            key: None,
                            value: None,
                            headers: Vec::new(),
                        })
                    });
                for partition in search.take(records.collect(), &positions, room) {
                    positions.remove(&place(partition));
                }
                let bytes: usize = search.reading.values().map(Tail::bytes).sum();
                assert!(bytes <= room || search.reading.len() == 1);
            }
        }
        let found = search.newest.into_values();
        (
            found
                .map(|record| (record.partition, record.offset))
                .collect(),
            rounds,
        )
    }

    #[test]
    fn the_newest_records_keep_the_order_of_their_partition() {
        let logs = [[10, 30, 20], [15, 25, 40]].map(|times| times.map(Some).to_vec());
        let check = |count: usize, expected: &[(i32, i64)]| {
            for room in [0, LAST_BYTES] {
                assert_eq!(search(&logs, count, room).0, expected, "{count}");
            }
        };
        check(9, &[(0, 0), (1, 0), (1, 1), (0, 1), (0, 2), (1, 2)]);
        check(3, &[(0, 1), (0, 2), (1, 2)]);
        check(1, &[(1, 2)]);
        check(0, &[]);
    }

    #[test]
    fn offsets_without_records_lead_further_back() {
        let logs = [vec![Some(1), Some(9), None, None, None], vec![Some(5)]];
        assert_eq!(search(&logs, 2, LAST_BYTES), (vec![(1, 0), (0, 1)], 2));
    }

    #[test]
    fn partitions_are_read_together() {
        let mut logs = vec![vec![Some(7)]; 2 * LAST_PARTITIONS];
        logs.extend(vec![Log::new(); LAST_PARTITIONS]);
        logs[3] = vec![Some(8)];
        let last = i32::try_from(2 * LAST_PARTITIONS - 1).unwrap();
        assert_eq!(search(&logs, 2, LAST_BYTES), (vec![(last, 0), (3, 0)], 2));
    }
}
